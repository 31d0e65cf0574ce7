//! Crash recovery of one partition: scan the segments, fsync the tail, replay the journal, write
//! one checkpoint, and only then clean up.
//!
//! A crash at any step leaves the unclean checkpoint in place, so the next open repeats the
//! recovery (L7).

use std::cell::RefCell;
use std::path::Path;

use palisade_engine_format::entries::Reset;
use palisade_engine_format::epoch_history::EpochHistory;
use palisade_engine_format::id::{Epoch, Offset, PartitionId};
use palisade_engine_format::producers::Producers;
use palisade_engine_format::{
    Chain, Checkpoint, EpochStart, FIRST_GROUP_POSITION, LostEnd, QuarantinedRange,
};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError};

use super::error::{OpenLogError, failed};
use super::find_end::{ScannedSegment, is_same_boot, scan_and_read_journal};
use super::rebuild_header::rebuild_header;
use super::replay_journal::{Gap, SegmentsEnd, append_replayed};
use super::rewrite_tail::rewrite_tail_groups;
use super::spare_segment::SpareSegment;
use crate::log::recovery_report::{LostRecords, Recovery, SetAside};
use crate::log::row_writer::RowWriter;
use crate::log::segment_set::drop_plan::DropPlan;
use crate::log::segment_set::orphans::{Removal, remove_or_set_aside};
use crate::parts::journal::{DamagedRange, has_failed};
use crate::parts::segment::{Tail, close_segment, segment_id_of_name, segment_path};
use crate::store::Store;

/// A recovered log's checkpoint, and the report of its recovery.
#[derive(Debug)]
pub(crate) struct Recovered {
    pub(crate) checkpoint: Checkpoint,
    pub(crate) recovery: Recovery,
    pub(crate) set_aside: Vec<SetAside>,
}

/// Scans the log from its last checkpoint, and closes its segments at the last valid group.
pub(crate) async fn recover(
    store: &Store,
    directory: &Path,
    mut checkpoint: Checkpoint,
    writer: &mut RowWriter,
) -> Result<Recovered, OpenLogError> {
    let mut recovery = Recovery::default();
    let producers_max = store.env.limits.producers_max;
    let producers =
        RefCell::new(Producers::from_entries(&checkpoint.producers.to_vec(), producers_max));
    let mut scanned = scan_and_read_journal(store, directory, &checkpoint, &producers).await?;
    for (index, segment) in scanned.iter().enumerate() {
        note(&mut recovery, directory, segment);
        // A gap after the last segment may be filled from the journal, so it is handled later.
        let is_last = index + 1 == scanned.len();
        let gap = gap_after(directory, segment).filter(|gap| !is_last && gap.durable.is_some());
        gap.into_iter().for_each(|gap| gap.note(segment.report.end.offset, &mut recovery));
    }
    recovery.is_end_damaged = is_end_damaged(store, &checkpoint, &scanned).await?;
    let gap = scanned.last().and_then(|segment| gap_after(directory, segment));
    // Take the end even of an empty active segment: the journal's groups continue from there,
    // whatever the log start is.
    let scanned_end = scanned.last().map(|segment| segment.closed.end_offset);
    // Drop empty segments, so that the clean-up deletes their files, unless they have lost groups.
    scanned.retain(|scanned| {
        scanned.closed.end_position > FIRST_GROUP_POSITION
            || matches!(scanned.report.tail, Tail::CutShort { .. })
    });
    let is_shared = checkpoint.descriptor.as_ref().is_some_and(|known| known.set.members.len() > 1);
    let closed_end = checkpoint.closed.last().map(|closed| closed.end_offset);
    let mut end = scanned_end.or(closed_end).unwrap_or(checkpoint.log_start);
    let mut epochs: Vec<EpochStart> = Vec::new();
    for segment in &scanned {
        epochs.extend(&segment.report.epochs);
        let ranges = segment.report.corrupt.iter().map(|range| QuarantinedRange {
            segment: segment.closed.segment,
            positions: range.positions.clone(),
            offsets: range.offsets.clone(),
        });
        checkpoint.quarantined.extend(ranges);
        let settled = make_tail_durable(store, directory, checkpoint.partition, segment).await;
        recovery.mended_headers += settled.map_err(|error| failed(directory, error))?;
        checkpoint.closed.push(segment.closed);
    }
    let before = checkpoint.closed.last().map_or(Chain::default(), |closed| closed.chain_after());
    let segments_end = SegmentsEnd { end, before, gap };
    let spare = SpareSegment::of(store, directory, &checkpoint, &scanned);
    let replayed =
        append_replayed(&spare, &checkpoint, segments_end, &mut recovery, &producers).await?;
    if let Some(replayed) = replayed {
        epochs.extend(replayed.epochs);
        end = replayed.closed.end_offset;
        checkpoint.closed.push(replayed.closed);
        checkpoint.quarantined.extend(replayed.quarantined);
    }
    if is_shared {
        mark_lost_tail(&recovery, &mut checkpoint, end);
    }
    checkpoint = Checkpoint { journal: None, boot: None, active: None, next: None, ..checkpoint };
    checkpoint.clean = true;
    checkpoint.sequence = writer.next_sequence();
    checkpoint.epochs = epochs_up_to(end, &checkpoint.epochs, &epochs, store.env.is_standalone());
    checkpoint.log_start = checkpoint.log_start.min(end);
    checkpoint.committed = checkpoint.committed.min(end);
    checkpoint.next_offset = end;
    // If a file was truncated externally, the log ends below some of the checkpoint's producer
    // entries.
    checkpoint.producers = producers.into_inner().list_below(end);
    reset_if_unmatchable(&mut checkpoint);
    let is_checkpointed = checkpoint_recovered(writer, &mut checkpoint, &spare).await;
    if !is_checkpointed.map_err(|error| failed(directory, error))? {
        return Ok(Recovered { checkpoint, recovery, set_aside: Vec::new() });
    }
    for segment in &scanned {
        close_file(store, segment).await;
    }
    drop(scanned);
    let set_aside = clean_up(store, directory, &checkpoint).await?;
    Ok(Recovered { checkpoint, recovery, set_aside })
}

