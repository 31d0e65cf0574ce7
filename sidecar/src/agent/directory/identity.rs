//! Who a node is, over restarts: its name, its storage, its ids in the cluster, and which run this is.
//!
//! A [framed file](crate::agent::directory::state_file) with magic `PALNODE1`; its content is a version byte and postcard of
//! [`NodeIdentity`]. It must never be lost while the data directory lives, because the incarnation counter fences
//! earlier runs.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use palisade_engine::engine::Engine;
use palisade_engine::id::StorageId;
use serde::{Deserialize, Serialize};

use super::state_file;
use crate::agent::config::NodeError;
use crate::locked_file::LockedFile;
use crate::wire::{WireError, decode_as, encode_as};

const MAGIC: &[u8; 8] = b"PALNODE1";
/// The layout of [`NodeIdentity`]; the wire's version moves without it.
const VERSION: u8 = 2;
const FILE_NAME: &str = "node";
const LOCK_NAME: &str = "node.lock";

/// What a node remembers of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeIdentity {
    /// Its name.
    pub name: String,
    /// Drawn when the directory was first used, and again if it is found to be an old copy. Replicas
    /// are members of sets under it.
    pub storage_id: u128,
    /// The number of this run.
    pub incarnation: u64,
    /// Its place in a cluster, from the first admitted registration on.
    pub membership: Option<Membership>,
}

/// The place of a node in its cluster; never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The cluster.
    pub cluster: u128,
    /// The node's id in it.
    pub node: u32,
}

/// The identity of a directory, held by this process alone.
#[derive(Debug)]
pub(crate) struct IdentityFile {
    directory: PathBuf,
    identity: NodeIdentity,
    _lock: LockedFile,
}

