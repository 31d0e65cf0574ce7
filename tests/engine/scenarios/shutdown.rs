//! L35: the engine stops with reads and writes in flight, and every future resolves.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use palisade_engine::error::{AppendError, OpenError, ReadError};
use palisade_engine::{AppendOptions, Durability, Engine, IoChoice, Offset, Read, Wait};
use palisade_engine_simulation::FaultKind;
use palisade_tests::rows::table_write;
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, Workload, World, batch, read_log};

use crate::TARGET;

/// Starts appends, reads of old records and tail reads, stops the engine, and awaits them all.
async fn stop_under_load(engine: Engine, is_closed: bool) -> Vec<bytes::Bytes> {
    let partition = engine.open_partition(&name("s/0")).await.expect("no fault occurs");
    let mut workload = Workload::new(35);
    for _ in 0..5 {
        let records = [workload.record(20_000)];
        let append = partition.append(batch(&records), AppendOptions::default());
        append.await.expect("no fault occurs");
    }
    let more: Vec<_> = (0..40).map(|_| workload.record(10_000)).collect();
    let appends: Vec<_> = more
        .iter()
        .map(|record| {
            partition.append(batch(std::slice::from_ref(record)), AppendOptions::default())
        })
        .collect();
    let reader = partition.clone();
    let reads = join_all((0..5).map(|offset| reader.read(Read::from(Offset(offset)))));
    let tail = Read { wait: Wait::Forever, ..Read::from(Offset(45)) };
    let waits = join_all((0..3).map(|_| reader.read(tail)));
    let stop = async {
        if is_closed {
            engine.close().await.expect("it closes cleanly");
        }
        drop((engine, partition));
    };
    let ((answers, reads), (waits, ())) =
        join(join(join_all(appends), reads), join(waits, stop)).await;

    for read in reads {
        match read {
            Ok(answer) => assert!(!answer.batches.is_empty()),
            Err(ReadError::Closed) => {}
            Err(error) => panic!("{error}"),
        }
    }
    for wait in waits {
        assert!(
            wait.is_ok() || matches!(wait, Err(ReadError::Closed | ReadError::BeyondEnd { .. }))
        );
    }
    let mut kept = Vec::new();
    for (answer, record) in answers.into_iter().zip(more) {
        match answer {
            Ok(appended) => {
                assert_eq!(appended.base_offset.0, 5 + kept.len() as u64);
                kept.push(record);
            }
            Err(AppendError::Closed) => {}
            Err(error) => panic!("a graceful stop returned {error}"),
        }
    }
    kept
}

fn every_future_resolves(world: &impl World, is_closed: bool) {
    let engine = world.open();
    let kept = world.run(stop_under_load(engine, is_closed));

    let engine = world.open();
    assert!(engine.report().partitions[0].recovery.is_none(), "a graceful stop is clean");
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds").whole();
    assert!(log[5..] == kept[..], "{} records are left of {}", log.len(), kept.len() + 5);
    world.close(engine);
}

#[test]
fn l35_engine_that_closes_under_load_resolves_every_future() {
    for seed in 0..20 {
        every_future_resolves(&SimulatedWorld::new(seed), true);
    }
    for io in [IoChoice::Auto, IoChoice::Blocking] {
        (0..3).for_each(|_| every_future_resolves(&RealWorld::with_io(TARGET, io), true));
    }
}

/// The shard dies without notice, so pending appends resolve with an unknown outcome.
#[test]
fn l35_process_that_dies_under_load_leaves_no_future_hanging() {
    for seed in 0..20 {
        let world = SimulatedWorld::new(seed);
        let engine = world.open();
        let partition = world.partition(&engine);
        let mut workload = Workload::new(seed);
        let appends: Vec<_> = (0..30)
            .map(|_| {
                let records = [workload.record(10_000)];
                partition.append(batch(&records), AppendOptions::default())
            })
            .collect();
        world.runtime().run_for(Duration::from_micros(seed * 150));

        world.machine().kill_process();

        for answer in world.run(join_all(appends)) {
            assert!(matches!(answer, Ok(_) | Err(AppendError::Unknown { .. })), "{answer:?}");
        }
        drop((partition, engine));
        drop(world.open());
    }
}

/// The roll's task is dropped after the shard, and then admits the append that waited for it.
#[test]
fn append_behind_a_roll_resolves_when_the_shard_dies() {
    let mut interrupted = 0;
    for micros in (50..2_000).step_by(50) {
        let world = SimulatedWorld::new(micros);
        let engine = world.open();
        let partition = world.partition(&engine);
        let append = || partition.append(batch(&["record".into()]), AppendOptions::default());
        world.run(append()).expect("no fault occurs");
        let mut roll = pin!(partition.roll());
        assert!(roll.as_mut().now_or_never().is_none());
        world.runtime().run_for(Duration::from_micros(10));
        let waiting = append();
        world.runtime().run_for(Duration::from_micros(micros));

        world.kill(engine);

        let answer = waiting.now_or_never().unwrap_or_else(|| panic!("it hangs at {micros} us"));
        interrupted += usize::from(answer.is_err());
    }
    assert!(interrupted > 0, "every append was acknowledged before the kill");
}

