//! Reads a segment's batches from disk into arena memory, and returns them as `Bytes` without
//! copying.
//!
//! Every header is validated, and every payload unless the caller defers that. Corruption is never
//! skipped silently: it is an error that gives the unreadable records and the offset at which to
//! resume.

use std::ops::Range;
use std::path::PathBuf;

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position, SegmentId};
use palisade_engine_format::runs::BatchRuns;
use palisade_engine_format::{
    FIRST_GROUP_POSITION, FormatError, IndexEntry, SegmentPoint, StoredBatch, WallTime,
};
use palisade_engine_io::arena::SharedExtent;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile};

use super::chunk::{Chunk, ChunkMemory};
use super::lookup::Lookup;
use super::read_plan::{PlanStop, ReadPlan, ReadPlanner};
use super::scan::ScanError;
use super::survey::{SurveyDepth, survey};
use super::window::Window;

/// The minimum size of a disk read, unless the segment ends first.
pub const READ_BYTES_MIN: usize = 64 << 10;

/// The maximum size of a disk read, unless a single group is larger.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// The group at which a read starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentCursor {
    /// Where the group starts.
    pub position: Position,
    /// The log end offset before the group.
    pub offset: Offset,
}

impl SegmentCursor {
    /// The first group of the segment that starts at `base_offset`.
    #[must_use]
    pub fn first(base_offset: Offset) -> SegmentCursor {
        SegmentCursor { position: FIRST_GROUP_POSITION, offset: base_offset }
    }
}

impl From<IndexEntry> for SegmentCursor {
    fn from(entry: IndexEntry) -> SegmentCursor {
        SegmentCursor { position: entry.position, offset: entry.offset }
    }
}

/// The limits of a read. A read passes neither of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentEnd {
    /// The position after the last readable group.
    pub position: Position,
    /// The offset after the last readable record.
    pub offset: Offset,
}

/// When payload checksums are verified. Header checksums are always verified during the read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PayloadCheck {
    /// During the read.
    #[default]
    Now,
    /// Later by the consumer of the batches, or never.
    Later,
}

/// The memory in which batches are returned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sharing {
    /// Arena memory, without a copy. It stays pinned until the last reader drops it.
    #[default]
    Lend,
    /// Copies on the heap, for when the budget for pinned arena memory is used up.
    Copy,
}

/// The parameters of a segment read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentRead {
    /// The first record wanted; the first batch may start below it.
    pub from: Offset,
    /// A group at or before `from`, taken from the index or from the previous result.
    pub cursor: SegmentCursor,
    /// The limits of the read.
    pub end: SegmentEnd,
    /// The read stops before a batch that would exceed this size, but always returns at least one
    /// batch.
    pub bytes_max: usize,
    /// Whether to return markers too. A corrupt marker gives `Corrupt` with an empty offset range.
    pub markers: bool,
    /// When payloads are checked.
    pub payloads: PayloadCheck,
    /// The memory in which batches are returned.
    pub sharing: Sharing,
}

/// The result of a segment read.
#[derive(Clone, Debug)]
pub struct SegmentReadAnswer {
    /// Whole batches, in order. Empty at the end of the readable data.
    pub batches: Vec<StoredBatch>,
    /// Where the next read starts.
    pub next_offset: Offset,
    /// The group in which the next read starts.
    pub cursor: SegmentCursor,
}

/// A [`SegmentReadAnswer`] whose batches are not decoded yet.
#[derive(Debug)]
pub(crate) struct SegmentRuns {
    pub(crate) runs: BatchRuns,
    pub(crate) next_offset: Offset,
    /// After a lookup, this may be an earlier group than the one in which the next read starts.
    pub(crate) cursor: SegmentCursor,
}

impl SegmentRuns {
    pub(crate) fn decode(self) -> SegmentReadAnswer {
        let SegmentRuns { runs, next_offset, cursor } = self;
        SegmentReadAnswer { batches: runs.decode(), next_offset, cursor }
    }
}

/// The reason why a segment read failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SegmentReadError {
    /// The data is corrupt. Earlier reads returned everything before it, and reading can resume at
    /// `offsets.end`.
    #[error(
        "{}: bytes {}..{} are damaged; records {}..{} cannot be read",
        path.display(), positions.start, positions.end, offsets.start, offsets.end
    )]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The byte range in the file.
        positions: Range<Position>,
        /// The records that the range held.
        offsets: Range<Offset>,
    },
    /// A newer release wrote this data. Use that release.
    #[error("{} at {position}: {source}", path.display())]
    NewerVersion {
        /// The file.
        path: PathBuf,
        /// The position in the file.
        position: Position,
        /// The version found and the version supported.
        source: FormatError,
    },
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The arena is full. Retry later.
    #[error("the arena is full: cannot allocate {bytes} bytes for a read")]
    ArenaFull {
        /// The size of the failed allocation.
        bytes: usize,
    },
}

/// Reads batches from a segment file. Clones share the file.
#[derive(Clone, Debug)]
pub struct SegmentReader<D: Disk> {
    disk: D,
    file: D::File,
    segment: SegmentId,
}

