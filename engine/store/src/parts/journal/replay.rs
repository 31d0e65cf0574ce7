//! Reads a journal after a restart, and reports each partition's recovered and lost records. It
//! changes no frame, but can cut the unused space off the bulk files.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{JournalId, Offset, PartitionId, Position};
use palisade_engine_format::{BatchHeader, Checkpoint, FrameSequence};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode};
use palisade_engine_io::{AnyDisk, AnyFile};

use super::bulk_file::{bulk_path, is_marked, list_bulk_files, shorten_bulk_file};
use super::classify::{ClassifiedJournal, classify};
use super::fault::JournalFault;
use super::file::{has_marker, journal_path};
use super::scan::{PartContent, ReplayError, ScannedJournal, bulk_number, bulk_start, scan};
use crate::parts::files::file_io::FileIo;

/// An unreadable byte range that held, or may have held, records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedRange {
    pub path: PathBuf,
    /// The byte range, which is empty if the file is missing.
    pub positions: Range<Position>,
}

/// Where the bytes of a replayed batch are.
#[derive(Clone, Copy, Debug)]
pub enum BatchSource<'a> {
    Memory(&'a [u8]),
    BulkFile(&'a AnyFile, Position),
}

impl<'a> BatchSource<'a> {
    /// Returns the bytes of the batch that has `header`.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or no longer has the batch that the scan has verified.
    pub async fn load(self, io: &FileIo, header: &BatchHeader) -> Result<Cow<'a, [u8]>, DiskError> {
        let (file, position) = match self {
            BatchSource::Memory(batch) => return Ok(Cow::Borrowed(batch)),
            BatchSource::BulkFile(file, position) => (file, position),
        };
        let bytes = header.total_bytes();
        let mut batch = Vec::with_capacity(bytes);
        io.read(file, position.0..position.0 + bytes as u64, &mut batch).await?;
        let is_intact = batch.len() == bytes
            && BatchHeader::decode(&batch).is_ok_and(|found| found == *header)
            && header.check_payload(&batch).is_ok();
        if !is_intact {
            let source = std::io::Error::other("a batch has changed since the file was scanned");
            return Err(DiskError::new(DiskOperation::Read, file.path(), Some(position), source));
        }
        Ok(Cow::Owned(batch))
    }
}

/// An item that extends a log during replay.
#[derive(Clone, Debug)]
pub enum ReplayItem<'a> {
    /// An intact batch.
    Batch(BatchHeader, BatchSource<'a>),
    /// Records that had been durable and cannot be read.
    Lost { offsets: Range<Offset>, place: DamagedRange },
}

/// The journal's content past the end of a partition's segments.
#[derive(Debug)]
pub struct ReplayedTail<'a> {
    /// The items in log order. Each starts where the previous one ends.
    pub following: Vec<ReplayItem<'a>>,
    /// The log end offset after those items.
    pub end: Offset,
    /// A corrupt range that may have held an unknown number of records from `end` on.
    pub doubt: Option<DamagedRange>,
}

impl<'a> ReplayedTail<'a> {
    fn add_if_next(&mut self, header: BatchHeader, source: BatchSource<'a>) {
        if header.stamp.base_offset == self.end {
            self.end = header.next_offset();
            self.following.push(ReplayItem::Batch(header, source));
        }
    }

    fn lose(&mut self, until: Offset, place: DamagedRange) {
        if until > self.end {
            self.following.push(ReplayItem::Lost { offsets: self.end..until, place });
            self.end = until;
        }
    }
}

/// The content of one journal from before the restart.
#[derive(Debug)]
pub struct Replay {
    journal: JournalId,
    path: PathBuf,
    /// The files that were read.
    files: Vec<PathBuf>,
    /// The bulk files that have frames, by number.
    bulk_files: BTreeMap<u64, AnyFile>,
    /// The numbers of the bulk files that are no packs, each with the end of its needed part.
    needed_ends: Vec<(u64, Position)>,
    /// `None` if the file is missing.
    classified: Option<ClassifiedJournal>,
    /// Whether the file or its creation marker exists. Earlier releases wrote no marker.
    was_created: bool,
}