/// Writes the recovered checkpoint. Returns `false` if the disk is full even after unused segments
/// are deleted. The next open then repeats the recovery.
async fn checkpoint_recovered(
    writer: &mut RowWriter,
    checkpoint: &mut Checkpoint,
    spare: &SpareSegment<'_>,
) -> Result<bool, DiskError> {
    let store = spare.store;
    let mut written = writer.write(store, checkpoint).await;
    if written.as_ref().is_err_and(DiskError::is_full) && spare.delete_unused(checkpoint).await {
        checkpoint.sequence = writer.next_sequence();
        written = writer.write(store, checkpoint).await;
    }
    match written {
        Err(error) if error.is_full() => {
            tracing::warn!(%error, "the disk is full: the next open recovers this partition again");
            store.recoverer.note_unsaved();
            Ok(false)
        }
        written => written.map(|()| true),
    }
}

/// Makes a scanned segment durable, because records must survive a power cut before they are served
/// (L6). Also rebuilds a damaged header, and returns how many it rebuilt.
async fn make_tail_durable(
    store: &Store,
    directory: &Path,
    partition: PartitionId,
    segment: &ScannedSegment,
) -> Result<u64, DiskError> {
    let file = &segment.file;
    let closed = &segment.closed;
    rewrite_tail_groups(store, file, closed.segment, segment.report.in_flight.iter()).await?;
    let is_rebuilt = rebuild_header(store, directory, partition, file, closed).await?;
    Ok(u64::from(is_rebuilt))
}

