//! Reads the records of a partition in order, verifying every checksum.

use std::ops::ControlFlow;
use std::path::Path;
use std::rc::Rc;

use bytes::Bytes;
use palisade_engine_format::id::{Offset, PartitionName};
use palisade_engine_format::transaction::Role;
use palisade_engine_format::{Checkpoint, ClosedSegment, JournalMark, StoredBatch};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, DiskFile, OpenMode};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_store::{
    DamagedRange, FileIo, PayloadCheck, Replay, ReplayItem, SegmentCursor, SegmentRead,
    SegmentReadError, SegmentReader, Sharing, load_index, open_segment, replay,
};

use super::contents::{contents_of, find};
use super::segments::{LogSegment, segments_of};
use super::tables::Tables;
use super::task;
use super::task::{OfflineError, Task};
use super::verify::journal_of;
use super::visibility::{BatchStatus, OutcomeScan, Outcomes, Visibility};

/// The size of each read.
const READ_BYTES: usize = 1 << 20;

/// The offset range of the partition that [`read`] has read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadOutcome {
    /// The first offset that the partition still holds.
    pub log_start: Offset,
    /// The offset after the partition's last record.
    pub end: Offset,
    /// The start of the first open transaction that the read has found. [`read`] visits no batch
    /// from that offset on.
    pub first_undecided: Option<Offset>,
}

/// Calls `visit` with each batch of a partition in order, until it returns `Break`. The batches
/// have the records that a reader of the running partition would get.
///
/// An aborted batch is a gap without records, and the batches end at the first transaction that is
/// still open. Deleted records are removed, unless they are in an opaque batch together with
/// records that are not deleted. [`read_raw`] shows everything.
///
/// Reading starts with the batch that contains `from`, or at the log start if `from` is `None`.
/// Data that a crash left only in the page cache is synced before it is visited, so a record that
/// was read once survives a power cut.
///
/// # Errors
///
/// The batches that were visited before an [`OfflineError`] are valid. An error about a damaged
/// range names its file and offsets; continue after them.
pub fn read(
    directory: &Path,
    name: &PartitionName,
    from: Option<Offset>,
    mut visit: impl FnMut(&StoredBatch) -> ControlFlow<()> + Send + 'static,
) -> Result<ReadOutcome, OfflineError> {
    // The read goes on behind an open transaction, because damage there may have hidden its end.
    let mut is_held_back = false;
    read_raw(directory, name, from, move |batch, status| {
        is_held_back |= status.visibility == Visibility::Undecided;
        if is_held_back { ControlFlow::Continue(()) } else { visit(&status.readable_part(batch)) }
    })
}

/// Like [`read`], but visits every batch as it is stored, together with its status.
///
/// # Errors
///
/// The same as for [`read`].
pub fn read_raw(
    directory: &Path,
    name: &PartitionName,
    from: Option<Offset>,
    visit: impl FnMut(&StoredBatch, BatchStatus) -> ControlFlow<()> + Send + 'static,
) -> Result<ReadOutcome, OfflineError> {
    read_boxed(directory, name, from, Box::new(visit))
}

type Visit = Box<dyn FnMut(&StoredBatch, BatchStatus) -> ControlFlow<()> + Send>;

/// Not generic, so that all calls in a crate share one read task.
#[inline]
fn read_boxed(
    directory: &Path,
    name: &PartitionName,
    from: Option<Offset>,
    visit: Visit,
) -> Result<ReadOutcome, OfflineError> {
    task::run(directory, ReadTask { name: name.clone(), from, visit })
}

pub(super) struct ReadTask<F> {
    pub(super) name: PartitionName,
    pub(super) from: Option<Offset>,
    pub(super) visit: F,
}

