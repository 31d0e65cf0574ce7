//! Finds whether a batch has room in the segments there are, and makes a segment longer that is too short for its first
//! group.
//!
//! A batch may be longer than the next segment was made: at the beginning of a small partition, or when the disk was filling
//! up. Its write would make the file longer, and a disk that has no room for that would end the partition's appends.

use std::rc::Rc;

use super::disk_space::{WantedSegment, choose_bytes};
use crate::format::FIRST_GROUP_POSITION;
use crate::id::{Position, SegmentId};
use crate::io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode};
use crate::io::zeros::{write_zeros, zeros};
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::write::buffer::Gather;
use crate::segment::segment_path;

/// A segment without groups that is too short for the first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShortSegment {
    segment: SegmentId,
    room_end: Position,
    needed_end: Position,
}

/// Tells whether everything gathered and one more batch are sure to find room in segments that exist.
///
/// So a full disk is met before an offset is assigned, never after.
pub(crate) fn has_room<D: Disk>(state: &LogState<D>, batch_bytes: usize) -> bool {
    let Some(active) = &state.active else { return false };
    let journaled = state.journaled.padded_bytes();
    let needed = (state.gather.padded_bytes_with(batch_bytes) + journaled) as u64;
    let point = active.writer.point();
    let left = active.writer.file_bytes().saturating_sub(point.position.0);
    // Alone in front of a segment a batch may be longer than that was made.
    let end = is_next_first(state).then(|| first_end(batch_bytes));
    let fits_first = |room_end: Position| end.is_some_and(|end| end <= room_end);
    if needed <= left || (point.group == 0 && fits_first(active.room_end)) {
        return true;
    }
    state.next.as_ref().is_some_and(|next| {
        let room = next.made.file_bytes.saturating_sub(FIRST_GROUP_POSITION.0);
        next.is_checkpointed && (needed <= room || fits_first(next.room_end))
    })
}

/// Tells whether nothing is gathered that would go to a segment before the next batch.
fn is_next_first<D: Disk>(state: &LogState<D>) -> bool {
    state.gather.is_empty() && !state.journaled.has_unstored()
}

/// Where a segment's first group ends that holds one batch.
fn first_end(batch_bytes: usize) -> Position {
    FIRST_GROUP_POSITION.plus(Gather::room_least(batch_bytes) as u64)
}

impl<D: Disk> LogState<D> {
    /// The segment that must become longer before the longest batch that waits can be its first group.
    pub(crate) fn short_segment(&self) -> Option<ShortSegment> {
        if !self.has_waiting() || !is_next_first(self) || has_room(self, self.wanted_bytes) {
            return None;
        }
        let active = self.active.as_ref()?;
        let (segment, room_end) = match &self.next {
            _ if active.writer.point().group == 0 => (active.writer.segment(), active.room_end),
            Some(next) if next.is_checkpointed => (next.made.segment, next.room_end),
            _ => return None,
        };
        let needed_end = first_end(self.wanted_bytes);
        (room_end < needed_end).then_some(ShortSegment { segment, room_end, needed_end })
    }

    fn note_room(&mut self, segment: SegmentId, room_end: Position) {
        if let Some(active) = self.active.as_mut().filter(|it| it.writer.segment() == segment) {
            active.room_end = room_end;
        }
        if let Some(next) = self.next.as_mut().filter(|it| it.made.segment == segment) {
            next.room_end = room_end;
        }
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Writes zeros behind a segment that is too short, as far as its first group will reach.
    ///
    /// # Errors
    ///
    /// A full disk, the reserve left alone: the segment is as usable as it was.
    pub(crate) async fn lengthen(self: &Rc<Self>, short: ShortSegment) -> Result<(), DiskError> {
        let ShortSegment { segment, room_end, needed_end } = short;
        let missing_bytes = needed_end.0 - room_end.0;
        let wanted = WantedSegment {
            due_bytes: missing_bytes,
            needed_bytes: missing_bytes,
            is_refusing: false,
            has_marker: false,
        };
        let disk = &self.context.disk;
        while choose_bytes(wanted, disk.space(&self.directory).await?).is_err() {
            if self.context.release_recycled().await == 0 {
                let full = std::io::ErrorKind::StorageFull.into();
                return Err(DiskError::new(DiskOperation::Space, &self.directory, None, full));
            }
        }
        let path = segment_path(&self.directory, segment);
        let open = async || disk.open(&path, OpenMode::Write).await;
        let file = self.context.with_descriptor(open).await?;
        let zeros = loop {
            match zeros(disk.arena(), missing_bytes) {
                Some(zeros) => break zeros,
                None => self.context.wait_for_memory().await,
            }
        };
        write_zeros(&file, &zeros, room_end, needed_end).await?;
        file.sync().await?;
        self.state.borrow_mut().note_room(segment, needed_end);
        Ok(())
    }
}
