//! Writers and readers that wait at a limit, and the calls that wait for a commit.

use std::time::Duration;

use futures_util::future::{join, join_all};
use futures_util::{FutureExt, StreamExt, TryStreamExt};
use palisade_engine::error::{AppendError, ReadError};
use palisade_engine::{
    AppendOptions, Durability, EngineConfig, IoChoice, Offset, Partition, Read, RecordBatch, Wait,
};
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, World};

use crate::TARGET;

const ACCEPTED: AppendOptions = AppendOptions {
    durability: Durability::Accepted,
    expected_offset: None,
    client_time: palisade_engine::WallTime::UNKNOWN,
    producer: palisade_engine::Producer { id: 0, epoch: 0, sequence: 0 },
    is_first_try: false,
};

fn numbered(number: u32, bytes: usize) -> RecordBatch {
    let mut record = number.to_le_bytes().to_vec();
    record.resize(bytes, 0);
    RecordBatch::single(&record).expect("the record fits")
}

async fn numbers(log: &Partition, from: u64) -> Vec<u32> {
    let number = |record: palisade_engine::StoredRecord| {
        u32::from_le_bytes(*record.value().first_chunk().expect("a numbered record"))
    };
    let numbers = log.reader(Offset(from)).into_records().map_ok(number);
    numbers.try_collect().await.expect("a reader never fails at a limit")
}

fn tight(config: &mut EngineConfig) {
    config.arena_bytes = 2 << 20;
    config.limits.mailbox_slots = 8;
    config.limits.appends_in_flight_max = 16;
    config.limits.gathered_bytes_max = 256 << 10;
}

/// Each of `logs` partitions gets `count` batches from an appender of its own, all at once.
fn appends_arrive_in_order(
    world: &impl World,
    change: fn(&mut EngineConfig),
    logs: usize,
    count: u32,
) {
    let engine = world.open_as(change).expect("the open succeeds");
    let open = |index| world.run(engine.open_partition(&name(&format!("s/{index}"))));
    let logs: Vec<_> = (0..logs).map(|index| open(index).expect("no fault occurs")).collect();
    let write = async |log: Partition| {
        let mut appender = log.appender();
        for number in 0..count {
            let bytes = if number % 100 == 99 { 300 << 10 } else { 100 };
            appender
                .send(numbered(number, bytes), AppendOptions::default())
                .await
                .expect("it waits");
        }
        appender.flush().await.expect("no fault occurs");
        assert_eq!(numbers(&log, 0).await, Vec::from_iter(0..count));
    };

    world.run(join_all(logs.into_iter().map(write)));

    assert!(engine.metrics().shards.iter().all(|shard| shard.busy == 0));
}

#[test]
fn twenty_thousand_appends_sent_without_waiting_arrive_in_order() {
    appends_arrive_in_order(&RealWorld::new(TARGET), |_| {}, 1, 20_000);
}

#[test]
fn appenders_wait_at_every_limit() {
    appends_arrive_in_order(&RealWorld::new(TARGET), tight, 12, 400);
    appends_arrive_in_order(&RealWorld::with_io(TARGET, IoChoice::Blocking), tight, 1, 1_000);
    for seed in 0..4 {
        appends_arrive_in_order(&SimulatedWorld::new(seed), tight, 12, 200);
    }
}

#[test]
fn appender_appends_nothing_behind_a_failed_batch() {
    let world = RealWorld::new(TARGET);
    let log = world.partition(&world.open());
    world.run(async {
        let mut appender = log.appender();
        let wrong = AppendOptions { expected_offset: Some(Offset(99)), ..AppendOptions::default() };
        let first = appender.append(numbered(0, 8), AppendOptions::default()).await.expect("room");
        appender.send(numbered(1, 8), wrong).await.expect("room");

        let later =
            async { appender.append(numbered(2, 8), AppendOptions::default()).await?.await }.await;

        assert!(
            matches!(later, Err(AppendError::EarlierFailed | AppendError::OffsetMismatch { .. })),
            "{later:?}"
        );
        assert!(matches!(appender.flush().await, Err(AppendError::OffsetMismatch { .. })));
        assert_eq!(first.await.expect("no fault occurs").base_offset, Offset(0));
        assert_eq!(numbers(&log, 0).await, [0]);
    });
}

