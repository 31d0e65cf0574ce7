//! Journal replay: writes a recovering log's journal-only groups to a new segment after the last
//! scanned one.
//!
//! Replay never changes the journal, so the next open can repeat it after a crash.
//!
//! - If a partition has lost records but later ones exist, recovery skips one block in the segment
//!   and records it as a quarantined range over the lost offsets. Reads of those offsets report the
//!   range, and the later records are kept.
//! - If no later records exist, the number of lost records is unknown and may be zero. The log
//!   continues at its end, and the open reports the position and the offset. Every partition whose
//!   checkpoint names a journal that is gone reports that, unless the journal was never created. So
//!   does one whose replay ends below the checkpoint's next offset.

use std::cell::RefCell;
use std::path::Path;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, JournalId, Offset, PartitionId};
use palisade_engine_format::producers::Producers;
use palisade_engine_format::{
    Chain, Checkpoint, ClosedSegment, EpochStart, FIRST_GROUP_POSITION, GROUP_HEADER_BYTES,
    QuarantinedRange, SegmentHeader,
};
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};

use super::error::{OpenLogError, failed};
use super::spare_segment::SpareSegment;
use crate::log::journaling::backlog::WRITE_BACK_BYTES;
use crate::log::recovery_report::{LostRecords, Recovery, SetAside, SetAsideReason};
use crate::log::segment_set::closed_writer::ClosedWriter;
use crate::parts::files::streams::CHECKPOINT;
use crate::parts::journal::{DamagedRange, ReplayError, ReplayItem, ReplayedTail, replay};
use crate::parts::segment::segment_path;
use crate::store::Store;
use crate::upgrade::checkpoint_file::decode_checkpoint_file;

/// A range at the end of a segment file that was truncated or overwritten externally.
#[derive(Debug)]
pub(crate) struct Gap {
    pub(crate) place: DamagedRange,
    /// The former durable end of the log, if known.
    pub(crate) durable: Option<Offset>,
}

impl Gap {
    /// Reports that the records from `start` on are lost, or may be.
    pub(crate) fn note(self, start: Offset, recovery: &mut Recovery) {
        let Gap { place: DamagedRange { path, positions }, durable } = self;
        recovery.lost_end = Some(durable.unwrap_or(start));
        recovery.lost.push(LostRecords { path, positions, start, end: durable });
    }
}

/// The end of a log's segments, where replay continues.
#[derive(Debug)]
pub(crate) struct SegmentsEnd {
    pub(crate) end: Offset,
    /// The chain value of the last group.
    pub(crate) before: Chain,
    pub(crate) gap: Option<Gap>,
}

/// The segment that replay adds to a log.
pub(crate) struct Replayed {
    pub(crate) closed: ClosedSegment,
    /// The epochs in the segment, each with the offset of its first batch.
    pub(crate) epochs: Vec<EpochStart>,
    /// The holes in the segment, where records are lost.
    pub(crate) quarantined: Vec<QuarantinedRange>,
}

/// One item of the new segment.
enum Content {
    /// A group, with space for its header.
    Group(Vec<u8>),
    /// A hole: the records up to this offset are lost.
    LostUntil(Offset),
}

impl Store {
    /// Returns the journals that offline partitions may need when they are next opened.
    pub fn needed_journals<'a>(
        &'a self,
        journals: &'a [JournalId],
        refused: &'a [(PartitionId, SetAside)],
        missing: &'a [PartitionId],
    ) -> LocalBoxFuture<'a, Result<Vec<JournalId>, ReplayError>> {
        Box::pin(async move {
            let mut needed = Vec::new();
            for partition in missing {
                // Without a row, the files that come back could name any journal.
                let Some(row) = self.row_of(partition) else { return Ok(journals.to_vec()) };
                needed.extend(row.journal.map(|mark| mark.journal));
            }
            let mut without_checkpoint = Vec::new();
            for (partition, SetAside { path, .. }) in refused {
                if let Some(row) = self.row_of(partition) {
                    needed.extend(row.journal.map(|mark| mark.journal));
                    continue;
                }
                match decode_checkpoint_file(
                    path,
                    self.env.disk.read_file(&path.join(CHECKPOINT)).await,
                ) {
                    Ok(checkpoint) => needed.extend(checkpoint.journal.map(|mark| mark.journal)),
                    Err(OpenLogError::SetAside(SetAside {
                        reason: SetAsideReason::BadCheckpoint(_),
                        ..
                    })) => without_checkpoint.push(partition),
                    // The checkpoint may be readable next time, and could name any journal.
                    Err(_) => return Ok(journals.to_vec()),
                }
            }
            if without_checkpoint.is_empty() {
                return Ok(needed);
            }
            for journal in journals {
                if needed.contains(journal) {
                    continue;
                }
                // Not cached, because a journal's contents may be as large as the shard's memory.
                let read = replay(&self.env.disk, &self.env.directory, *journal).await?;
                if without_checkpoint.iter().any(|partition| read.may_hold(partition)) {
                    needed.push(*journal);
                }
            }
            Ok(needed)
        })
    }
}

