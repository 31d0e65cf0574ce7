//! Compaction by key in a standalone engine.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine::compaction::{Compaction, CompactionError};
use palisade_engine::error::{AppendError, ChangeError, ReadError};
use palisade_engine::{
    AppendOptions, Engine, Offset, Partition, Record, RecordBatch, Setting, offline,
};
use palisade_tests::keyed_log::{Triples, Write, compacted};
use palisade_tests::{
    KeyedLog, RealWorld, SimulatedWorld, World, crash_everywhere, crash_in, segment_files,
};

use crate::TARGET;
use crate::packs::files_with;

const NO_DELAY: Duration = Duration::ZERO;
/// For this long after a boot, an engine counts the time from its newest record.
const CLOCK_TRUSTED_AFTER: Duration = Duration::from_hours(1);

fn open(world: &impl World, is_packed: bool, setting: Setting) -> (Engine, Partition) {
    let engine = world.open_as(|config| {
        config.limits.journal_bytes = 1 << 20;
        if is_packed {
            config.rules = config.rules.packing_few_partitions();
        }
    });
    let engine = engine.expect("the engine opens");
    let partition = world.partition(&engine);
    world.run(partition.set(setting)).expect("the settings are stored");
    (engine, partition)
}

/// Writes ten keys four times, and deletes the first. The offsets 31 to 39 are live.
fn overwrites() -> impl Iterator<Item = Write> {
    (0..40).map(|at| (at % 10, at + 1)).chain([(0, 0)])
}

#[test]
fn pass_leaves_the_latest_records_in_one_segment_on_a_real_disk() {
    for is_packed in [false, true] {
        let world = RealWorld::new(TARGET);
        let log = KeyedLog::new(1000);
        let (engine, partition) = open(&world, is_packed, compacted(NO_DELAY));
        world.run(log.append(&partition, overwrites()));

        assert_eq!(world.run(partition.compact()).unwrap(), Offset(41));

        assert_eq!(world.run(log.check(&partition)).unwrap(), Vec::from_iter(31..40));
        for from in 0..40 {
            let first = world.run(partition.records(Offset(from)).next()).unwrap().unwrap();
            assert_eq!(first.offset().0, from.max(31));
        }
        assert_eq!(segment_files(&world).len(), usize::from(!is_packed));
        world.run(log.append(&partition, [(1, 1)]));
        world.close(engine);
        let report = offline::verify(&world.directory(), None).unwrap();
        assert!(!report.has_damage(), "{report:?}");
    }
}

#[test]
fn bounded_stream_ends_although_a_pass_has_removed_the_last_record() {
    let world = RealWorld::new(TARGET);
    let (engine, partition) = open(&world, false, compacted(NO_DELAY));
    world.run(KeyedLog::new(10).append(&partition, overwrites()));
    world.run(partition.compact()).unwrap();

    for (end, expected) in [(41, 31..40), (35, 31..35), (20, 0..0)] {
        let mut records = partition.reader(Offset(0)).tailing().until(Offset(end)).into_records();
        let mut offsets = Vec::new();
        while let Some(record) = world.run(records.next()) {
            offsets.push(record.unwrap().offset().0);
            assert_eq!(records.next_offset().0, offsets[offsets.len() - 1] + 1);
        }
        assert_eq!((offsets, records.next_offset()), (Vec::from_iter(expected), Offset(end)));
    }
    world.close(engine);
}

