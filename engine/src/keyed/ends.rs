//! Keeps late changes out of transactions that have ended, as a log does for its batches.

use std::sync::{Mutex, MutexGuard, PoisonError};

use palisade_engine_format::transaction::TransactionId;
use palisade_engine_protocol::RecentEnds;
use tokio::sync::Notify;

/// What the handles of one open table share about the ends of transactions.
#[derive(Debug, Default)]
pub(crate) struct Ends {
    recent: Mutex<RecentEnds>,
    /// Notified when changes have stopped being pending.
    pub(crate) settled: Notify,
}

impl Ends {
    pub(crate) fn recent(&self) -> MutexGuard<'_, RecentEnds> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether a writer with this ticket may still add to the transaction.
    pub(crate) fn admits(&self, id: TransactionId, ticket: u32) -> bool {
        let recent = self.recent();
        !recent.has_ended(id) && recent.is_valid(ticket)
    }
}
