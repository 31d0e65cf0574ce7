//! Requests to change the set of voters.

use serde::{Deserialize, Serialize};

use crate::state::OperationId;

/// A change of the voters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VoterChange {
    /// Takes in a voter that waits on an empty directory. It learns first and votes once it has
    /// caught up. If a member of that name answers there on its own directory, this records its new
    /// address.
    Add {
        /// Its name.
        name: String,
        /// Its `--listen` address, as the others reach it.
        address: String,
    },
    /// Removes a voter, or a learner that never caught up, for good.
    Remove {
        /// Its name.
        name: String,
        /// Accept that no further failure is survived afterwards.
        force: bool,
    },
    /// Makes another voter the leader.
    Transfer {
        /// Its name.
        name: String,
    },
    /// Says that a voter is about to stop for a while, or is back. Refused if the rest would not be a majority.
    Maintain {
        /// Its name.
        name: String,
        /// Whether it begins.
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

/// A change of the voters under its operation id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterRequest {
    /// The id a retry repeats.
    pub operation: OperationId,
    /// What to change.
    pub change: VoterChange,
    /// Only tell what would be answered.
    pub dry_run: bool,
}
