//! What a client has of the cluster's nodes: connections to them, and what they said of owners.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::timeout;

use super::config::DataClientConfig;
use super::connection::{Connection, Limits};
use super::error::ClientError;
use super::node_list::NodeList;
use super::owners::{KnownStream, STREAMS_MAX};
use super::shared_attempt::SharedAttempt;
use crate::wire::WireError;
use crate::wire::data::{DataError, Request, Response};
use crate::wire::hello::Hello;
use crate::wire::session::{PartitionKey, StreamOwners};

/// Addresses that are learned from owners; beyond them learning starts over.
const ADDRESSES_MAX: usize = 10_000;
/// A node that has not said for so long who owns what is not waited for alone: the next one is asked too.
const ASK_NEXT_AFTER: Duration = Duration::from_millis(100);
/// The longest rest between two searches for the owners of a stream. Nodes need the time to change them: the answer about a
/// stream of ten thousand partitions is long.
const SEARCH_REST_MAX: Duration = Duration::from_millis(50);
/// How many nodes are asked at a time.
const ASKED_AT_A_TIME: usize = 8;
/// Connections to one node for reads that wait for records, beside the one for all else.
const READ_LANES_MAX: u32 = 256;

/// A connection, or the attempt to make one.
type Connecting = SharedAttempt<Arc<Connection>>;

/// The nodes of one client and all its clones.
#[derive(Debug)]
pub(super) struct Nodes {
    pub(super) config: DataClientConfig,
    pub(super) listed: NodeList,
    known: Mutex<Known>,
    /// By address and lane.
    connections: Mutex<HashMap<(String, u32), Arc<Connecting>>>,
    searches: Mutex<HashMap<String, Arc<SharedAttempt<Searched>>>>,
    /// Told of each answer about owners.
    news: Notify,
}

#[derive(Debug, Default)]
struct Known {
    streams: HashMap<String, KnownStream>,
    /// Where owners are or were, beside the configured addresses.
    addresses: BTreeSet<String>,
}

/// The owner of one partition, as far as is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KnownOwner {
    pub(super) key: PartitionKey,
    pub(super) epoch: u64,
    pub(super) address: String,
}

/// How a search for owners ended; what was said is kept.
#[derive(Clone, Copy, Debug)]
pub(super) struct Searched {
    /// Whether the metadata majority stands behind an answer.
    pub(super) is_from_metadata: bool,
}

impl Nodes {
    pub(super) fn new(config: DataClientConfig) -> Nodes {
        Nodes {
            config,
            listed: NodeList::default(),
            known: Mutex::default(),
            connections: Mutex::default(),
            searches: Mutex::default(),
            news: Notify::new(),
        }
    }

    /// Everything known of a stream.
    pub(super) fn stream(&self, stream: &str) -> Option<StreamOwners> {
        lock(&self.known).streams.get(stream).map(KnownStream::owners)
    }

    /// Whether a node has ever answered about a stream.
    pub(super) fn knows(&self, stream: &str) -> bool {
        lock(&self.known).streams.contains_key(stream)
    }

    /// How many partitions a stream has; 0 if that is not known.
    pub(super) fn partitions(&self, stream: &str) -> u32 {
        lock(&self.known).streams.get(stream).map_or(0, |known| known.partitions)
    }

    /// Whether the stream that is known by a name was deleted and another one has the name.
    pub(super) fn is_replaced(&self, stream: &str) -> bool {
        lock(&self.known).streams.get(stream).is_some_and(|known| known.is_replaced)
    }

    /// The owner of a partition.
    pub(super) fn owner(&self, stream: &str, partition: u32) -> Option<KnownOwner> {
        let known = lock(&self.known);
        let known = known.streams.get(stream)?;
        let owner = known.owner(partition)?;
        let key = PartitionKey { stream: known.stream, index: partition };
        Some(KnownOwner { key, epoch: owner.epoch, address: owner.address.clone() })
    }

    /// Waits until a search, whoever made it, has found a newer owner than that of `epoch`.
    pub(super) async fn newer_owner(&self, stream: &str, partition: u32, epoch: u64) {
        loop {
            let news = self.news.notified();
            if self.owner(stream, partition).is_some_and(|owner| owner.epoch > epoch) {
                return;
            }
            news.await;
        }
    }

