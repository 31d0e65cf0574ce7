//! How much the two jobs of a cluster carry, how much room each has left, and which one is under strain. Pure.
//!
//! Records load the nodes; changes load the metadata role. Neither figure says anything about the other.

use serde::{Deserialize, Serialize};

use crate::state::{NODES_MAX, PARTITIONS_MAX, STREAMS_MAX, View};

/// A job that uses so much of something that cannot grow is under strain.
pub const STRAIN_PERCENT: u8 = 80;

/// The load of both jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Serving records; `None`: no node has told yet, or its word has not reached this process.
    pub data: Option<DataLoad>,
    /// The metadata role.
    pub metadata: MetadataLoad,
    /// `data` or `metadata`: the job with the least room, once that is little.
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

/// What one node carries, as it tells with every renewal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLoad {
    /// Bytes of batches appended a second, lately.
    pub append_bytes_per_s: u64,
    /// Bytes of batches read a second, lately.
    pub read_bytes_per_s: u64,
    /// Connections of clients.
    pub connections: u32,
    /// How many it takes.
    pub connections_max: u32,
    /// Bytes of segments on its disk.
    pub stored_bytes: u64,
    /// What the file system below its data directory holds and can still take.
    pub disk_bytes: u64,
    /// What it can still take.
    pub disk_free_bytes: u64,
}

/// What all nodes carry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataLoad {
    /// How many nodes told.
    pub nodes: u64,
    /// Bytes of batches appended a second.
    pub append_bytes_per_s: u64,
    /// Bytes of batches read a second.
    pub read_bytes_per_s: u64,
    /// Connections of clients.
    pub connections: u64,
    /// Bytes of segments on disk.
    pub stored_bytes: u64,
    /// How much is used of what there is least of.
    pub used_percent: u8,
    /// What that is: `disk of n1`.
    pub tightest: String,
}

impl DataLoad {
    /// Adds up the nodes' words; `None` without any.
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

/// What the metadata role carries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataLoad {
    /// Live streams.
    pub streams: u64,
    /// Their partitions.
    pub partitions: u64,
    /// Nodes that are not gone.
    pub nodes: u64,
    /// Changes admitted a second, lately; canaries do not count.
    pub changes_per_s: u64,
    /// How much is used of what there is least of.
    pub used_percent: u8,
    /// What that is.
    pub tightest: String,
}

/// What only the leader knows, told to the other voters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaderLoad {
    /// Changes admitted a second, lately.
    pub(crate) changes_per_s: u64,
    /// How full the queue of proposals is.
    pub(crate) queue_percent: u8,
    /// What the nodes told it.
    pub(crate) data: Option<DataLoad>,
}

impl MetadataLoad {
    /// What there is in a view; the rest is the leader's to tell.
    pub(crate) fn counted(view: &View) -> MetadataLoad {
        MetadataLoad {
            streams: view.streams().count() as u64,
            partitions: view.partition_count(),
            nodes: view.nodes().filter(|node| !node.gone).count() as u64,
            ..MetadataLoad::default()
        }
    }
}

impl Load {
    /// Puts what the metadata holds and what the leader told together.
    pub(crate) fn new(counted: MetadataLoad, leader: LeaderLoad) -> Load {
        let of_limits = [
            ("streams", percent(counted.streams, STREAMS_MAX)),
            ("partitions", percent(counted.partitions, PARTITIONS_MAX)),
            ("nodes", percent(counted.nodes, NODES_MAX)),
            ("waiting changes", leader.queue_percent),
        ];
        // `max_by_key` takes the last of equals, and the first is to be named.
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

/// How much of `of` is `used`, in whole percent, at most 100. Of nothing, nothing is used.
#[must_use]
pub(crate) fn percent(used: u64, of: u64) -> u8 {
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
    fn the_job_with_less_room_is_named_once_it_is_under_strain() {
        let none = MetadataLoad::default;
        let data = DataLoad::of([("n1".to_owned(), &node(100))].into_iter());
        let told = |queue_percent, data| LeaderLoad { queue_percent, data, changes_per_s: 0 };

        assert_eq!(Load::new(none(), told(10, None)).under_strain, None);
        assert_eq!(Load::new(none(), told(85, None)).under_strain, Some(Job::Metadata));
        assert_eq!(Load::new(none(), told(85, data)).under_strain, Some(Job::Data));
    }

    #[test]
    fn percents_of_nothing_and_beyond_all_are_bounded() {
        assert_eq!((percent(5, 0), percent(7, 5), percent(u64::MAX, u64::MAX)), (0, 100, 100));
    }
}