#[test]
fn three_hundred_readers_catch_up_at_once() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    world.run(async {
        let mut appender =
            engine.open_partition(&name("s/0")).await.expect("no fault occurs").appender();
        for number in 0..300 {
            appender
                .send(numbered(number, 10_000), AppendOptions::default())
                .await
                .expect("it waits");
        }
        appender.flush().await.expect("no fault occurs");
    });
    world.close(engine);
    let engine =
        world.open_as(|config| config.limits.mailbox_slots = 100).expect("the open succeeds");
    let log = engine.find(&name("s/0")).expect("it was created");

    let found = world.run(join_all((0..300).map(|from| numbers(&log, from))));

    for (from, found) in (0..).zip(found) {
        assert_eq!(found, Vec::from_iter(from..300));
    }
}

fn accepted_records_can_be_awaited(world: &impl World) {
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        assert_eq!(log.sync().await.expect("an empty log is synced"), Offset(0));
        let wait = Wait::UpTo(Duration::from_secs(60));
        for number in 0..20 {
            drop(log.append(numbered(number, 8), ACCEPTED));
            let at = log
                .append(numbered(number, 8), ACCEPTED)
                .await
                .expect("no fault occurs")
                .base_offset;
            match number % 3 {
                0 => assert_eq!(
                    log.read(Read { wait, ..Read::from(at) })
                        .await
                        .expect("it waits")
                        .next_offset
                        .0,
                    at.0 + 1
                ),
                1 => assert!(log.wait_for(at).await.expect("it waits").committed > at),
                _ => assert_eq!(log.sync().await.expect("no fault occurs").0, at.0 + 1),
            }
            assert!(log.watermarks().committed > at);
        }
        let beyond = log.read(Read { wait, ..Read::from(Offset(41)) }).await;
        assert!(matches!(beyond, Err(ReadError::BeyondEnd { .. })), "{beyond:?}");
        let (never, _) = join(log.wait_for(Offset(99)), log.close_partition()).await;
        assert!(matches!(never, Err(ReadError::Closed)), "{never:?}");
    });
}

#[test]
fn read_sync_and_wait_for_see_what_was_accepted() {
    accepted_records_can_be_awaited(&SimulatedWorld::new(1));
    accepted_records_can_be_awaited(&RealWorld::new(TARGET));
}

#[test]
fn synced_records_survive_a_power_cut() {
    let world = SimulatedWorld::new(2);
    let log = world.partition(&world.open());
    world.run(async {
        for number in 0..10 {
            log.append(numbered(number, 100 << 10), ACCEPTED).await.expect("no fault occurs");
        }
        log.sync().await.expect("no fault occurs");
    });

    world.crash(palisade_tests::Crash::LoseUnsynced);

    assert_eq!(world.run(numbers(&world.partition(&world.open()), 0)), Vec::from_iter(0..10));
}

#[test]
fn record_stream_starts_inside_a_batch_and_ends_with_its_partition() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        let three = palisade_tests::batch(&["a".into(), "b".into(), "c".into()]);
        log.append(three, AppendOptions::default()).await.expect("no fault occurs");
        let mut records = log.records(Offset(2));

        let first = records.next().await.expect("a record").expect("no fault occurs");
        assert_eq!((first.offset(), &first.value()[..]), (Offset(2), &b"c"[..]));
        assert!(records.next().now_or_never().is_none());
        engine.delete_partition(log.id()).await.expect("no fault occurs");

        assert_eq!(records.count().await, 0);
    });
}
