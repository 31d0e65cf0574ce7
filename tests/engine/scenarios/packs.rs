//! Slow partitions keep their records in their shard's packs, and everything works on them as it
//! does on segment files.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::mpsc::channel;
use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{
    AppendOptions, Engine, IoChoice, Offset, Partition, PartitionSettings, Producer,
    RetentionLimits, Verification, WallTime, offline,
};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::slow_partitions::small_journal;
use palisade_tests::{
    Crash, RealWorld, SimulatedWorld, SlowPartitions, World, batch, crash_everywhere, crash_in,
    read_log,
};

use crate::TARGET;

pub(crate) fn files_with(world: &impl World, extension: &str) -> Vec<PathBuf> {
    let has_extension = |path: &PathBuf| path.extension().is_some_and(|it| it == extension);
    world.files().into_iter().filter(has_extension).collect()
}

pub(crate) fn open(world: &impl World) -> Engine {
    world.open_as(small_journal).expect("the engine opens")
}

/// Opens an engine, and appends `rounds` records to each partition.
pub(crate) fn fill(
    world: &impl World,
    slow: &SlowPartitions,
    rounds: u64,
) -> (Engine, Vec<Partition>) {
    let engine = open(world);
    let partitions = world.run(slow.open(&engine));
    world.run(slow.append_rounds(&partitions, rounds));
    (engine, partitions)
}

fn slow_partitions_share_a_few_files(world: &impl World) {
    let slow = SlowPartitions::new(150, 100);

    let (engine, _) = fill(world, &slow, 60);

    world.run(slow.check(&engine));
    let metrics = engine.metrics().shards[0];
    assert!(metrics.rewritten_bytes > 0 && metrics.packs < metrics.flushes, "{metrics:?}");
    world.close(engine);
    assert_eq!(files_with(world, "segment"), Vec::<PathBuf>::new());
    assert!(world.files().len() < 40, "{:?}", world.files());
    let engine = open(world);
    assert!(engine.report().partitions.iter().all(|opened| opened.recovery.is_none()));
    world.run(slow.check(&engine));
}

#[test]
fn slow_partitions_have_no_files_of_their_own() {
    slow_partitions_share_a_few_files(&SimulatedWorld::new(1));
    slow_partitions_share_a_few_files(&RealWorld::new(TARGET));
    slow_partitions_share_a_few_files(&RealWorld::with_io(TARGET, IoChoice::Blocking));
}

#[test]
fn a_thousand_partitions_with_one_byte_take_little_space_and_few_descriptors() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(1000, 1);
    world.storage().set_open_files_max(16);

    let (engine, _) = fill(&world, &slow, 1);
    world.close(engine);

    let space = world.storage().space();
    assert!(space.total_bytes - space.available_bytes < 4 << 20, "{space:?}");
    world.run(slow.check(&open(&world)));
}

pub(crate) fn crash_in_flush_or_merge(
    world: &SimulatedWorld,
    operation: u64,
    crash: Crash,
) -> bool {
    let slow = SlowPartitions::new(4, 9_000);
    let (engine, partitions) = fill(world, &slow, 11);
    assert_eq!(engine.metrics().shards[0].rewritten_bytes, 0);
    crash_in(world, operation);

    let has_crashed = world.run_to_crash(async {
        while engine.metrics().shards[0].rewritten_bytes == 0 {
            slow.append_rounds(&partitions, 1).await;
        }
        slow.append_rounds(&partitions, 2).await;
    });

    world.crash(crash);
    world.run(slow.check(&open(world)));
    has_crashed
}

#[test]
fn crash_at_any_step_of_a_flush_or_merge_loses_nothing() {
    crash_everywhere(crash_in_flush_or_merge);
}

#[test]
fn crash_at_any_step_of_recovery_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let slow = SlowPartitions::new(5, 3_000);
        let _first = fill(world, &slow, 12);
        world.crash(crash);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async { slow.check(&world.run_open().await).await });

        world.crash(crash);
        let (engine, _) = fill(world, &slow, 2);
        world.run(slow.check(&engine));
        has_crashed
    });
}

