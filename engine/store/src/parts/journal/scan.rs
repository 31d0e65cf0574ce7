//! Scans a journal file and records every frame in it, intact or not. The `classify` module decides
//! which frames count.
//!
//! The results give each of a journal's files its own range of positions, from [`bulk_start`].

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use palisade_engine_format::id::{BLOCK_BYTES, JournalId, Offset, PartitionId, Position};
use palisade_engine_format::{
    BatchHeader, FIRST_FRAME_POSITION, FRAME_BYTES_MAX, FormatError, FrameEntry, FrameHeader,
    FrameSequence, JournalHeader,
};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile};
use palisade_engine_io::{AnyDisk, AnyFile};

use super::bulk::LONG_ENTRY_BYTES_MIN;

/// The size of one read.
const WINDOW_BYTES: usize = 1 << 20;

const _: () = assert!(WINDOW_BYTES >= 2 * FRAME_BYTES_MAX);

/// The circular file has the positions below this one. The bulk files follow, at equal distances.
const BULK_FIRST: u64 = 1 << 63;
const BULK_POSITIONS: u64 = 1 << 30;

/// The position that stands for the start of a bulk file.
pub(super) fn bulk_start(number: u64) -> Position {
    Position(BULK_FIRST + number * BULK_POSITIONS)
}

/// The number of the bulk file that `position` belongs to.
pub(super) fn bulk_number(position: Position) -> Option<u64> {
    position.0.checked_sub(BULK_FIRST).map(|position| position / BULK_POSITIONS)
}

/// Why the journals could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A newer release wrote the journal. Use that release.
    #[error("{}: {source}", path.display())]
    Newer { path: PathBuf, source: FormatError },
}

/// Consecutive intact batches of one partition in a frame, or a single corrupt batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Part {
    /// The frame that holds the batches.
    pub(super) sequence: FrameSequence,
    /// The offset of its first record.
    pub(super) base_offset: Offset,
    pub(super) content: PartContent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PartContent {
    /// Validated batches.
    Whole(Vec<u8>),
    /// A validated long batch of a bulk file, which may be larger than the shard's memory.
    InBulkFile(Box<BatchHeader>, Position),
    /// A corrupt batch. `next_offset` is known if its header is intact.
    Damaged { next_offset: Option<Offset>, positions: Range<Position> },
}

/// A frame with a valid header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FoundFrame {
    pub(super) positions: Range<Position>,
    pub(super) is_whole: bool,
    /// The frame's content, or `None` if its table is corrupt.
    pub(super) parts: Option<Vec<(PartitionId, Part)>>,
}

/// The raw result of scanning a journal file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ScannedJournal {
    pub(super) frames: BTreeMap<FrameSequence, FoundFrame>,
    /// The positions of frames whose headers are corrupt.
    pub(super) corrupt_headers: Vec<Position>,
    /// The highest `durable` in any valid header, even if the rest of its frame is corrupt.
    pub(super) durable: FrameSequence,
    /// The highest `tail` in any valid header.
    pub(super) tail: FrameSequence,
    /// Where the file ends.
    pub(super) end: Position,
    /// The range by which the file falls short of its preallocated size.
    pub(super) missing: Option<Range<Position>>,
    /// Whether the file's own header is valid.
    pub(super) has_header: bool,
    /// The total length of the bulk files.
    pub(super) bulk_bytes: u64,
}

impl ScannedJournal {
    /// The position in a bulk file after which recovery needs nothing of it.
    pub(super) fn needed_end_of(&self, number: u64) -> Position {
        let frames = self.frames.range(self.tail..).map(|(_, frame)| frame.positions.end);
        let corrupt = self.corrupt_headers.iter().map(|header| header.plus(BLOCK_BYTES as u64));
        let ends = frames.chain(corrupt).filter(|end| bulk_number(*end) == Some(number));
        ends.max().map_or(FIRST_FRAME_POSITION, |end| Position(end.0 - bulk_start(number).0))
    }

