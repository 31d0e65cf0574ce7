//! L32: offsets beyond 2^31 and 2^32 in one segment, and positions that could exceed 4 GiB.

use bytes::Bytes;
use palisade_engine::{AppendOptions, Offset, Partition, PartitionSettings, Read};
use palisade_tests::rows::{checkpoint_file, convert_to_format_1, only_row};
use palisade_tests::{Neighbours, RealWorld, SimulatedWorld, Workload, World, batch, read_log};

use crate::TARGET;

/// Makes an empty log begin at `start`, as if everything below had been trimmed.
fn begin_at(world: &impl World, start: u64) {
    let mut checkpoint = only_row(world);
    assert!(checkpoint.active.is_none() && checkpoint.closed.is_empty());
    checkpoint.log_start = Offset(start);
    checkpoint.committed = Offset(start);
    checkpoint.next_offset = Offset(start);
    world.overwrite(&convert_to_format_1(world)[0], 0, &checkpoint_file(&checkpoint));
}

fn lookups_are_exact(world: &impl World, start: u64, is_crowded: bool) {
    let engine = world.open();
    drop(world.partition(&engine));
    world.close(engine);
    begin_at(world, start);
    let engine = world.open_as(|config| config.limits.journal_bytes = Neighbours::JOURNAL_BYTES);
    let engine = engine.expect("the engine opens");
    let partition = world.partition(&engine);
    assert_eq!(partition.watermarks().log_end, Offset(start));
    let mut workload = Workload::new(32);
    let mut records = Vec::new();
    let appends = async {
        for round in 0..40 {
            let more: Vec<_> = (0..3).map(|_| workload.record(2_000)).collect();
            let append = partition.append(batch(&more), AppendOptions::default());
            let appended = append.await.expect("no fault occurs");
            assert_eq!(appended.base_offset.0, start + records.len() as u64);
            records.extend(more);
            if round == 20 {
                partition.roll().await.expect("no fault occurs");
            }
        }
    };
    if is_crowded {
        world.run(world.run(Neighbours::start(&engine)).run_alongside(appends))
    } else {
        world.run(appends)
    }

    assert_eq!(engine.metrics().shards[0].journal_frames > 0, is_crowded);
    world.run(assert_exact(&partition, start, &records));
    world.kill(engine);
    // Once after recovery, and once after a clean close.
    for _ in 0..2 {
        let engine = world.open();
        world.run(assert_exact(&world.partition(&engine), start, &records));
        world.close(engine);
    }
}

async fn assert_exact(partition: &Partition, start: u64, records: &[Bytes]) {
    let log = read_log(partition).await.expect("the read succeeds");
    assert_eq!(log.log_start, start);
    assert!(log.records().into_values().eq(records.iter().cloned()));
    for (offset, record) in (start..).zip(records) {
        let answer = partition.read(Read { bytes_max: 1, ..Read::from(Offset(offset)) }).await;
        let answer = answer.expect("the read succeeds");
        let found = answer.batches[0].record_bytes(Offset(offset));
        assert_eq!(found.as_ref(), Some(record), "at {offset}");
    }
}

#[test]
fn l32_lookups_around_powers_of_two_are_exact() {
    for is_crowded in [false, true] {
        for start in [(1 << 31) - 50, (1 << 32) - 50, (1 << 40) + 7, u64::MAX - 1_000] {
            lookups_are_exact(&SimulatedWorld::new(32), start, is_crowded);
        }
        lookups_are_exact(&RealWorld::new(TARGET), (1 << 32) - 50, is_crowded);
    }
}

/// A file never grows large enough for a position to overflow 32 bits.
#[test]
fn l32_segments_are_bounded_to_4_gib() {
    let wanted = PartitionSettings {
        segment_bytes: u64::MAX,
        first_segment_bytes: u64::MAX,
        ..PartitionSettings::default()
    };

    let settings = wanted.bounded();

    assert!(settings.segment_bytes <= 1 << 32);
    assert!(settings.first_segment_bytes <= settings.segment_bytes);
}

/// A batch that would overflow the offset range is refused, and the log is unchanged.
#[test]
fn l32_append_past_the_last_offset_is_refused() {
    let world = SimulatedWorld::new(33);
    let engine = world.open();
    drop(world.partition(&engine));
    world.close(engine);
    begin_at(&world, u64::MAX - 2);
    let engine = world.open();
    let partition = world.partition(&engine);
    let records = vec![Bytes::from_static(b"x"); 5];

    let refused = world.run(partition.append(batch(&records), AppendOptions::default()));

    assert!(refused.is_err(), "{refused:?}");
    assert_eq!(partition.watermarks().log_end, Offset(u64::MAX - 2));
    world.close(engine);
}
