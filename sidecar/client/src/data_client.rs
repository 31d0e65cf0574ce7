//! `DataClient`, which routes appends and reads to the owners of partitions.

use palisade_engine::RecordBatch;
use palisade_engine::id::PartitionId;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use palisade_sidecar_metadata::security::Credentials;
use palisade_sidecar_metadata::state::StreamRole;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::consumers::{ConsumerCall, ConsumerRequest, ConsumerResponse};
use palisade_sidecar_metadata::wire::data::{
    AppendRequest, Appended, DataError, Durability, Producer, ReadAnswer, ReadRequest, Request,
    Response, Watermarks,
};
use palisade_sidecar_metadata::wire::reads::{Bounds, Guarantee, Origin};
use palisade_sidecar_metadata::wire::records::ReceivedBatch;
use palisade_sidecar_metadata::wire::session::StreamOwners;
use palisade_sidecar_metadata::wire::transactions::{Claim, ParticipantCall, TransactionRequest};
use tokio::time::Instant;

use crate::admin::AdminClient;
use crate::call::{Call, find_stream};
use crate::config::DataClientConfig;
use crate::connection::{Answer, Submitted};
use crate::error::ClientError;
use crate::nodes::Nodes;
use crate::owners::KnownStream;
use crate::retry::{self, Repeat};
use crate::stale_replicas::StaleReplicas;

/// An owner that has not heard from the metadata majority for this long may have been replaced
/// without knowing it. Nodes normally renew their leases twice a second.
const OUT_OF_TOUCH_AFTER: Duration = Duration::from_secs(3);

/// The options of an append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppendOptions {
    /// When the append is acknowledged.
    pub durability: Durability,
    /// Append only if this is the log's end offset.
    pub expected_offset: Option<u64>,
    /// The client's timestamp in microseconds since the Unix epoch, or 0 if unknown.
    pub client_time_us: u64,
    /// The producer id, epoch and sequence number, which make the append idempotent. The client
    /// then retries until it gets an answer. [`ProducerClient`](crate::ProducerClient) fills this
    /// in.
    pub producer: Option<Producer>,
    /// Whether the batch has never been sent before, so that the log must not take it for a retry.
    /// A log that has [evicted producer state](DataError::ProducerForgotten) needs this on a
    /// producer epoch's first batch.
    pub is_first_try: bool,
}

impl AppendOptions {
    fn repeat(&self) -> Repeat {
        if self.producer.is_some() { Repeat::Idempotent } else { Repeat::Duplicates }
    }
}

/// The result of a read: committed batches of one partition.
#[derive(Clone, Debug)]
pub struct ReadOutcome {
    /// Whole batches, in order. The first may start below the requested offset.
    pub batches: Vec<ReceivedBatch>,
    /// The offset at which to continue reading.
    pub next_offset: u64,
    /// The partition's watermarks.
    pub watermarks: Watermarks,
    /// The time since the owner last heard from the metadata majority.
    pub metadata_age: Duration,
}

/// The response to a read that names an epoch.
pub(crate) enum Fetched {
    Batches(ReadOutcome),
    OtherEpoch(Bounds),
}

/// Maps a key to a partition.
///
/// A key maps to the same partition until the stream grows. The mapping is part of the data
/// protocol, so all clients agree on it.
///
/// # Panics
///
/// If `partitions` is 0.
#[must_use]
pub fn partition_of(key: &[u8], partitions: u32) -> u32 {
    assert!(partitions > 0, "a stream has at least one partition");
    // The high half of the product maps a 32-bit hash onto the partitions without a division.
    let spread = u64::from(crc32fast::hash(key)) * u64::from(partitions);
    u32::try_from(spread >> 32).expect("the high half of a u64 fits a u32")
}

