//! What another protocol needs: opaque batches, Kafka's sequence rules, and search by timestamp.

use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::AppendError;
use palisade_engine::{
    AppendOptions, Compression, Offset, Partition, Producer, Read, Record, RecordBatch, Sequences,
    WallTime,
};
use palisade_engine_simulation::SimulatedClockKind::Wall;
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, World};

use crate::TARGET;

async fn send(
    log: &Partition,
    (id, epoch, sequence): (u64, u32, u64),
    records: u32,
) -> Result<u64, AppendError> {
    let batch =
        RecordBatch::opaque(Bytes::from_static(b"foreign"), records).expect("within the limits");
    let options =
        AppendOptions { producer: Producer { id, epoch, sequence }, ..AppendOptions::default() };
    log.append(batch, options).await.map(|appended| appended.base_offset.0)
}

/// Uses enough partitions that the batches go through the journal into packs.
fn opaque_batches_survive_a_kill(world: &impl World) {
    let engine = world.open();
    let open = async |engine: &palisade_engine::Engine, index: u32| {
        let log =
            engine.open_partition(&name(&format!("s/{index}"))).await.expect("no fault occurs");
        log.with_sequences(Sequences::CountRecords)
    };
    world.run(async {
        for index in 0..12 {
            let log = open(&engine, index).await;
            assert_eq!(send(&log, (1, 0, 0), 100_000).await.expect("no fault occurs"), 0);
            assert_eq!(send(&log, (1, 0, 100_000), 5).await.expect("no fault occurs"), 100_000);
        }
    });

    world.kill(engine);

    let engine = world.open();
    world.run(async {
        for index in 0..12 {
            let log = open(&engine, index).await;
            let read = log.read(Read::from(Offset(77))).await.expect("no fault occurs");
            assert_eq!(
                (read.batches[0].payload(), read.batches[0].records()),
                ("foreign".into(), 100_000)
            );
            assert_eq!(send(&log, (1, 0, 100_000), 5).await.expect("a retry"), 100_000);
            assert_eq!(send(&log, (1, 0, 100_005), 1).await.expect("the next batch"), 100_005);
        }
    });
}

#[test]
fn opaque_batches_and_their_producers_are_recovered() {
    opaque_batches_survive_a_kill(&SimulatedWorld::new(1));
    opaque_batches_survive_a_kill(&RealWorld::new(TARGET));
}

#[test]
fn sequences_count_records_start_at_zero_and_wrap() {
    let world = SimulatedWorld::new(2);
    let log = world.partition(&world.open()).with_sequences(Sequences::CountRecords);
    let last = (1 << 31) - 1;
    world.run(async {
        let overtaking = send(&log, (1, 3, 2), 5).await;
        assert!(matches!(overtaking, Err(AppendError::OutOfOrder { expected: 0, .. })));
        let step = 1 << 20;
        let batches = (0..last - 1).step_by(step).map(|sequence| {
            let records = u32::try_from((last - 1 - sequence).min(step as u64));
            send(&log, (1, 3, sequence), records.expect("it is one step"))
        });
        for batch in batches {
            batch.await.expect("the next batch");
        }
        assert_eq!(send(&log, (1, 3, last - 1), 5).await.expect("the next batch"), last - 1);
        assert_eq!(send(&log, (1, 3, 3), 2).await.expect("the sequence has wrapped"), last + 4);
        assert_eq!(send(&log, (1, 3, last - 1), 5).await.expect("a retry"), last - 1);
        let refusals = [(3, 6), (3, last - 9), (4, 5), (2, 5)];
        for ((epoch, sequence), expected) in
            refusals.into_iter().zip([Some(5), Some(5), Some(0), None])
        {
            match send(&log, (1, epoch, sequence), 1).await {
                Err(AppendError::OutOfOrder { expected: got, .. }) => {
                    assert_eq!(Some(got), expected)
                }
                Err(AppendError::ProducerFenced { epoch: 3 }) => assert_eq!(None, expected),
                other => panic!("{epoch}, {sequence}: {other:?}"),
            }
        }
        for sequence in 5..10 {
            send(&log, (1, 3, sequence), 1).await.expect("the next batch");
        }
        let old = send(&log, (1, 3, 3), 2).await;
        assert!(matches!(old, Err(AppendError::AlreadyAppended { .. })), "{old:?}");
    });
}

