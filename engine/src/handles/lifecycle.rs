//! Creates, reopens and deletes partitions. The shard updates the catalog when it is done, so the
//! catalog matches the disk even if the caller drops its future.

use std::sync::Arc;

use palisade_engine_format::id::{PartitionId, PartitionName, StreamId};
use palisade_engine_store::{ChangeError, PartitionSettings, PartitionSpec};
use tokio::sync::oneshot;

use super::catalog::{Catalog, Entry};
use super::{Engine, Partition};
use crate::shard::{CreateError, OnOpened, PartitionRecord, Request};

type Opened = Result<Arc<PartitionRecord>, CreateError>;

/// Lets retention handle a partition whose settings the program has had the chance to state.
fn opened(partition: Partition) -> Partition {
    partition.record.status.set_opened();
    partition
}

impl Engine {
    /// Durably creates a partition with the given id and settings, or returns the existing
    /// partition with this id and name.
    ///
    /// The id must agree with the name: both have the same index, and one stream id belongs to one
    /// stream name. The caller must not reuse the id of a deleted partition. An existing partition
    /// keeps its settings, and is [reopened](Self::reopen_partition) if it was closed or has
    /// stopped.
    ///
    /// A standalone engine can use [`open_partition`](Self::open_partition), which chooses the id.
    ///
    /// # Errors
    ///
    /// - [`CreateError::IndexMismatch`], [`CreateError::IdTaken`], [`CreateError::NameTaken`]:
    ///   correct the `spec`.
    /// - Any other [`CreateError`]: as for [`open_partition`](Self::open_partition).
    pub async fn create_partition(&self, spec: PartitionSpec) -> Result<Partition, CreateError> {
        let reserve = |catalog: &mut Catalog| catalog.find_or_reserve_id(&spec.name, spec.id);
        let partition = match self.shared.catalog_mut(reserve)? {
            Entry::Found(record) => self.reopen_if_ended(record).await?,
            Entry::Reserved(_) => self.create_reserved(spec).await?,
        };
        Ok(opened(partition))
    }