/// Why a directory's identity could not be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// Another process runs a node on this directory.
    #[error("{}: another process uses this directory", path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// The directory is another node's.
    #[error("{}: this directory belongs to node {found:?}, not {expected:?}", path.display())]
    OtherNode {
        /// The identity file.
        path: PathBuf,
        /// Whose it is.
        found: String,
        /// Who wanted to use it.
        expected: String,
    },
    /// The directory belongs to another cluster than the one that was reached.
    #[error("{}: this directory belongs to cluster {mine:032x}; reached {reached:032x}", path.display())]
    OtherCluster {
        /// The identity file.
        path: PathBuf,
        /// The directory's cluster.
        mine: u128,
        /// The cluster that was reached.
        reached: u128,
    },
    /// The cluster knows this node by another id, and its replicas by this one.
    #[error(
        "{}: this directory is node {mine} of its cluster, which admitted it as {given}; start it on an empty directory under \
         a new name",
        path.display()
    )]
    OtherId {
        /// The identity file.
        path: PathBuf,
        /// The directory's id.
        mine: u32,
        /// The id that was given.
        given: u32,
    },
    /// The identity file is damaged: restore it from a copy, or start with an empty directory.
    #[error("{}: damaged identity", path.display())]
    Damaged {
        /// The identity file.
        path: PathBuf,
    },
    /// The file that holds the directory's history is damaged.
    #[error(
        "{}: damaged; remove this file and start the node again, which then counts as restored \
         from a backup",
        path.display()
    )]
    HistoryDamaged {
        /// The file.
        path: PathBuf,
    },
    /// The identity file's content cannot be read, by its version for example.
    #[error("{}: {source}", path.display())]
    Unreadable {
        /// The identity file.
        path: PathBuf,
        /// What is wrong.
        source: WireError,
    },
    /// The system refused.
    #[error("{}: {source}", path.display())]
    Io {
        /// Which file or directory.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}

impl IdentityFile {
    /// Takes the directory for the node `name` and begins a new run: the incarnation rises, durably.
    pub(crate) fn begin_run(directory: &Path, name: &str) -> Result<IdentityFile, IdentityError> {
        fs::create_dir_all(directory).map_err(|source| io_error(directory, source))?;
        let lock_path = directory.join(LOCK_NAME);
        let lock = File::options().create(true).truncate(false).write(true).open(&lock_path);
        let lock = lock.map_err(|source| io_error(&lock_path, source))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(fs::TryLockError::WouldBlock) => {
                return Err(IdentityError::Locked { path: lock_path });
            }
            Err(fs::TryLockError::Error(source)) => return Err(io_error(&lock_path, source)),
        }
        let path = directory.join(FILE_NAME);
        let identity = match fs::read(&path) {
            Ok(bytes) => parse(&path, &bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => NodeIdentity {
                name: name.to_owned(),
                storage_id: uuid::Uuid::new_v4().as_u128(),
                incarnation: 0,
                membership: None,
            },
            Err(source) => return Err(io_error(&path, source)),
        };
        if identity.name != name {
            let expected = name.to_owned();
            return Err(IdentityError::OtherNode { path, found: identity.name, expected });
        }
        let mut file =
            IdentityFile { directory: directory.to_owned(), identity, _lock: LockedFile(lock) };
        file.next_run()?;
        Ok(file)
    }

    /// What it holds.
    pub(crate) fn identity(&self) -> &NodeIdentity {
        &self.identity
    }

    /// Begins another run without a new process: the one before was declared gone.
    pub(crate) fn next_run(&mut self) -> Result<(), IdentityError> {
        let incarnation = self.identity.incarnation + 1;
        self.replace(NodeIdentity { incarnation, ..self.identity.clone() })
    }

    /// Takes the incarnation that the metadata has assigned to this run.
    pub(crate) fn take_incarnation(&mut self, incarnation: u64) -> Result<(), IdentityError> {
        match incarnation == self.identity.incarnation {
            true => Ok(()),
            false => self.replace(NodeIdentity { incarnation, ..self.identity.clone() }),
        }
    }

    /// Gives the directory another storage id. The engine must be closed. Its file changes first,
    /// so the next start repeats the step after a crash in between.
    pub(crate) fn take_storage_id(&mut self, storage_id: u128) -> Result<(), NodeError> {
        let before = self.identity.storage_id;
        if storage_id == before {
            return Ok(());
        }
        let changed =
            Engine::change_storage_id(&self.directory, StorageId(before), StorageId(storage_id));
        changed.map_err(NodeError::Open)?;
        self.replace(NodeIdentity { storage_id, ..self.identity.clone() })?;
        tracing::error!(
            directory = %self.directory.display(),
            "the data directory is an old copy, and has taken a new storage id; its replicas count \
             again once they have caught up; `palisade doctor` names partitions that cannot"
        );
        Ok(())
    }

    /// Remembers the place in the cluster; a second, different one is refused.
    pub(crate) fn join(&mut self, membership: Membership) -> Result<(), IdentityError> {
        match self.identity.membership {
            Some(known) if known == membership => Ok(()),
            Some(known) if known.cluster == membership.cluster => Err(IdentityError::OtherId {
                path: self.directory.join(FILE_NAME),
                mine: known.node,
                given: membership.node,
            }),
            Some(known) => Err(IdentityError::OtherCluster {
                path: self.directory.join(FILE_NAME),
                mine: known.cluster,
                reached: membership.cluster,
            }),
            None => {
                self.replace(NodeIdentity { membership: Some(membership), ..self.identity.clone() })
            }
        }
    }

    fn replace(&mut self, identity: NodeIdentity) -> Result<(), IdentityError> {
        let path = self.directory.join(FILE_NAME);
        let replaced = state_file::replace(&path, MAGIC, &encode_as(VERSION, &identity));
        replaced.map_err(|source| io_error(&path, source))?;
        self.identity = identity;
        Ok(())
    }
}

fn parse(path: &Path, bytes: &[u8]) -> Result<NodeIdentity, IdentityError> {
    let content = state_file::content(MAGIC, bytes);
    let content = content.ok_or_else(|| IdentityError::Damaged { path: path.to_owned() })?;
    decode_as(VERSION, content)
        .map_err(|source| IdentityError::Unreadable { path: path.to_owned(), source })
}

fn io_error(path: &Path, source: io::Error) -> IdentityError {
    IdentityError::Io { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_run_has_a_higher_incarnation_and_the_same_storage() {
        let directory = tempfile::tempdir().unwrap();
        let first = IdentityFile::begin_run(directory.path(), "n1").unwrap();
        let (storage_id, incarnation) = (first.identity().storage_id, first.identity().incarnation);
        drop(first);

        let mut second = IdentityFile::begin_run(directory.path(), "n1").unwrap();

        assert_eq!(second.identity().storage_id, storage_id);
        assert_eq!(second.identity().incarnation, incarnation + 1);
        second.next_run().unwrap();
        assert_eq!(second.identity().incarnation, incarnation + 2);
    }

    #[test]
    fn a_directory_serves_one_process_one_node_and_one_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let mut file = IdentityFile::begin_run(directory.path(), "n1").unwrap();

        let second = IdentityFile::begin_run(directory.path(), "n1");
        assert!(matches!(second, Err(IdentityError::Locked { .. })));

        file.join(Membership { cluster: 7, node: 1 }).unwrap();
        file.join(Membership { cluster: 7, node: 1 }).unwrap();
        let other = file.join(Membership { cluster: 8, node: 1 });
        assert!(matches!(other, Err(IdentityError::OtherCluster { mine: 7, reached: 8, .. })));
        let other = file.join(Membership { cluster: 7, node: 2 });
        assert!(matches!(other, Err(IdentityError::OtherId { mine: 1, given: 2, .. })));

        drop(file);
        let renamed = IdentityFile::begin_run(directory.path(), "n2");
        assert!(matches!(renamed, Err(IdentityError::OtherNode { .. })));
        let again = IdentityFile::begin_run(directory.path(), "n1").unwrap();
        assert_eq!(again.identity().membership, Some(Membership { cluster: 7, node: 1 }));
    }

    #[test]
    fn a_flipped_byte_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        drop(IdentityFile::begin_run(directory.path(), "n1").unwrap());
        let path = directory.path().join(FILE_NAME);
        let bytes = fs::read(&path).unwrap();

        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x40;
            fs::write(&path, flipped).unwrap();
            let refused = IdentityFile::begin_run(directory.path(), "n1").unwrap_err();
            assert!(matches!(refused, IdentityError::Damaged { .. }), "byte {at}: {refused}");
        }
    }
}
