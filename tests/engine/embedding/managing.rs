//! Settings, streams, first offsets and the ends of epochs.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::error::ChangeError;
use palisade_engine::{AppendOptions, Appended, Epoch, Offset, Partition, Read, Setting};
use palisade_tests::world::{name, small_segments};
use palisade_tests::{RealWorld, SimulatedWorld, World, batch};

use crate::TARGET;

async fn put(log: &Partition) -> Appended {
    log.append(batch(&["record".into()]), AppendOptions::default()).await.expect("no fault occurs")
}

#[test]
fn settings_are_given_at_creation_and_changed_one_at_a_time() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let created = small_segments().with(Setting::SegmentBytes(8 << 20));
    let [bytes, age] = [
        Setting::RetentionBytes(Some(1 << 30)),
        Setting::RetentionAge(Some(Duration::from_secs(60))),
    ];
    world.run(async {
        let log = engine.open_partition_with(&name("s/0"), created).await.expect("no fault occurs");
        assert_eq!(log.settings().await.expect("it is open"), created);

        let (first, second) = join(log.set(bytes), log.set(age)).await;

        first.and(second).expect("no fault occurs");
    });
    world.kill(engine);
    let log = world.run(world.open().open_partition(&name("s/0"))).expect("it exists");
    assert_eq!(world.run(log.settings()).expect("it is open"), created.with(bytes).with(age));
}

#[test]
fn partitions_are_listed_and_deleted_by_stream() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    world.run(async {
        for partition in ["b/10", "a/0", "b/2", "bb/0"] {
            put(&engine.open_partition(&name(partition)).await.expect("no fault occurs")).await;
        }
        let names: Vec<_> =
            engine.stream_partitions("b").iter().map(|it| it.name().to_string()).collect();
        assert_eq!(names, ["b/2", "b/10"]);

        assert_eq!(engine.delete_stream("b").await.expect("no fault occurs"), 2);
        assert_eq!(engine.delete_stream("b").await.expect("no fault occurs"), 0);
    });
    world.kill(engine);
    assert_eq!(
        world.open().streams().iter().map(|it| it.as_str()).collect::<Vec<_>>(),
        ["a", "bb"]
    );
}

/// With `others`, the partition is packed.
fn log_starts_at_an_offset(world: &impl World, others: u32) {
    let engine = world.open();
    for index in 0..others {
        world
            .run(engine.open_partition(&name(&format!("other/{index}"))))
            .expect("no fault occurs");
    }
    world.run(world.partition(&engine).start_at(Offset(1_000))).expect("the log is new");
    world.kill(engine);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        assert_eq!(
            (log.watermarks().log_start, put(&log).await.base_offset),
            (Offset(1_000), Offset(1_000))
        );
        assert!(matches!(log.start_at(Offset(2_000)).await, Err(ChangeError::NotEmpty { .. })));
        log.trim(Offset(1_001)).await.expect("no fault occurs");
        assert!(matches!(log.start_at(Offset(5)).await, Err(ChangeError::OutOfRange { .. })));
        log.start_at(Offset(2_000)).await.expect("the log is empty");
        assert_eq!(put(&log).await.base_offset, Offset(2_000));
    });
    drop(log);
    world.kill(engine);
    let read = world
        .run(world.partition(&world.open()).read(Read::from(Offset(2_000))))
        .expect("no fault occurs");
    assert_eq!((read.watermarks.log_start, read.next_offset), (Offset(2_000), Offset(2_001)));
}

#[test]
fn empty_log_can_start_at_any_later_offset() {
    for others in [0, 16] {
        log_starts_at_an_offset(&SimulatedWorld::new(1), others);
        log_starts_at_an_offset(&RealWorld::new(TARGET), others);
    }
}

#[test]
fn epoch_ends_where_the_next_one_starts() {
    let world = SimulatedWorld::new(2);
    let log = world.partition(&world.open());
    world.run(async {
        let first = put(&log).await.epoch;
        put(&log).await;
        put(&log).await;
        log.truncate(Offset(2)).await.expect("a batch ends there");
        let second = put(&log).await.epoch;

        let mut ends = Vec::new();
        for epoch in [Epoch::NONE, first, second, Epoch::from_packed(u64::MAX)] {
            ends.push(
                log.epoch_end(epoch)
                    .await
                    .expect("it is open")
                    .map(|end| (end.epoch, end.end_offset.0)),
            );
        }

        assert_eq!(ends, [None, Some((first, 2)), Some((second, 3)), Some((second, 3))]);
    });
}
