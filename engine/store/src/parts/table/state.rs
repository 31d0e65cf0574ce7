//! The durable content of a table, in memory. It does no I/O.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::rc::Rc;

use palisade_engine_format::id::{Offset, PartitionId, SegmentId, StreamId};
use palisade_engine_format::pack::{PackEntry, PackId, Run};
use palisade_engine_format::row::{EncodedRow, RowTail, encode_row, tail_of_row};
use palisade_engine_format::table::{ENTRY_BYTES_MAX, TableEntry};
use palisade_engine_format::{Checkpoint, WallTime};

use super::garbage_scope::{GarbageScope, OPEN_TIME};
use crate::parts::files::layout::ShardDirectory;
use crate::parts::pack::Pack;
use crate::parts::pack::list::PackList;

/// The end of a segment that is still growing.
const OPEN_END: Offset = Offset(u64::MAX);

/// A shorter row is always written whole.
const PATCHED_BYTES_MIN: usize = 2 << 10;

/// So is every row whose sequence is a multiple of this, because an open applies the patches.
const WHOLE_ROW_EVERY: u64 = 64;

/// One partition's checkpoint, compaction state and timestamp index.
#[derive(Debug)]
pub(crate) struct Row {
    encoded: EncodedRow,
    may_patch: bool,
    /// In the order of the log.
    packed: Box<[PackedRange]>,
}

/// The offsets of a packed segment that are part of the log.
#[derive(Debug)]
struct PackedRange {
    segment: SegmentId,
    offsets: Range<Offset>,
    last_time: WallTime,
}

impl Row {
    pub(crate) fn of(checkpoint: &Checkpoint) -> Row {
        Row::with_tail(checkpoint, RowTail::default())
    }

    pub(crate) fn with_tail(checkpoint: &Checkpoint, tail: RowTail) -> Row {
        let range = |segment, base: Offset, end, last_time| PackedRange {
            segment,
            offsets: base.max(checkpoint.log_start)..end,
            last_time,
        };
        let closed = checkpoint.closed.iter().filter(|closed| closed.is_packed());
        let closed =
            closed.map(|it| range(it.segment, it.base_offset, it.end_offset, it.last_time));
        let active = checkpoint.active.filter(|active| active.is_packed());
        let active = active.map(|it| range(it.segment, it.base_offset, OPEN_END, OPEN_TIME));
        let encoded = encode_row(checkpoint, tail);
        let may_patch = encoded.bytes() >= PATCHED_BYTES_MIN
            && !checkpoint.sequence.is_multiple_of(WHOLE_ROW_EVERY);
        Row { encoded, may_patch, packed: closed.chain(active).collect() }
    }

    /// Yields this row's segments that have records which `later` lacks.
    fn shortened_in(&self, later: &[PackedRange]) -> impl Iterator<Item = &PackedRange> {
        let mut later = later.iter().peekable();
        self.packed.iter().filter(move |PackedRange { segment, offsets: before, .. }| {
            later.next_if(|it| it.segment == *segment).is_none_or(|after| {
                let is_truncated = before.end != OPEN_END && after.offsets.end < before.end;
                after.offsets.start > before.start || is_truncated
            })
        })
    }
}

/// One change to a table.
#[derive(Debug)]
pub(crate) enum TableChange {
    Row(PartitionId, Row),
    Deleted(PartitionId),
    /// A replica without a row, and the highest loss generation that it may have promised.
    Lost(PartitionId, u64),
    Pack(PackEntry),
    PackRemoved(PackId),
    /// The rows include all runs of the packs below this sequence.
    Covered(u64),
}

impl TableChange {
    pub(super) fn as_entry<'a>(&'a self, patch: Option<&'a [u8]>) -> TableEntry<'a> {
        match self {
            TableChange::Row(partition, row) => match patch {
                Some(patch) => TableEntry::Patch(*partition, patch),
                None => TableEntry::Row(*partition, row.encoded.whole()),
            },
            TableChange::Deleted(partition) => TableEntry::Deleted(*partition),
            TableChange::Lost(partition, generation) => TableEntry::Lost(*partition, *generation),
            TableChange::Pack(pack) => TableEntry::Pack(pack.clone()),
            TableChange::PackRemoved(id) => TableEntry::PackRemoved(*id),
            TableChange::Covered(sequence_end) => TableEntry::Covered(*sequence_end),
        }
    }
}