    /// The connection to a node for everything that is answered at once.
    pub(super) async fn connection(&self, address: &str) -> Result<Arc<Connection>, ClientError> {
        self.lane(address, 0).await
    }

    /// A connection on which a read may wait for records. They have some of their own: a node answers only so many at
    /// a time on one, and a client may follow thousands of partitions.
    pub(super) async fn connection_to_wait(
        &self,
        address: &str,
    ) -> Result<(Arc<Connection>, Option<OwnedSemaphorePermit>), ClientError> {
        for lane in 1..READ_LANES_MAX {
            let connection = self.lane(address, lane).await?;
            if let Some(place) = connection.place_to_wait() {
                return Ok((connection, Some(place)));
            }
        }
        // The node says itself that it is busy.
        Ok((self.lane(address, READ_LANES_MAX).await?, None))
    }

    async fn lane(&self, address: &str, lane: u32) -> Result<Arc<Connection>, ClientError> {
        let shared = lock(&self.connections).entry((address.to_owned(), lane)).or_default().clone();
        let config = &self.config;
        let opening = async {
            let limits = Limits {
                requests_max: config.in_flight_max,
                bytes_max: config.in_flight_bytes_max,
            };
            let hello = Hello::of_client(&config.name, config.cluster);
            // A client that only follows partitions may have no connection but its first for
            // waiting.
            let listed = (lane <= 1).then(|| self.listed.clone());
            Connection::open(address, hello, limits, config.connect_wait, listed)
                .await
                .map(Arc::new)
        };
        shared.join(Duration::ZERO, |connection| connection.is_open(), opening).await
    }

    /// Asks nodes who owns the partitions of a stream, until one answers from the metadata, `is_enough` is known, or
    /// all have been asked. One search a stream is made at a time; whoever comes meanwhile waits for it.
    pub(super) async fn search(
        &self,
        stream: &str,
        is_enough: impl Fn(&KnownStream) -> bool,
    ) -> Result<Searched, ClientError> {
        let shared = {
            let mut searches = lock(&self.searches);
            if searches.len() >= STREAMS_MAX && !searches.contains_key(stream) {
                // Searches under way go on; the next of the same stream just does not wait for them.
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
        shared.join(SEARCH_REST_MAX, |_earlier| false, searching).await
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
            if asking.len() < ASKED_AT_A_TIME
                && let Some(address) = addresses.next()
            {
                asking.push(async move { self.ask_owners(&address, stream).await });
            }
            // Once somebody has answered, those who are silent are waited for half as long.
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
                    // That nobody knows the stream says more than that others cannot be reached.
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

    /// Asks the node at `address` who owns the partitions of a stream. Nothing is kept.
    pub(super) async fn ask_owners(
        &self,
        address: &str,
        stream: &str,
    ) -> Result<StreamOwners, ClientError> {
        let connection = self.connection(address).await?;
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
    }

    /// Keeps an answer; tells whether enough is known now.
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
            // A cache that is full starts over: asking again is cheap and rare.
            *known = Known::default();
        }
        for owner in &answer.owners {
            if !known.addresses.contains(&owner.address) {
                known.addresses.insert(owner.address.clone());
            }
        }
        let known = known.streams.entry(stream.to_owned()).or_default();
        known.merge(answer);
        self.news.notify_waiters();
        is_enough(known)
    }

    /// The addresses that the admin API listed last, then the configured ones, then those of owners
    /// and those that nodes told.
    fn addresses(&self) -> Vec<String> {
        let (listed, told) = (self.listed.addresses(), self.listed.told());
        let known = lock(&self.known);
        let all = listed.iter().chain(&self.config.nodes).chain(&known.addresses).chain(&told);
        let mut seen = BTreeSet::new();
        all.filter(|address| seen.insert(*address)).cloned().collect()
    }
}

/// The connection ended before anything was sent on it.
pub(super) fn closed() -> ClientError {
    ClientError::Unreachable { last: Arc::new(WireError::Closed) }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each critical section leaves its value whole at every step, so a panic elsewhere harms nothing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
