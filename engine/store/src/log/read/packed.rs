//! Reads a partition's packed segments.

use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position};
use palisade_engine_format::pack::Run;
use palisade_engine_format::runs::BatchRuns;
use palisade_engine_format::{ClosedSegment, WallTime};

use crate::error::ReadError;
use crate::log::StoredLog;
use crate::log::read::disk_read::{ReadStep, segment_read_error};
use crate::log::state::StoredState;
use crate::parts::device::gate::ReadPriority;
use crate::parts::files::resource_wait::DESCRIPTOR_RETRY_AFTER;
use crate::parts::pack::Pack;
use crate::parts::pack::search::PackedRead;
use crate::parts::segment::reader::SegmentRuns;
use crate::parts::segment::{SegmentCursor, SegmentReadError};

/// The most that one read takes from packs.
pub(super) const READ_BYTES_MAX: usize = 1 << 20;

/// The size of one step of a search by time.
const SEARCH_BYTES: usize = 16 << 10;

/// The most packs that one read considers after its first.
const NEARBY_PACKS_MAX: usize = 1024;

pub(super) fn read_of(
    segment: &ClosedSegment,
    offsets: Range<Offset>,
    bytes_max: usize,
) -> PackedRead {
    let times = segment.first_time..=segment.last_time;
    let bytes_max = bytes_max.min(READ_BYTES_MAX);
    PackedRead { segment: segment.segment, times, offsets, bytes_max }
}

impl StoredLog {
    /// Reads `offsets` of a packed segment, at least one batch. Also returns the offset after them.
    pub(crate) async fn read_packed(
        &self,
        segment: &ClosedSegment,
        offsets: Range<Offset>,
        bytes_max: usize,
        priority: ReadPriority,
    ) -> Result<(BatchRuns, Offset), SegmentReadError> {
        let read = read_of(segment, offsets, bytes_max);
        let _permit = self.store.env.gate.acquire(read.bytes_max.max(1), priority).await;
        let packs = self.nearby_packs(&read).await.unwrap_or_else(|| self.all_candidates(&read));
        read.read(&self.store.packs.reader, &packs, &self.packs_path()).await
    }

    /// Returns a packed segment that ends at `to`. Retention counts its size, so a size that is too
    /// small merely keeps records longer.
    pub(crate) async fn truncated_packed(
        &self,
        segment: &ClosedSegment,
        to: Offset,
    ) -> ClosedSegment {
        let start = segment.base_offset.max(self.offsets.start());
        let read = read_of(segment, start..to, READ_BYTES_MAX);
        let packs = self.all_candidates(&read);
        let bytes = read.stored_bytes(&self.store.packs.reader, &packs).await;
        let end_position = Position(bytes.max(1).next_multiple_of(BLOCK_BYTES as u64));
        ClosedSegment { end_offset: to, end_position, ..*segment }
    }

    fn all_candidates(&self, read: &PackedRead) -> Vec<Rc<Pack>> {
        read.candidates(self.store.packs.table.state().packs())
    }

    /// The pack in which `read` starts, and about as many later ones as it needs.
    async fn nearby_packs(&self, read: &PackedRead) -> Option<Vec<Rc<Pack>>> {
        let (first, run) = read.locate(&self.store.packs, WallTime::UNKNOWN).await?;
        let state = self.store.packs.table.state();
        let packs =
            state.packs()[state.packs().index_of(first.entry.id)?..].iter().take(NEARBY_PACKS_MAX);
        let count = read.bytes_max / run.bytes.max(1) as usize + 1;
        Some(packs.filter(|pack| read.may_be_in(pack)).take(count).cloned().collect())
    }

    /// The offset of the first run at or after `time`, if the run before it proves that.
    async fn locate_time(&self, read: &PackedRead, time: WallTime) -> Option<Offset> {
        let packs = &self.store.packs;
        let (_, Run { base_offset, last_time, .. }) = read.locate(packs, time).await?;
        if base_offset <= read.offsets.start {
            return Some(read.offsets.start);
        }
        let offsets = Offset(base_offset.0 - 1)..base_offset;
        let times = *read.times.start()..=last_time;
        let before = PackedRead { offsets, times, ..read.clone() };
        (before.locate(packs, WallTime::UNKNOWN).await?.1.last_time < time).then_some(base_offset)
    }

