//! Creates, reopens and deletes partitions, and keeps the list of those that are here. A copy whose
//! files are gone is missed: nothing takes its place that could be mistaken for it.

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

/// What a partition that is not there begins with.
#[derive(Clone, Debug)]
pub(super) enum Beginning {
    /// Nothing. It must never have been here.
    Nothing,
    /// A promise. If it was here, its term must accept the loss.
    Promise(Box<FirstPromise>),
    /// The promise of a term that does without the copy that was here.
    Removed(Box<FirstPromise>),
}

impl Beginning {
    fn promise(self) -> Option<FirstPromise> {
        match self {
            Beginning::Nothing => None,
            Beginning::Promise(promise) | Beginning::Removed(promise) => Some(*promise),
        }
    }

    /// Tells whether an empty copy may take the place of one that is gone, and that may have accepted losses up to
    /// `generation`.
    fn may_replace(&self, generation: u64) -> bool {
        match self {
            Beginning::Nothing => false,
            Beginning::Promise(promise) => promise.descriptor.loss_generation > generation,
            Beginning::Removed(_) => true,
        }
    }
}

impl<D: Disk> Shard<D> {
    /// Compares what is here with what was. Returns the copies that are missing, and the lists that this one replaces.
    pub(super) async fn take_stock(
        &self,
        mut stale: Vec<PathBuf>,
    ) -> Result<(Vec<PartitionId>, Vec<PathBuf>), OpenLogError> {
        for log in self.logs() {
            self.copies.note(log.id(), log.loss_generation());
        }
        self.refused.borrow().iter().for_each(|id| self.copies.note_unreadable(*id));
        if !self.copies.is_written() || !stale.is_empty() {
            match self.copies.write(&self.context).await {
                // Reads go on without room. Who needs the list tries again, and the next open has the old ones.
                Err(error) if error.is_full() => {
                    tracing::warn!(%error, "the list of copies stays as it was");
                    stale.clear();
                }
                written => written?,
            }
        }
        let missing = self.copies.missing(|id| self.is_here(id));
        for id in &missing {
            let path = partition_directory(&self.context.directory, id);
            tracing::error!(partition = %id, path = %path.display(),
                "ALARM: the copy that was here is gone; this node takes no part in the partition until it is back");
        }
        Ok((missing, stale))
    }

    /// Tells whether a partition is open, or was set aside.
    fn is_here(&self, id: &PartitionId) -> bool {
        self.slots.borrow().contains_key(id) || self.refused.borrow().contains(id)
    }

    /// Runs the creation or reopening of a partition on a task of its own, and tells `done` how it
    /// ended.
    pub(super) fn open_one(
        self: Rc<Self>,
        done: OnOpened,
        open: impl AsyncFnOnce(Rc<Self>) -> Result<Arc<PartitionRecord>, CreateError> + 'static,
    ) {
        let runtime = self.context.runtime.clone();
        runtime.spawn(Box::pin(async move { done(open(self).await) }));
    }

    /// Replaces a log that has ended by one recovered from its files, under a new slot.
    pub(super) async fn reopen(
        &self,
        id: PartitionId,
    ) -> Result<Arc<PartitionRecord>, CreateError> {
        let _creator = self.creators.acquire().await.expect("nobody closes it");
        let _claim = self.claims.claim(id).await;
        if self.is_closing.get() {
            return Err(CreateError::Closed);
        }
        if let Some(ended) = self.log_of(&id).filter(|log| log.has_ended()) {
            let log = ended.reopen().await.map_err(|error| CreateError::of_reopening(id, error))?;
            self.take_out(id);
            self.add(log);
        }
        self.record(&id).ok_or(CreateError::UnknownId { id })
    }

    /// Creates a partition, or returns the one that has the id. It is in the list once this returns.
    pub(super) async fn create_listed(
        &self,
        spec: PartitionSpec,
    ) -> Result<Arc<PartitionRecord>, CreateError> {
        let id = spec.id;
        let record = self.create(spec, Beginning::Nothing).await?;
        self.list(&[id]).await.map_err(|error| CreateError::of_disk(Arc::new(error)))?;
        Ok(record)
    }

