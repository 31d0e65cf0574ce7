//! The file `generation`: the history of a node's data directory, and the stamps of its peers.
//!
//! It is a [state file](super::state_file) with magic `PALHIST1`. The content is a version byte
//! followed by [`Stored`] in postcard. A stamp is never exposed before it is durable.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::state::{DirectoryHistory, Stamp};
use palisade_sidecar_metadata::wire::directory::Remembered;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::identity::IdentityError;
use super::state_file;
use crate::agent::sync::lock;

const MAGIC: &[u8; 8] = b"PALHIST1";
const VERSION: u8 = 1;
const FILE_NAME: &str = "generation";
/// How many storage ids of one peer are remembered.
const PEER_STORAGES_MAX: usize = 4;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Stored {
    history: DirectoryHistory,
    /// Another process remembers a stamp that the history lacks.
    is_behind: bool,
    /// The storage id before the present one. Other files may still name it after a crash.
    replaced: Option<StorageId>,
    peers: BTreeMap<NodeId, Vec<Remembered>>,
}

/// The history of the directory that this process holds. Reading it never waits for the disk.
#[derive(Debug)]
pub(crate) struct HistoryFile {
    path: PathBuf,
    /// The file's content, plus the peer stamps that the next write will add.
    stored: Mutex<Stored>,
    /// Held during a write.
    writing: Mutex<()>,
    stamps: watch::Sender<Stamp>,
    is_admitted: AtomicBool,
    is_confirmed: AtomicBool,
}

impl HistoryFile {
    /// Records a new start, durably. `storage` is the id in the node's identity file.
    pub(crate) fn begin(directory: &Path, storage: StorageId) -> Result<Self, IdentityError> {
        let path = directory.join(FILE_NAME);
        let start = host::random_uuid().as_u128();
        let is_ours =
            |found: &Stored| found.history.storage() == storage || found.replaced == Some(storage);
        let stored = match load(&path)?.filter(is_ours) {
            Some(mut stored) => {
                stored.history.begin(start);
                stored
            }
            None => Stored {
                history: DirectoryHistory::new(storage, start),
                is_behind: false,
                replaced: None,
                peers: BTreeMap::new(),
            },
        };
        let file = HistoryFile {
            path,
            stamps: watch::channel(stored.history.stamp()).0,
            stored: Mutex::new(stored),
            writing: Mutex::default(),
            is_admitted: AtomicBool::new(false),
            is_confirmed: AtomicBool::new(false),
        };
        file.write(|_| {})?;
        Ok(file)
    }

    /// Returns the history as it may be shown to others.
    pub(crate) fn history(&self) -> DirectoryHistory {
        let mut history = lock(&self.stored).history.clone();
        if self.is_admitted() {
            history.admit();
        }
        history
    }

    /// Watches the newest durable stamp.
    pub(crate) fn stamps(&self) -> watch::Receiver<Stamp> {
        self.stamps.subscribe()
    }

    /// Advances to the next generation. Blocks until that is durable.
    pub(crate) fn advance(&self) -> Result<(), IdentityError> {
        self.write(|stored| stored.history.advance())
    }

    /// Durably records that the directory was rolled back. Blocks.
    pub(crate) fn mark_behind(&self) -> Result<(), IdentityError> {
        self.write(|stored| stored.is_behind = true)
    }

    /// Starts a new history with a new storage id if the directory was rolled back. Blocks.
    pub(crate) fn renew_if_behind(&self) -> Result<(), IdentityError> {
        if !lock(&self.stored).is_behind {
            return Ok(());
        }
        self.write(|stored| {
            let storage = StorageId::from(host::random_uuid());
            stored.replaced = Some(stored.history.storage());
            stored.history = DirectoryHistory::new(storage, host::random_uuid().as_u128());
            stored.is_behind = false;
        })
    }

    /// Records that the metadata leader has admitted this start.
    pub(crate) fn admit(&self) {
        self.is_admitted.store(true, Ordering::Relaxed);
        self.confirm();
    }

    pub(crate) fn is_admitted(&self) -> bool {
        self.is_admitted.load(Ordering::Relaxed)
    }

    /// Records that a peer has reached this start at the node's registered address.
    pub(crate) fn confirm(&self) {
        self.is_confirmed.store(true, Ordering::Relaxed);
    }

    /// Returns whether this process is known to be the node itself, and not a clone that runs
    /// beside it.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    /// Returns the last stamps seen of a peer, one for each of its storage ids.
    pub(crate) fn remembered(&self, peer: NodeId) -> Vec<Remembered> {
        lock(&self.stored).peers.get(&peer).cloned().unwrap_or_default()
    }