    /// Adds the scan of a bulk file. Its header is not checked, because a pack's index replaces it.
    pub(super) fn add_bulk_file(&mut self, mut bulk: ScannedJournal) {
        self.frames.append(&mut bulk.frames);
        self.corrupt_headers.append(&mut bulk.corrupt_headers);
        (self.durable, self.tail) = (self.durable.max(bulk.durable), self.tail.max(bulk.tail));
        self.bulk_bytes += bulk.end.0;
        self.missing = self.missing.take().or(bulk.missing);
    }
}

/// Scans one file of `journal`, whose positions are reported from `base` on.
pub(super) async fn scan(
    disk: &AnyDisk,
    file: AnyFile,
    journal: JournalId,
    base: Position,
) -> Result<ScannedJournal, ReplayError> {
    let end = Position(file.length().await?);
    let path = file.path().to_path_buf();
    let newer = |source| ReplayError::Newer { path: path.clone(), source };
    let file_end = end;
    let start = Position::ZERO;
    let mut reader = Reader { disk, file, file_end, window: None, start };
    let mut scanned = ScannedJournal {
        durable: FrameSequence(1),
        tail: FrameSequence(1),
        end,
        ..ScannedJournal::default()
    };
    let head = reader.at(Position::ZERO, BLOCK_BYTES).await?;
    match JournalHeader::decode(head) {
        Ok(header) if header.journal == journal => {
            scanned.has_header = true;
            let preallocated = Position(header.file_bytes.min(BULK_FIRST / 2));
            scanned.missing =
                (end < preallocated).then(|| base.plus(end.0)..base.plus(preallocated.0));
        }
        Err(source @ FormatError::NewerVersion { .. }) => return Err(newer(source)),
        // A journal gets its name only after its header is durable. If nothing is left of the
        // header, the file was truncated or zeroed, and frames may be missing too.
        Ok(_) | Err(_) => {
            let is_wiped = head.iter().all(|byte| *byte == 0);
            let is_gone = is_wiped || end < FIRST_FRAME_POSITION;
            scanned.missing = is_gone.then(|| base..base.plus(end.0));
        }
    }
    let mut position = FIRST_FRAME_POSITION;
    while position < end {
        let head = reader.at(position, BLOCK_BYTES).await?;
        position = match FrameHeader::decode(head) {
            Ok(header) if header.journal == journal && header.position == position => {
                let bytes = &reader.frame(position, header.padded_bytes()).await?;
                let frame = found_frame(bytes, &header, base.plus(position.0));
                // A corrupt or partly overwritten frame may have other frames inside its range.
                let skipped = if frame.is_whole { header.padded_bytes() } else { BLOCK_BYTES };
                scanned.durable = scanned.durable.max(header.durable);
                scanned.tail = scanned.tail.max(header.tail);
                scanned.frames.insert(header.sequence, frame);
                position.plus(skipped as u64)
            }
            // An old record may look like any header, but it lacks the journal's id.
            Err(source @ FormatError::NewerVersion { .. })
                if FrameHeader::is_remnant(head, journal, position) =>
            {
                return Err(newer(source));
            }
            Ok(_) | Err(_) => {
                if FrameHeader::is_remnant(head, journal, position) {
                    scanned.corrupt_headers.push(base.plus(position.0));
                }
                position.plus(BLOCK_BYTES as u64)
            }
        };
    }
    Ok(scanned)
}

fn found_frame(bytes: &[u8], header: &FrameHeader, position: Position) -> FoundFrame {
    let positions = position..position.plus(header.padded_bytes() as u64);
    let Ok((_, entries)) = FrameHeader::decode_table(bytes) else {
        return FoundFrame { positions, is_whole: false, parts: None };
    };
    let mut at = header.batches_at();
    let mut parts = Vec::with_capacity(entries.len());
    for entry in entries {
        let batches = &bytes[at..][..entry.batches_bytes as usize];
        let start = position.plus(at as u64);
        let found = parts_of(batches, start, &entry, header.sequence);
        parts.extend(found.into_iter().map(|part| (entry.partition, part)));
        at += batches.len();
    }
    let is_whole = !parts.iter().any(|(_, it)| matches!(it.content, PartContent::Damaged { .. }));
    FoundFrame { positions, is_whole, parts: Some(parts) }
}

