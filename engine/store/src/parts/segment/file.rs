//! Creates, recycles and opens segment files. Each file is named by a random id that is never
//! reused.
//!
//! A new file is zero-filled, so that later durable writes change neither its size nor its extent
//! map. This cuts a durable 4 KiB append from 148-169 µs to 71 µs. Where the zeros cost more than
//! they save, the rest of the file is only reserved with `fallocate`; see
//! `docs/STORAGE.md#segment-allocation`.

use std::path::{Path, PathBuf};

use palisade_engine_format::id::{BLOCK_BYTES, PartitionId, Position, SegmentId};
use palisade_engine_format::{FormatError, SegmentHeader};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use palisade_engine_io::zeros::{write_zeros, zeros};

/// The number of zeros written before the throttle is first called.
const FIRST_CHUNK_BYTES: u64 = 256 << 10;

const EXTENSION: &str = ".segment";

/// The extension of a former segment file that is waiting to be reused.
const RECYCLED_EXTENSION: &str = ".recycled";

/// The next step in preallocating a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FillStep {
    /// Write this many bytes of zeros.
    Zeros(u64),
    /// Reserve the rest of the file without writing it, if the file system supports that.
    Allocated,
}

impl FillStep {
    const ALL: FillStep = FillStep::Zeros(u64::MAX);
}

/// The reason why a segment could not be created. The file is removed. If that fails too, no
/// checkpoint references it and the next open removes it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MakeError {
    /// A disk operation failed; see [`DiskError::is_full`].
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The arena is too full for a buffer of zeros. Retry later.
    #[error("the arena is full: cannot allocate {bytes} bytes of zeros")]
    ArenaFull {
        /// The smallest allocation that was tried.
        bytes: usize,
    },
}

/// The reason why a segment file could not be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenSegmentError {
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The header is unreadable. The file is treated as orphaned and never deleted.
    #[error("{}: {source}", path.display())]
    Header {
        /// The file.
        path: PathBuf,
        /// The decoding error.
        source: FormatError,
    },
    /// The header is valid but names another partition or segment. The file is treated as orphaned
    /// and never deleted.
    #[error("{}: belongs to segment {} of {}", path.display(), found.segment, found.partition)]
    Foreign {
        /// The file.
        path: PathBuf,
        /// The header that was found.
        found: SegmentHeader,
    },
    /// The arena has no free block. Retry later.
    #[error("the arena is full: cannot allocate {bytes} bytes for a read")]
    ArenaFull {
        /// The size of the failed allocation.
        bytes: usize,
    },
}

/// The path of a segment's file.
#[must_use]
pub fn segment_path(directory: &Path, segment: SegmentId) -> PathBuf {
    directory.join(format!("{segment}{EXTENSION}"))
}

/// Parses a segment id from a file name. Returns `None` for other files.
#[must_use]
pub fn segment_id_of_name(name: &str) -> Option<SegmentId> {
    id_of_digits(name.strip_suffix(EXTENSION)?)
}

/// The path under which the file of segment `former` waits to be reused.
#[must_use]
pub fn recycled_path(directory: &Path, former: SegmentId) -> PathBuf {
    directory.join(format!("{former}{RECYCLED_EXTENSION}"))
}

/// Returns whether `name` is that of a recycled file, which holds no live data.
#[must_use]
pub fn is_recycled_name(name: &str) -> bool {
    name.strip_suffix(RECYCLED_EXTENSION).is_some_and(|digits| id_of_digits(digits).is_some())
}

fn id_of_digits(digits: &str) -> Option<SegmentId> {
    let is_ours =
        digits.len() == 16 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_ours.then(|| u64::from_str_radix(digits, 16).ok().map(SegmentId)).flatten()
}

/// Creates a segment file of `header.file_bytes`, and returns it once its content and name are
/// durable.
///
/// # Errors
///
/// [`MakeError`]: the segment was not created.
///
/// # Panics
///
/// If the size is not a whole number of blocks, or leaves no space after the header.
pub async fn make_segment<D: Disk>(
    disk: &D,
    directory: &Path,
    header: &SegmentHeader,
) -> Result<D::File, MakeError> {
    let sync = async |file: &D::File| {
        file.sync().await?;
        disk.sync_directory(directory).await
    };
    make_segment_throttled(disk, directory, header, async |_| FillStep::ALL, sync).await
}

/// Like [`make_segment`], but throttled. After each chunk of zeros it awaits `throttle`, which
/// receives the bytes written so far and returns the next step. `sync` must make the file and its
/// name durable.
///
/// # Errors
///
/// The errors of [`make_segment`].
pub(crate) async fn make_segment_throttled<D: Disk>(
    disk: &D,
    directory: &Path,
    header: &SegmentHeader,
    throttle: impl AsyncFn(u64) -> FillStep,
    sync: impl AsyncFn(&D::File) -> Result<(), DiskError>,
) -> Result<D::File, MakeError> {
    assert!(header.file_bytes.is_multiple_of(BLOCK_BYTES as u64));
    assert!(header.file_bytes >= 2 * BLOCK_BYTES as u64);
    let path = segment_path(directory, header.segment);
    let failures = disk.failed_syncs().count();
    let file = disk.open(&path, OpenMode::CreateNew).await?;
    let filled = async {
        fill(disk, &file, header, BLOCK_BYTES as u64, throttle).await?;
        write_header(disk, &file, header, sync).await?;
        disk.failed_syncs().check_names_since(failures, directory).await.map_err(MakeError::Disk)
    };
    if let Err(error) = filled.await {
        // Free the space. A failure here is harmless, because no checkpoint references the file.
        let _ = disk.remove(&path).await;
        return Err(error);
    }
    Ok(file)
}