    /// The directory of the shard's packs.
    pub(crate) fn packs_path(&self) -> PathBuf {
        self.store.packs.table.directory().path.clone()
    }

    /// Returns whether `offset` is still part of the log, in `segment`. If not, garbage collection
    /// may have removed it, and a failed read is no damage.
    pub(crate) fn has_packed(&self, segment: &ClosedSegment, offset: Offset) -> bool {
        offset >= self.offsets.start()
            && self
                .state
                .borrow()
                .segments
                .packed_at(offset)
                .is_some_and(|it| it.segment == segment.segment)
    }

    /// Serves one step of a read from the packed segment that contains its start.
    pub(crate) async fn read_packed_step(
        self: &Rc<Self>,
        segment: &ClosedSegment,
        step: &ReadStep,
    ) -> Result<SegmentRuns, ReadError> {
        let offsets = {
            let state = self.state.borrow();
            self.check_quarantine(&state, step.from)?;
            let end = self.readable_end(step.reach);
            state.intact_range(segment, step.from..end)
        };
        let bytes_max =
            step.bytes_max.min(self.store.env.gate.window_bytes().unwrap_or(usize::MAX));
        let read = if offsets.is_empty() {
            Ok((BatchRuns::default(), step.from))
        } else {
            self.read_packed(segment, offsets, bytes_max, ReadPriority::Demand).await
        };
        let (runs, next_offset) =
            read.map_err(|error| self.packed_read_failed(segment, step.from, error))?;
        Ok(SegmentRuns { runs, next_offset, cursor: SegmentCursor::first(next_offset) })
    }

    fn packed_read_failed(
        self: &Rc<Self>,
        segment: &ClosedSegment,
        from: Offset,
        error: SegmentReadError,
    ) -> ReadError {
        if !self.has_packed(segment, from) {
            return self.race_error(from);
        }
        match error {
            SegmentReadError::Disk(error) if error.is_out_of_files() => {
                ReadError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER }
            }
            SegmentReadError::Corrupt { .. } => {
                self.report_damage(segment.segment);
                segment_read_error(error)
            }
            error => segment_read_error(error),
        }
    }

    /// Finds the first record of a packed segment from `from` on that was appended at or after
    /// `time`. Damaged records are passed to `skipped`.
    pub(crate) async fn find_packed_time(
        self: &Rc<Self>,
        segment: &ClosedSegment,
        from: Offset,
        time: WallTime,
        mut skipped: impl FnMut(Range<Offset>),
    ) -> Result<Option<Offset>, ReadError> {
        let start = {
            let read = read_of(segment, from..segment.end_offset, 1);
            let _permit = self.store.env.gate.acquire(SEARCH_BYTES, ReadPriority::Demand).await;
            match self.locate_time(&read, time).await {
                None => {
                    read.skip_before(&self.store.packs.reader, &self.all_candidates(&read), time)
                        .await
                }
                found => Ok(found),
            }
        };
        let mut next = start.map_err(|error| self.packed_read_failed(segment, from, error))?;
        while let Some(from) = next.filter(|next| *next < segment.end_offset) {
            let offsets = from..segment.end_offset;
            next = match self
                .read_packed(segment, offsets, SEARCH_BYTES, ReadPriority::Demand)
                .await
            {
                Ok((runs, next)) => {
                    match runs.decode().iter().find(|batch| batch.append_time() >= time) {
                        Some(found) => return Ok(Some(found.base_offset())),
                        None => Some(next),
                    }
                }
                Err(SegmentReadError::Corrupt { offsets, .. }) => {
                    skipped(offsets.clone());
                    Some(offsets.end)
                }
                Err(error) => return Err(self.packed_read_failed(segment, from, error)),
            };
        }
        Ok(None)
    }
}

impl StoredState {
    /// Limits `offsets` to `segment`, and ends them before the next quarantined range.
    pub(super) fn intact_range(
        &self,
        segment: &ClosedSegment,
        offsets: Range<Offset>,
    ) -> Range<Offset> {
        let holes = self.segments.quarantined().iter().map(|range| range.offsets.start);
        let hole = holes.filter(|start| *start > offsets.start).min().unwrap_or(offsets.end);
        offsets.start..offsets.end.min(segment.end_offset).min(hole)
    }
}