#[test]
fn truncated_records_never_return() {
    crash_everywhere(|world, operation, crash| {
        let slow = SlowPartitions::new(3, 2_000);
        let (_engine, partitions) = fill(world, &slow, 20);
        let first = &partitions[0];
        let is_truncated = std::cell::Cell::new(false);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async {
            first.truncate(Offset(3)).await.expect("the truncation succeeds");
            is_truncated.set(true);
            first.append(batch(&["new".into()]), AppendOptions::default()).await.expect("appended");
            first.roll().await.expect("the roll succeeds");
        });

        world.crash(crash);
        let engine = open(world);
        let log = world.run(read_log(&world.partition(&engine))).expect("it is readable").whole();
        let old = |end| (0..end).map(|offset| slow.record(0, offset)).collect::<Vec<_>>();
        let is_new = log == old(3) || log == [old(3), vec!["new".into()]].concat();
        assert!(is_new || (log == old(20) && !is_truncated.get()), "{} records", log.len());
        has_crashed
    });
}

#[test]
fn retry_is_recognised_after_a_crash_when_only_a_pack_has_its_batch() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(4, 3_000);
    let (engine, partitions) = fill(&world, &slow, 1);
    let producer = Producer { id: 7, epoch: 0, sequence: 0 };
    let send = |partition: &Partition| {
        let options = AppendOptions { producer, ..AppendOptions::default() };
        world.run(partition.append(batch(&["once".into()]), options)).expect("it is accepted")
    };
    let first = send(&partitions[0]);
    world.run(slow.append_rounds(&partitions[1..], 25));
    assert!(engine.metrics().shards[0].flushes > 2, "the journal has wrapped around");

    world.crash(Crash::LoseUnsynced);

    assert_eq!(send(&world.partition(&open(&world))), first);
}

#[test]
fn records_are_found_by_time_across_packs_and_the_journal() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(20, 500);
    let (_engine, partitions) = fill(&world, &slow, 150);
    let partition = &partitions[7];
    let log = world.run(read_log(partition)).expect("it is readable");

    for batch in &log.batches {
        let time = batch.append_time();
        assert_eq!(world.run(partition.offset_at(time)).unwrap(), batch.base_offset());
        let after = world.run(partition.offset_at(WallTime(time.0 + 1))).unwrap();
        assert_eq!(after, batch.next_offset());
    }
}

#[test]
fn retention_by_size_and_age_deletes_packed_records() {
    let world = SimulatedWorld::new(5);
    let slow = SlowPartitions::new(2, 4_000);
    let (engine, partitions) = fill(&world, &slow, 200);
    let limit = |partition: &Partition, retention| {
        let settings = PartitionSettings { retention, ..engine.config().settings };
        world.run(partition.alter(settings)).expect("the settings change");
    };

    limit(&partitions[0], RetentionLimits { bytes_max: Some(100 << 10), age_max: None });
    limit(
        &partitions[1],
        RetentionLimits { bytes_max: None, age_max: Some(Duration::from_secs(5)) },
    );
    world.runtime().run_for(Duration::from_secs(40));

    let starts: Vec<_> = partitions.iter().map(|it| it.watermarks().log_start.0).collect();
    assert!((100..=175).contains(&starts[0]) && starts[1] == 200, "{starts:?}");
    let live_bytes = (200 - starts[0]) * 4_100;
    assert!(
        engine.metrics().shards[0].pack_bytes <= 2 * live_bytes,
        "{:?}",
        engine.metrics().shards
    );
}

#[test]
fn large_batch_moves_its_partition_to_a_file_whatever_step_crashes() {
    crash_everywhere(|world, operation, crash| {
        let slow = SlowPartitions::new(2, 500);
        let (engine, partitions) = fill(world, &slow, 3);
        let large = bytes::Bytes::from(vec![7; 40_000]);
        let is_appended = std::cell::Cell::new(false);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async {
            let append =
                partitions[0].append(batch(std::slice::from_ref(&large)), Default::default());
            append.await.expect("the append succeeds");
            is_appended.set(true);
            assert_eq!(engine.metrics().shards[0].promotions, 1);
        });

        world.crash(crash);
        let engine = open(world);
        let log = world.run(read_log(&world.partition(&engine))).expect("it is readable").whole();
        assert_eq!(log[..3], [0, 1, 2].map(|offset| slow.record(0, offset)));
        assert!(log[3..] == [large] || (log.len() == 3 && !is_appended.get()));
        has_crashed
    });
}

