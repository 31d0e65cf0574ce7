//! The transactions of one log: which are open, which were aborted, and which batches may join one
//! (`PROTOCOL.md`, "Transactions"). No I/O.
//!
//! Only committed batches change the spans. After a crash the spans are behind the log, and the
//! batches between them must be *replayed*.

use std::collections::VecDeque;
use std::ops::Range;

use palisade_engine_format::StoredBatch;
use palisade_engine_format::id::Offset;
use palisade_engine_format::transaction::{AbortList, Role, Spans, TransactionId};

use crate::dead_ranges::DeadRangeFinder;
use crate::options::TransactionTerms;
use crate::recent_ends::RecentEnds;
use crate::sequencer::SequenceError;

/// The aborts from which on the owner moves them into a list. A row then has about 45 KiB after a
/// million aborts.
const LIST_ABORTS_MIN: usize = 512;
/// The most aborts in one list, which must fit into the smallest arena.
const LIST_ABORTS_MAX: usize = 2048;
/// The most batches that wait in memory during a replay. The replay reads any others.
const PENDING_DURING_REPLAY_MAX: usize = 4096;

#[derive(Debug)]
pub struct TransactionTable {
    spans: Spans,
    /// The batches from this offset on were noted as they were appended.
    noted_start: Offset,
    /// The noted batches with a role that are not in the spans yet, in the order of the log.
    pending: VecDeque<(Range<Offset>, Role)>,
    ends: RecentEnds,
    dead_ranges: DeadRangeFinder,
    /// The aborts below this offset have been offered for a list.
    listed_end: Offset,
}

impl TransactionTable {
    /// Returns the table of a log that has the records `log`, and whose row has `spans`.
    pub fn new(spans: Spans, log: Range<Offset>) -> TransactionTable {
        let mut table = TransactionTable {
            spans,
            noted_start: log.end,
            pending: VecDeque::new(),
            ends: RecentEnds::default(),
            dead_ranges: DeadRangeFinder::default(),
            listed_end: Offset::ZERO,
        };
        table.truncate(log);
        table
    }

    pub fn spans(&self) -> &Spans {
        &self.spans
    }

    pub fn ticket(&self) -> u32 {
        self.ends.generation()
    }

    /// Returns the offsets that have not been replayed, if there are any.
    pub fn unreplayed(&self) -> Option<Range<Offset>> {
        Some(self.spans.covered()..self.noted_start).filter(|offsets| !offsets.is_empty())
    }

    /// Returns the first offset that may belong to an open transaction, among the committed ones.
    pub fn first_unstable(&self) -> Option<Offset> {
        self.spans.first_open().or(self.unreplayed().map(|offsets| offsets.start))
    }

    /// Returns the offset after the last batch that may have a role.
    pub fn end(&self) -> Offset {
        let known = self.unreplayed().map_or(self.spans.end(), |offsets| offsets.end);
        self.pending.back().map_or(known, |(offsets, _)| offsets.end)
    }

    /// Decides whether a batch of `producer` may be appended at `log_end`, and in which role.
    pub fn check(
        &self,
        terms: TransactionTerms,
        producer: u64,
        log_end: Offset,
    ) -> Result<Role, SequenceError> {
        if self.unreplayed().is_some() {
            return Err(SequenceError::Replaying);
        }
        match terms {
            TransactionTerms::Data { number, ticket } => {
                let id = TransactionId::new(producer, number);
                // The end of an open transaction is still to come, however old the ticket is.
                let is_known = self.ends.is_valid(ticket) || self.is_open(id);
                if is_known && !self.ends.has_ended(id) {
                    Ok(Role::Data(id))
                } else {
                    Err(SequenceError::TransactionEnded)
                }
            }
            TransactionTerms::End { producer, number, decision } => {
                let id = TransactionId::new(producer, number);
                Ok(Role::End { id, decision, first: self.first_of(id).unwrap_or(log_end) })
            }
            TransactionTerms::List { below } => Ok(Role::List { below }),
        }
    }

    fn first_of(&self, id: TransactionId) -> Option<Offset> {
        let pending = || self.pending.iter().find(|(_, role)| *role == Role::Data(id));
        let offsets = self.spans.open().get(&id).or_else(|| Some(&pending()?.0));
        offsets.map(|offsets| offsets.start)
    }

    fn is_open(&self, id: TransactionId) -> bool {
        let is_end = |role: &Role| matches!(role, Role::End { id: ended, .. } if *ended == id);
        self.first_of(id).is_some() && !self.pending.iter().any(|(_, role)| is_end(role))
    }

    /// Records a batch at the end of the log.
    pub fn note(&mut self, offsets: Range<Offset>, role: Role) {
        if let Role::End { id, .. } = role {
            self.ends.note(id);
        }
        if self.pending.len() >= PENDING_DURING_REPLAY_MAX && self.unreplayed().is_some() {
            self.pending.clear();
            self.noted_start = offsets.start;
        }
        self.pending.push_back((offsets, role));
    }

    /// Applies the noted batches below `committed`, unless earlier ones await their replay.
    pub fn commit(&mut self, committed: Offset) {
        if self.unreplayed().is_some() {
            return;
        }
        while let Some((offsets, role)) = self.pending.pop_front_if(|it| it.0.end <= committed) {
            self.apply(offsets, role);
        }
        self.spans.cover(committed);
    }