/// Turns the recycled file at `from` into a new segment, and returns it once its content and name
/// are durable.
///
/// Existing blocks keep their content, and only a missing tail is zero-filled. The old groups carry
/// the old segment's id, so they cannot be mistaken for new ones. The new header is durable before
/// the rename, so a segment's name never leads to another segment's header.
///
/// # Errors
///
/// [`MakeError`]: the segment was not created, and the file is removed.
pub async fn reuse_segment<D: Disk>(
    disk: &D,
    directory: &Path,
    from: &Path,
    header: &SegmentHeader,
) -> Result<D::File, MakeError> {
    let path = segment_path(directory, header.segment);
    if let Err(error) = rewrite(disk, from, header).await {
        // Free the space. If this fails, the next open removes the file.
        let _ = disk.remove(from).await;
        return Err(error);
    }
    let named = async {
        let failures = disk.failed_syncs().count();
        disk.rename(from, &path).await?;
        disk.sync_directory(directory).await?;
        disk.failed_syncs().check_names_since(failures, directory).await?;
        disk.open(&path, OpenMode::Write).await
    };
    match named.await {
        Ok(file) => Ok(file),
        Err(error) => {
            // Free the space, under whichever name the file has by now.
            let _ = disk.remove(&path).await;
            let _ = disk.remove(from).await;
            Err(error.into())
        }
    }
}

async fn rewrite<D: Disk>(disk: &D, from: &Path, header: &SegmentHeader) -> Result<(), MakeError> {
    let file = disk.open(from, OpenMode::Write).await?;
    let length = file.length().await?.next_multiple_of(BLOCK_BYTES as u64);
    fill(disk, &file, header, length, async |_| FillStep::ALL).await?;
    write_header(disk, &file, header, async |file| file.sync().await).await
}

/// Opens a segment file and checks that its header matches the partition and the segment id.
///
/// # Errors
///
/// [`OpenSegmentError`]: nothing was changed.
pub async fn open_segment<D: Disk>(
    disk: &D,
    directory: &Path,
    partition: PartitionId,
    segment: SegmentId,
    mode: OpenMode,
) -> Result<(D::File, SegmentHeader), OpenSegmentError> {
    let path = segment_path(directory, segment);
    let bytes = BLOCK_BYTES;
    let block = disk.arena().allocate(bytes).ok_or(OpenSegmentError::ArenaFull { bytes })?;
    let file = disk.open(&path, mode).await?;
    let block = file.read(block, Position::ZERO).await?;
    match SegmentHeader::decode(block.as_slice()) {
        Ok(found) if found.partition == partition && found.segment == segment => Ok((file, found)),
        Ok(found) => Err(OpenSegmentError::Foreign { path, found }),
        Err(source) => Err(OpenSegmentError::Header { path, source }),
    }
}

/// Writes zeros from `from` on, then the header.
async fn fill<D: Disk>(
    disk: &D,
    file: &D::File,
    header: &SegmentHeader,
    from: u64,
    throttle: impl AsyncFn(u64) -> FillStep,
) -> Result<(), MakeError> {
    let bytes = BLOCK_BYTES;
    if from < header.file_bytes {
        let zeros = zeros(disk.arena(), header.file_bytes - from);
        let zeros = zeros.ok_or(MakeError::ArenaFull { bytes })?;
        let mut filled_bytes = from;
        let mut chunk = FillStep::Zeros(FIRST_CHUNK_BYTES);
        while filled_bytes < header.file_bytes {
            let chunk_bytes = match chunk {
                FillStep::Zeros(chunk_bytes) => chunk_bytes,
                FillStep::Allocated if file.allocate(header.file_bytes).await? => break,
                FillStep::Allocated => u64::MAX,
            };
            let end = header.file_bytes.min(filled_bytes.saturating_add(chunk_bytes));
            write_zeros(file, &zeros, Position(filled_bytes), Position(end)).await?;
            filled_bytes = end;
            chunk = throttle(filled_bytes).await;
        }
    }
    Ok(())
}

/// Writes the header and syncs the file. Zeros that a failed sync drops are not written again,
/// because the groups of other segments are never taken for this one's.
async fn write_header<D: Disk>(
    disk: &D,
    file: &D::File,
    header: &SegmentHeader,
    sync: impl AsyncFn(&D::File) -> Result<(), DiskError>,
) -> Result<(), MakeError> {
    let write = async || {
        let bytes = BLOCK_BYTES;
        let mut block = disk.arena().allocate(bytes).ok_or(MakeError::ArenaFull { bytes })?;
        header.write(block.as_mut_slice());
        file.write(block.freeze(), Position::ZERO, WriteMode::Written).await?;
        Ok(sync(file).await?)
    };
    disk.failed_syncs().repeat_if_any_fails(file.path(), write).await
}