/// The packed segments that durable rows name or are about to. Garbage collection keeps only these.
#[derive(Debug)]
pub(crate) struct LiveSegments(HashMap<SegmentId, Range<Offset>>);

impl LiveSegments {
    /// Returns whether a run of `pack` is still needed.
    pub(crate) fn needs(&self, pack: &Pack, run: &Run) -> bool {
        self.needed_offsets(pack, run).is_some()
    }

    /// The offsets of a run of `pack` that are still needed, or `None` if the run is garbage.
    pub(crate) fn needed_offsets(&self, pack: &Pack, run: &Run) -> Option<Range<Offset>> {
        let live = self.0.get(&run.segment)?;
        // Recovery extends a growing segment by its uncovered runs, markers included.
        if live.end == OPEN_END && !pack.is_covered() {
            return Some(run.base_offset..run.next_offset);
        }
        let offsets = run.base_offset.max(live.start)..run.next_offset.min(live.end);
        (!offsets.is_empty()).then_some(offsets)
    }
}

/// The rows and packs of one table.
#[derive(Debug)]
pub(crate) struct TableState {
    directory: ShardDirectory,
    rows: BTreeMap<PartitionId, Row>,
    row_bytes: usize,
    /// Deleted partitions whose ids must not be chosen again.
    deleted: BTreeSet<PartitionId>,
    /// The replicas that this storage has had, but whose checkpoints could not be imported.
    lost: BTreeMap<PartitionId, u64>,
    packs: PackList,
    /// Whether packed records were dropped since garbage collection last began.
    has_garbage: bool,
    garbage_scope: GarbageScope,
    /// A compacted segment that is in a pack before a row names it.
    pub(crate) unnamed: Option<SegmentId>,
}

impl TableState {
    pub(crate) fn new(directory: ShardDirectory) -> TableState {
        let (rows, deleted, lost, packs, garbage_scope) = Default::default();
        TableState {
            directory,
            rows,
            row_bytes: 0,
            deleted,
            lost,
            packs,
            has_garbage: false,
            unnamed: None,
            garbage_scope,
        }
    }

    pub(crate) fn apply(&mut self, change: TableChange) {
        match change {
            TableChange::Row(partition, row) => {
                self.deleted.remove(&partition);
                self.lost.remove(&partition);
                self.note_shortened(&partition, &row.packed);
                self.row_bytes += row.encoded.bytes();
                self.row_bytes -=
                    self.rows.insert(partition, row).map_or(0, |old| old.encoded.bytes());
            }
            TableChange::Deleted(partition) => {
                self.deleted.insert(partition);
                self.lost.remove(&partition);
                self.note_shortened(&partition, &[]);
                self.row_bytes -= self.rows.remove(&partition).map_or(0, |old| old.encoded.bytes());
            }
            TableChange::Lost(partition, generation) => _ = self.lost.insert(partition, generation),
            TableChange::Pack(entry) => self.packs.insert(Pack::new(&self.directory, entry)),
            TableChange::PackRemoved(id) => self.packs.remove(id),
            TableChange::Covered(sequence_end) => self.packs.cover_below(sequence_end),
        }
    }

    /// For each change of the next commit, the patch that can be written in its place.
    pub(super) fn patches(&self, changes: &[TableChange]) -> Vec<Option<Vec<u8>>> {
        let mut changed = HashSet::with_capacity(changes.len());
        let patch_of = |change: &TableChange| {
            let (partition, row) = match change {
                TableChange::Row(partition, row) => (partition, Some(row)),
                TableChange::Deleted(partition) => (partition, None),
                _ => return None,
            };
            // After an earlier change in the same commit, the previous row is not the one here.
            let is_first = changed.insert(*partition);
            let new = &row.filter(|row| is_first && row.may_patch)?.encoded;
            let patch = new.patch_from(&self.rows.get(partition)?.encoded);
            (patch.len() < new.bytes() / 2).then_some(patch)
        };
        changes.iter().map(patch_of).collect()
    }

    fn note_shortened(&mut self, partition: &PartitionId, later: &[PackedRange]) {
        let Some(before) = self.rows.get(partition) else { return };
        for shortened in before.shortened_in(later) {
            self.has_garbage = true;
            self.garbage_scope.add(shortened.segment, shortened.last_time);
        }
    }

