//! The ids of changes and of partitions in the metadata.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::host;

/// The idempotency key of a change: a retry with the same id gets the original outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OperationId(pub Uuid);

impl OperationId {
    /// Returns a new random id. Only callers use this, because `apply` must be deterministic.
    #[must_use]
    pub fn random() -> OperationId {
        OperationId(host::random_uuid())
    }

    /// Returns the id that records the start of the operation, for operations whose effect and
    /// outcome are separate log entries.
    #[doc(hidden)]
    pub fn begun(self) -> OperationId {
        OperationId(Uuid::from_u128(!self.0.as_u128()))
    }
}

impl fmt::Display for OperationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The id of one partition of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId {
    /// The stream's uuid.
    pub stream: Uuid,
    /// The partition's index in the stream, from 0.
    pub index: u32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.stream, self.index)
    }
}
