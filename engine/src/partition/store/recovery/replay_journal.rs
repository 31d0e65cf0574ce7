//! Gives a recovered log what only the journal holds: a segment of its own behind the last one that was walked.
//!
//! The journal is never changed: a crash before the new checkpoint leaves everything for the next open.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use super::recover::SpareSegment;
use crate::format::{
    Chain, Checkpoint, ClosedSegment, EpochStart, FIRST_GROUP_POSITION, GROUP_HEADER_BYTES,
    QuarantinedRange, SegmentHeader,
};
use crate::id::{BLOCK_BYTES, JournalId, Offset, PartitionId};
use crate::io::disk::{Disk, DiskError, OpenMode};
use crate::journal::{Behind, DamagedPlace, Following, JournalFault, Replay, ReplayError, replay};
use crate::partition::api::open_report::{LostRecords, Recovery, SetAside, SetAsideReason};
use crate::partition::log::LogContext;
use crate::partition::sequencing::producers::Producers;
use crate::partition::store::checkpoint::file::{CheckpointStore, OpenLogError, failed};
use crate::partition::store::journal::backlog::STORE_BYTES;
use crate::partition::store::segments::closed_writer::ClosedWriter;
use crate::resources::DescriptorWait;
use crate::segment::segment_path;

/// Where a segment's file was cut or wiped behind the engine's back.
#[derive(Debug)]
pub(crate) struct Gap {
    pub(crate) place: DamagedPlace,
    /// The log end that had been durable, if it is known.
    pub(crate) durable: Option<Offset>,
}

impl Gap {
    /// Enters that the records from `start` on are lost, or may be.
    pub(crate) fn note(self, start: Offset, recovery: &mut Recovery) {
        let Gap { place: DamagedPlace { path, positions }, durable } = self;
        recovery.lost_end = Some(durable.unwrap_or(start));
        recovery.lost.push(LostRecords { path, positions, start, end: durable });
    }
}

/// Where the segments of a log end.
#[derive(Debug)]
pub(crate) struct StoredEnd {
    pub(crate) end: Offset,
    /// Of the last group.
    pub(crate) before: Chain,
    pub(crate) gap: Option<Gap>,
}

/// What the journal adds to a log.
pub(crate) struct Replayed {
    pub(crate) closed: ClosedSegment,
    /// The epochs met in it, each from its first batch on.
    pub(crate) epochs: Vec<EpochStart>,
    /// What of it is lost: a hole in the new segment.
    pub(crate) quarantined: Vec<QuarantinedRange>,
}

/// What goes into the new segment.
enum Content {
    /// A group, with room for its header.
    Group(Vec<u8>),
    /// Records up to here are lost.
    LostUntil(Offset),
}

impl<D: Disk> LogContext<D> {
    /// What a journal of an earlier run holds; read when the first partition asks for it.
    pub(super) async fn replay(&self, journal: JournalId) -> Result<Rc<Replay>, ReplayError> {
        let mut held = self.store.replays.lock().await;
        if let Some(replay) = held.get(&journal) {
            return Ok(replay.clone());
        }
        let mut wait = DescriptorWait::default();
        let read = loop {
            match self.read_journal(journal).await {
                Err(ReplayError::Disk(error))
                    if error.is_out_of_files()
                        && self.wait_for_descriptors(&error, &mut wait).await => {}
                read => break Rc::new(read?),
            }
        };
        held.insert(journal, read.clone());
        Ok(read)
    }

    /// Reads a journal, and once more if its last frame may only have been half way.
    async fn read_journal(&self, journal: JournalId) -> Result<Replay, ReplayError> {
        let read = || replay(&self.disk, self.runtime.as_ref(), &self.directory, journal);
        let first = read().await?;
        if !first.is_end_broken() {
            return Ok(first);
        }
        self.disk.wait_for_writes(first.path()).await?;
        drop(first);
        read().await
    }

    /// Lets go of what the journals hold: every partition has been opened. Returns what is wrong with those that were read.
    pub(crate) async fn forget_replays(&self) -> Vec<JournalFault> {
        let replays = std::mem::take(&mut *self.store.replays.lock().await);
        replays.values().flat_map(|replay| replay.faults()).collect()
    }