/// Durably writes the journaled groups beyond the segments' end to a new segment, chained to the
/// last one. Returns `None` if there are none.
pub(crate) async fn append_replayed(
    spare: &SpareSegment<'_>,
    checkpoint: &Checkpoint,
    segments_end: SegmentsEnd,
    recovery: &mut Recovery,
    producers: &RefCell<Producers>,
) -> Result<Option<Replayed>, OpenLogError> {
    let SpareSegment { store, directory, .. } = *spare;
    let SegmentsEnd { end, before, gap } = segments_end;
    let Some(mark) = checkpoint.journal else {
        gap.into_iter().for_each(|gap| gap.note(end, recovery));
        return Ok(None);
    };
    let replay = store.recoverer.replay(mark.journal).await?;
    let place = gap.as_ref().map(|gap| gap.place.clone());
    let tail = replay.tail_of_row(checkpoint, mark.from, end, place);
    note_lost(&tail, gap, checkpoint.partition, recovery);
    let mut contents: Vec<Content> = Vec::new();
    let mut epochs: Vec<EpochStart> = Vec::new();
    for following in &tail.following {
        let (header, source) = match following {
            ReplayItem::Batch(header, source) => (header, *source),
            ReplayItem::Lost { offsets, .. } => {
                contents.push(Content::LostUntil(offsets.end));
                continue;
            }
        };
        let loaded = source.load(&store.packs.reader.io, header).await;
        let batch = &*loaded.map_err(|error| failed(directory, error))?;
        recovery.journal_bytes += batch.len() as u64;
        let epoch = header.stamp.epoch;
        if epochs.last().is_none_or(|last| last.epoch != epoch) {
            epochs.push(EpochStart { epoch, start: header.stamp.base_offset });
        }
        producers.borrow_mut().note_settled(header);
        match contents.last_mut() {
            Some(Content::Group(group)) if group.len() + batch.len() <= WRITE_BACK_BYTES => {
                group.extend(batch);
            }
            _ => contents.push(Content::Group([&[0; GROUP_HEADER_BYTES], batch].concat())),
        }
    }
    if contents.is_empty() {
        return Ok(None);
    }
    let write = async || write_segment(store, directory, checkpoint, end, before, &contents).await;
    let mut written = write().await;
    if written.as_ref().is_err_and(DiskError::is_full) && spare.delete_unused(checkpoint).await {
        written = write().await;
    }
    if written.as_ref().is_err_and(DiskError::is_full) {
        store.recoverer.release_unused_space().await.map_err(|error| failed(directory, error))?;
        spare.delete_unused(checkpoint).await;
        written = write().await;
    }
    let (closed, quarantined) = written.map_err(|error| failed(directory, error))?;
    Ok(Some(Replayed { closed, epochs, quarantined }))
}

/// Reports the records lost before, among and after the journal's records.
pub(super) fn note_lost(
    tail: &ReplayedTail<'_>,
    gap: Option<Gap>,
    partition: PartitionId,
    recovery: &mut Recovery,
) {
    let known = tail.following.iter().filter_map(|following| match following {
        ReplayItem::Batch(..) => None,
        ReplayItem::Lost { offsets, place } => Some((place, offsets.start, Some(offsets.end))),
    });
    let is_gap = |place: &&DamagedRange| gap.as_ref().is_some_and(|gap| gap.place == **place);
    let doubt = tail.doubt.as_ref();
    let of_journal = doubt.filter(|place| !is_gap(place)).map(|place| (place, tail.end, None));
    for (DamagedRange { path, positions }, start, end) in known.chain(of_journal) {
        tracing::error!(%partition, path = %path.display(), ?positions, %start, ?end,
            "the file is damaged; records are lost");
        match end {
            Some(_) => recovery.quarantined += 1,
            None => recovery.lost_end = Some(start),
        }
        let path = path.clone();
        let positions = positions.clone();
        recovery.lost.push(LostRecords { path, positions, start, end });
    }
    if doubt.is_some_and(|place| is_gap(&place)) {
        gap.into_iter().for_each(|gap| gap.note(tail.end, recovery));
    }
}

async fn write_segment(
    store: &Store,
    directory: &Path,
    checkpoint: &Checkpoint,
    base_offset: Offset,
    before: Chain,
    contents: &[Content],
) -> Result<(ClosedSegment, Vec<QuarantinedRange>), DiskError> {
    let padded = |content: &Content| match content {
        Content::Group(group) => group.len().next_multiple_of(BLOCK_BYTES) as u64,
        Content::LostUntil(_) => BLOCK_BYTES as u64,
    };
    let groups_bytes: u64 = contents.iter().map(padded).sum();
    let header = SegmentHeader {
        partition: checkpoint.partition,
        segment: store.env.new_segment_id(),
        file_bytes: FIRST_GROUP_POSITION.0 + groups_bytes,
        created: store.env.clock.wall(),
    };
    let disk = &store.env.disk;
    let path = segment_path(directory, header.segment);
    let file = store
        .env
        .with_file_descriptor(async || disk.open(&path, OpenMode::CreateNew).await)
        .await?;
    let write = async || {
        let mut writer =
            ClosedWriter::begin(store, file.clone(), &header, base_offset, before).await?;
        for content in contents {
            match content {
                Content::Group(group) => writer.push(group).await?,
                Content::LostUntil(until) => writer.leave_hole(*until),
            }
        }
        writer.close(None).await
    };
    let written = disk.failed_syncs().repeat_if_any_fails(&path, write).await?;
    // The directory fsync may need the descriptor.
    drop(file);
    let sync = async || disk.sync_directory(directory).await;
    store.syncs.sync_new(&path, async || store.env.with_file_descriptor(sync).await).await?;
    Ok(written)
}
