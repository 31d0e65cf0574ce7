//! The segments of one partition: closed, being closed, active and preallocated. It does no I/O.
//!
//! ```text
//! closed ... closed | full | active | next
//! ```
//!
//! At most one roll is missing from the checkpoint, so there is at most one full segment. A packed
//! segment takes the place of the active one, and is closed without I/O.

use palisade_engine_format::id::{Offset, Position, SegmentId};
use palisade_engine_format::pack::Run;
use palisade_engine_format::{
    ActiveSegment, Chain, ClosedSegment, DurableMark, NextSegment, PackedSegment, QuarantinedRange,
    SegmentPoint, WallTime,
};
use palisade_engine_io::AnyFile;
use palisade_engine_io::arena::Extent;

use super::drop_plan::{DropPlan, Replacement};
use super::open_segment::{PreallocatedSegment, WritableSegment};
use crate::parts::segment::{ReservedWrite, SparseIndex};

/// The state of the task that preallocates or opens the next segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Allocation {
    None,
    Working,
    /// The task is waiting for a permit or for disk space. The log may be changed in the meantime.
    Waiting,
}

/// The progress of a packed log towards a segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Promotion {
    None,
    /// The log is hot.
    Wanted,
    /// The file exists. Appends wait until the journal's entries are packed and a row names it.
    Switching,
}

/// The segments of one partition. Those that every append checks come first.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct SegmentSet {
    promotion: Promotion,
    packed: Option<PackedSegment>,
    /// The segments with files are boxed, because most partitions have none.
    active: Option<Box<WritableSegment>>,
    closed: Vec<ClosedSegment>,
    quarantined: Vec<QuarantinedRange>,
    /// A full segment that is waiting for its last groups to become durable.
    full_segment: Option<Box<WritableSegment>>,
    next: Option<Box<PreallocatedSegment>>,
    allocation: Allocation,
    /// A task is writing the footer of the full segment, or the checkpoint that names it
    /// closed.
    is_closing_full: bool,
    /// A group did not fit into the active segment, and no roll was possible.
    needs_roll: bool,
    /// The longest batch that waits for a segment with space for it.
    wanted_bytes: usize,
}

impl SegmentSet {
    /// How much of the start of the set an append to a packed log touches.
    pub(crate) const APPEND_BYTES: usize = std::mem::offset_of!(Self, active);

    pub(crate) fn new(
        closed: Vec<ClosedSegment>,
        quarantined: Vec<QuarantinedRange>,
        active: Option<&ActiveSegment>,
        next: Option<NextSegment>,
    ) -> SegmentSet {
        SegmentSet {
            closed,
            quarantined,
            full_segment: None,
            promotion: Promotion::None,
            packed: active.and_then(PackedSegment::of_active),
            active: active
                .filter(|active| !active.is_packed())
                .map(WritableSegment::resumed)
                .map(Box::new),
            next: next.map(PreallocatedSegment::stored).map(Box::new),
            allocation: Allocation::None,
            is_closing_full: false,
            needs_roll: false,
            wanted_bytes: 0,
        }
    }

    pub(crate) fn closed(&self) -> &[ClosedSegment] {
        &self.closed
    }

    pub(crate) fn quarantined(&self) -> &[QuarantinedRange] {
        &self.quarantined
    }

    pub(crate) fn full_segment(&self) -> Option<&WritableSegment> {
        self.full_segment.as_deref()
    }

    pub(crate) fn active(&self) -> Option<&WritableSegment> {
        self.active.as_deref()
    }

    pub(crate) fn next(&self) -> Option<&PreallocatedSegment> {
        self.next.as_deref()
    }

    /// The packed segment that takes appends.
    pub(crate) fn packed(&self) -> Option<&PackedSegment> {
        self.packed.as_ref()
    }

    #[inline]
    pub(crate) fn is_packed(&self) -> bool {
        self.packed.is_some()
    }

    /// The packed segment, closed or not, that has stored `offset`.
    pub(crate) fn packed_at(&self, offset: Offset) -> Option<ClosedSegment> {
        let closed = self.closed.get(self.closed.partition_point(|it| it.end_offset <= offset));
        let found = closed.copied().or_else(|| self.packed.as_ref().map(PackedSegment::as_closed));
        found.filter(|it| it.is_packed() && (it.base_offset..it.end_offset).contains(&offset))
    }

    pub(crate) fn promotion(&self) -> Promotion {
        self.promotion
    }

    pub(crate) fn set_promotion(&mut self, promotion: Promotion) {
        self.promotion = promotion;
    }

    /// Begins a packed segment at `base_offset`, unless one can be continued.
    pub(crate) fn open_packed(&mut self, segment: SegmentId, base_offset: Offset) {
        assert!(self.active.is_none(), "only one segment is active");
        self.packed.get_or_insert(PackedSegment::empty(segment, base_offset));
    }