#[test]
fn reader_learns_that_it_has_missed_a_tombstone_unless_it_began_after_the_pass() {
    let world = RealWorld::new(TARGET);
    let log = KeyedLog::new(10);
    let (engine, partition) = open(&world, false, compacted(NO_DELAY));
    let table_reader = || partition.reader(Offset(0)).checking_tombstones();
    world.run(log.append(&partition, [(0, 1)]));
    let mut slow = table_reader().tailing();
    world.run(slow.next()).unwrap().unwrap();
    world.run(log.append(&partition, [(0, 0), (1, 1)]));
    world.run(partition.compact()).unwrap();

    // The reader may have prefetched the tombstone, but one that resumes here has not.
    let mut resumed = partition.reader(slow.next_offset()).checking_tombstones();
    let missed = world.run(resumed.next()).unwrap();

    assert!(matches!(missed, Err(ReadError::TombstonesPurged { from: Offset(1), .. })));
    let first = world.run(table_reader().into_records().next()).unwrap().unwrap();
    assert_eq!(first.offset(), Offset(2));
    world.close(engine);
}

#[test]
fn crash_at_any_operation_of_a_pass_keeps_the_map() {
    for is_packed in [false, true] {
        crash_everywhere(|world, operation, crash| {
            let log = KeyedLog::new(1000);
            let (_engine, partition) = open(world, is_packed, compacted(NO_DELAY));
            world.run(log.append(&partition, overwrites()));

            crash_in(world, operation);
            let has_crashed = world.run_to_crash(async { _ = partition.compact().await.unwrap() });
            world.crash(crash);

            let engine = world.open();
            let partition = world.partition(&engine);
            world.run(log.check(&partition)).unwrap();
            world.run(partition.compact()).unwrap();
            assert_eq!(world.run(log.check(&partition)).unwrap(), Vec::from_iter(31..40));
            has_crashed
        });
    }
}

#[test]
fn background_passes_keep_the_lags_and_the_tombstone_delay_across_a_restart() {
    let world = SimulatedWorld::new(1);
    let log = KeyedLog::new(1000);
    let mut settings = Compaction::default();
    [settings.lag_min, settings.tombstone_delay] = [50, 100].map(Duration::from_secs);
    settings.lag_max = Some(Duration::from_secs(20));
    world.runtime().run_for(CLOCK_TRUSTED_AFTER);
    let (engine, partition) = open(&world, true, Setting::Compaction(Some(settings)));
    world.run(log.append(&partition, overwrites()));
    let records_after = |seconds, partition: &Partition| {
        world.runtime().run_for(Duration::from_secs(seconds));
        world.run(log.check(partition)).unwrap().len()
    };

    assert_eq!([45, 25, 70].map(|it| records_after(it, &partition)), [41, 10, 10]);
    world.kill(engine);
    let engine = world.open();
    assert_eq!(records_after(45, &world.partition(&engine)), 9);
    assert!(
        engine.metrics().shards[0].pack_bytes < 12_000 && files_with(&world, "segment").is_empty()
    );
}

#[test]
fn tombstone_delay_does_not_start_on_a_clock_that_is_held_back() {
    let world = SimulatedWorld::new(1);
    let log = KeyedLog::new(10);
    let (engine, partition) = open(&world, false, compacted(CLOCK_TRUSTED_AFTER / 2));
    world.run(log.append(&partition, [(1, 1), (1, 0)]));
    world.kill(engine);
    world.runtime().run_for(CLOCK_TRUSTED_AFTER - Duration::from_secs(30));
    let engine = world.open();
    let partition = world.partition(&engine);

    world.run(partition.compact()).unwrap();
    world.runtime().run_for(Duration::from_secs(60));

    assert_eq!(world.run(log.check(&partition)).unwrap(), [1]);
}

#[test]
fn more_keys_than_the_map_holds_take_several_passes() {
    let world = SimulatedWorld::new(1);
    let (_engine, partition) = open(&world, false, compacted(NO_DELAY));
    for first in (0..140u32).chain([0, 139]).map(|batch| batch * 10_000) {
        let mut batch = RecordBatch::builder();
        for key in first..first + 10_000 {
            batch.push_record(&Record::new(b"").with_key(&key.to_le_bytes())).unwrap();
        }
        world.run(partition.append(batch.finish(), AppendOptions::default())).unwrap();
    }

    assert_eq!(world.run(partition.compact()).unwrap(), Offset(1_420_000));

    let first =
        |from| world.run(partition.records(Offset(from)).next()).unwrap().unwrap().offset().0;
    assert_eq!([0, 1_389_999, 1_390_000].map(first), [10_000, 1_389_999, 1_400_000]);
}

