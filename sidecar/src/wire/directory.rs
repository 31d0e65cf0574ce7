//! The messages of wire version 10 by which a node shows that its data directory is no old copy.

use serde::{Deserialize, Serialize};

use super::session::{FromNode, FromVoter, Registered, Registration};
use super::version::Versioned;
use crate::state::{DirectoryHistory, Stamp};

/// Anything that a node says on the control lane.
pub(crate) type NodeMessage = Versioned<FromNode, DirectoryRequest>;
/// Anything that a voter answers to the first message on the control lane.
pub(crate) type VoterMessage = Versioned<FromVoter, DirectoryAnswer>;

/// What a node says of its directory on the control lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DirectoryRequest {
    /// Asks any voter, leader or not, whether it remembers a later stamp. It begins no session.
    Check(DirectoryHistory),
    /// Takes the place of [`FromNode::Register`].
    Register(Registration, DirectoryHistory),
    /// The directory has made this stamp durable.
    Advanced(Stamp),
}

/// What a voter answers to [`DirectoryRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DirectoryAnswer {
    /// This voter remembers nothing that the directory lacks.
    NotBehind,
    /// The directory is an old copy, and must take a new storage id.
    Behind,
    /// Another process has a live session under this name, and serves at `address`.
    InUse { address: String },
    /// The registration is admitted, and the run has this incarnation.
    Admitted { registered: Registered, incarnation: u64 },
}