    pub(crate) fn extend_packed(&mut self, sequence: u64, first_time: WallTime, run: &Run) {
        let packed = self.packed.as_mut().filter(|packed| packed.segment == run.segment);
        packed.expect("the segment stays open during a flush").extend(sequence, first_time, run);
    }

    /// Closes the packed segment, or drops it if it is empty. Returns where it ends.
    pub(crate) fn close_packed(&mut self) -> Option<Offset> {
        let packed = self.packed.take()?;
        self.closed.extend((!packed.is_empty()).then(|| packed.as_closed()));
        Some(packed.end_offset)
    }

    /// Closes the packed segment, and continues in one with the id `next`.
    pub(crate) fn roll_packed(&mut self, next: SegmentId) {
        let end = self.close_packed().expect("the log is packed");
        self.open_packed(next, end);
    }

    /// Closes the packed segment, and continues in the preallocated file.
    pub(crate) fn leave_packs(&mut self) {
        let end = self.close_packed().expect("the log is packed");
        let next = self.take_next().expect("the file was preallocated");
        self.activate(next, end);
        self.forget_wanted_space();
    }

    /// Removes the segment files that have no groups.
    pub(crate) fn take_unused(&mut self) -> Vec<SegmentId> {
        let active = self.active.take_if(|active| active.writer.point().group == 0);
        let next = self.next.take().map(|next| next.checkpoint_entry.segment);
        active.map(|active| active.writer.segment()).into_iter().chain(next).collect()
    }

    /// The active and the full segment.
    pub(crate) fn written(&self) -> impl Iterator<Item = &WritableSegment> {
        self.active().into_iter().chain(self.full_segment.as_deref())
    }

    fn written_mut(&mut self) -> impl Iterator<Item = &mut WritableSegment> {
        self.active.as_deref_mut().into_iter().chain(self.full_segment.as_deref_mut())
    }

    pub(crate) fn find_written(&self, segment: SegmentId) -> Option<&WritableSegment> {
        self.written().find(|written| written.writer.segment() == segment)
    }

    /// The durable parts of all segments, closed or not, oldest first.
    pub(crate) fn durable_parts(&self) -> impl Iterator<Item = ClosedSegment> {
        let written =
            self.full_segment().into_iter().chain(self.active()).map(WritableSegment::durable_part);
        self.closed
            .iter()
            .copied()
            .chain(written)
            .chain(self.packed().map(PackedSegment::as_closed))
    }

    /// Returns whether all of an earlier durable part is still in the log.
    pub(crate) fn contains(&self, part: &ClosedSegment) -> bool {
        self.durable_parts()
            .any(|it| it.segment == part.segment && it.end_offset >= part.end_offset)
    }

    /// The bytes in the segments that are not closed.
    pub(crate) fn written_bytes(&self) -> u64 {
        let packed = self.packed.map(|packed| packed.bytes);
        self.written().map(|written| written.writer.point().position.0).chain(packed).sum()
    }

    pub(crate) fn needs_roll(&self) -> bool {
        self.needs_roll
    }

    pub(crate) fn wanted_bytes(&self) -> usize {
        self.wanted_bytes
    }

    pub(crate) fn is_allocating(&self) -> bool {
        self.allocation != Allocation::None
    }

    /// Returns whether the last roll is missing from the checkpoint.
    pub(crate) fn has_open_roll(&self) -> bool {
        self.full_segment.is_some() || self.is_closing_full
    }

    /// Returns whether a task is preallocating, opening or closing a segment, and will write a
    /// checkpoint.
    pub(crate) fn is_rolling(&self) -> bool {
        self.allocation == Allocation::Working || self.is_closing_full
    }

    /// The active and the next segment as a checkpoint names them. Until the full segment is
    /// closed, it still counts as active.
    pub(crate) fn for_checkpoint(&self) -> (Option<ActiveSegment>, Option<NextSegment>) {
        match (&self.full_segment, &self.active) {
            (Some(full_segment), Some(active)) => {
                (Some(full_segment.as_active()), Some(active.as_next()))
            }
            (_, active) => (
                (active.as_deref().map(WritableSegment::as_active))
                    .or_else(|| self.packed.as_ref().map(PackedSegment::as_active)),
                self.next.as_ref().map(|next| next.checkpoint_entry),
            ),
        }
    }

    pub(crate) fn want_space(&mut self, batch_bytes: usize) {
        self.wanted_bytes = self.wanted_bytes.max(batch_bytes);
    }

    pub(crate) fn forget_wanted_space(&mut self) {
        self.wanted_bytes = 0;
    }

