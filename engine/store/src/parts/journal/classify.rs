//! Classifies a journal's frames after a crash as valid, corrupt or torn. It does no I/O.
//!
//! An incomplete frame is corrupt if a later header shows that it had been durable. Otherwise it
//! was being written at the time of the crash, and neither it nor any later frame was acknowledged.
//!
//! The frames that count begin at the highest tail in any header. The intact batches of a corrupt
//! frame still count. A file that is shorter than its header says may have held newer frames.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use palisade_engine_format::id::{BLOCK_BYTES, PartitionId, Position};
use palisade_engine_format::{FIRST_FRAME_POSITION, FrameSequence};

use super::fault::JournalFaultKind;
use super::scan::{FoundFrame, Part, ScannedJournal, bulk_number};

/// A frame that had been durable and whose table is unreadable, so its partitions are unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LostFrame {
    pub(super) sequence: FrameSequence,
    /// The frame's byte range, estimated from its neighbours if necessary.
    pub(super) positions: Range<Position>,
}

/// The content of a journal that recovery uses.
#[derive(Debug, Default)]
pub(super) struct ClassifiedJournal {
    /// Each partition's batches, in order.
    pub(super) parts: HashMap<PartitionId, Vec<Part>>,
    /// The lost frames, in order.
    pub(super) lost: Vec<LostFrame>,
    pub(super) faults: Vec<(Range<Position>, JournalFaultKind)>,
    pub(super) torn_tail: Option<TornTail>,
}

/// A torn tail: the frame after the last valid one was only partly written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TornTail {
    /// The partitions whose batches are dropped with that frame and later ones, or `None` if they
    /// are unknown.
    partitions: Option<HashSet<PartitionId>>,
}

impl TornTail {
    fn of(dropped: impl Iterator<Item = FoundFrame>) -> TornTail {
        let parts: Option<Vec<_>> = dropped.map(|frame| frame.parts).collect();
        let partitions_of = |parts: Vec<_>| parts.into_iter().flatten().map(|(id, _)| id).collect();
        TornTail { partitions: parts.map(partitions_of) }
    }

    pub(super) fn may_concern(&self, partition: PartitionId) -> bool {
        self.partitions.as_ref().is_none_or(|named| named.contains(&partition))
    }
}

/// Accepts frames from the journal's tail up to the first one that is neither intact nor known to
/// have been durable.
pub(super) fn classify(scanned: ScannedJournal) -> ClassifiedJournal {
    let ScannedJournal { mut frames, corrupt_headers, durable, tail, end, missing, .. } = scanned;
    let mut classified = ClassifiedJournal::default();
    if !scanned.has_header {
        classified.faults.push((Position::ZERO..FIRST_FRAME_POSITION, JournalFaultKind::Header));
    }
    // Whatever a header claims, a journal never has more live frames than blocks.
    let needed_max = (end.0 + scanned.bulk_bytes) / BLOCK_BYTES as u64;
    let mut sequence = tail.max(FrameSequence(durable.0.saturating_sub(needed_max)));
    let mut next_position = FIRST_FRAME_POSITION;
    loop {
        let is_durable = sequence < durable;
        let Some(frame) = frames.remove(&sequence) else {
            if !is_durable {
                break;
            }
            let later = frames.get(&FrameSequence(sequence.0 + 1));
            let later = later.map_or(end, |frame| frame.positions.start);
            let is_same_file = bulk_number(later) == bulk_number(next_position);
            let later = if is_same_file { later } else { next_position.plus(BLOCK_BYTES as u64) };
            classified.lose(sequence, next_position..later.max(next_position));
            sequence = FrameSequence(sequence.0 + 1);
            continue;
        };
        next_position = frame.positions.end;
        if !frame.is_whole && !is_durable {
            classified.faults.push((frame.positions.clone(), JournalFaultKind::Torn));
            let later = frames.split_off(&sequence).into_values();
            classified.torn_tail = Some(TornTail::of(later.chain([frame])));
            break;
        }
        match frame.parts {
            Some(parts) => {
                if !frame.is_whole {
                    classified.faults.push((frame.positions, JournalFaultKind::Frame));
                }
                for (partition, part) in parts {
                    classified.parts.entry(partition).or_default().push(part);
                }
            }
            None => classified.lose(sequence, frame.positions),
        }
        sequence = FrameSequence(sequence.0 + 1);
    }
    for position in corrupt_headers {
        // The corrupt header belongs either to a frame already counted as lost, or to a torn frame.
        if !classified.lost.iter().any(|lost| lost.positions.contains(&position)) {
            let block = position..position.plus(BLOCK_BYTES as u64);
            classified.faults.push((block, JournalFaultKind::Torn));
            // Its sequence number is unreadable, so it could be the newest frame.
            classified.torn_tail = Some(TornTail { partitions: None });
        }
    }
    if let Some(missing) = missing {
        classified.faults.push((missing.clone(), JournalFaultKind::CutShort));
        // The missing range may have held the newest frame.
        classified.lost.push(LostFrame { sequence: FrameSequence(u64::MAX), positions: missing });
    }
    classified
}

