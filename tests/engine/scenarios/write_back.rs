//! Write-back of journaled groups to their segments. Many groups share one sync, and the journal
//! keeps each group until that sync completes.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Engine, Partition, PartitionSettings};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{Crash, SimulatedWorld, Workload, World, batch, read_log, segment_files};

const PARTITIONS: usize = 200;

/// Small, so that the journal wraps around often.
const JOURNAL_BYTES: u64 = 1 << 20;

/// A partition and its acknowledged records.
type Served = (Partition, Vec<Bytes>);

fn open(world: &SimulatedWorld) -> (Engine, Vec<Served>) {
    let engine = world.open_as(|config| {
        config.limits.journal_bytes = JOURNAL_BYTES;
        // Large segments, so that none is preallocated. Those syncs would be counted, and could
        // fail too.
        config.settings = PartitionSettings::default();
    });
    let engine = engine.expect("the engine opens");
    let names: Vec<_> = (0..PARTITIONS).map(|index| name(&format!("s/{index}"))).collect();
    let opened = world.run(join_all(names.iter().map(|name| engine.open_partition(name))));
    let served = opened.into_iter().map(|opened| (opened.expect("the open succeeds"), Vec::new()));
    (engine, served.collect())
}

/// Opens the engine, and gives every partition a segment file with a record too large for a pack.
fn open_with_files(world: &SimulatedWorld) -> (Engine, Vec<Served>) {
    let (engine, mut served) = open(world);
    // The small record shrinks the write buffer again.
    for record in [80_000, 100].map(|bytes| Workload::new(0).record(bytes)) {
        for (partition, acknowledged) in &mut served {
            let records = batch(std::slice::from_ref(&record));
            world
                .run(partition.append(records, AppendOptions::default()))
                .expect("no fault occurs");
            acknowledged.push(record.clone());
        }
    }
    (engine, served)
}

/// Appends a small record to every partition concurrently. Returns the errors.
fn append_everywhere(
    world: &SimulatedWorld,
    served: &mut [Served],
    workload: &mut Workload,
) -> Vec<AppendError> {
    let records: Vec<_> = served.iter().map(|_| workload.record(100)).collect();
    let appends = served.iter().zip(&records).map(|((partition, _), record)| {
        partition.append(batch(std::slice::from_ref(record)), AppendOptions::default())
    });
    let answers = world.run(join_all(appends.collect::<Vec<_>>()));
    let mut refused = Vec::new();
    for (((_, acknowledged), record), answer) in served.iter_mut().zip(records).zip(answers) {
        match answer {
            Ok(_) => acknowledged.push(record),
            Err(error) => refused.push(error),
        }
    }
    refused
}

/// Cuts the power, and checks that every acknowledged record survives.
fn check_after_power_cut(world: &SimulatedWorld, served: &[Served]) {
    world.crash(Crash::LoseUnsynced);
    let (engine, reopened) = open(world);
    for ((partition, _), (_, acknowledged)) in reopened.iter().zip(served) {
        let log = world.run(read_log(partition)).expect("the read succeeds");
        assert!(log.whole().starts_with(acknowledged), "{}", partition.name());
    }
    world.close(engine);
}

#[test]
fn written_back_groups_share_syncs_and_survive_a_power_cut() {
    let world = SimulatedWorld::new(80);
    let (engine, mut served) = open_with_files(&world);
    let mut workload = Workload::new(80);
    let stored = || engine.metrics().shards[0].stored_groups;
    let before = engine.metrics().shards[0].group_syncs;

    while stored() < 10 * PARTITIONS as u64 {
        assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());
    }

    let syncs = engine.metrics().shards[0].group_syncs - before;
    assert!(syncs > 0 && stored() / syncs > 16, "{syncs} syncs for {} groups", stored());
    drop(engine);
    check_after_power_cut(&world, &served);
}

/// It is unknown which file failed. All partitions that the sync covered stop, and the journal
/// keeps their records.
#[test]
fn failed_shared_sync_stops_its_partitions_and_loses_nothing() {
    let world = SimulatedWorld::new(81);
    let (engine, mut served) = open_with_files(&world);
    let mut workload = Workload::new(81);
    world
        .storage()
        .inject(Fault::new(DiskOperation::Sync, FaultKind::Io).with_extension("segment"));

    let refused = loop {
        let refused = append_everywhere(&world, &mut served, &mut workload);
        if !refused.is_empty() {
            break refused;
        }
    };

    assert!(refused.len() > 1, "{refused:?}");
    drop(engine);
    check_after_power_cut(&world, &served);
}

/// Writes made during a sync share the device's cache with it. If that cache is lost, a later sync
/// has nothing to flush and wrongly reports success.
#[test]
fn later_sync_is_not_trusted_after_the_device_cache_was_lost() {
    let mut closed_cleanly = 0;
    for seed in 90..98 {
        let world = SimulatedWorld::new(seed);
        let (engine, mut served) = open_with_files(&world);
        let mut workload = Workload::new(seed);
        let fault = Fault::new(DiskOperation::Sync, FaultKind::CacheLost);
        world.storage().inject(fault.with_extension("segment"));

        while append_everywhere(&world, &mut served, &mut workload).is_empty() {}

        // The partitions that did not stop get a checkpoint that no longer references the journal.
        let report = world.run(engine.close()).expect("the engine closes");
        closed_cleanly += report.clean;
        check_after_power_cut(&world, &served);
    }
    assert!(closed_cleanly > 0, "no partition was left to rely on a later sync");
}

