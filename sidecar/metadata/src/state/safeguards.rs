//! The commands and the table of metadata layout 9.
//!
//! The layout also puts rules in force for older commands. They cannot apply before it, because
//! every voter must reach the same outcome for the entries of an existing Raft log.

#![expect(missing_docs, reason = "internal to the sidecar")]

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::id::{Epoch, NodeId, OperationId, PartitionId};
use super::{CreateStream, DEFAULTS_LAYOUT, QueueConfig, SAFEGUARDS_LAYOUT, TRANSACTIONS_LAYOUT};

/// Every voter must read layout 9.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SafeguardCommand {
    pub operation: OperationId,
    pub change: SafeguardChange,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SafeguardChange {
    /// Only puts the layout in force, as every other change does too.
    Begin,
    /// A complete backup of all streams began at this time, in milliseconds since 1970.
    RecordBackup {
        began_ms: u64,
    },
    Adopt(Adoption),
    /// An unclean election of a node that the metadata no longer lists for the partition. The
    /// proposer has seen that the node has a replica.
    AcceptLoss {
        partition: PartitionId,
        expected_epoch: Epoch,
        replica: NodeId,
    },
    /// Creates a queue together with its labels.
    CreateQueue {
        create: CreateStream,
        config: QueueConfig,
        labels: Vec<(String, Option<String>)>,
    },
    /// Creates the stream of the transaction coordinators, unless it exists (layout 10).
    CreateCoordinators,
    /// Only puts layout 11 in force.
    BeginDefaults,
}

impl SafeguardChange {
    /// Returns the layout that every voter must read.
    pub fn layout(&self) -> u8 {
        match self {
            SafeguardChange::CreateCoordinators => TRANSACTIONS_LAYOUT,
            SafeguardChange::BeginDefaults => DEFAULTS_LAYOUT,
            _ => SAFEGUARDS_LAYOUT,
        }
    }
}

/// The partitions of a stream that restored metadata does not know, as the nodes have reported it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    pub uuid: Uuid,
    pub name: String,
    /// Each node with the indexes of the partitions that it has.
    pub replicas: Vec<(NodeId, Vec<u32>)>,
    /// The stream's restore from a backup had not ended, so it stays closed.
    #[serde(default)]
    pub is_restoring: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Safeguards {
    pub(super) last_backup_ms: Option<u64>,
}
