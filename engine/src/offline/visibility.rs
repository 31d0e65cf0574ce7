//! Decides which stored records a reader of the running partition would get. No I/O.

use palisade_engine_format::compaction::{Gap, sparse_batch};
use palisade_engine_format::id::Offset;
use palisade_engine_format::transaction::{Aborts, Role, Spans};
use palisade_engine_format::{RecordLayout, StoredBatch};

/// Whether transactions let a reader see the records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// The records are outside a transaction, or their transaction has committed.
    Readable,
    /// Their transaction was aborted.
    Aborted,
    /// The end of their transaction is not among the batches, so it may have ended either way.
    Undecided,
    /// The records become readable when an earlier, undecided transaction ends.
    HeldBack,
}

/// What a raw read knows about the records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BatchStatus {
    /// The records below this offset were deleted. The first batch can still hold some of them.
    pub log_start: Offset,
    /// Whether a reader sees the other records.
    pub visibility: Visibility,
}

impl BatchStatus {
    /// Returns `batch` without the records that a reader must not see. An opaque batch cannot be
    /// split, so it keeps its deleted records.
    pub(super) fn readable_part(self, batch: &StoredBatch) -> StoredBatch {
        let is_list = matches!(batch.role(), Some(Role::List { .. }));
        if self.visibility != Visibility::Readable || is_list {
            return Gap::replacing(batch, false).to_batch();
        }
        let is_whole = matches!(batch.encoding().layout, RecordLayout::Opaque | RecordLayout::Gap);
        if is_whole || batch.base_offset() >= self.log_start {
            return batch.clone();
        }
        let keep: Vec<_> = batch.iter().map(|(offset, _)| offset >= self.log_start).collect();
        // Without the batch's codec, the caller gets the same error when it asks for the records.
        sparse_batch(batch, &keep).unwrap_or_else(|_| batch.clone())
    }
}

/// Collects the outcomes of transactions from the batches of a log, in their order.
#[derive(Debug, Default)]
pub(super) struct OutcomeScan(Spans);

impl OutcomeScan {
    pub(super) fn add(&mut self, batch: &StoredBatch) {
        // A list only repeats the aborts whose end batches came before it.
        if let Some(role @ (Role::Data(_) | Role::End { .. })) = batch.role() {
            self.0.apply(batch.base_offset()..batch.next_offset(), role);
        }
    }

    pub(super) fn finish(self) -> Outcomes {
        Outcomes { aborts: Aborts::new(self.0.aborts().to_vec()), spans: self.0 }
    }
}

/// The outcomes of the transactions in the batches that were scanned.
#[derive(Debug)]
pub(super) struct Outcomes {
    aborts: Aborts,
    spans: Spans,
}

impl Outcomes {
    /// Returns the first offset of the oldest transaction without an end.
    pub(super) fn first_undecided(&self) -> Option<Offset> {
        self.spans.first_open()
    }

    /// Returns the visibility of a batch by its own transaction alone, so never `HeldBack`.
    pub(super) fn of_batch(&self, batch: &StoredBatch) -> Visibility {
        match batch.role() {
            Some(Role::Data(_)) if self.aborts.contain(batch) => Visibility::Aborted,
            Some(Role::Data(id)) if self.spans.open().contains_key(&id) => Visibility::Undecided,
            _ => Visibility::Readable,
        }
    }

    /// Returns the visibility of a batch in a log, whose readers stop at an undecided transaction.
    pub(super) fn in_log(&self, batch: &StoredBatch) -> Visibility {
        let is_behind = self.first_undecided().is_some_and(|first| first <= batch.base_offset());
        match self.of_batch(batch) {
            Visibility::Readable if is_behind => Visibility::HeldBack,
            own => own,
        }
    }
}
