//! The stream of the transaction coordinators, and the nodes' wire versions (metadata layout 10).
//!
//! A node of an earlier release cannot follow a log with transactions. So the stream is created
//! only if every node is new enough, and the leader opens no session for an older node afterwards.

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};

use super::shared_map::SharedMap;
use super::{Node, Stream, StreamRole, View};

/// The stream whose owners coordinate transactions. It has the role of a stream that stores groups,
/// so the tools of earlier releases leave it alone.
pub const TRANSACTIONS_STREAM: &str = "__transactions";
/// The number of its partitions. A transactional id belongs to the one that it hashes to as a key.
pub const TRANSACTION_PARTITIONS: u32 = 8;

/// For each node, an incarnation and the newest wire version of its release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeVersions(pub(super) SharedMap<NodeId, (u64, u8)>);

impl Stream {
    pub(super) fn stores_transactions(&self) -> bool {
        self.name == TRANSACTIONS_STREAM && self.role() == StreamRole::Groups
    }
}

#[doc(hidden)]
impl View {
    #[must_use]
    pub fn has_transactions(&self) -> bool {
        self.stream_by_name(TRANSACTIONS_STREAM).is_some_and(Stream::stores_transactions)
    }

    /// Returns the wire version of the node's last incarnation, if that was recorded.
    #[must_use]
    pub fn wire_version(&self, node: &Node) -> Option<u8> {
        let (incarnation, version) = *self.versions.as_ref()?.0.get(&node.id)?;
        (incarnation == node.incarnation).then_some(version)
    }
}
