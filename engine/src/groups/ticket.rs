//! The ticket that keeps late positions out of transactions that have ended.

use palisade_engine_format::transaction::TransactionId;

use super::Groups;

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
