//! Creates, reopens and deletes partitions. The shard updates the catalog when it is done, so a
//! caller that drops its future never leaves the catalog behind the disk.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::catalog::{Catalog, Entry};
use super::partition::MAILBOX_RETRY_AFTER;
use super::{Engine, Partition};
use crate::id::{PartitionId, PartitionName, StreamId};
use crate::partition::{ChangeError, PartitionSpec};
use crate::shard::{CreateError, OnOpened, PartitionRecord, Request, Sent};

type Opened = Result<Arc<PartitionRecord>, CreateError>;

impl Engine {
    /// Creates a partition with settings of its own, durably, or returns the one that has this id
    /// and name.
    ///
    /// The id must agree with the name: both have the same index, and one stream id serves one
    /// stream name. The caller must not use the id of a deleted partition again. An existing
    /// partition keeps its settings, and is [reopened](Self::reopen_partition) if it was closed or
    /// has stopped.
    ///
    /// # Errors
    ///
    /// - [`CreateError::IndexMismatch`], [`CreateError::IdTaken`], [`CreateError::NameTaken`]:
    ///   correct the `spec`.
    /// - Every other [`CreateError`] as for [`open_partition`](Self::open_partition).
    pub async fn create_partition(&self, spec: PartitionSpec) -> Result<Partition, CreateError> {
        let reserve = |catalog: &mut Catalog| catalog.find_or_reserve_id(&spec.name, spec.id);
        match self.shared.catalog_mut(reserve)? {
            Entry::Found(record) => self.reopen_if_ended(record).await,
            Entry::Reserved(_) => self.create_reserved(spec).await,
        }
    }

    /// Returns the partition of that name, [reopened](Self::reopen_partition) if it was closed or
    /// has stopped.
    ///
    /// A standalone engine creates the partition if there is none, with the engine's settings and
    /// an id that was never used before. Partitions of one stream share a stream id, except that a
    /// partition which is created again after its deletion gets a new one.
    ///
    /// # Errors
    ///
    /// [`CreateError`]; under a coordinator [`CreateError::Unknown`] when there is none.
    pub async fn open_partition(&self, name: &PartitionName) -> Result<Partition, CreateError> {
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
                    // It was closed because it was being deleted, and the name is free now.
                    Err(CreateError::UnknownId { .. }) => {}
                    opened => return opened,
                },
                Entry::Reserved(id) => {
                    let (name, settings) = (name.clone(), self.shared.config.settings);
                    return self.create_reserved(PartitionSpec { id, name, settings }).await;
                }
            }
        }
    }

    /// Opens a partition again that was [closed](Partition::close_partition) or has
    /// [stopped](Partition::stopped), and returns a new handle. A partition that is in service is
    /// returned as it is.
    ///
    /// A stopped partition is recovered as after a crash: it keeps every record that was
    /// acknowledged as durable. Its epoch ends, so under a coordinator it needs a new grant.
    /// Earlier handles and their readers answer `Closed`.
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

    /// Deletes a partition and its files; one that is not there is deleted already. Only ever on an
    /// explicit order: nothing else deletes data. The directory of a stream goes with its last
    /// partition.
    ///
    /// # Errors
    ///
    /// [`ChangeError`]: the partition may be closed but its files are still there.
    pub async fn delete_partition(&self, id: PartitionId) -> Result<(), ChangeError> {
        let engine = Arc::downgrade(&self.shared.engine);
        let forget = Box::new(move || {
            engine.upgrade().is_some_and(|engine| engine.catalog_mut(|it| it.remove(&id)))
        });
        let (reply, answer) = oneshot::channel();
        match self.shared.shard_of(&id).send(Request::Delete { id, forget, reply }) {
            Sent::Taken => answer.await.unwrap_or(Err(ChangeError::Closed)),
            Sent::Full => Err(ChangeError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }

    async fn create_reserved(&self, spec: PartitionSpec) -> Result<Partition, CreateError> {
        let id = spec.id;
        let (done, answer) =
            self.when_opened(move |catalog, created| catalog.end_creation(&id, created));
        let sent = self.shared.shard_of(&id).send(Request::Create { spec: Box::new(spec), done });
        if matches!(sent, Sent::Full) {
            self.shared.catalog_mut(|catalog| catalog.end_creation(&id, None));
        }
        self.handle_of(sent, answer).await
    }

    async fn reopen_if_ended(
        &self,
        record: Arc<PartitionRecord>,
    ) -> Result<Partition, CreateError> {
        if !record.status.is_closed() && record.status.stopped().is_none() {
            return Ok(self.handle(record));
        }
        let (done, answer) = self
            .when_opened(|catalog, opened| opened.into_iter().for_each(|it| catalog.insert(it)));
        let sent = self.shared.shard_of(&record.id).send(Request::Reopen { id: record.id, done });
        self.handle_of(sent, answer).await
    }

    /// Makes the callback by which a shard first has `note` update the catalog and then answers.
    fn when_opened(
        &self,
        note: impl FnOnce(&mut Catalog, Option<Arc<PartitionRecord>>) + Send + 'static,
    ) -> (OnOpened, oneshot::Receiver<Opened>) {
        let engine = Arc::downgrade(&self.shared.engine);
        let (reply, answer) = oneshot::channel();
        let done = Box::new(move |opened: Opened| {
            if let Some(engine) = engine.upgrade() {
                engine.catalog_mut(|catalog| note(catalog, opened.as_ref().ok().cloned()));
            }
            // A receiver that is gone wanted no answer.
            drop(reply.send(opened));
        });
        (done, answer)
    }

    async fn handle_of(
        &self,
        sent: Sent,
        answer: oneshot::Receiver<Opened>,
    ) -> Result<Partition, CreateError> {
        match sent {
            Sent::Taken => Ok(self.handle(answer.await.unwrap_or(Err(CreateError::Closed))?)),
            Sent::Full => Err(CreateError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }
}
