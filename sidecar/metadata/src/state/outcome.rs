//! The results of `apply`, which are identical on every voter.

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::id::OperationId;
use super::refusal::Refusal;
use super::work::Work;

/// The state machine's result for one proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command took effect.
    Done(Done),
    /// The command was rejected and changed nothing.
    Refused(Refusal),
}

/// The result of a command that took effect.
///
/// Results are stored, so variants may be appended but never changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Done {
    /// The command has no result value.
    Nothing,
    /// The node is registered. The view at this log index holds its grants.
    NodeRegistered {
        /// The id.
        node: NodeId,
        /// The cluster's id.
        cluster: Uuid,
    },
    /// The stream was created.
    StreamCreated {
        /// The stream's uuid.
        stream: Uuid,
    },
    /// The partition has a new term.
    OwnerElected {
        /// The owner's epoch, or `(term, 0, 0)` during the election.
        epoch: Epoch,
    },
    /// A batched command changed some partitions and skipped the rest as out of date.
    Changed {
        /// The total number.
        partitions: u32,
    },
}

/// The stored outcome of an operation, which retries receive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The operation's position among the stored operations.
    pub sequence: u64,
    /// The id.
    pub id: OperationId,
    /// The command's checksum, which distinguishes a retry from a reused id.
    pub command_crc: u32,
    /// The log index of the first attempt.
    pub index: u64,
    /// The outcome of the first attempt.
    pub outcome: Outcome,
    /// The background work that the command started.
    pub work: Option<Work>,
}
