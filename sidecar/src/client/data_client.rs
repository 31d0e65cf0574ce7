//! `DataClient`: finds the owners of partitions and talks to them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::call::{Call, find_stream};
use super::config::DataClientConfig;
use super::connection::{Answer, Submitted};
use super::error::ClientError;
use super::nodes::Nodes;
use super::owners::KnownStream;
use super::retry::{self, Repeat};
use crate::admin::AdminClient;
use crate::wire::WireError;
use crate::wire::data::{
    AppendRequest, Appended, DataError, Durability, Producer, ReadRequest, Request, Response,
    Watermarks,
};
use crate::wire::records::{ReceivedBatch, RecordBatch};
use crate::wire::session::{PartitionKey, StreamOwners};

/// An owner that has heard nothing of the metadata majority for so long may have been replaced, and not know it: nodes renew
/// their leases twice a second.
const OUT_OF_TOUCH_AFTER: Duration = Duration::from_secs(3);

/// How a batch is appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppendOptions {
    /// When the append is acknowledged.
    pub durability: Durability,
    /// Append only if the log ends here.
    pub expected_offset: Option<u64>,
    /// What the client's clock says, in microseconds since 1970; 0 is unknown.
    pub client_time_us: u64,
    /// Who sends it. The log knows such a batch again, so it is repeated until it has an answer; see
    /// [`ProducerClient`](super::ProducerClient), which counts.
    pub producer: Option<Producer>,
    /// The batch was never sent before. Said of a run's first batch: a log that has
    /// [forgotten producers](DataError::ProducerForgotten) cannot tell.
    pub is_first_try: bool,
}

impl AppendOptions {
    fn repeat(&self) -> Repeat {
        if self.producer.is_some() { Repeat::Harmless } else { Repeat::Doubles }
    }
}

/// Committed batches of one partition.
#[derive(Clone, Debug)]
pub struct ReadOutcome {
    /// Whole batches in order; the first may begin below the offset asked for.
    pub batches: Vec<ReceivedBatch>,
    /// Where to go on.
    pub next_offset: u64,
    /// Where the partition starts and ends.
    pub watermarks: Watermarks,
    /// How long ago the owner last heard from the metadata majority.
    pub metadata_age: Duration,
}

/// Picks the partition of a key. The same key goes to the same partition for as long as the stream does
/// not grow; part of the data protocol, so that all clients agree.
///
/// # Panics
///
/// If `partitions` is 0.
#[must_use]
pub fn partition_of(key: &[u8], partitions: u32) -> u32 {
    assert!(partitions > 0, "a stream has at least one partition");
    // The high half of the product spreads a 32-bit hash over the partitions without a division's bias.
    let spread = u64::from(crc32fast::hash(key)) * u64::from(partitions);
    u32::try_from(spread >> 32).expect("a 32-bit number times a 32-bit number, halved")
}

/// A client of the data port. Cheap to clone; all clones share connections and owners.
#[derive(Clone, Debug)]
pub struct DataClient {
    nodes: Arc<Nodes>,
}

/// An append that has been sent.
#[derive(Debug)]
pub struct PendingAppend {
    client: DataClient,
    stream: String,
    partition: u32,
    batch: RecordBatch,
    options: AppendOptions,
    submitted: Submitted,
    started: Instant,
    /// The epoch of the owner that failed before it was sent; 0 if none did.
    left: u64,
}

impl DataClient {
    /// Makes a client. Connections are made when they are first needed.
    #[must_use]
    pub fn new(config: DataClientConfig) -> DataClient {
        DataClient { nodes: Arc::new(Nodes::new(config)) }
    }

    /// Lets this client and its clones ask `admin` where the nodes are whenever no known address
    /// leads to one. They then find the cluster again after all nodes have moved to new addresses.
    pub fn find_nodes_through(&self, admin: AdminClient) {
        self.nodes.listed.set_admin(admin);
    }

