//! L14: client timestamps and truncated records have no effect on retention.

use std::time::Duration;

use palisade_engine::{AppendOptions, Offset, Partition, WallTime};
use palisade_engine_simulation::{PowerLoss, SimulatedClockKind};
use palisade_tests::{RealWorld, SimulatedWorld, Workload, World, batch, read_log};

use crate::TARGET;

const TEN_YEARS_US: u64 = 10 * 365 * 24 * 3_600 * 1_000_000;

async fn append_from_the_future(partition: &Partition, now: WallTime, workload: &mut Workload) {
    let options =
        AppendOptions { client_time: WallTime(now.0 + TEN_YEARS_US), ..AppendOptions::default() };
    let records = [workload.record(200)];
    partition.append(batch(&records), options).await.expect("no fault occurs");
}

/// Checks that seeks by time are monotonic and ignore client timestamps.
async fn assert_seeks_rise(partition: &Partition) {
    let log = read_log(partition).await.expect("the read succeeds");
    let times: Vec<_> = log.batches.iter().map(|batch| batch.append_time()).collect();
    assert!(times.is_sorted());
    let around = |time: &WallTime| [time.0 - 1, time.0, time.0 + 1];
    let mut probes: Vec<u64> = times.iter().flat_map(around).collect();
    probes.sort_unstable();
    let mut last = Offset::ZERO;
    for probe in probes {
        let found = partition.offset_at(WallTime(probe)).await.expect("no fault occurs");
        assert!(found >= last, "{found} after {last}");
        last = found;
    }
    for (time, batch) in times.iter().zip(&log.batches) {
        let found = partition.offset_at(*time).await.expect("no fault occurs");
        assert!(found <= batch.base_offset(), "{found} for {}", batch.base_offset());
    }
    let beyond = WallTime(times.last().map_or(0, |time| time.0) + TEN_YEARS_US / 2);
    let end = partition.offset_at(beyond).await.expect("no fault occurs");
    assert_eq!(end.0, log.committed);
}

#[test]
fn l14_old_segments_expire_by_server_time() {
    let world = SimulatedWorld::new(14);
    let engine = world
        .open_as(|config| config.settings.retention.age_max = Some(Duration::from_secs(3_600)))
        .expect("the engine opens");
    let partition = world.partition(&engine);
    let mut workload = Workload::new(14);
    let clock = engine.clock();
    world.run(async {
        for _ in 0..3 {
            append_from_the_future(&partition, clock.wall(), &mut workload).await;
            partition.roll().await.expect("no fault occurs");
        }
        append_from_the_future(&partition, clock.wall(), &mut workload).await;
        assert_seeks_rise(&partition).await;
        assert_eq!(partition.apply_retention().await.expect("it succeeds"), Offset::ZERO);
    });

    world.runtime().run_for(Duration::from_secs(1_800));
    world.run(append_from_the_future(&partition, clock.wall(), &mut workload));
    world.runtime().run_for(Duration::from_secs(1_801));

    // After an hour and a second, the three closed segments expire. The one with the newer record
    // stays.
    let start = world.run(partition.apply_retention()).expect("it succeeds");
    assert_eq!(start, Offset(3));
    world.run(assert_seeks_rise(&partition));
    world.close(engine);
    let engine = world.open();
    let partition = world.partition(&engine);
    let log = world.run(read_log(&partition)).expect("the read succeeds");
    assert_eq!((log.log_start, log.committed), (3, 5));
    world.run(assert_seeks_rise(&partition));
    world.close(engine);
}

/// When the server's clock jumps back, append times along the log still never decrease.
#[test]
fn l14_seek_by_time_stays_monotonic_when_the_clock_jumps() {
    let world = SimulatedWorld::new(15);
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut workload = Workload::new(15);
    let clock = engine.clock();
    for round in 0..6 {
        world.run(append_from_the_future(&partition, clock.wall(), &mut workload));
        if round % 2 == 0 {
            world.machine().clock().jump_wall_back(Duration::from_secs(600));
        }
        world.runtime().run_for(Duration::from_secs(60));
        if round == 3 {
            world.run(partition.roll()).expect("no fault occurs");
        }
    }

    world.run(assert_seeks_rise(&partition));
    world.close(engine);
}

#[test]
fn l14_segments_on_real_files_expire_by_server_time() {
    let world = RealWorld::new(TARGET);
    let engine = world
        .open_as(|config| config.settings.retention.age_max = Some(Duration::from_micros(1)))
        .expect("the engine opens");
    let partition = world.partition(&engine);
    let mut workload = Workload::new(16);
    let clock = engine.clock();
    world.run(async {
        for _ in 0..3 {
            append_from_the_future(&partition, clock.wall(), &mut workload).await;
            assert_seeks_rise(&partition).await;
            partition.roll().await.expect("no fault occurs");
        }
        // Spin until a microsecond has passed. The test's timeout bounds the loop.
        while partition.apply_retention().await.expect("it succeeds") < Offset(3) {}
        append_from_the_future(&partition, clock.wall(), &mut workload).await;
    });
    let log = world.run(read_log(&partition)).expect("the read succeeds");
    assert_eq!((log.log_start, log.committed), (3, 4));
    world.close(engine);
}

