//! Creates, reopens and deletes partitions, and maintains the replica list. A replica whose files
//! are lost is reported as missing, and is never silently replaced by an empty one.

use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use super::record::PartitionRecord;
use super::report::CreateError;
use super::request::{OnDeleted, OnOpened};
use super::shard::Shard;
use crate::id::PartitionId;
use crate::io::disk::{Disk, DiskError, DiskOperation};
use crate::partition::{
    ChangeError, DESCRIPTOR_RETRY_AFTER, FirstPromise, GrantError, OpenLogError, PartitionLog,
    PartitionSpec, partition_directory, remove_stream,
};

/// The most partitions on one shard. It bounds the shard's memory, and the time of its open.
const PARTITIONS_MAX: usize = 250_000;

/// The initial state of a partition that is created.
#[derive(Clone, Debug)]
pub(super) enum InitialState {
    /// No promise. The partition must never have been on this storage.
    Nothing,
    /// A first promise. If the replica is missing, the term must come from an unclean election.
    Promise(Box<FirstPromise>),
    /// The promise of a term whose replica set excludes this replica.
    Removed(Box<FirstPromise>),
}

impl InitialState {
    fn promise(self) -> Option<FirstPromise> {
        match self {
            InitialState::Nothing => None,
            InitialState::Promise(promise) | InitialState::Removed(promise) => Some(*promise),
        }
    }

    /// Returns whether an empty replica may replace a missing one whose loss generation was at most
    /// `generation`.
    fn may_replace(&self, generation: u64) -> bool {
        match self {
            InitialState::Nothing => false,
            InitialState::Promise(promise) => promise.descriptor.loss_generation > generation,
            InitialState::Removed(_) => true,
        }
    }
}

impl<D: Disk> Shard<D> {
    /// Updates the replica list from the opened partitions. Returns the missing replicas, and the
    /// old lists that can now be deleted.
    pub(super) async fn update_replica_list(
        &self,
        mut stale: Vec<PathBuf>,
    ) -> Result<(Vec<PartitionId>, Vec<PathBuf>), OpenLogError> {
        for log in self.logs() {
            self.replica_list.note(log.id(), log.loss_generation());
        }
        self.offline.borrow().iter().for_each(|id| self.replica_list.note_unreadable(*id));
        if !self.replica_list.is_written() || !stale.is_empty() {
            match self.replica_list.write(&self.context).await {
                // A full disk must not prevent reads. Operations that need the list retry the
                // write, and the old lists stay for the next open.
                Err(error) if error.is_full() => {
                    tracing::warn!(%error, "the disk is full; cannot update the replica list");
                    stale.clear();
                }
                written => written?,
            }
        }
        let missing = self.replica_list.missing(|id| self.is_here(id));
        for id in &missing {
            let path = partition_directory(&self.context.directory, id);
            tracing::error!(partition = %id, path = %path.display(),
                "ALARM: this node's replica is missing; it is offline until its directory is \
                 restored");
        }
        Ok((missing, stale))
    }

    /// Returns whether a partition exists here, open or offline.
    fn is_here(&self, id: &PartitionId) -> bool {
        self.slots.borrow().contains_key(id) || self.offline.borrow().contains(id)
    }

    /// Creates or reopens a partition on its own task, and passes the result to `done`.
    pub(super) fn open_one(
        self: Rc<Self>,
        done: OnOpened,
        open: impl AsyncFnOnce(Rc<Self>) -> Result<Arc<PartitionRecord>, CreateError> + 'static,
    ) {
        let runtime = self.context.runtime.clone();
        runtime.spawn(Box::pin(async move { done(open(self).await) }));
    }

    /// Replaces a closed or stopped log with one recovered from its files, in a new slot.
    pub(super) async fn reopen(
        &self,
        id: PartitionId,
    ) -> Result<Arc<PartitionRecord>, CreateError> {
        let _creator = self.creators.acquire().await.expect("the semaphore is never closed");
        let _claim = self.claims.claim(id).await;
        if self.is_closing.get() {
            return Err(CreateError::Closed);
        }
        if let Some(ended) = self.log_of(&id).filter(|log| log.has_ended()) {
            let log = ended.reopen().await.map_err(|error| CreateError::of_reopening(id, error))?;
            self.remove_partition(id);
            self.add(log);
        }
        self.record(&id).ok_or(CreateError::UnknownId { id })
    }

    /// Creates a partition, or returns the existing one with that id, and durably adds it to the
    /// replica list.
    pub(super) async fn create_listed(
        &self,
        spec: PartitionSpec,
    ) -> Result<Arc<PartitionRecord>, CreateError> {
        let id = spec.id;
        let record = self.create(spec, InitialState::Nothing).await?;
        self.list(&[id]).await.map_err(|error| CreateError::of_disk(Arc::new(error)))?;
        Ok(record)
    }