impl ClassifiedJournal {
    fn lose(&mut self, sequence: FrameSequence, positions: Range<Position>) {
        self.faults.push((positions.clone(), JournalFaultKind::Frame));
        self.lost.push(LostFrame { sequence, positions });
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{Offset, PartitionIndex, StreamId};

    use super::super::scan::PartContent;
    use super::*;

    const PARTITION: PartitionId = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };

    fn position(sequence: u64) -> Position {
        Position(sequence * BLOCK_BYTES as u64)
    }

    fn frame(sequence: u64, is_whole: bool) -> (FrameSequence, FoundFrame) {
        let content = PartContent::Whole(vec![]);
        let number = FrameSequence(sequence);
        let part = Part { sequence: number, base_offset: Offset(sequence), content };
        let parts = is_whole.then(|| vec![(PARTITION, part)]);
        let positions = position(sequence)..position(sequence + 1);
        (number, FoundFrame { positions, is_whole, parts })
    }

    fn scanned(whole: &[u64], damaged: &[u64], tail: u64, durable: u64) -> ScannedJournal {
        let whole = whole.iter().map(|sequence| frame(*sequence, true));
        let damaged = damaged.iter().map(|sequence| frame(*sequence, false));
        ScannedJournal {
            frames: whole.chain(damaged).collect(),
            corrupt_headers: Vec::new(),
            durable: FrameSequence(durable),
            tail: FrameSequence(tail),
            end: position(100),
            missing: None,
            has_header: true,
            bulk_bytes: 0,
        }
    }

    /// Returns the accepted frames, the lost frames and the kinds of fault.
    fn classified(scanned: ScannedJournal) -> (Vec<u64>, Vec<u64>, Vec<JournalFaultKind>) {
        let classified = classify(scanned);
        let parts = classified.parts.into_values().flatten().map(|part| part.sequence.0);
        let lost = classified.lost.iter().map(|lost| lost.sequence.0);
        (parts.collect(), lost.collect(), classified.faults.iter().map(|(_, kind)| *kind).collect())
    }

    #[test]
    fn frames_after_a_hole_that_was_never_durable_are_dropped() {
        assert_eq!(classified(scanned(&[3, 4, 6, 7], &[], 3, 5)), (vec![3, 4], vec![], vec![]));
    }

    #[test]
    fn hole_among_durable_frames_is_damage() {
        let fault = vec![JournalFaultKind::Frame];
        assert_eq!(
            classified(scanned(&[3, 4, 6, 7], &[], 3, 6)),
            (vec![3, 4, 6, 7], vec![5], fault)
        );
    }

    #[test]
    fn incomplete_frame_is_corrupt_only_if_it_had_been_durable() {
        let damage = vec![JournalFaultKind::Frame];
        assert_eq!(classified(scanned(&[3, 5], &[4], 3, 5)), (vec![3, 5], vec![4], damage));
        let torn = vec![JournalFaultKind::Torn];
        assert_eq!(classified(scanned(&[3, 5], &[4], 3, 4)), (vec![3], vec![], torn));
    }

    #[test]
    fn torn_tail_affects_the_partitions_in_its_frame_and_later_ones() {
        let other = PartitionId { index: PartitionIndex(1), ..PARTITION };
        let concerned = |scanned| {
            classify(scanned).torn_tail.map(|end| [PARTITION, other].map(|id| end.may_concern(id)))
        };
        let mut with_table = scanned(&[3, 5], &[4], 3, 4);
        with_table.frames.get_mut(&FrameSequence(4)).unwrap().parts = Some(Vec::new());
        let corrupt_headers =
            ScannedJournal { corrupt_headers: vec![position(4)], ..scanned(&[3], &[], 3, 3) };

        assert_eq!(concerned(scanned(&[3, 5], &[], 3, 4)), None, "one that never landed");
        assert_eq!(concerned(with_table), Some([true, false]));
        assert_eq!(concerned(scanned(&[3], &[4], 3, 4)), Some([true, true]));
        assert_eq!(concerned(corrupt_headers), Some([true, true]));
    }

    #[test]
    fn frames_below_the_tail_do_not_count() {
        assert_eq!(classified(scanned(&[2, 3, 4], &[1], 3, 4)), (vec![3, 4], vec![], vec![]));
        assert_eq!(classified(scanned(&[], &[], 1, 1)), (vec![], vec![], vec![]));
    }

    #[test]
    fn truncated_file_may_have_lost_its_newest_frames() {
        let cut = ScannedJournal {
            missing: Some(position(5)..position(100)),
            ..scanned(&[3, 4], &[], 3, 4)
        };
        assert_eq!(classified(cut), (vec![3, 4], vec![u64::MAX], vec![JournalFaultKind::CutShort]));
    }

    #[test]
    fn absurd_durable_mark_does_not_loop_forever() {
        let (_, lost, _) = classified(scanned(&[3], &[], 1, u64::MAX));
        assert!(lost.len() <= 100);
    }
}