/// A client that appends to and reads from the partitions of a cluster.
///
/// It finds each partition's owner and follows fail-overs. Clones are cheap, and share connections
/// and the cache of owners. Calls must run on a tokio runtime.
///
/// # Examples
///
/// Append a keyed record, and receive it in a reader that waits at the tail:
///
/// ```
/// use std::time::Duration;
///
/// use palisade_sidecar::client::{
///     AppendOptions, DataClient, DataClientConfig, RecordBatch, partition_of,
/// };
///
#[doc = include_str!("example_cluster.txt")]
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let (node_address, node, voter, _directory) = start_cluster().await?;
/// let client = DataClient::new(DataClientConfig::new(vec![node_address]));
/// let partitions = client.partitions("orders").await?.ok_or("no voter is reachable")?;
/// let partition = partition_of(b"table 7", partitions);
/// let tail = client.watermarks("orders", partition).await?.committed;
///
/// let mut batch = RecordBatch::builder();
/// batch.push(b"one cup of tea")?;
/// let (read, appended) = tokio::try_join!(
///     client.read("orders", partition, tail, 1 << 20, Duration::from_secs(30)),
///     client.append("orders", partition, batch.finish(), AppendOptions::default()),
/// )?;
///
/// let record = read.batches[0].records().next();
/// assert_eq!(record, Some((appended.base_offset, b"one cup of tea".as_slice())));
/// # node.stop().await?;
/// # voter.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct DataClient {
    nodes: Arc<Nodes>,
    stale: Option<Arc<StaleReplicas>>,
    /// The transaction that this client's appends and positions belong to.
    claim: Option<Arc<Claim>>,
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
    /// The epoch of the first owner that failed before the batch was sent, or 0 if none did.
    failed_epoch: u64,
    /// The error to report if an earlier attempt may have succeeded.
    unknown: Option<ClientError>,
}

/// What is known from an earlier attempt to append a batch.
#[derive(Debug)]
pub(crate) struct Earlier {
    pub(crate) started: Instant,
    /// The error to report if that attempt may have succeeded.
    pub(crate) unknown: Option<ClientError>,
}

impl Earlier {
    pub(crate) fn none() -> Earlier {
        Earlier { started: Instant::now(), unknown: None }
    }
}

impl DataClient {
    /// Creates a client. Connections are opened on first use.
    #[must_use]
    pub fn new(config: DataClientConfig) -> DataClient {
        DataClient::with_credentials(config, Credentials::default())
    }

    /// Like [`new`](Self::new), for a cluster with TLS.
    #[must_use]
    pub fn with_credentials(config: DataClientConfig, credentials: Credentials) -> DataClient {
        DataClient { nodes: Arc::new(Nodes::new(config, credentials)), stale: None, claim: None }
    }

    /// Returns a clone whose reads and watermarks need no owner. They come from the most advanced
    /// replica that answers, and may lack the newest acknowledged records.
    #[must_use]
    pub fn with_stale_reads(&self) -> DataClient {
        DataClient { stale: Some(Arc::default()), ..self.clone() }
    }

    /// Returns a clone whose appends and stored positions belong to a transaction.
    pub(crate) fn with_claim(&self, claim: Claim) -> DataClient {
        DataClient { claim: Some(Arc::new(claim)), ..self.clone() }
    }

    /// Lets this client and its clones ask `admin` for the nodes' addresses when no known address
    /// works. They can then find the cluster again after all nodes have moved.
    pub fn find_nodes_through(&self, admin: AdminClient) {
        self.nodes.listed.set_admin(admin);
    }

