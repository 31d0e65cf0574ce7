//! A client's connections to the cluster's nodes, and its cache of owners.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_engine::id::PartitionId;
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::security::Credentials;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::data::{DataError, Request, Response};
use palisade_sidecar_metadata::wire::hello::Hello;
use palisade_sidecar_metadata::wire::session::StreamOwners;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::timeout;

use crate::config::DataClientConfig;
use crate::connection::{Connection, Limits};
use crate::error::ClientError;
use crate::node_list::NodeList;
use crate::owners::{KnownStream, STREAMS_MAX};
use crate::shared_attempt::SharedAttempt;

/// The maximum number of addresses learned from owners. The cache is cleared at this limit.
const ADDRESSES_MAX: usize = 10_000;
/// If a node has not answered an owner lookup after this long, the next node is asked as well.
const ASK_NEXT_AFTER: Duration = Duration::from_millis(100);
/// The longest pause between two owner lookups for one stream, per `PARTITIONS_PER_PAUSE`. The
/// answer lists every partition, and the nodes need their time for the fail-over itself.
const SEARCH_PAUSE_MAX: Duration = Duration::from_millis(50);
const PARTITIONS_PER_PAUSE: u32 = 10_000;
/// The maximum number of nodes that one lookup queries concurrently.
const CONCURRENT_QUERIES_MAX: usize = 8;
/// The maximum number of long-poll connections to one shard. All other requests share one more.
const LONG_POLL_CONNECTIONS_MAX: u32 = 256;

/// A connection, or the attempt to make one.
type Connecting = SharedAttempt<Arc<Connection>>;

/// The state that a client and its clones share.
#[derive(Debug)]
pub(crate) struct Nodes {
    pub(crate) config: DataClientConfig,
    credentials: Credentials,
    pub(crate) listed: NodeList,
    known: Mutex<Known>,
    /// Keyed by address.
    connections: Mutex<HashMap<String, NodeConnections>>,
    searches: Mutex<HashMap<String, Arc<SharedAttempt<Searched>>>>,
    /// Notified after each answer about owners.
    owners_changed: Notify,
}

/// The connections to one node.
#[derive(Debug, Default)]
struct NodeConnections {
    /// The number of shards that the newest connection has reported, or 0.
    shards: u32,
    /// Keyed by shard and connection number.
    by_number: BTreeMap<(u32, u32), Arc<Connecting>>,
}

#[derive(Debug, Default)]
struct Known {
    streams: HashMap<String, KnownStream>,
    /// The addresses of current and former owners.
    addresses: BTreeSet<String>,
}

/// The last known owner of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KnownOwner {
    pub(crate) key: PartitionId,
    pub(crate) epoch: u64,
    pub(crate) address: String,
}

/// The result of an owner lookup. The owners themselves go into the cache.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Searched {
    /// Whether an answer came from the metadata rather than from a node's own state.
    pub(crate) is_from_metadata: bool,
}

impl Nodes {
    pub(crate) fn new(config: DataClientConfig, credentials: Credentials) -> Nodes {
        Nodes {
            config,
            credentials,
            listed: NodeList::default(),
            known: Mutex::default(),
            connections: Mutex::default(),
            searches: Mutex::default(),
            owners_changed: Notify::new(),
        }
    }

    /// Returns the cached owners of a stream.
    pub(crate) fn stream(&self, stream: &str) -> Option<StreamOwners> {
        lock(&self.known).streams.get(stream).map(KnownStream::owners)
    }

    /// Returns whether a node has ever answered about a stream.
    pub(crate) fn knows(&self, stream: &str) -> bool {
        lock(&self.known).streams.contains_key(stream)
    }

    pub(crate) fn stream_id(&self, stream: &str) -> Option<u128> {
        lock(&self.known).streams.get(stream).map(|known| known.stream).filter(|id| *id != 0)
    }

    /// Returns a stream's partition count, or 0 if it is unknown.
    pub(crate) fn partitions(&self, stream: &str) -> u32 {
        lock(&self.known).streams.get(stream).map_or(0, |known| known.partitions)
    }

    /// Returns whether the cached stream was deleted and its name reused.
    pub(crate) fn is_replaced(&self, stream: &str) -> bool {
        lock(&self.known).streams.get(stream).is_some_and(|known| known.is_replaced)
    }

    /// Returns the cached owner of a partition.
    pub(crate) fn owner(&self, stream: &str, partition: u32) -> Option<KnownOwner> {
        let known = lock(&self.known);
        let known = known.streams.get(stream)?;
        let owner = known.owner(partition)?;
        let key = PartitionId::new(known.stream, partition);
        Some(KnownOwner { key, epoch: owner.epoch, address: owner.address.clone() })
    }

