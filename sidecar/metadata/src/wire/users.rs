//! A client's token, a node's copy of the users, and the offer of that copy to recovered voters.

#![expect(missing_docs, reason = "internal to the sidecar")]

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::security::{User, Users};
use crate::state::View;

/// The most users in one offer, so that it fits a request and a log entry.
const OFFERED_USERS_MAX: usize = 32;

/// A frame on the data port that may precede the hello, over TLS only. It has no `Debug`, because
/// it holds a secret.
#[derive(Serialize, Deserialize)]
#[expect(missing_debug_implementations, reason = "it holds a secret")]
pub struct Login {
    pub token: String,
}

/// One message of the feed of users. `None` is a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserUpdate(pub Option<UserTable>);

/// The lineage of a table, and the log index of its last change.
pub type TableVersion = (u64, u64);

/// The users as one voter has applied them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserTable {
    pub(crate) lineage: u64,
    pub users: Arc<Users>,
}

/// A part of a node's table: all of its users whose names are in `first..end`. A node sends the
/// parts in order, on a lookup connection, and gets an [`OfferAnswer`] for each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserOffer {
    pub version: TableVersion,
    first: String,
    /// `None` in the last part.
    end: Option<String>,
    pub(crate) users: Vec<User>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferAnswer {
    Taken,
    /// The users are not paused, so the voters need no further part.
    NotPaused,
    /// This voter does not lead, or could not commit the part. Start again later.
    Retry,
}

impl UserTable {
    /// Returns the table that a node should take in place of the one that it has, if any.
    pub fn newer_than(known: TableVersion, view: &View) -> Option<UserTable> {
        let lineage = match view.paused_users() {
            None => view.lineage,
            // A node without a table would offer this one back, as if it had followed the lost
            // voters.
            Some(_) if known == TableVersion::default() => return None,
            Some(paused) => paused.lineage_held_by_a_node()?,
        };
        Some(UserTable { lineage, users: view.users() }).filter(|table| table.version() > known)
    }

    pub fn version(&self) -> TableVersion {
        (self.lineage, self.users.version())
    }

    /// Splits the table into offers. There is at least one.
    pub fn offers(&self) -> Vec<UserOffer> {
        let mut users = self.users.iter().peekable();
        let mut offers = Vec::new();
        let mut next = Some(String::new());
        while let Some(first) = next {
            let part = users.by_ref().take(OFFERED_USERS_MAX).cloned().collect();
            next = users.peek().map(|user| user.name.clone());
            offers.push(UserOffer {
                version: self.version(),
                first,
                end: next.clone(),
                users: part,
            });
        }
        offers
    }
}

impl UserOffer {
    pub(crate) fn is_last(&self) -> bool {
        self.end.is_none()
    }

    pub(crate) fn spans(&self, name: &str) -> bool {
        name >= self.first.as_str() && self.end.as_deref().is_none_or(|end| name < end)
    }
}
