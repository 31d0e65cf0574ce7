//! The handle through which callers on any thread use a partition.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use palisade_engine_format::id::{Epoch, Offset, PartitionId, PartitionName};
use palisade_engine_format::transaction::{Decision, TransactionId};
use palisade_engine_format::usage::{Purpose, Usage};
use palisade_engine_format::{DirectoryMode, RecordBatch, StoredRecord, WallTime, Watermarks};
use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::{DiskError, DiskSpace};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_protocol::{AppendOptions, AppendTerms, Sequences, TransactionTerms};
use palisade_engine_store::{
    AppendBatch, ChangeError, CompactionError, MapSource, PartitionSettings, PayloadCheck,
    ReadError, Setting,
};
use tokio::sync::oneshot;

use super::append_future::Append;
use super::append_queue::AppendMany;
use super::appender::Appender;
use super::mapped::{MappedSegment, map_failed};
use super::producers::ProducerStatus;
use super::reader::Reader;
use super::record_stream::{Offsets, RecordStream};
use super::reservation::Reservation;
use super::shards::{ShardHandle, ShardIndex};
use super::state_claims::{IsOpen, StateClaim};
use super::ticket::{self, Ticket};
use super::{Engine, OpenEngine};
use crate::partition::{
    AppendError, AppendReply, Appended, EpochEnd, Freshness, LogBounds, Read, ReadAnswer, ReadMode,
    UncheckedAnswer, Verification, Wait,
};
use crate::partition::{CompactionStatus, Isolation, OpenTransaction};
use crate::shard::{Caller, Change, PartitionRecord, Query, Request, Sent, Slot};

/// How long a caller should wait after finding the mailbox full: a few loop iterations of a busy
/// shard.
pub(super) const MAILBOX_RETRY_AFTER: Duration = Duration::from_millis(1);

/// A handle to one partition: an ordered log of records.
///
/// Get one from [`Engine::open_partition`](super::Engine::open_partition). A handle is cheap to
/// clone, can be used from any thread, and keeps the engine open.
///
/// The calls on a partition take effect in the order in which they are made, and wait at a limit.
/// A call that changes the partition is submitted at once, and dropping its future does not cancel
/// it. A read is submitted when its future is first polled, and sees the records that are committed
/// by then.
///
/// | task | methods |
/// |---|---|
/// | write | [`appender`](Self::appender), [`append`](Self::append), [`append_many`](Self::append_many), [`reserve`](Self::reserve), [`sync`](Self::sync) |
/// | read | [`get`](Self::get), [`last`](Self::last), [`records`](Self::records), [`reader`](Self::reader), [`read`](Self::read), [`wait_for`](Self::wait_for) |
/// | fence | [`in_epoch`](Self::in_epoch) |
/// | see transactions | [`stable_offset`](Self::stable_offset), [`with_isolation`](Self::with_isolation), [`open_transactions`](Self::open_transactions) |
/// | search by time | [`Self::offset_at`], [`Self::offset_at_timestamp`] |
/// | find where an epoch ends | [`epoch_end`](Self::epoch_end) |
/// | delete records | [`trim`](Self::trim), [`truncate`](Self::truncate) |
/// | configure | [`settings`](Self::settings), [`set`](Self::set), [`alter`](Self::alter) |
#[derive(Clone)]
pub struct Partition {
    pub(super) record: Arc<PartitionRecord>,
    /// A copy of the record's slot. With many partitions, the record is not in the CPU cache.
    pub(super) slot: Slot,
    pub(super) shard: ShardHandle,
    pub(super) engine: Arc<OpenEngine>,
    pub(super) sequences: Sequences,
    pub(super) append_time_max: WallTime,
    /// The only epoch in which the calls succeed. [`Epoch::NONE`] allows every epoch.
    pub(super) bound_epoch: Epoch,
    pub(super) transaction: Option<TransactionTerms>,
    pub(super) isolation: Isolation,
    /// Whether this handle belongs to the task that keeps the partition's state, or to a restore.
    pub(super) may_change_state: bool,
}

