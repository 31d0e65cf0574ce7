//! [`PartitionReader`], which reads one partition in order and never skips a record in silence.

use std::time::Duration;

use palisade_engine::Offset;
use palisade_sidecar_metadata::wire::data::Watermarks;
use palisade_sidecar_metadata::wire::reads::{Bounds, Guarantee, SharedStart};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::data_client::{DataClient, Fetched, ReadOutcome};
use crate::error::ClientError;
use crate::read_group::{ReadGroup, Unread};

/// How long a reader waits for its group to deliver records that are known to exist.
const BACKLOG_WAIT: Duration = Duration::from_secs(5);

/// A reader's place in a group. A clone has to join again.
#[derive(Debug)]
struct Membership {
    group: ReadGroup,
    /// The results, and the position at which they continue.
    joined: Option<(mpsc::UnboundedReceiver<Unread>, SharedStart)>,
}

impl Clone for Membership {
    fn clone(&self) -> Membership {
        Membership { group: self.group.clone(), joined: None }
    }
}

/// Reads one partition in order.
///
/// A log that has lost records, as in an unclean election, reuses their offsets. A caller of
/// [`DataClient::read`] would pass over the new records. This reader compares the log's epochs
/// after every change of owner, and reports the loss.
#[derive(Clone, Debug)]
pub struct PartitionReader {
    client: DataClient,
    stream: String,
    stream_id: u128,
    partition: u32,
    next: u64,
    /// The log in which the records below `next` were read.
    log: Bounds,
    membership: Option<Membership>,
}

impl PartitionReader {
    /// Creates a reader at the start of the log.
    ///
    /// # Errors
    ///
    /// As for [`DataClient::watermarks`].
    pub async fn open(
        client: DataClient,
        stream: &str,
        partition: u32,
    ) -> Result<PartitionReader, ClientError> {
        let log = client.bounds(stream, partition).await?;
        let stream_id = client.known_stream_id(stream).await?;
        let next = log.watermarks.log_start;
        Ok(PartitionReader {
            client,
            stream: stream.to_owned(),
            stream_id,
            partition,
            next,
            log,
            membership: None,
        })
    }

    /// Makes this reader share its requests with the others of `group`. A read may then return more
    /// than it has asked for, and only one without batches proves that the log has no more.
    pub fn share(&mut self, group: &ReadGroup) {
        self.membership = Some(Membership { group: group.clone(), joined: None });
    }

    /// Returns the offset at which the next read starts.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.next
    }

    /// Makes the next read start at `offset`.
    pub fn seek(&mut self, offset: u64) {
        self.next = offset;
    }

    /// Returns the watermarks as of the last read, or else of [`open`](Self::open).
    #[must_use]
    pub fn watermarks(&self) -> Watermarks {
        self.log.watermarks
    }

    /// Reads like [`DataClient::read`] from the position, and moves it past the result.
    ///
    /// # Errors
    ///
    /// [`ClientError::Truncated`] moves the position back to the point of the loss. The errors of
    /// [`DataClient::read`] leave it unchanged.
    pub async fn read(
        &mut self,
        bytes_max: usize,
        wait: Duration,
    ) -> Result<ReadOutcome, ClientError> {
        let started = Instant::now();
        if let Some(read) = self.read_shared(wait).await {
            (self.next, self.log.watermarks) = (read.next_offset, read.watermarks);
            return Ok(read);
        }
        // A long poll stays one, because only that looks for a new owner.
        let left = wait.saturating_sub(started.elapsed()).max(wait.min(Duration::from_millis(1)));
        self.read_alone(bytes_max, left).await
    }

    async fn read_shared(&mut self, wait: Duration) -> Option<ReadOutcome> {
        let Membership { group, joined } = self.membership.as_mut()?;
        let start = SharedStart { from: self.next, epoch: self.log.epoch()? };
        joined.take_if(|(_, at)| *at != start);
        let wait = if self.next < self.log.watermarks.committed { BACKLOG_WAIT } else { wait };
        if joined.is_none() && !wait.is_zero() {
            let nodes = self.client.owners_to_read()?;
            let owner = nodes
                .owner(&self.stream, self.partition)
                .filter(|it| it.key.stream.0 == self.stream_id)?;
            *joined = Some((group.join(nodes, owner, start), start));
        }
        let (results, at) = joined.as_mut()?;
        let Some((read, _unread)) = timeout(wait, results.recv()).await.ok()? else {
            *joined = None;
            return None;
        };
        at.from = read.next_offset;
        Some(read)
    }

    async fn read_alone(
        &mut self,
        bytes_max: usize,
        wait: Duration,
    ) -> Result<ReadOutcome, ClientError> {
        let client = &self.client;
        let stream = &self.stream;
        let partition = self.partition;
        loop {
            let from = self.next;
            let epoch = self.log.epoch();
            let guarantee = Guarantee::InEpoch(epoch.unwrap_or(0));
            let fetched =
                client.fetch((stream, partition), from, guarantee, bytes_max, wait).await?;
            // The client notices this too, unless it has evicted the stream from its cache.
            if client.stream_id(stream).is_some_and(|id| id != self.stream_id) {
                return Err(ClientError::StreamReplaced { stream: stream.clone() });
            }
            let newest = |read: &ReadOutcome| read.batches.last().map(|batch| batch.head().epoch);
            let log = match fetched {
                Fetched::OtherEpoch(log) => log,
                // The epoch has changed while the read was waiting.
                Fetched::Batches(read) if epoch.is_some() && newest(&read) > epoch => {
                    client.bounds(stream, partition).await?
                }
                Fetched::Batches(read) => {
                    (self.next, self.log.watermarks) = (read.next_offset, read.watermarks);
                    return Ok(read);
                }
            };
            let to = log.to_log().resume_offset(Offset(from), &self.log.to_log()).0;
            (self.next, self.log) = (to, log);
            if to < from {
                return Err(ClientError::Truncated { stream: stream.clone(), partition, from, to });
            }
        }
    }
}
