//! On a full disk, appends are refused before they get an offset, while reads and trims still work.
//! Appends resume once space is free.

use palisade_engine::cluster::{Coordinator, Descriptor, Grant, Member, Policy, ReplicaSet};
use palisade_engine::error::{AppendError, ChangeError};
use palisade_engine::id::{NodeId, PartitionIndex, StreamId};
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{
    AppendOptions, Engine, EngineConfig, Epoch, Offset, Partition, PartitionId, PartitionSettings,
    PartitionSpec,
};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::mounted::{EXT4, FileSystem, Mounted, XFS};
use palisade_tests::real::run_real;
use palisade_tests::rows::{only_row, table_write};
use palisade_tests::world::{name, small_segments};
use palisade_tests::{Neighbours, RealWorld, SimulatedWorld, Workload, World, batch, read_log};

use crate::TARGET;

/// Appends until the disk is full. Returns the number of acknowledged records.
async fn fill(partition: &Partition, workload: &mut Workload) -> u64 {
    fill_with(partition, workload, 50_000).await
}

async fn fill_with(partition: &Partition, workload: &mut Workload, record_bytes: usize) -> u64 {
    loop {
        let end = partition.watermarks().log_end;
        let records = [workload.record(record_bytes)];
        match partition.append(batch(&records), AppendOptions::default()).await {
            Ok(appended) => assert_eq!(appended.base_offset, end),
            Err(AppendError::DiskFull { path, needed_bytes, .. }) => {
                assert!(needed_bytes > 0 && path.ends_with("0"));
                assert_eq!(partition.watermarks().log_end, end, "a refused append took an offset");
                return end.0;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn full_simulated_disk_refuses_appends_until_space_is_free() {
    for capacity_kib in [700, 900, 1_100, 1_234, 2_000] {
        let world = SimulatedWorld::new(capacity_kib);
        let engine = world.open();
        let partition = world.partition(&engine);
        world.storage().set_capacity_bytes(capacity_kib << 10);
        let mut workload = Workload::new(17);

        let end = world.run(fill(&partition, &mut workload));

        let log = world.run(read_log(&partition)).expect("reads still work");
        assert_eq!(log.whole().len() as u64, end);
        // Appends resume once there is space, and a restart loses nothing.
        world.storage().set_capacity_bytes(1 << 30);
        world.runtime().run_for(std::time::Duration::from_secs(5));
        let append = partition.append(batch(&["room".into()]), AppendOptions::default());
        assert_eq!(world.run(append).expect("space is free again").base_offset, Offset(end));
        drop(partition);
        world.kill(engine);
        let engine = world.open();
        let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
        assert_eq!(log.whole().len() as u64, end + 1);
        world.close(engine);
    }
}

/// A trim works on the full disk that it is meant to free.
#[test]
fn trim_on_a_full_disk_frees_space() {
    let world = SimulatedWorld::new(18);
    let engine = world.open();
    let partition = world.partition(&engine);
    world.storage().set_capacity_bytes(2 << 20);
    let end = world.run(fill(&partition, &mut Workload::new(18)));

    let start = world.run(partition.trim(Offset(end / 2))).expect("a trim works on a full disk");

    assert_eq!(start, Offset(end / 2));
    world.runtime().run_for(std::time::Duration::from_secs(5));
    let append = partition.append(batch(&["room".into()]), AppendOptions::default());
    assert_eq!(world.run(append).expect("space is free again").base_offset, Offset(end));
    world.close(engine);
}

/// Makes every write to a table fail, as on a full file system that never overwrites in place.
fn deny_space_to_the_table(world: &SimulatedWorld) {
    let snapshot = Fault::new(DiskOperation::Write, FaultKind::NoSpace).with_extension("new");
    world.storage().inject(snapshot.for_ever());
    world.storage().inject(table_write(FaultKind::NoSpace).for_ever());
}

/// Even the reserve is exhausted. The log is unchanged, before and after a restart.
#[test]
fn trim_or_truncation_without_space_changes_nothing() {
    for is_trim in [true, false] {
        let world = SimulatedWorld::new(20);
        let engine = world.open();
        let partition = world.partition(&engine);
        let mut workload = Workload::new(20);
        for _ in 0..12 {
            let records = [workload.record(20_000)];
            let append = partition.append(batch(&records), AppendOptions::default());
            world.run(append).expect("the disk has space");
        }
        drop(partition);
        world.close(engine);
        let engine = world.open();
        let partition = world.partition(&engine);
        let before = world.run(read_log(&partition)).expect("the read succeeds");
        deny_space_to_the_table(&world);

        let refused = if is_trim {
            world.run(partition.trim(Offset(6)))
        } else {
            world.run(partition.truncate(Offset(6)))
        };

        let Err(ChangeError::DiskFull { path, .. }) = &refused else { panic!("{refused:?}") };
        assert!(path.starts_with("/data/streams"), "{}", path.display());
        let after = world.run(read_log(&partition)).expect("the read succeeds");
        assert!(after.whole() == before.whole(), "trim: {is_trim}");
        world.storage().clear_faults();
        drop(partition);
        world.kill(engine);
        let engine = world.open();
        let partition = world.partition(&engine);
        let after = world.run(read_log(&partition)).expect("the read succeeds");
        assert!(after.whole() == before.whole(), "trim: {is_trim}");
        world.run(partition.trim(Offset(6))).expect("space is free again");
        drop(partition);
        world.close(engine);
    }
}

/// Fills a partition until the checkpoint that closes a full segment hits ENOSPC. Also returns the
/// number of records.
fn fill_until_close_fails(world: &SimulatedWorld) -> (Engine, Partition, u64) {
    let opened = world.open_as(|config| config.settings.segment_bytes = 64 << 10);
    let engine = opened.expect("the engine opens");
    let partition = world.partition(&engine);
    let append = partition.append(batch(&["first".into()]), AppendOptions::default());
    world.run(append).expect("the disk has space");
    deny_space_to_the_table(world);
    let end = world.run(fill(&partition, &mut Workload::new(23)));
    (engine, partition, end)
}

/// Closing a full segment waits for space. A deletion does not wait, because it frees space.
#[test]
fn partition_is_deleted_while_closing_its_segment_waits_for_space() {
    let world = SimulatedWorld::new(23);
    let (engine, partition, _end) = fill_until_close_fails(&world);

    let refused = world.run(engine.delete_partition(partition.id()));

    assert!(matches!(refused, Err(ChangeError::DiskFull { .. })), "{refused:?}");
    let is_left = |path: &std::path::PathBuf| path.starts_with("/data/streams");
    assert_eq!(world.files().into_iter().find(is_left), None);
    world.storage().clear_faults();
    world.run(engine.delete_partition(partition.id())).expect("the row is deleted too");
    world.kill(engine);
    let engine = world.open();
    assert!(engine.partitions().is_empty() && engine.failed_copies().is_empty());
}

/// A restart writes a checkpoint first. The reserve has space for that one and for the trim's.
#[test]
fn trim_after_a_restart_on_a_full_disk_frees_space() {
    for capacity_kib in [700, 900, 1_100, 1_234, 2_000, 5_000] {
        let world = SimulatedWorld::new(capacity_kib);
        let engine = world.open();
        let partition = world.partition(&engine);
        world.storage().set_capacity_bytes(capacity_kib << 10);
        let end = world.run(fill(&partition, &mut Workload::new(capacity_kib)));
        drop(partition);
        world.kill(engine);

        let engine = world.open();
        let partition = world.partition(&engine);
        let log = world.run(read_log(&partition)).expect("reads still work");
        assert_eq!(log.whole().len() as u64, end, "{capacity_kib} KiB");
        let start = world.run(partition.trim(Offset(end)));

        assert_eq!(start.expect("the reserve has space"), Offset(end));
        world.runtime().run_for(std::time::Duration::from_secs(5));
        let append = partition.append(batch(&["room".into()]), AppendOptions::default());
        assert_eq!(world.run(append).expect("space is free again").base_offset, Offset(end));
        drop(partition);
        world.close(engine);
    }
}

const COORDINATED: PartitionId = PartitionId { stream: StreamId(9), index: PartitionIndex(0) };

fn node() -> NodeId {
    NodeId::new(3).expect("a valid node id")
}

fn coordinated(config: &mut EngineConfig) {
    config.coordinator = Some(Coordinator { node: node(), cluster: 77 });
}

/// Takes ownership of a partition under a coordinator and fills the disk. Also returns the log end.
fn fill_as_owner(world: &SimulatedWorld, capacity_kib: u64) -> (Engine, Partition, Offset) {
    let engine = world.open_as(coordinated).expect("the engine opens");
    let spec = PartitionSpec { id: COORDINATED, name: name("s/0"), settings: small_segments() };
    let partition = world.run(engine.create_partition(spec)).expect("the disk has space");
    world.run(engine.gate().grant(grant(&engine, 1))).expect("the disk has space");
    world.storage().set_capacity_bytes(capacity_kib << 10);
    let end = world.run(fill(&partition, &mut Workload::new(capacity_kib)));
    (engine, partition, Offset(end))
}

/// A grant writes a marker, which may need a new segment. The reserve has space for that.
#[test]
fn grant_succeeds_on_a_full_disk() {
    for capacity_kib in [700, 900, 1_100, 1_234, 2_000] {
        let world = SimulatedWorld::new(capacity_kib);
        let (engine, partition, end) = fill_as_owner(&world, capacity_kib);

        for term in 2..6 {
            let granted = world.run(engine.gate().grant(grant(&engine, term)));
            let granted = granted.expect("the reserve has space");
            assert_eq!((granted.epoch, granted.start), (Epoch::named(term, node()), end));
        }
        let log = world.run(read_log(&partition)).expect("reads still work");
        assert_eq!(log.whole().len() as u64, end.0);
        drop(partition);
        world.close(engine);
    }
}

/// After a restart, every epoch begins in a new segment. Only an owner may trim, so the grant must
/// succeed.
#[test]
fn grant_after_a_restart_on_a_full_disk_lets_a_trim_free_space() {
    for capacity_kib in [700, 900, 1_100, 1_234, 2_000, 5_000] {
        let world = SimulatedWorld::new(capacity_kib);
        let (engine, partition, end) = fill_as_owner(&world, capacity_kib);
        drop(partition);
        world.kill(engine);
        let engine = world.open_as(coordinated).expect("the engine opens");
        let partition = engine.partition(&COORDINATED).expect("it exists");

        let granted = world.run(engine.gate().grant(grant(&engine, 2)));

        assert_eq!(granted.expect("the reserve has space").start, end, "{capacity_kib} KiB");
        assert_eq!(world.run(partition.trim(end)).expect("the owner may trim"), end);
        world.runtime().run_for(std::time::Duration::from_secs(5));
        let append = partition.append(batch(&["room".into()]), AppendOptions::default());
        assert_eq!(world.run(append).expect("space is free again").base_offset, end);
        drop(partition);
        world.close(engine);
    }
}

/// The checkpoint that closes a full segment never finds space. The engine must still close.
#[test]
fn close_on_a_permanently_full_disk_completes_and_loses_nothing() {
    let world = SimulatedWorld::new(23);
    let (engine, partition, end) = fill_until_close_fails(&world);

    let report = world.run(engine.close()).expect("it completes");

    assert_eq!(report.unclean, [partition.id()]);
    drop((engine, partition));
    world.storage().clear_faults();
    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert_eq!(log.whole().len() as u64, end);
    world.close(engine);
}

/// Settings that were not persisted do not take effect, so a retry of the same change must write
/// them.
#[test]
fn alter_refused_on_a_full_disk_succeeds_on_retry() {
    let world = SimulatedWorld::new(22);
    let engine = world.open();
    drop(world.partition(&engine));
    world.close(engine);
    let engine = world.open();
    let partition = world.partition(&engine);
    deny_space_to_the_table(&world);
    let settings = PartitionSettings { segment_bytes: 1 << 20, ..small_segments() };

    let refused = world.run(partition.alter(settings));
    assert!(matches!(refused, Err(ChangeError::DiskFull { .. })), "{refused:?}");
    world.storage().clear_faults();
    world.run(partition.alter(settings)).expect("space is free again");

    assert_eq!(only_row(&world).settings.segment_bytes, 1 << 20);
    drop(partition);
    world.close(engine);
}

fn grant(engine: &Engine, term: u32) -> Grant {
    let partition = COORDINATED;
    let node = node();
    let members = vec![Member { node, storage: engine.storage() }];
    let policy = Policy::ServeSettled;
    let descriptor = Descriptor {
        term,
        set: ReplicaSet { members, ack_quorum: 1 },
        seal_sets: Vec::new(),
        policy,
        loss_generation: 0,
        successors: Vec::new(),
    };
    let epoch = Epoch::named(term, node);
    let index = u64::from(term);
    Grant { partition, epoch, descriptor, policy, lineage: 1, index, start: None }
}

/// The engine uses the last free space for shorter segments before it refuses appends.
#[test]
fn segments_become_shorter_before_appends_are_refused() {
    let world = SimulatedWorld::new(21);
    let engine = world.open();
    let partition = world.partition(&engine);
    const CAPACITY: u64 = 1_500 << 10;
    world.storage().set_capacity_bytes(CAPACITY);

    let end = world.run(fill(&partition, &mut Workload::new(21)));

    let shard = engine.metrics().shards[0];
    assert!(shard.shortened_segments > 0 && shard.disk_full > 0, "{shard:?}");
    let lengths = world.files().into_iter().map(|path| world.read_file(&path).len() as u64);
    let left = CAPACITY - lengths.sum::<u64>();
    assert!((CAPACITY / 64..CAPACITY / 8).contains(&left), "{left} bytes left, {end} records");
    drop(partition);
    world.close(engine);
}

/// The size of a filler file, because XFS cannot be smaller than 300 MiB.
const XFS_BALLAST_BYTES: u64 = 200 << 20;

#[test]
fn full_ext4_refuses_appends_until_space_is_free() {
    check_full_real_disk(EXT4, 1);
}

#[test]
fn full_xfs_refuses_appends_until_space_is_free() {
    check_full_real_disk(XFS, XFS_BALLAST_BYTES);
}

fn check_full_real_disk(kind: FileSystem, ballast_bytes: u64) {
    for is_crowded in [false, true] {
        fill_real_disk_and_free_space(kind, ballast_bytes, is_crowded);
    }
}

fn fill_real_disk_and_free_space(kind: FileSystem, ballast_bytes: u64, is_crowded: bool) {
    let Some(mounted) = Mounted::make(kind, TARGET) else { return };
    let at = mounted.path();
    let ballast = std::fs::File::create(at.join("ballast")).expect("the directory is writable");
    let flags = rustix::fs::FallocateFlags::empty();
    rustix::fs::fallocate(&ballast, flags, 0, ballast_bytes).expect("the disk has space");
    let mut config = RealWorld::config(&at.join("data"));
    config.limits.journal_bytes = Neighbours::JOURNAL_BYTES;
    let engine = palisade_engine::Engine::open(config.clone()).expect("the engine opens");
    let partition = run_real(engine.open_partition(&name("s/0"))).expect("the disk has space");
    let mut workload = Workload::new(19);

    let end = if is_crowded {
        // Small enough for the journal.
        let filling = fill_with(&partition, &mut workload, 20_000);
        run_real(run_real(Neighbours::start(&engine)).run_alongside(filling))
    } else {
        run_real(fill(&partition, &mut workload))
    };

    assert_eq!(engine.metrics().shards[0].journal_frames > 0, is_crowded);
    assert!(end > 20, "{end}");
    let log = run_real(read_log(&partition)).expect("reads still work");
    assert_eq!(log.whole().len() as u64, end);
    run_real(partition.trim(Offset(end / 2))).expect("a trim works on a full disk");
    // The engine checks for space once a second, and answers `DiskFull` until then.
    let appended = run_real(async {
        loop {
            let append = partition.append(batch(&["room".into()]), AppendOptions::default());
            match append.await {
                Ok(appended) => return appended,
                Err(AppendError::DiskFull { .. }) => tokio::task::yield_now().await,
                Err(error) => panic!("{error}"),
            }
        }
    });
    assert_eq!(appended.base_offset, Offset(end));
    drop(partition);
    run_real(engine.close()).expect("it closes");
    drop(engine);
    let engine = palisade_engine::Engine::open(config).expect("it opens again");
    let partition = run_real(engine.open_partition(&name("s/0"))).expect("it exists");
    let log = run_real(read_log(&partition)).expect("the read succeeds");
    assert_eq!((log.log_start, log.committed), (end / 2, end + 1));
    drop(partition);
    run_real(engine.close()).expect("it closes");
}

/// Another program has taken the last block when a segment fills up completely. The segment is
/// closed without its footer, which is only a cache, and appends resume once space is free.
#[test]
fn full_segment_is_closed_without_space_for_its_footer() {
    let world = SimulatedWorld::new(18);
    let engine = world.open();
    let partition = world.partition(&engine);
    let append = || world.run(partition.append(batch(&["small".into()]), AppendOptions::default()));
    for _ in 0..8 {
        append().expect("the disk has space");
    }
    world.runtime().run_for(std::time::Duration::from_secs(1));
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes);
    let refused = (0..100).find_map(|_| append().err());
    assert!(matches!(refused, Some(AppendError::DiskFull { .. })), "{refused:?}");

    world.storage().set_capacity_bytes(1 << 30);
    world.runtime().run_for(std::time::Duration::from_secs(5));

    append().expect("space is free again");
    drop(partition);
    world.close(engine);
}

/// A batch larger than the preallocated segment needs more space. It is refused before it gets an
/// offset, and smaller batches still succeed.
#[test]
fn batch_larger_than_the_next_segment_is_refused_if_it_cannot_grow() {
    let world = SimulatedWorld::new(24);
    let engine = world.open();
    let partition = world.partition(&engine);
    let append = |bytes: usize| {
        let records = [vec![7; bytes].into()];
        world.run(partition.append(batch(&records), AppendOptions::default()))
    };
    // Fill the first segment far enough to trigger preallocation of the next.
    for _ in 0..4 {
        append(20_000).expect("the disk has space");
    }
    world.runtime().run_for(std::time::Duration::from_secs(1));
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + (100 << 10));

    let refused = append(500_000);

    assert!(matches!(refused, Err(AppendError::DiskFull { .. })), "{refused:?}");
    world.runtime().run_for(std::time::Duration::from_secs(5));
    assert_eq!(append(1_000).expect("it fits in the next segment").base_offset, Offset(4));
    world.storage().set_capacity_bytes(1 << 30);
    assert_eq!(append(500_000).expect("space is free again").base_offset, Offset(5));
    drop(partition);
    world.kill(engine);
    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert_eq!(log.whole().len(), 6);
    world.close(engine);
}

/// The disk is completely full when the engine starts after a crash. It cannot persist the
/// recovered state, but it serves reads.
#[test]
fn crashed_partitions_on_a_full_disk_serve_reads_until_space_is_free() {
    for seed in 60..70 {
        let world = SimulatedWorld::new(seed);
        let names = [name("s/0"), name("s/1")];
        let open = |engine: &Engine| {
            names.clone().map(|it| world.run(engine.open_partition(&it)).expect("it exists"))
        };
        let engine = world.open();
        let partitions = open(&engine);
        let mut workload = Workload::new(seed);
        // Both partitions have journal-only groups. With some seeds, their first segments have
        // rolled.
        for _ in 0..20 + seed % 5 * 20 {
            for partition in &partitions {
                let append =
                    partition.append(batch(&[workload.record(4_000)]), AppendOptions::default());
                world.run(append).expect("the disk has space");
            }
        }
        let before = partitions
            .each_ref()
            .map(|it| world.run(read_log(it)).expect("the read succeeds").whole());
        drop(partitions);
        world.kill(engine);
        let space = world.storage().space();
        world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes);

        for _ in 0..2 {
            let engine = world.open();
            assert!(engine.report().set_aside.is_empty(), "seed {seed}: {:?}", engine.report());
            for (partition, before) in open(&engine).iter().zip(&before) {
                let log = world.run(read_log(partition)).expect("the read succeeds");
                assert!(log.whole() == *before, "seed {seed}");
            }
            world.kill(engine);
        }

        world.storage().set_capacity_bytes(1 << 30);
        let engine = world.open();
        for (partition, before) in open(&engine).iter().zip(&before) {
            let append = partition.append(batch(&["room".into()]), AppendOptions::default());
            assert_eq!(
                world.run(append).expect("the disk has space").base_offset.0,
                before.len() as u64
            );
        }
        world.close(engine);
    }
}
