//! Removes dropped records from segment files: those before the log start, those after a
//! truncation, and the former contents of a recycled file.

use std::rc::{Rc, Weak};

use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::{ClosedSegment, SegmentState};
use palisade_engine_io::disk::{Disk, OpenMode};

use crate::error::ChangeError;
use crate::jobs::repair::rebuild_segment::RepairError;
use crate::log::StoredLog;
use crate::parts::segment::{load_footer, segment_path};

/// On a full disk, a segment is copied if that frees half of it, and at least this much.
const FREED_BYTES_MIN: u64 = 1 << 20;

/// The places where one partition's files may have held dropped records at one moment.
pub(super) struct Remains {
    log: Weak<StoredLog>,
    log_start: Offset,
    /// The files that were not closed. Each may be a recycled one.
    open: Vec<SegmentId>,
}

impl Remains {
    /// Returns `None` if the log has dropped nothing since the last call, unless this `is_first`.
    pub(super) async fn find(log: &Rc<StoredLog>, is_first: bool) -> Option<Remains> {
        let has_dropped = log.files.take_dropped();
        if !(has_dropped || is_first) {
            return None;
        }
        let log_start = log.offsets.start();
        log.release_recycled().await;
        let open =
            if has_dropped || log_start > Offset::ZERO { open_files(log) } else { Vec::new() };
        Some(Remains { log: Rc::downgrade(log), log_start, open })
    }

    /// Replaces the files that are still there. After an error, a later round tries again.
    pub(super) async fn erase(self) {
        let Some(log) = self.log.upgrade().filter(|log| !log.has_ended()) else { return };
        if let Err(error) = self.replace_files(&log).await
            && !log.has_ended()
        {
            tracing::warn!(partition = %log.id, %error,
                "cannot erase dropped records; retrying later");
            log.note_drop();
        }
    }

    async fn replace_files(&self, log: &Rc<StoredLog>) -> Result<(), RepairError> {
        if open_files(log).iter().any(|segment| self.open.contains(segment)) {
            log.demote_now(&log.change().await).await?;
        }
        drop_trimmed_segments(log).await?;
        let closed = log.state.borrow().segments.closed().to_vec();
        for segment in closed.iter().filter(|segment| can_copy(log, segment)) {
            if segment.base_offset < self.log_start || !ends_in_footer(log, segment).await? {
                copy_live_records(log, segment).await?;
            }
        }
        // The pool may have received a file with records that were dropped long ago.
        log.release_recycled().await;
        Ok(())
    }
}

/// Frees the trimmed part of a log's first segment file, if that is most of it.
pub(super) async fn shrink_first_segment(log: &Rc<StoredLog>) -> Result<(), RepairError> {
    let first = log.state.borrow().segments.durable_parts().next();
    let Some(first) = first.filter(|it| !it.is_packed() && !log.has_ended()) else { return Ok(()) };
    let live_bytes = live_bytes(log, &first);
    if first.end_position.0 - live_bytes < live_bytes.max(FREED_BYTES_MIN) {
        return Ok(());
    }
    if open_files(log).contains(&first.segment) {
        let change = log.change().await;
        log.lifecycle.check_open().map_err(ChangeError::from)?;
        change.roll().await?;
    }
    drop_trimmed_segments(log).await?;
    if can_copy(log, &first) {
        copy_live_records(log, &first).await?;
    }
    Ok(())
}

fn open_files(log: &StoredLog) -> Vec<SegmentId> {
    let segments = &log.state.borrow().segments;
    let next = segments.next().map(|next| next.checkpoint_entry.segment);
    segments.written().map(|written| written.writer.segment()).chain(next).collect()
}

fn live_records(log: &StoredLog, segment: &ClosedSegment) -> u64 {
    segment.end_offset.0.saturating_sub(segment.base_offset.max(log.offsets.start()).0)
}

/// Estimates the size of the records that have not been trimmed.
fn live_bytes(log: &StoredLog, segment: &ClosedSegment) -> u64 {
    let records = (segment.end_offset.0 - segment.base_offset.0).max(1);
    segment.end_position.0 / records * live_records(log, segment)
}

/// A damaged segment is left as it is, or to its repair.
fn can_copy(log: &StoredLog, segment: &ClosedSegment) -> bool {
    !segment.is_packed()
        && segment.state == SegmentState::Healthy
        && live_records(log, segment) > 0
        && log.files.known_repairs().is_none_or(|it| !it.damaged().contains(&segment.segment))
}

/// Drops the segments that were still open when all their records were trimmed.
async fn drop_trimmed_segments(log: &Rc<StoredLog>) -> Result<(), ChangeError> {
    let change = log.change().await;
    log.lifecycle.check_open()?;
    let first = log.state.borrow().segments.closed().first().copied();
    let start = log.offsets.start();
    if first.is_some_and(|first| first.end_offset <= start) && start > Offset::ZERO {
        change.trim(start, || {}).await?;
    }
    Ok(())
}

/// A truncated segment has no footer, and its file goes on with the dropped records.
async fn ends_in_footer(log: &StoredLog, segment: &ClosedSegment) -> Result<bool, RepairError> {
    let disk = &log.store.env.disk;
    let file = disk.open(&segment_path(&log.directory, segment.segment), OpenMode::Read).await?;
    // If the footer cannot be read, the copy either replaces it or reports why.
    Ok(load_footer(disk, &file, segment).await.is_ok_and(|footer| footer.is_some()))
}

async fn copy_live_records(
    log: &Rc<StoredLog>,
    segment: &ClosedSegment,
) -> Result<(), RepairError> {
    // The copy must leave space for the commit that frees the original.
    let needed_bytes = 2 * live_bytes(log, segment);
    let available_bytes = log.store.env.disk.space(&log.directory).await?.available_bytes;
    if available_bytes < needed_bytes {
        let path = log.directory.as_path().into();
        return Err(ChangeError::DiskFull { path, available_bytes, needed_bytes }.into());
    }
    match log.rewrite_segment(segment.segment, None).await {
        Ok(_) | Err(RepairError::Gone) => Ok(()),
        Err(error) => Err(error),
    }
}
