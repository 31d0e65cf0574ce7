//! [`ReadGroup`], through which the readers of many partitions share one subscription on each node.
//!
//! It handles only the ordinary case. After any error, a reader falls back to a read of its own,
//! which finds the cause and the new owner.

use palisade_engine::id::PartitionId;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::wire::data::{Request, Response};
use palisade_sidecar_metadata::wire::reads::{SharedPart, SharedRead, SharedStart};
use palisade_sidecar_metadata::wire::records::ReceivedBatch;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use crate::connection::Connection;
use crate::data_client::{ReadOutcome, unexpected};
use crate::error::ClientError;
use crate::nodes::{KnownOwner, Nodes, closed};

/// The bytes from one node that may wait for their readers.
const UNREAD_BYTES_MAX: u32 = 8 << 20;

/// A reader can join only between two requests. So their wait starts short, and doubles up to this.
const WAIT_MS_MAX: u32 = 256;

/// A subscription with fewer readers does not look for those that were dropped.
const SWEEP_READERS_MIN: usize = 1024;

/// How long the readers of a node read alone after an error.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Lets many [`PartitionReader`](crate::PartitionReader)s [share](crate::PartitionReader::share)
/// one request to each node. The node then reads their backlog in the order in which it lies on
/// disk.
///
/// Read from all of them concurrently. Once 8 MiB wait for readers that are not called, the others
/// get their records only when their reads time out.
#[derive(Clone, Debug, Default)]
pub struct ReadGroup {
    feeds: Arc<Mutex<HashMap<FeedKey, mpsc::UnboundedSender<Join>>>>,
}

/// A node's address, and a stream.
type FeedKey = (String, u128);

/// A result, and its share of the unread bytes.
pub(crate) type Unread = (ReadOutcome, Option<OwnedSemaphorePermit>);

#[derive(Debug)]
struct Join {
    index: u32,
    start: SharedStart,
    reader: mpsc::UnboundedSender<Unread>,
}

impl ReadGroup {
    /// Returns the partition's results from `start` on. They end when it leaves the subscription.
    pub(crate) fn join(
        &self,
        nodes: &Arc<Nodes>,
        owner: KnownOwner,
        start: SharedStart,
    ) -> mpsc::UnboundedReceiver<Unread> {
        let mut feeds = self.feeds.lock().unwrap_or_else(PoisonError::into_inner);
        feeds.retain(|_, feed| !feed.is_closed());
        let feed = feeds.entry((owner.address.clone(), owner.key.stream.0)).or_insert_with(|| {
            let (feed, joins) = mpsc::unbounded_channel();
            let unread = Arc::new(Semaphore::new(UNREAD_BYTES_MAX as usize));
            let node = NodeFeed {
                partition: owner.key,
                joins,
                readers: HashMap::default(),
                changes: HashMap::default(),
                unread,
                sweep_at_readers: SWEEP_READERS_MIN,
            };
            tokio::spawn(node.run(nodes.clone(), owner.address).boxed());
            feed
        });
        let (reader, results) = mpsc::unbounded_channel();
        // If the feed has just ended, so do the results.
        drop(feed.send(Join { index: owner.key.index.0, start, reader }));
        results
    }
}

/// The subscription on one node.
struct NodeFeed {
    partition: PartitionId,
    joins: mpsc::UnboundedReceiver<Join>,
    readers: HashMap<u32, mpsc::UnboundedSender<Unread>>,
    changes: HashMap<u32, Option<SharedStart>>,
    unread: Arc<Semaphore>,
    sweep_at_readers: usize,
}

impl NodeFeed {
    async fn run(mut self, nodes: Arc<Nodes>, address: String) {
        if let Err(error) = self.follow(&nodes, &address).await {
            tracing::debug!(%error, address, "a subscription has ended; its partitions read alone");
            self.readers.clear();
            _ = timeout(RETRY_AFTER, async { while self.joins.recv().await.is_some() {} }).await;
        }
    }

    async fn follow(&mut self, nodes: &Nodes, address: &str) -> Result<(), ClientError> {
        let connection = nodes.own_connection(address).await?;
        let mut wait_ms = 1;
        while !self.joins.is_closed() {
            if self.readers.is_empty()
                && let Some(join) = self.joins.recv().await
            {
                self.add(join);
            }
            while let Ok(join) = self.joins.try_recv() {
                self.add(join);
            }
            self.sweep();
            wait_ms = if self.changes.is_empty() { WAIT_MS_MAX.min(2 * wait_ms) } else { 1 };
            let read = SharedRead {
                partition: self.partition,
                changes: self.changes.drain().collect(),
                wait_ms,
            };
            let request = Request::ReadShared(read);
            let (parts, mut payload) = ask(&connection, &request).await?;
            for part in parts {
                self.deliver(part, &mut payload).await?;
            }
        }
        Ok(())
    }

    /// A second reader of the same partition reads alone.
    fn add(&mut self, Join { index, start, reader }: Join) {
        if self.readers.get(&index).is_none_or(mpsc::UnboundedSender::is_closed) {
            self.readers.insert(index, reader);
            self.changes.insert(index, Some(start));
        }
    }

    /// Unsubscribes the readers that were dropped, each time that their number has doubled.
    fn sweep(&mut self) {
        if self.readers.len() >= self.sweep_at_readers {
            let dropped = self.readers.extract_if(|_, reader| reader.is_closed());
            self.changes.extend(dropped.map(|(index, _)| (index, None)));
            self.sweep_at_readers = SWEEP_READERS_MIN.max(2 * self.readers.len());
        }
    }

    async fn deliver(
        &mut self,
        SharedPart { index, answer }: SharedPart,
        payload: &mut Bytes,
    ) -> Result<(), ClientError> {
        if let Some(answer) = answer {
            let bytes =
                answer.batches.iter().map(|head| head.payload_bytes).fold(0, u32::saturating_add);
            let outcome =
                ReadOutcome::decode(&answer, payload.split_to(payload.len().min(bytes as usize)))?;
            // The subscription would continue behind the batches that were not decoded.
            let is_whole = outcome.next_offset == answer.next_offset;
            let decoded: usize = outcome.batches.iter().map(ReceivedBatch::decoded_bytes).sum();
            let permits = u32::try_from(decoded).unwrap_or(u32::MAX).min(UNREAD_BYTES_MAX);
            let permit = self.unread.clone().acquire_many_owned(permits).await.ok();
            if self.readers.get(&index).is_some_and(|reader| reader.send((outcome, permit)).is_ok())
                && is_whole
            {
                return Ok(());
            }
        }
        self.readers.remove(&index);
        self.changes.insert(index, None);
        Ok(())
    }
}

async fn ask(
    connection: &Connection,
    request: &Request,
) -> Result<(Vec<SharedPart>, Bytes), ClientError> {
    let mut submitted = connection.submit(request, Bytes::new(), None).await.ok_or_else(closed)?;
    while !submitted.is_node_silent() {
        if let Ok(answer) =
            timeout(Duration::from_millis(WAIT_MS_MAX.into()), submitted.answer()).await
        {
            return match answer? {
                (Response::Shared(parts), payload) => Ok((parts, payload)),
                (Response::Failed(error), _) => Err(error.into()),
                _ => Err(unexpected("the batches of a subscription")),
            };
        }
    }
    Err(submitted.unknown())
}