impl<D: Disk> SegmentReader<D> {
    /// Creates a reader for the open file of `segment`.
    #[must_use]
    pub fn new(disk: D, file: D::File, segment: SegmentId) -> SegmentReader<D> {
        SegmentReader { disk, file, segment }
    }

    /// The open file.
    #[must_use]
    pub fn file(&self) -> &D::File {
        &self.file
    }

    /// The segment's id.
    #[must_use]
    pub fn segment(&self) -> SegmentId {
        self.segment
    }

    /// Reads batches, starting with the one that contains `read.from`.
    ///
    /// # Errors
    ///
    /// [`SegmentReadError`]: nothing was read.
    pub async fn read(&self, read: SegmentRead) -> Result<SegmentReadAnswer, SegmentReadError> {
        Ok(self.read_in_chunks(read, chunk_bytes_for(&read), ChunkMemory::Arena).await?.decode())
    }

    /// Like [`read`](Self::read), for a caller who knows that the target is within `first_bytes` of
    /// the cursor. This avoids a second disk read for the rest of a large group.
    pub(crate) async fn read_in_chunks(
        &self,
        read: SegmentRead,
        first_bytes: usize,
        memory: ChunkMemory,
    ) -> Result<SegmentRuns, SegmentReadError> {
        let mut cursor = read.cursor;
        let mut chunk_bytes = first_bytes;
        loop {
            let left = read.end.position.0.saturating_sub(cursor.position.0);
            let bytes = usize::try_from(left).unwrap_or(usize::MAX).min(chunk_bytes);
            let arena = self.disk.arena();
            let bytes = bytes.next_multiple_of(BLOCK_BYTES);
            let chunk = Chunk::read(arena, &self.file, cursor.position, bytes, memory).await?;
            let planner = ReadPlanner {
                segment: self.segment,
                read: &read,
                chunk: chunk.as_slice(),
                chunk_start: cursor.position,
            };
            let plan = planner.plan(cursor, read.from);
            if !plan.batches.is_empty() || matches!(plan.stop, PlanStop::Done) {
                return Ok(answer_from_trimmed(chunk, plan, read.sharing));
            }
            drop(chunk);
            let moved = plan.cursor.position > cursor.position;
            cursor = plan.cursor;
            match plan.stop {
                PlanStop::NeedsBytes(bytes) if moved || bytes > chunk_bytes => {
                    chunk_bytes = chunk_bytes_for(&read).max(bytes);
                }
                PlanStop::Damaged { positions, offsets } => {
                    return Err(self.corrupt(positions, offsets));
                }
                PlanStop::Newer(source) => return Err(self.newer(cursor.position, source)),
                // The file ends inside the group, or no group starts here.
                _ => cursor = self.resume_after(&read, cursor).await?,
            }
        }
    }

    /// Serves a small read from the blocks of `lookup`. Returns `None` if they lack its first batch,
    /// or if the arena is full. [`read`](Self::read) then finds the cause.
    pub(crate) async fn look_up(
        &self,
        read: &SegmentRead,
        lookup: &Lookup,
    ) -> Result<Option<SegmentRuns>, DiskError> {
        let Some(blocks) = self.disk.arena().allocate(lookup.bytes()) else { return Ok(None) };
        let blocks = self.file.read(blocks, lookup.blocks.start).await?;
        let (batches, next_offset) = lookup.select(blocks.as_slice(), self.segment, read);
        let plan = ReadPlan { batches, next_offset, cursor: read.cursor, stop: PlanStop::Done };
        let is_found = !plan.batches.is_empty();
        Ok(is_found.then(|| answer_from_trimmed(Chunk::Arena(blocks), plan, read.sharing)))
    }

    /// Serves a read from a chunk of the file that is already in memory. The chunk starts at
    /// `chunk_start` and contains `read.cursor`.
    ///
    /// Returns `None` if the chunk is too short or invalid. The caller then reads the file, which
    /// reports any error.
    #[must_use]
    pub fn read_piece_of(
        &self,
        read: &SegmentRead,
        chunk: &SharedExtent,
        chunk_start: Position,
    ) -> Option<SegmentReadAnswer> {
        self.find_runs_in(read, chunk, chunk_start).map(SegmentRuns::decode)
    }

    /// Like [`read_piece_of`](Self::read_piece_of), but does not decode the batches.
    pub(crate) fn find_runs_in(
        &self,
        read: &SegmentRead,
        chunk: &SharedExtent,
        chunk_start: Position,
    ) -> Option<SegmentRuns> {
        let planner =
            ReadPlanner { segment: self.segment, read, chunk: chunk.as_slice(), chunk_start };
        let plan = planner.plan(read.cursor, read.from);
        (!plan.batches.is_empty()).then(|| answer_from(chunk, plan, read.sharing))
    }

