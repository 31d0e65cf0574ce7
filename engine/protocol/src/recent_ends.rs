//! Keeps late writes out of transactions that have ended (`PROTOCOL.md`, "Transactions").

use std::collections::BTreeMap;

use palisade_engine_format::transaction::TransactionId;

/// The producers in one generation. A ticket stays valid for at least this many ends.
const GENERATION_PRODUCERS_MAX: usize = 1024;

/// The last transaction that each recent producer has ended in one participant.
///
/// A writer notes the [`generation`](Self::generation) as its *ticket*, and then has the
/// coordinator confirm that its transaction is undecided. So the transaction's end comes after the
/// ticket, and is remembered for as long as the ticket is valid.
#[derive(Clone, Debug, Default)]
pub struct RecentEnds {
    generation: u32,
    current: BTreeMap<u64, u32>,
    previous: BTreeMap<u64, u32>,
}

impl RecentEnds {
    pub fn generation(&self) -> u32 {
        self.generation
    }

    pub fn note(&mut self, id: TransactionId) {
        if self.current.len() == GENERATION_PRODUCERS_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.generation = self.generation.wrapping_add(1);
        }
        let last = self.current.entry(id.producer).or_default();
        *last = id.number.max(*last);
    }

    /// Returns whether the transaction, or a later one of its producer, is known to have ended.
    pub fn has_ended(&self, id: TransactionId) -> bool {
        [&self.current, &self.previous]
            .into_iter()
            .any(|ends| ends.get(&id.producer).is_some_and(|last| *last >= id.number))
    }

    /// Returns whether all ends since `ticket` are remembered.
    pub fn is_valid(&self, ticket: u32) -> bool {
        self.generation.wrapping_sub(ticket) <= 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_is_remembered_while_an_earlier_ticket_is_valid() {
        let mut ends = RecentEnds::default();
        let ticket = ends.generation();
        let ended = TransactionId::new(u64::MAX, 5);
        ends.note(ended);
        ends.note(TransactionId::new(u64::MAX, 4));
        assert!(!ends.has_ended(TransactionId::new(u64::MAX, 6)));

        for producer in 1..3 * GENERATION_PRODUCERS_MAX as u64 {
            ends.note(TransactionId::new(producer, 1));

            assert!(ends.has_ended(ended) || !ends.is_valid(ticket));
            assert!(ends.is_valid(ticket) || producer > GENERATION_PRODUCERS_MAX as u64);
        }
        assert!(!ends.has_ended(ended));
    }
}
