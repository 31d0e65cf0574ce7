//! The node's own files in its data directory: identity, generation history, and the checks that
//! detect a directory that was restored from a backup or cloned.

pub(crate) mod history;
pub(crate) mod identity;
pub(crate) mod rollback;
pub(crate) mod state_file;

use std::path::Path;
use std::sync::Mutex;

use palisade_engine::id::StorageId;
use tokio::sync::Notify;

use self::history::HistoryFile;
use self::identity::{IdentityError, IdentityFile, Membership, NodeIdentity};
use super::config::NodeError;
use super::sync::lock;

/// A data directory that this process has locked.
#[derive(Debug)]
pub(crate) struct DataDirectory {
    identity: Mutex<IdentityFile>,
    history: HistoryFile,
    rollback_detected: Notify,
}

impl DataDirectory {
    /// Locks the directory for the node `name` and durably records a new start in it. Blocks.
    pub(crate) fn open(path: &Path, name: &str) -> Result<DataDirectory, IdentityError> {
        let identity = IdentityFile::open(path, name)?;
        let storage = StorageId(identity.identity().storage_id);
        let history = HistoryFile::begin(path, storage)?;
        Ok(DataDirectory {
            identity: Mutex::new(identity),
            history,
            rollback_detected: Notify::new(),
        })
    }

    pub(crate) fn identity(&self) -> NodeIdentity {
        lock(&self.identity).identity().clone()
    }

    pub(crate) fn history(&self) -> &HistoryFile {
        &self.history
    }

    /// Records an accepted registration: the node's ids, and the incarnation that the leader
    /// assigned.
    pub(crate) fn record_registration(
        &self,
        membership: Membership,
        incarnation: u64,
    ) -> Result<(), IdentityError> {
        let mut identity = lock(&self.identity);
        identity.join(membership)?;
        identity.set_incarnation(incarnation)?;
        self.history.admit();
        Ok(())
    }

    /// Starts the next incarnation, after the leader has declared the current one gone.
    pub(crate) fn next_incarnation(&self) -> Result<(), IdentityError> {
        lock(&self.identity).next_incarnation()
    }

    /// Gives the directory a new storage id if it was rolled back. Blocks. The engine must be
    /// closed.
    pub(crate) fn renew_storage_id(&self) -> Result<(), NodeError> {
        self.history.renew_if_behind()?;
        lock(&self.identity).set_storage_id(self.history.history().storage().0)
    }

    /// Reports that a peer's request has proved that this directory was rolled back.
    pub(crate) fn report_rollback(&self) {
        self.rollback_detected.notify_one();
    }

    /// Resolves once [`report_rollback`](Self::report_rollback) has been called.
    pub(crate) async fn rollback_reported(&self) {
        self.rollback_detected.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use palisade_engine::id::NodeId;

    #[test]
    fn only_a_registration_in_the_same_cluster_admits_the_directory() {
        let path = tempfile::tempdir().unwrap();
        let membership = Membership { cluster: 7, node: NodeId::of(1) };
        DataDirectory::open(path.path(), "n1").unwrap().record_registration(membership, 5).unwrap();
        let directory = DataDirectory::open(path.path(), "n1").unwrap();

        directory
            .record_registration(Membership { cluster: 8, node: NodeId::of(1) }, 9)
            .unwrap_err();
        assert!(!directory.history().is_admitted());
        assert_eq!(directory.identity().incarnation, 6);

        directory.record_registration(membership, 9).unwrap();
        assert!(directory.history().is_admitted());
        assert_eq!(directory.identity().incarnation, 9);
    }
}
