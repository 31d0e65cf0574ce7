//! Appends that wait for journal space or memory: they cost nothing while they wait, and neither
//! readers nor smaller appends can keep them waiting.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{Either, join, join_all, select};
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{AppendOptions, Engine, Partition, Read, RecordBatch, Subscription};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::slow_partitions::{medium_journal, small_journal};
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, SlowPartitions, World};

use crate::TARGET;

/// Appends a record of `bytes`, and waits at every limit.
async fn append(partition: &Partition, bytes: usize) -> Result<(), AppendError> {
    let batch = RecordBatch::single(&vec![7; bytes]).expect("the record fits a batch");
    partition.appender().append(batch, AppendOptions::default()).await?.await.map(drop)
}

async fn append_to_all(partitions: &[Partition], bytes: usize) {
    for appended in join_all(partitions.iter().map(|it| append(it, bytes))).await {
        appended.expect("no fault occurs");
    }
}

fn delay_writes(world: &SimulatedWorld, extension: &str, delay: Duration) {
    let fault = Fault::new(DiskOperation::Write, FaultKind::Delay(delay));
    world.storage().inject(fault.with_extension(extension).for_ever());
}

/// Appends to all partitions, and counts the shard's loop iterations during a second in which
/// many of those appends wait.
fn iterations_while_waiting(
    world: &SimulatedWorld,
    engine: &Engine,
    partitions: &[Partition],
    bytes: usize,
) -> u64 {
    let shard = || engine.metrics().shards[0];
    let admitted_before = shard().appends;
    let count = async {
        world.runtime().sleep(Duration::from_millis(500)).await;
        let before = shard().turns;
        world.runtime().sleep(Duration::from_secs(1)).await;
        assert!(shard().appends - admitted_before < partitions.len() as u64 / 2);
        world.storage().clear_faults();
        shard().turns - before
    };
    world.run(join(append_to_all(partitions, bytes), count)).1
}

#[test]
fn appends_that_wait_for_the_journal_leave_the_shard_idle() {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(small_journal).unwrap();
    let partitions = world.run(SlowPartitions::new(200, 0).open(&engine));
    world.run(append_to_all(&partitions, 10));
    delay_writes(&world, "pack", Duration::from_secs(2));

    let iterations = iterations_while_waiting(&world, &engine, &partitions, 3000);

    assert!(iterations < 30, "{iterations} iterations");
}

#[test]
fn appends_that_wait_for_memory_leave_the_shard_idle() {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(|config| {
        config.arena_bytes = 1 << 20;
        config.limits.journal_bytes = 0;
    });
    let engine = engine.unwrap();
    let partitions = world.run(SlowPartitions::new(60, 0).open(&engine));
    world.run(append_to_all(&partitions, 10));
    delay_writes(&world, "segment", Duration::from_secs(2));

    let iterations = iterations_while_waiting(&world, &engine, &partitions, 40_000);

    assert!(iterations < 30, "{iterations} iterations");
}

/// Keeps one append of `small_bytes` in flight on each partition but the first. Returns how many of
/// them end while the first partition appends `large_bytes`, or `None` if that takes ten seconds.
fn overtakers(
    world: &SimulatedWorld,
    partitions: &[Partition],
    small_bytes: usize,
    large_bytes: usize,
) -> Option<usize> {
    let appended = Cell::new(0);
    let is_over = Cell::new(false);
    let keep_appending = async |partition| {
        while !is_over.get() {
            append(partition, small_bytes).await.expect("no fault occurs");
            appended.update(|count| count + 1);
        }
    };
    let large = async {
        world.runtime().sleep(Duration::from_millis(300)).await;
        let before = appended.get();
        let large = Box::pin(append(&partitions[0], large_bytes));
        let ended = select(large, world.runtime().sleep(Duration::from_secs(10))).await;
        is_over.set(true);
        matches!(ended, Either::Left((Ok(()), _))).then(|| appended.get() - before)
    };
    world.run(join(join_all(partitions[1..].iter().map(keep_appending)), large)).1
}

