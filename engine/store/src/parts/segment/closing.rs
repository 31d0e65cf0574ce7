//! Closes a segment by writing its footer after the last group and truncating the rest of the file.
//!
//! It also loads and rebuilds footers. A footer is a cache, and is checked against the checkpoint
//! before it is used.

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position};
use palisade_engine_format::{ClosedSegment, Footer};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, WriteMode};

use super::index::SparseIndex;
use super::scan::{ScanError, ScanRange, ScanReport, scan_segment};

/// The reason why a footer could not be written. The segment stays readable.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CloseSegmentError {
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The arena is full. Retry later.
    #[error("the arena is full: cannot allocate {bytes} bytes for a footer")]
    ArenaFull {
        /// The size of the failed allocation.
        bytes: usize,
    },
}

/// Writes the footer after the segment's last group, and returns the position after the footer.
///
/// It then calls `sync`, which also makes every group in the file durable, including those of an
/// earlier process. The file keeps its length, so later groups may overwrite the footer.
///
/// # Errors
///
/// [`CloseSegmentError`]: it is also unknown whether the groups are durable.
pub async fn write_footer<D: Disk>(
    disk: &D,
    file: &D::File,
    footer: &Footer,
    sync: impl AsyncFn(&D::File) -> Result<(), DiskError>,
) -> Result<Position, CloseSegmentError> {
    let encoded = footer.encode();
    let bytes = encoded.len();
    let write = async || {
        let mut extent =
            disk.arena().allocate(bytes).ok_or(CloseSegmentError::ArenaFull { bytes })?;
        extent.as_mut_slice().copy_from_slice(&encoded);
        file.write(extent.freeze(), footer.end_position, WriteMode::Written).await?;
        Ok::<_, CloseSegmentError>(sync(file).await?)
    };
    disk.failed_syncs().repeat_if_any_fails(file.path(), write).await?;
    Ok(footer.end_position.plus(bytes as u64))
}

/// Closes the segment: writes its footer and truncates the file after it.
///
/// # Errors
///
/// [`CloseSegmentError`]: the segment is not closed, and its groups are unchanged.
pub async fn close_segment<D: Disk>(
    disk: &D,
    file: &D::File,
    footer: &Footer,
    sync: impl AsyncFn(&D::File) -> Result<(), DiskError>,
) -> Result<(), CloseSegmentError> {
    let end = write_footer(disk, file, footer, &sync).await?;
    file.set_length(end.0).await?;
    Ok(sync(file).await?)
}

/// Reads the footer of a closed segment. Returns `None` if it is missing or corrupt, or does not
/// match the checkpoint's entry exactly.
///
/// # Errors
///
/// [`ScanError`]: the file could not be read.
pub async fn load_footer<D: Disk>(
    disk: &D,
    file: &D::File,
    closed: &ClosedSegment,
) -> Result<Option<Footer>, ScanError> {
    let Some(head) = read(disk, file, closed.end_position, BLOCK_BYTES).await? else {
        return Ok(None);
    };
    let Ok(footer_bytes) = Footer::padded_bytes(&head) else { return Ok(None) };
    let file_bytes = file.length().await.map_err(ScanError::Disk)?;
    if footer_bytes as u64 > file_bytes.saturating_sub(closed.end_position.0) {
        return Ok(None);
    }
    let Some(whole) = read(disk, file, closed.end_position, footer_bytes).await? else {
        return Ok(None);
    };
    Ok(decode_footer_of(closed, &whole))
}

/// Returns the footer in `bytes`, if it is valid and matches `closed` exactly.
pub(super) fn decode_footer_of(closed: &ClosedSegment, bytes: &[u8]) -> Option<Footer> {
    Footer::decode(bytes).ok().filter(|footer| {
        footer.segment == closed.segment
            && footer.base_offset == closed.base_offset
            && footer.end_offset == closed.end_offset
            && footer.end_position == closed.end_position
            && footer.last_chain == closed.last_chain
    })
}

/// Rebuilds the footer of a closed segment by scanning it. Every group is validated, and the report
/// lists corrupt ranges.
///
/// # Errors
///
/// [`ScanError`]: the file could not be scanned.
pub async fn rebuild_footer<D: Disk>(
    disk: &D,
    file: &D::File,
    closed: &ClosedSegment,
) -> Result<(Footer, ScanReport), ScanError> {
    let report = scan_segment(disk, file, ScanRange::of_closed(closed), |_| {}).await?;
    Ok((report.index.footer(closed), report))
}

/// Loads an index of a closed segment that covers `offset`, from the footer if possible and
/// otherwise by a scan. A footer's index may lack the groups written before a restart.
///
/// # Errors
///
/// [`ScanError`]: the file could not be read.
pub async fn load_index<D: Disk>(
    disk: &D,
    file: &D::File,
    closed: &ClosedSegment,
    offset: Offset,
) -> Result<SparseIndex, ScanError> {
    if let Some(footer) = load_footer(disk, file, closed).await? {
        let index = SparseIndex::of_footer(footer);
        if index.covers(offset) {
            return Ok(index);
        }
    }
    let (_, mut report) = rebuild_footer(disk, file, closed).await?;
    report.index.begin_at_first(closed);
    Ok(report.index)
}

/// Returns how many bytes are missing from a segment file that was preallocated with `file_bytes`
/// and whose groups end at `end`. A file with a footer at `end` was truncated when it was closed,
/// and misses nothing.
///
/// If nothing is left of the header, the file was wiped and all of it counts as missing, because a
/// checkpoint references a segment only after its header is durable.
pub async fn missing_bytes<D: Disk>(
    disk: &D,
    file: &D::File,
    file_bytes: u64,
    end: Position,
) -> Result<u64, ScanError> {
    let length = file.length().await.map_err(ScanError::Disk)?;
    let head = read(disk, file, Position::ZERO, BLOCK_BYTES).await?;
    if head.is_none_or(|head| head.iter().all(|byte| *byte == 0)) {
        return Ok(file_bytes.max(length));
    }
    let missing_bytes = file_bytes.saturating_sub(length);
    if missing_bytes == 0 {
        return Ok(0);
    }
    let behind = read(disk, file, end, BLOCK_BYTES).await?;
    let has_footer = behind.is_some_and(|block| Footer::padded_bytes(&block).is_ok());
    Ok(if has_footer { 0 } else { missing_bytes })
}

/// Reads exactly `bytes`, or returns `None` if the file ends first.
async fn read<D: Disk>(
    disk: &D,
    file: &D::File,
    position: Position,
    bytes: usize,
) -> Result<Option<Vec<u8>>, ScanError> {
    let extent = disk.arena().allocate(bytes).ok_or(ScanError::ArenaFull { bytes })?;
    let extent = file.read(extent, position).await.map_err(ScanError::Disk)?;
    Ok((extent.len() == bytes).then(|| extent.as_slice().to_vec()))
}