    /// Appends one batch and waits until it is acknowledged.
    ///
    /// Failures that are known to have written nothing are retried until the deadline: a change of
    /// owner, an expired lease, backpressure or a failed connection attempt. An attempt with an
    /// unknown outcome is retried only if the options name a [`Producer`]. The log then stores the
    /// batch once and returns the original result.
    ///
    /// # Errors
    ///
    /// - [`ClientError::Unknown`], [`DataError::Unknown`], [`DataError::ProducerForgotten`]: the
    ///   batch may be in the log.
    /// - [`DataError::AlreadyAppended`]: the batch is in the log.
    /// - Any other error: the batch is not in the log.
    pub async fn append(
        &self,
        stream: &str,
        partition: u32,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<Appended, ClientError> {
        self.submit(stream, partition, batch, options).await?.acknowledged().await
    }

    /// Sends one batch as soon as the in-flight limits allow, without waiting for its
    /// acknowledgement.
    ///
    /// Batches for one partition are appended in the order in which these futures resolve, unless
    /// one has to be retried. Each connection has at most
    /// [`in_flight_max`](DataClientConfig::in_flight_max) unanswered requests.
    ///
    /// # Errors
    ///
    /// [`ClientError`] if the batch could not be sent. It is not in the log.
    pub async fn submit(
        &self,
        stream: &str,
        partition: u32,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<PendingAppend, ClientError> {
        self.submit_after(stream, partition, batch, options, Earlier::none()).await
    }

    /// Like [`submit`](Self::submit), within the deadline of an earlier attempt.
    pub(crate) async fn submit_after(
        &self,
        stream: &str,
        partition: u32,
        batch: RecordBatch,
        options: AppendOptions,
        Earlier { started, unknown }: Earlier,
    ) -> Result<PendingAppend, ClientError> {
        let mut call = self.call(stream, partition, options.repeat(), Duration::ZERO, started);
        let make = |key| self.append_request(key, &batch, options);
        let submitted = call.send(make, batch.shared_payload().clone()).await;
        let submitted = submitted.map_err(|error| unknown.clone().unwrap_or(error))?;
        Ok(PendingAppend {
            client: self.clone(),
            stream: stream.to_owned(),
            partition,
            options,
            submitted,
            started: call.started,
            failed_epoch: call.failed_epoch,
            unknown,
            batch,
        })
    }

    /// Reads about `bytes_max` bytes of committed batches, starting at the offset `from`.
    ///
    /// At the end of the log it waits up to `wait` for a new batch. Transient failures are retried
    /// until the deadline. If the result is empty, or reaches the committed end with a `wait` of
    /// zero, no record beyond it was acknowledged before the call, unless an open
    /// [transaction](crate::TransactionClient) holds that record back.
    ///
    /// To follow a log for long, use a [`PartitionReader`](crate::PartitionReader).
    ///
    /// # Errors
    ///
    /// - [`DataError::BelowLogStart`], [`DataError::BeyondEnd`]: `from` is outside the log.
    /// - [`DataError::Corrupt`]: the records are damaged and were not repaired in time.
    /// - Another [`ClientError`] if the partition does not exist or no owner served the read.
    pub async fn read(
        &self,
        stream: &str,
        partition: u32,
        from: u64,
        bytes_max: usize,
        wait: Duration,
    ) -> Result<ReadOutcome, ClientError> {
        match self.fetch((stream, partition), from, Guarantee::Complete, bytes_max, wait).await? {
            Fetched::Batches(outcome) => Ok(outcome),
            Fetched::OtherEpoch(_) => Err(unexpected("a read answer")),
        }
    }

    #[inline(never)]
    pub(crate) fn fetch<'a>(
        &'a self,
        (stream, partition): (&'a str, u32),
        from: u64,
        guarantee: Guarantee,
        bytes_max: usize,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Fetched, ClientError>> {
        Box::pin(async move {
            let guarantee = if self.stale.is_some() { Guarantee::Stale } else { guarantee };
            let bytes_max = u32::try_from(bytes_max).unwrap_or(u32::MAX);
            let until = Instant::now() + wait;
            let make = |partition| {
                // A retry waits only for the remaining time.
                let left = until.saturating_duration_since(Instant::now());
                let wait_ms = u32::try_from(left.as_millis()).unwrap_or(u32::MAX);
                let request = ReadRequest { partition, from, bytes_max, wait_ms };
                Request::Read { request, guarantee }
            };
            let (answer, payload) = match self.ask_replica(stream, partition, make, wait).await? {
                (Response::Read(answer), payload) => (answer, payload),
                (Response::Bounds(bounds), _) => return Ok(Fetched::OtherEpoch(bounds)),
                _ => return Err(unexpected("a read answer")),
            };
            let outcome = ReadOutcome::decode(&answer, payload)?;
            let is_idle = outcome.batches.is_empty() && !wait.is_zero();
            if is_idle && outcome.metadata_age > OUT_OF_TOUCH_AFTER {
                // The lookup runs during the next long poll. The read after that goes to the owner
                // that was found.
                let nodes = self.nodes.clone();
                let stream = stream.to_owned();
                let epoch = nodes.owner(&stream, partition).map_or(0, |owner| owner.epoch);
                tokio::spawn(async move {
                    let is_newer = |known: &KnownStream| {
                        known.owner(partition).is_some_and(|it| it.epoch > epoch)
                    };
                    nodes.search(&stream, is_newer).await
                });
            }
            Ok(Fetched::Batches(outcome))
        })
    }

    /// Returns a partition's watermarks. The committed end covers every record that was
    /// acknowledged before the call.
    ///
    /// # Errors
    ///
    /// [`ClientError`] if the partition does not exist or no owner could confirm that in time.
    pub async fn watermarks(
        &self,
        stream: &str,
        partition: u32,
    ) -> Result<Watermarks, ClientError> {
        Ok(self.bounds(stream, partition).await?.watermarks)
    }

    /// Returns the watermarks of the last known owner, even if it cannot confirm that it still is
    /// the owner. Use them for a diagnosis, and never as the end of the log.
    ///
    /// # Errors
    ///
    /// [`ClientError`] if the partition does not exist or that node did not answer.
    pub async fn unconfirmed_watermarks(
        &self,
        stream: &str,
        partition: u32,
    ) -> Result<Watermarks, ClientError> {
        self.unconfirmed_watermarks_boxed(stream, partition).await
    }

    #[inline(never)]
    fn unconfirmed_watermarks_boxed<'a>(
        &'a self,
        stream: &'a str,
        partition: u32,
    ) -> BoxFuture<'a, Result<Watermarks, ClientError>> {
        Box::pin(async move {
            let make = |partition| Request::Bounds { partition, is_stale: true };
            Ok(bounds_of(self.ask(stream, partition, make, Duration::ZERO).await?.0)?.watermarks)
        })
    }

    /// Like [`watermarks`](Self::watermarks), with the log's epochs.
    #[inline(never)]
    #[doc(hidden)]
    pub fn bounds<'a>(
        &'a self,
        stream: &'a str,
        partition: u32,
    ) -> BoxFuture<'a, Result<Bounds, ClientError>> {
        Box::pin(async move {
            let is_stale = self.stale.is_some();
            let make = |partition| Request::Bounds { partition, is_stale };
            bounds_of(self.ask_replica(stream, partition, make, Duration::ZERO).await?.0)
        })
    }

    /// Returns the offset of the first record appended at or after `time_us`, or the committed end
    /// if there is no such record. The search ends at the first record of an open transaction.
    ///
    /// `time_us` is server append time in microseconds since the Unix epoch. Append times never
    /// decrease within a partition, so this is a binary search with one read per step.
    ///
    /// # Errors
    ///
    /// As for [`read`](Self::read).
    pub async fn offset_at(
        &self,
        stream: &str,
        partition: u32,
        time_us: u64,
    ) -> Result<u64, ClientError> {
        let watermarks = self.watermarks(stream, partition).await?;
        let mut start = watermarks.log_start;
        let mut end = watermarks.committed;
        while start < end {
            let middle = start + (end - start) / 2;
            let read = self.read(stream, partition, middle, 1, Duration::ZERO).await?;
            let Some(head) = read.batches.first().map(ReceivedBatch::head) else {
                end = middle;
                continue;
            };
            if head.append_time_us < time_us {
                start = head.base_offset + u64::from(head.records);
            } else {
                end = head.base_offset.max(start);
            }
        }
        Ok(start)
    }

    /// Looks up the owners of a stream's partitions and caches them.
    ///
    /// # Errors
    ///
    /// [`ClientError::UnknownStream`] if no node knows the stream, or the reason why no node could
    /// be reached.
    pub async fn owners(&self, stream: &str) -> Result<StreamOwners, ClientError> {
        find_stream(&self.nodes, stream).await?;
        let known = self.nodes.stream(stream);
        known.ok_or_else(|| ClientError::UnknownStream { stream: stream.to_owned() })
    }

    /// Returns a stream's partition count, from the cache if it is known.
    ///
    /// Returns `None` if no node can reach a voter, because only voters know the count. The
    /// partitions are still served.
    ///
    /// # Errors
    ///
    /// As for [`owners`](Self::owners).
    pub async fn partitions(&self, stream: &str) -> Result<Option<u32>, ClientError> {
        if self.nodes.partitions(stream) == 0 {
            find_stream(&self.nodes, stream).await?;
        }
        Ok(Some(self.nodes.partitions(stream)).filter(|partitions| *partitions > 0))
    }

    /// Returns whether a stream is a queue.
    ///
    /// # Errors
    ///
    /// As for [`owners`](Self::owners).
    pub async fn is_queue(&self, stream: &str) -> Result<bool, ClientError> {
        Ok(StreamRole::of(self.known_stream_id(stream).await?) == StreamRole::Queue)
    }

    /// Returns whether a stream was created or configured through Kafka's protocol. Kafka's clients
    /// then choose the partitions of its keys, and none of them agrees with [`partition_of`].
    ///
    /// The owner of `partition` answers, and any partition will do.
    ///
    /// # Errors
    ///
    /// [`ClientError::NodeTooOld`], or another [`ClientError`] if the owner did not answer in time
    /// or has not heard from a voter.
    pub async fn is_kafka_topic(&self, stream: &str, partition: u32) -> Result<bool, ClientError> {
        let call = ConsumerCall::IsKafkaTopic;
        match self.consume(stream, partition, &call, Duration::ZERO).await?.0 {
            ConsumerResponse::IsKafkaTopic(is_topic) => Ok(is_topic),
            _ => Err(unexpected("the kind of a stream")),
        }
    }

    /// Asks the node at `address` for the owners of a stream's partitions, without caching them.
    ///
    /// A node always reports the partitions that it owns itself. Without a majority, that is the
    /// only way to find a successor that has elected itself. The highest epoch is the newest.
    ///
    /// # Errors
    ///
    /// [`ClientError`]: the node did not answer, or knows no owner.
    pub async fn ask_owners_of(
        &self,
        address: &str,
        stream: &str,
    ) -> Result<StreamOwners, ClientError> {
        self.nodes.ask_owners(address, stream).await
    }

    /// Returns the uuid of a stream that this client has looked up.
    #[doc(hidden)]
    pub fn stream_id(&self, stream: &str) -> Option<u128> {
        self.nodes.stream_id(stream)
    }

    /// Returns the cached partition count of a stream, or 0 if there is none.
    #[doc(hidden)]
    pub fn known_partitions(&self, stream: &str) -> u32 {
        self.nodes.partitions(stream)
    }

    /// Returns the uuid of a stream, and looks it up if necessary.
    ///
    /// # Errors
    ///
    /// As for [`owners`](Self::owners).
    pub async fn known_stream_id(&self, stream: &str) -> Result<u128, ClientError> {
        match self.stream_id(stream) {
            Some(id) => Ok(id),
            None => Ok(self.owners(stream).await?.stream),
        }
    }

    /// Returns whether one lookup finds the stream. It does not wait for a new stream to appear.
    #[inline(never)]
    pub(crate) fn has_stream<'a>(&'a self, stream: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            self.stream_id(stream).is_some()
                || self
                    .nodes
                    .search(stream, |_known| true)
                    .await
                    .is_ok_and(|_| self.nodes.knows(stream))
        })
    }

    /// Looks up a stream's partitions. Without a voter, they end at the last one that is served.
    pub(crate) async fn partition_indexes(&self, stream: &str) -> Result<Vec<u32>, ClientError> {
        let known = match self.owners(stream).await {
            Err(
                error @ (ClientError::UnknownStream { .. } | ClientError::StreamReplaced { .. }),
            ) => return Err(error),
            // During a failover without voters, no node may know the stream.
            found => found.or_else(|error| self.nodes.stream(stream).ok_or(error))?,
        };
        Ok(match known.partitions {
            0 => known.owners.last().map_or_else(Vec::new, |last| (0..=last.index).collect()),
            count => (0..count).collect(),
        })
    }

    /// Makes a call on a queue or on consumer groups, with retries. `wait` is the time that the
    /// node may take for a long poll.
    pub(crate) async fn consume(
        &self,
        stream: &str,
        partition: u32,
        call: &ConsumerCall,
        wait: Duration,
    ) -> Result<(ConsumerResponse, Bytes), ClientError> {
        self.consume_from(Origin::default(), stream, partition, call, wait).await
    }

    /// Like [`consume`](Self::consume), for a call that may have a session or an order.
    #[inline(never)]
    pub(crate) fn consume_from<'a>(
        &'a self,
        origin: Origin,
        stream: &'a str,
        partition: u32,
        call: &'a ConsumerCall,
        wait: Duration,
    ) -> BoxFuture<'a, Result<(ConsumerResponse, Bytes), ClientError>> {
        Box::pin(async move {
            let make = |partition| {
                let request = || ConsumerRequest { partition, call: call.clone() };
                if let (Some(claim), ConsumerCall::Groups(call)) = (&self.claim, call) {
                    let claim = Claim::clone(claim);
                    let store = ParticipantCall::Store { claim, origin, call: call.clone() };
                    Request::Transaction(Box::new(TransactionRequest::Participant(
                        partition, store,
                    )))
                } else if origin == Origin::default() {
                    Request::Consumer(request())
                } else {
                    Request::ConsumerWithOrigin { origin, request: request() }
                }
            };
            match self.ask(stream, partition, make, wait).await? {
                (Response::Consumer(response), payload) => Ok((response, payload)),
                _ => Err(unexpected("the result of a consumer's call")),
            }
        })
    }

    /// The owners, unless this client reads from any replica.
    pub(crate) fn owners_to_read(&self) -> Option<&Arc<Nodes>> {
        self.stale.is_none().then_some(&self.nodes)
    }

    pub(crate) fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    fn append_request(
        &self,
        partition: PartitionId,
        batch: &RecordBatch,
        options: AppendOptions,
    ) -> Request {
        let request = AppendRequest {
            partition,
            records: batch.records(),
            payload_crc: batch.payload_crc(),
            durability: options.durability,
            expected_offset: options.expected_offset,
            client_time_us: options.client_time_us,
            producer: options.producer,
            is_first_try: options.is_first_try,
            encoding: batch.encoding().to_byte(),
        };
        match &self.claim {
            None => Request::Append(request),
            Some(claim) => {
                let claim = Claim::clone(claim);
                Request::Transaction(Box::new(TransactionRequest::Append { claim, request }))
            }
        }
    }

    pub(crate) fn call<'c>(
        &'c self,
        stream: &'c str,
        partition: u32,
        repeat: Repeat,
        wait: Duration,
        started: Instant,
    ) -> Call<'c> {
        Call {
            nodes: &self.nodes,
            stream,
            partition,
            repeat,
            wait,
            started,
            attempts: 0,
            failed_epoch: 0,
            refusals: 0,
            held: Duration::ZERO,
            owner_checked_at: None,
        }
    }

    /// Like [`ask`](Self::ask), but a client with stale reads first tries any replica.
    async fn ask_replica(
        &self,
        stream: &str,
        index: u32,
        make: impl Fn(PartitionId) -> Request,
        wait: Duration,
    ) -> Result<Answer, ClientError> {
        if let Some(replicas) = &self.stale {
            let key = PartitionId::new(Box::pin(self.known_stream_id(stream)).await?, index);
            match Box::pin(replicas.ask(&self.nodes, key, make(key), wait)).await {
                Some((Response::Failed(error), _)) => return Err(error.into()),
                Some(answer) => return Ok(answer),
                None => {}
            }
        }
        self.ask(stream, index, make, wait).await
    }

    /// Sends an idempotent request, with retries, and returns its response.
    async fn ask(
        &self,
        stream: &str,
        partition: u32,
        make: impl Fn(PartitionId) -> Request,
        wait: Duration,
    ) -> Result<Answer, ClientError> {
        self.ask_with(stream, partition, make, Bytes::new(), wait).await
    }

    /// Like [`ask`](Self::ask), for a request with a payload.
    pub(crate) async fn ask_with(
        &self,
        stream: &str,
        partition: u32,
        make: impl Fn(PartitionId) -> Request,
        payload: Bytes,
        wait: Duration,
    ) -> Result<Answer, ClientError> {
        let mut call = self.call(stream, partition, Repeat::Idempotent, wait, Instant::now());
        let mut obstacle = None;
        loop {
            let again = async {
                let submitted = call.send(&make, payload.clone()).await?;
                let sent = Instant::now();
                let last = match call.answer(submitted).await {
                    Ok((Response::Failed(error), _)) => ClientError::Data(error),
                    Ok(answer) => return Ok(Some(answer)),
                    Err(error) => error,
                };
                let is_unavailable =
                    matches!(last, ClientError::Data(DataError::Unavailable { .. }));
                if is_unavailable && wait.is_zero() {
                    call.held = sent.elapsed();
                }
                if matches!(
                    last,
                    ClientError::Data(
                        DataError::Corrupt { .. } | DataError::TransactionUnfinished { .. }
                    )
                ) {
                    obstacle = Some(last.clone());
                }
                call.recover(last).await.map(|()| None)
            };
            let outcome: Result<Option<Answer>, ClientError> = again.await;
            match outcome {
                Ok(None) => {}
                Ok(Some(answer)) => return Ok(answer),
                // The node's report is more informative than a timeout while waiting for a repair,
                // or for a transaction's end.
                Err(ClientError::NotServed { .. } | ClientError::Unknown { .. })
                    if obstacle.is_some() =>
                {
                    return Err(obstacle.expect("checked by the match guard"));
                }
                Err(error) => return Err(error),
            }
        }
    }
}

