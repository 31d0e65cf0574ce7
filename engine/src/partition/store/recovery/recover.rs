//! What an unclean open does to one partition: walk, sync, one checkpoint, and only then clean up.
//!
//! A crash at any step leaves the unclean checkpoint in place, so the next open does it all again (L7).

use std::cell::{Cell, RefCell};
use std::path::Path;

use super::find_end::{Walked, is_same_boot, walk_beside_journals};
use super::rebuild_header::mend_header;
use super::replay_journal::{Gap, StoredEnd, append_replayed};
use super::rewrite_tail::settle_tail;
use crate::format::{
    Chain, Checkpoint, EpochStart, FIRST_GROUP_POSITION, Footer, QuarantinedRange,
};
use crate::id::{Epoch, Offset, PartitionId, SegmentId};
use crate::io::disk::{Disk, DiskError};
use crate::journal::{DamagedPlace, has_failed};
use crate::partition::api::open_report::{LostRecords, Recovery, SetAside};
use crate::partition::fencing::suspect::lost_again;
use crate::partition::log::LogContext;
use crate::partition::sequencing::epoch_history::EpochHistory;
use crate::partition::sequencing::producers::Producers;
use crate::partition::store::checkpoint::file::{CheckpointStore, OpenLogError, failed};
use crate::partition::store::segments::orphans::{Removal, remove_or_set_aside};
use crate::segment::{Tail, close_segment, segment_id_of_name, segment_path};

/// A log that is whole again, and how it became so.
#[derive(Debug)]
pub(crate) struct Recovered {
    pub(crate) checkpoint: Checkpoint,
    pub(crate) recovery: Recovery,
    pub(crate) set_aside: Vec<SetAside>,
}

/// Walks the log from its last checkpoint and closes it at its valid end.
pub(crate) async fn recover<D: Disk>(
    context: &LogContext<D>,
    directory: &Path,
    mut checkpoint: Checkpoint,
    store: &mut CheckpointStore,
) -> Result<Recovered, OpenLogError> {
    let mut recovery = Recovery::default();
    let producers_max = context.limits.producers_max;
    let producers = RefCell::new(Producers::from_entries(&checkpoint.producers, producers_max));
    let mut walked = walk_beside_journals(context, directory, &checkpoint, &producers).await?;
    for (place, segment) in walked.iter().enumerate() {
        note(&mut recovery, directory, segment);
        // What the last one lacks may be in the journal.
        let is_last = place + 1 == walked.len();
        let gap = gap_behind(directory, segment).filter(|gap| !is_last && gap.durable.is_some());
        gap.into_iter().for_each(|gap| gap.note(segment.report.end.offset, &mut recovery));
    }
    recovery.is_end_damaged = is_end_damaged(context, &checkpoint, &walked).await?;
    let gap = walked.last().and_then(|segment| gap_behind(directory, segment));
    // Also of an active one without groups: what the journal holds goes on there, wherever the log was trimmed to.
    let walked_end = walked.last().map(|segment| segment.closed.end_offset);
    // A segment without groups holds nothing and its file goes with the clean-up, unless it held something once.
    walked.retain(|walked| {
        walked.closed.end_position > FIRST_GROUP_POSITION
            || matches!(walked.report.tail, Tail::CutShort { .. })
    });
    let is_shared = checkpoint.descriptor.as_ref().is_some_and(|known| known.set.members.len() > 1);
    let closed_end = checkpoint.closed.last().map(|closed| closed.end_offset);
    let mut end = walked_end.or(closed_end).unwrap_or(checkpoint.log_start);
    let mut epochs: Vec<EpochStart> = Vec::new();
    for segment in &walked {
        epochs.extend(&segment.report.epochs);
        let ranges = segment.report.corrupt.iter().map(|range| QuarantinedRange {
            segment: segment.closed.segment,
            positions: range.positions.clone(),
            offsets: range.offsets.clone(),
        });
        checkpoint.quarantined.extend(ranges);
        let settled = settle(context, directory, checkpoint.partition, segment).await;
        recovery.mended_headers += settled.map_err(|error| failed(directory, error))?;
        checkpoint.closed.push(segment.closed);
    }
    let before = checkpoint.closed.last().map_or(Chain::default(), |closed| closed.last_chain);
    let stored = StoredEnd { end, before, gap };
    let spare = SpareSegment::of(context, directory, &checkpoint, &walked);
    let replayed = append_replayed(&spare, &checkpoint, stored, &mut recovery, &producers).await?;
    if let Some(replayed) = replayed {
        epochs.extend(replayed.epochs);
        end = replayed.closed.end_offset;
        checkpoint.closed.push(replayed.closed);
        checkpoint.quarantined.extend(replayed.quarantined);
    }
    if is_shared {
        note_lost_end(&recovery, &mut checkpoint, end);
    }
    checkpoint.journal = None;
    checkpoint.boot = None;
    checkpoint.active = None;
    checkpoint.next = None;
    checkpoint.clean = true;
    checkpoint.sequence = store.next_sequence();
    checkpoint.epochs = epochs_up_to(end, &checkpoint.epochs, &epochs, context.is_standalone());
    checkpoint.log_start = checkpoint.log_start.min(end);
    checkpoint.committed = checkpoint.committed.min(end);
    checkpoint.next_offset = end;
    // A file cut short by somebody ends below what the checkpoint remembers.
    checkpoint.producers = producers.into_inner().entries_below(end);
    // Into a new file: a checkpoint write of the dead run may still land in the old one.
    store.start_new_file();
    let is_stored = store_recovered(store, &mut checkpoint, &spare).await;
    if !is_stored.map_err(|error| failed(directory, error))? {
        return Ok(Recovered { checkpoint, recovery, set_aside: Vec::new() });
    }
    for segment in &walked {
        close_file(context, segment).await;
    }
    drop(walked);
    let set_aside = clean_up(context, directory, &checkpoint).await?;
    Ok(Recovered { checkpoint, recovery, set_aside })
}