    /// Applies committed batches that were read from the start of the unreplayed offsets up to
    /// `end`. Damaged ones may be missing.
    pub fn replay(&mut self, batches: &[StoredBatch], end: Offset) {
        let end = end.min(self.noted_start);
        for batch in batches.iter().take_while(|batch| batch.base_offset() < end) {
            if let Some(role) = batch.role() {
                self.apply(batch.base_offset()..batch.next_offset(), role);
            }
        }
        self.spans.cover(end);
    }

    fn apply(&mut self, offsets: Range<Offset>, role: Role) {
        if offsets.end > self.spans.covered() {
            self.spans.apply(offsets.clone(), role);
            self.dead_ranges.apply(offsets, role, |range| self.spans.add_dead_range(range));
        }
    }

    /// Follows a trim, or the removal of end batches by compaction.
    pub fn forget_below(&mut self, start: Offset) {
        self.spans.cover(start.min(self.noted_start));
        self.spans.forget_below(start);
        self.dead_ranges.forget_below(start);
    }

    /// Follows a truncation or a reset that has left the records `log`.
    pub fn truncate(&mut self, log: Range<Offset>) {
        self.pending.retain(|(offsets, _)| log.start < offsets.end && offsets.end <= log.end);
        self.noted_start = self.noted_start.clamp(log.start, log.end);
        self.listed_end = self.listed_end.min(log.end);
        if self.spans.end() > log.end {
            // The spans cannot be undone. Only a loss of committed records leads here.
            self.spans = Spans::starting_at(log.start);
            self.dead_ranges = DeadRangeFinder::default();
            self.noted_start = log.end;
            self.pending.clear();
        }
        self.spans.uncover(log.end);
        self.forget_below(log.start);
    }

    /// Returns the next list for the owner to append and its bound, if one is due. A list that is
    /// not committed does no harm, because the next one has its aborts too.
    pub fn take_list(&mut self, log_start: Offset) -> Option<(AbortList, Offset)> {
        let aborts = self.spans.aborts();
        let offered = aborts.partition_point(|abort| abort.end < self.listed_end);
        if aborts.len() - offered < LIST_ABORTS_MIN {
            return None;
        }
        let aborts = aborts[..aborts.len().min(LIST_ABORTS_MAX)].to_vec();
        self.listed_end = Offset(aborts.last()?.end.0 + 1);
        Some((AbortList { log_start, aborts }, self.listed_end))
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::transaction::Decision;

    use super::*;

    const ID: TransactionId = TransactionId::new(7, 1);

    fn empty() -> TransactionTable {
        TransactionTable::new(Spans::default(), Offset(0)..Offset(0))
    }

    fn note(table: &mut TransactionTable, offset: u64, role: Role) {
        table.note(Offset(offset)..Offset(offset + 1), role);
    }

    fn abort(id: TransactionId, first: u64) -> Role {
        Role::End { id, decision: Decision::Abort, first: Offset(first) }
    }

    fn check_data(table: &TransactionTable, ticket: u32) -> Result<Role, SequenceError> {
        table.check(TransactionTerms::Data { number: ID.number, ticket }, ID.producer, Offset(9))
    }

    #[test]
    fn transaction_is_open_until_its_end_is_committed() {
        let mut table = empty();
        note(&mut table, 0, Role::Data(ID));
        note(&mut table, 1, abort(ID, 0));

        table.commit(Offset(1));
        assert_eq!(table.first_unstable(), Some(Offset(0)));
        assert_eq!(check_data(&table, 0), Err(SequenceError::TransactionEnded));

        table.truncate(Offset(0)..Offset(1));
        table.commit(Offset(2));
        assert_eq!(table.first_unstable(), Some(Offset(0)), "the end was truncated");
    }

    #[test]
    fn void_ticket_serves_only_an_open_transaction() {
        let mut table = empty();
        let void = table.ticket().wrapping_sub(2);
        assert_eq!(check_data(&table, void), Err(SequenceError::TransactionEnded));

        note(&mut table, 0, Role::Data(ID));

        assert_eq!(check_data(&table, void), Ok(Role::Data(ID)));
    }

    #[test]
    fn loss_of_a_committed_end_starts_a_replay() {
        let mut table = empty();
        note(&mut table, 3, Role::Data(ID));
        note(&mut table, 4, abort(ID, 3));
        table.commit(Offset(5));

        table.truncate(Offset(2)..Offset(4));

        assert_eq!(table.unreplayed(), Some(Offset(2)..Offset(4)));
        assert_eq!(table.first_unstable(), Some(Offset(2)));
        assert_eq!(check_data(&table, 0), Err(SequenceError::Replaying));
    }

    #[test]
    fn million_aborts_leave_a_small_table() {
        let mut table = empty();
        let mut end = 0;
        for number in 0..1_000_000 {
            let id = TransactionId::new(7, number);
            let list = table.take_list(Offset::ZERO).map(|(_, below)| Role::List { below });
            for role in [Role::Data(id), abort(id, end)].into_iter().chain(list) {
                note(&mut table, end, role);
                end += 1;
            }
            table.commit(Offset(end));
        }

        let lists = table.spans().lists_for(Offset::ZERO..Offset(end)).count();
        // Each list also has the dead range of its aborts.
        assert_eq!(lists, 1_000_000 / (LIST_ABORTS_MIN - 1));
        assert!(table.spans().aborts().len() <= LIST_ABORTS_MIN + 1);
    }
}
