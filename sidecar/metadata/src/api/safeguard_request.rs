//! The changes that only Palisade's own tools request. They have no stable API.

use super::CreateQueueRequest;
use crate::state::{Adoption, Command, CreateStream, OperationId, PartitionId, QueueConfig};
use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};

/// The JSON of each [`Command`] that the route takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[doc(hidden)]
pub enum ToolChange {
    RecordBackup { began_ms: u64 },
    Adopt(Adoption),
    AcceptLoss { partition: PartitionId, expected_epoch: Epoch, replica: NodeId },
    CreateQueue { create: CreateStream, config: QueueConfig, labels: Vec<(String, Option<String>)> },
}

impl From<ToolChange> for Command {
    fn from(change: ToolChange) -> Command {
        match change {
            ToolChange::RecordBackup { began_ms } => Command::RecordBackup { began_ms },
            ToolChange::Adopt(adoption) => Command::Adopt(adoption),
            ToolChange::AcceptLoss { partition, expected_epoch, replica } => {
                Command::AcceptLossOfFormer { partition, expected_epoch, replica }
            }
            ToolChange::CreateQueue { create, config, labels } => {
                Command::CreateQueue { create, config, labels }
            }
        }
    }
}

/// The body of `POST /v1/safeguards`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
#[doc(hidden)]
pub struct SafeguardRequest {
    pub change: ToolChange,
    #[serde(default)]
    pub dry_run: bool,
    #[serde(default)]
    pub operation_id: Option<OperationId>,
}

impl SafeguardRequest {
    #[must_use]
    pub fn new(change: ToolChange) -> SafeguardRequest {
        SafeguardRequest { change, dry_run: false, operation_id: None }
    }

    /// Requests a queue that has labels from the start.
    #[must_use]
    pub fn create_queue(
        request: &CreateQueueRequest,
        labels: Vec<(String, Option<String>)>,
    ) -> SafeguardRequest {
        let Command::CreateStream(create) = request.stream.command() else {
            unreachable!("this request creates a stream")
        };
        let config = request.config.clone();
        SafeguardRequest::new(ToolChange::CreateQueue { create, config, labels })
    }
}