    /// Remembers a peer's newest stamp, unless the peer's directory was rolled back. Returns
    /// whether the stamp belongs to a previously unknown start.
    pub(crate) fn remember(&self, peer: NodeId, history: &DirectoryHistory) -> bool {
        let mut stored = lock(&self.stored);
        let known = stored.peers.entry(peer).or_default();
        if known.iter().any(|known| known.is_ahead_of(history)) {
            return false;
        }
        let is_new_start = !known.iter().any(|known| known.is_start_of(history));
        known.retain(|known| known.storage != history.storage());
        if known.len() == PEER_STORAGES_MAX {
            known.remove(0);
        }
        known.push(Remembered { storage: history.storage(), stamp: history.stamp() });
        is_new_start
    }

    /// Makes a change durable first, and visible afterwards.
    fn write(&self, change: impl FnOnce(&mut Stored)) -> Result<(), IdentityError> {
        let _writing = lock(&self.writing);
        let history = self.history();
        let mut next = Stored { history, ..lock(&self.stored).clone() };
        change(&mut next);
        let written = state_file::replace(&self.path, MAGIC, &state_file::encode(VERSION, &next));
        written.map_err(|source| IdentityError::Io { path: self.path.clone(), source })?;
        let stamp = next.history.stamp();
        let mut stored = lock(&self.stored);
        *stored = Stored { peers: std::mem::take(&mut stored.peers), ..next };
        self.stamps.send_replace(stamp);
        Ok(())
    }
}

fn load(path: &Path) -> Result<Option<Stored>, IdentityError> {
    let bytes = match host::files().read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(IdentityError::Io { path: path.to_owned(), source }),
    };
    let content = state_file::content(MAGIC, &bytes);
    let content = content.ok_or_else(|| IdentityError::HistoryDamaged { path: path.to_owned() })?;
    let decoded = state_file::decode(VERSION, content);
    decoded.map(Some).map_err(|source| IdentityError::Unreadable { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {

    use super::*;

    const STORAGE: StorageId = StorageId(1);

    #[test]
    fn restart_keeps_the_stamps_of_the_node_and_of_its_peers() {
        let directory = tempfile::tempdir().unwrap();
        let first = HistoryFile::begin(directory.path(), STORAGE).unwrap();
        let old_copy = DirectoryHistory::new(StorageId(2), 7);
        let mut peer = old_copy.clone();
        peer.advance();
        assert!(first.remember(NodeId::of(2), &peer));
        first.advance().unwrap();

        let second = HistoryFile::begin(directory.path(), STORAGE).unwrap();

        assert!(second.history().contains(first.history().stamp()));
        assert!(!second.history().stamp().is_same_start(first.history().stamp()));
        second.remember(NodeId::of(2), &old_copy);
        assert!(
            second.remembered(NodeId::of(2))[0].is_ahead_of(&old_copy),
            "a rollback erases nothing"
        );
    }

    #[test]
    fn rolled_back_directory_gets_one_new_storage_id_across_crashes() {
        let directory = tempfile::tempdir().unwrap();
        let renewed = || {
            let file = HistoryFile::begin(directory.path(), STORAGE).unwrap();
            file.renew_if_behind().unwrap();
            file.history().storage()
        };
        assert_eq!(renewed(), STORAGE);

        HistoryFile::begin(directory.path(), STORAGE).unwrap().mark_behind().unwrap();

        let storage = renewed();
        assert_ne!(storage, STORAGE);
        assert_eq!(renewed(), storage, "the identity file still names the old id");
    }

    #[test]
    fn stamp_that_was_not_written_is_not_shown() {
        let directory = tempfile::tempdir().unwrap();
        let file = HistoryFile::begin(directory.path(), STORAGE).unwrap();
        let durable = file.history().stamp();
        directory.close().unwrap();

        file.advance().unwrap_err();

        assert_eq!((file.history().stamp(), *file.stamps().borrow()), (durable, durable));
    }

    #[test]
    fn file_of_version_1_is_read_and_damage_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE_NAME);
        let content = [&[1, 16][..], &[0; 15], &[1, 1, 4, 8, 5, 9, 0, 4, 0, 0, 0]].concat();
        state_file::replace(&path, MAGIC, &content).unwrap();
        let stored = load(&path).unwrap().unwrap();
        assert_eq!(state_file::encode(VERSION, &stored), content);
        assert_eq!(stored.history.storage(), STORAGE);

        std::fs::write(&path, b"PALHIST1 and no more").unwrap();

        assert!(matches!(load(&path), Err(IdentityError::HistoryDamaged { .. })));
    }
}
