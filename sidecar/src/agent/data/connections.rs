//! The connection limits and counters of the data port. A connection that is waiting for a response
//! is never evicted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use palisade_engine::io::runtime::Runtime;
use palisade_sidecar_metadata::net::connection_limit::{ConnectionLimit, Evictable, Slot};
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use tokio::sync::Notify;

/// The most client connections of one data port. A low limit on open files reduces this number.
pub(crate) const CONNECTIONS_MAX: usize = 4_096;
/// The most connections that have not identified themselves as a client or a node yet.
const HANDSHAKES_MAX: usize = 1_024;
/// At the limit, one in this many handshakes is evicted at once. Each eviction scans all of them,
/// so single evictions would keep the shard busy during a flood, and clients in the backlog.
const HANDSHAKES_PER_EVICTED: usize = 32;
/// How long a new connection waits for an evicted one to close.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(250);

/// The connections of one data port.
#[derive(Debug)]
pub(crate) struct DataConnections {
    handshakes: ConnectionLimit<Admitted>,
    clients: ConnectionLimit<Admitted>,
    /// Rises as requests arrive, and so orders the connections by their last activity.
    activity: AtomicU64,
    evicted: AtomicU64,
    refused: AtomicU64,
    read_bytes: AtomicU64,
    forwarded: AtomicU64,
}

/// Which limit a connection counts against.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    /// The connection has not sent its first frame yet.
    Handshake,
    Client,
}

/// A connection that holds a slot.
#[derive(Debug)]
pub(crate) struct Admitted {
    last_activity: AtomicU64,
    /// Whether a request is in flight.
    is_busy: AtomicBool,
    eviction: Notify,
    is_evicted: AtomicBool,
    _slot: Slot,
}

impl DataConnections {
    pub(crate) fn new(descriptors: Descriptors) -> DataConnections {
        let connections = DataConnections {
            handshakes: ConnectionLimit::new(descriptors.for_handshakes(HANDSHAKES_MAX)),
            clients: ConnectionLimit::new(CONNECTIONS_MAX),
            activity: AtomicU64::new(0),
            evicted: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            read_bytes: AtomicU64::new(0),
            forwarded: AtomicU64::new(0),
        };
        connections.limit_clients(descriptors.for_clients(0, CONNECTIONS_MAX));
        connections
    }

    /// Finds a slot for a connection, if necessary by evicting an idle one. Returns `None` if every
    /// connection is waiting for a response.
    pub(crate) async fn admit(&self, stage: Stage, runtime: &dyn Runtime) -> Option<Arc<Admitted>> {
        let (limit, to_evict) = match stage {
            Stage::Handshake => {
                (&self.handshakes, self.handshakes_max().div_ceil(HANDSHAKES_PER_EVICTED))
            }
            Stage::Client => (&self.clients, 1),
        };
        let slot = match limit.try_acquire() {
            Some(slot) => Some(slot),
            None => self.replace_idle(limit, to_evict, runtime).await,
        };
        let Some(slot) = slot else {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return None;
        };
        let connection = Arc::new(Admitted {
            last_activity: AtomicU64::new(0),
            is_busy: AtomicBool::new(false),
            eviction: Notify::new(),
            is_evicted: AtomicBool::new(false),
            _slot: slot,
        });
        // A new connection is the last one to be evicted.
        self.touch(&connection);
        limit.track(&connection);
        Some(connection)
    }

    async fn replace_idle(
        &self,
        limit: &ConnectionLimit<Admitted>,
        to_evict: usize,
        runtime: &dyn Runtime,
    ) -> Option<Slot> {
        let evicted = limit.evict(to_evict);
        if evicted == 0 {
            return None;
        }
        let slot = tokio::select! {
            slot = limit.acquire() => slot,
            () = runtime.sleep(EVICTION_TIMEOUT) => return None,
        };
        self.count_evicted(evicted);
        Some(slot)
    }

    /// Records that a connection has sent a request.
    pub(crate) fn touch(&self, connection: &Admitted) {
        let now = self.activity.fetch_add(1, Ordering::Relaxed);
        connection.last_activity.store(now, Ordering::Relaxed);
    }

    /// Changes the limit on clients, and evicts idle clients above it.
    pub(crate) fn limit_clients(&self, clients_max: usize) {
        self.count_evicted(self.clients.set_limit(clients_max));
    }

    /// Evicts the longest idle client, to free a file descriptor.
    pub(crate) fn evict_client(&self) {
        self.count_evicted(self.clients.evict(1));
    }

    /// Waits until every client connection has closed.
    pub(crate) async fn clients_closed(&self) {
        self.clients.all_closed().await;
    }

    pub(crate) fn clients(&self) -> usize {
        self.clients.in_use()
    }

    pub(crate) fn clients_max(&self) -> usize {
        self.clients.limit()
    }