/// Returns the epoch history of a log that ends at `end`: the checkpoint's epochs, followed by
/// those `found` by the scan.
pub(super) fn epochs_up_to(
    end: Offset,
    remembered: &[EpochStart],
    found: &[EpochStart],
    is_standalone: bool,
) -> Vec<EpochStart> {
    let mut history = EpochHistory::from_entries(remembered.iter().copied());
    // If a file was truncated externally, the log may end before some of the checkpoint's epochs
    // start.
    history.end_at(end);
    for EpochStart { epoch, start } in found {
        let last = history.last().unwrap_or(EpochStart { epoch: Epoch::NONE, start: Offset::ZERO });
        if *epoch <= last.epoch {
            continue;
        }
        let start = (*start).min(end).max(last.start);
        // In a cluster, a marker without records is an entry like any other, because other replicas
        // may have it.
        if is_standalone { history.begin(*epoch, start) } else { history.push(*epoch, start) }
    }
    history.entries().to_vec()
}

/// Returns whether the log's last write, in a segment or the journal, is torn although the machine
/// has not rebooted and the shard had no I/O error. That indicates corruption rather than a crash.
/// Source: `docs/STORAGE.md#crash-recovery`.
pub(super) async fn is_end_damaged(
    store: &Store,
    checkpoint: &Checkpoint,
    scanned: &[ScannedSegment],
) -> Result<bool, OpenLogError> {
    if !is_same_boot(store, checkpoint) {
        return Ok(false);
    }
    let partition = checkpoint.partition;
    let mut is_damaged = scanned.last().is_some_and(|last| last.report.has_broken_end);
    if let Some(mark) = checkpoint.journal {
        is_damaged |= store.recoverer.replay(mark.journal).await?.has_broken_end(partition);
        let ask = async || has_failed(&store.env.disk, &store.env.directory, mark.journal).await;
        is_damaged = is_damaged && !store.env.with_file_descriptor(ask).await?;
    }
    if is_damaged {
        tracing::error!(%partition,
            "the last write is damaged although there was no power cut; this replica may have \
             lost acknowledged records");
    }
    Ok(is_damaged)
}

/// Restarts a replica at offset 0 if it has lost its tail back to an epoch that a trim has dropped.
/// No owner could match its end. It cannot stay at its former start, which may be inside a batch.
pub(super) fn reset_if_unmatchable(row: &mut Checkpoint) {
    let is_trimmed = row.log_start == row.next_offset && row.log_start > Offset::ZERO;
    if is_trimmed && row.epochs.is_empty() && row.doubt.lost_end.is_some() {
        *row =
            DropPlan::Reset(Reset::default()).shorten(Checkpoint { active: None, ..row.clone() });
    }
}

/// Sets the lost-tail flag if a replicated log may have extended beyond `end`. The other replicas
/// can supply the missing records.
pub(super) fn mark_lost_tail(recovery: &Recovery, checkpoint: &mut Checkpoint, end: Offset) {
    let holes = checkpoint.quarantined.iter().filter(|hole| hole.offsets.end == end);
    let hole = holes.map(|hole| hole.offsets.start).min();
    let is_open = recovery.is_cut || recovery.is_end_damaged;
    if recovery.lost_end.is_none() && !is_open && hole.is_none() {
        return;
    }
    let is_known = !is_open && recovery.lost.iter().all(|lost| lost.end.is_some());
    let had = is_known.then(|| recovery.lost_end.map_or(end, |lost| lost.max(end)));
    let lost = merge_lost_tail(checkpoint.doubt.lost_end, had, checkpoint.promise.term());
    checkpoint.doubt.lost_end = Some(lost);
    // Lower the high watermark to the start of a trailing hole, so that the other replicas decide
    // what belongs there.
    let known = hole.unwrap_or(end).max(checkpoint.log_start);
    checkpoint.committed = checkpoint.committed.min(known);
}

/// Returns the lost-tail flag for a log that has promised `term` and is missing records at its end.
/// `end` is the former durable end, if known. An earlier loss in the same term is merged in,
/// because it may have reached further.
fn merge_lost_tail(known: Option<LostEnd>, end: Option<Offset>, term: u32) -> LostEnd {
    match known.filter(|known| known.term == term) {
        Some(known) => LostEnd { end: known.end.zip(end).map(|(one, other)| one.max(other)), term },
        None => LostEnd { end, term },
    }
}