#[test]
fn hot_partition_gets_a_file_and_gives_it_up_when_it_is_idle() {
    let world = SimulatedWorld::new(6);
    let slow = SlowPartitions::new(3, 8_000);
    let engine = world.open_as(|config| config.limits.journal_bytes = 1 << 20).unwrap();
    let partitions = world.run(slow.open(&engine));
    world.run(slow.append_rounds(&partitions, 1));
    let open_files = world.storage().open_files();

    world.run(slow.append_rounds(&partitions[..1], 150));

    assert_eq!(engine.metrics().shards[0].promotions, 1);
    assert!(engine.metrics().shards[0].groups > 0);
    world.runtime().run_for(Duration::from_secs(61));
    assert_eq!(world.storage().open_files(), open_files);
    assert_eq!(engine.metrics().shards[0].next_segment_bytes, 0);
    let groups = engine.metrics().shards[0].groups;
    world.run(slow.append_rounds(&partitions, 2));
    assert_eq!(engine.metrics().shards[0].groups, groups, "it is packed again");
    world.crash(Crash::Mixed);
    world.run(slow.check(&open(&world)));
}

#[test]
fn packed_partitions_move_to_files_when_the_journal_is_switched_off() {
    let world = SimulatedWorld::new(7);
    let slow = SlowPartitions::new(5, 300);
    let (engine, _) = fill(&world, &slow, 4);
    world.kill(engine);

    let engine = world.open_as(|config| config.limits.journal_bytes = 0).unwrap();
    world.run(async { slow.append_rounds(&slow.open(&engine).await, 4).await });

    let mut with_files = files_with(&world, "segment");
    with_files.dedup_by_key(|path| path.parent().map(ToOwned::to_owned));
    assert_eq!(with_files.len(), 5);
    world.kill(engine);
    world.run(slow.check(&open(&world)));
}

#[test]
fn failed_pack_write_stops_its_partitions_and_a_reopen_recovers_them() {
    let world = SimulatedWorld::new(8);
    let slow = SlowPartitions::new(3, 2_000);
    let (engine, partitions) = fill(&world, &slow, 15);
    world.storage().inject(Fault::new(DiskOperation::Write, FaultKind::Io).with_extension("pack"));

    let rolled = world.run(partitions[0].roll());

    assert!(rolled.is_err() && partitions.iter().all(|it| it.stopped().is_some()), "{rolled:?}");
    world.run(slow.check(&engine));
    let reopen =
        |old: &Partition| world.run(engine.reopen_partition(old.id())).expect("it reopens");
    let reopened: Vec<_> = partitions.iter().map(reopen).collect();
    world.run(slow.append_rounds(&reopened, 3));
    world.run(slow.check(&engine));
    world.crash(Crash::Mixed);
    world.run(slow.check(&open(&world)));
}

#[test]
fn closed_packed_segment_can_be_mapped() {
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(2, 300);
    let (engine, partitions) = fill(&world, &slow, 10);
    assert!(world.run(partitions[0].map_closed(Offset(0), Verification::Full)).unwrap().is_none());
    world.run(partitions[0].roll()).expect("the roll succeeds");

    let mapped = world
        .run(partitions[0].map_closed(Offset(4), Verification::Full))
        .unwrap()
        .expect("it is closed");

    assert_eq!(mapped.offsets(), Offset(0)..Offset(10));
    world.run(slow.check(&engine));
}

#[test]
fn offline_tools_read_packs_and_the_journal() {
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(6, 1_000);
    let engine = world.open_as(|config| config.limits.journal_bytes = 1 << 20).unwrap();
    let partitions = world.run(slow.open(&engine));
    world.run(slow.append_rounds(&partitions, 10));
    world.run(partitions[0].roll()).expect("the roll flushes all partitions");
    world.run(slow.append_rounds(&partitions, 5));
    world.kill(engine);

    for _ in ["killed", "closed"] {
        let report = offline::verify(&world.directory(), None).expect("the scan ends");
        assert!(!report.has_damage(), "{report:?}");
        assert_eq!(report.partitions.iter().map(|it| it.records).sum::<u64>(), 6 * 15);
        let (sender, records) = channel();
        let visit = move |batch: &palisade_engine::StoredBatch| {
            batch.iter().for_each(|(_, record)| sender.send(record.to_vec()).unwrap());
            ControlFlow::Continue(())
        };
        offline::read(&world.directory(), &SlowPartitions::name(3), Some(Offset(2)), visit)
            .unwrap();
        assert!(records.iter().eq((2..15).map(|offset| slow.record(3, offset))));
        world.close(open(&world));
    }
}

#[test]
fn packs_of_many_short_runs_are_merged() {
    let world = SimulatedWorld::new(11);
    let slow = SlowPartitions::new(2, 10);

    for _ in 0..40 {
        world.close(fill(&world, &slow, 1).0);
    }

    assert!(files_with(&world, "pack").len() < 10, "{:?}", files_with(&world, "pack"));
    world.run(slow.check(&open(&world)));
}
