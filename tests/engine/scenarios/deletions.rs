//! A partition is deleted atomically, whenever the machine crashes, and its leftovers block no
//! other partition.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Engine, Offset, Partition};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{
    SimulatedWorld, SlowPartitions, Workload, World, batch, crash_everywhere, crash_in, read_log,
};

use crate::packs::fill;

async fn append_all(partition: &Partition, records: &[bytes::Bytes]) {
    for record in records {
        let append =
            partition.append(batch(std::slice::from_ref(record)), AppendOptions::default());
        append.await.expect("no fault occurs");
    }
}

#[test]
fn crash_in_a_deletion_leaves_all_or_nothing() {
    crash_everywhere(|world, operation, crash| {
        let engine = world.open();
        let partition = world.partition(&engine);
        let mut workload = Workload::new(operation);
        let records: Vec<_> = (0..6).map(|_| workload.record(100)).collect();
        world.run(async {
            for two in records.chunks(2) {
                append_all(&partition, two).await;
                partition.roll().await.expect("no fault occurs");
            }
        });
        crash_in(world, operation);
        let has_crashed = world.run_to_crash(async {
            engine.delete_partition(partition.id()).await.expect("no fault occurs");
        });
        world.crash(crash);
        drop(engine);

        let engine = world.open();
        assert!(engine.report().set_aside.is_empty(), "{:?}", engine.report());
        world.run(engine.open_partition(&name("other/0"))).expect("the name is free");
        if let Some(left) = engine.find(&name("s/0")) {
            assert!(world.run(read_log(&left)).expect("the read succeeds").whole() == records);
            world.run(engine.delete_partition(left.id())).expect("no fault occurs");
        }
        let stream = partition.id().stream.to_string();
        let is_left = |path: &std::path::PathBuf| path.to_string_lossy().contains(&stream);
        assert_eq!(world.files().into_iter().find(is_left), None);
        world.close(engine);
        has_crashed
    });
}

/// Returns a partition whose disk was full and has space again. Its next segment is being
/// preallocated, slowly.
fn with_slow_preallocation(world: &SimulatedWorld) -> (Engine, Partition) {
    let engine = world.open();
    let partition = world.partition(&engine);
    world.storage().set_capacity_bytes(900 << 10);
    let mut workload = Workload::new(2);
    world.run(async {
        loop {
            let append =
                partition.append(batch(&[workload.record(50_000)]), AppendOptions::default());
            match append.await {
                Ok(_) => {}
                Err(AppendError::DiskFull { .. }) => return,
                Err(error) => panic!("{error}"),
            }
        }
    });
    // The full segment is being closed.
    world.runtime().run_for(Duration::from_millis(500));
    world.storage().set_capacity_bytes(1 << 30);
    let slow = FaultKind::Delay(Duration::from_secs(3));
    world.storage().inject(Fault::new(DiskOperation::Sync, slow).with_extension("segment"));
    world.runtime().run_for(Duration::from_secs(1));
    (engine, partition)
}

#[test]
fn preallocation_for_a_deleted_partition_leaves_its_successor_alone() {
    let world = SimulatedWorld::new(61);
    let (engine, partition) = with_slow_preallocation(&world);
    world.run(engine.delete_partition(partition.id())).expect("no fault occurs");
    let partition = world.partition(&engine);
    let records = [bytes::Bytes::from("first"), bytes::Bytes::from("second")];
    world.run(append_all(&partition, &records));
    world.runtime().run_for(Duration::from_secs(10));
    drop(partition);
    world.kill(engine);

    let engine = world.open();

    let partition = world.partition(&engine);
    assert!(world.run(read_log(&partition)).expect("the read succeeds").whole() == records);
    world.close(engine);
}

#[test]
fn preallocation_for_a_closed_partition_leaves_it_clean() {
    let world = SimulatedWorld::new(62);
    let (engine, partition) = with_slow_preallocation(&world);
    let end = world.run(partition.close_partition()).expect("no fault occurs");
    world.runtime().run_for(Duration::from_secs(10));
    drop(partition);
    world.kill(engine);

    let engine = world.open();

    let opened = &engine.report().partitions[0];
    assert!(opened.recovery.is_none(), "{opened:?}");
    assert_eq!(world.partition(&engine).watermarks().log_end, end);
    world.close(engine);
}

/// A deletion continues after its future is dropped, and the name is free once it completes.
#[test]
fn deletion_that_is_not_awaited_frees_the_name() {
    let world = SimulatedWorld::new(63);
    let engine = world.open();
    let partition = world.partition(&engine);
    world.run(append_all(&partition, &["old".into()]));
    world.run(async {
        let answer = pin!(engine.delete_partition(partition.id())).now_or_never();
        assert!(answer.is_none(), "{answer:?}");
    });
    world.runtime().run_for(Duration::from_secs(1));

    let partition = world.partition(&engine);

    let append = partition.append(batch(&["new".into()]), AppendOptions::default());
    assert_eq!(world.run(append).expect("the partition is new").base_offset, Offset(0));
    world.close(engine);
}

#[test]
fn engine_closes_during_a_deletion_that_waits_for_appends() {
    for seed in 0..60 {
        let world = SimulatedWorld::new(seed);
        let (engine, partitions) = fill(&world, &SlowPartitions::new(3, 100), 2);
        for _ in 0..=seed {
            world.runtime().run_for(Duration::from_micros(seed * 7));
            for partition in &partitions {
                drop(partition.append(batch(&["record".into()]), AppendOptions::default()));
            }
        }
        assert!(pin!(engine.delete_partition(partitions[0].id())).now_or_never().is_none());
        world.runtime().run_for(Duration::from_micros(seed % 3));

        let mut closing = pin!(engine.close());
        assert!(closing.as_mut().now_or_never().is_none());
        world.runtime().run_for(Duration::from_secs(10));

        let report = closing.now_or_never().expect("the close ends").expect("no fault occurs");
        assert_eq!(report.unclean, []);
    }
}

/// Deleting frees space, so it must not need any.
#[test]
fn partition_is_deleted_on_a_completely_full_disk() {
    let world = SimulatedWorld::new(31);
    let engine = world.open();
    let partition = world.partition(&engine);
    let append = partition.append(batch(&["record".into()]), AppendOptions::default());
    world.run(append).expect("the disk has space");
    let full = Fault::new(DiskOperation::Write, FaultKind::NoSpace).for_ever();
    world.storage().inject(full.with_extension("new"));
    world.storage().inject(
        Fault::new(DiskOperation::Write, FaultKind::NoSpace).for_ever().under("/data/streams"),
    );

    world.run(engine.delete_partition(partition.id())).expect("deletion needs no space");

    drop(partition);
    assert!(
        world.files().iter().all(|path| !path.starts_with("/data/streams")),
        "{:?}",
        world.files()
    );
}
