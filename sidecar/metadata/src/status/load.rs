//! The load and the remaining capacity of a cluster's two jobs, serving data and changing metadata.
//!
//! Records load the nodes, and changes load the metadata role. The two figures are independent.

use serde::{Deserialize, Serialize};

use crate::state::{NODES_MAX, PARTITIONS_MAX, STREAMS_MAX, View};

/// A job is under strain once it uses this percentage of a fixed resource.
pub const STRAIN_PERCENT: u8 = 80;

/// The load of both jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// The load on the nodes, or `None` if no node's report has reached this process yet.
    pub data: Option<DataLoad>,
    /// The load on the metadata role.
    pub metadata: MetadataLoad,
    /// The job with the least spare capacity, if it has reached [`STRAIN_PERCENT`].
    pub under_strain: Option<Job>,
}

/// One of the two jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Job {
    /// Serving records.
    Data,
    /// Admitting changes.
    Metadata,
}

/// The load of one node, which it reports with every lease renewal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLoad {
    /// The recent append rate, in bytes of batches per second.
    pub append_bytes_per_s: u64,
    /// The recent read rate, in bytes of batches per second.
    pub read_bytes_per_s: u64,
    /// The number of client connections.
    pub connections: u32,
    /// The limit on client connections.
    pub connections_max: u32,
    /// The size of the node's segments on disk.
    pub stored_bytes: u64,
    /// The capacity of the file system that holds the data directory.
    pub disk_bytes: u64,
    /// The free space on that file system.
    pub disk_free_bytes: u64,
}

/// The combined load of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataLoad {
    /// The number of nodes that have reported.
    pub nodes: u64,
    /// The append rate, in bytes of batches per second.
    pub append_bytes_per_s: u64,
    /// The read rate, in bytes of batches per second.
    pub read_bytes_per_s: u64,
    /// The number of client connections.
    pub connections: u64,
    /// The size of all segments on disk.
    pub stored_bytes: u64,
    /// The utilization of the most heavily used resource.
    pub used_percent: u8,
    /// The name of that resource, such as `disk of n1`.
    pub tightest: String,
}

impl DataLoad {
    /// Sums the reports of the nodes. Returns `None` if there are none.
    #[doc(hidden)]
    pub fn of<'a>(nodes: impl Iterator<Item = (String, &'a NodeLoad)>) -> Option<DataLoad> {
        let mut sum = DataLoad::default();
        for (name, node) in nodes {
            sum.nodes += 1;
            sum.append_bytes_per_s += node.append_bytes_per_s;
            sum.read_bytes_per_s += node.read_bytes_per_s;
            sum.connections += u64::from(node.connections);
            sum.stored_bytes += node.stored_bytes;
            let disk_used = node.disk_bytes.saturating_sub(node.disk_free_bytes);
            let connections = (node.connections.into(), node.connections_max.into());
            for (what, (used, of)) in
                [("disk", (disk_used, node.disk_bytes)), ("connections", connections)]
            {
                let used = percent(used, of);
                if used > sum.used_percent || sum.tightest.is_empty() {
                    (sum.used_percent, sum.tightest) = (used, format!("{what} of {name}"));
                }
            }
        }
        (sum.nodes > 0).then_some(sum)
    }
}

/// The load on the metadata role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataLoad {
    /// The number of streams that are not deleted.
    pub streams: u64,
    /// The number of partitions in those streams.
    pub partitions: u64,
    /// The number of nodes that are not gone.
    pub nodes: u64,
    /// The recent rate of admitted changes per second, without canaries.
    pub changes_per_s: u64,
    /// The utilization of the most heavily used resource.
    pub used_percent: u8,
    /// The name of that resource.
    pub tightest: String,
}

/// The load figures that only the leader knows. It sends them to the other voters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderLoad {
    /// The recent rate of admitted changes per second.
    pub changes_per_s: u64,
    /// The fill level of the proposal queue.
    pub queue_percent: u8,
    /// The load that the nodes reported.
    pub data: Option<DataLoad>,
}

impl MetadataLoad {
    /// Fills in the counts that the metadata contains. The other fields come from the leader.
    #[doc(hidden)]
    pub fn counted(view: &View) -> MetadataLoad {
        MetadataLoad {
            streams: view.streams().count() as u64,
            partitions: view.partition_count(),
            nodes: view.nodes().filter(|node| !node.gone).count() as u64,
            ..MetadataLoad::default()
        }
    }
}

impl Load {
    /// Combines the counts from the metadata with the leader's figures.
    #[doc(hidden)]
    pub fn new(counted: MetadataLoad, leader: LeaderLoad) -> Load {
        let of_limits = [
            ("streams", percent(counted.streams, STREAMS_MAX)),
            ("partitions", percent(counted.partitions, PARTITIONS_MAX)),
            ("nodes", percent(counted.nodes, NODES_MAX)),
            ("waiting changes", leader.queue_percent),
        ];
        // `max_by_key` returns the last of equal elements, and the first one should be named.
        let (tightest, used_percent) =
            of_limits.into_iter().rev().max_by_key(|(_, used)| *used).unwrap_or_default();
        let metadata = MetadataLoad {
            changes_per_s: leader.changes_per_s,
            used_percent,
            tightest: tightest.to_owned(),
            ..counted
        };
        let data_percent = leader.data.as_ref().map_or(0, |data| data.used_percent);
        let under_strain = match data_percent.max(used_percent) {
            0..STRAIN_PERCENT => None,
            _ if data_percent >= used_percent => Some(Job::Data),
            _ => Some(Job::Metadata),
        };
        Load { data: leader.data, metadata, under_strain }
    }
}

/// Returns `used` as a whole percentage of `of`, at most 100. Returns 0 if `of` is 0.
#[must_use]
pub fn percent(used: u64, of: u64) -> u8 {
    let percent = u128::from(used) * 100 / u128::from(of.max(1));
    if of == 0 { 0 } else { u8::try_from(percent.min(100)).unwrap_or(100) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(free_bytes: u64) -> NodeLoad {
        NodeLoad {
            append_bytes_per_s: 5,
            connections: 1,
            connections_max: 100,
            disk_bytes: 1000,
            disk_free_bytes: free_bytes,
            ..NodeLoad::default()
        }
    }

    #[test]
    fn the_fullest_disk_counts_not_the_mean() {
        let nodes = [("n1".to_owned(), &node(900)), ("n2".to_owned(), &node(50))];

        let load = DataLoad::of(nodes.into_iter()).unwrap();

        assert_eq!((load.nodes, load.append_bytes_per_s), (2, 10));
        assert_eq!((load.used_percent, load.tightest.as_str()), (95, "disk of n2"));
    }

    #[test]
    fn job_with_less_spare_capacity_is_named_once_under_strain() {
        let none = MetadataLoad::default;
        let data = DataLoad::of([("n1".to_owned(), &node(100))].into_iter());
        let told = |queue_percent, data| LeaderLoad { queue_percent, data, changes_per_s: 0 };

        assert_eq!(Load::new(none(), told(10, None)).under_strain, None);
        assert_eq!(Load::new(none(), told(85, None)).under_strain, Some(Job::Metadata));
        assert_eq!(Load::new(none(), told(85, data)).under_strain, Some(Job::Data));
    }

    #[test]
    fn percent_stays_between_0_and_100() {
        assert_eq!((percent(5, 0), percent(7, 5), percent(u64::MAX, u64::MAX)), (0, 100, 100));
    }
}
