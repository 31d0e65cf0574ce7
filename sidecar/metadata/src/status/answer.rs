//! The results of proposals and leader checks. They always arrive within the caller's deadline.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::state::{Done, OperationId, Refusal};

/// The result of a proposed change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// A majority committed the change, and it took effect.
    Admitted {
        /// The index of the change in the metadata log.
        index: u64,
        /// The id of the operation.
        operation_id: OperationId,
        /// The result of the command.
        response: Done,
    },
    /// The change did not take effect and never will. On a retry after [`Answer::Unknown`], this
    /// covers the first attempt only if `retry_after` is zero.
    Refused {
        /// The cause.
        reason: Refusal,
        /// The number of voters that this process can reach, including itself.
        live: usize,
        /// The number of voters that make a majority.
        needed: usize,
        /// The names of the voters that cannot be reached.
        missing: Vec<String>,
        /// The time after which a retry may succeed. Zero means that the same request will fail
        /// again.
        retry_after: Duration,
    },
    /// The change was sent, but its outcome is unknown: it may have taken effect, or may still do
    /// so. Look the operation up by its id, or retry with the same id.
    Unknown {
        /// The id for the look-up or the retry.
        operation_id: OperationId,
    },
}

/// Proof that this voter was the leader, from a round trip to a majority that began after the
/// request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmed {
    /// The lineage of the log.
    pub lineage: u64,
    /// This voter's applied index right after the round. It covers at least every change that was
    /// committed before this voter became the leader.
    pub index: u64,
    /// The Raft term. It must not be used as a fencing token.
    pub term: u64,
}

/// The addresses of the voter to ask instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterHint {
    /// The voter's name.
    pub name: String,
    /// Its `--listen` address.
    pub address: String,
    /// Its `--admin-listen` address, if known.
    pub admin_address: Option<String>,
}

/// This voter could not prove that it leads.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this voter does not lead (live {live}, needed {needed})")]
pub struct NotLeading {
    /// The leader, if one is known.
    pub leader: Option<VoterHint>,
    /// The number of voters that this process can reach, including itself.
    pub live: usize,
    /// The number of voters that make a majority.
    pub needed: usize,
}
