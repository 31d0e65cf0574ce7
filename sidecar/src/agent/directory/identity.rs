//! The file `node`: a node's name, storage id, cluster membership and incarnation.
//!
//! It is a [state file](super::state_file) with magic `PALNODE1`. The content is a version byte
//! followed by [`NodeIdentity`] in postcard. The file must last as long as the data directory,
//! because its incarnation counter fences earlier incarnations.

use std::io;
use std::path::{Path, PathBuf};

use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::FileLock;
use serde::{Deserialize, Serialize};

use super::state_file;
use crate::agent::config::NodeError;

const MAGIC: &[u8; 8] = b"PALNODE1";
/// The format version of [`NodeIdentity`], which is independent of the wire version.
const VERSION: u8 = 2;
const FILE_NAME: &str = "node";
const LOCK_NAME: &str = "node.lock";

/// The identity of a node, which persists across restarts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeIdentity {
    /// The node's name.
    pub name: String,
    /// A random id, generated when the directory is first used and again after a rollback. Replica
    /// sets identify their members by it.
    pub storage_id: u128,
    /// The current incarnation. It rises with every start, and when the node is declared gone.
    pub incarnation: u64,
    /// The node's cluster and id, set by its first accepted registration.
    pub membership: Option<Membership>,
}

/// A node's cluster and its id in that cluster. Neither ever changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    /// The cluster id.
    pub cluster: u128,
    /// The node id.
    pub node: NodeId,
}

/// The identity file of a directory that this process has locked.
#[derive(Debug)]
pub(crate) struct IdentityFile {
    directory: PathBuf,
    identity: NodeIdentity,
    _lock: FileLock,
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
    /// The directory belongs to another node.
    #[error("{}: this directory belongs to node {found:?}, not {expected:?}", path.display())]
    OtherNode {
        /// The identity file.
        path: PathBuf,
        /// The name stored in the directory.
        found: String,
        /// The name of the node that tried to use the directory.
        expected: String,
    },
    /// The directory belongs to another cluster than the one that was reached.
    #[error(
        "{}: this directory belongs to cluster {mine:032x}; reached {reached:032x}",
        path.display()
    )]
    OtherCluster {
        /// The identity file.
        path: PathBuf,
        /// The directory's cluster.
        mine: u128,
        /// The cluster that was reached.
        reached: u128,
    },
    /// The cluster assigned this node a different id from the one that its replicas use.
    #[error(
        "{}: this directory is node {mine} of its cluster, which admitted it as {given}; \
         start it on an empty directory under a new name",
        path.display()
    )]
    OtherId {
        /// The identity file.
        path: PathBuf,
        /// The id stored in the directory.
        mine: u32,
        /// The id that the cluster assigned.
        given: u32,
    },
    /// The identity file is corrupt. Restore it from a backup, or start with an empty directory.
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
    /// The file cannot be decoded, for example because of its version.
    #[error("{}: {source}", path.display())]
    Unreadable {
        /// The identity file.
        path: PathBuf,
        /// The decoding error.
        source: io::Error,
    },
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

