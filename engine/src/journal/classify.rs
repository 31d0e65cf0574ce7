//! Classifies a journal's frames after a crash as valid, corrupt or torn. It does no I/O.
//!
//! An incomplete frame is corrupt if a later header shows that it had been durable. Otherwise it
//! was being written at the time of the crash, and neither it nor any later frame was acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::fault::JournalFaultKind;
use super::scan::{FoundFrame, Part, WalkedJournal};
use crate::format::{FIRST_FRAME_POSITION, FrameSequence};
use crate::id::{BLOCK_BYTES, PartitionId, Position};

/// A frame that had been durable and whose table is unreadable, so its partitions are unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LostFrame {
    pub(super) sequence: FrameSequence,
    /// The frame's byte range, estimated from its neighbours if necessary.
    pub(super) positions: Range<Position>,
}

/// The content of a journal that recovery uses.
#[derive(Debug, Default)]
pub(super) struct JudgedJournal {
    /// Each partition's batches, in order.
    pub(super) parts: BTreeMap<PartitionId, Vec<Part>>,
    /// The lost frames, in order.
    pub(super) lost: Vec<LostFrame>,
    pub(super) faults: Vec<(Range<Position>, JournalFaultKind)>,
    pub(super) broken_end: Option<BrokenEnd>,
}

/// A torn tail: the frame after the last valid one was only partly written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct BrokenEnd {
    /// The partitions whose batches are dropped with that frame and later ones, or `None` if they
    /// are unknown.
    partitions: Option<BTreeSet<PartitionId>>,
}

impl BrokenEnd {
    fn of(dropped: impl Iterator<Item = FoundFrame>) -> BrokenEnd {
        let parts: Option<Vec<_>> = dropped.map(|frame| frame.parts).collect();
        let whose = |parts: Vec<_>| parts.into_iter().flatten().map(|(id, _)| id).collect();
        BrokenEnd { partitions: parts.map(whose) }
    }

    pub(super) fn may_concern(&self, partition: PartitionId) -> bool {
        self.partitions.as_ref().is_none_or(|named| named.contains(&partition))
    }
}

/// Accepts frames from the journal's tail up to the first one that is neither intact nor known to
/// have been durable.
pub(super) fn judge(walked: WalkedJournal) -> JudgedJournal {
    let WalkedJournal { mut frames, headless, durable, tail, end, missing, has_header } = walked;
    let mut judged = JudgedJournal::default();
    if !has_header {
        judged.faults.push((Position::ZERO..FIRST_FRAME_POSITION, JournalFaultKind::Header));
    }
    // Whatever a header claims, a journal never has more live frames than blocks.
    let needed_max = end.0 / BLOCK_BYTES as u64;
    let mut sequence = tail.max(FrameSequence(durable.0.saturating_sub(needed_max)));
    let mut next_position = FIRST_FRAME_POSITION;
    loop {
        let is_durable = sequence < durable;
        let Some(frame) = frames.remove(&sequence) else {
            if !is_durable {
                break;
            }
            let behind = frames.get(&FrameSequence(sequence.0 + 1));
            let behind = behind.map_or(end, |frame| frame.positions.start);
            judged.lose(sequence, next_position..behind.max(next_position));
            sequence = FrameSequence(sequence.0 + 1);
            continue;
        };
        next_position = frame.positions.end;
        if !frame.is_whole && !is_durable {
            judged.faults.push((frame.positions.clone(), JournalFaultKind::Torn));
            let behind = frames.split_off(&sequence).into_values();
            judged.broken_end = Some(BrokenEnd::of(behind.chain([frame])));
            break;
        }
        match frame.parts {
            Some(parts) => {
                if !frame.is_whole {
                    judged.faults.push((frame.positions, JournalFaultKind::Frame));
                }
                for (partition, part) in parts {
                    judged.parts.entry(partition).or_default().push(part);
                }
            }
            None => judged.lose(sequence, frame.positions),
        }
        sequence = FrameSequence(sequence.0 + 1);
    }
    for position in headless {
        // The corrupt header belongs either to a frame already counted as lost, or to a torn frame.
        if !judged.lost.iter().any(|lost| lost.positions.contains(&position)) {
            let block = position..position.plus(BLOCK_BYTES as u64);
            judged.faults.push((block, JournalFaultKind::Torn));
            // Its sequence number is unreadable, so it could be the newest frame.
            judged.broken_end = Some(BrokenEnd { partitions: None });
        }
    }
    if let Some(missing) = missing {
        judged.faults.push((missing.clone(), JournalFaultKind::CutShort));
        // The missing range may have held the newest frame.
        judged.lost.push(LostFrame { sequence: FrameSequence(u64::MAX), positions: missing });
    }
    judged
}

