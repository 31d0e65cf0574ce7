//! Crash recovery of packed partitions, all at once: replays the uncovered packs, and then the
//! journals into one new pack.
//!
//! Nothing counts before the caller commits the rows and that pack together. A crash before that
//! repeats the recovery.

use std::rc::Rc;

use futures_util::future::join_all;
use palisade_engine_format::pack::PackEntry;
use palisade_engine_format::producers::Producers;
use palisade_engine_format::{
    BatchHeader, Checkpoint, ClosedSegment, EpochStart, PackedSegment, QuarantinedRange,
    SegmentState,
};
use palisade_engine_io::disk::DiskError;

use super::error::OpenLogError;
use super::recover::{epochs_up_to, is_end_damaged, mark_lost_tail, reset_if_unmatchable};
use super::replay_journal::{Gap, note_lost};
use crate::log::recovery_report::{LostRecords, Recovery};
use crate::parts::journal::{Replay, ReplayItem, ReplayedTail};
use crate::parts::pack::replay::{PackedTail, replay_packs};
use crate::parts::pack::writer::{NewPack, PackWriter, describe_batch};
use crate::store::Store;

/// The batches that are read from bulk files concurrently.
const LOADED_AT_ONCE: usize = 16;

/// Returns whether a row is unclean and has no segment file to scan.
pub(super) fn needs_packed_recovery(row: &Checkpoint) -> bool {
    !row.clean && row.active.is_none_or(|active| active.is_packed())
}

/// The epochs and producers in the batches that a row does not include.
#[derive(Default)]
struct Seen {
    epochs: Vec<EpochStart>,
    producers: Option<Producers>,
}

impl Seen {
    fn note(&mut self, row: &Checkpoint, producers_max: usize, header: &BatchHeader) {
        let epoch = header.stamp.epoch;
        if self.epochs.last().or(row.epochs.last()).is_none_or(|last| last.epoch < epoch) {
            self.epochs.push(EpochStart { epoch, start: header.stamp.base_offset });
        }
        if header.stamp.producer.id != 0 {
            let known = || Producers::from_entries(&row.producers.to_vec(), producers_max);
            self.producers.get_or_insert_with(known).note_settled(header);
        }
    }
}

/// Recovers `rows`, and returns their reports and the new pack, if one was needed. After an error
/// the rows are unchanged. The caller holds the flush lock.
pub(super) async fn recover_packed(
    store: &Store,
    rows: &mut [&mut Checkpoint],
) -> Result<(Vec<Recovery>, Option<PackEntry>), OpenLogError> {
    let packs = &store.packs;
    let producers_max = store.env.limits.producers_max;
    let segment_of = |row: &&mut Checkpoint| row.active.as_ref().and_then(PackedSegment::of_active);
    // A row without an active segment had not begun to append, and gets a placeholder.
    let placeholder =
        |row: &Checkpoint| PackedSegment::empty(store.env.new_segment_id(), row.next_offset);
    let segments = rows.iter().map(|row| segment_of(row).unwrap_or_else(|| placeholder(row)));
    let mut tails: Vec<_> = segments.map(PackedTail::new).collect();
    let mut seen: Vec<_> = rows.iter().map(|_| Seen::default()).collect();
    let listed = packs.table.state().packs().to_vec();
    let mut note = |at: usize, header: &BatchHeader| seen[at].note(rows[at], producers_max, header);
    replay_packs(&packs.reader, &listed, &mut tails, &mut note).await?;

    let mut journals: Vec<Option<Rc<Replay>>> = Vec::with_capacity(rows.len());
    let mut reports = Vec::with_capacity(rows.len());
    for row in rows.iter() {
        journals.push(match row.journal.filter(|_| row.active.is_some()) {
            Some(mark) => Some(store.recoverer.replay(mark.journal).await?),
            None => None,
        });
        let is_end_damaged = row.active.is_some() && is_end_damaged(store, row, &[]).await?;
        reports.push(Recovery { is_end_damaged, ..Recovery::default() });
    }
    let replay = |((row, tail), journal): ((&&mut Checkpoint, &PackedTail), _)| {
        journal_tail(row, tail, Option::as_deref(journal))
    };
    let replayed: Vec<_> = rows.iter().zip(&tails).zip(&journals).map(replay).collect();
    let pack = store.packs.new_pack();
    let entry = store.with_room(async || write_pack(store, &pack, &tails, &replayed).await).await?;

    for (at, ((row, tail), seen)) in rows.iter_mut().zip(tails).zip(seen).enumerate() {
        let mut log = RecoveredLog { row, tail, seen, report: &mut reports[at] };
        log.add_journal(&replayed[at], pack.sequence, producers_max);
        log.finish(store.env.is_standalone(), producers_max);
    }
    Ok((reports, entry))
}

fn journal_tail<'a>(
    row: &Checkpoint,
    tail: &PackedTail,
    journal: Option<&'a Replay>,
) -> ReplayedTail<'a> {
    let end = tail.segment.end_offset;
    let doubt = tail.doubt.clone();
    match journal.zip(row.journal) {
        Some((journal, mark)) => journal.tail_of_row(row, mark.from, end, doubt),
        None => ReplayedTail { following: Vec::new(), end, doubt },
    }
}