    /// Creates a partition, or returns the existing one. Nothing may rely on it until
    /// [`list`](Self::list) has made its entry durable.
    pub(super) async fn create(
        &self,
        spec: PartitionSpec,
        initial: InitialState,
    ) -> Result<Arc<PartitionRecord>, CreateError> {
        let id = spec.id;
        if let Some(record) = self.record(&id) {
            return Ok(record);
        }
        let _creator = self.creators.acquire().await.expect("the semaphore is never closed");
        let _claim = self.claims.claim(id).await;
        if let Some(record) = self.record(&id) {
            return Ok(record);
        }
        if self.offline.borrow().contains(&id) {
            return Err(CreateError::SetAside { id });
        }
        if self.replica_list.generation(&id).is_some_and(|lost| !initial.may_replace(lost)) {
            return Err(CreateError::Missing { id });
        }
        if self.is_closing.get() {
            return Err(CreateError::Closed);
        }
        // Each claim is a creation that may still succeed, this one included.
        if self.slots.borrow().len() + self.claims.count() > PARTITIONS_MAX {
            return Err(CreateError::TooManyPartitions { partitions_max: PARTITIONS_MAX });
        }
        self.check_directory_syncs()?;
        let created = PartitionLog::create(self.context.clone(), spec, initial.promise()).await;
        let created = created.map_err(Arc::new);
        if let Err(error) = &created
            && error.operation == DiskOperation::SyncDirectory
            && !error.is_out_of_files()
        {
            self.failed_directory_sync.borrow_mut().get_or_insert_with(|| error.clone());
        }
        self.check_directory_syncs()?;
        let log = created.map_err(CreateError::of_disk)?;
        self.replica_list.note(id, log.loss_generation());
        Ok(self.add(log))
    }

    /// Fails once a directory fsync has failed during a creation. Partitions share parent
    /// directories, so any concurrent creation may have been lost, and a later fsync would not
    /// reveal that. Creation stays disabled until the next open.
    fn check_directory_syncs(&self) -> Result<(), CreateError> {
        self.failed_directory_sync
            .borrow()
            .clone()
            .map_or(Ok(()), |error| Err(CreateError::Disk(error)))
    }

    /// Makes the replica list entries of these partitions durable.
    pub(super) async fn list(&self, partitions: &[PartitionId]) -> Result<(), DiskError> {
        let is_done = || partitions.iter().all(|id| self.replica_list.is_listed(id));
        if is_done() {
            return Ok(());
        }
        // Entries added during another write are batched into the next one.
        let _listing = self.listing.lock().await;
        if is_done() {
            return Ok(());
        }
        self.replica_list.write(&self.context).await
    }

    /// Durably records a replica's loss generation in the list, before the replica accepts it.
    pub(super) async fn record_loss_generation(
        &self,
        id: PartitionId,
        loss_generation: u64,
    ) -> Result<(), GrantError> {
        self.replica_list.note(id, loss_generation);
        self.list(&[id]).await.map_err(|error| match error.is_full() {
            true => GrantError::DiskFull,
            false if error.is_out_of_files() => {
                GrantError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER }
            }
            false => GrantError::Stopped { error: Arc::new(error) },
        })
    }

    /// Deletes a partition. A missing one is only removed from the replica list.
    pub(super) async fn delete(
        &self,
        id: PartitionId,
        forget: OnDeleted,
    ) -> Result<(), ChangeError> {
        let claim = self.claims.claim(id).await;
        if let Some(log) = self.log_of(&id) {
            log.delete().await?;
            log.status().set_deleted();
            self.remove_partition(id);
        }
        if !self.offline.borrow().contains(&id) {
            self.replica_list.forget(&id);
        }
        let is_stream_unused = forget();
        drop(claim);
        if let Err(error) = self.list(&[id]).await {
            tracing::warn!(partition = %id, %error,
                "cannot update the replica list; the next open will report the deleted replica \
                 as missing");
        }
        if is_stream_unused {
            self.context.forget_streams(&[id.stream].into());
        }
        let (disk, directory) = (&self.context.disk, &self.context.directory);
        let remove = async || remove_stream(disk, directory, id.stream).await;
        if is_stream_unused && let Err(error) = self.context.with_file_descriptor(remove).await {
            tracing::warn!(%error,
                "cannot remove a deleted stream's directory; the next open will retry");
        }
        Ok(())
    }

    pub(super) fn log_of(&self, id: &PartitionId) -> Option<Rc<PartitionLog<D>>> {
        let slot = self.slots.borrow().get(id).copied()?;
        self.log(slot)
    }
}