    /// The same, but nobody may count on the partition before it is [`list`](Self::list)ed.
    pub(super) async fn create(
        &self,
        spec: PartitionSpec,
        beginning: Beginning,
    ) -> Result<Arc<PartitionRecord>, CreateError> {
        let id = spec.id;
        if let Some(record) = self.record(&id) {
            return Ok(record);
        }
        let _creator = self.creators.acquire().await.expect("nobody closes it");
        let _claim = self.claims.claim(id).await;
        if let Some(record) = self.record(&id) {
            return Ok(record);
        }
        if self.refused.borrow().contains(&id) {
            return Err(CreateError::SetAside { id });
        }
        if self.copies.generation(&id).is_some_and(|lost| !beginning.may_replace(lost)) {
            return Err(CreateError::Missing { id });
        }
        if self.is_closing.get() {
            return Err(CreateError::Closed);
        }
        self.check_names()?;
        let created = PartitionLog::create(self.context.clone(), spec, beginning.promise()).await;
        let created = created.map_err(Arc::new);
        if let Err(error) = &created
            && error.operation == DiskOperation::SyncDirectory
            && !error.is_out_of_files()
        {
            self.names_in_doubt.borrow_mut().get_or_insert_with(|| error.clone());
        }
        self.check_names()?;
        let log = created.map_err(CreateError::of_disk)?;
        self.copies.note(id, log.loss_generation());
        Ok(self.add(log))
    }

    /// Partitions lie beside each other: a failed sync of their directory may have lost the name of any that was being created,
    /// and no later sync tells. None is created any more until the next open.
    fn check_names(&self) -> Result<(), CreateError> {
        self.names_in_doubt.borrow().clone().map_or(Ok(()), |error| Err(CreateError::Disk(error)))
    }

    /// Has the list on the disk say what is known of these partitions.
    pub(super) async fn list(&self, partitions: &[PartitionId]) -> Result<(), DiskError> {
        let is_done = || partitions.iter().all(|id| self.copies.is_listed(id));
        if is_done() {
            return Ok(());
        }
        // Who is noted while another write goes on comes into the next one, with all others.
        let _turn = self.listing.lock().await;
        if is_done() {
            return Ok(());
        }
        self.copies.write(&self.context).await
    }

    /// Has the list say that a copy may accept a loss, before it does.
    pub(super) async fn list_loss(
        &self,
        id: PartitionId,
        loss_generation: u64,
    ) -> Result<(), GrantError> {
        self.copies.note(id, loss_generation);
        self.list(&[id]).await.map_err(|error| match error.is_full() {
            true => GrantError::DiskFull,
            false if error.is_out_of_files() => {
                GrantError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER }
            }
            false => GrantError::Stopped { error: Arc::new(error) },
        })
    }

    /// Deletes a partition; one that is missing is only struck off the list.
    pub(super) async fn delete(
        &self,
        id: PartitionId,
        forget: OnDeleted,
    ) -> Result<(), ChangeError> {
        let claim = self.claims.claim(id).await;
        if let Some(log) = self.log_of(&id) {
            log.delete().await?;
            log.status().set_deleted();
            self.take_out(id);
        }
        if !self.refused.borrow().contains(&id) {
            self.copies.forget(&id);
        }
        let is_stream_unused = forget();
        drop(claim);
        if let Err(error) = self.list(&[id]).await {
            tracing::warn!(partition = %id, %error, "the next open will miss a copy that was deleted");
        }
        let (disk, directory) = (&self.context.disk, &self.context.directory);
        let remove = async || remove_stream(disk, directory, id.stream).await;
        if is_stream_unused && let Err(error) = self.context.with_descriptor(remove).await {
            tracing::warn!(%error, "the directory of a deleted stream is left to the next open");
        }
        Ok(())
    }

    pub(super) fn log_of(&self, id: &PartitionId) -> Option<Rc<PartitionLog<D>>> {
        let slot = self.slots.borrow().get(id).copied()?;
        self.log(slot)
    }
}
