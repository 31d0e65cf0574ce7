//! Divides the process's open file limit among its ports, so that one port's connections never take
//! the descriptors that storage or another port needs.

use rustix::process::{Resource, getrlimit};

/// Descriptors that a process needs for itself: rings, journals, the Raft log, its own connections.
const OWN_USE: usize = 32;
/// A partition keeps its active segment and the next one open.
const PER_PARTITION: usize = 2;
/// The engine gives files to a few hundred partitions per shard. The others share packs.
const WITH_FILES_MAX: usize = 1_024;
/// A port gets at least this many connection slots, however low the limit is.
const SLOTS_MIN: usize = 8;

/// The process's limit on open files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptors(usize);

impl Descriptors {
    /// Reads the hard limit. Engines and voters raise the soft limit to it when they start.
    pub fn of_process() -> Descriptors {
        let limit = getrlimit(Resource::Nofile).maximum;
        Descriptors(limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX))
    }

    /// Returns the slots for one port's connections that have not completed their handshake.
    pub fn for_handshakes(self, slots_max: usize) -> usize {
        slots(self.0 / 32, slots_max)
    }

    /// Returns the slots for one admin port's connections.
    pub fn for_admin(self, slots_max: usize) -> usize {
        slots(self.0 / 16, slots_max)
    }

    /// Returns the slots for one of the three kinds of connection that nodes open to a voter.
    pub fn for_lane(self, slots_max: usize) -> usize {
        slots(self.0 / 4, slots_max)
    }

    /// Returns the slots for the port of a program that embeds a node.
    #[must_use]
    pub fn for_embedder(self) -> usize {
        slots(self.0 / 6, usize::MAX)
    }

    /// Returns the slots for the clients of a node that stores `partitions`: at most half of the
    /// descriptors. A quarter is reserved for other ports, replication and reads of closed
    /// segments.
    pub fn for_clients(self, partitions: usize, slots_max: usize) -> usize {
        let reserved = self.0 / 4 + OWN_USE + PER_PARTITION * partitions.min(WITH_FILES_MAX);
        let left = self.0.saturating_sub(reserved);
        // A node with too many partitions for its limit must still serve some clients.
        slots(left.clamp(self.0 / 16, self.0 / 2), slots_max)
    }
}

fn slots(share: usize, slots_max: usize) -> usize {
    share.max(SLOTS_MIN).min(slots_max)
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
                    + all.for_handshakes(1_024)
                    + all.for_admin(256);

                let needed = ports + OWN_USE + PER_PARTITION * partitions.min(WITH_FILES_MAX);
                assert!(needed < limit, "{needed} of {limit} with {partitions} partitions");
            }
        }
    }

    #[test]
    fn high_limit_gives_each_port_all_its_slots() {
        for all in [Descriptors(65_536), Descriptors(usize::MAX)] {
            assert_eq!(all.for_clients(10_000, 4_096), 4_096);
            assert_eq!(all.for_handshakes(1_024), 1_024);
            assert_eq!(all.for_admin(256), 256);
            assert_eq!(all.for_lane(2_048), 2_048);
        }
    }
}
