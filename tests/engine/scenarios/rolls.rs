//! L10, L31: rolls with writes in flight, and a thousand rolls in a row.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::error::{AppendError, OpenError, ReadError};
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{AppendOptions, Engine, Offset, Read};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{
    ReadLog, RealWorld, SegmentFile, SimulatedWorld, Workload, World, batch, crash_everywhere,
    crash_in, read_log, segment_files,
};

use crate::TARGET;
use crate::append_tracker::AppendTracker;

/// Checks that the segment files have no gap or overlap.
fn assert_files_follow(world: &impl World) {
    let mut expected = 0;
    for segment in segment_files(world) {
        assert_eq!(segment.offsets().start, expected, "{}", segment.path.display());
        for group in &segment.groups {
            assert_eq!(group.offsets.start, expected);
            expected = group.offsets.end;
        }
    }
}

/// Appends bursts that fill the segment while earlier groups are in flight, and requests a roll
/// during each.
async fn bursts(tracker: &mut AppendTracker, engine: &Engine) {
    let partition = engine.open_partition(&name("s/0")).await.expect("no fault occurs");
    let mut workload = Workload::new(10);
    for _ in 0..3 {
        let mut burst: Vec<_> = (0..5).map(|_| vec![workload.record(30_000)]).collect();
        burst.extend((0..3).map(|_| vec![workload.record(70_000)]));
        // The first poll submits all appends, so the roll finds them in flight.
        let appended = tracker.append_at_once(&partition, burst);
        let (appended, rolled) = join(appended, partition.roll()).await;
        appended.expect("no fault occurs");
        rolled.expect("no fault occurs");
    }
}

#[test]
fn l10_writes_on_either_side_of_a_roll_land_in_the_right_files() {
    let world = SimulatedWorld::new(10);
    let engine = world.open();
    let slow = FaultKind::Delay(Duration::from_millis(20));
    for spared in [3, 9, 14, 20, 30] {
        let write = Fault::new(DiskOperation::Write, slow);
        world.storage().inject(write.with_extension("segment").after(spared));
    }
    let mut tracker = AppendTracker::default();
    world.run(bursts(&mut tracker, &engine));
    tracker.check(&world.run(read_log(&world.partition(&engine))).expect("the read succeeds"));
    world.kill(engine);
    assert_files_follow(&world);
    let engine = world.open();
    tracker.check(&world.run(read_log(&world.partition(&engine))).expect("the read succeeds"));
    world.close(engine);

    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let mut tracker = AppendTracker::default();
    world.run(bursts(&mut tracker, &engine));
    world.kill(engine);
    assert_files_follow(&world);
    let engine = world.open();
    tracker.check(&world.run(read_log(&world.partition(&engine))).expect("the read succeeds"));
    world.close(engine);
}

/// The last group of the old segment is delayed until the new segment has its first.
#[test]
fn l10_group_of_the_old_segment_lands_after_the_first_of_the_new_one() {
    let world = SimulatedWorld::new(110);
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut workload = Workload::new(110);
    let mut append =
        |bytes| partition.append(batch(&[workload.record(bytes)]), AppendOptions::default());
    world.run(append(30_000)).expect("no fault occurs");
    // Let the next segment be preallocated.
    world.runtime().run_for(Duration::from_secs(1));
    let slow = FaultKind::Delay(Duration::from_secs(1));
    world.storage().inject(Fault::new(DiskOperation::Write, slow).with_extension("segment"));

    let old = append(20_000);
    world.runtime().run_for(Duration::from_millis(10));
    let new = append(70_000);
    world.runtime().run_for(Duration::from_millis(100));

    let ranges: Vec<_> = segment_files(&world).iter().map(SegmentFile::offsets).collect();
    assert_eq!(ranges, [0..1, 2..3], "the old segment's last group is still in flight");
    for (append, offset) in [(old, 1), (new, 2)] {
        assert_eq!(world.run(append).expect("no fault occurs").base_offset, Offset(offset));
    }
    assert_files_follow(&world);
    drop(partition);
    world.close(engine);
}

#[test]
fn l10_crash_at_every_operation_around_a_roll_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let engine = world.open();
        let mut tracker = AppendTracker::default();
        crash_in(world, operation);
        if !world.run_to_crash(bursts(&mut tracker, &engine)) {
            return false;
        }
        world.crash(crash);
        drop(engine);
        let engine = world.open();
        let log = match engine.find(&name("s/0")) {
            Some(partition) => world.run(read_log(&partition)).expect("the read succeeds"),
            None => ReadLog::default(),
        };
        tracker.check(&log);
        true
    });
}