impl<F: FnMut(&StoredBatch, BatchStatus) -> ControlFlow<()> + 'static> Task for ReadTask<F> {
    type Output = ReadOutcome;

    async fn run(
        mut self,
        disk: AnyDisk,
        runtime: Rc<dyn Runtime>,
        directory: &Path,
    ) -> Result<ReadOutcome, OfflineError> {
        let (mut contents, mut tables) = contents_of(&disk, &runtime, directory).await?;
        tables.replay(&mut contents.partitions).await?;
        let partition = find(&contents, directory, &self.name)?;
        let believed = partition.checkpoint.as_ref().map_err(|error| OfflineError::Checkpoint {
            path: partition.checkpoint_path(),
            reason: error.to_string(),
        })?;
        let checkpoint = &believed.checkpoint;
        let segments = segments_of(&disk, &partition.path, checkpoint, &tables).await?;
        let stored = segments.last().map_or(checkpoint.next_offset, |segment| segment.end.offset);
        // Includes the records that are only in the journal.
        let mark = journal_of(checkpoint);
        let replayed = match mark {
            Some(mark) => Some(replay_durably(&disk, directory, mark).await?),
            None => None,
        };
        let tail = replayed.as_ref().zip(mark);
        let gap = segments.last().and_then(|segment| segment.gap.clone());
        let tail =
            tail.map(|(replayed, mark)| replayed.tail_of_row(checkpoint, mark.from, stored, gap));
        let end = tail.as_ref().map_or(stored, |tail| tail.end);
        let log_start = checkpoint.log_start;
        let from = self.from.unwrap_or(log_start);
        if from < log_start {
            let from = from.0;
            let log_start = log_start.0;
            return Err(OfflineError::BelowLogStart { name: self.name, from, log_start });
        }
        if from > end {
            return Err(OfflineError::BeyondEnd { name: self.name, from: from.0, end: end.0 });
        }
        let log = StoppedLog {
            io: FileIo::new(&disk, &runtime, None),
            disk: &disk,
            path: &partition.path,
            checkpoint,
            tables: &tables,
            segments: &segments,
            journaled: tail.as_ref().map_or(&[], |tail| &tail.following),
        };
        let (flow, first_undecided) = log.walk_with_status(from, &mut self.visit).await?;
        match tail.as_ref().and_then(|tail| tail.doubt.clone()) {
            Some(DamagedRange { path, positions }) if flow.is_continue() => {
                Err(OfflineError::EndInDoubt { name: self.name, end: end.0, path, positions })
            }
            _ => Ok(ReadOutcome { log_start, end, first_undecided }),
        }
    }
}

/// The places that hold the batches of one partition.
struct StoppedLog<'a> {
    io: FileIo,
    disk: &'a AnyDisk,
    path: &'a Path,
    checkpoint: &'a Checkpoint,
    tables: &'a Tables,
    segments: &'a [LogSegment],
    /// The batches that are only in the journal.
    journaled: &'a [ReplayItem<'a>],
}

