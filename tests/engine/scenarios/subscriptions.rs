//! One subscription reads many partitions. `SlowPartitions::check` also compares one with plain
//! reads, after every crash and damage in the other scenarios.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join;
use palisade_engine::error::ReadError;
use palisade_engine::{AppendOptions, Delivery, Engine, Offset, Partition, Subscription};
use palisade_tests::slow_partitions::medium_journal;
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, SlowPartitions, World, batch};

use crate::TARGET;

/// Returns partitions whose records are all in packs.
fn stored(world: &impl World, slow: &SlowPartitions, rounds: u64) -> (Engine, Vec<Partition>) {
    let engine = world.open_as(medium_journal).expect("it opens");
    world.run(async { slow.append_rounds(&slow.open(&engine).await, rounds).await });
    world.close(engine);
    let engine = world.open_as(medium_journal).expect("it opens");
    let partitions = world.run(slow.open(&engine));
    (engine, partitions)
}

fn subscribe(partitions: &[Partition], from: u64) -> Subscription {
    let mut subscription = Subscription::new();
    for (token, partition) in partitions.iter().enumerate() {
        subscription.insert(token, partition, Offset(from));
    }
    subscription
}

/// Reads to the end, and returns each record's token and offset.
async fn drain(subscription: &mut Subscription) -> Vec<(usize, u64)> {
    let mut records = Vec::new();
    while let deliveries = subscription.read().await
        && !deliveries.is_empty()
    {
        for Delivery { token, result, .. } in deliveries {
            records.extend(
                result.expect("it reads").batches.iter().map(|it| (token, it.base_offset().0)),
            );
        }
    }
    records
}

#[test]
fn backlog_takes_few_disk_reads_and_no_copies() {
    let world = SimulatedWorld::new(1);
    let slow = SlowPartitions::new(100, 4_200);
    let (engine, partitions) = stored(&world, &slow, 20);
    let before = world.storage().operations();

    let records = world.run(drain(&mut subscribe(&partitions, 0)));

    let operations = world.storage().operations() - before;
    assert_eq!(records.len(), 2_000);
    assert!(operations < 100, "{operations} operations");
    assert_eq!(engine.metrics().shards[0].copied_reads, 0);
}

/// Each pack has only some of the partitions, and the first to be inserted are in the last packs.
#[test]
fn scan_starts_at_the_earliest_pack_that_any_partition_needs() {
    let world = SimulatedWorld::new(6);
    let slow = SlowPartitions::new(600, 4_200);
    let (engine, partitions) = stored(&world, &slow, 0);
    partitions.chunks(20).for_each(|some| world.run(slow.append_rounds(some, 1)));
    world.close(engine);
    let (_engine, mut partitions) = stored(&world, &slow, 0);
    partitions.reverse();

    let records = world.run(drain(&mut subscribe(&partitions, 0)));

    assert_eq!(records.len(), 600);
    assert!(records[0].0 > records[599].0, "the packs were read out of order");
}

/// The shard gets these changes in several parts.
#[test]
fn thousands_of_changes_apply_in_order_also_to_a_stopped_consumer() {
    let world = SimulatedWorld::new(5);
    let slow = SlowPartitions::new(1_200, 1_000);
    let (_engine, partitions) = stored(&world, &slow, 4);
    let mut subscription = subscribe(&partitions, 0);
    assert!(!world.run(subscription.read()).is_empty());
    world.runtime().run_for(Duration::from_secs(1));

    for (token, partition) in partitions.iter().enumerate() {
        subscription.insert(token, partition, Offset(3));
    }
    assert!((0..600).all(|token| subscription.remove(token)));

    let mut records = world.run(drain(&mut subscription));
    records.sort_unstable();
    assert_eq!(records, (600..1_200).map(|token| (token, 3)).collect::<Vec<_>>());
}

