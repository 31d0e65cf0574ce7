//! The open and the aborted transactions in the committed part of a log, as its row holds them.
//!
//! | bytes | field |
//! |---|---|
//! | 8 | the offset below which the batches are covered |
//! | 8 | the offset after the last batch with a role |
//! | 4 + n x 28 | open transactions: producer id, number (4), first offset, end of the last batch |
//! | 4 + n x 28 | aborts and dead ranges that no list has (`aborts.rs`) |
//! | 4 + n x 16 | abort lists: first offset of their transactions, offset of the list |

use std::collections::BTreeMap;
use std::ops::Range;

use super::aborts::DEAD_RANGE;
use super::{Abort, Decision, Role, TransactionId};
use crate::FormatError;
use crate::fields::{FieldReader, FieldVec};
use crate::id::Offset;

const OPEN_BYTES: usize = 28;
const POINTER_BYTES: usize = 16;

/// Where an abort list is, and which records its transactions span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListPointer {
    pub first: Offset,
    pub offset: Offset,
}

/// A function of the committed batches that a log still has, up to [`covered`](Self::covered). Only
/// the dead ranges may differ between replicas, because each one may be missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spans {
    covered: Offset,
    end: Offset,
    open: BTreeMap<TransactionId, Range<Offset>>,
    /// The lowest start in `open`.
    first_open: Option<Offset>,
    /// In the order of their end batches.
    aborts: Vec<Abort>,
    /// In the order of the log.
    lists: Vec<ListPointer>,
}

impl Spans {
    /// Returns the spans of a log that has no transaction below `covered`.
    #[must_use]
    pub fn starting_at(covered: Offset) -> Spans {
        Spans { covered, ..Spans::default() }
    }

    /// The offset below which all batches have been applied.
    #[must_use]
    pub fn covered(&self) -> Offset {
        self.covered
    }

    /// The offset after the last batch with a role.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    /// The offsets from the first batch of each open transaction to the end of its last one.
    #[must_use]
    pub fn open(&self) -> &BTreeMap<TransactionId, Range<Offset>> {
        &self.open
    }

    #[must_use]
    pub fn first_open(&self) -> Option<Offset> {
        self.first_open
    }

    /// The aborts and dead ranges that no list has, in the order of their ends.
    #[must_use]
    pub fn aborts(&self) -> &[Abort] {
        &self.aborts
    }

    /// Iterates over the lists that may have an abort with records among `offsets`.
    pub fn lists_for(&self, offsets: Range<Offset>) -> impl Iterator<Item = ListPointer> {
        let from = self.lists.partition_point(|list| list.offset <= offsets.start);
        self.lists[from..].iter().copied().filter(move |list| list.first < offsets.end)
    }

    /// Records that no batch with a role lies between the last one and `end`.
    pub fn cover(&mut self, end: Offset) {
        self.covered = self.covered.max(end);
    }

    /// Follows a truncation to `end`, which has dropped no batch with a role.
    pub fn uncover(&mut self, end: Offset) {
        assert!(self.end <= end, "the spans have a batch that was truncated");
        self.covered = self.covered.min(end);
    }

    /// Applies the next batch with a role. A batch that is already covered changes nothing.
    pub fn apply(&mut self, offsets: Range<Offset>, role: Role) {
        if offsets.end <= self.covered {
            return;
        }
        self.covered = offsets.end;
        self.end = offsets.end;
        match role {
            Role::Data(id) => {
                self.first_open.get_or_insert(offsets.start);
                self.open.entry(id).or_insert(offsets.clone()).end = offsets.end;
            }
            Role::End { id, decision, first } => {
                // A repair can bring back a batch that this replica has seen only after its
                // compaction, so the owner's first offset counts too.
                let first = self.close(id).map_or(first, |own| own.min(first));
                if decision == Decision::Abort && first < offsets.start {
                    self.aborts.push(Abort { id, first, end: offsets.start });
                }
            }
            Role::List { below } => {
                let listed = self.aborts.partition_point(|abort| abort.end < below);
                let first = self.aborts.drain(..listed).map(|abort| abort.first).min();
                self.lists.extend(first.map(|first| ListPointer { first, offset: offsets.start }));
            }
        }
    }

    /// Records offsets that a stable read may skip, and joins them with their neighbours. They lie
    /// below the last batch with a role.
    pub fn add_dead_range(&mut self, mut offsets: Range<Offset>) {
        assert!(offsets.end < self.end, "an end batch follows a dead range");
        let mut index = self.aborts.partition_point(|abort| abort.end < offsets.start);
        while let Some(&Abort { id, first, end }) = self.aborts.get(index) {
            if id == DEAD_RANGE && (end == offsets.start || first == offsets.end) {
                offsets = offsets.start.min(first)..offsets.end.max(end);
                self.aborts.remove(index);
            } else {
                index += 1;
            }
        }
        // A list may end between two entries with the same end, and the second is then lost. So the
        // range follows the abort.
        let index = self.aborts.partition_point(|abort| abort.end <= offsets.end);
        self.aborts.insert(index, Abort { id: DEAD_RANGE, first: offsets.start, end: offsets.end });
    }

    /// Forgets the transactions that have no batch with a role left from `start` on, because of a
    /// trim or of compaction.
    pub fn forget_below(&mut self, start: Offset) {
        self.open.retain(|_, offsets| offsets.end > start);
        self.find_first_open();
        self.aborts.drain(..self.aborts.partition_point(|abort| abort.end <= start));
        self.lists.drain(..self.lists.partition_point(|list| list.offset <= start));
    }