    /// Assigns a group its position in the active segment and writes its header. Everything below
    /// `segments_end` is durable in segments.
    pub(crate) fn frame(
        &mut self,
        extent: &mut Extent,
        filled_bytes: usize,
        segments_end: Offset,
    ) -> ReservedWrite {
        let active = self.active.as_mut().expect("a running log has an active segment");
        // The durable mark's position is 0 until the segment has a durable group.
        let position = match active.durable.group {
            0 => Position::ZERO,
            _ => active.durable.position,
        };
        let durable = DurableMark { offset: segments_end, position };
        active
            .writer
            .frame(extent, filled_bytes, durable)
            .expect("the group fits, or is the first of its segment")
    }

    pub(crate) fn mark_durable(&mut self, segment: SegmentId, point: SegmentPoint) {
        for written in self.written_mut().filter(|written| written.writer.segment() == segment) {
            assert!(written.durable.offset <= point.offset, "groups become durable in order");
            written.durable = point;
        }
    }

    /// Makes the next segment active, chained to the full one. Returns `false` until the next
    /// segment is open and a checkpoint names it.
    pub(crate) fn roll(&mut self) -> bool {
        let is_ready = self.next().is_some_and(PreallocatedSegment::is_ready);
        self.needs_roll = !is_ready || self.has_open_roll();
        if self.needs_roll {
            return false;
        }
        let next = self.take_next().expect("the next segment is ready");
        let full = self.active.take().expect("a running log has an active segment");
        let before = full.writer.point();
        self.active = Some(Box::new(WritableSegment::begun(next, before.offset, before.chain)));
        self.full_segment = Some(full);
        true
    }

    /// Claims the closing of the full segment once all its groups are durable.
    pub(crate) fn begin_closing_full(&mut self) -> bool {
        let is_due =
            !self.is_closing_full && self.full_segment().is_some_and(WritableSegment::is_durable);
        self.is_closing_full |= is_due;
        is_due
    }

    /// Records that the full segment has its footer.
    pub(crate) fn close_full(&mut self) {
        assert!(self.is_closing_full, "the closing was claimed");
        self.closed.push(self.full_segment.take().expect("only one task closes it").as_closed());
    }

    pub(crate) fn end_closing_full(&mut self) {
        self.is_closing_full = false;
    }

    /// Records that the active segment of a drained log has its footer.
    pub(crate) fn close_active(&mut self) {
        assert!(self.full_segment.is_none(), "segments are closed in order");
        self.closed.push(self.active.take().expect("the log has an active segment").as_closed());
    }

    /// Makes a new segment active at `base_offset`, after the closed ones.
    pub(crate) fn activate(&mut self, prepared: PreallocatedSegment, base_offset: Offset) {
        assert!(self.active.is_none(), "only one segment is active");
        let before = self.closed.last().map_or(Chain::default(), ClosedSegment::chain_after);
        self.active = Some(Box::new(WritableSegment::begun(prepared, base_offset, before)));
    }

    /// Deactivates an active segment without groups, because the log may be truncated before the
    /// segment is needed. It becomes the next one. If there is one already, it is returned, to be
    /// removed once no checkpoint names it.
    #[must_use]
    pub(crate) fn demote_empty_active(&mut self) -> Option<ClosedSegment> {
        self.packed.take_if(|packed| packed.is_empty());
        let unused = self.active.take_if(|active| active.writer.point().group == 0)?;
        if self.next.is_some() {
            return Some(unused.as_closed());
        }
        let checkpoint_entry = unused.as_next();
        self.next = Some(Box::new(PreallocatedSegment::new(unused.file, checkpoint_entry)));
        None
    }

    pub(crate) fn begin_allocation(&mut self) {
        assert!(!self.is_allocating(), "only one task allocates");
        self.allocation = Allocation::Working;
    }

    pub(crate) fn set_allocation_waiting(&mut self, is_waiting: bool) {
        assert!(self.is_allocating(), "the allocation was claimed");
        self.allocation = if is_waiting { Allocation::Waiting } else { Allocation::Working };
    }

    pub(crate) fn end_allocation(&mut self) {
        self.allocation = Allocation::None;
    }

    pub(crate) fn set_next(&mut self, next: Option<PreallocatedSegment>) {
        self.next = next.map(Box::new);
    }

    pub(crate) fn take_next(&mut self) -> Option<PreallocatedSegment> {
        self.next.take().map(|next| *next)
    }

    /// Records that a durable checkpoint names `named` as the next segment.
    pub(crate) fn mark_next_checkpointed(&mut self, named: Option<NextSegment>) {
        if let Some(next) = self.next.as_mut().filter(|next| named == Some(next.checkpoint_entry)) {
            next.is_checkpointed = true;
        }
    }

    /// Records the open file of the active segment, which has space for groups up to
    /// `allocated_end`.
    pub(crate) fn open_active(&mut self, file: AnyFile, allocated_end: Position) {
        if let Some(active) = &mut self.active {
            active.allocated_end = active.allocated_end.min(allocated_end);
            active.file = Some(file);
        }
    }