impl Replay {
    /// The files that were read.
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// Frees the space after the last frame of each bulk file. A recovery copies the frames, and
    /// needs about as much space as the shard had prepared for the next ones. A damaged journal is
    /// left as it is.
    pub(crate) async fn release_unused_space(&self, disk: &AnyDisk) -> Result<(), DiskError> {
        if self.faults().any(|fault| fault.kind.is_damage()) {
            return Ok(());
        }
        for (number, end) in &self.needed_ends {
            shorten_bulk_file(disk, &self.path, *number, *end).await?;
        }
        Ok(())
    }

    fn place(&self, positions: &Range<Position>) -> DamagedRange {
        let Some(number) = bulk_number(positions.start) else {
            return DamagedRange { path: self.path.clone(), positions: positions.clone() };
        };
        let in_file = |position: Position| Position(position.0 - bulk_start(number).0);
        let positions = in_file(positions.start)..in_file(positions.end);
        DamagedRange { path: bulk_path(&self.path, number), positions }
    }

    /// Like `tail_of`. The end is also in doubt if it is below the durable end in
    /// `row`: frames that were zeroed, or deleted with their bulk file, leave no other trace.
    pub fn tail_of_row(
        &self,
        row: &Checkpoint,
        from: FrameSequence,
        end: Offset,
        gap: Option<DamagedRange>,
    ) -> ReplayedTail<'_> {
        let mut tail = self.tail_of(row.partition, from, end, gap);
        if tail.end < row.next_offset {
            tail.doubt.get_or_insert_with(|| self.place(&(Position::ZERO..Position::ZERO)));
        }
        tail
    }

    /// Returns a partition's records from frame `from` on that follow `end`, the end of its
    /// segments. `gap` is a range at the end of the last segment that held, or may have held, more
    /// records.
    fn tail_of(
        &self,
        partition: PartitionId,
        from: FrameSequence,
        end: Offset,
        mut gap: Option<DamagedRange>,
    ) -> ReplayedTail<'_> {
        let mut tail = ReplayedTail { following: Vec::new(), end, doubt: None };
        let Some(journal) = &self.classified else {
            // The marker may have been deleted together with the file.
            let was_there = self.was_created || from != FrameSequence(1);
            let gone = was_there.then(|| self.place(&(Position::ZERO..Position::ZERO)));
            tail.doubt = gap.or(gone);
            return tail;
        };
        let parts = journal.parts.get(&partition).map(Vec::as_slice).unwrap_or_default();
        let first = parts.partition_point(|part| part.sequence < from);
        let mut lost = journal.lost.iter().filter(|lost| lost.sequence >= from).peekable();
        // A corrupt range since the last part. Any records that it held for this partition end
        // where the next part starts.
        let mut doubt: Option<DamagedRange> = None;
        for part in &parts[first..] {
            while let Some(frame) = lost.next_if(|lost| lost.sequence < part.sequence) {
                doubt.get_or_insert_with(|| self.place(&frame.positions));
            }
            if part.base_offset > tail.end {
                // Unless corruption explains the gap, this part follows a group that never became
                // durable, so it was never acknowledged.
                let Some(place) = gap.take().or(doubt) else { return tail };
                tail.lose(part.base_offset, place);
            }
            doubt = None;
            match &part.content {
                PartContent::Whole(batches) => take_batches(&mut tail, batches),
                PartContent::InBulkFile(header, position) => {
                    let number = bulk_number(*position).expect("the batch is in a bulk file");
                    let position = Position(position.0 - bulk_start(number).0);
                    let source = BatchSource::BulkFile(&self.bulk_files[&number], position);
                    tail.add_if_next(**header, source);
                }
                PartContent::Damaged { next_offset: Some(next), positions } => {
                    tail.lose(*next, self.place(positions));
                }
                PartContent::Damaged { next_offset: None, positions } => {
                    doubt = Some(self.place(positions));
                }
            }
            if tail.end > end {
                // The journal continues the segments directly, so nothing is missing between them.
                gap = None;
            }
        }
        let lost = || lost.next().map(|lost| self.place(&lost.positions));
        tail.doubt = gap.or(doubt).or_else(lost);
        tail
    }

    /// Returns whether the journal ends in a torn frame.
    pub(crate) fn has_torn_tail(&self) -> bool {
        self.classified.as_ref().is_some_and(|classified| classified.torn_tail.is_some())
    }

    /// Returns whether the journal ends in a torn frame that may cause records of `partition` to be
    /// dropped.
    pub(crate) fn has_broken_end(&self, partition: PartitionId) -> bool {
        let end = self.classified.as_ref().and_then(|classified| classified.torn_tail.as_ref());
        end.is_some_and(|end| end.may_concern(partition))
    }

    /// Returns whether the journal may hold records of `partition`.
    pub(crate) fn may_hold(&self, partition: &PartitionId) -> bool {
        let holds = |classified: &ClassifiedJournal| {
            classified.parts.contains_key(partition) || !classified.lost.is_empty()
        };
        self.classified.as_ref().is_some_and(holds)
    }

    /// Returns all faults found in the journal.
    pub fn faults(&self) -> impl Iterator<Item = JournalFault> {
        let faults = self.classified.iter().flat_map(|classified| &classified.faults);
        faults.map(|(positions, kind)| {
            let DamagedRange { path, positions } = self.place(positions);
            JournalFault { journal: self.journal, path, positions, kind: *kind }
        })
    }
}

