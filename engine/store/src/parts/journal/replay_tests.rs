//! Tests of journal replay, with corruption before, inside and after a partition's records.

use palisade_engine_format::id::{Epoch, PartitionIndex, StreamId};
use palisade_engine_format::{BatchKind, BatchStamp, RecordBatch};

use super::super::classify::LostFrame;
use super::super::scan::Part;
use super::*;

const PARTITION: PartitionId = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };
const HERE: Range<Position> = Position(4096)..Position(8192);

fn batch(base_offset: u64) -> Vec<u8> {
    let mut builder = RecordBatch::builder();
    builder.push(b"one").expect("it fits");
    let built = builder.finish();
    let mut bytes = vec![0; palisade_engine_format::BATCH_HEADER_BYTES];
    bytes.extend_from_slice(built.payload());
    let base_offset = Offset(base_offset);
    let stamp = BatchStamp { base_offset, epoch: Epoch::NONE, ..BatchStamp::default() };
    BatchHeader::write(&mut bytes, BatchKind::Records, 1, built.payload_crc(), &stamp);
    bytes
}

fn whole(sequence: u64, offset: u64) -> Part {
    let content = PartContent::Whole(batch(offset));
    Part { sequence: FrameSequence(sequence), base_offset: Offset(offset), content }
}

fn damaged(sequence: u64, offset: u64, next_offset: Option<u64>) -> Part {
    let next_offset = next_offset.map(Offset);
    let content = PartContent::Damaged { next_offset, positions: HERE };
    Part { sequence: FrameSequence(sequence), base_offset: Offset(offset), content }
}

/// Returns the batches and holes after offset 10 as ranges, and whether the log's end is uncertain.
fn replayed_tail(parts: Vec<Part>, lost: &[u64], from: u64) -> (Vec<(u64, u64, bool)>, bool) {
    tail_after_gap(parts, lost, from, None)
}

fn tail_after_gap(
    parts: Vec<Part>,
    lost: &[u64],
    from: u64,
    gap: Option<DamagedRange>,
) -> (Vec<(u64, u64, bool)>, bool) {
    let lost_frame =
        |sequence: &u64| LostFrame { sequence: FrameSequence(*sequence), positions: HERE };
    let classified = ClassifiedJournal {
        parts: [(PARTITION, parts)].into(),
        lost: lost.iter().map(lost_frame).collect(),
        ..ClassifiedJournal::default()
    };
    let journal = JournalId(7);
    let path = "/d".into();
    let replay = Replay {
        journal,
        path,
        files: Vec::new(),
        bulk_files: BTreeMap::new(),
        needed_ends: Vec::new(),
        classified: Some(classified),
        was_created: true,
    };
    let replayed_tail = replay.tail_of(PARTITION, FrameSequence(from), Offset(10), gap);
    let range = |following: &ReplayItem<'_>| match following {
        ReplayItem::Batch(header, _) => (header.stamp.base_offset.0, header.next_offset().0, true),
        ReplayItem::Lost { offsets, .. } => (offsets.start.0, offsets.end.0, false),
    };
    (replayed_tail.following.iter().map(range).collect(), replayed_tail.doubt.is_some())
}

#[test]
fn batches_already_in_segments_are_not_replayed() {
    let found = replayed_tail(vec![whole(1, 9), whole(2, 10), whole(3, 11)], &[], 1);
    assert_eq!(found, (vec![(10, 11, true), (11, 12, true)], false));
}

#[test]
fn group_after_one_that_never_became_durable_is_dropped() {
    assert_eq!(
        replayed_tail(vec![whole(1, 10), whole(2, 12)], &[], 1),
        (vec![(10, 11, true)], false)
    );
}

#[test]
fn batches_after_lost_records_are_kept() {
    let expected = (vec![(10, 11, true), (11, 13, false), (13, 14, true)], false);
    assert_eq!(replayed_tail(vec![whole(1, 10), whole(3, 13)], &[2], 1), expected);
    assert_eq!(
        replayed_tail(vec![whole(1, 10), damaged(2, 11, None), whole(3, 13)], &[], 1),
        expected
    );
    let known = vec![whole(1, 10), damaged(2, 11, Some(13)), whole(2, 13)];
    assert_eq!(replayed_tail(known, &[], 1), expected);
}

#[test]
fn lost_frame_between_contiguous_parts_loses_no_records() {
    let found = replayed_tail(vec![whole(1, 10), whole(3, 11)], &[2], 1);
    assert_eq!(found, (vec![(10, 11, true), (11, 12, true)], false));
}

#[test]
fn lost_frame_after_the_last_part_makes_the_end_uncertain() {
    assert_eq!(replayed_tail(vec![whole(1, 10)], &[2], 1), (vec![(10, 11, true)], true));
    assert_eq!(replayed_tail(vec![damaged(1, 10, None)], &[], 1), (vec![], true));
    assert_eq!(
        replayed_tail(vec![], &[2], 3),
        (vec![], false),
        "frames below the mark are ignored"
    );
}

#[test]
fn missing_journal_is_a_loss_only_if_it_is_known_to_have_existed() {
    let place = DamagedRange { path: "/d".into(), positions: Position::ZERO..Position::ZERO };
    for (was_created, from, doubt) in
        [(false, 1, None), (false, 2, Some(place.clone())), (true, 1, Some(place))]
    {
        let replay = Replay {
            journal: JournalId(7),
            path: "/d".into(),
            files: Vec::new(),
            bulk_files: BTreeMap::new(),
            needed_ends: Vec::new(),
            classified: None,
            was_created,
        };
        let replayed_tail = replay.tail_of(PARTITION, FrameSequence(from), Offset(10), None);
        assert_eq!(replayed_tail.doubt, doubt, "marker: {was_created}, from {from}");
    }
}

#[test]
fn truncated_segment_leaves_a_hole_before_the_journaled_records() {
    let gap = || Some(DamagedRange { path: "/s".into(), positions: HERE });
    let old = || whole(1, 9);
    let expected = (vec![(10, 13, false), (13, 14, true)], false);
    assert_eq!(tail_after_gap(vec![old(), whole(2, 13)], &[], 1, gap()), expected);
    let expected = (vec![(10, 11, true)], false);
    assert_eq!(
        tail_after_gap(vec![old(), whole(2, 10)], &[], 1, gap()),
        expected,
        "nothing is missing"
    );
    assert_eq!(tail_after_gap(vec![old()], &[], 1, gap()), (vec![], true));
}