async fn write_pack(
    store: &Store,
    pack: &NewPack,
    tails: &[PackedTail],
    replayed: &[ReplayedTail<'_>],
) -> Result<Option<PackEntry>, DiskError> {
    let mut batches = Vec::new();
    for (tail, replayed) in tails.iter().zip(replayed) {
        batches.extend(replayed.following.iter().filter_map(|item| match item {
            ReplayItem::Batch(header, source) => Some((tail.segment.segment, header, *source)),
            ReplayItem::Lost { .. } => None,
        }));
    }
    if batches.is_empty() {
        return Ok(None);
    }
    batches.sort_by_key(|(segment, ..)| *segment);
    let items = replayed.iter().flat_map(|replayed| &replayed.following);
    let holes = items.filter(|item| matches!(item, ReplayItem::Lost { .. })).count();
    let stretches = batches.chunk_by(|one, other| one.0 == other.0).count() + holes;
    let bytes = batches.iter().map(|(_, header, _)| header.total_bytes() as u64).sum();
    let packs = &store.packs;
    let write = async || {
        let io = &packs.reader.io;
        let mut writer = PackWriter::create(io, pack, stretches, bytes).await?;
        for some in batches.chunks(LOADED_AT_ONCE) {
            let loaded = join_all(some.iter().map(|(_, header, it)| it.load(io, header))).await;
            for ((segment, header, _), batch) in some.iter().zip(loaded) {
                writer.push(&describe_batch(*segment, header), &batch?);
                if writer.is_write_due() {
                    writer.write().await?;
                }
            }
        }
        writer.finish(true).await
    };
    let written = write().await;
    if written.is_err() {
        packs.remove_files(vec![pack.path.clone()]).await;
    }
    written.map(Some)
}

/// One partition whose packs have been replayed.
struct RecoveredLog<'a> {
    row: &'a mut Checkpoint,
    tail: PackedTail,
    seen: Seen,
    report: &'a mut Recovery,
}

impl RecoveredLog<'_> {
    /// Reports what the packs have lost, and adds the journal's batches, which are in pack
    /// `sequence`.
    fn add_journal(&mut self, replayed: &ReplayedTail<'_>, sequence: u64, producers_max: usize) {
        let PackedTail { segment, holes, doubt, .. } = &mut self.tail;
        for (offsets, place) in holes.iter() {
            let path = place.path.clone();
            let positions = place.positions.clone();
            tracing::error!(partition = %self.row.partition, path = %path.display(), ?offsets,
                "a pack is damaged; records are lost");
            let start = offsets.start;
            let end = Some(offsets.end);
            self.report.lost.push(LostRecords { path, positions, start, end });
            self.report.quarantined += 1;
        }
        let gap = doubt.clone().map(|place| Gap { place, durable: None });
        note_lost(replayed, gap, self.row.partition, self.report);
        for item in &replayed.following {
            match item {
                ReplayItem::Batch(header, _) => {
                    let run = describe_batch(segment.segment, header);
                    segment.extend(sequence, run.last_time, &run);
                    self.seen.note(self.row, producers_max, header);
                    self.report.journal_bytes += u64::from(run.bytes);
                }
                ReplayItem::Lost { offsets, place } => holes.push((offsets.clone(), place.clone())),
            }
        }
        segment.end_offset = replayed.end;
    }

    /// Makes the row clean.
    fn finish(self, is_standalone: bool, producers_max: usize) {
        let RecoveredLog { row, tail: PackedTail { segment, holes, .. }, seen, report } = self;
        let end = segment.end_offset;
        row.active = row.active.map(|_| segment.as_active());
        if !report.lost.is_empty() {
            // A lost pack may come back, so its offsets are not reused under the same segment id.
            let state =
                if holes.is_empty() { SegmentState::Healthy } else { SegmentState::Quarantined };
            row.closed.extend(
                (!segment.is_empty()).then(|| ClosedSegment { state, ..segment.as_closed() }),
            );
            row.active = None;
        }
        row.quarantined.extend(holes.into_iter().map(|(offsets, place)| QuarantinedRange {
            segment: segment.segment,
            positions: place.positions,
            offsets,
        }));
        if row.descriptor.as_ref().is_some_and(|known| known.set.members.len() > 1) {
            mark_lost_tail(report, row, end);
        }
        row.epochs = epochs_up_to(end, &row.epochs, &seen.epochs, is_standalone);
        if seen.producers.is_some() || end < row.next_offset {
            let known = || Producers::from_entries(&row.producers.to_vec(), producers_max);
            row.producers = seen.producers.unwrap_or_else(known).list_below(end);
        }
        (row.clean, row.journal, row.boot, row.next) = (true, None, None, None);
        (row.log_start, row.committed) = (row.log_start.min(end), row.committed.min(end));
        row.next_offset = end;
        reset_if_unmatchable(row);
    }
}
