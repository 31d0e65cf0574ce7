//! Requests to change the set of voters.

use serde::{Deserialize, Serialize};

use crate::state::OperationId;

/// A change to the set of voters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VoterChange {
    /// Adds a voter that is waiting on an empty directory. It joins as a learner and gets its vote
    /// once it has caught up. If an existing member of that name answers at the address with its
    /// own directory, this records the member's new address.
    Add {
        /// The voter's name.
        name: String,
        /// Its `--listen` address, as the others reach it.
        address: String,
    },
    /// Permanently removes a voter, or a learner that never caught up.
    Remove {
        /// The voter's name.
        name: String,
        /// Removes the voter even if the rest then tolerate no further failure.
        force: bool,
    },
    /// Makes another voter the leader.
    Transfer {
        /// The voter's name.
        name: String,
    },
    /// Starts or ends a voter's maintenance. Starting it is refused if the remaining voters would
    /// not be a majority.
    Maintain {
        /// The voter's name.
        name: String,
        /// True to start the maintenance, false to end it.
        on: bool,
    },
}

impl std::fmt::Display for VoterChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            VoterChange::Add { name, address } => write!(f, "add voter {name} at {address}"),
            VoterChange::Remove { name, .. } => write!(f, "remove voter {name}"),
            VoterChange::Transfer { name } => write!(f, "make voter {name} the leader"),
            VoterChange::Maintain { name, on: true } => write!(f, "voter {name} into maintenance"),
            VoterChange::Maintain { name, on: false } => write!(f, "voter {name} is back"),
        }
    }
}

/// A [`VoterChange`] with its operation id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterRequest {
    /// The operation id. A retry must use the same one.
    pub operation: OperationId,
    /// The change.
    pub change: VoterChange,
    /// Returns the answer without making the change.
    pub dry_run: bool,
}
