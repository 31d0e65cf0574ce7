//! The timeouts that voters and nodes must agree on.

use std::time::Duration;

/// The timeouts and intervals of the metadata role and of leases. They must be the same on all
/// voters and nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    /// The interval between the leader's heartbeats.
    pub heartbeat: Duration,
    /// The minimum election timeout.
    pub election_min: Duration,
    /// The maximum election timeout.
    pub election_max: Duration,
    /// The interval between pings from one voter to another.
    pub ping: Duration,
    /// A voter that has not answered for this long is not live.
    pub voter_silent: Duration,
    /// The duration of a lease, counted from when the node sent its renewal.
    pub lease: Duration,
    /// The interval between a node's lease renewals.
    pub renew: Duration,
    /// A node that has not renewed for this long is suspected.
    pub node_silent: Duration,
    /// The interval at which an idle leader commits a no-op, the canary.
    pub canary: Duration,
    /// The retry delay that a temporary refusal, such as a missing majority, suggests.
    pub retry_after: Duration,
}

impl Default for Timings {
    /// Elects a new leader within 2.1 s at worst and grants leases of 4 s. See
    /// `docs/PROTOCOL.md#the-metadata-raft-group`.
    fn default() -> Timings {
        Timings {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(500),
            election_max: Duration::from_millis(600),
            ping: Duration::from_millis(250),
            voter_silent: Duration::from_millis(1200),
            lease: Duration::from_secs(4),
            renew: Duration::from_millis(500),
            node_silent: Duration::from_millis(1500),
            canary: Duration::from_secs(1),
            retry_after: Duration::from_secs(1),
        }
    }
}

impl Timings {
    /// Returns short timeouts, with a lease of one second, for lightly loaded machines and tests.
    #[must_use]
    pub fn fast() -> Timings {
        Timings {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(200),
            ping: Duration::from_millis(100),
            voter_silent: Duration::from_millis(600),
            lease: Duration::from_secs(1),
            renew: Duration::from_millis(100),
            node_silent: Duration::from_millis(500),
            canary: Duration::from_millis(300),
            retry_after: Duration::from_millis(500),
        }
    }

    /// Returns how long a member may fail to serve before it gives way to another. Shorter leases
    /// do not lower it below 3 s, because a busy disk or core can take nearly that long.
    #[must_use]
    pub fn unresponsive(&self) -> Duration {
        (self.lease * 3 / 4).max(Duration::from_secs(3))
    }
}