/// One record every ten minutes: the newest is never an hour old.
#[test]
fn records_of_a_slow_partition_expire() {
    let world = SimulatedWorld::new(16);
    let engine = world
        .open_as(|config| config.settings.retention.age_max = Some(Duration::from_secs(3_600)))
        .expect("the engine opens");
    let partition = world.partition(&engine);
    for _ in 0..30 {
        let append = partition.append(batch(&["slow".into()]), AppendOptions::default());
        world.run(append).expect("no fault occurs");
        world.runtime().run_for(Duration::from_secs(600));
        world.run(partition.apply_retention()).expect("it succeeds");
    }

    let left = 30 - partition.watermarks().log_start.0;

    assert!((6..=13).contains(&left), "{left} records are left, expected one to two hours of them");
    world.close(engine);
}

/// Expiry is irreversible, and the clock is correct again after ten minutes.
#[test]
fn temporary_forward_clock_jump_expires_nothing() {
    let world = SimulatedWorld::new(17);
    let engine = world
        .open_as(|config| config.settings.retention.age_max = Some(Duration::from_secs(3_600)))
        .expect("the engine opens");
    let partition = world.partition(&engine);
    let append = partition.append(batch(&["young".into()]), AppendOptions::default());
    world.run(append).expect("no fault occurs");
    world.run(partition.apply_retention()).expect("it succeeds");
    let day = Duration::from_secs(86_400);

    world.machine().clock().jump(SimulatedClockKind::Wall, day);
    for _ in 0..60 {
        world.runtime().run_for(Duration::from_secs(10));
        assert_eq!(world.run(partition.apply_retention()).expect("it succeeds"), Offset::ZERO);
    }
    world.machine().clock().jump_wall_back(day);

    world.runtime().run_for(Duration::from_secs(10));
    assert_eq!(world.run(partition.apply_retention()).expect("it succeeds"), Offset::ZERO);
    world.close(engine);
}

/// Retention has not read the clock before the jump, as on a replica that has just become owner.
#[test]
fn clock_jump_before_the_first_retention_pass_expires_nothing() {
    let world = SimulatedWorld::new(17);
    let hour = Duration::from_secs(3_600);
    let opened = world.open_as(|config| config.settings.retention.age_max = Some(hour));
    let engine = opened.expect("the engine opens");
    let partition = world.partition(&engine);
    let append = || partition.append(batch(&["young".into()]), AppendOptions::default());
    world.run(append()).expect("no fault occurs");
    world.run(partition.roll()).expect("no fault occurs");

    world.machine().clock().jump(SimulatedClockKind::Wall, 2 * hour);
    world.run(append()).expect("no fault occurs");

    assert_eq!(world.run(partition.apply_retention()).expect("it succeeds"), Offset::ZERO);
    world.close(engine);
}

/// The machine has just booted, and its clock has not been set yet.
#[test]
fn clock_that_is_ahead_at_boot_expires_nothing() {
    let world = SimulatedWorld::new(18);
    let hour = Duration::from_secs(3_600);
    let open = || {
        let opened = world.open_as(|config| config.settings.retention.age_max = Some(hour));
        opened.expect("the engine opens")
    };
    let append = |partition: &Partition| {
        let append = partition.append(batch(&["young".into()]), AppendOptions::default());
        world.run(append).expect("no fault occurs");
    };
    let engine = open();
    let partition = world.partition(&engine);
    append(&partition);
    world.run(partition.roll()).expect("no fault occurs");
    drop(partition);
    world.close(engine);
    world.machine().lose_power(PowerLoss::LoseUnsynced);
    let year = hour * 24 * 365;
    world.machine().clock().jump(SimulatedClockKind::Wall, year);

    let engine = open();
    let partition = world.partition(&engine);
    append(&partition);
    world.runtime().run_for(Duration::from_secs(30));
    assert_eq!(world.run(partition.apply_retention()).expect("it succeeds"), Offset::ZERO);
    world.machine().clock().jump_wall_back(year);
    world.runtime().run_for(hour / 2);

    assert_eq!(world.run(partition.apply_retention()).expect("it succeeds"), Offset::ZERO);
    world.close(engine);
}

/// The batches of one round share a group, so each truncation ends a segment inside a group.
#[test]
fn truncated_part_of_a_group_does_not_count_towards_the_size_limit() {
    let world = SimulatedWorld::new(15);
    let mut workload = Workload::new(15);
    let open = || {
        let engine = world.open_as(|config| {
            config.limits.journal_bytes = 0;
            config.settings.first_segment_bytes = config.settings.segment_bytes;
            config.settings.retention.bytes_max = Some(100_000);
        });
        engine.expect("the engine opens")
    };
    let engine = open();
    let partition = world.partition(&engine);
    for kept in 1..=8 {
        let appends = (0..60)
            .map(|_| partition.append(batch(&[workload.record(1_000)]), AppendOptions::default()));
        world.run(futures_util::future::try_join_all(appends)).unwrap();
        world.run(partition.truncate(Offset(2 * kept))).unwrap();
    }
    assert!(engine.partitions()[0].segment_bytes > 150_000, "{:?}", engine.partitions());

    assert_eq!(world.run(partition.apply_retention()).unwrap(), Offset::ZERO);

    world.run(engine.close()).unwrap();
    let engine = open();
    assert_eq!(world.run(world.partition(&engine).apply_retention()).unwrap(), Offset::ZERO);
}
