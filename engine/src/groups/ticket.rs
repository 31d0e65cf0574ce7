//! Keeps late positions out of transactions that have ended, as a log does for its batches.

use std::sync::{Mutex, MutexGuard, PoisonError};

use palisade_engine_format::transaction::TransactionId;
use palisade_engine_protocol::RecentEnds;
use tokio::sync::Notify;

use super::Groups;

/// What the handles of one open [`Groups`] share about the ends of transactions.
#[derive(Debug, Default)]
pub(super) struct Ends {
    recent: Mutex<RecentEnds>,
    /// Notified when positions have stopped being pending.
    pub(super) settled: Notify,
}

impl Ends {
    pub(super) fn recent(&self) -> MutexGuard<'_, RecentEnds> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Like a partition's [`Ticket`](crate::transactions::Ticket), for positions.
#[derive(Clone, Debug)]
pub struct GroupTicket {
    pub(super) groups: Groups,
    pub(super) generation: u32,
}

impl GroupTicket {
    /// Returns a handle whose [`commit`](Groups::commit) and [`store`](Groups::store) take effect
    /// only when the transaction commits.
    #[must_use]
    pub fn for_transaction(self, id: TransactionId) -> Groups {
        Groups { transaction: Some((id, self.generation)), ..self.groups }
    }
}