impl Partition {
    /// Returns the partition's id.
    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.record.id
    }

    /// Returns the partition's name.
    #[must_use]
    pub fn name(&self) -> &PartitionName {
        &self.record.name
    }

    /// Returns the shard that runs the partition.
    #[must_use]
    pub fn shard(&self) -> ShardIndex {
        self.shard.index
    }

    /// Returns the current watermarks, without waiting for the shard.
    #[must_use]
    pub fn watermarks(&self) -> Watermarks {
        self.record.status.watermarks.load()
    }

    /// Returns the offset at which reads end, without waiting for the shard. It is the first offset
    /// of the oldest open [transaction](crate::transactions), or else the committed end.
    #[must_use]
    pub fn stable_offset(&self) -> Offset {
        self.record.status.stable()
    }

    /// Returns whether the replica is still reading its transactions after a restart or a loss of
    /// records. Until then, the [stable offset](Self::stable_offset) may be lower than one that an
    /// owner has reported, so a broker must not pass it on. Ask this first.
    #[must_use]
    pub fn is_replaying_transactions(&self) -> bool {
        self.record.status.is_replaying()
    }

    /// Returns the epoch in which this node owns the partition, if it does.
    #[must_use]
    pub fn epoch(&self) -> Option<Epoch> {
        self.record.status.owned()
    }

    /// Like [`epoch`](Self::epoch), but only once the epoch has started, which is when
    /// [`OwnershipEvent::Gained`](crate::OwnershipEvent::Gained) is raised. Until then, the
    /// watermarks may be behind those that the previous owner has reported.
    #[must_use]
    pub fn serving_epoch(&self) -> Option<Epoch> {
        self.record.status.served()
    }

    /// Returns whether this owner has reached too few replicas for its ack quorum for two seconds.
    /// An append would then be written, and wait for their return. A broker can refuse it instead.
    #[must_use]
    pub fn lacks_quorum(&self) -> bool {
        self.record.status.has_lost_quorum() && self.serving_epoch().is_some()
    }

    /// Returns the I/O error that stopped the partition, if any.
    /// [`Engine::reopen_partition`](super::Engine::reopen_partition) puts a stopped partition back
    /// in service.
    #[must_use]
    pub fn stopped(&self) -> Option<Arc<DiskError>> {
        self.record.status.stopped().cloned()
    }

    /// Returns whether the partition was closed, deleted or reopened. This handle then rejects all
    /// requests.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.record.status.is_closed()
    }

    /// Returns a handle whose appends check producers by these rules. Each producer must keep to
    /// one kind of rules. Nothing is stored, so choose them again after a restart.
    #[must_use]
    pub fn with_sequences(self, sequences: Sequences) -> Partition {
        Partition { sequences, ..self }
    }

    /// Returns a handle whose reads, readers and subscriptions have this isolation.
    #[must_use]
    pub fn with_isolation(self, isolation: Isolation) -> Partition {
        Partition { isolation, ..self }
    }

    /// Returns a handle whose calls succeed only while this node owns the partition in `epoch`. That
    /// covers appends, [`sync`](Self::sync), changes, reads and searches, and the appenders, readers
    /// and subscriptions that are made from it. [`OwnershipEvent::handle`] returns such a handle.
    ///
    /// An ordinary handle works again after this node has lost the partition and got it back. This
    /// one fails with `Fenced` or `NotOwner`, so a broker can keep state for as long as it works.
    ///
    /// Its reads are *confirmed*, whatever their [`Freshness`] says: an ack quorum confirms `epoch`,
    /// so they cover every record that any owner had acknowledged before the call. A subscription
    /// follows the tail, and checks only that this node knows of no later epoch.
    ///
    /// [`OwnershipEvent::handle`]: crate::OwnershipEvent::handle
    ///
    /// # Panics
    ///
    /// If `epoch` is [`Epoch::NONE`].
    #[must_use]
    pub fn in_epoch(self, epoch: Epoch) -> Partition {
        assert!(epoch != Epoch::NONE, "nobody owns a partition in `Epoch::NONE`");
        Partition { bound_epoch: epoch, ..self }
    }

    /// Returns an [`Appender`], which keeps many batches in flight and in order.
    #[must_use]
    pub fn appender(&self) -> Appender {
        Appender::new(self.clone())
    }

    /// Commits the records of all earlier appends that succeed, and returns an offset above them.
    /// Use it after appends with a lower [`Durability`](crate::Durability).
    ///
    /// # Errors
    ///
    /// Fails like a committed append. The records may then be lost.
    pub fn sync(&self) -> impl Future<Output = Result<Offset, AppendError>> + use<> {
        let (reply, answer) = self.shard.appends.pair();
        let reply = AppendReply::new(reply);
        self.shard.send(Request::Sync { slot: self.slot, epoch: self.bound_epoch, reply });
        async { Ok(Append::waiting(answer).await?.base_offset) }
    }

    /// Appends one batch atomically. The future resolves once the batch has reached the
    /// [`Durability`](crate::Durability) in `options`.
    ///
    /// Offsets follow the order of the calls. At a limit of the shard, the batch waits in memory
    /// for its turn. So wait for the futures, or use an [`appender`](Self::appender), which limits
    /// the batches in flight.
    ///
    /// # Errors
    ///
    /// The future resolves to an [`AppendError`]:
    ///
    /// - [`AppendError::Unknown`], [`AppendError::ProducerForgotten`]: the batch may be in the log;
    ///   read to find out.
    /// - [`AppendError::AlreadyAppended`]: an earlier attempt succeeded.
    /// - Any other variant: the batch is not in the log.
    ///
    /// # Examples
    ///
    /// Keep two appends in flight:
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let mut batch = RecordBatch::builder();
    /// batch.push(b"tea")?;
    /// batch.push(b"cake")?;
    ///
    /// let first = orders.append(batch.finish(), AppendOptions::default());
    /// let second = orders.append(RecordBatch::single(b"milk")?, AppendOptions::default());
    ///
    /// assert_eq!(first.await?.base_offset, Offset(0));
    /// assert_eq!(second.await?.base_offset, Offset(2));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// With a [`Producer`](crate::Producer) the append is idempotent. A retry returns the offset of
    /// the first attempt, even after a restart or a change of owner:
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let batch = RecordBatch::single(b"tea")?;
    /// let producer = Producer { id: 42, epoch: 1, sequence: 0 };
    /// let options = AppendOptions { producer, ..AppendOptions::default() };
    ///
    /// let first = orders.append(batch.clone(), AppendOptions { is_first_try: true, ..options });
    /// let first = first.await?;
    /// let retry = orders.append(batch, options).await?;
    ///
    /// assert_eq!(retry.base_offset, first.base_offset);
    /// assert_eq!(orders.watermarks().log_end, Offset(1));
    /// # Ok(())
    /// # }
    /// ```
    pub fn append(&self, batch: RecordBatch, options: AppendOptions) -> Append {
        self.append_batch(AppendBatch::CallerOwned(batch), options)
    }

    /// Like [`append`](Self::append), for a server that sheds load. At one of the shard's
    /// [limits](crate::ShardLimits), the future resolves to [`AppendError::Busy`]. A later call may
    /// then succeed before this batch is sent again.
    pub fn try_append(&self, batch: RecordBatch, options: AppendOptions) -> Append {
        let busy = || Append::refused(AppendError::Busy { retry_after: MAILBOX_RETRY_AFTER });
        // A flood must not take reply slots, because the shard would contend with it for the pool.
        if self.shard.is_flooded() {
            return busy();
        }
        let (reply, answer) = self.shard.appends.pair();
        let reply = AppendReply::new(reply).shedding();
        let request = self.append_request(AppendBatch::CallerOwned(batch), options, reply);
        match self.shard.try_send(request) {
            Sent::Taken => Append::waiting(answer),
            Sent::Full => busy(),
        }
    }

    /// Appends to many partitions, with one request to each shard, and wakes the caller once.
    ///
    /// Each batch is appended as by [`append`](Self::append), and succeeds or fails alone: the call
    /// is not atomic. The batches of one partition keep their order.
    ///
    /// The future waits for the slowest partition. To take each result when it is ready, use an
    /// [`AppendQueue`](crate::AppendQueue).
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let payments = engine.open_partition(&"payments/0".parse()?).await?;
    /// let options = AppendOptions::default();
    ///
    /// let appends = Partition::append_many([
    ///     (&orders, RecordBatch::single(b"tea")?, options),
    ///     (&payments, RecordBatch::single(b"2.50")?, options),
    /// ]);
    ///
    /// for result in appends.await {
    ///     assert_eq!(result?.base_offset, Offset(0));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn append_many<'a>(
        appends: impl IntoIterator<Item = (&'a Partition, RecordBatch, AppendOptions)>,
    ) -> AppendMany {
        AppendMany::submit(appends.into_iter())
    }

    /// Reserves `payload_bytes` of the shard's arena for a zero-copy append.
    ///
    /// The caller fills the [`Reservation`], for example from a socket, and commits it. A batch of
    /// 32 KiB or more is never copied again: the device reads it from the reservation, and tail
    /// readers share the same bytes.
    ///
    /// A packed partition is the exception: it copies batches of up to 256 KiB into the journal.
    ///
    /// # Errors
    ///
    /// - [`AppendError::Busy`]: the arena is full, or reservations already hold their
    ///   [share](crate::ShardLimits::reserved_percent_max) of it; try again.
    /// - [`AppendError::BatchTooLarge`], [`AppendError::Stopped`], [`AppendError::Closed`]: as for
    ///   an append.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// // Each record is a little-endian `u32` length followed by its bytes.
    /// let record = b"hello";
    /// let mut reservation = orders.reserve(4 + record.len()).await?;
    /// let (length, bytes) = reservation.as_mut_slice().split_at_mut(4);
    /// length.copy_from_slice(&u32::try_from(record.len())?.to_le_bytes());
    /// bytes.copy_from_slice(record);
    ///
    /// let payload_crc = reservation.payload_crc();
    /// let appended = reservation.commit(1, payload_crc, AppendOptions::default())?.await?;
    /// assert_eq!(appended.records, 1);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn reserve(&self, payload_bytes: usize) -> Result<Reservation, AppendError> {
        let (reply, answer) = self.shard.reservations.pair();
        self.shard.send(Request::Reserve { slot: self.slot, payload_bytes, reply });
        let reserved = answer.await.unwrap_or(Err(AppendError::Closed))?;
        Ok(Reservation::new(self.clone(), reserved))
    }

    /// Submits a batch that is either in the caller's memory or in a reservation.
    pub(super) fn append_batch(&self, batch: AppendBatch, options: AppendOptions) -> Append {
        if batch.is_empty() {
            return Append::refused(AppendError::EmptyBatch);
        }
        let (reply, answer) = self.shard.appends.pair();
        let mut reply = AppendReply::new(reply);
        if matches!(self.transaction, Some(TransactionTerms::End { .. })) {
            reply = reply.using_reserve();
        }
        self.shard.send(self.append_request(batch, options, reply));
        Append::waiting(answer)
    }

    #[inline]
    pub(super) fn append_request(
        &self,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    ) -> Request {
        let client_time = options.client_time.max(batch.summary().timestamp_max);
        let options = AppendOptions { client_time, ..options };
        let terms = AppendTerms {
            options,
            sequences: self.sequences,
            append_time_max: self.append_time_max,
            epoch: self.bound_epoch,
            transaction: self.transaction,
        };
        Request::Append {
            slot: self.slot,
            batch,
            terms,
            reply: reply.sent_by_state(self.may_change_state),
        }
    }

    /// Returns a [`Ticket`] for one transaction. The first call durably prepares the partition, and
    /// releases without transactions then refuse the data directory.
    ///
    /// # Errors
    ///
    /// [`AppendError::HoldsState`], and those of an append that has written nothing.
    pub async fn ticket(&self) -> Result<Ticket, AppendError> {
        Ticket::take(self).await
    }

    /// Ends a transaction in this partition, with a batch that takes one offset. The call may be
    /// repeated with the same decision.
    ///
    /// This is the coordinator's call. Make it yourself only to abort a transaction that has stayed
    /// [open](Self::open_transactions) because its end was lost with other committed records.
    ///
    /// # Errors
    ///
    /// As for [`ticket`](Self::ticket) and [`append`](Self::append).
    pub async fn end_transaction(
        &self,
        id: TransactionId,
        decision: Decision,
    ) -> Result<Appended, AppendError> {
        ticket::end(self, id, decision).await
    }

    /// Returns the transactions that hold back the reads of this partition, the oldest first.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::Closed`], [`ReadError::LeaseExpired`], or [`ReadError::Busy`] while the
    /// replica is [replaying](Self::is_replaying_transactions) committed batches.
    pub async fn open_transactions(&self) -> Result<Vec<OpenTransaction>, ReadError> {
        self.query(Query::OpenTransactions).await
    }

    /// Returns the producers that this replica remembers, ordered by their ids. A follower answers
    /// too, and may lag behind its owner.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::Closed`].
    pub async fn producers(&self) -> Result<Vec<ProducerStatus>, ReadError> {
        self.query(Query::ProducerEntries).await.map(ProducerStatus::last_of_each)
    }

    /// Reads whole committed batches, starting with the one that contains `read.from`.
    ///
    /// The iterators of the first batch start at that offset. [`reader`](Self::reader) is more
    /// convenient for reading a whole log.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`]. After [`ReadError::BelowLogStart`] or [`ReadError::Corrupt`],
    /// continue at the offset that the error names.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
    ///
    /// let answer = orders.read(Read::from(Offset(0))).await?;
    /// let records: Vec<_> = answer.batches.iter().flatten().collect();
    /// assert_eq!(records, [(Offset(0), &b"tea"[..])]);
    ///
    /// // At the end of the log, a read can wait for new records (a long poll).
    /// let wait = Wait::UpTo(std::time::Duration::from_millis(10));
    /// let answer = orders.read(Read { wait, ..Read::from(answer.next_offset) }).await?;
    /// assert!(answer.batches.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn read(&self, read: Read) -> Result<ReadAnswer, ReadError> {
        self.finish_read(&mut self.start_read(read, ReadMode::ORDINARY)).await
    }

    /// Like [`read`](Self::read), for a server that sheds load.
    ///
    /// # Errors
    ///
    /// [`ReadError::Busy`] where `read` would wait: at a limit of the shard, or for a new owner's
    /// epoch to start. The other errors are those of `read`.
    pub async fn try_read(&self, read: Read) -> Result<ReadAnswer, ReadError> {
        let mode = ReadMode { waits_for_room: false, ..ReadMode::ORDINARY };
        self.finish_read(&mut self.start_read(read, mode)).await
    }

    /// Makes one [`read`](Self::read) as a handle [in `epoch`](Self::in_epoch) would.
    ///
    /// # Errors
    ///
    /// [`ReadError::NotOwner`], [`ReadError::NotConfirmed`], and those of [`read`](Self::read).
    pub async fn read_confirmed(&self, epoch: Epoch, read: Read) -> Result<ReadAnswer, ReadError> {
        self.read_as_owner(epoch, Read { freshness: Freshness::Latest, ..read }).await
    }

    /// Reads only while this node owns the partition in `epoch`, with the freshness of `read`.
    pub(crate) async fn read_as_owner(
        &self,
        epoch: Epoch,
        read: Read,
    ) -> Result<ReadAnswer, ReadError> {
        let mode = ReadMode { fence: Some(epoch), ..ReadMode::ORDINARY };
        self.finish_read(&mut self.start_read(read, mode)).await
    }

    /// Submits a read without waiting for it.
    pub(super) fn start_read(&self, mut read: Read, mode: ReadMode) -> PendingRead {
        let mode =
            ReadMode { isolation: self.isolation, fence: mode.fence.or(self.fence()), ..mode };
        if self.fence().is_some() {
            read.freshness = Freshness::Latest;
        }
        PendingRead { read, mode, answer: self.submit_read(read, mode) }
    }

    /// Like [`try_read`](Self::try_read), for a caller that copies whole batches without decoding
    /// their records.
    pub(crate) async fn read_stored(&self, read: Read) -> Result<ReadAnswer, ReadError> {
        let mode = ReadMode { waits_for_room: false, ..ReadMode::ORDINARY };
        self.verified(&mut self.start_read(read, mode)).await
    }

    /// Waits for a submitted read. If the future is dropped, the call can be repeated.
    pub(super) async fn finish_read(
        &self,
        pending: &mut PendingRead,
    ) -> Result<ReadAnswer, ReadError> {
        self.verified(pending).await?.iterable_from(pending.read.from)
    }

    async fn verified(&self, pending: &mut PendingRead) -> Result<ReadAnswer, ReadError> {
        // A reader may have moved to this thread with a read in flight.
        self.check_thread()?;
        let read = pending.read;
        // Payload checksums are verified on the caller's thread. On the shard they would delay
        // appends.
        let unchecked = received(&mut pending.answer).await?;
        if !read.verification.checks_payloads(self.engine.config.verify_payloads) {
            return Ok(unchecked.decode());
        }
        if let Some(answer) = unchecked.check() {
            return Ok(answer);
        }
        // The first batch is damaged. The shard rereads it from disk and locates the damage.
        let again = Read { wait: Wait::No, ..read };
        let mode = ReadMode { payloads: PayloadCheck::Now, ..pending.mode };
        let checked = received(&mut self.submit_read(again, mode)).await?;
        Ok(checked.decode())
    }

    fn submit_read(&self, read: Read, mode: ReadMode) -> Option<ReadReceiver> {
        let (reply, answer) = oneshot::channel();
        let request = Request::Read { slot: self.slot, read, mode, reply };
        if mode.waits_for_room {
            self.shard.send(request);
            return Some(answer);
        }
        self.shard.offer(request).ok().map(|()| answer)
    }

    /// Memory-maps the closed segment that contains `offset`, on the calling thread.
    ///
    /// Returns `None` if the offset is in the active segment or in a partly damaged one. See
    /// [`MappedSegment`] for the costs and risks of a map. A segment in the shard's packs is first
    /// copied to a file of its own.
    ///
    /// # Errors
    ///
    /// Returns the same [`ReadError`] as a read from `offset`.
    pub async fn map_closed(
        &self,
        offset: Offset,
        verification: Verification,
    ) -> Result<Option<MappedSegment>, ReadError> {
        let checks_payloads = verification.checks_payloads(self.engine.config.verify_payloads);
        let mut is_last_try = false;
        loop {
            let Some(source) = self.find_closed(offset).await? else { return Ok(None) };
            match MappedSegment::open(source, checks_payloads) {
                Ok(mapped) => return Ok(Some(mapped)),
                // The segment was trimmed before its file was opened. The next lookup reports that.
                Err(error) if error.is_missing() && !is_last_try => is_last_try = true,
                Err(error) => return Err(map_failed(error)),
            }
        }
    }

    async fn find_closed(&self, offset: Offset) -> Result<Option<MapSource>, ReadError> {
        self.query(|reply| Query::Map(offset, reply)).await
    }

    /// Returns the epoch to which the handle is bound, if any.
    pub(crate) fn fence(&self) -> Option<Epoch> {
        Some(self.bound_epoch).filter(|epoch| *epoch != Epoch::NONE)
    }

    /// Asks the shard, within the handle's epoch.
    pub(super) async fn query<T>(
        &self,
        query: impl FnOnce(oneshot::Sender<Result<T, ReadError>>) -> Query,
    ) -> Result<T, ReadError> {
        let Some(epoch) = self.fence() else { return self.ask(query).await };
        self.ask(|reply| Query::Confirm(epoch, reply)).await?;
        let answer = self.ask(query).await?;
        if self.serving_epoch() == Some(epoch) { Ok(answer) } else { Err(ReadError::NotOwner) }
    }

    async fn ask<T>(
        &self,
        query: impl FnOnce(oneshot::Sender<Result<T, ReadError>>) -> Query,
    ) -> Result<T, ReadError> {
        self.check_thread()?;
        let (reply, answer) = oneshot::channel();
        self.shard.send(Request::Query { slot: self.slot, query: query(reply) });
        answer.await.unwrap_or(Err(ReadError::Closed))
    }

    /// Waits until the record at `offset` is committed, and no open transaction holds it back. The
    /// record need not have been appended yet.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`] if the partition is closed or stops first, or if this node loses its
    /// ownership or its lease.
    pub async fn wait_for(&self, offset: Offset) -> Result<Watermarks, ReadError> {
        self.query(|reply| Query::WaitFor(offset, self.isolation, reply)).await
    }

    /// Returns the watermarks and the epochs of the log.
    ///
    /// With [`Freshness::Latest`], the committed end covers every record that was acknowledged
    /// before the call. The owner proves that by asking an ack quorum. Unless the policy is
    /// `self-elect`, a lease that was requested after the call proves it too.
    ///
    /// # Errors
    ///
    /// [`ReadError::Closed`] or [`ReadError::LeaseExpired`]. With [`Freshness::Latest`], also
    /// [`ReadError::NotOwner`], or [`ReadError::NotConfirmed`], after which the call may be
    /// retried.
    pub async fn bounds(&self, freshness: Freshness) -> Result<LogBounds, ReadError> {
        self.query(|reply| Query::Bounds(freshness, reply)).await
    }

    /// Returns where `epoch` ends, like Kafka's `OffsetForLeaderEpoch`. A consumer that has read
    /// beyond that end in this epoch has read records that were truncated.
    ///
    /// The result is `None` if the epoch is older than all that the log remembers.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::Closed`] or [`ReadError::LeaseExpired`].
    pub async fn epoch_end(&self, epoch: Epoch) -> Result<Option<EpochEnd>, ReadError> {
        self.query(|reply| Query::EpochEnd(epoch, reply)).await
    }

    /// Returns the offset of the first record whose client [timestamp](crate::Record::timestamp) is
    /// at least `time`. Timestamps need not increase. The search ends at damaged records that may
    /// match, so that a read from the result reports them.
    ///
    /// An index on disk leads to the batch if the timestamps keep pace with the append times, and
    /// otherwise to a span of 4 MiB, or about 1/100 of a longer log. The index lacks the records in
    /// format 2 and the last ones before a crash, so the first search after an open reads them.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`], as a [`Reader`] does.
    pub async fn offset_at_timestamp(&self, time: WallTime) -> Result<Option<Offset>, ReadError> {
        super::timestamp_search::search(self, time).await
    }

    /// Returns the offset of the first record that was appended at or after `time`, or the
    /// committed end if there is none.
    ///
    /// The search uses the server's append time. It ends at damaged records that may match, so that
    /// a read from the result reports them.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`], as a read does.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let appended = orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
    ///
    /// // A `WallTime` counts microseconds since 1970.
    /// let ten_minutes_ago = WallTime(engine.clock().wall().0 - 600_000_000);
    /// assert_eq!(orders.offset_at(ten_minutes_ago).await?, Offset(0));
    ///
    /// let later = WallTime(appended.append_time.0 + 1);
    /// assert_eq!(orders.offset_at(later).await?, orders.watermarks().committed);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn offset_at(&self, time: WallTime) -> Result<Offset, ReadError> {
        self.query(|reply| Query::OffsetAt(time, reply)).await
    }

    /// Returns the record at `offset`, or `None` if readers see none there: the log does not reach
    /// that far yet, compaction has removed the record, or the offset is a transaction's gap. An
    /// opaque batch is the record of all its offsets.
    ///
    /// # Errors
    ///
    /// [`ReadError::BelowLogStart`] if the record was trimmed, or another error of a read.
    pub async fn get(&self, offset: Offset) -> Result<Option<StoredRecord>, ReadError> {
        super::lookup::get(self, offset).await
    }

    /// Returns the last record that readers see, or `None` if the log has none.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`], as a read does.
    pub async fn last(&self) -> Result<Option<StoredRecord>, ReadError> {
        super::lookup::last(self).await
    }

    /// Returns a stream of single records, each with bytes of its own.
    ///
    /// - From an offset, it waits for new records, and ends when the partition is closed.
    /// - With a range, it ends at the range's end, or fails. It does not wait: if the log ends
    ///   earlier, the last item is [`ReadError::BeyondEnd`].
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let mut records = orders.records(Offset(0));
    /// orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
    /// assert_eq!(records.next().await.ok_or("the stream has ended")??.value(), "tea");
    ///
    /// let mut replay = orders.records(Offset(0)..orders.stable_offset());
    /// while let Some(record) = replay.next().await {
    ///     assert_eq!(record?.value(), "tea");
    /// }
    ///
    /// engine.close().await?;
    /// assert!(records.next().await.is_none());
    /// # Ok(())
    /// # }
    /// ```
    pub fn records(&self, offsets: impl Into<Offsets>) -> RecordStream {
        let Offsets { start, end } = offsets.into();
        let reader = self.reader(start);
        match end {
            Some(end) => reader.until(end).into_records(),
            None => reader.tailing().into_records(),
        }
    }

    /// Returns a [`Reader`] that yields batches in order, starting with the one that contains
    /// `from`.
    #[must_use]
    pub fn reader(&self, from: Offset) -> Reader {
        Reader::new(self.clone(), from)
    }

    /// Deletes the records below `to`, and returns the new log start.
    ///
    /// Disk space is freed in whole segments.
    ///
    /// # Errors
    ///
    /// Returns a [`ChangeError`], which is [`ChangeError::OutOfRange`] if `to` is above
    /// `committed`, and [`ChangeError::OpenTransaction`] if it is only above the
    /// [stable offset](Self::stable_offset). [`ChangeError::HoldsState`] protects the log of a queue
    /// or other state, also from truncation, retention and compaction.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// use palisade_engine::error::ReadError;
    ///
    /// for record in ["tea", "cake", "milk"] {
    ///     let batch = RecordBatch::single(record.as_bytes())?;
    ///     orders.append(batch, AppendOptions::default()).await?;
    /// }
    ///
    /// assert_eq!(orders.trim(Offset(2)).await?, Offset(2));
    ///
    /// let read = orders.read(Read::from(Offset(0))).await;
    /// assert!(matches!(read, Err(ReadError::BelowLogStart { log_start: Offset(2), .. })));
    /// # Ok(())
    /// # }
    /// ```
    pub fn trim(&self, to: Offset) -> impl Future<Output = Result<Offset, ChangeError>> + use<> {
        self.change(Change::Trim(to))
    }

    /// Durably replaces the partition's segment sizes and retention limits.
    ///
    /// Existing segments keep their size. New retention limits apply at the next periodic check, or
    /// when you call [`apply_retention`](Self::apply_retention). Passing the current settings
    /// writes nothing.
    ///
    /// # Errors
    ///
    /// After a [`ChangeError`] the new settings may not survive a restart; call again.
    ///
    /// # Examples
    ///
    /// Delete segments that are older than a week, or that are not needed to keep 10 GiB:
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let week = std::time::Duration::from_secs(7 * 24 * 3600);
    /// let retention = RetentionLimits { bytes_max: Some(10 << 30), age_max: Some(week) };
    /// orders.alter(PartitionSettings { retention, ..PartitionSettings::default() }).await?;
    ///
    /// // Nothing has expired yet, so the log start stays at 0.
    /// orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
    /// assert_eq!(orders.apply_retention().await?, Offset(0));
    /// # Ok(())
    /// # }
    /// ```
    pub fn alter(
        &self,
        settings: PartitionSettings,
    ) -> impl Future<Output = Result<(), ChangeError>> + use<> {
        self.change(Change::Alter(settings)).map_ok(|_log_end| ())
    }

    /// Returns the partition's segment sizes and retention limits.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::Closed`].
    pub async fn settings(&self) -> Result<PartitionSettings, ReadError> {
        self.query(Query::Settings).await
    }

    /// Durably changes one setting. Concurrent changes of other settings are not lost. The result
    /// is clamped like any [`PartitionSettings`], and [`settings`](Self::settings) returns it.
    ///
    /// # Errors
    ///
    /// As for [`alter`](Self::alter).
    pub fn set(&self, setting: Setting) -> impl Future<Output = Result<(), ChangeError>> + use<> {
        self.change(Change::Set(setting)).map_ok(|_log_end| ())
    }

    /// Durably makes a log without records continue at `start`, for example to copy another log
    /// with its offsets.
    ///
    /// # Errors
    ///
    /// - [`ChangeError::NotEmpty`]: trim the log to its end first.
    /// - [`ChangeError::OutOfRange`]: `start` is below the log end. Offsets are never reused.
    /// - [`ChangeError::StandaloneOnly`]: the engine runs under a coordinator.
    pub fn start_at(&self, start: Offset) -> impl Future<Output = Result<(), ChangeError>> + use<> {
        self.change(Change::StartAt(start)).map_ok(|_log_end| ())
    }

    /// Durably deletes the records from `to` onwards, and returns the new log end.
    ///
    /// In a standalone engine the next append starts a new epoch, and a [`Reader`] that has passed
    /// `to` gets [`ReadError::Truncated`]. Each producer continues from its last batch below `to`.
    /// To find those batches the engine reads the log backwards, at worst all of it, while appends
    /// wait.
    ///
    /// # Errors
    ///
    /// Returns a [`ChangeError`], which is [`ChangeError::OutOfRange`] if `to` is inside a batch,
    /// above the log end, or below the log start. Under a coordinator the lower bound is
    /// `committed`. [`ChangeError::HasTransactions`] protects the batches of transactions.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
    /// let mistake = orders.append(RecordBatch::single(b"tae")?, AppendOptions::default()).await?;
    ///
    /// assert_eq!(orders.truncate(mistake.base_offset).await?, Offset(1));
    /// # Ok(())
    /// # }
    /// ```
    pub fn truncate(
        &self,
        to: Offset,
    ) -> impl Future<Output = Result<Offset, ChangeError>> + use<> {
        self.change(Change::Truncate(to))
    }

    /// Closes the active segment, so that the next append starts a new one. Returns the log end.
    ///
    /// # Errors
    ///
    /// Returns a [`ChangeError`] if the segment could not be closed.
    pub fn roll(&self) -> impl Future<Output = Result<Offset, ChangeError>> + use<> {
        self.change(Change::Roll)
    }

    /// Deletes expired segments now instead of at the next periodic check, and returns the log
    /// start. [`alter`](Self::alter) has an example.
    ///
    /// # Errors
    ///
    /// Returns a [`ChangeError`] if the log could not be trimmed.
    pub fn apply_retention(&self) -> impl Future<Output = Result<Offset, ChangeError>> + use<> {
        self.change(Change::ApplyRetention)
    }

    /// Rolls the active segment, and [compacts](crate::compaction) the committed records that have
    /// the minimum lag. Returns the offset below which each key now has at most one record. The
    /// followers do the same in the background.
    ///
    /// # Errors
    ///
    /// See [`CompactionError`].
    pub fn compact(&self) -> impl Future<Output = Result<Offset, CompactionError>> + use<> {
        let (reply, answer) = oneshot::channel();
        self.shard.send(Request::Compact { slot: self.slot, caller: self.caller(), reply });
        async { answer.await.unwrap_or(Err(ChangeError::Closed.into())) }
    }

    /// Returns the compaction settings, and how far this replica has compacted its log.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::Closed`].
    pub async fn compaction(&self) -> Result<CompactionStatus, ReadError> {
        self.query(Query::Compaction).await
    }

    /// Returns the offset at which this handle's reads end.
    pub(super) fn visible_end(&self) -> Offset {
        match self.isolation {
            Isolation::Stable => self.stable_offset(),
            Isolation::Raw => self.watermarks().committed,
        }
    }

    pub(crate) fn watch_truncations(&self) -> crate::partition::TruncationWatch {
        self.record.status.truncation_watches.watch()
    }

    /// Writes the submitted appends, marks the partition clean on disk, and returns the log end.
    ///
    /// This handle and its clones then reject all requests.
    /// [`Engine::open_partition`](super::Engine::open_partition) opens the partition again.
    ///
    /// # Errors
    ///
    /// [`ChangeError::Stopped`] means that the device failed. The partition is closed, and its next
    /// open runs a recovery scan.
    pub fn close_partition(&self) -> impl Future<Output = Result<Offset, ChangeError>> + use<> {
        self.record.status.note_end_asked();
        self.change(Change::Close)
    }

    /// Returns the handle for the task that keeps the partition's state. It may change that state,
    /// and does not keep the engine open. The task has a fence of its own.
    pub(crate) fn for_state_task(&self) -> Partition {
        let engine = self.engine.detached();
        Partition { engine, bound_epoch: Epoch::NONE, may_change_state: true, ..self.clone() }
    }

    pub(crate) fn engine(&self) -> Engine {
        Engine { shared: self.engine.clone() }
    }

    /// Ends a transaction for the engine's own coordinator. Retention does not take that for a use
    /// of the partition by the program.
    pub(crate) async fn end_own_transaction(
        &self,
        id: TransactionId,
        decision: Decision,
    ) -> Result<Appended, AppendError> {
        self.record.status.note_own_end();
        self.end_transaction(id, decision).await
    }

    /// Returns what the partition's row says that it holds.
    pub(crate) fn usage(&self) -> Usage {
        self.record.status.usage()
    }

    /// Durably reserves a standalone partition for the state that it has up to `end`.
    pub(crate) async fn reserve_for(
        &self,
        purpose: Purpose,
        end: Offset,
    ) -> Result<(), ChangeError> {
        self.change(Change::Claim(purpose, end)).await.map(drop)
    }

    /// Reserves a restored partition for its state, if its last batch belongs to one.
    pub(super) async fn examine(&self) -> Result<(), ChangeError> {
        self.change(Change::Examine).await.map(drop)
    }

    /// Returns whether a queue, groups or keyed state is open on this partition.
    pub(crate) fn has_open_state(&self) -> bool {
        self.engine.state_claims.handover(&self.id()).is_some()
    }

    /// Returns whether the partition has been prepared for transactions.
    pub(crate) fn has_transactions(&self) -> bool {
        self.record.status.has_transactions()
    }

    pub(crate) fn random_u128(&self) -> u128 {
        self.engine.random_u128()
    }

    pub(crate) fn clock(&self) -> &dyn Clock {
        self.engine.clock.as_ref()
    }

    pub(crate) fn arena_bytes(&self) -> usize {
        self.engine.config.arena_bytes
    }

    /// Returns a directory on the partition's disk, and the space that its next records can use.
    pub(crate) async fn usable_space(&self) -> Result<(Arc<Path>, DiskSpace), ReadError> {
        self.query(Query::UsableSpace).await
    }

    /// Returns the epoch that fences keyed state, or `None` unless this node serves the partition.
    /// A standalone engine has no other owner to fence, and returns `Epoch::NONE`.
    pub(crate) fn state_epoch(&self) -> Option<Epoch> {
        match self.engine.identity.mode {
            DirectoryMode::Standalone => Some(Epoch::NONE),
            DirectoryMode::Cluster { .. } => self.serving_epoch(),
        }
    }

    /// Returns the right to write the partition's keyed state, unless another task has it.
    pub(crate) async fn claim_state(&self, is_open: IsOpen) -> Option<StateClaim> {
        self.engine.state_claims.claim(self.id(), is_open).await
    }

    /// Runs a task on the partition's shard. A shard that has ended drops it.
    pub(crate) fn spawn<F: Future<Output = ()> + 'static>(
        &self,
        main: impl FnOnce(Rc<dyn Runtime>) -> F + Send + 'static,
    ) {
        self.shard.send(Request::Spawn(self.engine.environment.runtime_task(main)));
    }

    /// Fails if the partition is in another thread's local engine.
    pub(crate) fn check_thread(&self) -> Result<(), ReadError> {
        if self.shard.mailbox.is_of_other_thread() { Err(ReadError::OtherThread) } else { Ok(()) }
    }

    fn caller(&self) -> Caller {
        Caller { epoch: self.bound_epoch, is_state: self.may_change_state }
    }

    fn change(&self, change: Change) -> impl Future<Output = Result<Offset, ChangeError>> + use<> {
        let (reply, answer) = oneshot::channel();
        self.shard.send(Request::Change { slot: self.slot, change, caller: self.caller(), reply });
        async { answer.await.unwrap_or(Err(ChangeError::Closed)) }
    }
}

/// A read that has been submitted to the shard.
#[derive(Debug)]
pub(super) struct PendingRead {
    read: Read,
    mode: ReadMode,
    answer: Option<ReadReceiver>,
}

type ReadReceiver = oneshot::Receiver<Result<UncheckedAnswer, ReadError>>;

/// Waits for the shard's reply. `answer` is `None` if the mailbox was full.
async fn received(answer: &mut Option<ReadReceiver>) -> Result<UncheckedAnswer, ReadError> {
    match answer {
        Some(receiver) => {
            let received = receiver.await;
            // A completed receiver must not be polled again.
            *answer = None;
            received.unwrap_or(Err(ReadError::Closed))
        }
        None => Err(ReadError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
    }
}

impl std::fmt::Debug for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Partition")
            .field("id", &self.record.id)
            .field("name", &self.record.name)
            .field("shard", &self.shard.index)
            .field("directory", &self.engine.config.data_directory)
            .finish_non_exhaustive()
    }
}
