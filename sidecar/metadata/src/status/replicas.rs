//! The health of replicas, as the voters report it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::state::Stream;

/// Whether a replica could acknowledge an append now, and if not, why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ReplicaState {
    /// The replica is the owner, or has every record that the owner had two seconds ago.
    InSync,
    /// The owner reaches the replica, but it lacks records that are older than that.
    Behind,
    /// The replica's node is running, but the owner cannot reach it.
    Unreachable,
    /// The disk of the replica's node does not respond.
    DiskStalled,
    /// The replica is offline because of a fault, which the status names.
    Failed,
    /// The replica's node is gone, or has not opened its replicas yet.
    NodeAway,
    /// The replica's node or the owner has sent no current report about it.
    #[serde(other)]
    Unknown,
}

impl fmt::Display for ReplicaState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReplicaState::InSync => "in sync",
            ReplicaState::Behind => "behind",
            ReplicaState::Unreachable => "unreachable",
            ReplicaState::DiskStalled => "disk stalled",
            ReplicaState::Failed => "failed",
            ReplicaState::NodeAway => "node away",
            ReplicaState::Unknown => "unknown",
        })
    }
}

/// One replica of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplicaStatus {
    /// The name of its node.
    pub node: String,
    /// Its state.
    pub state: ReplicaState,
    /// The number of records that it lacks, if it is not in sync and the owner knows the number.
    pub lag_records: Option<u64>,
    /// The milliseconds since it was last caught up, if it is not in sync and the owner knows that.
    pub lag_ms: Option<u64>,
}

impl ReplicaStatus {
    #[doc(hidden)]
    pub fn new(
        node: String,
        state: ReplicaState,
        lag_records: Option<u64>,
        lag_ms: Option<u64>,
    ) -> ReplicaStatus {
        ReplicaStatus { node, state, lag_records, lag_ms }
    }
}

impl fmt::Display for ReplicaStatus {
    /// Formats the status, such as `n3 (behind: 120 records, 4.5 s)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}", self.node, self.state)?;
        if let Some(lag_ms) = self.lag_ms {
            let records = self.lag_records.map(|records| format!("{records} records, "));
            write!(
                f,
                ": {}{}.{} s",
                records.unwrap_or_default(),
                lag_ms / 1000,
                lag_ms / 100 % 10
            )?;
        }
        f.write_str(")")
    }
}

/// A new replica that a rebuild or a move is copying.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplicaCopy {
    /// `STREAM/NUMBER`.
    pub partition: String,
    /// The name of the node that receives it.
    pub node: String,
    /// How many of the owner's offsets it has.
    pub copied_records: u64,
    /// How many offsets the owner's log spans.
    pub total_records: u64,
}

impl ReplicaCopy {
    #[doc(hidden)]
    pub fn new(
        partition: String,
        node: String,
        copied_records: u64,
        total_records: u64,
    ) -> ReplicaCopy {
        ReplicaCopy { partition, node, copied_records, total_records }
    }
}

impl fmt::Display for ReplicaCopy {
    /// Formats the progress, such as `n4 has 45 % (450 of 1000 records)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ReplicaCopy { node, copied_records, total_records, .. } = self;
        let percent = copied_records.saturating_mul(100).checked_div(*total_records).unwrap_or(100);
        write!(f, "{node} has {percent} % ({copied_records} of {total_records} records)")
    }
}

/// How many further failures of each kind every partition of a stream survives, while the voters
/// have a majority. A node without a named host or rack counts as one of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Tolerance {
    /// The stream's name.
    pub stream: String,
    /// The number of replicas that the stream declares.
    pub replicas: u8,
    /// Any this many nodes may fail.
    pub nodes: usize,
    /// Any this many hosts may fail.
    pub hosts: usize,
    /// Any this many racks may fail.
    pub racks: usize,
    /// The first 16 nodes with a replica that does not count, because it is not in sync.
    #[serde(default)]
    pub not_in_sync: Vec<String>,
}

impl Tolerance {
    #[doc(hidden)]
    pub fn new(stream: &Stream, failures: [usize; 3], not_in_sync: Vec<String>) -> Tolerance {
        let [nodes, hosts, racks] = failures;
        Tolerance {
            stream: stream.name.clone(),
            replicas: stream.replicas,
            nodes,
            hosts,
            racks,
            not_in_sync,
        }
    }
}
