//! A voter's data directory: its lock and its identity file.
//!
//! | file | content |
//! |---|---|
//! | `lock` | nothing; locked exclusively by the process that uses the directory |
//! | `voter` | magic (8), version (4), CRC-32 of the rest (4), then the [`Identity`] in postcard |
//! | `log.redb` | the Raft log |
//! | `log.commits` | a lower bound on the number of the log's commits |
//! | `halted` | the reason as text; exists only if the voter has permanently halted |
//! | `snapshots/` | snapshot files |

use std::io;
use std::path::{Path, PathBuf};

use palisade_engine::id::StorageId;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::{File, FileLock, Mode};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::halt::Halt;
use super::log_store::LogStore;
use super::state_machine::StateMachine;
use super::types::{RaftId, id_of_storage};

const MAGIC: [u8; 8] = *b"PALVOTER";
const VERSION: u32 = 2;
/// The version of the identity file that lacks `id` and `superseded`.
const VERSION_WITHOUT_ID: u32 = 1;
/// The file name of the Raft log.
const LOG_NAME: &str = "log.redb";
/// The size of the magic, version and checksum.
const HEADER_BYTES: usize = 16;

/// An error from opening or updating a voter's data directory.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DirectoryError {
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("{path} is not a directory")]
    NotADirectory { path: PathBuf },
    #[error("{path} is in use by another process")]
    Locked { path: PathBuf },
    #[error("{path} is damaged: {what}")]
    Damaged { path: PathBuf, what: String },
    #[error("{path} has version {found}; this build supports up to {supported}")]
    NewerVersion { path: PathBuf, found: u32, supported: u32 },
    #[error("{path} belongs to voter {found:?}")]
    OtherVoter { path: PathBuf, found: String },
    #[error(
        "{path} belongs to a history that ended when the cluster was recovered in lineage {lineage}"
    )]
    Superseded { path: PathBuf, lineage: u64 },
}

/// The identity of a voter's data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// The voter's name.
    pub(crate) name: String,
    /// A random id, chosen when the directory was first used.
    pub(crate) storage: StorageId,
    /// The cluster that the directory has joined. Once this is set, it never forms another.
    pub(crate) cluster: Option<Uuid>,
    /// The voter's id in the Raft group.
    pub(crate) id: RaftId,
    /// The lineage that was recovered without this directory, which is then permanently unusable.
    pub(crate) superseded: Option<u64>,
}

/// The identity in the version 1 layout.
#[derive(Serialize, Deserialize)]
struct IdentityWithoutId {
    name: String,
    storage: StorageId,
    cluster: Option<Uuid>,
}

impl Identity {
    /// Returns a throwaway identity for probing the voters of a cluster.
    pub(crate) fn asking(name: &str, cluster: Option<Uuid>) -> Identity {
        let storage = StorageId::from(host::random_uuid());
        let id = id_of_storage(storage);
        Identity { name: name.to_owned(), storage, cluster, id, superseded: None }
    }

    /// Returns the Raft id of a directory that has never joined a cluster. It depends on whether
    /// the voter is started as a founder.
    fn fresh_id(storage: StorageId, founder: Option<RaftId>) -> RaftId {
        founder.unwrap_or_else(|| id_of_storage(storage))
    }
}

/// A locked data directory.
#[derive(Debug)]
pub(crate) struct VoterDirectory {
    path: PathBuf,
    identity: Identity,
    /// Held for as long as the directory is in use.
    _lock: FileLock,
}

impl VoterDirectory {
    /// Locks the directory and reads its identity, creating both if necessary. `founder` is the
    /// voter's Raft id if it is one of the initial voters.
    pub(crate) fn open(
        path: &Path,
        name: &str,
        founder: Option<RaftId>,
    ) -> Result<VoterDirectory, DirectoryError> {
        let directory = VoterDirectory::open_any(path, name, founder)?;
        let file = path.join("voter");
        if let Some(lineage) = directory.identity.superseded {
            return Err(DirectoryError::Superseded { path: file, lineage });
        }
        if directory.identity.name != name {
            let found = directory.identity.name;
            return Err(DirectoryError::OtherVoter { path: file, found });
        }
        Ok(directory)
    }

    /// Locks the directory of a stopped voter, whatever its name.
    pub(crate) fn open_stopped(path: &Path) -> Result<VoterDirectory, DirectoryError> {
        let file = path.join("voter");
        if let Err(source) = host::files().is_directory(&file) {
            return Err(DirectoryError::Io { path: file, source });
        }
        VoterDirectory::open_any(path, "", None)
    }

