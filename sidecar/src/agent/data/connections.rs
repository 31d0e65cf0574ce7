//! The connection limits and counters of the data port.

use std::sync::atomic::{AtomicU64, Ordering};

use palisade_sidecar_metadata::net::connection_limit::ConnectionLimit;
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use palisade_sidecar_metadata::net::ports::Ports;

/// The most client connections of one data port. A low limit on open files reduces this number.
pub(crate) const CONNECTIONS_MAX: usize = 4_096;
/// The most connections that have not identified themselves as a client or a node yet.
const HANDSHAKES_MAX: usize = 1_024;
/// The most replication connections from other nodes.
const LINKS_MAX: usize = 4_096;

/// The connections of one data port. Each kind has its own limit, so none can lock out another.
#[derive(Debug)]
pub(crate) struct DataConnections {
    pub(crate) handshakes: ConnectionLimit,
    pub(crate) clients: ConnectionLimit,
    pub(crate) links: ConnectionLimit,
    read_bytes: AtomicU64,
    forwarded: AtomicU64,
}

impl DataConnections {
    pub(crate) fn new(ports: &Ports, descriptors: Descriptors) -> DataConnections {
        let limit = |connections_max| ports.add_limit("data", connections_max);
        DataConnections {
            handshakes: limit(descriptors.for_handshakes(HANDSHAKES_MAX)),
            clients: limit(descriptors.for_clients(0, CONNECTIONS_MAX)),
            links: limit(LINKS_MAX),
            read_bytes: AtomicU64::new(0),
            forwarded: AtomicU64::new(0),
        }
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
}