    pub(crate) fn handshakes_max(&self) -> usize {
        self.handshakes.limit()
    }

    pub(crate) fn evicted(&self) -> u64 {
        self.evicted.load(Ordering::Relaxed)
    }

    pub(crate) fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Counts batch bytes that are sent to a client.
    pub(crate) fn count_read(&self, bytes: usize) {
        self.read_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn read_bytes(&self) -> u64 {
        self.read_bytes.load(Ordering::Relaxed)
    }

    /// Counts a request that has reached another shard than its partition's.
    pub(crate) fn count_forwarded(&self) {
        self.forwarded.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn forwarded(&self) -> u64 {
        self.forwarded.load(Ordering::Relaxed)
    }

    fn count_evicted(&self, connections: usize) {
        self.evicted.fetch_add(connections as u64, Ordering::Relaxed);
    }
}

impl Admitted {
    pub(crate) fn set_busy(&self, is_busy: bool) {
        self.is_busy.store(is_busy, Ordering::Relaxed);
    }

    fn is_idle(&self) -> bool {
        !self.is_busy.load(Ordering::Relaxed)
    }

    /// Resolves when the connection must close. A request that arrives first cancels the eviction.
    pub(crate) async fn evicted(&self) {
        loop {
            self.eviction.notified().await;
            if self.is_idle() {
                return;
            }
            self.is_evicted.store(false, Ordering::Relaxed);
        }
    }
}

impl Evictable for Admitted {
    type Time = u64;

    fn idle_since(&self) -> Option<u64> {
        let is_candidate = self.is_idle() && !self.is_evicted.load(Ordering::Relaxed);
        is_candidate.then(|| self.last_activity.load(Ordering::Relaxed))
    }

    fn evict(&self) {
        self.is_evicted.store(true, Ordering::Relaxed);
        self.eviction.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_io::simulated::SimulatedRuntime;

    use super::*;

    fn with_capacity(clients: usize) -> DataConnections {
        let clients = ConnectionLimit::new(clients);
        DataConnections { clients, ..DataConnections::new(Descriptors::of_process()) }
    }

    #[test]
    fn lower_limit_evicts_the_longest_idle_clients() {
        let runtime = SimulatedRuntime::new(1);
        let port = with_capacity(8);
        runtime.block_on(async {
            let mut open = Vec::new();
            for _ in 0..4 {
                open.push(port.admit(Stage::Client, &runtime).await.unwrap());
            }
            port.touch(&open[0]);

            port.limit_clients(2);

            let evicted: Vec<_> =
                open.iter().map(|it| it.is_evicted.load(Ordering::Relaxed)).collect();
            assert_eq!(evicted, [false, true, true, false]);
            assert!(port.admit(Stage::Client, &runtime).await.is_some());
            assert_eq!(port.evicted(), 3);
        });
    }

    #[test]
    fn one_scan_makes_room_for_several_handshakes() {
        let handshakes = ConnectionLimit::new(3 * HANDSHAKES_PER_EVICTED);
        let runtime = SimulatedRuntime::new(1);
        let port = DataConnections { handshakes, ..with_capacity(1) };
        runtime.block_on(async {
            let mut open = Vec::new();
            for _ in 0..port.handshakes_max() {
                open.push(port.admit(Stage::Handshake, &runtime).await.unwrap());
            }
            let closing = async {
                open[0].evicted().await;
                open.retain(|it| !it.is_evicted.load(Ordering::Relaxed));
            };

            let (new, ()) = tokio::join!(port.admit(Stage::Handshake, &runtime), closing);

            assert!(new.is_some());
            assert_eq!((port.evicted(), open[0].idle_since()), (3, Some(3)));
        });
    }

    #[test]
    fn longest_idle_client_is_evicted_and_a_waiting_one_stays() {
        let runtime = SimulatedRuntime::new(1);
        let port = with_capacity(3);
        runtime.block_on(async {
            let busy_client = port.admit(Stage::Client, &runtime).await.unwrap();
            let idle_client = port.admit(Stage::Client, &runtime).await.unwrap();
            let active_client = port.admit(Stage::Client, &runtime).await.unwrap();
            busy_client.set_busy(true);
            port.touch(&active_client);
            let closing = async {
                idle_client.evicted().await;
                drop(idle_client);
            };

            let (new_client, ()) = tokio::join!(port.admit(Stage::Client, &runtime), closing);

            let new_client = new_client.unwrap();
            // Now every client is waiting for a response.
            active_client.set_busy(true);
            new_client.set_busy(true);
            assert!(port.admit(Stage::Client, &runtime).await.is_none());
            drop((busy_client, active_client, new_client));
            assert!(port.admit(Stage::Client, &runtime).await.is_some());
            assert_eq!((port.evicted(), port.refused()), (1, 1));
        });
    }
}