/// Writes down what a recovery has found. Returns `false` where the disk has no room for that, not even once a segment that is
/// not needed is gone: then the next open finds the same again.
async fn store_recovered<D: Disk>(
    store: &mut CheckpointStore,
    checkpoint: &mut Checkpoint,
    spare: &SpareSegment<'_, D>,
) -> Result<bool, DiskError> {
    let context = spare.context;
    let mut written = store.write(context, checkpoint).await;
    if written.as_ref().is_err_and(DiskError::is_full) && spare.give_back(checkpoint).await {
        checkpoint.sequence = store.next_sequence();
        written = store.write(context, checkpoint).await;
    }
    match written {
        Err(error) if error.is_full() => {
            tracing::warn!(%error, "the disk is full: the next open recovers this partition again");
            context.store.note_unsaved_recovery();
            Ok(false)
        }
        written => written.map(|()| true),
    }
}

/// The segment that the crashed run had made in advance and not come to, and whatever nothing names: room, where there is no other.
pub(crate) struct SpareSegment<'a, D: Disk> {
    pub(crate) context: &'a LogContext<D>,
    pub(crate) directory: &'a Path,
    partition: PartitionId,
    /// The next recovery begins with it.
    active: Option<SegmentId>,
    segment: Cell<Option<SegmentId>>,
}

impl<'a, D: Disk> SpareSegment<'a, D> {
    fn of(
        context: &'a LogContext<D>,
        directory: &'a Path,
        checkpoint: &Checkpoint,
        walked: &[Walked<D>],
    ) -> SpareSegment<'a, D> {
        let is_used = |segment| walked.iter().any(|walked| walked.closed.segment == segment);
        let next = checkpoint.next.map(|next| next.segment).filter(|next| !is_used(*next));
        let active = checkpoint.active.map(|active| active.segment);
        let (partition, segment) = (checkpoint.partition, Cell::new(next));
        SpareSegment { context, directory, partition, active, segment }
    }

    /// Removes it, and what attempts before this one have left, which `checkpoint` does not name. Returns whether there was
    /// anything. A checkpoint may name a next segment whose file is gone.
    pub(crate) async fn give_back(&self, checkpoint: &Checkpoint) -> bool {
        let spare = self.segment.take();
        let Ok(entries) = self.context.disk.list(self.directory).await else { return false };
        let segments = entries.iter().filter_map(|entry| segment_id_of_name(&entry.name));
        let is_needed = |segment: &SegmentId| {
            Some(*segment) == self.active || Some(*segment) != spare && checkpoint.names(*segment)
        };
        let (context, partition) = (self.context, self.partition);
        let mut is_any = false;
        for segment in segments.filter(|segment| !is_needed(segment)) {
            let removed =
                remove_or_set_aside(context, self.directory, partition, segment, Removal::Now);
            is_any |= matches!(removed.await, Ok(None));
        }
        is_any
    }
}