fn roll_often(world: &SimulatedWorld, rolls: u64) {
    let engine = world.open_as(|config| {
        config.settings.first_segment_bytes = 64 << 10;
        config.settings.segment_bytes = 64 << 10;
    });
    let engine = engine.expect("the engine opens");
    let partition = world.partition(&engine);
    let mut workload = Workload::new(31);
    let mut tracker = AppendTracker::default();
    world.run(async {
        for _ in 0..rolls {
            let records = vec![workload.record(100)];
            tracker.append_at_once(&partition, vec![records]).await.expect("no fault occurs");
            partition.roll().await.expect("no fault occurs");
        }
    });

    let log = world.run(read_log(&partition)).expect("the read succeeds");
    tracker.check(&log);
    drop(log);
    let open_files = world.storage().open_files();
    assert!(open_files <= 12, "{open_files} files are open");
    let metrics = engine.metrics().shards[0];
    assert!(metrics.tail_bytes <= engine.config().limits.tail_bytes_max as u64);
    let trimmed = world.run(partition.trim(Offset(rolls)));
    assert_eq!(trimmed.expect("the trim succeeds").0, rolls);
    assert!(segment_files(world).len() <= 1);
    world.close(engine);
}

#[test]
fn l31_a_thousand_rolls_leave_open_files_bounded() {
    roll_often(&SimulatedWorld::new(31), 1_000);
}

/// A read that gets no file descriptor returns `Busy`, and the partition does not stop.
#[test]
fn read_without_a_file_descriptor_returns_busy() {
    let world = SimulatedWorld::new(49);
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut tracker = AppendTracker::default();
    world.run(async {
        tracker.append(&partition, &mut Workload::new(49), 3).await;
        partition.roll().await.expect("no fault occurs");
    });
    drop(partition);
    world.close(engine);
    let engine = world.open();
    let partition = world.partition(&engine);
    let full = Fault::new(DiskOperation::Open, FaultKind::OpenFiles).for_ever();
    world.storage().inject(full.with_extension("segment"));

    let refused = world.run(partition.try_read(Read::from(Offset(0))));

    assert!(matches!(refused, Err(ReadError::Busy { .. })), "{refused:?}");
    world.storage().clear_faults();
    tracker.check(&world.run(read_log(&partition)).expect("the read succeeds"));
    drop(partition);
    world.close(engine);
}

/// The table is open already, so a close needs no new descriptor.
#[test]
fn close_without_file_descriptors_completes_and_loses_nothing() {
    let world = SimulatedWorld::new(50);
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut tracker = AppendTracker::default();
    world.run(tracker.append(&partition, &mut Workload::new(50), 20));
    drop(partition);
    world.storage().inject(Fault::new(DiskOperation::Open, FaultKind::OpenFiles).for_ever());

    let report = world.run(engine.close()).expect("it completes");

    assert_eq!(report.unclean, []);
    drop(engine);
    world.storage().clear_faults();
    let engine = world.open();
    tracker.check(&world.run(read_log(&world.partition(&engine))).expect("the read succeeds"));
    world.close(engine);
}

/// Other parts of the process hold every descriptor. The open reports that, and the next open finds
/// all data.
#[test]
fn open_without_file_descriptors_times_out() {
    for is_killed in [false, true] {
        let world = SimulatedWorld::new(53);
        let engine = world.open();
        let partition = world.partition(&engine);
        let mut tracker = AppendTracker::default();
        world.run(tracker.append(&partition, &mut Workload::new(53), 20));
        drop(partition);
        if is_killed {
            world.kill(engine);
        } else {
            world.close(engine);
        }
        let full = Fault::new(DiskOperation::Open, FaultKind::OpenFiles).for_ever();
        // Only recovery opens a segment.
        world.storage().inject(full.under(if is_killed {
            "/data/streams"
        } else {
            "/data/shared"
        }));

        let refused = world.open_as(|_| {}).expect_err("no file can be opened");

        assert!(matches!(refused, OpenError::TooFewFiles { .. }), "{refused}");
        world.storage().clear_faults();
        let engine = world.open();
        tracker.check(&world.run(read_log(&world.partition(&engine))).expect("the read succeeds"));
        world.close(engine);
    }
}

/// At the limit of open files, a roll is delayed, but the partition does not stop.
#[test]
fn next_segment_is_opened_once_a_file_descriptor_is_free() {
    for spared in 0..6 {
        let world = SimulatedWorld::new(40 + spared);
        let engine = world.open();
        let partition = world.partition(&engine);
        world
            .run(partition.append(batch(&["first".into()]), AppendOptions::default()))
            .expect("ok");
        let full = Fault::new(DiskOperation::Open, FaultKind::OpenFiles).after(spared);
        world.storage().inject(full.with_extension("segment"));
        let mut workload = Workload::new(40);

        for _ in 0..40 {
            let records = [workload.record(20_000)];
            let append = partition.append(batch(&records), AppendOptions::default());
            world.run(append).expect("it is only delayed");
        }

        assert!(partition.stopped().is_none());
        let log = world.run(read_log(&partition)).expect("the read succeeds");
        assert_eq!(log.whole().len(), 41);
        drop(partition);
        world.close(engine);
    }
}

