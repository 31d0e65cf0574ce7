//! The ordered appender: pipelines the batches of one writer within a window.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use palisade_engine_format::RecordBatch;
use palisade_engine_protocol::AppendOptions;
use palisade_engine_store::AppendBatch;

use super::append_future::Append;
use super::partition::Partition;
use super::shards::ShardHandle;
use crate::partition::{AppendError, AppendReply, AppendWindow};

/// Enough to keep a device busy. With more, the batches leave the CPU cache before they are
/// written.
const WINDOW_BYTES_DEFAULT: usize = 4 << 20;

/// What a smaller batch counts against the window, which thus also bounds the number of batches.
const COST_BYTES_MIN: usize = 1 << 10;

/// What a larger batch counts, so that the default window holds several of any size.
const COST_BYTES_MAX: usize = 1 << 20;

/// Appends batches to one partition in order, with many in flight. Create one with
/// [`Partition::appender`].
///
/// An appender limits the batches in flight, and so their memory. After one batch has failed, it
/// appends no later one, so the log has no hole. Create a new appender to continue. Other writers
/// may append to the partition at the same time.
///
/// A producer's batch that is [already appended](AppendError::AlreadyAppended) is no failure, so a
/// program can send its input again from the start. Only that batch's acknowledgement tells.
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
/// let mut appender = orders.appender();
/// for number in 0..1000 {
///     let batch = RecordBatch::single(format!("order {number}").as_bytes())?;
///     appender.send(batch, AppendOptions::default()).await?;
/// }
/// appender.flush().await?;
///
/// assert_eq!(orders.watermarks().committed, Offset(1000));
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Appender {
    partition: Partition,
    window: Arc<AppendWindow>,
    window_bytes: u64,
    submitted_bytes: u64,
    /// The window's count when it was last read. Reading it for each batch would miss the CPU
    /// cache.
    released_bytes: u64,
}

impl Appender {
    /// Stamps the next batches with this time, unless it is in the future or before the log's last.
    pub(crate) fn backdate(&mut self, time: crate::WallTime) {
        self.partition.append_time_max = time;
    }

    pub(super) fn new(partition: Partition) -> Appender {
        Appender {
            partition,
            window: Arc::default(),
            window_bytes: WINDOW_BYTES_DEFAULT as u64,
            submitted_bytes: 0,
            released_bytes: 0,
        }
    }

    /// Sets how many bytes may be unacknowledged, 4 MiB by default. A batch counts as at least
    /// 1 KiB and at most 1 MiB, and one batch is always allowed. A smaller window lowers the
    /// latency under load, and distant replicas need a larger one.
    #[must_use]
    pub fn window_bytes(self, window_bytes: usize) -> Appender {
        Appender { window_bytes: window_bytes as u64, ..self }
    }

    /// Waits for room, submits the batch, and returns the future of its acknowledgement. If this
    /// call is cancelled, the batch was not submitted.
    ///
    /// # Errors
    ///
    /// Returns the error of the first batch that has failed, or [`AppendError::EmptyBatch`], which
    /// does not end the appender. This batch was not submitted. The acknowledgement fails like that
    /// of [`Partition::append`], or with [`AppendError::EarlierFailed`].
    pub async fn append(
        &mut self,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<Append, AppendError> {
        let pair = |shard: &ShardHandle| {
            let (reply, answer) = shard.appends.pair();
            (AppendReply::new(reply), answer)
        };
        self.submit(batch, options, pair).await.map(Append::waiting)
    }

    /// Like [`append`](Self::append), for a batch that helps to end a transaction.
    pub(crate) async fn append_using_reserve(
        &mut self,
        batch: RecordBatch,
    ) -> Result<Append, AppendError> {
        let pair = |shard: &ShardHandle| {
            let (reply, answer) = shard.appends.pair();
            (AppendReply::new(reply).using_reserve(), answer)
        };
        self.submit(batch, AppendOptions::default(), pair).await.map(Append::waiting)
    }

    /// Waits for room and submits the batch. `pair` returns a reply channel, and its other end.
    pub(super) async fn submit<T>(
        &mut self,
        batch: RecordBatch,
        options: AppendOptions,
        pair: impl FnOnce(&ShardHandle) -> (AppendReply, T),
    ) -> Result<T, AppendError> {
        if batch.is_empty() {
            return Err(AppendError::EmptyBatch);
        }
        let cost_bytes = batch.bytes().clamp(COST_BYTES_MIN, COST_BYTES_MAX);
        let cost_bytes = u32::try_from(cost_bytes).expect("it was clamped");
        self.wait_for_at_most(self.window_bytes.saturating_sub(u64::from(cost_bytes))).await?;
        let shard = &self.partition.shard;
        let (reply, answer) = pair(shard);
        let reply = reply.in_window(self.window.clone(), self.submitted_bytes, cost_bytes);
        self.submitted_bytes += u64::from(cost_bytes);
        shard.send(self.partition.append_request(AppendBatch::CallerOwned(batch), options, reply));
        Ok(answer)
    }

    /// Like [`append`](Self::append), for a caller that needs no single acknowledgements.
    ///
    /// # Errors
    ///
    /// As for [`append`](Self::append). Call [`flush`](Self::flush) to learn about the last
    /// batches.
    pub async fn send(
        &mut self,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<(), AppendError> {
        self.append(batch, options).await.map(drop)
    }

    /// Waits until every submitted batch has been answered.
    ///
    /// # Errors
    ///
    /// Returns the error of the first batch that has failed. After [`AppendError::OtherThread`], the
    /// batches are still in flight.
    pub async fn flush(&mut self) -> Result<(), AppendError> {
        self.wait_for_at_most(0).await
    }

    async fn wait_for_at_most(&mut self, in_flight_bytes: u64) -> Result<(), AppendError> {
        if self.submitted_bytes - self.released_bytes > in_flight_bytes {
            self.partition.check_thread().or(Err(AppendError::OtherThread))?;
        }
        poll_fn(|context| {
            if self.submitted_bytes - self.released_bytes > in_flight_bytes {
                self.window.register(context.waker());
                self.released_bytes = self.window.released_bytes();
            }
            if self.submitted_bytes - self.released_bytes > in_flight_bytes {
                Poll::Pending
            } else {
                Poll::Ready(())
            }
        })
        .await;
        self.window.failure().cloned().map_or(Ok(()), Err)
    }
}
