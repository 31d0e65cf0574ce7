//! [`NodeContext`]: what every task of a node needs. State that only some tasks use belongs in a
//! component of its own; see [`wiring`](super::wiring).

use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use palisade_engine::Engine;
use palisade_engine::io::clock::{Clock, ClockReading};
use palisade_sidecar_metadata::host::clock::HostClock;
use palisade_sidecar_metadata::security::Security;
use palisade_sidecar_metadata::timings::Timings;
use palisade_sidecar_metadata::wire::connector::Connector;

use super::addresses::Addresses;
use super::config::NodeConfig;
use super::directory::DataDirectory;
use super::lifecycle::Lifecycle;
use super::self_election::OwnerBoard;
use super::stalls::Stalls;
use super::sync::lock;

/// The configuration, identity, engine and lifecycle of one node.
#[derive(Debug)]
pub(crate) struct NodeContext {
    config: NodeConfig,
    connector: Connector,
    directory: DataDirectory,
    addresses: Addresses,
    lifecycle: Lifecycle,
    engine: OnceLock<Engine>,
    stalls: Stalls,
    owners: OwnerBoard,
    /// The lease duration and renewal interval that the voters last announced.
    lease_timings: Mutex<Option<(Duration, Duration)>>,
}

impl NodeContext {
    pub(crate) fn new(config: NodeConfig, directory: DataDirectory, addresses: Addresses) -> Self {
        NodeContext {
            connector: Connector::new(config.security.credentials()),
            config,
            directory,
            addresses,
            lifecycle: Lifecycle::default(),
            engine: OnceLock::new(),
            stalls: Stalls::default(),
            owners: OwnerBoard::default(),
            lease_timings: Mutex::default(),
        }
    }

    pub(crate) fn config(&self) -> &NodeConfig {
        &self.config
    }

    pub(crate) fn connector(&self) -> &Connector {
        &self.connector
    }

    pub(crate) fn security(&self) -> &Security {
        &self.config.security
    }

    pub(crate) fn directory(&self) -> &DataDirectory {
        &self.directory
    }

    pub(crate) fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    pub(crate) fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    /// Reads the monotonic clocks that leases are measured with.
    pub(crate) fn now(&self) -> ClockReading {
        HostClock.now()
    }

    /// Returns the engine once it is open.
    pub(crate) fn engine(&self) -> Option<&Engine> {
        self.engine.get()
    }

    /// Returns which parts of the engine are stalled.
    pub(crate) fn stalls(&self) -> &Stalls {
        &self.stalls
    }

    pub(crate) fn owners(&self) -> &OwnerBoard {
        &self.owners
    }

    pub(crate) fn set_engine(&self, engine: Engine) {
        let is_first = self.engine.set(engine).is_ok();
        assert!(is_first, "a node opens its engine once");
    }

    /// Returns the timeouts in effect. The voters grant the leases, so their lease timings override
    /// the configured ones.
    pub(crate) fn timings(&self) -> Timings {
        let own = self.config.timings;
        let (lease, renew) = lock(&self.lease_timings).unwrap_or((own.lease, own.renew));
        Timings { lease, renew, ..own }
    }

    /// Adopts the voters' lease timings, and warns once if they differ from the configured ones.
    pub(crate) fn adopt_timings(&self, lease: Duration, renew: Duration) {
        let before = lock(&self.lease_timings).replace((lease, renew));
        let own = self.config.timings;
        if (lease, renew) != (own.lease, own.renew) && before != Some((lease, renew)) {
            tracing::warn!(
                ?lease, ?renew, own_lease = ?own.lease, own_renew = ?own.renew,
                "this node's lease timings differ from the voters'; using the voters' timings"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_timings_of_the_voters_override_the_configured_ones() {
        let path = tempfile::tempdir().unwrap();
        let config = NodeConfig::new("n1", path.path().to_owned(), Vec::new());
        let directory = DataDirectory::open(path.path(), "n1").unwrap();
        let addresses = Addresses::new(&config, config.admin_listen);
        let own = config.timings;
        let context = NodeContext::new(config, directory, addresses);
        assert_eq!(context.timings().lease, own.lease);

        context.adopt_timings(own.lease * 2, own.renew * 3);

        let timings = context.timings();
        assert_eq!((timings.lease, timings.renew), (own.lease * 2, own.renew * 3));
        assert_eq!(timings.retry_after, own.retry_after);
    }
}
