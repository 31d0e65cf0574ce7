//! Value types that describe the state of a data node.

use serde::{Deserialize, Serialize};

use crate::wire::data::Watermarks;
use crate::wire::session::MetadataPoint;

/// A node at one instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Its name.
    pub name: String,
    /// Its id, once it has been admitted.
    pub node: Option<u32>,
    /// Its cluster, once it has been admitted.
    pub cluster: Option<String>,
    /// Which run of it this is.
    pub incarnation: u64,
    /// Where clients connect, once the port is open.
    pub data_address: Option<String>,
    /// Where its admin API is reached.
    pub admin_address: String,
    /// Whether it has a session and has taken up its grants.
    pub is_serving: bool,
    /// What it waits for, or why it gave up.
    pub reason: Option<String>,
    /// The voter its session is with.
    pub voter: Option<String>,
    /// Sessions since the start.
    pub sessions: u64,
    /// The lease.
    pub lease: LeaseStatus,
    /// How old the last word from the metadata majority is.
    pub metadata_age_ms: Option<u64>,
    /// The last state taken up.
    pub applied: MetadataPoint,
    /// Pushes that came too late and were dropped.
    pub pushes_dropped: u64,
    /// Whether the ring is used; `false` for blocking calls.
    pub is_ring: bool,
    /// Partitions on this node's disk.
    pub partitions: Vec<NodePartition>,
    /// What was found at open and not understood; nothing of it was deleted.
    pub set_aside: Vec<String>,
    /// Copies that were here and are gone, as `STREAM ID/NUMBER`: this node takes no part in them.
    #[serde(default)]
    pub missing: Vec<String>,
    /// The counters of each shard.
    pub shards: Vec<ShardCounters>,
}

/// The lease of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseStatus {
    /// Whether it may be used now.
    pub is_usable: bool,
    /// What is left of it.
    pub left_ms: u64,
    /// How long each one lasts, as the voters say.
    #[serde(default)]
    pub lasts_ms: u64,
    /// How often it is renewed, as the voters say.
    #[serde(default)]
    pub renewed_every_ms: u64,
    /// Renewals confirmed since the start.
    pub renewals: u64,
    /// Renewals and pushes the gate dropped because they were older than what it had.
    pub dropped: u64,
}

/// A partition on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePartition {
    /// `STREAM/NUMBER`.
    pub name: String,
    /// The stream's uuid, in hex.
    pub stream: String,
    /// The epoch this run owns, as `term.ballot.node`; `None`: it owns none.
    pub epoch: Option<String>,
    /// Whether the metadata grants it to this node; what it does not is kept, never deleted.
    pub is_granted: bool,
    /// Its watermarks.
    pub watermarks: Watermarks,
    /// Segments on disk.
    pub segments: u64,
    /// Their bytes.
    pub segment_bytes: u64,
    /// Segments with records that cannot be read; they are mended where another copy has the records.
    #[serde(default)]
    pub damaged_segments: u64,
    /// Whether appends are refused for lack of room.
    pub is_disk_full: bool,
    /// Whether this node owns it and reaches too few copies to acknowledge an append.
    #[serde(default)]
    pub is_cut_off: bool,
    /// The device error that stopped it.
    pub stopped: Option<String>,
}

/// The counters of one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardCounters {
    /// Batches given an offset.
    pub appends: u64,
    /// Records in them.
    pub records: u64,
    /// Their bytes.
    pub append_bytes: u64,
    /// Groups handed to the device.
    pub groups: u64,
    /// Their bytes, padding included.
    pub group_bytes: u64,
    /// Appends refused at a limit.
    pub busy: u64,
    /// Appends refused for another reason.
    pub refused: u64,
    /// Appends acknowledged.
    pub acknowledged: u64,
    /// Durable appends whose acknowledgement the gate withheld.
    pub withheld: u64,
    /// Damaged segments that are whole again, with what other copies had.
    #[serde(default)]
    pub repaired_segments: u64,
    /// Turns of the shard's loop.
    pub turns: u64,
    /// Appends waiting for their acknowledgement.
    pub appends_in_flight: u64,
    /// Bytes taken on the disk that hold no record yet: what is left of segments, next ones, recycled files, the journal.
    #[serde(default)]
    pub preallocated_bytes: u64,
    /// Those of them that are files of removed segments.
    #[serde(default)]
    pub recycled_bytes: u64,
}