/// The first append after an open starts the log. The start waits for an earlier close, and then
/// finds the log closed.
#[test]
fn close_in_the_turn_of_the_first_append_leaves_the_log_closed() {
    for (seed, is_whole_engine) in (0..24).map(|seed| (seed, seed % 2 == 0)) {
        let world = SimulatedWorld::new(seed);
        let append = |partition: &palisade_engine::Partition| {
            partition.append(batch(&["record".into()]), AppendOptions::default())
        };
        let open = |engine: &Engine, text| world.run(engine.open_partition(&name(text)));
        let engine = world.open();
        for text in ["s/0", "s/1"] {
            world.run(append(&open(&engine, text).expect("it is new"))).expect("no fault occurs");
        }
        world.close(engine);
        let engine = world.open();
        let partition = world.partition(&engine);

        let close = async {
            if is_whole_engine {
                engine.close().await.map(|report| assert!(report.unclean.is_empty())).is_ok()
            } else {
                partition.close_partition().await.is_ok()
            }
        };
        let (is_closed, appended) = world.run(join(close, async { append(&partition).await }));

        assert!(is_closed);
        let expected = match appended {
            Ok(_) => 2,
            Err(AppendError::Closed) => 1,
            Err(error) => panic!("seed {seed}: {error}"),
        };
        if !is_whole_engine {
            let other = open(&engine, "s/1").expect("it exists");
            world.run(append(&other)).expect("the shard keeps running");
            world.run(engine.close()).expect("it closes cleanly");
        }
        drop((partition, engine));
        let engine = world.open();
        let partitions = &engine.report().partitions;
        assert!(partitions.iter().all(|found| found.recovery.is_none()), "{partitions:?}");
        let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
        assert_eq!(log.whole().len(), expected);
        world.close(engine);
    }
}

/// A shard cannot wait for its own exit. The directory must stay locked until the shard has exited.
#[test]
fn directory_stays_locked_until_shards_exit_even_if_a_shard_drops_the_last_handle() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let partition = world.partition(&engine);
    let (go, gone) = tokio::sync::oneshot::channel::<()>();
    let task = move || async move {
        let accepted =
            AppendOptions { durability: Durability::Accepted, ..AppendOptions::default() };
        let mut workload = Workload::new(36);
        for _ in 0..60 {
            let records = [workload.record(20_000)];
            partition.append(batch(&records), accepted).await.expect("the disk has space");
        }
        gone.await.expect("the other handle is dropped first");
    };
    engine.spawn_on(palisade_engine::ShardIndex(0), task).expect("the shard accepts the task");
    drop(engine);
    go.send(()).expect("the task waits for it");

    let engine = world.run(async {
        loop {
            match world.open_as(|_| {}) {
                Ok(engine) => return engine,
                Err(OpenError::Locked { .. }) => tokio::task::yield_now().await,
                Err(error) => panic!("{error}"),
            }
        }
    });

    assert!(engine.report().partitions[0].recovery.is_none(), "{:?}", engine.report());
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert_eq!(log.whole().len(), 60);
    world.close(engine);
}

/// A partition's final checkpoint fails when it is closed. The engine's later close reports the
/// partition as unclean.
#[test]
fn partition_that_failed_to_close_cleanly_is_reported_by_the_engine() {
    let world = SimulatedWorld::new(39);
    let engine = world.open();
    let partition = world.partition(&engine);
    let append = partition.append(batch(&["kept".into()]), AppendOptions::default());
    world.run(append).expect("no fault occurs");
    world.runtime().run_for(std::time::Duration::from_secs(1));
    world.storage().inject(table_write(FaultKind::Io));

    let closed = world.run(partition.close_partition());
    assert!(closed.is_err(), "{closed:?}");
    let report = world.run(engine.close()).expect("it completes");

    assert_eq!(report.unclean, [partition.id()]);
    drop((engine, partition));
    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert_eq!(log.whole(), ["kept"]);
    world.close(engine);
}

/// The log is idle after each open, so the append is still queued when the close arrives.
fn close_writes_submitted_appends(world: &impl World) {
    for (run, closes_partition) in [false, false, true].into_iter().enumerate() {
        let engine = world.open();
        let partition = world.partition(&engine);
        assert_eq!(partition.watermarks().log_end.0, run as u64);

        let append = partition.append(batch(&["sent".into()]), AppendOptions::default());
        if closes_partition {
            world.run(partition.close_partition()).expect("the partition closes");
        }
        world.close(engine);

        world.run(append).expect("the append came before the close");
    }
}

#[test]
fn close_writes_the_appends_that_were_submitted_before_it() {
    close_writes_submitted_appends(&SimulatedWorld::new(1));
    close_writes_submitted_appends(&RealWorld::new(TARGET));
}

#[test]
fn batch_that_a_close_refuses_does_not_fail_the_queued_ones_before_it() {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut appender = partition.appender();
    let mut submit = || world.run(appender.append(batch(&["r".into()]), AppendOptions::default()));
    let queued = submit().unwrap();
    let mut close = pin!(partition.close_partition());
    assert!(close.as_mut().now_or_never().is_none());
    world.runtime().run_for(Duration::from_micros(1));

    let late = submit().unwrap();

    assert!(matches!(world.run(late), Err(AppendError::Closed)));
    assert_eq!(world.run(close).unwrap(), Offset(1));
    world.run(queued).unwrap();
}
