//! Shares the process's limit on open files among its ports, so that the connections of one port
//! never take the descriptors that storage or another port needs.

use rustix::process::{Resource, getrlimit};

/// Descriptors that a process needs for itself: rings, journals, the Raft log, its own connections.
const OWN_USE: usize = 32;
/// A partition keeps its active segment and the next one open.
const PER_PARTITION: usize = 2;
/// A port keeps this many places however low the limit is.
const PLACES_MIN: usize = 8;

/// How many files the process may have open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Descriptors(usize);

impl Descriptors {
    /// Reads the hard limit. Engines and voters raise the soft limit to it when they start.
    pub(crate) fn of_process() -> Descriptors {
        let limit = getrlimit(Resource::Nofile).maximum;
        Descriptors(limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX))
    }

    /// Places for the callers of one port that have not identified themselves yet.
    pub(crate) fn for_strangers(self, places_max: usize) -> usize {
        places(self.0 / 32, places_max)
    }

    /// Places for the connections of one admin port.
    pub(crate) fn for_admin(self, places_max: usize) -> usize {
        places(self.0 / 16, places_max)
    }

    /// Places for one of the three lanes that nodes open to a voter.
    pub(crate) fn for_lane(self, places_max: usize) -> usize {
        places(self.0 / 4, places_max)
    }

    /// Places for the clients of a node that stores `partitions`: half of the descriptors at most.
    /// A quarter is left to the other ports, to replication and to reads of closed segments.
    pub(crate) fn for_clients(self, partitions: usize, places_max: usize) -> usize {
        let reserved = self.0 / 4 + OWN_USE + PER_PARTITION * partitions;
        let left = self.0.saturating_sub(reserved);
        // A node with too many partitions for its limit must still serve some clients.
        places(left.clamp(self.0 / 16, self.0 / 2), places_max)
    }
}

fn places(share: usize, places_max: usize) -> usize {
    share.max(PLACES_MIN).min(places_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_ports_of_a_node_leave_descriptors_for_its_partitions() {
        for limit in [256, 1_024, 4_096, 20_000] {
            for partitions in [0, limit / 16, limit / 4] {
                let all = Descriptors(limit);

                let ports = all.for_clients(partitions, 4_096)
                    + all.for_strangers(1_024)
                    + all.for_admin(256);

                let needed = ports + OWN_USE + PER_PARTITION * partitions;
                assert!(needed < limit, "{needed} of {limit} with {partitions} partitions");
            }
        }
    }

    #[test]
    fn high_limit_gives_each_port_all_its_places() {
        for all in [Descriptors(65_536), Descriptors(usize::MAX)] {
            assert_eq!(all.for_clients(10_000, 4_096), 4_096);
            assert_eq!(all.for_strangers(1_024), 1_024);
            assert_eq!(all.for_admin(256), 256);
            assert_eq!(all.for_lane(2_048), 2_048);
        }
    }
}
