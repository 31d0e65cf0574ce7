//! The messages with which a successor asks another node whether it also misses an owner
//! (`PROTOCOL.md` 22). They have a connection to the data port of their own.

use palisade_engine::id::{NodeId, PartitionId};
use serde::{Deserialize, Serialize};

/// The most partitions in one list.
pub const PARTITIONS_MAX: usize = 1 << 17;

/// Opens a pre-vote. A node closes the connection if it is meant for another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct PreVote {
    pub cluster: u128,
    pub to: NodeId,
}

/// Answers a [`PreVote`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PreVoteAccepted;

/// The partitions in which the successor wants to stand.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Questions(pub Vec<PartitionId>);

/// For each of the [`Questions`], whether the node consents to an election.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Consents(pub Vec<bool>);
