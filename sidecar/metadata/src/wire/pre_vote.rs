//! The messages of wire version 16 with which a successor asks another node whether it also misses
//! an owner (`PROTOCOL.md` 22).
//!
//! A [`PreVote`] is the first frame of a connection to the data port, and is answered with `()`.
//! The successor then sends a list of partitions, and gets one `bool` for each: whether the node
//! consents to an election.

use serde::{Deserialize, Serialize};

/// The most partitions in one list.
pub const PARTITIONS_MAX: usize = 1 << 17;

/// Opens a pre-vote. A node closes the connection if it is meant for another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct PreVote {
    pub cluster: u128,
    pub to: u32,
}
