//! Reads many partitions as one operation.

use std::collections::HashMap;

use palisade_engine_format::id::Offset;
use tokio::sync::mpsc;

use super::feed_handle::{Delivery, FeedHandle};
use super::partition::Partition;
use crate::partition::Read;
use crate::shard::feed_link::Response;

/// Reads the committed batches of many partitions, on any shards.
///
/// Like `epoll`, a subscription is told its partitions once. Waiting then costs nothing for the
/// idle ones. A backlog is read in the order in which it lies on disk, with large reads that the
/// partitions share, and its batches are not copied. Each partition's batches arrive once and in
/// order; there is no order between partitions.
///
/// A subscription reads a few megabytes ahead on each shard, so it may deliver batches that were
/// read before a trim or a loss of ownership. Like a [`Reader`](crate::Reader), it never delivers a
/// truncated batch and never fails with `Busy`. It keeps the engine open.
///
/// # Examples
///
/// ```
/// # use palisade_engine::*;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir_in(".")?;
/// # let engine = Engine::open(directory.path())?;
/// let mut orders = Vec::new();
/// let mut subscription = Subscription::new();
/// for index in 0..8 {
///     orders.push(engine.open_partition(&format!("orders/{index}").parse()?).await?);
///     subscription.insert(index, &orders[index], Offset(0));
/// }
/// orders[5].append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
///
/// for delivery in subscription.next().await {
///     assert_eq!(delivery.token, 5);
///     assert_eq!(delivery.result?.next_offset, Offset(1));
/// }
/// assert!(subscription.read().await.is_empty());
/// # Ok(())
/// # }
/// ```
pub struct Subscription {
    feeds: Vec<FeedHandle>,
    /// The feed of each token, and its key there.
    places: HashMap<usize, (usize, usize)>,
    sender: mpsc::UnboundedSender<(usize, Response)>,
    responses: mpsc::UnboundedReceiver<(usize, Response)>,
}

impl Subscription {
    /// Creates a subscription without partitions.
    #[must_use]
    pub fn new() -> Subscription {
        let (sender, responses) = mpsc::unbounded_channel();
        Subscription { feeds: Vec::new(), places: HashMap::new(), sender, responses }
    }

    /// Returns the number of partitions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Returns whether there are no partitions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Reads `partition` from the batch that contains `from`, which may be as high as the log end.
    /// Its deliveries carry `token`, which is any number. Inserting a token again seeks.
    pub fn insert(&mut self, token: usize, partition: &Partition, from: Offset) {
        self.insert_sized(token, partition, from, Read::from(from).bytes_max);
    }

    /// Like [`insert`](Self::insert), with another size than 1 MiB for the partition's own reads.
    /// A read that it shares with other partitions may still deliver more.
    pub fn insert_sized(
        &mut self,
        token: usize,
        partition: &Partition,
        from: Offset,
        read_bytes: usize,
    ) {
        let feed = self.feeds.iter().position(|feed| feed.serves(partition)).unwrap_or_else(|| {
            self.feeds.push(FeedHandle::new(partition, self.feeds.len(), self.sender.clone()));
            self.feeds.len() - 1
        });
        let key = self.feeds[feed].insert(token, partition, from, read_bytes);
        if let Some((feed, key)) = self.places.insert(token, (feed, key)) {
            self.feeds[feed].remove(key);
        }
    }

    /// Stops reading a partition, and returns whether the token was in use.
    pub fn remove(&mut self, token: usize) -> bool {
        self.places.remove(&token).map(|(feed, key)| self.feeds[feed].remove(key)).is_some()
    }

    /// Waits for batches. The result is empty only if the subscription is. Dropping the future
    /// loses nothing, so it can be given a timeout.
    ///
    /// A delivery may hold an error of [`Partition::read`] or [`Partition::wait_for`], or
    /// [`Truncated`](crate::error::ReadError::Truncated). Insert the partition again to continue.
    pub async fn next(&mut self) -> Vec<Delivery> {
        self.receive(false).await
    }

    /// Like [`next`](Self::next), but does not wait for new records. An empty result means that
    /// every record that was committed before the call has been delivered.
    pub async fn read(&mut self) -> Vec<Delivery> {
        self.receive(true).await
    }

    async fn receive(&mut self, ends_when_idle: bool) -> Vec<Delivery> {
        let mut deliveries: Vec<_> =
            self.feeds.iter_mut().flat_map(FeedHandle::report_failures).collect();
        let mut is_probed = false;
        while deliveries.is_empty() {
            for feed in &mut self.feeds {
                feed.send_changes(true);
            }
            if self.is_empty() || (is_probed && self.feeds.iter().all(FeedHandle::is_idle)) {
                break;
            }
            if ends_when_idle && !is_probed && self.responses.is_empty() {
                self.feeds.iter_mut().for_each(FeedHandle::probe);
                is_probed = true;
            }
            let (feed, response) = self.responses.recv().await.expect("it has a sender itself");
            // A rejected answer is read again, which an earlier probe would not wait for.
            is_probed &= !matches!(response, Response::Answers(_));
            deliveries = self.feeds[feed].receive(response);
        }
        for failed in deliveries.iter().filter(|delivery| delivery.result.is_err()) {
            self.remove(failed.token);
        }
        deliveries
    }
}

impl Default for Subscription {
    fn default() -> Subscription {
        Subscription::new()
    }
}

impl std::fmt::Debug for Subscription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Subscription").field("partitions", &self.len()).finish_non_exhaustive()
    }
}