fn take_batches<'a>(tail: &mut ReplayedTail<'a>, mut batches: &'a [u8]) {
    while !batches.is_empty() {
        let header = BatchHeader::decode(batches).expect("the scan validated this batch");
        let (batch, rest) = batches.split_at(header.total_bytes());
        batches = rest;
        tail.add_if_next(header, BatchSource::Memory(batch));
    }
}

/// Reads one journal of a data directory. A missing file is not an error here; the partitions that
/// need it report the loss.
///
/// # Errors
///
/// [`ReplayError`]: the journal's content is unknown, so no partition that needs it may be opened.
pub fn replay<'a>(
    disk: &'a AnyDisk,
    directory: &'a Path,
    journal: JournalId,
) -> LocalBoxFuture<'a, Result<Replay, ReplayError>> {
    Box::pin(async move {
        let path = journal_path(directory, journal);
        let mut scanned = match disk.open(&path, OpenMode::Read).await {
            Ok(file) => scan(disk, file, journal, Position::ZERO).await?,
            Err(error) if error.is_missing() => {
                let was_created = has_marker(disk, directory, journal).await?;
                return Ok(Replay {
                    journal,
                    path,
                    files: Vec::new(),
                    bulk_files: BTreeMap::new(),
                    needed_ends: Vec::new(),
                    classified: None,
                    was_created,
                });
            }
            Err(error) => return Err(error.into()),
        };
        let mut files = vec![path.clone()];
        let mut bulk_files = BTreeMap::new();
        let mut with_header = Vec::new();
        for number in list_bulk_files(disk, directory, journal).await? {
            let bulk_path = bulk_path(&path, number);
            let start = bulk_start(number);
            let mut bulk = match disk.open(&bulk_path, OpenMode::Read).await {
                Ok(file) => {
                    files.push(bulk_path);
                    let bulk = scan(disk, file.clone(), journal, start).await?;
                    if !bulk.frames.is_empty() {
                        bulk_files.insert(number, file);
                    }
                    bulk
                }
                Err(error) if error.is_missing() => {
                    ScannedJournal { missing: Some(start..start), ..ScannedJournal::default() }
                }
                Err(error) => return Err(error.into()),
            };
            // Without its marker, the file was being created or removed.
            if bulk.missing.is_some() && !is_marked(disk, &path, number).await? {
                bulk.missing = None;
            }
            if bulk.has_header {
                with_header.push(number);
            }
            scanned.add_bulk_file(bulk);
        }
        let needed_end = |number| (number, scanned.needed_end_of(number));
        let needed_ends = with_header.into_iter().map(needed_end).collect();
        let classified = Some(classify(scanned));
        Ok(Replay { journal, path, files, bulk_files, needed_ends, classified, was_created: true })
    })
}

#[cfg(test)]
#[path = "replay_tests.rs"]
mod tests;