/// Makes what was walked durable: what is about to be served must survive a power cut first (L6). Returns how many headers were
/// written anew.
async fn settle<D: Disk>(
    context: &LogContext<D>,
    directory: &Path,
    partition: PartitionId,
    segment: &Walked<D>,
) -> Result<u64, DiskError> {
    let (file, closed) = (&segment.file, &segment.closed);
    settle_tail(context, file, closed.segment, segment.report.in_flight.iter()).await?;
    let is_mended = mend_header(context, directory, partition, file, closed).await?;
    Ok(u64::from(is_mended))
}

/// The epochs of a log that was found to end at `end`: those the checkpoint remembers, then those `found` in it.
fn epochs_up_to(
    end: Offset,
    remembered: &[EpochStart],
    found: &[EpochStart],
    is_standalone: bool,
) -> Vec<EpochStart> {
    let mut history = EpochHistory::from_entries(remembered.iter().copied());
    // A file cut short by somebody may end below the start of an epoch that the checkpoint remembers.
    history.end_at(end);
    for EpochStart { epoch, start } in found {
        let last = history.last().unwrap_or(EpochStart { epoch: Epoch::NONE, start: Offset::ZERO });
        if *epoch <= last.epoch {
            continue;
        }
        let start = (*start).min(end).max(last.start);
        // Where there are, were or will be other copies a marker without records is an entry like any other.
        match is_standalone {
            true => history.begin(*epoch, start),
            false => history.push(*epoch, start),
        }
    }
    history.entries().to_vec()
}

/// Tells whether the log ends in a write that is not whole, in a segment or in the journal, although the machine has run ever
/// since and its shard met no device error (ADR-0038).
async fn is_end_damaged<D: Disk>(
    context: &LogContext<D>,
    checkpoint: &Checkpoint,
    walked: &[Walked<D>],
) -> Result<bool, OpenLogError> {
    if !is_same_boot(context, checkpoint) {
        return Ok(false);
    }
    let partition = checkpoint.partition;
    let mut is_damaged = walked.last().is_some_and(|last| last.report.has_broken_end);
    if let Some(mark) = checkpoint.journal {
        is_damaged |= context.replay(mark.journal).await?.has_broken_end(partition);
        let ask = async || has_failed(&context.disk, &context.directory, mark.journal).await;
        is_damaged = is_damaged && !context.with_descriptor(ask).await?;
    }
    if is_damaged {
        tracing::error!(%partition,
            "the last write is damaged, and not by a power cut: acknowledged records may be lost here");
    }
    Ok(is_damaged)
}

/// Notes for the other copies, which have what is missing, if a log that ends at `end` now may have gone on.
fn note_lost_end(recovery: &Recovery, checkpoint: &mut Checkpoint, end: Offset) {
    let holes = checkpoint.quarantined.iter().filter(|hole| hole.offsets.end == end);
    let hole = holes.map(|hole| hole.offsets.start).min();
    let is_open = recovery.is_cut || recovery.is_end_damaged;
    if recovery.lost_end.is_none() && !is_open && hole.is_none() {
        return;
    }
    let is_known = !is_open && recovery.lost.iter().all(|lost| lost.end.is_some());
    let had = is_known.then(|| recovery.lost_end.map_or(end, |lost| lost.max(end)));
    let lost = lost_again(checkpoint.doubt.lost_end, had, checkpoint.promise.term());
    checkpoint.doubt.lost_end = Some(lost);
    // What the others have in the place of a hole decides how the log goes on there.
    let known = hole.unwrap_or(end).max(checkpoint.log_start);
    checkpoint.committed = checkpoint.committed.min(known);
}

