//! The command that creates or alters a stream together with its labels (metadata layout 7).

use serde::{Deserialize, Serialize};

use super::CompactionConfig;
use super::command::{AlterStream, CreateStream};
use super::id::OperationId;
use super::{CONFIGURATION_LAYOUT, REPLICATION_LAYOUT, ReplicationChange};

/// Takes effect as a whole or not at all. Its outcome is recorded under its operation id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    #[doc(hidden)]
    pub operation: OperationId,
    #[doc(hidden)]
    pub stream: StreamChange,
    /// Each key with its new value, or `None` to remove it.
    #[doc(hidden)]
    pub labels: Vec<(String, Option<String>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum StreamChange {
    Create(CreateStream),
    Alter { alter: AlterStream, ack_quorum: Option<u8> },
    CreateDeclared { create: CreateStream, min_replicas: u8 },
    Declare { alter: AlterStream, replication: ReplicationChange },
}

impl Configuration {
    /// Returns the layout that every voter must read.
    #[doc(hidden)]
    #[must_use]
    pub fn layout(&self) -> u8 {
        match self.stream {
            _ if self.labels.iter().any(|(key, _)| CompactionConfig::is_label(key)) => {
                REPLICATION_LAYOUT
            }
            StreamChange::Create(_) | StreamChange::Alter { .. } => CONFIGURATION_LAYOUT,
            StreamChange::CreateDeclared { .. } | StreamChange::Declare { .. } => {
                REPLICATION_LAYOUT
            }
        }
    }
}
