//! Checks that each node has room for its share of a restore. No I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::{BackupError, Result};

/// The bytes that a restore would add to each node, by the node's name.
#[derive(Debug, Default)]
pub(super) struct Shares(BTreeMap<String, u64>);

impl Shares {
    /// Estimates the shares before the streams exist. `partitions` has the size and the replicas of
    /// each partition, and `nodes` the number of replicas that each node has.
    ///
    /// The voters give a replica to the node that has the fewest, whatever its disk. Among equal
    /// nodes, the estimate takes the one with the most room left.
    pub(super) fn estimate(
        mut partitions: Vec<(u64, u8)>,
        mut nodes: Vec<(String, u32)>,
        room_bytes: &BTreeMap<String, u64>,
    ) -> Shares {
        let mut shares = Shares::default();
        partitions.sort_unstable_by_key(|partition| Reverse(*partition));
        for (bytes, replicas) in partitions {
            nodes.sort_by_cached_key(|(name, count)| {
                let room = room_bytes.get(name).copied().unwrap_or(u64::MAX);
                (*count, Reverse(room.saturating_sub(shares.0.get(name).copied().unwrap_or(0))))
            });
            for (name, count) in nodes.iter_mut().take(replicas.into()) {
                *count += 1;
                shares.add(name, bytes);
            }
        }
        shares
    }

    pub(super) fn add(&mut self, node: &str, bytes: u64) {
        let share = self.0.entry(node.to_owned()).or_default();
        *share = share.saturating_add(bytes);
    }

    /// The nodes on one of the `file_systems` need room together. A node that has not reported its
    /// room passes.
    pub(super) fn check(
        &self,
        room_bytes: &BTreeMap<String, u64>,
        file_systems: &BTreeMap<String, String>,
        remedy: &str,
    ) -> Result<()> {
        let mut by_disk = BTreeMap::<_, u64>::new();
        for (node, share) in &self.0 {
            let total = by_disk.entry(file_systems.get(node).unwrap_or(node)).or_default();
            *total = total.saturating_add(*share);
        }
        for node in self.0.keys() {
            let share = by_disk[file_systems.get(node).unwrap_or(node)];
            if let Some(room) = room_bytes.get(node).filter(|room| share > **room) {
                return Err(BackupError::Refused(format!(
                    "the disk of the node {node} would get {} MiB, and has room for {} MiB; {remedy}",
                    share.div_ceil(1 << 20),
                    room >> 20
                )));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fits(partitions: &[(u64, u8)], rooms: [u64; 3]) -> bool {
        let names = ["n1", "n2", "n3"].map(String::from);
        let room_bytes = names.clone().into_iter().zip(rooms).collect();
        let nodes = names.map(|name| (name, 0)).into();
        let shares = Shares::estimate(partitions.into(), nodes, &room_bytes);
        shares.check(&room_bytes, &BTreeMap::new(), "").is_ok()
    }

    #[test]
    fn nodes_on_one_file_system_share_their_room() {
        let names = ["n1", "n2"].map(String::from);
        let shares = Shares(names.clone().into_iter().zip([100; 2]).collect());
        let room_bytes = names.clone().into_iter().zip([150; 2]).collect();
        let fits = |ids: [&str; 2]| {
            let file_systems = names.clone().into_iter().zip(ids.map(String::from)).collect();
            shares.check(&room_bytes, &file_systems, "").is_ok()
        };

        assert!(fits(["a:1", "a:2"]));
        assert!(!fits(["a:1", "a:1"]));
    }

    #[test]
    fn each_node_needs_room_for_its_own_share() {
        assert!(!fits(&[(335, 1)], [285; 3]));
        assert!(!fits(&[(100, 3)], [900, 900, 50]));
        assert!(!fits(&[(100, 1); 3], [900, 900, 50]));
        assert!(!fits(&[(150, 1); 4], [285; 3]));
        assert!(fits(&[(280, 1); 3], [285; 3]));
        assert!(fits(&[(100, 2)], [50, 900, 900]));
    }
}