/// Partitions that roll together need two files each. With only a few spare descriptors, some
/// partitions wait for others, and readers of closed segments release theirs. No partition stops.
#[test]
fn partitions_that_roll_together_need_few_spare_file_descriptors() {
    let world = SimulatedWorld::new(47);
    world.storage().set_open_files_max(ROLLING_TOGETHER + 8);
    roll_together(&world);
}

/// Full groups that wait for a roll must leave enough memory to close a segment.
#[test]
fn partitions_that_roll_together_make_progress_with_a_small_arena() {
    roll_together(&SimulatedWorld::new(48));
}

const ROLLING_TOGETHER: usize = 24;

fn roll_together(world: &SimulatedWorld) {
    let opened = world.open_as(|config| config.limits.open_segments_max = 2);
    let engine = opened.expect("the engine opens");
    let partitions: Vec<_> = (0..ROLLING_TOGETHER)
        .map(|index| {
            let name = format!("rolling/{index}").parse().expect("tests use valid names");
            world.run(engine.open_partition(&name)).expect("the partition opens")
        })
        .collect();
    let mut workload = Workload::new(47);
    let mut expected = vec![Vec::new(); partitions.len()];

    for _ in 0..40 {
        let records: Vec<_> = partitions.iter().map(|_| [workload.record(20_000)]).collect();
        let appends: Vec<_> = partitions
            .iter()
            .zip(&records)
            .map(|(partition, records)| partition.append(batch(records), AppendOptions::default()))
            .collect();
        for (append, (records, expected)) in
            appends.into_iter().zip(records.into_iter().zip(&mut expected))
        {
            world.run(append).expect("it is only delayed");
            expected.extend(records);
        }
    }

    for (partition, expected) in partitions.iter().zip(&expected) {
        assert!(partition.stopped().is_none());
        let log = world.run(read_log(partition)).expect("the read succeeds");
        assert!(log.whole() == *expected);
    }
    drop(partitions);
    world.close(engine);
}

/// A refused append leaves an empty segment at the log end, and the next truncation goes below it.
#[test]
fn truncation_below_an_empty_segment_removes_it() {
    for delay_us in (0..600).step_by(30) {
        let world = SimulatedWorld::new(51);
        let engine = world.open();
        let partition = world.partition(&engine);
        let append = |expected_offset| {
            let options = AppendOptions { expected_offset, ..AppendOptions::default() };
            partition.append(batch(&["record".into()]), options)
        };
        for _ in 0..3 {
            world.run(append(None)).expect("no fault occurs");
        }
        world.run(partition.truncate(Offset(2))).expect("truncation succeeds");
        let refused = world.run(append(Some(Offset(9))));
        assert!(matches!(refused, Err(AppendError::OffsetMismatch { .. })), "{refused:?}");

        let late = async {
            world.runtime().sleep(Duration::from_micros(delay_us)).await;
            append(None).await
        };
        let (cut, appended) = world.run(join(partition.truncate(Offset(1)), late));

        assert_eq!(cut.expect("truncation succeeds"), Offset(1));
        // An append admitted before the truncation began was truncated too.
        let appended = appended.expect("it is only delayed").base_offset;
        let end = if appended == Offset(1) { 2 } else { 1 };
        assert_eq!(partition.watermarks().log_end, Offset(end), "after {delay_us} us");
        assert_eq!(world.run(append(None)).expect("appends continue").base_offset, Offset(end));
        drop(partition);
        world.close(engine);
    }
}

/// The trim's checkpoint may still list the full segment as active while that segment is closed.
#[test]
fn crash_around_a_trim_that_follows_a_roll_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let engine = world.open();
        let partition = world.partition(&engine);
        let mut workload = Workload::new(operation);
        let acknowledged = std::cell::Cell::new(0);
        crash_in(world, operation);
        let crashed = world.run_to_crash(async {
            for _ in 0..24 {
                let records = [workload.record(30_000)];
                let append = partition.append(batch(&records), AppendOptions::default());
                let appended = append.await.expect("no fault occurs");
                acknowledged.set(appended.base_offset.0 + 1);
                partition.trim(Offset(acknowledged.get())).await.expect("no fault occurs");
            }
        });
        if !crashed {
            return false;
        }
        world.crash(crash);
        drop((partition, engine));
        let engine = world.open();
        assert!(engine.report().set_aside.is_empty(), "{:?}", engine.report());
        let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
        assert!(log.committed >= acknowledged.get() && log.damage.is_empty(), "{log:?}");
        true
    });
}
