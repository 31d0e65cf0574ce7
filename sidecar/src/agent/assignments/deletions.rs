//! [`Deletions`]: the deleted streams that this node knows of, and how far it has carried out each
//! deletion.
//!
//! The list is kept in the [state file](crate::agent::directory::state_file) `deleted`. Without it,
//! a peer that has missed a deletion would create a replica here again (`PROTOCOL.md` 38).

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use palisade_engine::id::StreamId;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::wire::encode_as;
use palisade_sidecar_metadata::wire::session::health::LISTED_DELETIONS_MAX;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;
use uuid::Uuid;

use crate::agent::directory::state_file;
use crate::agent::sync::lock;

const MAGIC: &[u8; 8] = b"PALDELE1";
const VERSION: u8 = 1;
const FILE_NAME: &str = "deleted";
/// How many deleted streams are remembered. Each deletion writes the whole list, at most 300 kB.
const REMEMBERED_MAX: usize = 16_384;
/// How long the health reports list a finished deletion. A voter that misses them asks again.
const LISTED_FOR: Duration = Duration::from_secs(2);

/// The deletions of one node. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deletions {
    state: Arc<Mutex<State>>,
    changed: Arc<Notify>,
}

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct List {
    /// The lineage of the metadata that the last session had.
    lineage: u64,
    /// Oldest first.
    streams: VecDeque<u128>,
}

#[derive(Debug, Default)]
struct State {
    list: List,
    /// The streams of `list`.
    deleted: BTreeSet<u128>,
    /// Whether the file differs from `list`.
    has_unstored_change: bool,
    /// The streams whose replicas are yet to be deleted.
    pending: BTreeSet<u128>,
    /// Whether the replicas of the streams that were taken last are still being deleted.
    is_deleting: bool,
    /// The streams without a replica here, and since when. The newest is last.
    finished: VecDeque<(u128, Instant)>,
}