    /// Waits until any call's lookup finds an owner with an epoch above `epoch`.
    pub(crate) async fn newer_owner(&self, stream: &str, partition: u32, epoch: u64) {
        loop {
            let owners_changed = self.owners_changed.notified();
            if self.owner(stream, partition).is_some_and(|owner| owner.epoch > epoch) {
                return;
            }
            owners_changed.await;
        }
    }

    /// Returns the connection for all requests about a partition except long polls.
    pub(crate) async fn connection(
        &self,
        address: &str,
        key: PartitionId,
    ) -> Result<Arc<Connection>, ClientError> {
        self.numbered_connection(address, key, 0).await
    }

    /// Returns a connection and a slot for a long poll. Long polls have their own connections,
    /// because a node limits them per connection and a client may tail thousands of partitions.
    pub(crate) async fn long_poll_connection(
        &self,
        address: &str,
        key: PartitionId,
    ) -> Result<(Arc<Connection>, Option<OwnedSemaphorePermit>), ClientError> {
        for connection_number in 1..LONG_POLL_CONNECTIONS_MAX {
            let connection = self.numbered_connection(address, key, connection_number).await?;
            if let Some(slot) = connection.long_poll_slot() {
                return Ok((connection, Some(slot)));
            }
        }
        // Every slot is taken, so leave it to the node to answer `Busy`.
        Ok((self.numbered_connection(address, key, LONG_POLL_CONNECTIONS_MAX).await?, None))
    }

    /// Returns a connection to the shard that runs the partition.
    async fn numbered_connection(
        &self,
        address: &str,
        key: PartitionId,
        connection_number: u32,
    ) -> Result<Arc<Connection>, ClientError> {
        let (shard, shared) = self.connecting(address, key, connection_number);
        if let Some(connection) = shared.current(|connection| connection.is_open()) {
            return Ok(connection);
        }
        let connection = self.open(&shared, (address, shard), connection_number).await?;
        lock(&self.connections).entry(address.to_owned()).or_default().shards = connection.shards();
        match self.connecting(address, key, connection_number) {
            (right, _) if right == shard => Ok(connection),
            (right, shared) => self.open(&shared, (address, right), connection_number).await,
        }
    }

    fn connecting(
        &self,
        address: &str,
        key: PartitionId,
        connection_number: u32,
    ) -> (u32, Arc<Connecting>) {
        let mut connections = lock(&self.connections);
        let node = match connections.get_mut(address) {
            Some(node) => node,
            None => connections.entry(address.to_owned()).or_default(),
        };
        let shard = palisade_engine::shard_of(&key, node.shards.max(1) as usize).0;
        let shard = u32::try_from(shard).expect("below the number of shards");
        (shard, node.by_number.entry((shard, connection_number)).or_default().clone())
    }

    /// Opens a connection that no other call uses.
    pub(crate) async fn own_connection(
        &self,
        address: &str,
    ) -> Result<Arc<Connection>, ClientError> {
        self.open(&Connecting::default(), (address, 0), u32::MAX).await
    }