/// The arena is as small as it can be, and the table must still fit.
#[test]
fn crowd_of_producers_is_remembered_across_a_restart_until_it_is_idle() {
    let world = SimulatedWorld::new(3);
    let open = || {
        world
            .open_as(|config| config.arena_bytes = palisade_engine::ARENA_BYTES_MIN)
            .expect("the open succeeds")
    };
    let engine = open();
    let log = world.partition(&engine).with_sequences(Sequences::CountRecords);
    world.run(async {
        for id in 1..=2_100 {
            let batches = (0..5).map(|sequence| send(&log, (id, 0, sequence), 1));
            futures_util::future::try_join_all(batches).await.expect("no fault occurs");
        }
    });
    world.close(engine);

    let log = world.partition(&open()).with_sequences(Sequences::CountRecords);

    assert_eq!(world.run(send(&log, (1, 0, 0), 1)).expect("it is remembered"), 0);

    world.machine().clock().jump(Wall, Duration::from_hours(25));
    world.run(send(&log, (2_100, 0, 5), 1)).expect("the next batch");

    assert_eq!(world.run(send(&log, (53, 0, 0), 1)).expect("it is among the last 2,048"), 5 * 52);
    let unproved = world.run(send(&log, (52, 0, 5), 1));
    assert!(matches!(unproved, Err(AppendError::ProducerForgotten { .. })), "{unproved:?}");
    world.run(send(&log, (52, 1, 0), 1)).expect("it has started a new epoch");
}

fn timed(times: &[u64], compression: Compression) -> RecordBatch {
    let mut batch = RecordBatch::builder();
    for time in times {
        batch
            .push_record(&Record::new(&[0; 100 << 10]).with_timestamp(WallTime(*time)))
            .expect("it fits");
    }
    batch.finish().compressed(compression).expect("the tests have both codecs")
}

#[test]
fn search_finds_the_first_record_with_a_later_timestamp() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let log = world.partition(&engine);
    let mut random = fastrand::Rng::with_seed(4);
    let mut times: Vec<u64> = (1..=120).map(|at| 10 * at + random.u64(..200)).collect();
    let check = async |times: &[u64], start: usize| {
        for time in (0..1_500).step_by(37) {
            let expected =
                (start..times.len()).find(|at| times[*at] >= time).map(|at| Offset(at as u64));
            assert_eq!(
                log.offset_at_timestamp(WallTime(time)).await.expect("no fault occurs"),
                expected,
                "{time}"
            );
        }
    };
    world.run(async {
        let codecs = [Compression::None, Compression::Lz4, Compression::None, Compression::Zstd];
        for (times, codec) in times.chunks(4).zip(codecs.into_iter().cycle()) {
            log.append(timed(times, codec), AppendOptions::default())
                .await
                .expect("no fault occurs");
        }
        check(&times, 0).await;

        log.trim(Offset(30)).await.expect("no fault occurs");
        log.truncate(Offset(80)).await.expect("a batch ends there");
        let plain = AppendOptions { client_time: WallTime(1_450), ..AppendOptions::default() };
        log.append(RecordBatch::single(b"plain").expect("it fits"), plain)
            .await
            .expect("no fault occurs");
        times.splice(80.., [1_450]);

        check(&times, 30).await;
    });
}

#[test]
fn record_without_a_timestamp_has_that_of_its_batch_in_any_layout() {
    let world = SimulatedWorld::new(5);
    let log = world.partition(&world.open());
    let mut batch = RecordBatch::builder();
    batch.push(b"plain").expect("it fits");
    batch.push_record(&Record::new(b"keyed").with_key(b"key")).expect("it fits");
    let options = AppendOptions { client_time: WallTime(7), ..AppendOptions::default() };
    world.run(log.append(batch.finish(), options)).expect("no fault occurs");

    let found = world.run(log.offset_at_timestamp(WallTime(7))).expect("no fault occurs");

    assert_eq!(found, Some(Offset(0)));
}
