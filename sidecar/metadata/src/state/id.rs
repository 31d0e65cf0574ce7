//! Identifiers in the metadata. Only `apply` assigns node ids and epochs, and it never reuses them.

use std::fmt;

use palisade_engine::id as engine;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::host;

/// The id of a node. Ids start at 1 and fit in the 24 bits that an [`Epoch`] has for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u32);

impl NodeId {
    /// The highest node id.
    pub const MAX: NodeId = NodeId(engine::NodeId::MAX);
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// The id of one data directory. A wiped disk gets a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StorageId(pub Uuid);

/// The idempotency key of a change: a retry with the same id gets the original outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OperationId(pub Uuid);

impl OperationId {
    /// Returns a new random id. Only callers use this, because `apply` must be deterministic.
    #[must_use]
    pub fn random() -> OperationId {
        OperationId(host::random_uuid())
    }

    /// Returns the id that records the start of the operation, for operations whose effect and
    /// outcome are separate log entries.
    #[doc(hidden)]
    pub fn begun(self) -> OperationId {
        OperationId(Uuid::from_u128(!self.0.as_u128()))
    }
}

impl fmt::Display for OperationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The id of one partition of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId {
    /// The stream's uuid.
    pub stream: Uuid,
    /// The partition's index in the stream, from 0.
    pub index: u32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.stream, self.index)
    }
}

/// A fencing token: `(term, ballot, node)`, ordered by those fields.
///
/// It is packed into a `u64` in the same way as the engine's epoch (32/8/24 bits; `PROTOCOL.md` 1).
/// Node 0 means that the term has no owner yet.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

impl Epoch {
    /// An epoch below every epoch that was ever granted.
    pub const NONE: Epoch = Epoch(0);

    /// Returns the epoch in which the voters appoint `node` as the owner of `term`.
    ///
    /// # Panics
    ///
    /// If `node` is above [`NodeId::MAX`]. The metadata never assigns such an id.
    #[must_use]
    pub fn named(term: u32, node: NodeId) -> Epoch {
        assert!(node <= NodeId::MAX, "node ids fit 24 bits");
        Epoch::from_parts(term, 0, node)
    }

    /// Packs an epoch whose node may be 0, which the engine's node ids cannot express.
    fn from_parts(term: u32, ballot: u8, node: NodeId) -> Epoch {
        Epoch(u64::from(term) << 32 | u64::from(ballot) << 24 | u64::from(node.0))
    }

    fn to_engine(self) -> engine::Epoch {
        engine::Epoch::from_packed(self.0)
    }

    /// Returns the epoch that replicas promise in `term`. It is below every owner's epoch in that
    /// term.
    #[must_use]
    pub fn promise_of(term: u32) -> Epoch {
        Epoch(engine::Epoch::promise_of(term).packed())
    }

    /// Parses the display form, `TERM.BALLOT.NODE`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Epoch> {
        let mut parts = text.split('.');
        let term: u32 = parts.next()?.parse().ok()?;
        let ballot: u8 = parts.next()?.parse().ok()?;
        let node: u32 = parts.next()?.parse().ok()?;
        let is_valid = parts.next().is_none() && node <= NodeId::MAX.0;
        is_valid.then(|| Epoch::from_parts(term, ballot, NodeId(node)))
    }

    /// Returns the packed form, which sorts in epoch order.
    #[must_use]
    pub fn packed(self) -> u64 {
        self.0
    }

    /// Returns the term.
    #[must_use]
    pub fn term(self) -> u32 {
        self.to_engine().term()
    }

    /// Returns the ballot, which is 0 for an owner that the voters appointed.
    #[must_use]
    pub fn ballot(self) -> u8 {
        self.to_engine().ballot()
    }

    /// Returns the owner, or `None` if the node field is 0.
    #[must_use]
    pub fn node(self) -> Option<NodeId> {
        self.to_engine().node().map(|node| NodeId(node.get()))
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.to_engine(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsed_epoch_is_displayed_unchanged_by_the_engine() {
        for text in ["0.0.0", "7.0.0", "7.3.0", "7.3.2", "4294967295.255.16777215"] {
            assert_eq!(Epoch::parse(text).unwrap().to_string(), text);
        }
        for text in ["7.0", "7.0.1.1", "7.256.1", "7.0.16777216"] {
            assert_eq!(Epoch::parse(text), None, "{text}");
        }
    }
}
