//! Aborted transactions, and how a read hides their records.
//!
//! | bytes | field of an abort list |
//! |---|---|
//! | 8 | the log start of the owner that wrote it |
//! | 4 + n x 28 | aborts: producer id, number (4), first offset, offset of the end batch |
//!
//! An entry with the producer id 0 is a *dead range*: from its first offset up to its end, the log
//! has nothing but aborted batches, their ends and abort lists. No batch has that producer, so a
//! release that takes the entry for an abort hides nothing more.

use std::ops::Range;

use super::{Role, TransactionId};
use crate::compaction::Gap;
use crate::fields::{FieldReader, FieldVec};
use crate::id::Offset;
use crate::{FormatError, StoredBatch, Structure};

const ABORT_BYTES: usize = 28;

/// The id of an entry that stands for a dead range.
pub(super) const DEAD_RANGE: TransactionId = TransactionId::new(0, 0);

/// One aborted transaction in one log, or a dead range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Abort {
    pub id: TransactionId,
    /// The offset of its first record.
    pub first: Offset,
    /// The offset of its end batch.
    pub end: Offset,
}

impl Abort {
    /// Returns whether some of its records may be among `offsets`.
    #[must_use]
    pub fn overlaps(&self, offsets: &Range<Offset>) -> bool {
        self.first < offsets.end && offsets.start < self.end
    }

    pub(super) fn encode_all(aborts: &[Abort], fields: &mut FieldVec) {
        fields.count(aborts.len());
        for abort in aborts {
            fields.u64(abort.id.producer);
            fields.u32(abort.id.number);
            fields.u64(abort.first.0);
            fields.u64(abort.end.0);
        }
    }

    pub(super) fn decode_all(fields: &mut FieldReader<'_>) -> Result<Vec<Abort>, FormatError> {
        fields.list(ABORT_BYTES, |fields| {
            let id = TransactionId::new(fields.u64()?, fields.u32()?);
            Ok(Abort { id, first: Offset(fields.u64()?), end: Offset(fields.u64()?) })
        })
    }
}

/// The payload of a batch that takes aborts out of the replicas' rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbortList {
    /// The list lacks the aborts below this offset, which its writer had trimmed.
    pub log_start: Offset,
    pub aborts: Vec<Abort>,
}

impl AbortList {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut fields = FieldVec::default();
        fields.u64(self.log_start.0);
        Abort::encode_all(&self.aborts, &mut fields);
        fields.bytes
    }

    pub fn decode(payload: &[u8]) -> Result<AbortList, FormatError> {
        let mut fields = FieldReader::at(payload, 0, Structure::Batch);
        let log_start = Offset(fields.u64()?);
        let aborts = Abort::decode_all(&mut fields)?;
        fields.end()?;
        Ok(AbortList { log_start, aborts })
    }
}

/// The aborts that overlap a range of offsets, ordered for a search by transaction.
#[derive(Clone, Debug, Default)]
pub struct Aborts(Vec<Abort>);

impl Aborts {
    #[must_use]
    pub fn new(mut aborts: Vec<Abort>) -> Aborts {
        aborts.sort_unstable();
        Aborts(aborts)
    }

    /// Returns whether the batch holds records of one of these transactions.
    #[must_use]
    pub fn contain(&self, batch: &StoredBatch) -> bool {
        let Some(Role::Data(id)) = batch.role() else { return false };
        let from = self.0.partition_point(|abort| abort.id < id);
        let mut of_transaction = self.0[from..].iter().take_while(|abort| abort.id == id);
        of_transaction.any(|abort| (abort.first..abort.end).contains(&batch.base_offset()))
    }

    /// Returns the end of the dead range that has the offsets on both sides of `boundary`.
    #[must_use]
    pub fn dead_until(&self, boundary: Offset) -> Option<Offset> {
        let ranges = self.0.iter().take_while(|abort| abort.id == DEAD_RANGE);
        let around = ranges.filter(|range| range.first < boundary && boundary < range.end);
        around.map(|range| range.end).max()
    }

    /// Replaces the aborted batches and the abort lists by gaps.
    pub fn hide(&self, batches: &mut [StoredBatch]) {
        for batch in batches {
            if self.contain(batch) || matches!(batch.role(), Some(Role::List { .. })) {
                *batch = Gap::replacing(batch, false).to_batch();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transaction::control_batch;
    use crate::transaction::tests::stored;
    use crate::{RecordBatch, assert_golden};

    const ABORT: Abort =
        Abort { id: TransactionId { producer: 7, number: 3 }, first: Offset(4), end: Offset(9) };

    #[test]
    fn list_keeps_its_bytes_and_shows_no_record() {
        let list = AbortList { log_start: Offset(2), aborts: vec![ABORT] };
        let role = Role::List { below: Offset(10) };

        let mut batch = [stored(control_batch(list.encode().into()), role, 12)];

        assert_golden("abort-list-v4.bin", batch[0].bytes());
        assert_eq!((batch[0].role(), batch[0].iter().count()), (Some(role), 0));
        assert_eq!(AbortList::decode(&batch[0].payload()), Ok(list));
        assert!(AbortList::decode(&batch[0].payload()[1..]).is_err());
        Aborts::default().hide(&mut batch);
        assert!(batch[0].payload().is_empty());
    }

    #[test]
    fn only_the_aborted_transaction_is_hidden() {
        let data = |producer, number, offset| {
            let role = Role::Data(TransactionId::new(producer, number));
            stored(RecordBatch::single(b"tea").unwrap(), role, offset)
        };
        let mut batches = [data(7, 3, 4), data(7, 4, 5), data(8, 3, 6), data(7, 3, 8)];

        Aborts::new(vec![ABORT]).hide(&mut batches);

        assert_eq!(batches.map(|batch| batch.iter().count()), [0, 1, 1, 0]);
    }
}
