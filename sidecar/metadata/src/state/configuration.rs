//! The change to a stream that goes together with a change of its labels.

use serde::{Deserialize, Serialize};

use super::ReplicationChange;
use super::command::{AlterStream, CreateStream};

/// See [`Command::Configure`](super::Command::Configure).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum StreamChange {
    Create(CreateStream),
    Alter { alter: AlterStream, ack_quorum: Option<u8> },
    CreateDeclared { create: CreateStream, min_replicas: u8 },
    Declare { alter: AlterStream, replication: ReplicationChange },
}
