//! The directory of a running voter: its lock, its identity, and whether it may still vote.
//!
//! A directory is excluded permanently in two cases. It is *superseded* when the cluster was
//! recovered without it, and *halted* when it has lost entries or diverged from the majority.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use palisade_engine::id::StorageId;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use uuid::Uuid;

use crate::raft::{Halt, HelloRefusal, VoterDirectory};

/// Holds the directory's lock until [`close`](LocalDirectory::close). An exclusion is never lifted.
#[derive(Debug)]
pub(crate) struct LocalDirectory {
    /// `None` after the voter has stopped. Dropping the value releases the lock.
    files: Arc<Mutex<Option<VoterDirectory>>>,
    storage: StorageId,
    file_system: String,
    halt: Halt,
    /// Set as soon as a newer lineage is known, before that is durable.
    knows_newer_lineage: AtomicBool,
    /// The lineage that continued without this directory. Set after the write of the identity.
    superseded_by: Mutex<Option<u64>>,
}

impl LocalDirectory {
    pub(crate) fn new(files: VoterDirectory, halt: Halt, file_system: String) -> LocalDirectory {
        LocalDirectory {
            storage: files.identity().storage,
            files: Arc::new(Mutex::new(Some(files))),
            file_system,
            halt,
            knows_newer_lineage: AtomicBool::new(false),
            superseded_by: Mutex::default(),
        }
    }

    pub(crate) fn storage(&self) -> StorageId {
        self.storage
    }

    /// Returns the type of the file system that holds the directory.
    pub(crate) fn file_system(&self) -> &str {
        &self.file_system
    }

    pub(crate) fn halt_reason(&self) -> Option<&str> {
        self.halt.reason()
    }

    pub(crate) fn is_halted(&self) -> bool {
        self.halt.reason().is_some()
    }

    /// Returns the refusal that a halted voter sends to its callers.
    pub(crate) fn halt_refusal(&self) -> Option<HelloRefusal> {
        self.halt.reason().map(|reason| HelloRefusal::Halted { reason: reason.to_owned() })
    }

    /// Returns why this directory must neither vote nor store entries again, if that is so.
    pub(crate) fn exclusion(&self) -> Option<HelloRefusal> {
        let superseded_by = *lock(&self.superseded_by);
        let superseded = superseded_by.map(|lineage| HelloRefusal::OlderLineage { lineage });
        superseded.or_else(|| self.halt_refusal())
    }

    pub(crate) fn is_excluded(&self) -> bool {
        self.is_halted() || lock(&self.superseded_by).is_some()
    }

    /// Returns whether a newer lineage is known. If so, the voter must not stand for election.
    pub(crate) fn knows_newer_lineage(&self) -> bool {
        self.knows_newer_lineage.load(Ordering::Relaxed)
    }

    /// Records durably which cluster the directory belongs to, unless it already names one.
    pub(crate) async fn join(&self, cluster: Uuid) {
        let files = Arc::clone(&self.files);
        let written = spawn_blocking(move || match lock(&files).as_mut() {
            Some(files) if files.identity().cluster.is_none() => files.join(cluster),
            _ => Ok(()),
        });
        match written.await {
            Ok(Err(error)) => tracing::error!(%error, "cannot write the voter's identity file"),
            Err(error) => tracing::debug!(%error, "the voter stopped while joining the cluster"),
            Ok(Ok(())) => {}
        }
    }

    /// Records durably that the cluster was recovered without this directory.
    pub(crate) async fn supersede(&self, lineage: u64) {
        if lock(&self.superseded_by).is_some_and(|known| known >= lineage) {
            return;
        }
        self.knows_newer_lineage.store(true, Ordering::Relaxed);
        let files = Arc::clone(&self.files);
        let written = spawn_blocking(move || {
            lock(&files).as_mut().map_or(Ok(()), |files| files.supersede(lineage))
        });
        // After a failed write the voter learns it again at its next start, because the other
        // voters still refuse it.
        match written.await {
            Ok(Err(error)) => tracing::error!(%error, "cannot record the newer lineage"),
            Err(error) => tracing::error!(%error, "cannot record the newer lineage"),
            Ok(Ok(())) => {}
        }
        // Publish it only after the write: an operator who sees it may stop this process and rely
        // on the directory to remember.
        *lock(&self.superseded_by) = Some(lineage);
        tracing::error!(
            lineage,
            "the cluster was recovered without this voter; its directory is refused permanently"
        );
    }

    /// Stops voting at once and records the reason durably. Only the first reason is kept.
    pub(crate) async fn halt(&self, reason: String) {
        if self.is_halted() {
            return;
        }
        tracing::error!(
            reason,
            "this voter stops voting permanently; replace it: `palisade voter replace`"
        );
        if let Err(error) = self.halt.begin(reason).await {
            tracing::error!(%error, "cannot record the halt; do not start this voter again");
        }
    }

    /// Releases the directory's lock. The identity file is not written after this.
    pub(crate) fn close(&self) {
        lock(&self.files).take();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::raft::DirectoryError;

    fn open(parent: &Path) -> Result<LocalDirectory, DirectoryError> {
        let files = VoterDirectory::open(&parent.join("v1"), "v1", Some(1))?;
        let halt = files.halt()?;
        Ok(LocalDirectory::new(files, halt, "ext4".into()))
    }

    #[tokio::test]
    async fn superseded_directory_is_excluded_and_does_not_open_again() {
        let parent = tempfile::tempdir().unwrap();
        let directory = open(parent.path()).unwrap();
        assert!(!directory.is_excluded());

        directory.supersede(3).await;
        directory.supersede(2).await;
        directory.close();

        assert!(directory.knows_newer_lineage());
        assert_eq!(directory.exclusion(), Some(HelloRefusal::OlderLineage { lineage: 3 }));
        assert!(matches!(open(parent.path()), Err(DirectoryError::Superseded { lineage: 3, .. })));
    }

    #[tokio::test]
    async fn first_halt_reason_survives_a_restart() {
        let parent = tempfile::tempdir().unwrap();
        let directory = open(parent.path()).unwrap();

        directory.halt("diverged".into()).await;
        directory.halt("later".into()).await;
        directory.close();

        let reopened = open(parent.path()).unwrap();
        assert_eq!(reopened.halt_reason(), Some("diverged"));
        assert!(reopened.is_excluded());
    }
}