/// Splits an entry's batches into intact and corrupt parts. The batches must be consecutive from
/// the entry's base offset.
fn parts_of(
    batches: &[u8],
    start: Position,
    entry: &FrameEntry,
    sequence: FrameSequence,
) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    let mut base_offset = entry.base_offset;
    let mut at = 0;
    while at < batches.len() {
        let rest = &batches[at..];
        let header = BatchHeader::decode(rest).ok().filter(|header| {
            header.stamp.base_offset == base_offset && header.total_bytes() <= rest.len()
        });
        let bytes = header.map_or(rest.len(), |header| header.total_bytes());
        let next_offset = header.map(|header| header.next_offset());
        let position = start.plus(at as u64);
        let stays_in_file = bytes >= LONG_ENTRY_BYTES_MIN && bulk_number(position).is_some();
        let part = |content| Part { sequence, base_offset, content };
        match (header.filter(|header| header.check_payload(rest).is_ok()), parts.last_mut()) {
            (None, _) => {
                let positions = position..position.plus(bytes as u64);
                parts.push(part(PartContent::Damaged { next_offset, positions }));
            }
            (Some(header), _) if stays_in_file => {
                parts.push(part(PartContent::InBulkFile(Box::new(header), position)));
            }
            (Some(_), Some(Part { content: PartContent::Whole(whole), .. })) => {
                whole.extend_from_slice(&rest[..bytes]);
            }
            (Some(_), _) => parts.push(part(PartContent::Whole(rest[..bytes].to_vec()))),
        }
        base_offset = next_offset.unwrap_or(base_offset);
        at += bytes;
    }
    parts
}

/// A forward-moving read buffer over the file.
struct Reader<'a> {
    disk: &'a AnyDisk,
    file: AnyFile,
    file_end: Position,
    window: Option<Extent>,
    start: Position,
}

impl Reader<'_> {
    /// Like [`at`](Self::at), for any size. The arena may be smaller than the writer's was.
    async fn frame(
        &mut self,
        position: Position,
        bytes: usize,
    ) -> Result<Cow<'_, [u8]>, DiskError> {
        if bytes <= FRAME_BYTES_MAX {
            return self.at(position, bytes).await.map(Cow::Borrowed);
        }
        let mut frame = Vec::with_capacity(bytes);
        for start in (0..bytes).step_by(FRAME_BYTES_MAX) {
            let part_bytes = FRAME_BYTES_MAX.min(bytes - start);
            let part = self.at(position.plus(start as u64), part_bytes).await?;
            frame.extend_from_slice(&part[..part_bytes.min(part.len())]);
        }
        Ok(Cow::Owned(frame))
    }

    /// Returns the bytes from `position` on: at least `bytes` of them, unless the file ends first.
    async fn at(&mut self, position: Position, bytes: usize) -> Result<&[u8], DiskError> {
        let held_end = self.start.0 + self.window.as_ref().map_or(0, Extent::len) as u64;
        let wanted_end = (position.0 + bytes as u64).min(self.file_end.0);
        let holds = position >= self.start && wanted_end <= held_end;
        if !holds {
            self.window = None;
            let arena = self.disk.arena();
            let buffer_bytes = if arena.could_lend(WINDOW_BYTES) { WINDOW_BYTES } else { bytes };
            let buffer = arena.wait_until(|| arena.allocate(buffer_bytes)).await;
            self.window = Some(self.file.read(buffer, position).await?);
            self.start = position;
        }
        let skipped = usize::try_from(position.0 - self.start.0).expect("inside the window");
        let window = self.window.as_ref().map(Extent::as_slice).unwrap_or_default();
        Ok(window.get(skipped..).unwrap_or_default())
    }
}