    /// Finds the first record appended at or after `time`, scanning from `cursor`. Returns `None`
    /// if there is none before `end`. Corrupt ranges have no time, and are passed to `skipped`.
    ///
    /// # Errors
    ///
    /// Any [`SegmentReadError`] except `Corrupt`.
    pub async fn offset_at(
        &self,
        time: WallTime,
        cursor: SegmentCursor,
        end: SegmentEnd,
        mut skipped: impl FnMut(Range<Offset>),
    ) -> Result<Option<Offset>, SegmentReadError> {
        let bytes_max = READ_BYTES_MIN;
        let from = cursor.offset;
        let payloads = PayloadCheck::Now;
        let sharing = Sharing::Copy;
        let mut read =
            SegmentRead { from, cursor, end, bytes_max, markers: false, payloads, sharing };
        loop {
            let found = self.read_in_chunks(read, chunk_bytes_for(&read), ChunkMemory::ArenaOrHeap);
            match found.await.map(SegmentRuns::decode) {
                Ok(answer) if answer.batches.is_empty() => return Ok(None),
                Ok(answer) => {
                    let found = answer.batches.iter().find(|batch| batch.append_time() >= time);
                    if let Some(found) = found {
                        return Ok(Some(found.base_offset()));
                    }
                    (read.from, read.cursor) = (answer.next_offset, answer.cursor);
                }
                Err(SegmentReadError::Corrupt { offsets, .. }) if offsets.end > read.from => {
                    read.from = offsets.end;
                    skipped(offsets);
                }
                Err(SegmentReadError::Corrupt { .. }) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
    }

    /// Finds the next valid group after a position where none starts. If that skips records at or
    /// after `read.from`, it returns an error with the unreadable range.
    async fn resume_after(
        &self,
        read: &SegmentRead,
        cursor: SegmentCursor,
    ) -> Result<SegmentCursor, SegmentReadError> {
        let point = SegmentPoint {
            position: cursor.position,
            offset: cursor.offset,
            ..SegmentPoint::default()
        };
        let mut window = Window::new(&self.disk, &self.file);
        let depth = SurveyDepth::FirstReadable;
        let ahead = survey(&mut window, self.segment, &point, read.end.position, depth)
            .await
            .map_err(|error| self.read_error(error))?;
        let next = match ahead.readable {
            Some(found) => SegmentCursor {
                position: found.header.position,
                offset: found.header.base_offset.min(read.end.offset),
            },
            None => SegmentCursor { position: read.end.position, offset: read.end.offset },
        };
        if next.offset > read.from {
            return Err(self.corrupt(cursor.position..next.position, cursor.offset..next.offset));
        }
        Ok(next)
    }

    fn corrupt(&self, positions: Range<Position>, offsets: Range<Offset>) -> SegmentReadError {
        SegmentReadError::Corrupt { path: self.file.path().to_path_buf(), positions, offsets }
    }

    fn newer(&self, position: Position, source: FormatError) -> SegmentReadError {
        SegmentReadError::NewerVersion { path: self.file.path().to_path_buf(), position, source }
    }

    fn read_error(&self, error: ScanError) -> SegmentReadError {
        match error {
            ScanError::Disk(error) => SegmentReadError::Disk(error),
            ScanError::ArenaFull { bytes } => SegmentReadError::ArenaFull { bytes },
            ScanError::NewerVersion { position, source } => self.newer(position, source),
        }
    }
}

/// Returns the size of a disk read: the requested bytes, plus the groups skipped between the cursor
/// and the target.
pub(crate) fn chunk_bytes_for(read: &SegmentRead) -> usize {
    read.bytes_max.saturating_add(READ_BYTES_MIN).clamp(READ_BYTES_MIN, READ_BYTES_MAX)
}

/// Returns the planned batches, and first frees the part of the chunk after the last one.
fn answer_from_trimmed(chunk: Chunk, plan: ReadPlan, sharing: Sharing) -> SegmentRuns {
    let mut extent = match chunk {
        Chunk::Arena(extent) => extent,
        Chunk::Heap(bytes) => return copied_answer(&bytes, plan),
    };
    if let Some(end) = plan.batches.end() {
        extent.truncate(end);
    }
    answer_from(&extent.freeze(), plan, sharing)
}

/// Returns the planned batches as slices of the chunk or as copies, according to `sharing`.
fn answer_from(chunk: &SharedExtent, plan: ReadPlan, sharing: Sharing) -> SegmentRuns {
    if sharing == Sharing::Copy || chunk.is_in_reserve() || plan.batches.is_empty() {
        return copied_answer(chunk.as_slice(), plan);
    }
    chunk.mark_lent();
    let mut runs = BatchRuns::default();
    runs.share(&chunk.clone().into_bytes(), &plan.batches);
    SegmentRuns { runs, next_offset: plan.next_offset, cursor: plan.cursor }
}

fn copied_answer(chunk: &[u8], plan: ReadPlan) -> SegmentRuns {
    let mut runs = BatchRuns::default();
    runs.copy(chunk, &plan.batches);
    SegmentRuns { runs, next_offset: plan.next_offset, cursor: plan.cursor }
}