    /// Records the open file of the next segment that an earlier incarnation left. A small file
    /// stays closed until it is needed.
    pub(crate) fn open_stored_next(&mut self, file: AnyFile, allocated_end: Position) {
        let Some(next) = &mut self.next else { return };
        next.allocated_end = next.allocated_end.min(allocated_end);
        if self.active.is_none() || !next.is_opened_late() {
            next.file = Some(file);
        }
    }

    pub(crate) fn open_next(&mut self, file: AnyFile) {
        if let Some(next) = &mut self.next {
            next.file = Some(file);
        }
    }

    /// Closes the file of a small next segment unless a roll or a start is about to use it.
    pub(crate) fn close_idle_next(&mut self) {
        let is_awaited = (self.needs_roll && !self.has_open_roll()) || self.active.is_none();
        if let Some(next) = &mut self.next
            && next.is_opened_late()
            && !is_awaited
        {
            next.file = None;
        }
    }

    pub(crate) fn close_files(&mut self) {
        self.active.iter_mut().for_each(|active| active.file = None);
        self.next.iter_mut().for_each(|next| next.file = None);
    }

    /// Records that a segment without groups was extended to `allocated_end`.
    pub(crate) fn set_allocated_end(&mut self, segment: SegmentId, allocated_end: Position) {
        if let Some(active) = self.active.as_mut().filter(|it| it.writer.segment() == segment) {
            active.allocated_end = allocated_end;
        }
        if let Some(next) = self.next.as_mut().filter(|it| it.checkpoint_entry.segment == segment) {
            next.allocated_end = allocated_end;
        }
    }

    /// Adds the rebuilt index of `unindexed`, unless its segment was closed or truncated in the
    /// meantime.
    pub(crate) fn add_index(&mut self, unindexed: &ClosedSegment, index: SparseIndex) {
        let found =
            self.written_mut().find(|written| written.writer.unindexed() == Some(unindexed));
        if let Some(found) = found {
            found.writer.add_index(index);
        }
    }

    /// Applies a durable trim, truncation or reset to the first `count` closed segments, and
    /// returns those that it drops.
    pub(crate) fn shorten(&mut self, plan: &DropPlan, count: usize) -> Vec<ClosedSegment> {
        let later = self.closed.split_off(count);
        let dropped = plan.drop_segments(&mut self.closed, &mut self.quarantined);
        self.closed.extend(later);
        dropped
    }

    pub(crate) fn replace(&mut self, replacement: &Replacement) {
        replacement.apply(&mut self.closed, &mut self.quarantined);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint_entry(id: u64) -> NextSegment {
        NextSegment { segment: SegmentId(id), file_bytes: 1 << 20 }
    }

    fn with_active() -> SegmentSet {
        let mut segments = SegmentSet::new(Vec::new(), Vec::new(), None, None);
        segments.activate(PreallocatedSegment::new(None, checkpoint_entry(1)), Offset(5));
        segments
    }

    #[test]
    fn roll_waits_for_a_next_segment_that_is_named_and_open() {
        let mut segments = with_active();
        segments.set_next(Some(PreallocatedSegment::new(None, checkpoint_entry(2))));

        segments.mark_next_checkpointed(Some(checkpoint_entry(3)));
        assert!(!segments.next().unwrap().is_checkpointed);
        segments.mark_next_checkpointed(Some(checkpoint_entry(2)));

        assert!(segments.next().unwrap().is_closed());
        assert!(!segments.roll());
        assert!(segments.needs_roll());
    }

    #[test]
    fn unused_active_segment_becomes_the_next_one_or_is_given_up() {
        let mut segments = with_active();

        assert_eq!(segments.demote_empty_active(), None);
        assert_eq!(segments.for_checkpoint(), (None, Some(checkpoint_entry(1))));
        segments.activate(PreallocatedSegment::new(None, checkpoint_entry(2)), Offset(5));
        assert_eq!(segments.demote_empty_active().unwrap().segment, SegmentId(2));
    }

    #[test]
    fn trim_spares_a_segment_that_its_checkpoint_does_not_name_closed() {
        let mut segments = with_active();
        segments.close_active();

        assert!(segments.shorten(&DropPlan::Trim(Offset(5)), 0).is_empty());
        assert_eq!(segments.shorten(&DropPlan::Trim(Offset(5)), 1).len(), 1);
    }

    #[test]
    fn waiting_allocation_does_not_hold_up_a_drain() {
        let mut segments = with_active();

        segments.begin_allocation();
        assert!(segments.is_rolling());
        segments.set_allocation_waiting(true);

        assert!(segments.is_allocating());
        assert!(!segments.is_rolling());
    }
}
