//! What guards against the loss of records: the adoption of streams, and the last backup's time.

#![expect(missing_docs, reason = "internal to the sidecar")]

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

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
