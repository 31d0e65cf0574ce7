//! The command that creates or alters a stream together with its labels (metadata layout 7).

use serde::{Deserialize, Serialize};

use super::command::{AlterStream, CreateStream};
use super::id::OperationId;

/// Takes effect as a whole or not at all. Its outcome is recorded under its operation id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    pub(crate) operation: OperationId,
    pub(crate) stream: StreamChange,
    /// Each key with its new value, or `None` to remove it.
    pub(crate) labels: Vec<(String, Option<String>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StreamChange {
    Create(CreateStream),
    Alter { alter: AlterStream, ack_quorum: Option<u8> },
}
