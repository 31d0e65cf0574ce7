//! The messages of wire version 13: a client's token, and a node's copy of the users.

#![expect(missing_docs, reason = "internal to the sidecar")]

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::security::Users;
use crate::state::View;

/// A frame on the data port that may precede the hello, over TLS only. It has no `Debug`, because
/// it holds a secret.
#[derive(Serialize, Deserialize)]
#[expect(missing_debug_implementations, reason = "it holds a secret")]
pub struct Login {
    pub token: String,
}

/// A node's request on a lookup connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LookupV13 {
    /// Turns the connection into a feed of `Option<UserTable>`. `None` is a heartbeat.
    WatchUsers { known: TableVersion },
}

/// The lineage of a table, and the log index of its last change.
pub type TableVersion = (u64, u64);

/// The users as one voter has applied them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserTable {
    pub(crate) lineage: u64,
    pub users: Arc<Users>,
}

impl UserTable {
    pub fn of(view: &View) -> UserTable {
        UserTable { lineage: view.lineage, users: view.users() }
    }

    pub fn version(&self) -> TableVersion {
        (self.lineage, self.users.version())
    }
}