fn note(recovery: &mut Recovery, directory: &Path, segment: &ScannedSegment) {
    recovery.walked_bytes += segment.report.end.position.0.saturating_sub(segment.start.0);
    recovery.quarantined += segment.report.corrupt.len() as u64;
    let path = segment_path(directory, segment.closed.segment);
    if segment.missing_bytes > 0 {
        recovery.torn_bytes += segment.missing_bytes;
        recovery.is_cut = true;
        tracing::error!(path = %path.display(), bytes = segment.missing_bytes,
            "the segment file was truncated; any records in the missing part are lost");
    }
    match segment.report.tail {
        Tail::Clean => {}
        Tail::Torn { bytes } => {
            recovery.torn_bytes += bytes;
            tracing::warn!(path = %path.display(), bytes,
                "discarded a torn write at the end of the log");
        }
        Tail::CutShort { bytes, durable } => {
            recovery.torn_bytes += bytes;
            tracing::error!(path = %path.display(), bytes, %durable,
                "the segment file ends before its durable end; records are lost");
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
            offsets = ?range.offsets, "quarantined a damaged range");
    }
}

/// Returns the range missing after a segment's last valid group, if the file was truncated or
/// overwritten externally.
fn gap_after(directory: &Path, segment: &ScannedSegment) -> Option<Gap> {
    let (bytes, durable) = match segment.report.tail {
        Tail::CutShort { bytes, durable } => (segment.missing_bytes.max(bytes), Some(durable)),
        _ if segment.missing_bytes > 0 => (segment.missing_bytes, None),
        _ => return None,
    };
    let path = segment_path(directory, segment.closed.segment);
    let end = segment.report.end.position;
    Some(Gap { place: DamagedRange { path, positions: end..end.plus(bytes) }, durable })
}

/// Writes a recovered segment's footer and frees the space after it. Failure is harmless, because
/// the footer is only a cache.
async fn close_file(store: &Store, segment: &ScannedSegment) {
    let footer = segment.report.index.footer(&segment.closed);
    if !segment.report.corrupt.is_empty() || matches!(segment.report.tail, Tail::CutShort { .. }) {
        // Leave a damaged file untouched.
        return;
    }
    // No fsync is needed: the groups are already durable, and a lost footer is rebuilt on demand.
    let unsynced = async |_: &AnyFile| Ok(());
    if let Err(error) = close_segment(&store.env.disk, &segment.file, &footer, unsynced).await {
        tracing::warn!(%error,
            "cannot write a recovered segment's footer; reads will rebuild its index");
    }
}

/// Deletes this partition's segment files that the checkpoint does not name. Moves unrecognized
/// ones to `set-aside/` (L24).
async fn clean_up(
    store: &Store,
    directory: &Path,
    checkpoint: &Checkpoint,
) -> Result<Vec<SetAside>, OpenLogError> {
    let list = async || store.env.disk.list(directory).await;
    let entries =
        store.env.with_file_descriptor(list).await.map_err(|error| failed(directory, error))?;
    let mut set_aside = Vec::new();
    for entry in entries {
        let Some(segment) = segment_id_of_name(&entry.name) else { continue };
        if checkpoint.closed.iter().any(|closed| closed.segment == segment) {
            continue;
        }
        let partition = checkpoint.partition;
        let aside = remove_or_set_aside(store, directory, partition, segment, Removal::Later).await;
        set_aside.extend(aside.map_err(|error| failed(directory, error))?);
    }
    Ok(set_aside)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_lost_tail_is_merged_with_the_first() {
        let first = merge_lost_tail(None, Some(Offset(100)), 5);

        assert_eq!(merge_lost_tail(Some(first), Some(Offset(70)), 5), first);
        assert_eq!(merge_lost_tail(Some(first), None, 5), LostEnd { end: None, term: 5 });
        let later = LostEnd { end: Some(Offset(70)), term: 6 };
        assert_eq!(merge_lost_tail(Some(first), Some(Offset(70)), 6), later);
    }
}