    #[inline(never)]
    fn open<'a>(
        &'a self,
        shared: &'a Connecting,
        shard: (&'a str, u32),
        connection_number: u32,
    ) -> BoxFuture<'a, Result<Arc<Connection>, ClientError>> {
        Box::pin(async move {
            let config = &self.config;
            let opening = async {
                let limits = Limits {
                    requests_max: config.in_flight_max,
                    bytes_max: config.in_flight_bytes_max,
                };
                let hello = Hello::of_client(&config.name, config.cluster);
                // A client that only tails partitions may have no connection except its first
                // long-poll connection.
                let listed = (connection_number <= 1).then(|| self.listed.clone());
                Connection::open(
                    shard,
                    (hello, &self.credentials),
                    limits,
                    config.connect_wait,
                    listed,
                )
                .await
                .map(Arc::new)
            };
            shared.join(Duration::ZERO, |connection| connection.is_open(), opening).await
        })
    }

    /// Queries nodes for a stream's owners until one answers from the metadata, `is_enough` holds,
    /// or every node has been asked. Concurrent callers share one lookup per stream.
    pub(crate) async fn search(
        &self,
        stream: &str,
        is_enough: impl Fn(&KnownStream) -> bool,
    ) -> Result<Searched, ClientError> {
        let shared = {
            let mut searches = lock(&self.searches);
            if searches.len() >= STREAMS_MAX && !searches.contains_key(stream) {
                // Running lookups continue. The next lookup of the same stream just cannot share
                // them.
                searches.clear();
            }
            searches.entry(stream.to_owned()).or_default().clone()
        };
        let searching = async {
            let searched = self.ask_in_turn(stream, is_enough).await;
            if !matches!(searched, Ok(Searched { is_from_metadata: true })) {
                self.listed.refresh(self.config.connect_wait);
            }
            searched
        };
        let pauses = self.partitions(stream).div_ceil(PARTITIONS_PER_PAUSE).clamp(1, 10);
        shared.join(SEARCH_PAUSE_MAX * pauses, |_earlier| false, searching).await
    }

    async fn ask_in_turn(
        &self,
        stream: &str,
        is_enough: impl Fn(&KnownStream) -> bool,
    ) -> Result<Searched, ClientError> {
        let unknown = || ClientError::UnknownStream { stream: stream.to_owned() };
        let mut addresses = self.addresses().into_iter().peekable();
        let mut asking = FuturesUnordered::new();
        let mut is_answered = false;
        let mut last = None;
        loop {
            if asking.len() < CONCURRENT_QUERIES_MAX
                && let Some(address) = addresses.next()
            {
                asking.push(async move { self.ask_owners(&address, stream).await });
            }
            // Once one node has answered, wait less long for the silent ones.
            let pause = match (addresses.peek().is_some(), is_answered) {
                (true, _) => ASK_NEXT_AFTER,
                (false, true) => self.config.connect_wait / 2,
                (false, false) => self.config.connect_wait * 2,
            };
            match timeout(pause, asking.next()).await {
                Ok(Some(Ok(answer))) => {
                    let is_from_metadata = answer.at.index > 0;
                    is_answered = true;
                    if self.remember(stream, answer, &is_enough) || is_from_metadata {
                        return Ok(Searched { is_from_metadata });
                    }
                }
                Ok(Some(Err(error))) => {
                    // An unknown stream is more informative than another node being unreachable.
                    if !matches!(last, Some(ClientError::UnknownStream { .. })) {
                        last = Some(error);
                    }
                }
                Ok(None) | Err(_) if addresses.peek().is_some() => {}
                Ok(None) | Err(_) if is_answered => {
                    return Ok(Searched { is_from_metadata: false });
                }
                Ok(None) => return Err(last.unwrap_or_else(unknown)),
                Err(_elapsed) => {}
            }
        }
    }

    /// Asks the node at `address` for the owners of a stream's partitions, without caching them.
    #[inline(never)]
    pub(crate) fn ask_owners<'a>(
        &'a self,
        address: &'a str,
        stream: &'a str,
    ) -> BoxFuture<'a, Result<StreamOwners, ClientError>> {
        Box::pin(async move {
            // This key belongs to the first shard.
            let connection = self.connection(address, PartitionId::new(0, 0)).await?;
            let request = Request::Owners { stream: stream.to_owned() };
            let submitted = connection.submit(&request, Bytes::new(), None).await;
            let mut submitted = submitted.ok_or_else(closed)?;
            match timeout(self.config.connect_wait, submitted.answer()).await {
                Ok(Ok((Response::Owners(owners), _))) => Ok(owners),
                Ok(Ok((Response::Failed(DataError::UnknownStream { .. }), _))) => {
                    Err(ClientError::UnknownStream { stream: stream.to_owned() })
                }
                Ok(Ok((Response::Failed(error), _))) => Err(error.into()),
                Ok(Ok(_)) => Err(WireError::Unexpected { expected: "owners" }.into()),
                Ok(Err(error)) => Err(error),
                Err(_elapsed) => Err(submitted.unknown()),
            }
        })
    }

    /// Caches an answer and returns whether `is_enough` now holds.
    fn remember(
        &self,
        stream: &str,
        answer: StreamOwners,
        is_enough: impl Fn(&KnownStream) -> bool,
    ) -> bool {
        let mut known = lock(&self.known);
        if known.streams.len() >= STREAMS_MAX && !known.streams.contains_key(stream)
            || known.addresses.len() >= ADDRESSES_MAX
        {
            // Clear a full cache. That is rare, and looking the owners up again is cheap.
            *known = Known::default();
        }
        for owner in &answer.owners {
            if !known.addresses.contains(&owner.address) {
                known.addresses.insert(owner.address.clone());
            }
        }
        let known = known.streams.entry(stream.to_owned()).or_default();
        known.merge(answer);
        self.owners_changed.notify_waiters();
        is_enough(known)
    }

    /// Returns the addresses to query, in order: those from the admin API, the configured ones,
    /// those of owners, and those that nodes advertised.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let listed = self.listed.addresses();
        let advertised = self.listed.advertised();
        let known = lock(&self.known);
        let all =
            listed.iter().chain(&self.config.nodes).chain(&known.addresses).chain(&advertised);
        let mut seen = BTreeSet::new();
        all.filter(|address| seen.insert(*address)).cloned().collect()
    }
}

/// Returns the error for a connection that closed before the request was sent.
pub(crate) fn closed() -> ClientError {
    ClientError::Unreachable { last: Arc::new(WireError::Closed) }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The value is consistent at every step of a critical section, so poisoning is harmless.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
