//! The shard's journal. Journal-only records survive a kill, can be read offline, and are reported
//! if damaged. A journal error stops every partition of the shard.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use palisade_engine::error::{AppendError, OpenError};
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::status::ReplicaFault;
use palisade_engine::{
    AppendOptions, Engine, EngineConfig, Offset, Partition, PartitionId, Read, WallTime, offline,
};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::rows::table_write;
use palisade_tests::simulated::{DIRECTORY, open_simulated};
use palisade_tests::slow_partitions::FEW_PARTITIONS;
use palisade_tests::world::{name, small_segments};
use palisade_tests::{
    RealWorld, SimulatedWorld, Workload, World, batch, crash_everywhere, crash_in, read_log,
};

use crate::TARGET;

const PARTITIONS: usize = 6;

/// The journal must be created and used within this many rounds.
const ROUNDS_MAX: usize = 5_000;

/// A partition and its acknowledged records.
pub(crate) struct Served {
    pub(crate) partition: Partition,
    pub(crate) acknowledged: Vec<Bytes>,
}

/// Opens the partitions. The first few of a new directory get segment files, and the others are
/// packed.
pub(crate) fn serve(world: &impl World, engine: &Engine) -> Vec<Served> {
    let open = |index| {
        let partition = world.run(engine.open_partition(&name(&format!("s/{index}"))));
        if let Ok(partition) = &partition
            && engine.partitions().len() <= FEW_PARTITIONS
        {
            // A refused append starts the log, which then stays in its file.
            let options =
                AppendOptions { expected_offset: Some(Offset(u64::MAX)), ..Default::default() };
            world
                .run(partition.append(batch(&["start".into()]), options))
                .expect_err("it is refused");
        }
        Served { partition: partition.expect("the open succeeds"), acknowledged: Vec::new() }
    };
    (0..PARTITIONS).map(open).collect()
}

/// Appends a small record to every partition concurrently. Returns the errors.
pub(crate) fn append_everywhere(
    world: &impl World,
    served: &mut [Served],
    workload: &mut Workload,
) -> Vec<AppendError> {
    let appends: Vec<_> = served
        .iter()
        .map(|served| {
            let record = workload.record(100);
            let batch = batch(std::slice::from_ref(&record));
            (served.partition.append(batch, AppendOptions::default()), record)
        })
        .collect();
    let mut refused = Vec::new();
    for (served, (append, record)) in served.iter_mut().zip(appends) {
        match world.run(append) {
            Ok(_) => served.acknowledged.push(record),
            Err(error) => refused.push(error),
        }
    }
    refused
}

/// Appends until the journal has written `frames` frames.
pub(crate) fn append_until_journaled(
    world: &impl World,
    engine: &Engine,
    served: &mut [Served],
    workload: &mut Workload,
    frames: u64,
) {
    for _ in 0..ROUNDS_MAX {
        assert_eq!(append_everywhere(world, served, workload).len(), 0);
        if engine.metrics().shards[0].journal_frames >= frames {
            return;
        }
    }
    panic!("the journal was not used: {:?}", engine.metrics());
}

fn read_offline(world: &RealWorld, index: usize) -> Vec<Bytes> {
    let read: Arc<Mutex<Vec<Bytes>>> = Arc::default();
    let taken = read.clone();
    offline::read(&world.directory(), &name(&format!("s/{index}")), None, move |batch| {
        let mut taken = taken.lock().unwrap_or_else(PoisonError::into_inner);
        taken.extend(batch.iter().map(|(_, record)| Bytes::copy_from_slice(record)));
        ControlFlow::Continue(())
    })
    .expect("it can be read");
    std::mem::take(&mut read.lock().unwrap_or_else(PoisonError::into_inner))
}

fn journals(world: &impl World) -> Vec<std::path::PathBuf> {
    let mut files = world.files();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "journal"));
    files
}