/// When the sync of a new partition's row fails, the device does not report whose bytes it
/// lost.
#[test]
fn failed_sync_of_another_file_makes_written_back_groups_suspect() {
    let mut refused = 0;
    for seed in 100..108 {
        let world = SimulatedWorld::new(seed);
        let (engine, mut served) = open_with_files(&world);
        let mut workload = Workload::new(seed);
        while engine.metrics().shards[0].stored_groups == 0 {
            assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());
        }
        let fault = Fault::new(DiskOperation::Sync, FaultKind::CacheLost);
        world.storage().inject(fault.with_extension("table").after(seed % 4));

        for made in 0..20 {
            // Meanwhile, the earlier appends are being written back.
            drop(world.run(engine.open_partition(&name(&format!("t/{made}")))));
            refused += append_everywhere(&world, &mut served, &mut workload).len();
        }

        world.run(engine.close()).expect("the engine closes");
        check_after_power_cut(&world, &served);
    }
    assert!(refused > 0, "no partition was affected");
}

/// A failed sync of the table drops groups that were being written back. The shared sync of those
/// groups succeeds long before that failure is reported.
#[test]
fn written_back_groups_wait_for_the_syncs_that_were_running() {
    let mut refused = 0;
    for seed in 110..118 {
        let world = SimulatedWorld::new(seed);
        let (engine, mut served) = open_with_files(&world);
        let mut workload = Workload::new(seed);
        let syncs = || engine.metrics().shards[0].group_syncs;
        let before = syncs();
        while syncs() == before {
            assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());
        }
        let late = FaultKind::CacheLostReportedLate(Duration::from_secs(1));
        world.storage().inject(Fault::new(DiskOperation::Sync, late).with_extension("table"));
        let new_name = name("t/0");
        let mut creation = pin!(engine.open_partition(&new_name));
        assert!(creation.as_mut().now_or_never().is_none());

        for _ in 0..40 {
            refused += append_everywhere(&world, &mut served, &mut workload).len();
        }

        drop(world.run(creation));
        check_after_power_cut(&world, &served);
    }
    assert!(refused > 0, "no partition was affected");
}

/// A file can be shorter than it was preallocated, for example if a copy omitted trailing zeros. A
/// write beyond its end needs more than a flush of the device's cache.
#[test]
fn files_truncated_at_their_data_end_keep_later_writes() {
    let world = SimulatedWorld::new(82);
    let (engine, mut served) = open_with_files(&world);
    let mut workload = Workload::new(82);
    assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());
    world.close(engine);
    for segment in segment_files(&world) {
        world.set_length(&segment.path, segment.end_position());
    }
    let (engine, reopened) = open(&world);
    let acknowledged = served.into_iter().map(|(_, acknowledged)| acknowledged);
    let mut served: Vec<Served> =
        reopened.into_iter().map(|(partition, _)| partition).zip(acknowledged).collect();

    while engine.metrics().shards[0].stored_groups < 3 * PARTITIONS as u64 {
        assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());
    }

    drop(engine);
    check_after_power_cut(&world, &served);
}

/// Other partitions may be waiting to share a sync with the group whose write fails.
#[test]
fn write_that_fails_during_close_blocks_no_other_partition() {
    for spared in (0..PARTITIONS as u64).step_by(40) {
        let world = SimulatedWorld::new(83 + spared);
        let (engine, mut served) = open_with_files(&world);
        let mut workload = Workload::new(83);
        while engine.metrics().shards[0].stored_groups == 0 {
            assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());
        }
        // Use ENOSPC, because an I/O error would make the other partitions suspect too.
        let fault = Fault::new(DiskOperation::Write, FaultKind::NoSpace);
        world.storage().inject(fault.with_extension("segment").after(spared));
        // Send without awaiting. The turn that accepts these appends also starts write-back, and
        // then sees that the engine is closing.
        let appends = served.iter().map(|(partition, _)| {
            partition.append(batch(&[workload.record(100)]), AppendOptions::default())
        });
        let appends: Vec<_> = appends.collect();

        let report = world.run(engine.close()).expect("the engine closes");

        drop(appends);
        assert_eq!(report.unclean.len(), 1, "after {spared} writes: {report:?}");
    }
}

/// A queued group must enter the frame even if the groups queued behind it leave no space for one
/// more. Otherwise both are queued again, and the shard spins.
#[test]
fn large_and_small_groups_take_turns_in_a_nearly_full_journal() {
    for seed in 0..10 {
        let world = SimulatedWorld::new(seed);
        let engine = world.open_as(|config| config.limits.journal_bytes = 128 << 10);
        let engine = engine.expect("the engine opens");
        let logs = ["s/0", "s/1"].map(|it| world.run(engine.open_partition(&name(it))));
        let [small, large] = logs.map(|log| log.expect("the open succeeds"));
        let send = |log: &Partition, bytes: usize| {
            log.append(batch(&[vec![0; bytes].into()]), AppendOptions::default())
        };
        world.run(send(&small, 80_000)).expect("no fault occurs");
        let mut random = fastrand::Rng::with_seed(seed);

        for _ in 0..50 {
            // The large group is queued last, while a small write to its own segment is in flight.
            world.run(send(&large, 80_000)).expect("no fault occurs");
            world.runtime().run_for(Duration::from_millis(100));
            let first = send(&large, 100);
            world.runtime().run_for(Duration::from_micros(random.u64(1..100)));
            let appends = [first, send(&small, 5 << 10), send(&large, random.usize(8_000..31_000))];

            assert!(world.run(join_all(appends)).iter().all(Result::is_ok), "seed {seed}");
        }
    }
}