#[test]
fn record_without_a_key_and_truncation_below_a_pass_are_refused() {
    let world = SimulatedWorld::new(1);
    let log = KeyedLog::new(10);
    let (_engine, partition) = open(&world, false, Setting::Compaction(None));
    let mut mixed = RecordBatch::builder();
    mixed.push(b"no key").unwrap();
    mixed.push_record(&Record::new(b"old").with_key(&[1])).unwrap();
    let mixed = mixed.finish();
    let append = |batch| world.run(partition.append(batch, AppendOptions::default()));
    append(mixed.clone()).unwrap();
    assert!(matches!(world.run(partition.compact()), Err(CompactionError::NotEnabled)));

    world.run(partition.set(compacted(NO_DELAY))).unwrap();
    append(log.batch(&[(1, 1)])).unwrap();
    world.run(partition.compact()).unwrap();

    let received = RecordBatch::from_encoded(
        mixed.encoding(),
        mixed.shared_payload().clone(),
        2,
        mixed.payload_crc(),
    );
    for batch in [mixed, received.unwrap(), RecordBatch::single(b"plain").unwrap()] {
        assert!(matches!(append(batch), Err(AppendError::MissingKey)));
    }
    let truncated = world.run(partition.truncate(Offset(2)));
    assert!(
        matches!(truncated, Err(ChangeError::Compacted { horizon: Offset(3) })),
        "{truncated:?}"
    );
    let mut records = partition.records(Offset(0));
    assert_eq!([(); 2].map(|()| world.run(records.next()).unwrap().unwrap().offset().0), [0, 2]);
}

#[test]
fn unreadable_batch_stops_the_pass_until_it_is_trimmed() {
    let world = SimulatedWorld::new(1);
    let (engine, partition) = open(&world, false, compacted(NO_DELAY));
    // The first is cut short, and the second claims the offset of the next batch.
    for payload in [&[0, 1][..], &[1, 1, 1], &[0, 1, 1]] {
        let batch = RecordBatch::opaque(payload.into(), 1).unwrap();
        world.run(partition.append(batch, AppendOptions::default())).unwrap();
    }
    assert!(matches!(world.run(partition.compact()), Err(CompactionError::NoOpaqueFormat { .. })));
    engine.set_opaque_format(Arc::new(Triples));

    for bad in 0..2 {
        world.run(partition.compact()).unwrap_err();
        let error = world.run(partition.compaction()).unwrap().error;
        assert!(
            matches!(error, Some(CompactionError::Undecodable { offset, .. }) if offset.0 == bad)
        );
        world.run(partition.trim(Offset(bad + 1))).unwrap();
    }

    assert_eq!(world.run(partition.compact()).unwrap(), Offset(3));
    assert!(world.run(partition.compaction()).unwrap().error.is_none());
}

#[test]
fn full_disk_stops_the_pass_and_a_later_one_continues_by_itself() {
    let world = SimulatedWorld::new(1);
    let log = KeyedLog::new(1000);
    let (_engine, partition) = open(&world, false, compacted(NO_DELAY));
    world.run(log.append(&partition, overwrites()));
    world.run(partition.roll()).unwrap();
    world.runtime().run_for(Duration::from_secs(1));
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + (8 << 10));

    let stopped = world.run(partition.compact());

    assert!(
        matches!(stopped, Err(CompactionError::Change(ChangeError::DiskFull { .. }))),
        "{stopped:?}"
    );
    assert_eq!(world.run(log.check(&partition)).unwrap().len(), 41);
    world.storage().set_capacity_bytes(space.total_bytes);
    world.runtime().run_for(Duration::from_secs(80));
    assert_eq!(world.run(log.check(&partition)).unwrap().len(), 9);
}
