//! The public handle to a queue.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use palisade_engine_format::id::{Offset, StreamId};
use palisade_engine_format::{RecordBatch, RecordLayout};
use palisade_engine_protocol::AppendOptions;

use super::error::QueueError;
use super::intake::Intake;
use super::machine::{QueueStats, Settlement};
use super::receipt::Receipt;
use super::request::{DeadLetters, Delivery, RECEIVE_RECORDS_MAX, Request};
use super::settings::{QueueSettings, check_lock};
use super::task::{OpenOptions, QueueTask};
use crate::handles::Partition;
use crate::keyed::StateError;
use crate::keyed::task::TaskHandle;
use crate::partition::Appended;

/// The longest wait in the task, which keeps a cancelled waiter for that long.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// A queue on one partition. A handle is cheap to clone, and works on any thread and any executor.
///
/// In a cluster, only the partition's owner can open the queue, and the queue closes when that
/// epoch ends. If the epoch was [revoked](crate::handles::Gate::revoke), the next owner keeps the
/// locks and accepts their receipts. After any other end, the records that were in flight are ready
/// as soon as the queue is opened again.
///
/// Once the queue has closed, every call fails with [`QueueError::State`].
#[derive(Clone, Debug)]
pub struct Queue {
    task: TaskHandle<Request>,
    partition: Partition,
    settings: Arc<OnceLock<QueueSettings>>,
    intake: Arc<Intake>,
}

impl Queue {
    /// Opens the partition as a queue, and stores `settings` in it.
    ///
    /// The queue delivers every record of the partition, including those that are already there,
    /// and deletes them once they are finished. Nothing else may trim, truncate or compact it.
    ///
    /// # Errors
    ///
    /// [`QueueError::OutOfRange`] for invalid settings, and those of
    /// [`KeyedState::open`](crate::keyed::KeyedState::open).
    pub async fn open(partition: Partition, settings: QueueSettings) -> Result<Queue, QueueError> {
        settings.check()?;
        Queue::start(partition, Some(settings)).await
    }

    /// Opens a queue with the settings that it has stored.
    ///
    /// # Errors
    ///
    /// [`QueueError::NoSettings`], and those of [`open`](Self::open).
    pub async fn reopen(partition: Partition) -> Result<Queue, QueueError> {
        Queue::start(partition, None).await
    }

    async fn start(
        partition: Partition,
        settings: Option<QueueSettings>,
    ) -> Result<Queue, QueueError> {
        let effective = Arc::<OnceLock<_>>::default();
        let intake = Arc::<Intake>::default();
        let options =
            OpenOptions { settings, effective: effective.clone(), intake: intake.clone() };
        let task = TaskHandle::start::<QueueTask>(&partition, options).await?;
        Ok(Queue { task, partition, settings: effective, intake })
    }

    /// Returns the queue's settings.
    #[must_use]
    #[expect(clippy::missing_panics_doc, reason = "the task sets them before it reports the open")]
    pub fn settings(&self) -> &QueueSettings {
        self.settings.get().expect("the queue is open")
    }

    /// Returns the queue's partition. Append to it directly to pipeline batches or to use a
    /// [`Producer`](crate::Producer), and pass each batch to [`admit`](Self::admit) first. Its
    /// offsets have gaps, where the queue stores its state.
    #[must_use]
    pub fn partition(&self) -> &Partition {
        &self.partition
    }

    /// Durably adds a batch. [`delayed`](super::delayed) makes one that is held back.
    ///
    /// # Errors
    ///
    /// Those of [`admit`](Self::admit), or [`QueueError::Send`] if the append fails.
    pub async fn send(&self, batch: RecordBatch) -> Result<Appended, QueueError> {
        let _in_flight = self.intake.admit(&self.partition, &batch).await?;
        Ok(self.partition.appender().append(batch, AppendOptions::default()).await?.await?)
    }

    /// Checks that the queue has room for a batch that the caller is about to append itself.
    ///
    /// # Errors
    ///
    /// - [`QueueError::OpaqueBatch`], [`QueueError::TooManyDelayed`].
    /// - [`QueueError::Send`] with `DiskFull`: consumers need the rest of the disk to empty the
    ///   queue. That reserve grows with the queue, up to 512 MiB or half of a small disk.
    pub async fn admit(&self, batch: &RecordBatch) -> Result<(), QueueError> {
        self.intake.admit(&self.partition, batch).await.map(drop)
    }

    /// Like [`admit`](Self::admit), for a server that watches the disk itself and does not decode
    /// batches. It assumes that a batch has delays if its layout allows headers.
    ///
    /// # Errors
    ///
    /// [`QueueError::OpaqueBatch`] or [`QueueError::TooManyDelayed`].
    pub fn admit_layout(&self, layout: RecordLayout) -> Result<(), QueueError> {
        self.intake.check_layout(layout)
    }

