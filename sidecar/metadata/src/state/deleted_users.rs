//! The names of deleted users (metadata layout 11).
//!
//! A certificate names its user, and outlives it. A new user of that name would give the old
//! certificates its rights, so the voters remember the name until an operator reuses it on purpose.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::security::Users;

/// The most names that are remembered. The oldest one makes room.
const NAMES_MAX: usize = 10_000;

/// The names, oldest first. A clone shares their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DeletedUsers(Arc<VecDeque<String>>);

impl DeletedUsers {
    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|deleted| deleted == name)
    }

    /// Remembers the users that a change of the table has removed.
    pub(super) fn follow(&mut self, before: &Users, after: &Users) {
        for user in before.iter().filter(|user| after.get(&user.name).is_none()) {
            let names = Arc::make_mut(&mut self.0);
            names.retain(|name| *name != user.name);
            if names.len() == NAMES_MAX {
                names.pop_front();
            }
            names.push_back(user.name.clone());
        }
    }
}