impl Deletions {
    /// Reads the file. Call it before any other method.
    pub(crate) async fn load(&self, directory: &Path) {
        let path = directory.join(FILE_NAME);
        let reading = spawn_blocking(move || state_file::load::<List>(&path, MAGIC, VERSION));
        match reading.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(Some(list)) => {
                let deleted = list.streams.iter().copied().collect();
                *lock(&self.state) = State { list, deleted, ..State::default() };
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "cannot read which streams were deleted"),
        }
    }

    /// Makes the list durable, if it has changed.
    pub(super) async fn store(&self, directory: &Path) -> io::Result<()> {
        let list = {
            let state = lock(&self.state);
            state.has_unstored_change.then(|| state.list.clone())
        };
        let Some(list) = list else { return Ok(()) };
        let path = directory.join(FILE_NAME);
        let content = encode_as(VERSION, &list);
        spawn_blocking(move || state_file::replace(&path, MAGIC, &content)).await??;
        let mut state = lock(&self.state);
        state.has_unstored_change = state.list != list;
        Ok(())
    }

    /// Schedules the deletion of streams that have a committed tombstone.
    pub(crate) fn order(&self, streams: impl IntoIterator<Item = u128>) {
        let mut state = lock(&self.state);
        for stream in streams {
            state.pending.insert(stream);
            if state.deleted.insert(stream) {
                state.list.streams.push_back(stream);
                state.has_unstored_change = true;
            }
            if state.list.streams.len() > REMEMBERED_MAX
                && let Some(oldest) = state.list.streams.pop_front()
            {
                state.deleted.remove(&oldest);
            }
            self.changed.notify_one();
        }
    }

    /// Forgets the deleted streams after a metadata recovery, which may have brought them back.
    /// Returns whether there were any.
    pub(crate) fn begin_session(&self, lineage: u64) -> bool {
        let mut state = lock(&self.state);
        let before = std::mem::replace(&mut state.list.lineage, lineage);
        if before == lineage {
            return false;
        }
        let had_any = !state.deleted.is_empty();
        // A list without a lineage has only the deletions that arrived before this session.
        if before == 0 {
            if had_any {
                state.has_unstored_change = true;
                self.changed.notify_one();
            }
            return false;
        }
        // Even an empty list is stored, or a restart would take this lineage for a recovery.
        let list = List { lineage, streams: VecDeque::new() };
        *state = State { list, has_unstored_change: true, ..State::default() };
        self.changed.notify_one();
        had_any
    }

    pub(crate) fn is_deleted(&self, stream: u128) -> bool {
        lock(&self.state).deleted.contains(&stream)
    }

    /// Returns the streams that the engine's gate has to refuse.
    pub(crate) fn streams(&self) -> BTreeSet<StreamId> {
        lock(&self.state).deleted.iter().copied().map(StreamId).collect()
    }

    pub(super) fn is_deleting(&self) -> bool {
        lock(&self.state).is_deleting
    }

    /// Waits for a change, and returns the streams whose replicas are to be deleted. Call
    /// [`finish`](Self::finish) next.
    pub(super) async fn take_due(&self) -> BTreeSet<u128> {
        self.changed.notified().await;
        let mut state = lock(&self.state);
        state.is_deleting = true;
        std::mem::take(&mut state.pending)
    }

    /// Records the streams that were taken, are in the file, and have no replica here.
    pub(super) fn finish(&self, streams: &BTreeSet<u128>) {
        let now = Instant::now();
        let mut state = lock(&self.state);
        state.is_deleting = false;
        state.pending.retain(|stream| !streams.contains(stream));
        state.finished.retain(|(stream, _)| !streams.contains(stream));
        state.finished.extend(streams.iter().map(|stream| (*stream, now)));
        let excess = state.finished.len().saturating_sub(LISTED_DELETIONS_MAX);
        state.finished.drain(..excess);
    }

    /// Returns the deletions that a health report confirms.
    pub(crate) fn confirmed(&self) -> Vec<Uuid> {
        let mut state = lock(&self.state);
        state.finished.retain(|(_, at)| at.elapsed() < LISTED_FOR);
        state.finished.iter().map(|(stream, _)| Uuid::from_u128(*stream)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn restart(deletions: &Deletions, directory: &Path) -> Deletions {
        deletions.store(directory).await.unwrap();
        let restarted = Deletions::default();
        restarted.load(directory).await;
        restarted
    }

    #[tokio::test]
    async fn stream_stays_deleted_through_a_restart_until_the_metadata_is_recovered() {
        let directory = tempfile::tempdir().unwrap();
        let deletions = Deletions::default();
        deletions.begin_session(3);
        deletions.order([7]);

        let restarted = restart(&deletions, directory.path()).await;
        assert!(!restarted.begin_session(3));
        assert_eq!(restarted.streams(), BTreeSet::from([StreamId(7)]));

        assert!(restarted.begin_session(4));
        assert!(!restart(&restarted, directory.path()).await.is_deleted(7));
    }

    #[tokio::test]
    async fn deletion_between_a_restart_and_its_first_session_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let deletions = Deletions::default();
        deletions.begin_session(3);
        let restarted = restart(&deletions, directory.path()).await;

        restarted.order([7]);

        assert!(!restarted.begin_session(3));
        assert!(restarted.is_deleted(7));
    }

    #[test]
    fn oldest_deletion_is_forgotten_at_the_limit() {
        let deletions = Deletions::default();

        deletions.order(0..=REMEMBERED_MAX as u128);

        assert!(!deletions.is_deleted(0));
        assert!(deletions.is_deleted(1));
    }

    #[tokio::test]
    async fn only_a_finished_deletion_is_confirmed() {
        let deletions = Deletions::default();
        deletions.order([1, 2]);
        assert_eq!(deletions.take_due().await, BTreeSet::from([1, 2]));
        assert!(deletions.confirmed().is_empty());

        deletions.finish(&BTreeSet::from([2]));

        assert_eq!(deletions.confirmed(), [Uuid::from_u128(2)]);
    }
}