impl StoppedLog<'_> {
    /// Visits the batches from `from` on. Also returns where the first undecided transaction
    /// starts. Only the batches from the first transaction on are read twice.
    async fn walk_with_status(
        &self,
        from: Offset,
        visit: &mut impl FnMut(&StoredBatch, BatchStatus) -> ControlFlow<()>,
    ) -> Result<(ControlFlow<()>, Option<Offset>), OfflineError> {
        let status = |visibility| BatchStatus { log_start: self.checkpoint.log_start, visibility };
        let mut first_transactional = None;
        let mut visit_plain = |batch: &StoredBatch| {
            if matches!(batch.role(), Some(Role::Data(_))) {
                first_transactional = Some(batch.base_offset().max(from));
                return ControlFlow::Break(());
            }
            visit(batch, status(Visibility::Readable))
        };
        let flow = self.walk(from, &mut visit_plain).await?;
        let Some(from) = first_transactional else { return Ok((flow, None)) };
        let (outcomes, failure) = self.find_outcomes(from).await;
        let mut visit_rest = |batch: &StoredBatch| visit(batch, status(outcomes.in_log(batch)));
        let flow = self.walk(from, &mut visit_rest).await?;
        match failure {
            // A passing failure of the first reading may have hidden the end of a transaction.
            Some(error) if flow.is_continue() => Err(error),
            _ => Ok((flow, outcomes.first_undecided())),
        }
    }

    /// Reads the outcomes of the transactions from `from` on, also behind damaged ranges. Returns
    /// the first error beside them, so that the records before that error can still be visited.
    async fn find_outcomes(&self, mut from: Offset) -> (Outcomes, Option<OfflineError>) {
        let mut scan = OutcomeScan::default();
        let mut add = |batch: &StoredBatch| {
            scan.add(batch);
            ControlFlow::Continue(())
        };
        let mut failure = None;
        while let Err(error) = self.walk(from, &mut add).await {
            let resumed = match &error {
                OfflineError::Read(SegmentReadError::Corrupt { offsets, .. }) => offsets.end,
                _ => from,
            };
            failure.get_or_insert(error);
            if resumed <= from {
                break;
            }
            from = resumed;
        }
        (scan.finish(), failure)
    }

    async fn walk(
        &self,
        from: Offset,
        mut visit: &mut dyn FnMut(&StoredBatch) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, OfflineError> {
        let StoppedLog { disk, path, checkpoint, tables, .. } = *self;
        for segment in self.segments.iter().filter(|segment| segment.end.offset > from) {
            let from = from.max(segment.base_offset);
            let flow = match &segment.packed {
                Some(packed) => read_packed(tables, checkpoint, packed, from, &mut visit).await?,
                None => read_segment(disk, path, checkpoint, segment, from, &mut visit).await?,
            };
            if flow.is_break() {
                return Ok(flow);
            }
        }
        for item in self.journaled {
            match item {
                ReplayItem::Batch(header, source) if header.next_offset() > from => {
                    let batch = source.load(&self.io, header).await?.into_owned();
                    let batch = StoredBatch::from_checked(Bytes::from(batch), *header);
                    if !batch.is_marker() && visit(&batch).is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
                ReplayItem::Lost { offsets, place } if offsets.end > from => {
                    let DamagedRange { path, positions } = place.clone();
                    let offsets = offsets.clone();
                    return Err(SegmentReadError::Corrupt { path, positions, offsets }.into());
                }
                ReplayItem::Batch(..) | ReplayItem::Lost { .. } => {}
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

async fn read_packed(
    tables: &Tables,
    checkpoint: &Checkpoint,
    segment: &ClosedSegment,
    mut from: Offset,
    visit: &mut impl FnMut(&StoredBatch) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, OfflineError> {
    while from < segment.end_offset {
        for batch in tables.read(&checkpoint.partition, segment, from..segment.end_offset).await? {
            if visit(&batch).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            from = batch.next_offset();
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Reads a journal and syncs it, so that the records that were read are durable.
async fn replay_durably(
    disk: &AnyDisk,
    directory: &Path,
    mark: JournalMark,
) -> Result<Replay, OfflineError> {
    let replayed = replay(disk, directory, mark.journal).await?;
    for path in replayed.files() {
        disk.open(path, OpenMode::Read).await?.sync().await?;
    }
    Ok(replayed)
}

async fn read_segment(
    disk: &AnyDisk,
    directory: &Path,
    checkpoint: &Checkpoint,
    segment: &LogSegment,
    from: Offset,
    visit: &mut impl FnMut(&StoredBatch) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, OfflineError> {
    let (file, _) =
        open_segment(disk, directory, checkpoint.partition, segment.segment, OpenMode::Read)
            .await?;
    if !checkpoint.clean {
        file.sync().await?;
    }
    let closed = checkpoint.closed.iter().find(|closed| closed.segment == segment.segment);
    let mut cursor = SegmentCursor::first(segment.base_offset);
    if let Some(closed) = closed
        && let Some(entry) = load_index(disk, &file, closed, from).await?.locate(from)
    {
        cursor = entry.into();
    }
    let reader = SegmentReader::new(disk.clone(), file, segment.segment);
    let mut read = SegmentRead {
        from,
        cursor,
        end: segment.end,
        bytes_max: READ_BYTES,
        markers: false,
        payloads: PayloadCheck::Now,
        sharing: Sharing::Lend,
    };
    loop {
        let answer = reader.read(read).await?;
        for batch in &answer.batches {
            if visit(batch).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        if answer.batches.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        read = SegmentRead { from: answer.next_offset, cursor: answer.cursor, ..read };
    }
}