    fn open_any(
        path: &Path,
        name: &str,
        founder: Option<RaftId>,
    ) -> Result<VoterDirectory, DirectoryError> {
        let at = |path: &Path| {
            let path = path.to_owned();
            move |source| DirectoryError::Io { path, source }
        };
        let files = host::files();
        if matches!(files.is_directory(path), Ok(false)) {
            return Err(DirectoryError::NotADirectory { path: path.to_owned() });
        }
        // A voter whose directory vanished in a power loss would have forgotten its votes.
        files.create_durable_directories(&path.join("snapshots")).map_err(at(path))?;
        let lock_path = path.join("lock");
        let lock = files.lock(&lock_path).map_err(at(&lock_path))?;
        let lock = lock.ok_or_else(|| DirectoryError::Locked { path: path.to_owned() })?;
        let file = path.join("voter");
        let identity = match files.read(&file) {
            Ok(bytes) => {
                let mut identity = decode(&bytes, &file, founder)?;
                let fresh = Identity::fresh_id(identity.storage, founder);
                if identity.cluster.is_none() && !name.is_empty() && identity.id != fresh {
                    identity.id = fresh;
                    replace_file(&file, &encode(&identity)).map_err(at(&file))?;
                }
                // With a new log, the voter would have forgotten its votes and its entries.
                let log = path.join(LOG_NAME);
                if identity.cluster.is_some() && !files.exists(&log).map_err(at(&log))? {
                    let what = "it is missing although this voter has been in a cluster".to_owned();
                    return Err(DirectoryError::Damaged { path: log, what });
                }
                identity
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // A log without an identity is not an empty directory.
                if files.exists(&path.join(LOG_NAME)).map_err(at(path))? {
                    let what = "it is missing although there is a log".to_owned();
                    return Err(DirectoryError::Damaged { path: file, what });
                }
                let storage = StorageId::from(host::random_uuid());
                let id = Identity::fresh_id(storage, founder);
                let name = name.to_owned();
                let identity = Identity { name, storage, cluster: None, id, superseded: None };
                replace_file(&file, &encode(&identity)).map_err(at(&file))?;
                identity
            }
            Err(source) => return Err(at(&file)(source)),
        };
        Ok(VoterDirectory { path: path.to_owned(), identity, _lock: lock })
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.path.join(LOG_NAME)
    }

    pub(crate) fn snapshots_path(&self) -> PathBuf {
        self.path.join("snapshots")
    }

    /// Loads the voter's halt state.
    pub(crate) fn halt(&self) -> Result<Halt, DirectoryError> {
        Halt::open(self.path.join("halted"))
    }

    /// Checks that the snapshot covers every entry that was purged from the log.
    pub(crate) fn check_snapshot_covers_purge(
        &self,
        log: &LogStore,
        machine: &StateMachine,
    ) -> Result<(), DirectoryError> {
        let first = log.first_index();
        let index = machine.view().index;
        if first <= index + 1 {
            return Ok(());
        }
        let what = format!("the log begins at {first}, and no snapshot covers the earlier entries");
        Err(DirectoryError::Damaged { path: self.snapshots_path(), what })
    }

    /// Durably records the cluster that the directory has joined.
    pub(crate) fn join(&mut self, cluster: Uuid) -> Result<(), DirectoryError> {
        self.replace(Identity { cluster: Some(cluster), ..self.identity.clone() })
    }

    /// Durably records that the cluster was recovered without this directory.
    pub(crate) fn supersede(&mut self, lineage: u64) -> Result<(), DirectoryError> {
        self.replace(Identity { superseded: Some(lineage), ..self.identity.clone() })
    }

    fn replace(&mut self, identity: Identity) -> Result<(), DirectoryError> {
        let path = self.path.join("voter");
        replace_file(&path, &encode(&identity))
            .map_err(|source| DirectoryError::Io { path, source })?;
        self.identity = identity;
        Ok(())
    }
}

/// Replaces a file atomically: writes a temporary file, syncs it, renames it and syncs the
/// directory. Returns the file, open for reading.
pub(crate) fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<Box<dyn File>> {
    let files = host::files();
    let temporary = path.with_extension("aside");
    let file = files.open(&temporary, Mode::Truncate)?;
    file.write(bytes, 0)?;
    file.sync_all()?;
    files.rename(&temporary, path)?;
    files.sync_directory(path.parent().expect("a file has a parent directory"))?;
    Ok(file)
}

fn encode(identity: &Identity) -> Vec<u8> {
    let payload = postcard::to_stdvec(identity).expect("plain values encode");
    let mut bytes = Vec::with_capacity(HEADER_BYTES + payload.len());
    bytes.extend(MAGIC);
    bytes.extend(VERSION.to_le_bytes());
    bytes.extend(crc32fast::hash(&payload).to_le_bytes());
    bytes.extend(payload);
    bytes
}

