//! The pause of the users after a metadata recovery (metadata layout 11).
//!
//! The lost voters may have deleted a user, taken a right or replaced a token. The nodes have seen
//! that, so each keeps its own table and offers it, and the voters take the newest. The pause ends
//! when every node has been heard, or when an operator confirms the users.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::security::Users;
use crate::wire::users::UserOffer;

/// What the voters know about the origin of their users, while those are paused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PausedUsers {
    /// The lineage in which the table was last in force.
    lineage: u64,
    /// Whether a node has offered all parts of exactly this table.
    is_held_by_a_node: bool,
    /// The nodes that may have a newer table.
    awaited: BTreeSet<String>,
}

impl PausedUsers {
    pub(super) fn new(lineage: u64, awaited: BTreeSet<String>) -> PausedUsers {
        PausedUsers { lineage, is_held_by_a_node: false, awaited }
    }

    pub(super) fn lineage(&self) -> u64 {
        self.lineage
    }

    /// Returns the names of the nodes that have not offered their tables yet.
    pub fn awaited(&self) -> impl Iterator<Item = &str> {
        self.awaited.iter().map(String::as_str)
    }

    /// Returns the table's lineage if a node serves that table, so that it is safe to give it to
    /// the nodes with an older one.
    pub(crate) fn lineage_held_by_a_node(&self) -> Option<u64> {
        self.is_held_by_a_node.then_some(self.lineage)
    }

    /// Takes one part of a node's table into `users`, unless they are newer. Returns whether the
    /// pause may end.
    pub(super) fn take(&mut self, users: &mut Users, node: &str, offer: &UserOffer) -> bool {
        let known = (self.lineage, users.version());
        if offer.version > known || (offer.version == known && !self.is_held_by_a_node) {
            *users = users.with_offer(offer);
            self.lineage = offer.version.0;
            self.is_held_by_a_node = offer.is_last();
        }
        let was_awaited = offer.is_last() && self.awaited.remove(node);
        was_awaited && self.awaited.is_empty() && self.is_held_by_a_node
    }
}