    /// Appends one batch and waits until it is acknowledged.
    ///
    /// Repeats, until the deadline, what was refused before anything was written: another owner, a
    /// lease that has run out, a full queue, a connection that was never made. What may have been
    /// written is sent again only under a [`Producer`]: then it is in the log once, and the answer
    /// is that of the first try.
    ///
    /// # Errors
    ///
    /// [`ClientError::Unknown`], [`DataError::Unknown`] and [`DataError::ProducerForgotten`]: it may be in the log.
    /// [`DataError::AlreadyAppended`]: it is. Any other: it is not.
    pub async fn append(
        &self,
        stream: &str,
        partition: u32,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<Appended, ClientError> {
        self.submit(stream, partition, batch, options).await?.acknowledged().await
    }

    /// Sends one batch as soon as there is room in flight, and does not wait for its acknowledgement.
    ///
    /// Batches for one partition are appended in the order in which this resolves, unless one has to be
    /// repeated. At most [`in_flight_max`](DataClientConfig::in_flight_max) are unanswered a connection.
    ///
    /// # Errors
    ///
    /// [`ClientError`]: nothing was sent.
    pub async fn submit(
        &self,
        stream: &str,
        partition: u32,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<PendingAppend, ClientError> {
        let mut call = self.call(stream, partition, options.repeat(), Duration::ZERO);
        let make = |key| append_request(key, &batch, options);
        let submitted = call.send(make, batch.payload().clone()).await?;
        Ok(PendingAppend {
            client: self.clone(),
            stream: stream.to_owned(),
            partition,
            options,
            submitted,
            started: call.started,
            left: call.left,
            batch,
        })
    }

    /// Reads committed batches from an offset on, about `bytes_max` of them, and waits up to `wait` for the
    /// first if the log ends there. Repeats itself after refusals that can pass.
    ///
    /// # Errors
    ///
    /// [`ClientError`].
    pub async fn read(
        &self,
        stream: &str,
        partition: u32,
        from: u64,
        bytes_max: usize,
        wait: Duration,
    ) -> Result<ReadOutcome, ClientError> {
        let bytes_max = u32::try_from(bytes_max).unwrap_or(u32::MAX);
        let until = Instant::now() + wait;
        let make = |partition| {
            // A later attempt waits for what is left.
            let left = until.saturating_duration_since(Instant::now());
            let wait_ms = u32::try_from(left.as_millis()).unwrap_or(u32::MAX);
            Request::Read(ReadRequest { partition, from, bytes_max, wait_ms })
        };
        let (response, payload) = self.ask(stream, partition, make, wait).await?;
        let Response::Read(answer) = response else { return Err(unexpected("a read answer")) };
        let outcome = ReadOutcome {
            batches: ReceivedBatch::cut(&answer.batches, payload)?,
            next_offset: answer.next_offset,
            watermarks: answer.watermarks,
            metadata_age: Duration::from_millis(answer.metadata_age_ms),
        };
        let is_idle = outcome.batches.is_empty() && !wait.is_zero();
        if is_idle && outcome.metadata_age > OUT_OF_TOUCH_AFTER {
            // Beside the next read, which waits for records; the one after that goes to whoever is found.
            let (nodes, stream) = (self.nodes.clone(), stream.to_owned());
            let epoch = nodes.owner(&stream, partition).map_or(0, |owner| owner.epoch);
            tokio::spawn(async move {
                let is_newer =
                    |known: &KnownStream| known.owner(partition).is_some_and(|it| it.epoch > epoch);
                nodes.search(&stream, is_newer).await
            });
        }
        Ok(outcome)
    }

    /// Asks the owner where a partition starts and ends.
    ///
    /// # Errors
    ///
    /// [`ClientError`].
    pub async fn watermarks(
        &self,
        stream: &str,
        partition: u32,
    ) -> Result<Watermarks, ClientError> {
        let answer = self.ask(stream, partition, Request::Watermarks, Duration::ZERO).await?;
        match answer.0 {
            Response::Watermarks(watermarks) => Ok(watermarks),
            _ => Err(unexpected("watermarks")),
        }
    }

    /// Finds the first record appended at or after a time in microseconds since 1970, by the servers' clocks; the
    /// committed end if there is none. Takes a few reads: append times never fall along a partition.
    ///
    /// # Errors
    ///
    /// [`ClientError`].
    pub async fn offset_at(
        &self,
        stream: &str,
        partition: u32,
        time_us: u64,
    ) -> Result<u64, ClientError> {
        let watermarks = self.watermarks(stream, partition).await?;
        let (mut start, mut end) = (watermarks.log_start, watermarks.committed);
        while start < end {
            let middle = start + (end - start) / 2;
            let read = self.read(stream, partition, middle, 1, Duration::ZERO).await?;
            let Some(head) = read.batches.first().map(ReceivedBatch::head) else { break };
            if head.append_time_us < time_us {
                start = head.base_offset + u64::from(head.records);
            } else {
                end = head.base_offset.max(start);
            }
        }
        Ok(start)
    }

    /// Asks the nodes who owns the partitions of a stream, and keeps the answer.
    ///
    /// # Errors
    ///
    /// [`ClientError::UnknownStream`] if nobody knows it, or why nobody could be asked.
    pub async fn owners(&self, stream: &str) -> Result<StreamOwners, ClientError> {
        find_stream(&self.nodes, stream).await?;
        let known = self.nodes.stream(stream);
        known.ok_or_else(|| ClientError::UnknownStream { stream: stream.to_owned() })
    }

    /// Returns how many partitions a stream has, asking only if it is not known yet. `None`: only voters know, and no
    /// node reaches one; its partitions are served all the same.
    ///
    /// # Errors
    ///
    /// As [`owners`](Self::owners).
    pub async fn partitions(&self, stream: &str) -> Result<Option<u32>, ClientError> {
        if self.nodes.partitions(stream) == 0 {
            find_stream(&self.nodes, stream).await?;
        }
        Ok(Some(self.nodes.partitions(stream)).filter(|partitions| *partitions > 0))
    }

    /// Asks the node at `address` who owns the partitions of a stream. Nothing is kept.
    pub(crate) async fn ask_owners_of(
        &self,
        address: &str,
        stream: &str,
    ) -> Result<StreamOwners, ClientError> {
        self.nodes.ask_owners(address, stream).await
    }

    fn call<'c>(
        &'c self,
        stream: &'c str,
        partition: u32,
        repeat: Repeat,
        wait: Duration,
    ) -> Call<'c> {
        let (nodes, started) = (&*self.nodes, Instant::now());
        Call { nodes, stream, partition, repeat, wait, started, attempts: 0, left: 0, refusals: 0 }
    }