#[test]
fn journaled_records_survive_a_kill_and_are_read_offline() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(40);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 20);
    let acknowledged: Vec<_> = served.into_iter().map(|served| served.acknowledged).collect();
    world.kill(engine);

    for (index, acknowledged) in acknowledged.iter().enumerate() {
        assert!(read_offline(&world, index) == *acknowledged, "s/{index} offline");
    }
    let verified = offline::verify(&world.directory(), None).expect("verification runs");
    let records: u64 = verified.partitions.iter().map(|partition| partition.records).sum();
    assert_eq!(records, acknowledged.iter().map(|records| records.len() as u64).sum::<u64>());

    for _ in 0..2 {
        let engine = world.open();
        for (served, acknowledged) in serve(&world, &engine).iter().zip(&acknowledged) {
            let log = world.run(read_log(&served.partition)).expect("the read succeeds");
            assert!(log.whole() == *acknowledged);
        }
        world.close(engine);
        assert_eq!(
            journals(&world),
            Vec::<std::path::PathBuf>::new(),
            "the journals are no longer needed"
        );
    }
}

#[test]
fn failed_journal_write_stops_every_partition_of_the_shard() {
    let world = SimulatedWorld::new(42);
    let engine = world.open();
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(42);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 5);
    let fault = Fault::new(DiskOperation::Write, FaultKind::Io).with_extension("journal");
    world.storage().inject(fault);
    let mut refused = Vec::new();
    for _ in 0..ROUNDS_MAX {
        refused.extend(append_everywhere(&world, &mut served, &mut workload));
        if !refused.is_empty() {
            break;
        }
    }
    for served in &served {
        let append = served.partition.append(batch(&["late".into()]), AppendOptions::default());
        match world.run(append) {
            Err(AppendError::Stopped { .. }) => {}
            other => panic!("{:?} answered {other:?}", served.partition.name()),
        }
        // Acknowledged records stay readable although no segment has them.
        let log = world.run(read_log(&served.partition)).expect("the read succeeds");
        assert!(log.whole().starts_with(&served.acknowledged));
    }
    let acknowledged: Vec<_> = served.into_iter().map(|served| served.acknowledged).collect();
    world.kill(engine);

    let engine = world.open();
    for (served, acknowledged) in serve(&world, &engine).iter().zip(&acknowledged) {
        let log = world.run(read_log(&served.partition)).expect("the read succeeds");
        assert!(log.whole().starts_with(acknowledged));
    }
    world.close(engine);
}

/// The partition hits its own device error while the journal is writing one of its groups.
#[test]
fn partition_that_stops_during_a_journal_write_blocks_no_other() {
    for seed in 100..124 {
        let world = SimulatedWorld::new(seed);
        let engine = world.open();
        let mut served = serve(&world, &engine);
        let mut workload = Workload::new(seed);
        append_until_journaled(&world, &engine, &mut served, &mut workload, 5);
        // The trim must be alone in the commit that fails.
        world.runtime().run_for(Duration::from_secs(1));
        let faulty = served[0].partition.clone();
        world.storage().inject(table_write(FaultKind::Io));

        let appends = served.iter().map(|served| {
            served.partition.append(batch(&["small".into()]), AppendOptions::default())
        });
        let appends = join_all(appends.collect::<Vec<_>>());
        let (trimmed, _answers) = world.run(join(faulty.trim(Offset(1)), appends));

        assert!(trimmed.is_err(), "seed {seed}: its checkpoint was not written");
        let refused = append_everywhere(&world, &mut served, &mut workload);
        assert_eq!(refused.len(), 1, "seed {seed}: {refused:?}");
        world.kill(engine);
    }
}

/// Frames stay in memory until their groups are written back. They must always leave memory for the
/// next frame.
#[test]
fn retained_frames_leave_memory_for_the_next_frame() {
    let world = SimulatedWorld::new(43);
    let engine = world.open();
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(43);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 600);
    world.close(engine);
}

/// A partition that is unreadable at one open recovers its journaled records at the next.
#[test]
fn journal_is_retained_for_an_offline_partition() {
    let world = SimulatedWorld::new(44);
    let engine = world.open();
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(44);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 20);
    let acknowledged: Vec<_> = served.into_iter().map(|served| served.acknowledged).collect();
    world.kill(engine);

    let fault = Fault::new(DiskOperation::Read, FaultKind::Io).with_extension("segment");
    world.storage().inject(fault);
    let engine = world.open();
    assert_eq!(engine.report().set_aside.len(), 1, "{:?}", engine.report());
    let failed = engine.failed_copies();
    assert!(matches!(failed[..], [(_, ReplicaFault::SetAside)]), "{failed:?}");
    world.close(engine);

    let engine = world.open();
    assert_eq!(engine.report().set_aside.len(), 0, "{:?}", engine.report());
    for (served, acknowledged) in serve(&world, &engine).iter().zip(&acknowledged) {
        let log = world.run(read_log(&served.partition)).expect("the read succeeds");
        assert!(log.whole() == *acknowledged);
    }
    world.close(engine);
}