    /// Returns the partition with this name. A standalone engine creates it if it does not exist.
    ///
    /// A new partition gets the engine's [settings](super::EngineConfig::settings) and an id that
    /// was never used before. The partitions of one stream share a stream id, except that a
    /// partition which is deleted and created again gets a new one. A partition that was closed or
    /// has stopped is [reopened](Self::reopen_partition).
    ///
    /// # Errors
    ///
    /// Returns a [`CreateError`]. Under a coordinator, a partition that does not exist is
    /// [`CreateError::Unknown`].
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// // Partition 0 of the stream "orders".
    /// let name: PartitionName = "orders/0".parse()?;
    /// let orders = engine.open_partition(&name).await?;
    ///
    /// assert_eq!(orders.watermarks().log_end, Offset(0));
    /// assert_eq!(engine.open_partition(&name).await?.id(), orders.id());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn open_partition(&self, name: &PartitionName) -> Result<Partition, CreateError> {
        self.find_or_create(name, self.shared.config.settings).await.map(opened)
    }

    /// Like [`open_partition`](Self::open_partition), but the partition gets these settings, even
    /// if it exists. Retention does not touch a partition before the program has opened it, or the
    /// engine has run for a minute, so a raised limit deletes nothing.
    ///
    /// # Errors
    ///
    /// [`CreateError::Settings`], and those of [`open_partition`](Self::open_partition).
    pub async fn open_partition_with(
        &self,
        name: &PartitionName,
        settings: PartitionSettings,
    ) -> Result<Partition, CreateError> {
        let partition = self.find_or_create(name, settings).await?;
        partition.alter(settings).await.map_err(CreateError::Settings)?;
        Ok(opened(partition))
    }

    async fn find_or_create(
        &self,
        name: &PartitionName,
        settings: PartitionSettings,
    ) -> Result<Partition, CreateError> {
        if self.shared.shards[0].mailbox.is_of_other_thread() {
            return Err(CreateError::OtherThread);
        }
        if self.shared.catalog(|catalog| catalog.is_restoring(&name.stream)) {
            return Err(CreateError::Restoring { name: name.clone() });
        }
        loop {
            let entry = match self.shared.catalog(|it| it.find(name).map(Option::<&_>::cloned))? {
                Some(record) => Entry::Found(record),
                None if self.shared.config.coordinator.is_some() => {
                    return Err(CreateError::Unknown { name: name.clone() });
                }
                None => {
                    let fresh = StreamId(self.shared.random_u128());
                    self.shared.catalog_mut(|catalog| catalog.find_or_reserve_name(name, fresh))?
                }
            };
            match entry {
                Entry::Found(record) => match self.reopen_if_ended(record).await {
                    // The partition was closed for deletion, and its name is free now.
                    Err(CreateError::UnknownId { .. }) => {}
                    opened => return opened,
                },
                Entry::Reserved(id) => {
                    let name = name.clone();
                    return self.create_reserved(PartitionSpec { id, name, settings }).await;
                }
            }
        }
    }

    /// Reopens a partition that was [closed](Partition::close_partition) or has
    /// [stopped](Partition::stopped), and returns a new handle. A partition that is in service is
    /// returned unchanged.
    ///
    /// A stopped partition is recovered as after a crash: it keeps every record that was
    /// acknowledged as durable. Its epoch ends, so under a coordinator it needs a new grant.
    /// Earlier handles and their readers return `Closed`.
    ///
    /// # Errors
    ///
    /// - [`CreateError::UnknownId`]: there is no such partition.
    /// - [`CreateError::Disk`], [`CreateError::TooFewFiles`], [`CreateError::NotReopened`]: the
    ///   partition stays as it was, and a stopped one still serves reads. Remove the cause and call
    ///   again.
    pub async fn reopen_partition(&self, id: PartitionId) -> Result<Partition, CreateError> {
        let record = self.shared.catalog(|catalog| catalog.get(&id).cloned());
        self.reopen_if_ended(record.ok_or(CreateError::UnknownId { id })?).await
    }

    /// Deletes a partition and its files. Succeeds if the partition does not exist.
    ///
    /// The engine never deletes a partition on its own. A stream's directory is removed with its
    /// last partition. A partition whose files are [missing](super::OpenReport::missing) can be
    /// deleted too, which frees its name.
    ///
    /// # Errors
    ///
    /// After a [`ChangeError`] the partition may be closed, but its files are still there.
    /// [`ChangeError::HoldsState`] protects the partition that can end the open transactions.
    pub fn delete_partition(
        &self,
        id: PartitionId,
    ) -> impl Future<Output = Result<(), ChangeError>> + use<> {
        let engine = Arc::downgrade(&self.shared.engine);
        let forget = Box::new(move || {
            engine.upgrade().is_some_and(|engine| engine.catalog_mut(|it| it.remove(&id)))
        });
        let (reply, answer) = oneshot::channel();
        let log = self.partition(&id);
        if log.as_ref().is_some_and(|log| crate::transactions::depend_on(self, log)) {
            drop(reply.send(Err(ChangeError::HoldsState)));
        } else {
            log.inspect(|log| log.record.status.note_end_asked());
            self.shared.shard_of(&id).send(Request::Delete { id, forget, reply });
        }
        async { answer.await.unwrap_or(Err(ChangeError::Closed)) }
    }

    async fn create_reserved(&self, spec: PartitionSpec) -> Result<Partition, CreateError> {
        let id = spec.id;
        let (done, answer) =
            self.when_opened(move |catalog, created| catalog.end_creation(&id, created));
        self.shared.shard_of(&id).send(Request::Create { spec: Box::new(spec), done });
        self.handle_of(answer).await
    }

    async fn reopen_if_ended(
        &self,
        record: Arc<PartitionRecord>,
    ) -> Result<Partition, CreateError> {
        let status = &record.status;
        // After a close or deletion that nobody has awaited, the shard answers in order.
        if !status.is_end_asked() && !status.is_closed() && status.stopped().is_none() {
            return Ok(self.handle(record));
        }
        let (done, answer) = self
            .when_opened(|catalog, opened| opened.into_iter().for_each(|it| catalog.insert(it)));
        self.shared.shard_of(&record.id).send(Request::Reopen { id: record.id, done });
        self.handle_of(answer).await
    }

    /// Creates the callback with which a shard first updates the catalog through `update` and then
    /// replies.
    fn when_opened(
        &self,
        update: impl FnOnce(&mut Catalog, Option<Arc<PartitionRecord>>) + Send + 'static,
    ) -> (OnOpened, oneshot::Receiver<Opened>) {
        let engine = Arc::downgrade(&self.shared.engine);
        let (reply, answer) = oneshot::channel();
        let done = Box::new(move |opened: Opened| {
            if let Some(engine) = engine.upgrade() {
                engine.catalog_mut(|catalog| update(catalog, opened.as_ref().ok().cloned()));
            }
            // The caller may have dropped its future.
            drop(reply.send(opened));
        });
        (done, answer)
    }

    async fn handle_of(&self, answer: oneshot::Receiver<Opened>) -> Result<Partition, CreateError> {
        Ok(self.handle(answer.await.unwrap_or(Err(CreateError::Closed))?))
    }
}