impl ReadOutcome {
    pub(crate) fn decode(answer: &ReadAnswer, payload: Bytes) -> Result<ReadOutcome, WireError> {
        let batches = ReceivedBatch::cut(&answer.batches, &answer.formats, payload)?;
        let left_out = answer.batches.get(batches.len());
        Ok(ReadOutcome {
            batches,
            next_offset: left_out.map_or(answer.next_offset, |head| head.base_offset),
            watermarks: answer.watermarks,
            metadata_age: Duration::from_millis(answer.metadata_age_ms),
        })
    }
}

impl PendingAppend {
    /// Waits for the acknowledgement, retrying as [`DataClient::append`] does.
    ///
    /// # Errors
    ///
    /// As for [`DataClient::append`].
    pub async fn acknowledged(mut self) -> Result<Appended, ClientError> {
        match self.answer().await {
            Ok(appended) => Ok(appended),
            Err(error) => self.retry(error).await,
        }
    }

    /// Waits for the answer to the first attempt. This is cancel safe.
    pub(crate) async fn answer(&mut self) -> Result<Appended, ClientError> {
        let stream = &self.stream;
        let repeat = self.options.repeat();
        let call = self.client.call(stream, self.partition, repeat, Duration::ZERO, self.started);
        acknowledgement(call.wait_for(&mut self.submitted).await)
    }