    pub(crate) fn checkpoint(&self, partition: &PartitionId) -> Option<Checkpoint> {
        let decoded = Checkpoint::decode(&self.rows.get(partition)?.encoded.whole());
        Some(decoded.expect("this process encoded the row"))
    }

    pub(crate) fn row_tail(&self, partition: &PartitionId) -> RowTail {
        let Some(row) = self.rows.get(partition) else { return RowTail::default() };
        tail_of_row(&row.encoded.whole()).expect("this process encoded the row")
    }

    pub(crate) fn row_count(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn mean_row_bytes(&self) -> u64 {
        (self.row_bytes / self.rows.len().max(1)) as u64
    }

    /// Returns whether the table has any entry for a partition.
    pub(crate) fn knows(&self, partition: &PartitionId) -> bool {
        self.rows.contains_key(partition)
            || self.deleted.contains(partition)
            || self.lost.contains_key(partition)
    }

    pub(crate) fn lost(&self) -> &BTreeMap<PartitionId, u64> {
        &self.lost
    }

    /// An upper bound on the size of the entries of a snapshot.
    pub(super) fn snapshot_bytes_max(&self) -> usize {
        let entries = self.rows.len() + self.deleted.len() + self.lost.len() + self.packs.len();
        entries * ENTRY_BYTES_MAX + self.row_bytes
    }

    pub(crate) fn packs(&self) -> &PackList {
        &self.packs
    }

    pub(crate) fn packs_mut(&mut self) -> &mut PackList {
        &mut self.packs
    }

    pub(crate) fn live_segments(&self) -> LiveSegments {
        let ranges = self.rows.values().flat_map(|row| &row.packed);
        let unnamed = self.unnamed.map(|segment| (segment, Offset::ZERO..OPEN_END));
        LiveSegments(ranges.map(|it| (it.segment, it.offsets.clone())).chain(unnamed).collect())
    }

    /// Makes a collection of all packs due.
    pub(crate) fn note_garbage(&mut self) {
        (self.has_garbage, self.garbage_scope) = (true, GarbageScope::Anywhere);
    }

    /// Makes a collection of one segment's packs due.
    pub(crate) fn note_garbage_in(&mut self, segment: SegmentId) {
        self.has_garbage = true;
        self.garbage_scope.add(segment, OPEN_TIME);
    }

    /// Sets what the next collection visits, and returns what was noted so far.
    pub(crate) fn replace_garbage_scope(&mut self, garbage_scope: GarbageScope) -> GarbageScope {
        std::mem::replace(&mut self.garbage_scope, garbage_scope)
    }

    /// Returns whether packed records were dropped since the last call.
    pub(crate) fn take_garbage(&mut self) -> bool {
        std::mem::take(&mut self.has_garbage)
    }

    /// Forgets the deleted partitions of streams whose ids are never used again. The next snapshot
    /// leaves them out.
    pub(crate) fn forget_streams(&mut self, is_gone: impl Fn(StreamId) -> bool) {
        self.deleted.retain(|partition| !is_gone(partition.stream));
    }

    /// The entries of a snapshot, in parts: the rows after `after`, up to `rows_max`. The last part
    /// also has the other entries, and returns no partition to continue after.
    pub(super) fn snapshot_part(
        &self,
        after: Option<PartitionId>,
        rows_max: usize,
    ) -> (Vec<TableEntry<'_>>, Option<PartitionId>) {
        use std::ops::Bound::{Excluded, Unbounded};
        let rows = self.rows.range((after.map_or(Unbounded, Excluded), Unbounded)).take(rows_max);
        let mut entries: Vec<_> =
            rows.map(|(id, row)| TableEntry::Row(*id, row.encoded.whole())).collect();
        if let Some(&TableEntry::Row(last, _)) = entries.get(rows_max - 1) {
            return (entries, Some(last));
        }
        entries.extend(self.deleted.iter().copied().map(TableEntry::Deleted));
        entries.extend(self.lost.iter().map(|(id, generation)| TableEntry::Lost(*id, *generation)));
        let entry =
            |pack: &Rc<Pack>| PackEntry { is_covered: pack.is_covered(), ..pack.entry.clone() };
        entries.extend(self.packs.iter().map(entry).map(TableEntry::Pack));
        (entries, None)
    }
}
