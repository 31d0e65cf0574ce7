//! Creates, reopens and deletes partitions. A replica whose files are lost is reported as missing,
//! and is never silently replaced by an empty one.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, PartitionId, StreamId};
use palisade_engine_io::disk::DiskError;
use palisade_engine_store::{
    ChangeError, PartitionSpec, StoredLog, partition_directory, remove_stream,
};

use super::record::PartitionRecord;
use super::report::CreateError;
use super::request::{OnDeleted, OnOpened};
use super::shard::Shard;
use crate::partition::{FirstPromise, PartitionLog, Replayer};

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

impl Shard {
    /// Logs an alarm for each missing partition, and returns their ids.
    pub(super) fn report_missing(&self) -> Vec<PartitionId> {
        let missing: Vec<_> = self.missing.borrow().keys().copied().collect();
        // A standalone engine has reported them as offline.
        for id in missing.iter().filter(|_| !self.context.is_standalone()) {
            let path = partition_directory(&self.context.store.env.directory, id);
            tracing::error!(partition = %id, path = %path.display(),
                "ALARM: the partition's files are missing; it is offline until its directory is \
                 restored");
        }
        missing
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
            self.add(log.clone());
            Replayer(&log).run_at_open().await;
        }
        self.record(&id).ok_or(CreateError::UnknownId { id })
    }

    /// Durably creates a partition, or returns the existing one.
    pub(super) fn create(
        &self,
        spec: PartitionSpec,
        initial: InitialState,
    ) -> LocalBoxFuture<'_, Result<Arc<PartitionRecord>, CreateError>> {
        Box::pin(async move {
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
            if self.missing.borrow().get(&id).is_some_and(|lost| !initial.may_replace(*lost)) {
                return Err(CreateError::Missing { id });
            }
            if self.is_closing.get() {
                return Err(CreateError::Closed);
            }
            // Each claim is a creation that may still succeed, this one included.
            if self.slots.borrow().len() + self.claims.count() > PARTITIONS_MAX {
                return Err(CreateError::TooManyPartitions { partitions_max: PARTITIONS_MAX });
            }
            let promise = initial.promise().map(|first| (first.epoch, first.descriptor));
            let created = StoredLog::create(self.context.store.clone(), spec, promise).await;
            let log = created.map_err(|error| CreateError::of_disk(Arc::new(error)))?;
            self.missing.borrow_mut().remove(&id);
            Ok(self.add(PartitionLog::new(self.context.clone(), log)))
        })
    }

    /// Deletes a partition that is open or missing.
    pub(super) async fn delete(
        &self,
        id: PartitionId,
        forget: OnDeleted,
    ) -> Result<(), ChangeError> {
        let claim = self.claims.claim(id).await;
        let is_missing = self.missing.borrow().contains_key(&id);
        if let Some(log) = self.log_of(&id) {
            log.delete().await?;
            log.status().set_deleted();
            self.remove_partition(id);
        } else if is_missing {
            self.context.store.delete_row(id).await.map_err(|error| self.change_error(error))?;
            self.missing.borrow_mut().remove(&id);
            self.offline.borrow_mut().retain(|offline| *offline != id);
        }
        let is_stream_unused = forget();
        drop(claim);
        if is_stream_unused {
            self.forget_streams([id.stream].into()).await;
        }
        Ok(())
    }

    fn change_error(&self, error: DiskError) -> ChangeError {
        if error.is_full() {
            let path = self.context.store.env.directory.clone();
            let needed_bytes = BLOCK_BYTES as u64;
            return ChangeError::DiskFull { path: path.into(), available_bytes: 0, needed_bytes };
        }
        if error.is_out_of_files() {
            ChangeError::TooFewFiles { error: Arc::new(error) }
        } else {
            ChangeError::Stopped { error: Arc::new(error) }
        }
    }

    /// Removes what is left of streams that have no partition on any shard.
    pub(super) async fn forget_streams(&self, streams: BTreeSet<StreamId>) {
        self.context.store.forget_streams(&streams);
        let disk = &self.context.store.env.disk;
        let directory = &self.context.store.env.directory;
        for stream in streams {
            let remove = async || remove_stream(disk, directory, stream).await;
            if let Err(error) = self.context.store.env.with_file_descriptor(remove).await {
                tracing::warn!(%error,
                    "cannot remove a deleted stream's directory; the next open will retry");
            }
        }
    }

    pub(super) fn log_of(&self, id: &PartitionId) -> Option<Rc<PartitionLog>> {
        let slot = self.slots.borrow().get(id).copied()?;
        self.log(slot)
    }
}
