//! What the batches that a repair takes from other replicas do to the compaction marks. No I/O.
//! Source: `docs/PROTOCOL.md#compaction`.

use palisade_engine_format::compaction::{CompactionState, Marks};
use palisade_engine_format::id::Offset;

/// The batches of a new segment that come from other replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TakenBatches {
    /// Where the batches of each fetch start, and their sender's marks.
    fetches: Vec<(Offset, Marks)>,
    /// Set if the whole log up to here was taken: the lowest `cleaned` of its senders.
    cleaned: Option<Offset>,
}

impl TakenBatches {
    /// For a copy of whole segments, beginning with the log's first.
    pub(super) fn from_log_start() -> TakenBatches {
        TakenBatches { fetches: Vec::new(), cleaned: Some(Offset(u64::MAX)) }
    }

    /// Continues such a copy in the next segment.
    pub(super) fn for_next_segment(&self) -> TakenBatches {
        TakenBatches { fetches: Vec::new(), cleaned: self.cleaned }
    }

    pub(super) fn is_whole_segment(&self) -> bool {
        self.cleaned.is_some()
    }

    pub(super) fn add(&mut self, from: Offset, sender: Marks) {
        self.fetches.push((from, sender));
        self.cleaned = self.cleaned.map(|it| it.min(sender.cleaned));
    }

    /// The senders may lack the tombstones below this offset.
    pub(super) fn purged(&self) -> Offset {
        self.fetches.iter().map(|(_, sender)| sender.purged).fold(Offset::ZERO, Offset::max)
    }

    /// Returns the log's state with the new segment, which ends at `end`. Returns `None` if the log
    /// could then hold a deleted key without its tombstone.
    pub(super) fn apply(&self, mut state: CompactionState, end: Offset) -> Option<CompactionState> {
        state.marks.cleaned = state.marks.cleaned.max(self.cleaned.unwrap_or_default().min(end));
        for &(from, sender) in &self.fetches {
            let sender = Marks { purged: sender.purged.min(end), ..sender };
            state.marks = state.marks.after_taking(from, sender)?;
            state.first_tombstone = state.first_tombstone.min(from);
        }
        state.marks.horizon = state.marks.horizon.max(state.marks.cleaned);
        Some(state)
    }
}
