//! What a standalone partition is used for: ordinary records, or the state of a component.

use crate::{RecordLayout, StoredBatch};

/// The start of the payload of every batch of state. The purpose follows it.
pub const STATE_MAGIC: &[u8; 6] = b"PSTATE";

/// The component that a partition's state belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Keyed = 1,
    Queue = 2,
    Groups = 3,
    Transactions = 4,
}

/// What a partition holds, as its row says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Usage {
    /// The row does not say. It is that of a replica, or from release 0.4.0 or earlier.
    #[default]
    Unknown,
    Records,
    State(Purpose),
}

impl Usage {
    /// Returns the usage of a log that ends with `batch`.
    pub fn of_last(batch: &StoredBatch) -> Usage {
        let payload = batch.payload();
        let is_opaque = batch.encoding().layout == RecordLayout::Opaque;
        match payload.strip_prefix(STATE_MAGIC).filter(|_| is_opaque) {
            Some([purpose, ..]) => Usage::from_byte(*purpose).unwrap_or(Usage::Records),
            _ => Usage::Records,
        }
    }

    /// Returns whether only the partition's component may delete its records.
    pub fn is_state(self) -> bool {
        matches!(self, Usage::State(_))
    }

    /// Returns whether any caller may append. A queue keeps its jobs and its state in one log.
    #[inline]
    pub fn takes_records(self) -> bool {
        matches!(self, Usage::Unknown | Usage::Records | Usage::State(Purpose::Queue))
    }

    pub fn to_byte(self) -> Option<u8> {
        match self {
            Usage::Unknown => None,
            Usage::Records => Some(0),
            Usage::State(purpose) => Some(purpose as u8),
        }
    }

    pub fn from_byte(byte: u8) -> Option<Usage> {
        let purposes = [Purpose::Keyed, Purpose::Queue, Purpose::Groups, Purpose::Transactions];
        let mut all = purposes.into_iter().map(Usage::State).chain([Usage::Records]);
        all.find(|usage| usage.to_byte() == Some(byte))
    }
}
