//! Value types that describe the state of a data node.

use serde::{Deserialize, Serialize};

use crate::state::position::{MetadataPoint, Watermarks};

/// The status of a node, as `GET /v1/node` returns it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node's name.
    pub name: String,
    /// The node's id, once it has joined a cluster.
    pub node: Option<u32>,
    /// The cluster id, once the node has joined a cluster.
    pub cluster: Option<String>,
    /// The current incarnation.
    pub incarnation: u64,
    /// The advertised address of the data port, once the port is open.
    pub data_address: Option<String>,
    /// The advertised address of the admin API.
    pub admin_address: String,
    /// Whether the node has a session and has applied its grants.
    pub is_serving: bool,
    /// What the node is waiting for, or why it failed.
    pub reason: Option<String>,
    /// The voter that the node has a session with.
    pub voter: Option<String>,
    /// The number of sessions since the process started.
    pub sessions: u64,
    /// The lease.
    pub lease: LeaseStatus,
    /// The time since the metadata majority last confirmed the lease.
    pub metadata_age_ms: Option<u64>,
    /// The last metadata point that the node has applied.
    pub applied: MetadataPoint,
    /// The number of stale pushes that were dropped.
    pub pushes_dropped: u64,
    /// Whether the engine uses io_uring. If not, it uses blocking system calls.
    pub is_ring: bool,
    /// Partitions on this node's disk.
    pub partitions: Vec<NodePartition>,
    /// The paths that the engine could not use when it opened. It deleted none of them.
    pub set_aside: Vec<String>,
    /// The replicas whose files are missing, as `STREAM ID/NUMBER`. They are offline.
    #[serde(default)]
    pub missing: Vec<String>,
    /// The counters of each shard.
    pub shards: Vec<ShardCounters>,
}

/// The lease of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseStatus {
    /// Whether the lease is valid now.
    pub is_usable: bool,
    /// The remaining time of the lease.
    pub left_ms: u64,
    /// The lease duration, which the voters set.
    #[serde(default)]
    pub lasts_ms: u64,
    /// The renewal interval, which the voters set.
    #[serde(default)]
    pub renewed_every_ms: u64,
    /// The number of confirmed renewals since the process started.
    pub renewals: u64,
    /// The number of renewals and pushes that the engine dropped as stale.
    pub dropped: u64,
}

/// A partition on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePartition {
    /// `STREAM/NUMBER`.
    pub name: String,
    /// The stream's uuid, in hex.
    pub stream: String,
    /// The epoch that this node owns, as `term.ballot.node`. `None` if the node is not the owner.
    pub epoch: Option<String>,
    /// Whether the metadata grants the partition to this node. A partition is never deleted for
    /// lack of a grant.
    pub is_granted: bool,
    /// The partition's watermarks.
    pub watermarks: Watermarks,
    /// The number of segments on disk.
    pub segments: u64,
    /// The total size of those segments.
    pub segment_bytes: u64,
    /// The number of segments with unreadable records. They are repaired if another replica has the
    /// records.
    #[serde(default)]
    pub damaged_segments: u64,
    /// Whether appends are rejected because the disk is full.
    pub is_disk_full: bool,
    /// Whether this node is the owner but reaches too few replicas to acknowledge appends.
    #[serde(default)]
    pub is_cut_off: bool,
    /// The device error that stopped the partition, if any.
    pub stopped: Option<String>,
}

/// The counters of one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardCounters {
    /// Batches that were assigned an offset.
    pub appends: u64,
    /// Records in those batches.
    pub records: u64,
    /// Bytes in those batches.
    pub append_bytes: u64,
    /// Group commits submitted to the device.
    pub groups: u64,
    /// Bytes in those group commits, including padding.
    pub group_bytes: u64,
    /// Appends rejected by backpressure.
    pub busy: u64,
    /// Appends rejected for another reason.
    pub refused: u64,
    /// Appends acknowledged.
    pub acknowledged: u64,
    /// Durable appends whose acknowledgement the gate withheld.
    pub withheld: u64,
    /// Corrupt segments that were repaired from other replicas.
    #[serde(default)]
    pub repaired_segments: u64,
    /// Iterations of the shard's event loop.
    pub turns: u64,
    /// Appends waiting for their acknowledgement.
    pub appends_in_flight: u64,
    /// Allocated disk space that holds no records yet: the unused parts of segments, prepared
    /// segments, recycled files and the journal.
    #[serde(default)]
    pub preallocated_bytes: u64,
    /// The part of `preallocated_bytes` that is in recycled segment files.
    #[serde(default)]
    pub recycled_bytes: u64,
}
