//! Makes segment files: written with zeros from end to end, so that later durable writes change no size and
//! no extent, then named by a random id that is never used again.
//!
//! Writing zeros in advance makes a durable 4 KiB append 71 us instead of 148-169 us. Where they cost more than they
//! save, the rest of the file is only allocated (ADR-0035).

use std::path::{Path, PathBuf};

use crate::format::{FormatError, SegmentHeader};
use crate::id::{BLOCK_BYTES, PartitionId, Position, SegmentId};
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use crate::io::zeros::{write_zeros, zeros};

/// Bytes of zeros before the first rest of a maker.
const FIRST_PIECE_BYTES: u64 = 256 << 10;

const EXTENSION: &str = ".segment";

/// What a file that was a segment is called until it is one again.
const RECYCLED_EXTENSION: &str = ".recycled";

/// How the making of a file goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextPiece {
    /// With so many bytes of zeros.
    Zeros(u64),
    /// All that is left is allocated and not written, where the file system can.
    Allocated,
}

impl NextPiece {
    const ALL: NextPiece = NextPiece::Zeros(u64::MAX);
}

/// Why no segment was made. Nothing of it is left, unless removing it failed too; then its name is not in any
/// checkpoint and the next open removes it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MakeError {
    /// The disk refused; see [`DiskError::is_full`].
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The arena has no room for the zeros now; try again later.
    #[error("the arena has no {bytes} bytes to write zeros from")]
    ArenaFull {
        /// The least that was asked.
        bytes: usize,
    },
}

/// Why a segment file was not opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenSegmentError {
    /// The disk refused.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// Its header is unreadable: the file is set aside, never removed.
    #[error("{}: {source}", path.display())]
    Header {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        source: FormatError,
    },
    /// Its header is whole and names another partition or segment: set aside, never removed.
    #[error("{}: belongs to segment {} of {}", path.display(), found.segment, found.partition)]
    Foreign {
        /// The file.
        path: PathBuf,
        /// What its header says.
        found: SegmentHeader,
    },
    /// The arena has no room for one block now; try again later.
    #[error("the arena has no {bytes} bytes to read into")]
    ArenaFull {
        /// What was asked.
        bytes: usize,
    },
}

/// The path of a segment's file.
#[must_use]
pub fn segment_path(directory: &Path, segment: SegmentId) -> PathBuf {
    directory.join(format!("{segment}{EXTENSION}"))
}

/// Reads the segment's id from the name of its file; `None` for other files.
#[must_use]
pub fn segment_id_of_name(name: &str) -> Option<SegmentId> {
    id_of_digits(name.strip_suffix(EXTENSION)?)
}

/// The path of the file that was `former`'s and waits to become another segment's.
#[must_use]
pub fn recycled_path(directory: &Path, former: SegmentId) -> PathBuf {
    directory.join(format!("{former}{RECYCLED_EXTENSION}"))
}

/// Tells whether a file of this name waits to become a segment. Nothing is in it that counts.
#[must_use]
pub fn is_recycled_name(name: &str) -> bool {
    name.strip_suffix(RECYCLED_EXTENSION).is_some_and(|digits| id_of_digits(digits).is_some())
}

fn id_of_digits(digits: &str) -> Option<SegmentId> {
    let is_ours =
        digits.len() == 16 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_ours.then(|| u64::from_str_radix(digits, 16).ok().map(SegmentId)).flatten()
}

/// Makes a segment's file of `header.file_bytes`, and returns it once it and its name are durable.
///
/// # Errors
///
/// [`MakeError`]: there is no such segment.
///
/// # Panics
///
/// If the length is not whole blocks, or has no room behind the header.
pub async fn make_segment<D: Disk>(
    disk: &D,
    directory: &Path,
    header: &SegmentHeader,
) -> Result<D::File, MakeError> {
    let sync = async |file: &D::File| {
        file.sync().await?;
        disk.sync_directory(directory).await
    };
    make_segment_paced(disk, directory, header, async |_| NextPiece::ALL, sync).await
}