impl IdentityFile {
    /// Locks the directory for the node `name`, and durably increments the incarnation.
    pub(crate) fn open(directory: &Path, name: &str) -> Result<IdentityFile, IdentityError> {
        let files = host::files();
        match files.create_durable_directories(directory) {
            // Like the engine, accept a parent that may be written but not opened for a sync.
            Err(error)
                if error.kind() == io::ErrorKind::PermissionDenied
                    && files.is_directory(directory).is_ok() =>
            {
                tracing::debug!(%error, "cannot sync a parent directory; assuming it is durable");
            }
            created => created.map_err(|source| io_error(directory, source))?,
        }
        let lock_path = directory.join(LOCK_NAME);
        let lock = files.lock(&lock_path).map_err(|source| io_error(&lock_path, source))?;
        let lock = lock.ok_or(IdentityError::Locked { path: lock_path })?;
        let path = directory.join(FILE_NAME);
        let identity = match files.read(&path) {
            Ok(bytes) => parse(&path, &bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => NodeIdentity {
                name: name.to_owned(),
                storage_id: host::random_uuid().as_u128(),
                incarnation: 0,
                membership: None,
            },
            Err(source) => return Err(io_error(&path, source)),
        };
        if identity.name != name {
            let expected = name.to_owned();
            return Err(IdentityError::OtherNode { path, found: identity.name, expected });
        }
        let mut file = IdentityFile { directory: directory.to_owned(), identity, _lock: lock };
        file.next_incarnation()?;
        Ok(file)
    }

    /// Returns the stored identity.
    pub(crate) fn identity(&self) -> &NodeIdentity {
        &self.identity
    }

    /// Durably increments the incarnation.
    pub(crate) fn next_incarnation(&mut self) -> Result<(), IdentityError> {
        let incarnation = self.identity.incarnation + 1;
        self.replace(NodeIdentity { incarnation, ..self.identity.clone() })
    }

    /// Adopts the incarnation that the metadata leader has assigned.
    pub(crate) fn set_incarnation(&mut self, incarnation: u64) -> Result<(), IdentityError> {
        if incarnation == self.identity.incarnation {
            Ok(())
        } else {
            self.replace(NodeIdentity { incarnation, ..self.identity.clone() })
        }
    }

    /// Changes the directory's storage id. The engine must be closed. The engine's file changes
    /// first, so after a crash in between, the next start repeats this step.
    pub(crate) fn set_storage_id(&mut self, storage_id: u128) -> Result<(), NodeError> {
        let before = self.identity.storage_id;
        if storage_id == before {
            return Ok(());
        }
        let changed = host::files().change_storage_id(
            &self.directory,
            StorageId(before),
            StorageId(storage_id),
        );
        changed.map_err(NodeError::Open)?;
        self.replace(NodeIdentity { storage_id, ..self.identity.clone() })?;
        tracing::error!(
            directory = %self.directory.display(),
            "the data directory is an old copy, and now has a new storage id; its replicas count \
             again once they have caught up; `palisade doctor` lists any partition that \
             needs `partition recover`"
        );
        Ok(())
    }

    /// Stores the node's membership. Fails if a different membership is already stored.
    pub(crate) fn join(&mut self, membership: Membership) -> Result<(), IdentityError> {
        match self.identity.membership {
            Some(known) if known == membership => Ok(()),
            Some(known) if known.cluster == membership.cluster => Err(IdentityError::OtherId {
                path: self.directory.join(FILE_NAME),
                mine: known.node.get(),
                given: membership.node.get(),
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
        let replaced = state_file::replace(&path, MAGIC, &state_file::encode(VERSION, &identity));
        replaced.map_err(|source| io_error(&path, source))?;
        self.identity = identity;
        Ok(())
    }
}

fn parse(path: &Path, bytes: &[u8]) -> Result<NodeIdentity, IdentityError> {
    let content = state_file::content(MAGIC, bytes);
    let content = content.ok_or_else(|| IdentityError::Damaged { path: path.to_owned() })?;
    state_file::decode(VERSION, content)
        .map_err(|source| IdentityError::Unreadable { path: path.to_owned(), source })
}

fn io_error(path: &Path, source: io::Error) -> IdentityError {
    IdentityError::Io { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn every_start_has_a_higher_incarnation_and_the_same_storage_id() {
        let directory = tempfile::tempdir().unwrap();
        let first = IdentityFile::open(directory.path(), "n1").unwrap();
        let storage_id = first.identity().storage_id;
        let incarnation = first.identity().incarnation;
        drop(first);

        let mut second = IdentityFile::open(directory.path(), "n1").unwrap();

        assert_eq!(second.identity().storage_id, storage_id);
        assert_eq!(second.identity().incarnation, incarnation + 1);
        second.next_incarnation().unwrap();
        assert_eq!(second.identity().incarnation, incarnation + 2);
    }

    #[test]
    fn a_directory_serves_one_process_one_node_and_one_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let mut file = IdentityFile::open(directory.path(), "n1").unwrap();

        let second = IdentityFile::open(directory.path(), "n1");
        assert!(matches!(second, Err(IdentityError::Locked { .. })));

        file.join(Membership { cluster: 7, node: NodeId::of(1) }).unwrap();
        file.join(Membership { cluster: 7, node: NodeId::of(1) }).unwrap();
        let other = file.join(Membership { cluster: 8, node: NodeId::of(1) });
        assert!(matches!(other, Err(IdentityError::OtherCluster { mine: 7, reached: 8, .. })));
        let other = file.join(Membership { cluster: 7, node: NodeId::of(2) });
        assert!(matches!(other, Err(IdentityError::OtherId { mine: 1, given: 2, .. })));

        drop(file);
        let renamed = IdentityFile::open(directory.path(), "n2");
        assert!(matches!(renamed, Err(IdentityError::OtherNode { .. })));
        let again = IdentityFile::open(directory.path(), "n1").unwrap();
        assert_eq!(
            again.identity().membership,
            Some(Membership { cluster: 7, node: NodeId::of(1) })
        );
    }

    #[test]
    fn a_flipped_byte_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        drop(IdentityFile::open(directory.path(), "n1").unwrap());
        let path = directory.path().join(FILE_NAME);
        let bytes = fs::read(&path).unwrap();

        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x40;
            fs::write(&path, flipped).unwrap();
            let refused = IdentityFile::open(directory.path(), "n1").unwrap_err();
            assert!(matches!(refused, IdentityError::Damaged { .. }), "byte {at}: {refused}");
        }
    }
}