impl JudgedJournal {
    fn lose(&mut self, sequence: FrameSequence, positions: Range<Position>) {
        self.faults.push((positions.clone(), JournalFaultKind::Frame));
        self.lost.push(LostFrame { sequence, positions });
    }
}

#[cfg(test)]
mod tests {
    use super::super::scan::PartContent;
    use super::*;
    use crate::id::{Offset, PartitionIndex, StreamId};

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

    fn walked(whole: &[u64], damaged: &[u64], tail: u64, durable: u64) -> WalkedJournal {
        let whole = whole.iter().map(|sequence| frame(*sequence, true));
        let damaged = damaged.iter().map(|sequence| frame(*sequence, false));
        WalkedJournal {
            frames: whole.chain(damaged).collect(),
            headless: Vec::new(),
            durable: FrameSequence(durable),
            tail: FrameSequence(tail),
            end: position(100),
            missing: None,
            has_header: true,
        }
    }

    /// Returns the accepted frames, the lost frames and the kinds of fault.
    fn judged(walked: WalkedJournal) -> (Vec<u64>, Vec<u64>, Vec<JournalFaultKind>) {
        let judged = judge(walked);
        let parts = judged.parts.into_values().flatten().map(|part| part.sequence.0);
        let lost = judged.lost.iter().map(|lost| lost.sequence.0);
        (parts.collect(), lost.collect(), judged.faults.iter().map(|(_, kind)| *kind).collect())
    }

    #[test]
    fn frames_beyond_a_hole_that_was_not_durable_are_left_out() {
        assert_eq!(judged(walked(&[3, 4, 6, 7], &[], 3, 5)), (vec![3, 4], vec![], vec![]));
    }

    #[test]
    fn hole_among_durable_frames_is_damage() {
        let fault = vec![JournalFaultKind::Frame];
        assert_eq!(judged(walked(&[3, 4, 6, 7], &[], 3, 6)), (vec![3, 4, 6, 7], vec![5], fault));
    }

    #[test]
    fn frame_that_is_not_whole_is_damage_only_if_it_had_been_durable() {
        let damage = vec![JournalFaultKind::Frame];
        assert_eq!(judged(walked(&[3, 5], &[4], 3, 5)), (vec![3, 5], vec![4], damage));
        let torn = vec![JournalFaultKind::Torn];
        assert_eq!(judged(walked(&[3, 5], &[4], 3, 4)), (vec![3], vec![], torn));
    }

    #[test]
    fn broken_end_concerns_those_in_its_frame_and_behind_it() {
        let other = PartitionId { index: PartitionIndex(1), ..PARTITION };
        let concerned = |walked| {
            judge(walked).broken_end.map(|end| [PARTITION, other].map(|id| end.may_concern(id)))
        };
        let mut with_table = walked(&[3, 5], &[4], 3, 4);
        with_table.frames.get_mut(&FrameSequence(4)).unwrap().parts = Some(Vec::new());
        let headless = WalkedJournal { headless: vec![position(4)], ..walked(&[3], &[], 3, 3) };

        assert_eq!(concerned(walked(&[3, 5], &[], 3, 4)), None, "one that never landed");
        assert_eq!(concerned(with_table), Some([true, false]));
        assert_eq!(concerned(walked(&[3], &[4], 3, 4)), Some([true, true]));
        assert_eq!(concerned(headless), Some([true, true]));
    }

    #[test]
    fn frames_below_the_tail_do_not_count() {
        assert_eq!(judged(walked(&[2, 3, 4], &[1], 3, 4)), (vec![3, 4], vec![], vec![]));
        assert_eq!(judged(walked(&[], &[], 1, 1)), (vec![], vec![], vec![]));
    }

    #[test]
    fn cut_file_may_have_lost_its_newest_frames() {
        let cut = WalkedJournal {
            missing: Some(position(5)..position(100)),
            ..walked(&[3, 4], &[], 3, 4)
        };
        assert_eq!(judged(cut), (vec![3, 4], vec![u64::MAX], vec![JournalFaultKind::CutShort]));
    }

    #[test]
    fn absurd_claim_of_a_header_ends() {
        let (_, lost, _) = judged(walked(&[3], &[], 1, u64::MAX));
        assert!(lost.len() <= 100);
    }
}