#[test]
fn waiting_ends_with_an_append_on_any_shard_and_with_the_engine() {
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(6, 10);
    let engine = world.open_as(|config| config.shards = 2).unwrap();
    let partitions = world.run(slow.open(&engine));
    let mut subscription = subscribe(&partitions, 0);

    for (index, partition) in partitions.iter().enumerate() {
        assert!(subscription.next().now_or_never().is_none());
        let (deliveries, appended) = world.run(join(subscription.next(), slow.append(partition)));
        appended.unwrap();
        assert!(
            matches!(deliveries[..], [Delivery { token, result: Ok(_), .. }] if token == index)
        );
    }
    world.run(engine.close()).unwrap();

    subscription.insert(9, &partitions[0], Offset(0));
    let ends: Vec<_> = (0..8).flat_map(|_| world.run(subscription.next())).collect();
    assert_eq!((ends.len(), subscription.len()), (7, 0));
    assert!(ends.iter().all(|it| matches!(it.result, Err(ReadError::Closed))), "{ends:?}");
}

#[test]
fn seek_removal_and_truncation_outdate_what_was_read_ahead() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(3, 10);
    let (_engine, partitions) = stored(&world, &slow, 3);
    let mut subscription = subscribe(&partitions, 0);
    assert!(world.run(async { subscription.next().now_or_never().is_none() }));
    world.runtime().run_for(Duration::from_secs(1));

    subscription.insert(0, &partitions[0], Offset(2));
    assert!(subscription.remove(1));
    world.run(slow.truncate(&partitions[2], 1));

    let mut records = world.run(drain(&mut subscription));
    records.sort_unstable();
    assert_eq!(records, [(0, 2), (2, 0)]);
    world.run(slow.truncate(&partitions[0], 1));
    let failed = world.run(subscription.next()).remove(0).result;
    assert!(matches!(failed, Err(ReadError::Truncated { from: Offset(3), to: Offset(1) })));
}

#[test]
fn stopped_consumer_keeps_no_pack_from_being_deleted() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(50, 9_000);
    let (engine, partitions) = stored(&world, &slow, 30);
    let mut subscription = subscribe(&partitions, 0);
    world.run(subscription.next());

    partitions.iter().for_each(|partition| world.run(slow.delete(&engine, partition)));
    world.runtime().run_for(Duration::from_secs(30));

    assert_eq!(crate::packs::files_with(&world, "pack").len(), 0);
    while !subscription.is_empty() {
        for Delivery { result, .. } in world.run(subscription.next()) {
            assert!(matches!(result, Ok(_) | Err(ReadError::Closed)), "{result:?}");
        }
    }
}

#[test]
fn long_backlog_does_not_starve_a_partition_near_its_end() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(8, 30_000);
    let engine = world.open_as(medium_journal).unwrap();
    let partitions = world.run(slow.open(&engine));
    for _ in 0..300 {
        world.run(slow.append_rounds(&partitions, 1));
        world.runtime().run_for(Duration::from_millis(20));
    }
    let mut subscription = subscribe(&partitions, 0);
    subscription.insert(7, &partitions[7], Offset(290));

    let records = world.run(drain(&mut subscription));

    assert_eq!(records.len(), 7 * 300 + 10);
    let waited = records.iter().position(|record| *record == (7, 290)).unwrap();
    assert!(waited < 7 * 220, "after {waited} records");
}

/// The subscription has no credit left when the record is replaced, so its feed never sees the log
/// end below its position.
#[test]
fn truncation_is_reported_to_a_consumer_that_lags_on_another_partition() {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let open = |text| world.run(engine.open_partition(&name(text))).unwrap();
    let [replaced, busy] = ["s/0", "s/1"].map(open);
    let append = |partition: &Partition| {
        world.run(partition.append(batch(&["r".into()]), AppendOptions::default())).unwrap();
        world.runtime().run_for(Duration::from_millis(100));
    };
    (0..2).for_each(|_| append(&replaced));
    let mut subscription = Subscription::new();
    subscription.insert(0, &replaced, Offset(0));
    subscription.insert(1, &busy, Offset(0));
    while !world.run(subscription.read()).is_empty() {}
    (0..10).for_each(|_| append(&busy));

    world.run(replaced.truncate(Offset(1))).unwrap();
    append(&replaced);

    let reads = std::iter::repeat_with(|| world.run(subscription.read()));
    let deliveries = reads.take_while(|it| !it.is_empty()).flatten();
    let results: Vec<_> = deliveries.filter(|it| it.token == 0).map(|it| it.result).collect();
    assert!(
        matches!(results[..], [Err(ReadError::Truncated { to: Offset(1), .. })]),
        "{results:?}"
    );
}