    /// Locks and returns up to `records_max` records. If none is ready, it waits up to `wait`.
    ///
    /// The delivery counts are durable before this returns. If the future is dropped, its records
    /// may stay locked until their visibility ends.
    ///
    /// # Errors
    ///
    /// - [`QueueError::OutOfRange`] if `records_max` is 0.
    /// - [`QueueError::State`] with `NotConfirmed` or `DiskFull`: the ack quorum was unreachable,
    ///   or the disk is full. No delivery was used up; try again.
    pub async fn receive(
        &self,
        records_max: usize,
        wait: Duration,
    ) -> Result<Vec<Delivery>, QueueError> {
        if records_max == 0 {
            return Err(QueueError::OutOfRange { rule: "ask for at least one record" });
        }
        let records_max = records_max.min(RECEIVE_RECORDS_MAX);
        let left = self.countdown(wait);
        loop {
            let asked = self.partition.clock().now().monotonic_raw;
            let deliveries =
                self.task.call(|reply| Request::Receive { records_max, asked, reply }).await?;
            if !deliveries.is_empty() || left().is_zero() || !self.wait_ready(left()).await? {
                return Ok(deliveries);
            }
        }
    }

    /// Waits up to `wait` until a record is ready, and returns whether one is. This locks nothing,
    /// so a consumer can wait for several queues at once.
    ///
    /// # Errors
    ///
    /// Fails only with [`QueueError::State`].
    pub async fn wait_ready(&self, wait: Duration) -> Result<bool, QueueError> {
        let left = self.countdown(wait);
        loop {
            let wait = left().min(WAIT_MAX);
            let is_ready = self.task.call(|reply| Request::WaitReady { wait, reply }).await?;
            if is_ready || left().is_zero() {
                return Ok(is_ready);
            }
        }
    }

    fn countdown(&self, from: Duration) -> impl Fn() -> Duration + Send + Sync {
        let clock = self.partition.clock();
        let started = clock.now();
        move || from.saturating_sub(clock.now().elapsed_for_waiter(started))
    }

    /// Settles records, and returns once the result is durable.
    ///
    /// # Errors
    ///
    /// - [`QueueError::Stale`]: some receipts hold no lock. The others were settled.
    /// - [`QueueError::ForeignReceipt`], [`QueueError::OutOfRange`]: nothing was changed.
    pub async fn settle(&self, receipts: Vec<Receipt>, how: Settlement) -> Result<(), QueueError> {
        let id = self.partition.id();
        let is_own = |it: &Receipt| it.is_from(id.stream) && it.partition() == id.index.0;
        if let Some(receipt) = receipts.iter().copied().find(|receipt| !is_own(receipt)) {
            return Err(QueueError::ForeignReceipt { receipt });
        }
        if let Settlement::Extend(Some(by)) = how {
            check_lock(by)?;
        }
        let receipts = self.task.call(|reply| Request::Settle { receipts, how, reply }).await?;
        if receipts.is_empty() { Ok(()) } else { Err(QueueError::Stale { receipts }) }
    }

    /// Counts the records in each state.
    ///
    /// # Errors
    ///
    /// Fails only with [`QueueError::State`].
    pub async fn stats(&self) -> Result<QueueStats, QueueError> {
        Ok(self.task.call(Request::Stats).await?)
    }

    /// Waits for dead records. Append them to a dead-letter stream, and then call
    /// [`forwarded`](Self::forwarded). Until then they stay in the queue and are returned again, so
    /// a crash can duplicate them but never loses them.
    ///
    /// # Errors
    ///
    /// Fails only with [`QueueError::State`].
    pub async fn dead_letters(&self) -> Result<DeadLetters, QueueError> {
        Ok(self.task.call(Request::DeadLetters).await?)
    }

    /// Notes that the next dead letters go to the log with this id, which now ends at `end`. If the
    /// earlier ones went to another stream, they no longer count, and the position of the
    /// [redrive](Self::note_redriven) starts again. That position never stays beyond `end`.
    ///
    /// # Errors
    ///
    /// Fails only with [`QueueError::State`].
    pub async fn note_letter_stream(
        &self,
        stream: StreamId,
        end: Offset,
    ) -> Result<(), QueueError> {
        Ok(self.task.call(|reply| Request::NoteLetterStream { stream, end, reply }).await?)
    }

    /// Removes dead records that are now durable elsewhere.
    ///
    /// # Errors
    ///
    /// Fails only with [`QueueError::State`].
    pub async fn forwarded(&self, letters: DeadLetters) -> Result<(), QueueError> {
        Ok(self.task.call(|reply| Request::Forwarded { offsets: letters.offsets, reply }).await?)
    }

    /// Makes the dead records that are still in the queue ready, with a delivery count of zero.
    /// Returns their number.
    ///
    /// # Errors
    ///
    /// Fails only with [`QueueError::State`].
    pub async fn redrive(&self) -> Result<u64, QueueError> {
        Ok(self.task.call(Request::Redrive).await?)
    }

    /// Notes that `records` forwarded records were [sent again](super::revived), after the
    /// dead-letter stream was read up to `end`. This changes only the [`stats`](Self::stats).
    ///
    /// # Errors
    ///
    /// Fails only with [`QueueError::State`].
    pub async fn note_redriven(&self, records: u64, end: Offset) -> Result<(), QueueError> {
        Ok(self.task.call(|reply| Request::NoteRedriven { records, end, reply }).await?)
    }

    /// Returns whether the queue has closed.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.task.is_closed()
    }

    /// Waits until the queue has closed, and returns the reason.
    pub async fn closed(&self) -> StateError {
        self.task.closed().await
    }

    /// Finishes the calls so far, and closes the queue for all clones of this handle. Dropping the
    /// last clone does the same in the background.
    pub async fn close(&self) {
        self.task.close().await;
    }
}