/// If the journal were created only once several partitions have small groups, its creation would
/// compete with their writes and syncs.
#[test]
fn journal_is_created_when_a_second_partition_appends() {
    let world = SimulatedWorld::new(71);
    let engine = world.open();
    let mut workload = Workload::new(71);
    let mut served = ["s/0", "s/1"].map(|text| Served {
        partition: world.run(engine.open_partition(&name(text))).expect("the open succeeds"),
        acknowledged: Vec::new(),
    });
    let journals = || {
        world.runtime().run_for(std::time::Duration::from_secs(5));
        let is_journal =
            |path: &&std::path::PathBuf| path.extension().is_some_and(|e| e == "journal");
        world.files().iter().filter(is_journal).count()
    };

    assert!(append_everywhere(&world, &mut served[..1], &mut workload).is_empty());
    assert_eq!(journals(), 0, "a single partition needs no journal");
    assert!(append_everywhere(&world, &mut served[1..2], &mut workload).is_empty());

    assert_eq!(journals(), 1);
    drop(served);
    world.close(engine);
}

/// After a truncation, the tail cache still lists the dropped groups. Evicting those entries must
/// not evict the newer groups, which only the journal holds.
#[test]
fn journaled_records_after_a_truncation_stay_in_memory_until_write_back() {
    let world = SimulatedWorld::new(45);
    let opened = world.open_as(|config| config.limits.tail_bytes_max = 64 << 10);
    let engine = opened.expect("the engine opens");
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(45);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 5);
    world.run(served[0].partition.truncate(Offset(0))).expect("truncation succeeds");
    served[0].acknowledged.clear();
    assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());

    for _ in 0..3 {
        let record = workload.record(200_000);
        let batch = batch(std::slice::from_ref(&record));
        let append = served[1].partition.append(batch, AppendOptions::default());
        world.run(append).expect("no fault occurs");
        served[1].acknowledged.push(record);
    }
    world.run(served[0].partition.roll()).expect("the roll writes back the journaled groups");

    for served in &served {
        let log = world.run(read_log(&served.partition)).expect("the read succeeds");
        assert!(log.whole() == served.acknowledged, "{:?}", served.partition.name());
    }
    drop(served);
    world.close(engine);
}

/// The arena is fragmented, and the pending groups are larger than any free extent.
#[test]
fn frames_are_smaller_when_memory_is_fragmented() {
    let world = SimulatedWorld::new(46);
    let opened = world.open_as(|config| {
        config.limits.reserved_percent_max = 100;
        config.limits.background_share = usize::MAX;
    });
    let engine = opened.expect("the engine opens");
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(46);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 5);
    let holder = served[0].partition.clone();
    let mut held = Vec::new();
    while let Ok(reservation) = world.run(holder.reserve(100)) {
        held.push(reservation);
    }
    // Keep one block in 32 reserved, so that the largest free extent has 16 blocks.
    let mut place = 0;
    held.retain(|_| {
        place += 1;
        place % 32 == 0
    });
    let frames_before = engine.metrics().shards[0].journal_frames;

    let records: Vec<_> = served.iter().map(|_| workload.record(15_000)).collect();
    let appends = served.iter().zip(&records).map(|(served, record)| {
        let batch = batch(std::slice::from_ref(record));
        served.partition.append(batch, AppendOptions::default())
    });
    let answers = world.run(join_all(appends.collect::<Vec<_>>()));

    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    assert!(engine.metrics().shards[0].journal_frames > frames_before, "the journal was not used");
    drop((held, holder, served));
    world.close(engine);
}