    /// Those of the journals that partitions which were set aside may need when they open again.
    pub(crate) async fn needed_journals(
        &self,
        journals: &[JournalId],
        refused: &[(PartitionId, SetAside)],
    ) -> Result<Vec<JournalId>, ReplayError> {
        let mut needed = Vec::new();
        let mut without_checkpoint = Vec::new();
        for (partition, SetAside { path, .. }) in refused {
            match CheckpointStore::load(self, path).await {
                Ok((_, checkpoint)) => needed.extend(checkpoint.journal.map(|mark| mark.journal)),
                Err(OpenLogError::SetAside(SetAside {
                    reason: SetAsideReason::BadCheckpoint(_),
                    ..
                })) => without_checkpoint.push(partition),
                // It may be readable the next time, and then name any of them.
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
            // Not kept: what it holds may be as long as the shard's memory.
            let read = replay(&self.disk, self.runtime.as_ref(), &self.directory, *journal).await?;
            if without_checkpoint.iter().any(|partition| read.may_hold(partition)) {
                needed.push(*journal);
            }
        }
        Ok(needed)
    }
}

/// Writes the groups that lie behind the segments in the journal into a new one, chained to them; durable when this
/// returns. `None` when there are none.
pub(crate) async fn append_replayed<D: Disk>(
    spare: &SpareSegment<'_, D>,
    checkpoint: &Checkpoint,
    stored: StoredEnd,
    recovery: &mut Recovery,
    producers: &RefCell<Producers>,
) -> Result<Option<Replayed>, OpenLogError> {
    let SpareSegment { context, directory, .. } = *spare;
    let StoredEnd { end, before, gap } = stored;
    let Some(mark) = checkpoint.journal else {
        gap.into_iter().for_each(|gap| gap.note(end, recovery));
        return Ok(None);
    };
    let replay = context.replay(mark.journal).await?;
    let place = gap.as_ref().map(|gap| gap.place.clone());
    let behind = replay.behind(checkpoint.partition, mark.from, end, place);
    note_lost(&behind, gap, checkpoint.partition, recovery);
    let mut contents: Vec<Content> = Vec::new();
    let mut epochs: Vec<EpochStart> = Vec::new();
    for following in &behind.following {
        let (header, batch) = match following {
            Following::Batch(header, batch) => (header, *batch),
            Following::Lost { offsets, .. } => {
                contents.push(Content::LostUntil(offsets.end));
                continue;
            }
        };
        recovery.journal_bytes += batch.len() as u64;
        let epoch = header.stamp.epoch;
        if epochs.last().is_none_or(|last| last.epoch != epoch) {
            epochs.push(EpochStart { epoch, start: header.stamp.base_offset });
        }
        producers.borrow_mut().note_settled(header);
        match contents.last_mut() {
            Some(Content::Group(group)) if group.len() + batch.len() <= STORE_BYTES => {
                group.extend(batch);
            }
            _ => contents.push(Content::Group([&[0; GROUP_HEADER_BYTES], batch].concat())),
        }
    }
    if contents.is_empty() {
        return Ok(None);
    }
    let write =
        async || write_segment(context, directory, checkpoint, end, before, &contents).await;
    let mut written = write().await;
    if written.as_ref().is_err_and(DiskError::is_full) && spare.give_back(checkpoint).await {
        written = write().await;
    }
    let (closed, quarantined) = written.map_err(|error| failed(directory, error))?;
    Ok(Some(Replayed { closed, epochs, quarantined }))
}

/// Enters what is lost in front of the journal's records, among them, and behind them.
fn note_lost(
    behind: &Behind<'_>,
    gap: Option<Gap>,
    partition: PartitionId,
    recovery: &mut Recovery,
) {
    let known = behind.following.iter().filter_map(|following| match following {
        Following::Batch(..) => None,
        Following::Lost { offsets, place } => Some((place, offsets.start, Some(offsets.end))),
    });
    let is_gap = |place: &&DamagedPlace| gap.as_ref().is_some_and(|gap| gap.place == **place);
    let doubt = behind.doubt.as_ref();
    let of_journal = doubt.filter(|place| !is_gap(place)).map(|place| (place, behind.end, None));
    for (DamagedPlace { path, positions }, start, end) in known.chain(of_journal) {
        tracing::error!(%partition, path = %path.display(), ?positions, %start, ?end,
            "the file is damaged; records are lost");
        match end {
            Some(_) => recovery.quarantined += 1,
            None => recovery.lost_end = Some(start),
        }
        let (path, positions) = (path.clone(), positions.clone());
        recovery.lost.push(LostRecords { path, positions, start, end });
    }
    if doubt.is_some_and(|place| is_gap(&place)) {
        gap.into_iter().for_each(|gap| gap.note(behind.end, recovery));
    }
}

async fn write_segment<D: Disk>(
    context: &LogContext<D>,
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
        segment: context.new_segment_id(),
        file_bytes: FIRST_GROUP_POSITION.0 + groups_bytes,
        created: context.clock.wall(),
    };
    let disk = &context.disk;
    let path = segment_path(directory, header.segment);
    let file =
        context.with_descriptor(async || disk.open(&path, OpenMode::CreateNew).await).await?;
    let mut writer = ClosedWriter::begin(context, file, &header, base_offset, before).await?;
    for content in contents {
        match content {
            Content::Group(group) => writer.push(group).await?,
            Content::LostUntil(until) => writer.leave_out(*until),
        }
    }
    let written = writer.close(None).await?;
    let sync = async || disk.sync_directory(directory).await;
    context.store.syncs.sync_new(&path, async || context.with_descriptor(sync).await).await?;
    Ok(written)
}
