//! The messages with which two nodes compare the stamps of their data directories.

#![expect(missing_docs, reason = "internal to the sidecar")]

use palisade_engine::id::{NodeId, StorageId};
use serde::{Deserialize, Serialize};

use crate::state::{DirectoryHistory, Stamp};

/// The only request on a data port connection on which two nodes compare stamps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRequest {
    Compare {
        cluster: u128,
        /// The requesting node.
        from: NodeId,
        /// The stamps that the requester knows of the node that it intends to reach.
        remembered: Vec<Remembered>,
    },
}

/// The response to a [`PeerRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerAnswer {
    Compared {
        /// The responding node.
        node: NodeId,
        history: DirectoryHistory,
        /// The stamps that the responder knows of the requester.
        remembered: Vec<Remembered>,
    },
}

/// The last stamp that one node has seen of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remembered {
    pub storage: StorageId,
    pub stamp: Stamp,
}

impl Remembered {
    /// Returns whether this stamp came from the process that now has `history`.
    pub fn is_start_of(&self, history: &DirectoryHistory) -> bool {
        self.storage == history.storage() && self.stamp.is_same_start(history.stamp())
    }

    /// Returns whether this stamp proves that the directory with `history` is a stale copy.
    pub fn is_ahead_of(&self, history: &DirectoryHistory) -> bool {
        self.storage == history.storage() && !history.contains(self.stamp)
    }
}