    /// Returns the error for an attempt whose outcome is unknown.
    pub(crate) fn unknown(&self) -> ClientError {
        self.submitted.unknown()
    }

    #[inline(never)]
    fn retry(self, mut last: ClientError) -> BoxFuture<'static, Result<Appended, ClientError>> {
        Box::pin(async move {
            let mut unknown = self.unknown();
            drop(self.submitted);
            let PendingAppend { client, stream, partition, batch, options, .. } = self;
            let call =
                client.call(&stream, partition, options.repeat(), Duration::ZERO, self.started);
            let mut call = Call { failed_epoch: self.failed_epoch, ..call };
            // Once an attempt may have succeeded, a later refusal does not prove that the batch is
            // absent.
            let mut unknown_outcome = self.unknown;
            loop {
                if retry::may_have_executed(&last) {
                    unknown_outcome = Some(unknown);
                }
                // A batch that may already be in the log is no longer a first try.
                let is_first_try = options.is_first_try && unknown_outcome.is_none();
                let options = AppendOptions { is_first_try, ..options };
                let again = async {
                    call.recover(last).await?;
                    let make = |key| client.append_request(key, &batch, options);
                    call.send(make, batch.shared_payload().clone()).await
                };
                let submitted = match again.await {
                    Ok(submitted) => submitted,
                    Err(ClientError::Data(error @ DataError::AlreadyAppended { .. })) => {
                        return Err(error.into());
                    }
                    Err(error) if retry::may_have_executed(&error) => return Err(error),
                    Err(error) => return Err(unknown_outcome.unwrap_or(error)),
                };
                unknown = submitted.unknown();
                last = match acknowledgement(call.answer(submitted).await) {
                    Ok(appended) => return Ok(appended),
                    Err(error) => error,
                };
            }
        })
    }
}

fn acknowledgement(answer: Result<Answer, ClientError>) -> Result<Appended, ClientError> {
    match answer?.0 {
        Response::Appended(appended) => Ok(appended),
        Response::Failed(error) => Err(error.into()),
        _ => Err(unexpected("an acknowledgement")),
    }
}

pub(crate) fn bounds_of(response: Response) -> Result<Bounds, ClientError> {
    match response {
        Response::Bounds(bounds) => Ok(bounds),
        _ => Err(unexpected("watermarks")),
    }
}

pub(crate) fn unexpected(expected: &'static str) -> ClientError {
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
