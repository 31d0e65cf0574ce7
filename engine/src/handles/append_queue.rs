//! Appends to many partitions that share their requests to a shard, and their wake-ups.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use palisade_engine_format::RecordBatch;
use palisade_engine_protocol::AppendOptions;
use palisade_engine_store::AppendBatch;
use tokio::task::coop::poll_proceed;

use super::appender::Appender;
use super::partition::{MAILBOX_RETRY_AFTER, Partition};
use super::shards::ShardHandle;
use crate::partition::{AppendError, AppendReply, AppendResults, Appended};
use crate::shard::Request;

/// Collects the results of appends to any partitions, as a server does for one connection.
///
/// Each append has a *token*, which is any number and may repeat. Its result carries that token.
/// The results of one group commit wake the caller once, and a slow partition delays no other's
/// result. That costs less than a future for each append. Dropping the queue cancels no append.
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
/// let mut queue = AppendQueue::new();
/// for token in 0..3 {
///     queue.append(token, &orders, RecordBatch::single(b"tea")?, AppendOptions::default());
/// }
///
/// while !queue.is_empty() {
///     for (token, result) in queue.next().await {
///         assert_eq!(result?.base_offset, Offset(token));
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Default)]
pub struct AppendQueue {
    results: Arc<AppendResults>,
    len: usize,
}

impl AppendQueue {
    /// Returns an empty queue.
    #[must_use]
    pub fn new() -> AppendQueue {
        AppendQueue::default()
    }

    /// Returns the number of appends whose results have not been taken.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether every result has been taken.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Submits a batch like [`Partition::append`], and with the same errors in its result.
    pub fn append(
        &mut self,
        token: u64,
        partition: &Partition,
        batch: RecordBatch,
        options: AppendOptions,
    ) {
        let reply = self.reply(token);
        partition.shard.send(partition.append_request(
            AppendBatch::CallerOwned(batch),
            options,
            reply,
        ));
    }

    /// Submits a batch like [`Partition::try_append`], and with the same errors in its result.
    pub fn try_append(
        &mut self,
        token: u64,
        partition: &Partition,
        batch: RecordBatch,
        options: AppendOptions,
    ) {
        let reply = self.reply(token).shedding();
        let request = partition.append_request(AppendBatch::CallerOwned(batch), options, reply);
        if let Err(refused) = partition.shard.offer(request) {
            refused.refuse_appends(&AppendError::Busy { retry_after: MAILBOX_RETRY_AFTER });
        }
    }

    /// Waits for room and submits a batch, like [`Appender::append`].
    ///
    /// # Errors
    ///
    /// As for [`Appender::append`]. The batch was not submitted, and the queue gets no result for
    /// it. The error is usually that of an earlier batch, which the queue reports too.
    pub async fn append_in_order(
        &mut self,
        token: u64,
        appender: &mut Appender,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<(), AppendError> {
        let results = &self.results;
        appender.submit(batch, options, |_| (AppendReply::shared(results, token), ())).await?;
        self.len += 1;
        Ok(())
    }

    /// Waits for a result, and takes all that are ready. The list is empty only if the queue is.
    /// Dropping the future loses nothing.
    pub async fn next(&mut self) -> Vec<(u64, Result<Appended, AppendError>)> {
        if self.is_empty() {
            return Vec::new();
        }
        poll_fn(|context| self.poll_count(context, 1)).await;
        self.take()
    }

    /// Waits until every append has its result. If you drop the future, for example at a timeout,
    /// [`take`](Self::take) still returns the results that have arrived.
    pub async fn wait_for_all(&mut self) {
        poll_fn(|context| self.poll_count(context, self.len)).await;
    }

    /// Takes the results that are ready, in the order of their arrival.
    pub fn take(&mut self) -> Vec<(u64, Result<Appended, AppendError>)> {
        let results = self.results.take();
        self.len -= results.len();
        results
    }

    fn poll_count(&self, context: &mut Context<'_>, count: usize) -> Poll<()> {
        // A task whose results are always ready must still let other tasks run and the ring submit.
        let budget = ready!(poll_proceed(context));
        self.results.poll_count(context, count).map(|()| budget.made_progress())
    }

    fn reply(&mut self, token: u64) -> AppendReply {
        self.len += 1;
        AppendReply::shared(&self.results, token)
    }
}

/// The future of [`Partition::append_many`]. It resolves to one result for each batch, in order.
///
/// The batches are already submitted. Dropping the future cancels none.
#[derive(Debug)]
#[must_use = "the appends are acknowledged only through their future"]
pub struct AppendMany(AppendQueue);

impl AppendMany {
    pub(super) fn submit<'a>(
        appends: impl Iterator<Item = (&'a Partition, RecordBatch, AppendOptions)>,
    ) -> AppendMany {
        let mut queue = AppendQueue::new();
        let mut by_shard: Vec<(&ShardHandle, Vec<Request>)> = Vec::new();
        let (count, _) = appends.size_hint();
        for ((partition, batch, options), token) in appends.zip(0..) {
            let known = by_shard.iter().position(|(shard, _)| shard.key == partition.shard.key);
            let index = known.unwrap_or_else(|| {
                let share = count.div_ceil(partition.engine.config.shards.max(1));
                by_shard.push((&partition.shard, Vec::with_capacity(share)));
                by_shard.len() - 1
            });
            let batch = AppendBatch::CallerOwned(batch);
            by_shard[index].1.push(partition.append_request(batch, options, queue.reply(token)));
        }
        for (shard, appends) in by_shard {
            shard.send(Request::Appends(appends));
        }
        AppendMany(queue)
    }
}

impl Future for AppendMany {
    type Output = Vec<Result<Appended, AppendError>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        ready!(self.0.poll_count(context, self.0.len()));
        let mut results = self.0.take();
        results.sort_unstable_by_key(|(token, _)| *token);
        Poll::Ready(results.into_iter().map(|(_, result)| result).collect())
    }
}