    /// Sends a question that may be repeated, and returns its answer.
    async fn ask(
        &self,
        stream: &str,
        partition: u32,
        make: impl Fn(PartitionKey) -> Request,
        wait: Duration,
    ) -> Result<Answer, ClientError> {
        let mut call = self.call(stream, partition, Repeat::Harmless, wait);
        let mut damage = None;
        loop {
            let again = async {
                let submitted = call.send(&make, Bytes::new()).await?;
                let last = match call.answer(submitted).await {
                    Ok((Response::Failed(error), _)) => ClientError::Data(error),
                    Ok(answer) => return Ok(Some(answer)),
                    Err(error) => error,
                };
                if matches!(last, ClientError::Data(DataError::Corrupt { .. })) {
                    damage = Some(last.clone());
                }
                call.recover(last).await.map(|()| None)
            };
            let outcome: Result<Option<Answer>, ClientError> = again.await;
            match outcome {
                Ok(None) => {}
                Ok(Some(answer)) => return Ok(answer),
                // What a node said of damage says more than that the time was over before it was mended.
                Err(ClientError::NotServed { .. } | ClientError::Unknown { .. })
                    if damage.is_some() =>
                {
                    return Err(damage.expect("looked at just above"));
                }
                Err(error) => return Err(error),
            }
        }
    }
}

impl PendingAppend {
    /// Waits for the acknowledgement; see [`DataClient::append`].
    ///
    /// # Errors
    ///
    /// [`ClientError::Unknown`], [`DataError::Unknown`] and [`DataError::ProducerForgotten`]: it may be in the log.
    /// [`DataError::AlreadyAppended`]: it is. Any other: it is not.
    pub async fn acknowledged(self) -> Result<Appended, ClientError> {
        let PendingAppend { client, stream, partition, batch, options, .. } = self;
        let call = client.call(&stream, partition, options.repeat(), Duration::ZERO);
        let mut call = Call { started: self.started, left: self.left, ..call };
        let mut submitted = self.submitted;
        // An attempt may have been done: no refusal of a later one says that nothing is in the log.
        let mut doubt = None;
        loop {
            let unknown = submitted.unknown();
            let last = match call.answer(submitted).await {
                Ok((Response::Appended(appended), _)) => return Ok(appended),
                Ok((Response::Failed(error), _)) => ClientError::Data(error),
                Ok(_) => unexpected("an acknowledgement"),
                Err(error) => error,
            };
            if retry::may_be_done(&last) {
                doubt = Some(unknown);
            }
            // What may be in the log already is no first try.
            let is_first_try = options.is_first_try && doubt.is_none();
            let options = AppendOptions { is_first_try, ..options };
            let again = async {
                call.recover(last).await?;
                let make = |key| append_request(key, &batch, options);
                call.send(make, batch.payload().clone()).await
            };
            submitted = match again.await {
                Ok(submitted) => submitted,
                Err(ClientError::Data(error @ DataError::AlreadyAppended { .. })) => {
                    return Err(error.into());
                }
                Err(error) if retry::may_be_done(&error) => return Err(error),
                Err(error) => return Err(doubt.unwrap_or(error)),
            };
        }
    }
}

fn append_request(partition: PartitionKey, batch: &RecordBatch, options: AppendOptions) -> Request {
    Request::Append(AppendRequest {
        partition,
        records: batch.records(),
        payload_crc: batch.payload_crc(),
        durability: options.durability,
        expected_offset: options.expected_offset,
        client_time_us: options.client_time_us,
        producer: options.producer,
        is_first_try: options.is_first_try,
    })
}

fn unexpected(expected: &'static str) -> ClientError {
    WireError::Unexpected { expected }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_spread_over_all_partitions_and_stay_where_they_are() {
        let mut counts = [0u32; 6];

        for key in 0..6_000u32 {
            let partition = partition_of(&key.to_le_bytes(), 6);
            counts[usize::try_from(partition).unwrap()] += 1;
        }

        assert!(counts.iter().all(|count| (800..1200).contains(count)), "{counts:?}");
        assert_eq!(partition_of(b"orders", 6), partition_of(b"orders", 6));
        assert_eq!(partition_of(b"anything", 1), 0);
    }
}