/// Small frames fill the gaps beside large buffers and outlive them, so that no large extent is
/// free although the arena is almost empty.
#[test]
fn frames_that_fragment_the_arena_do_not_block_large_reads_or_appends() {
    for is_read in [true, false] {
        let world = SimulatedWorld::new(47);
        let opened = world.open_as(|config| {
            config.limits.journal_bytes = 16 << 20;
            config.limits.reserved_percent_max = 100;
            config.limits.background_share = usize::MAX;
        });
        let engine = opened.expect("the engine opens");
        let mut served = serve(&world, &engine);
        let mut workload = Workload::new(47);
        let partition = served[0].partition.clone();
        let large = batch(&[workload.record(100_000)]);
        let append = || world.run(partition.append(large.clone(), AppendOptions::default()));
        let from = append().expect("the arena is empty").base_offset;
        append_until_journaled(&world, &engine, &mut served, &mut workload, 5);
        let held: Vec<_> =
            std::iter::from_fn(|| world.run(partition.reserve(100_000)).ok()).collect();
        let frames = engine.metrics().shards[0].journal_frames + 5 * held.len() as u64;
        append_until_journaled(&world, &engine, &mut served, &mut workload, frames);
        drop(held);

        let is_served = (0..50).any(|_| {
            world.runtime().run_for(Duration::from_millis(10));
            if is_read {
                world.run(partition.read(Read::from(from))).is_ok()
            } else {
                append().is_ok()
            }
        });

        assert!(is_served, "is_read: {is_read}");
    }
}

/// Opens the next process on a machine, with `shards` shards.
fn open_shards(world: &SimulatedWorld, shards: usize, run: u64) -> Result<Engine, OpenError> {
    let mut config = EngineConfig::new(DIRECTORY);
    (config.seed, config.settings) = (Some(run), small_segments());
    config.limits.journal_bytes = 256 << 10;
    let environments = (0..shards).map(|_| world.machine().environment(4 << 20)).collect();
    world.run(open_simulated(environments, config))
}

/// Counts the journal reads of an open after a kill. It finds the number of reads that must succeed
/// for the open to work when all later reads fail.
fn reads_of_journals(shards: usize) -> u64 {
    for spared in 0..20 {
        let world = SimulatedWorld::new(47);
        let engine = open_shards(&world, shards, 1).expect("the engine opens");
        let mut served = serve(&world, &engine);
        let mut workload = Workload::new(47);
        while engine.metrics().shards.iter().any(|shard| shard.journal_frames < 5) {
            assert!(append_everywhere(&world, &mut served, &mut workload).is_empty());
        }
        drop(served);
        world.kill(engine);
        let fault = Fault::new(DiskOperation::Read, FaultKind::Io).with_extension("journal");
        world.storage().inject(fault.after(spared).for_ever());
        if open_shards(&world, shards, 2).is_ok() {
            return spared;
        }
    }
    panic!("the journals of {shards} shards are read too often");
}

/// Each shard reads only the journals that its own partitions need.
#[test]
fn recovery_reads_each_journal_once() {
    let of_one = reads_of_journals(1);
    assert!(of_one > 0);
    assert_eq!(reads_of_journals(2), 2 * of_one);
}

/// A partition that stays offline retains the journal that may hold its records, but no later
/// journals.
#[test]
fn offline_partition_retains_one_journal_across_repeated_crashes() {
    let world = SimulatedWorld::new(48);
    let engine = world.open();
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(48);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 20);
    let PartitionId { stream, index } = served[0].partition.id();
    let acknowledged = served.swap_remove(0).acknowledged;
    drop(served);
    world.kill(engine);
    let directory = format!("{DIRECTORY}/streams/{stream}/{index}");
    let directory = Path::new(&directory);
    let elsewhere = Path::new("/elsewhere");
    world.storage().move_away(directory, elsewhere).expect("the partition has files");

    for _ in 0..3 {
        let engine = world.open();
        assert_eq!(engine.report().set_aside.len(), 1);
        world.runtime().run_for(std::time::Duration::from_secs(1));
        assert_eq!(journals(&world).len(), 1);
        let open = |index| {
            let partition = world.run(engine.open_partition(&name(&format!("s/{index}"))));
            Served { partition: partition.expect("it is intact"), acknowledged: Vec::new() }
        };
        let mut others: Vec<_> = (1..PARTITIONS).map(open).collect();
        append_until_journaled(&world, &engine, &mut others, &mut workload, 20);
        drop(others);
        world.kill(engine);
    }

    world.storage().move_away(elsewhere, directory).expect("the path is free");
    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert!(log.whole() == acknowledged);
    world.close(engine);
}