fn note<D: Disk>(recovery: &mut Recovery, directory: &Path, segment: &Walked<D>) {
    recovery.walked_bytes += segment.report.end.position.0.saturating_sub(segment.start.0);
    recovery.quarantined += segment.report.corrupt.len() as u64;
    let path = segment_path(directory, segment.closed.segment);
    if segment.missing_bytes > 0 {
        recovery.torn_bytes += segment.missing_bytes;
        recovery.is_cut = true;
        tracing::error!(path = %path.display(), bytes = segment.missing_bytes,
            "the file is shorter than it was made; what stood there is lost");
    }
    match segment.report.tail {
        Tail::Clean => {}
        Tail::Torn { bytes } => {
            recovery.torn_bytes += bytes;
            tracing::warn!(path = %path.display(), bytes, "a torn tail was cut off");
        }
        Tail::CutShort { bytes, durable } => {
            recovery.torn_bytes += bytes;
            tracing::error!(path = %path.display(), bytes, %durable,
                "the file is shorter than what had been durable; records are lost");
        }
    }
    for range in &segment.report.corrupt {
        recovery.lost.push(LostRecords {
            path: path.clone(),
            positions: range.positions.clone(),
            start: range.offsets.start,
            end: Some(range.offsets.end),
        });
        tracing::error!(path = %path.display(), positions = ?range.positions,
            offsets = ?range.offsets, "damaged bytes were put under quarantine");
    }
}

/// What a segment's file lacks behind its last whole group, if somebody cut or wiped it.
fn gap_behind<D: Disk>(directory: &Path, segment: &Walked<D>) -> Option<Gap> {
    let (bytes, durable) = match segment.report.tail {
        Tail::CutShort { bytes, durable } => (segment.missing_bytes.max(bytes), Some(durable)),
        _ if segment.missing_bytes > 0 => (segment.missing_bytes, None),
        _ => return None,
    };
    let path = segment_path(directory, segment.closed.segment);
    let end = segment.report.end.position;
    Some(Gap { place: DamagedPlace { path, positions: end..end.plus(bytes) }, durable })
}

/// Writes the footer and gives back what the file has behind it: a cache, and room. Both can fail harmlessly.
async fn close_file<D: Disk>(context: &LogContext<D>, segment: &Walked<D>) {
    let closed = &segment.closed;
    let footer = Footer {
        segment: closed.segment,
        base_offset: closed.base_offset,
        end_offset: closed.end_offset,
        end_position: closed.end_position,
        last_chain: closed.last_chain,
        first_time: closed.first_time,
        last_time: closed.last_time,
        entries: segment.report.index.entries().to_vec(),
    };
    if !segment.report.corrupt.is_empty() || matches!(segment.report.tail, Tail::CutShort { .. }) {
        // Damaged bytes are kept as they are, whatever lies behind them.
        return;
    }
    // The groups are durable already, and a footer that a power cut takes is rebuilt when it is missed.
    let unsynced = async |_: &D::File| Ok(());
    if let Err(error) = close_segment(&context.disk, &segment.file, &footer, unsynced).await {
        tracing::warn!(%error, "a recovered segment got no footer; it is read without");
    }
}

/// Removes files that no checkpoint names and that are ours; sets aside what is not understood (L24).
async fn clean_up<D: Disk>(
    context: &LogContext<D>,
    directory: &Path,
    checkpoint: &Checkpoint,
) -> Result<Vec<SetAside>, OpenLogError> {
    let list = async || context.disk.list(directory).await;
    let entries = context.with_descriptor(list).await.map_err(|error| failed(directory, error))?;
    let mut set_aside = Vec::new();
    for entry in entries {
        let Some(segment) = segment_id_of_name(&entry.name) else { continue };
        if checkpoint.closed.iter().any(|closed| closed.segment == segment) {
            continue;
        }
        let partition = checkpoint.partition;
        let aside =
            remove_or_set_aside(context, directory, partition, segment, Removal::Later).await;
        set_aside.extend(aside.map_err(|error| failed(directory, error))?);
    }
    Ok(set_aside)
}