    fn close(&mut self, id: TransactionId) -> Option<Offset> {
        let first = self.open.remove(&id)?.start;
        if self.first_open == Some(first) {
            self.find_first_open();
        }
        Some(first)
    }

    fn find_first_open(&mut self) {
        self.first_open = self.open.values().map(|offsets| offsets.start).min();
    }

    pub(crate) fn encode(&self, fields: &mut FieldVec) {
        fields.u64(self.covered.0);
        fields.u64(self.end.0);
        fields.count(self.open.len());
        for (id, offsets) in &self.open {
            fields.u64(id.producer);
            fields.u32(id.number);
            fields.u64(offsets.start.0);
            fields.u64(offsets.end.0);
        }
        Abort::encode_all(&self.aborts, fields);
        fields.count(self.lists.len());
        for list in &self.lists {
            fields.u64(list.first.0);
            fields.u64(list.offset.0);
        }
    }

    pub(crate) fn decode(fields: &mut FieldReader<'_>) -> Result<Spans, FormatError> {
        let covered = Offset(fields.u64()?);
        let end = Offset(fields.u64()?);
        let open = fields.list(OPEN_BYTES, |fields| {
            let id = TransactionId::new(fields.u64()?, fields.u32()?);
            Ok((id, Offset(fields.u64()?)..Offset(fields.u64()?)))
        })?;
        let aborts = Abort::decode_all(fields)?;
        let lists = fields.list(POINTER_BYTES, |fields| {
            Ok(ListPointer { first: Offset(fields.u64()?), offset: Offset(fields.u64()?) })
        })?;
        // Later batches are added behind these, and the result must decode again.
        let is_ordered = end <= covered
            && open.iter().all(|(_, offsets)| offsets.start < offsets.end && offsets.end <= end)
            && aborts.last().is_none_or(|abort| abort.end < end)
            && lists.last().is_none_or(|list| list.offset < end)
            && aborts.is_sorted_by_key(|abort| abort.end)
            && lists.is_sorted_by_key(|list| list.offset);
        if !is_ordered {
            return Err(fields.refuse("order of the transactions", covered.0));
        }
        let open = open.into_iter().collect();
        let mut spans = Spans { covered, end, open, first_open: None, aborts, lists };
        spans.find_first_open();
        Ok(spans)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Structure, assert_golden};

    fn id(producer: u64) -> TransactionId {
        TransactionId::new(producer, 1)
    }

    fn end(producer: u64, decision: Decision, first: u64) -> Role {
        Role::End { id: id(producer), decision, first: Offset(first) }
    }

    /// Applies one batch for each offset from 0 on.
    fn spans_of(roles: &[Role]) -> Spans {
        let mut spans = Spans::default();
        for (offset, role) in (0..).zip(roles) {
            spans.apply(Offset(offset)..Offset(offset + 1), *role);
        }
        spans
    }

    fn with_everything() -> Spans {
        spans_of(&[
            Role::Data(id(1)),
            end(1, Decision::Abort, 0),
            Role::Data(id(2)),
            Role::Data(id(3)),
            end(2, Decision::Abort, 2),
            Role::List { below: Offset(2) },
            Role::Data(id(3)),
        ])
    }

    #[test]
    fn spans_keep_their_bytes() {
        let mut fields = FieldVec::default();
        let decode = |bytes| Spans::decode(&mut FieldReader::at(bytes, 0, Structure::Table));

        with_everything().encode(&mut fields);

        assert_golden("transaction_spans.v1.bin", &fields.bytes);
        assert_eq!(decode(&fields.bytes), Ok(with_everything()));
        assert!((0..fields.bytes.len()).all(|end| decode(&fields.bytes[..end]).is_err()));
    }

    #[test]
    fn spans_with_a_batch_beyond_their_end_are_refused() {
        let changes: [fn(&mut Spans); 3] = [
            |spans| spans.open.values_mut().for_each(|offsets| offsets.end = Offset(8)),
            |spans| spans.aborts[0].end = Offset(7),
            |spans| spans.lists[0].offset = Offset(7),
        ];
        for change in changes {
            let mut spans = with_everything();
            let mut fields = FieldVec::default();

            change(&mut spans);
            spans.encode(&mut fields);

            let mut fields = FieldReader::at(&fields.bytes, 0, Structure::Table);
            assert!(Spans::decode(&mut fields).is_err());
        }
    }

    #[test]
    fn end_closes_only_its_own_number() {
        let other = TransactionId::new(1, 0);
        let late = Role::End { id: other, decision: Decision::Abort, first: Offset(1) };

        let spans = spans_of(&[Role::Data(id(1)), late]);

        assert_eq!((spans.first_open(), spans.aborts()), (Some(Offset(0)), &[][..]));
    }

    #[test]
    fn list_takes_the_aborts_below_its_bound() {
        let spans = with_everything();

        let pointer = ListPointer { first: Offset(0), offset: Offset(5) };
        assert_eq!(Vec::from_iter(spans.lists_for(Offset(0)..Offset(1))), [pointer]);
        assert_eq!(spans.aborts(), [Abort { id: id(2), first: Offset(2), end: Offset(4) }]);
    }

    #[test]
    fn transaction_stays_open_until_its_last_batch_is_trimmed() {
        let mut spans = with_everything();

        spans.forget_below(Offset(6));
        assert_eq!((spans.first_open(), spans.aborts()), (Some(Offset(3)), &[][..]));
        assert_eq!(spans.lists_for(Offset(0)..Offset(7)).count(), 0);

        spans.forget_below(Offset(7));
        assert_eq!(spans.first_open(), None);
    }
}