pub(crate) fn decode(
    bytes: &[u8],
    path: &Path,
    founder: Option<RaftId>,
) -> Result<Identity, DirectoryError> {
    let damaged =
        |what: &str| DirectoryError::Damaged { path: path.to_owned(), what: what.to_owned() };
    let (header, payload) =
        bytes.split_at_checked(HEADER_BYTES).ok_or_else(|| damaged("it is truncated"))?;
    if header[..8] != MAGIC {
        return Err(damaged("it is not a voter file"));
    }
    let field = |at: usize| {
        u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
    };
    let found = field(8);
    if found != VERSION && found != VERSION_WITHOUT_ID {
        let path = path.to_owned();
        return Err(DirectoryError::NewerVersion { path, found, supported: VERSION });
    }
    if crc32fast::hash(payload) != field(12) {
        return Err(damaged("it does not match its checksum"));
    }
    if found == VERSION {
        return postcard::from_bytes(payload).map_err(|source| damaged(&source.to_string()));
    }
    let IdentityWithoutId { name, storage, cluster } =
        postcard::from_bytes(payload).map_err(|source| damaged(&source.to_string()))?;
    // Every voter of version 1 is a founder.
    let id = founder.ok_or_else(|| damaged("it has version 1: start the voter once with --peers"));
    Ok(Identity { name, storage, cluster, id: id?, superseded: None })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn scratch() -> tempfile::TempDir {
        tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target")).unwrap()
    }

    #[test]
    fn identity_survives_and_other_names_are_refused() {
        let scratch = scratch();
        let storage = {
            let mut directory = VoterDirectory::open(scratch.path(), "v1", Some(2)).unwrap();
            drop(LogStore::open(&directory.log_path()).unwrap());
            directory.join(Uuid::from_u128(7)).unwrap();
            directory.identity().storage
        };

        // A directory that has joined a cluster keeps its id, whatever `--peers` says.
        let mut directory = VoterDirectory::open(scratch.path(), "v1", None).unwrap();

        assert_eq!((directory.identity().storage, directory.identity().id), (storage, 2));
        assert_eq!(directory.identity().cluster, Some(Uuid::from_u128(7)));
        directory.supersede(5).unwrap();
        drop(directory);
        let error = VoterDirectory::open(scratch.path(), "v1", None).unwrap_err();
        assert!(matches!(error, DirectoryError::Superseded { lineage: 5, .. }), "{error}");
    }

    #[test]
    fn another_name_is_refused_and_a_fresh_directory_takes_the_id_it_is_started_with() {
        let scratch = scratch();
        let open = |name, founder| VoterDirectory::open(scratch.path(), name, founder);
        let founder = open("v1", Some(1)).unwrap().identity().id;
        let added = open("v1", None).unwrap().identity().clone();

        assert_eq!((founder, added.id), (1, id_of_storage(added.storage)));
        let error = open("v2", None).unwrap_err();
        assert!(matches!(error, DirectoryError::OtherVoter { found, .. } if found == "v1"));
    }

    // The voter would vote twice in a term, and be counted for entries that it no longer has.
    #[test]
    fn cluster_member_never_creates_a_new_log() {
        let scratch = scratch();
        let mut directory = VoterDirectory::open(scratch.path(), "v1", Some(1)).unwrap();
        let log = directory.log_path();
        drop(LogStore::open(&log).unwrap());
        directory.join(Uuid::from_u128(7)).unwrap();
        drop(directory);
        fs::remove_file(&log).unwrap();

        for _ in 0..2 {
            let refused = VoterDirectory::open(scratch.path(), "v1", Some(1)).unwrap_err();
            assert!(matches!(&refused, DirectoryError::Damaged { path, .. } if *path == log));
        }
        assert!(!log.exists());
    }

    #[test]
    fn identities_of_version_1_are_read() {
        let storage = StorageId(3);
        let old = IdentityWithoutId { name: "v1".into(), storage, cluster: None };
        let payload = postcard::to_stdvec(&old).unwrap();
        let mut bytes = [&MAGIC[..], &1u32.to_le_bytes()].concat();
        bytes.extend(crc32fast::hash(&payload).to_le_bytes());
        bytes.extend(payload);
        let scratch = scratch();
        fs::create_dir_all(scratch.path()).unwrap();
        fs::write(scratch.path().join("voter"), bytes).unwrap();

        let directory = VoterDirectory::open(scratch.path(), "v1", Some(3)).unwrap();

        assert_eq!((directory.identity().storage, directory.identity().id), (storage, 3));
    }

    #[test]
    fn locked_directory_plain_file_and_damaged_identity_are_typed_errors() {
        let scratch = scratch();
        let _held = VoterDirectory::open(&scratch.path().join("a"), "v1", None).unwrap();
        let error = VoterDirectory::open(&scratch.path().join("a"), "v1", None).unwrap_err();
        assert!(matches!(error, DirectoryError::Locked { .. }));

        fs::write(scratch.path().join("file"), b"x").unwrap();
        let error = VoterDirectory::open(&scratch.path().join("file"), "v1", None).unwrap_err();
        assert!(matches!(error, DirectoryError::NotADirectory { .. }));

        drop(VoterDirectory::open(&scratch.path().join("b"), "v1", None).unwrap());
        let file = scratch.path().join("b/voter");
        let bytes = fs::read(&file).unwrap();
        for position in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[position] ^= 0x10;
            fs::write(&file, &flipped).unwrap();
            assert!(VoterDirectory::open(&scratch.path().join("b"), "v1", None).is_err());
        }
    }
}