/// Keeps partitions busy until the process ends, so that the small groups of all other partitions
/// use the journal too.
fn keep_busy(world: &SimulatedWorld, served: &[Served]) {
    for Served { partition, .. } in served {
        let partition = partition.clone();
        world.machine().group().spawn(Box::pin(async move {
            let options = AppendOptions::default();
            while partition.append(batch(&["busy".into()]), options).await.is_ok() {}
        }));
    }
}

/// After the trim no segment holds records, and the log start is inside a journal-only batch.
#[test]
fn journaled_records_after_a_trim_inside_their_batch_survive_a_kill() {
    let world = SimulatedWorld::new(49);
    let engine = world.open();
    let mut served = serve(&world, &engine);
    let mut workload = Workload::new(49);
    append_until_journaled(&world, &engine, &mut served, &mut workload, 20);
    let partition = served.remove(0).partition;
    keep_busy(&world, &served);
    let start = world.run(partition.roll()).expect("no fault occurs").0;
    let records: Vec<_> = (0..12).map(|_| workload.record(100)).collect();
    for three in records.chunks(3) {
        let append = partition.append(batch(three), AppendOptions::default());
        world.run(append).expect("no fault occurs");
    }
    world.run(partition.trim(Offset(start + 4))).expect("they are committed");
    drop((partition, served));
    world.kill(engine);

    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");

    assert_eq!((log.log_start, log.committed), (start + 4, start + 12));
    assert!(log.records().into_values().eq(records[4..].iter().cloned()));
    world.close(engine);
}

/// A seek by time also finds journal-only records.
#[test]
fn seek_by_time_finds_journaled_records() {
    let world = SimulatedWorld::new(53);
    let engine = world.open();
    let mut served = serve(&world, &engine);
    append_until_journaled(&world, &engine, &mut served, &mut Workload::new(53), 20);

    for Served { partition, .. } in &served {
        let log = world.run(read_log(partition)).expect("the read succeeds");
        for batch in &log.batches {
            let found = world.run(partition.offset_at(batch.append_time()));
            assert_eq!(found.expect("no fault occurs"), batch.base_offset());
        }
        let beyond = world.run(partition.offset_at(WallTime(u64::MAX)));
        assert_eq!(beyond.expect("no fault occurs").0, log.committed);
    }
    world.close(engine);
}

/// A journal-only record expires like any other.
#[test]
fn journaled_records_expire() {
    let world = SimulatedWorld::new(54);
    let limit = Duration::from_millis(50);
    let engine = world.open_as(|config| config.settings.retention.age_max = Some(limit));
    let engine = engine.expect("the engine opens");
    let mut served = serve(&world, &engine);
    append_until_journaled(&world, &engine, &mut served, &mut Workload::new(54), 20);
    let partition = served.remove(0).partition;
    keep_busy(&world, &served);
    let end = world.run(partition.roll()).expect("no fault occurs");
    world.run(partition.trim(end)).expect("it is committed");
    let append = partition.append(batch(&["small".into()]), AppendOptions::default());
    world.run(append).expect("no fault occurs");

    world.runtime().run_for(2 * limit);

    let start = world.run(partition.apply_retention()).expect("no fault occurs");
    assert_eq!(start, Offset(end.0 + 1));
    drop((partition, served));
    world.kill(engine);
}

/// The next open replays journal-only records into a new segment. A crash during the replay must
/// not leave a file that the following open does not recognise.
#[test]
fn crash_during_journal_replay_leaves_no_unknown_file() {
    crash_everywhere(|world, operation, crash| {
        let engine = world.open_as(|config| config.limits.journal_bytes = 128 << 10);
        let engine = engine.expect("the engine opens");
        let mut served = serve(world, &engine);
        served.truncate(2);
        append_until_journaled(world, &engine, &mut served, &mut Workload::new(operation), 4);
        let acknowledged: Vec<_> = served.into_iter().map(|served| served.acknowledged).collect();
        world.kill(engine);

        crash_in(world, operation);
        let has_crashed = world.run_to_crash(async { drop(world.run_open().await) });
        world.crash(crash);

        let engine = world.open();
        assert!(engine.report().set_aside.is_empty(), "{:?}", engine.report());
        for (served, acknowledged) in serve(world, &engine).iter().zip(&acknowledged) {
            let log = world.run(read_log(&served.partition)).expect("the read succeeds");
            assert!(log.whole() == *acknowledged);
        }
        world.close(engine);
        has_crashed
    });
}