#[test]
fn large_batch_keeps_its_turn_for_the_journal() {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(medium_journal).unwrap();
    let partitions = world.run(SlowPartitions::new(300, 0).open(&engine));
    world.run(append_to_all(&partitions, 10));
    delay_writes(&world, "pack", Duration::from_millis(100));

    let overtakers = overtakers(&world, &partitions, 8000, 70_000);
    assert!(overtakers.is_some_and(|count| count <= 2 * partitions.len()), "{overtakers:?}");
}

#[test]
fn large_batch_keeps_its_turn_for_memory() {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(|config| {
        config.arena_bytes = 1 << 20;
        config.limits.journal_bytes = 0;
    });
    let engine = engine.unwrap();
    let partitions = world.run(SlowPartitions::new(40, 0).open(&engine));
    world.run(append_to_all(&partitions, 10));
    world.run(append(&partitions[0], 250_000)).unwrap();
    delay_writes(&world, "segment", Duration::from_millis(50));

    let overtakers = overtakers(&world, &partitions, 40_000, 250_000);
    assert!(overtakers.is_some_and(|count| count <= 10 * partitions.len()), "{overtakers:?}");
}

/// Readers keep batches from all over the arena, in subscriptions and in their own hands.
fn append_beside_stalled_readers(world: &impl World, arena_bytes: usize, lent_percent_max: usize) {
    let engine = world.open_as(|config| {
        config.arena_bytes = arena_bytes;
        config.limits.lent_percent_max = lent_percent_max;
        config.settings.segment_bytes = 8 << 20;
    });
    let engine = engine.expect("the engine opens");
    world.run(async {
        let topic = engine.open_partition(&name("topic/0")).await.expect("it opens");
        let other = engine.open_partition(&name("other/0")).await.expect("it opens");
        let copied_reads = || engine.metrics().shards[0].copied_reads;
        let mut stalled = Vec::new();
        for _ in 0..arena_bytes / 150_000 {
            let end = topic.watermarks().committed;
            let mut subscription = Subscription::new();
            subscription.insert(0, &topic, end);
            subscription.read().await;
            for partition in [&topic, &other, &topic] {
                append(partition, 100_000).await.expect("no fault occurs");
            }
            stalled.push((subscription, topic.read(Read::from(end)).await.expect("it is there")));
            assert!(stalled.len() > 3 || copied_reads() == 0, "the first readers get no copies");
        }
        assert!(copied_reads() > 0, "the readers have used up their share");

        for share in [32, 16, 8, 4] {
            append(&other, arena_bytes / share - 1000).await.expect("readers hold no append up");
        }
    });
}

#[test]
fn largest_batch_is_appended_whatever_readers_hold() {
    for (seed, arena_kib, lent_percent_max) in [(1, 8192, 60), (2, 5000, 60), (3, 8192, 100)] {
        append_beside_stalled_readers(
            &SimulatedWorld::new(seed),
            arena_kib << 10,
            lent_percent_max,
        );
    }
    append_beside_stalled_readers(&RealWorld::new(TARGET), 8 << 20, 60);
}

#[test]
fn trim_ends_a_full_disk_at_once() {
    let world = SimulatedWorld::new(9);
    let engine = world.open();
    let log = world.run(engine.open_partition(&name("full/0"))).expect("it opens");
    world.storage().set_capacity_bytes(4 << 20);
    let append = || {
        let batch = RecordBatch::single(&[7; 20_000]).expect("the record fits a batch");
        world.run(log.append(batch, AppendOptions::default()))
    };
    let refused = std::iter::repeat_with(append).find_map(Result::err);
    assert!(matches!(refused, Some(AppendError::DiskFull { .. })), "{refused:?}");

    world.run(log.trim(log.watermarks().committed)).expect("a trim may use the reserve");
    world.runtime().run_for(Duration::from_millis(100));

    append().expect("the trim has woken the log");
    world.close(engine);
}
