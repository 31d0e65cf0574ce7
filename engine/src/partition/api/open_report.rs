//! What was found at open and not understood, and what recovery did.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::format::{FormatError, SegmentHeader, SlotsError};
use crate::id::{BLOCK_BYTES, Offset, PartitionId, PartitionName, Position, SegmentId};
use crate::io::arena::Extent;
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::partition::context::LogContext;
use crate::segment::segment_path;

/// Something that was found and not understood at open: moved aside or left alone, never deleted.
#[derive(Clone, Debug)]
pub struct SetAside {
    /// Where it lies now.
    pub path: PathBuf,
    /// The partition, if it is a whole one and its checkpoint could be read.
    pub partition: Option<PartitionName>,
    /// Why.
    pub reason: SetAsideReason,
}

/// Why something was set aside.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SetAsideReason {
    /// No slot of the checkpoint can be believed; promises live there, so nothing is rebuilt from data.
    #[error("its checkpoint cannot be believed, restore that from a copy: {0}")]
    BadCheckpoint(SlotsError),
    /// The checkpoint was written by a newer release; the partition is left where it is.
    #[error("{0}")]
    NewerVersion(FormatError),
    /// A segment's header cannot be believed.
    #[error("the segment's header cannot be believed: {0}")]
    BadSegmentHeader(FormatError),
    /// A file that no checkpoint names.
    #[error("no checkpoint names it")]
    UnknownFile,
    /// It holds a group that is longer than the shard's memory is now.
    #[error("it takes a piece of memory of {bytes} bytes: open the engine with a larger arena")]
    TooLittleMemory {
        /// The piece.
        bytes: usize,
    },
    /// The device failed while it was being opened.
    #[error("{0}")]
    Disk(Arc<DiskError>),
}

/// Records that had been durable and that recovery did not find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostRecords {
    /// The file they lay in.
    pub path: PathBuf,
    /// The bytes that are damaged or missing; an empty range for a file that is gone.
    pub positions: Range<Position>,
    /// The first of them.
    pub start: Offset,
    /// The offset behind the last. `None`: nobody can tell how many there were, if any; the log goes on at `start`.
    pub end: Option<Offset>,
}

/// What recovery did to one partition that had not been closed cleanly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Bytes read to find the end.
    pub walked_bytes: u64,
    /// Bytes behind the last whole group that were cut off: appends that were never acknowledged.
    pub torn_bytes: u64,
    /// Bytes that only the journal held and that are in a segment now.
    pub journal_bytes: u64,
    /// The log end that had been durable, as far as it is known, if records at the end of the log are lost or may be.
    pub lost_end: Option<Offset>,
    /// A file was cut short behind the engine's back: nobody can tell what stood there.
    pub is_cut: bool,
    /// The last write is not whole although no power cut can have torn it, and no device error is known. It was dropped like
    /// a torn one, but may have been acknowledged.
    pub is_end_damaged: bool,
    /// Damaged ranges that were put under quarantine.
    pub quarantined: u64,
    /// Headers of segments that were damaged and have been written anew: they hide no record any more.
    pub mended_headers: u64,
    /// What is lost, and where it lay: the quarantined ranges, and what was cut off.
    pub lost: Vec<LostRecords>,
}

/// The directory, in the data directory, of files that were put aside.
pub(crate) const SET_ASIDE: &str = "set-aside";

/// When a file is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// Before the call returns: somebody waits for the room.
    Now,
    /// Soon.
    Later,
}

/// Removes a segment file that nothing names any more. One whose header cannot be believed is put aside instead:
/// it is never deleted (SCENARIOS L24).
pub(crate) async fn remove_or_set_aside<D: Disk>(
    context: &LogContext<D>,
    directory: &Path,
    partition: PartitionId,
    segment: SegmentId,
    removal: Removal,
) -> Result<Option<SetAside>, DiskError> {
    let disk = &context.disk;
    let path = segment_path(directory, segment);
    let head = match read_head(context, &path).await {
        Err(error) if error.is_missing() => return Ok(None),
        head => head?,
    };
    let Some(reason) = reason_to_keep(head.as_slice(), partition, segment) else {
        match removal {
            Removal::Now => disk.remove(&path).await?,
            Removal::Later => context.clear(path).await?,
        }
        return Ok(None);
    };
    let aside = context.directory.join(SET_ASIDE);
    disk.create_directory(&aside).await?;
    let kept = aside.join(format!("{}-{}-{segment}.segment", partition.stream, partition.index));
    disk.rename(&path, &kept).await?;
    context.with_descriptor(async || disk.sync_directory(&aside).await).await?;
    tracing::error!(from = %path.display(), to = %kept.display(), ?reason, "set aside");
    Ok(Some(SetAside { path: kept, partition: None, reason }))
}

async fn read_head<D: Disk>(context: &LogContext<D>, path: &Path) -> Result<Extent, DiskError> {
    let open = async || context.disk.open(path, OpenMode::Read).await;
    let file = context.with_descriptor(open).await?;
    let two_blocks = context.allocate_waiting(2 * BLOCK_BYTES).await;
    file.read(two_blocks, Position::ZERO).await
}

/// Why a file that begins like this must not be removed; `None` for one of ours. Judges by one look: a killed process may
/// still be writing the header, and a second one would see more than the first.
fn reason_to_keep(
    head: &[u8],
    partition: PartitionId,
    segment: SegmentId,
) -> Option<SetAsideReason> {
    match SegmentHeader::decode(&head[..head.len().min(BLOCK_BYTES)]) {
        Ok(found) if found.partition == partition && found.segment == segment => None,
        Ok(_) => Some(SetAsideReason::UnknownFile),
        // Nothing is in a segment before its header is: without one, zeros are a file that never held anything.
        Err(FormatError::Magic { found: 0, .. } | FormatError::Truncated { .. })
            if head.iter().all(|byte| *byte == 0) =>
        {
            None
        }
        Err(source) => Some(SetAsideReason::BadSegmentHeader(source)),
    }
}