/// As [`make_segment`]; waits for `rest` after each piece of zeros, with how much of the file is written, which says what the
/// next piece is, and leaves it to `sync` to make the file and its name durable.
///
/// # Errors
///
/// As [`make_segment`].
pub(crate) async fn make_segment_paced<D: Disk>(
    disk: &D,
    directory: &Path,
    header: &SegmentHeader,
    rest: impl AsyncFn(u64) -> NextPiece,
    sync: impl AsyncFn(&D::File) -> Result<(), DiskError>,
) -> Result<D::File, MakeError> {
    assert!(header.file_bytes.is_multiple_of(BLOCK_BYTES as u64));
    assert!(header.file_bytes >= 2 * BLOCK_BYTES as u64);
    let path = segment_path(directory, header.segment);
    let file = disk.open(&path, OpenMode::CreateNew).await?;
    let filled = match fill(disk, &file, header, BLOCK_BYTES as u64, rest).await {
        Ok(()) => sync(&file).await.map_err(MakeError::from),
        Err(error) => Err(error),
    };
    if let Err(error) = filled {
        // Give the room back. That this fails too changes nothing: no checkpoint names the file.
        let _ = disk.remove(&path).await;
        return Err(error);
    }
    Ok(file)
}

/// Makes a segment out of the file at `from`, which was another one: its blocks keep what they hold, and only what it
/// lacks is written with zeros. The former segment's groups carry its id, so nothing takes them for the new one's.
/// Returns the file once it and its name are durable.
///
/// The header is durable before the file gets a segment's name, so under that name it is never somebody else's.
///
/// # Errors
///
/// [`MakeError`]: there is no such segment, and the file is gone.
pub async fn reuse_segment<D: Disk>(
    disk: &D,
    directory: &Path,
    from: &Path,
    header: &SegmentHeader,
) -> Result<D::File, MakeError> {
    let path = segment_path(directory, header.segment);
    if let Err(error) = rewrite(disk, from, header).await {
        // Give the room back. If this fails the next open removes it.
        let _ = disk.remove(from).await;
        return Err(error);
    }
    let named = async {
        disk.rename(from, &path).await?;
        disk.sync_directory(directory).await?;
        disk.open(&path, OpenMode::Write).await
    };
    match named.await {
        Ok(file) => Ok(file),
        Err(error) => {
            // As above, under the name it may have by now.
            let _ = disk.remove(&path).await;
            let _ = disk.remove(from).await;
            Err(error.into())
        }
    }
}

async fn rewrite<D: Disk>(disk: &D, from: &Path, header: &SegmentHeader) -> Result<(), MakeError> {
    let file = disk.open(from, OpenMode::Write).await?;
    let length = file.length().await?.next_multiple_of(BLOCK_BYTES as u64);
    fill(disk, &file, header, length, async |_| NextPiece::ALL).await?;
    Ok(file.sync().await?)
}

/// Opens a segment's file and checks that it is what its name says.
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
    rest: impl AsyncFn(u64) -> NextPiece,
) -> Result<(), MakeError> {
    let bytes = BLOCK_BYTES;
    if from < header.file_bytes {
        let zeros = zeros(disk.arena(), header.file_bytes - from);
        let zeros = zeros.ok_or(MakeError::ArenaFull { bytes })?;
        let (mut made_bytes, mut piece) = (from, NextPiece::Zeros(FIRST_PIECE_BYTES));
        while made_bytes < header.file_bytes {
            let piece_bytes = match piece {
                NextPiece::Zeros(piece_bytes) => piece_bytes,
                NextPiece::Allocated if file.allocate(header.file_bytes).await? => break,
                NextPiece::Allocated => u64::MAX,
            };
            let end = header.file_bytes.min(made_bytes.saturating_add(piece_bytes));
            write_zeros(file, &zeros, Position(made_bytes), Position(end)).await?;
            made_bytes = end;
            piece = rest(made_bytes).await;
        }
    }
    let mut block = disk.arena().allocate(bytes).ok_or(MakeError::ArenaFull { bytes })?;
    header.write(block.as_mut_slice());
    Ok(file.write(block.freeze(), Position::ZERO, WriteMode::Written).await?)
}
