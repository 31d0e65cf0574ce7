//! A queue in a standalone engine. The tests that wait for timers run in virtual time.

mod owners;
mod space;

use std::time::Duration;

use futures_util::future::{join, try_join_all};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::queue::{
    Delivery, Queue, QueueError, QueueSettings, QueueStats, Receipt, Settlement, delayed,
};
use palisade_engine::{AppendOptions, Compression, Engine, Record, RecordBatch};
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, World};

use crate::TARGET;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const SECOND: Duration = Duration::from_secs(1);
const NOW: Duration = Duration::ZERO;

fn open(world: &impl World, engine: &Engine) -> Queue {
    let mut settings = QueueSettings::default();
    settings.deliveries_max = 3;
    world.run(Queue::open(world.partition(engine), settings)).expect("the queue opens")
}

fn batch(values: &[&str]) -> RecordBatch {
    let mut batch = RecordBatch::builder();
    values.iter().for_each(|value| batch.push(value.as_bytes()).expect("it is small"));
    batch.finish()
}

fn receipts(deliveries: &[Delivery]) -> Vec<Receipt> {
    deliveries.iter().map(|delivery| delivery.receipt).collect()
}

/// Each value with the number of its delivery.
fn seen(deliveries: &[Delivery]) -> Vec<String> {
    let text =
        |it: &Delivery| format!("{}#{}", String::from_utf8_lossy(it.record.value()), it.deliveries);
    deliveries.iter().map(text).collect()
}

fn counts(stats: QueueStats) -> [u64; 4] {
    [stats.ready, stats.in_flight, stats.delayed, stats.dead]
}

#[test]
fn restart_redelivers_what_was_in_flight_and_nothing_else() -> Outcome {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let queue = open(&world, &engine);
    world.run(queue.send(batch(&["done", "held", "dead", "later", "new"])))?;
    world.run(queue.send(delayed(batch(&["delayed"]), 3600 * SECOND)?))?;
    let first = world.run(queue.receive(4, NOW))?;
    world.run(queue.settle(vec![first[0].receipt], Settlement::Acknowledge))?;
    world.run(queue.settle(vec![first[2].receipt], Settlement::Reject))?;
    world.run(queue.settle(vec![first[3].receipt], Settlement::Return))?;
    assert_eq!(counts(world.run(queue.stats())?), [2, 1, 1, 1]);
    let held = first[1].receipt;

    world.run(queue.close());
    drop((queue, first));
    world.kill(engine);

    let queue = world.run(Queue::reopen(world.partition(&world.open())))?;
    assert_eq!(queue.settings().deliveries_max, 3);
    assert_eq!(seen(&world.run(queue.receive(10, NOW))?), ["held#2", "later#1", "new#1"]);
    let stale = world.run(queue.settle(vec![held], Settlement::Acknowledge));
    assert!(matches!(stale, Err(QueueError::Stale { receipts }) if receipts == [held]));
    assert_eq!(counts(world.run(queue.stats())?), [0, 3, 1, 1]);
    Ok(())
}

#[test]
fn competing_consumers_receive_each_record_once() -> Outcome {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let queue = open(&world, &engine);
    let produce = async {
        let mut appender = queue.partition().appender();
        for number in 0..500_u32 {
            let values = [0, 1, 2].map(|index| (3 * number + index).to_string());
            let batch = batch(&values.each_ref().map(String::as_str));
            let batch = if number % 2 == 0 {
                batch
            } else {
                batch.compressed(Compression::Lz4).expect("lz4")
            };
            appender.send(batch, AppendOptions::default()).await?;
        }
        appender.flush().await
    };
    let all = std::cell::RefCell::new(Vec::new());
    let consume = async |_| {
        while all.borrow().len() < 1500 {
            let deliveries = queue.receive(7, SECOND / 20).await?;
            queue.settle(receipts(&deliveries), Settlement::Acknowledge).await?;
            all.borrow_mut().extend(seen(&deliveries));
        }
        Ok::<_, QueueError>(())
    };

    let (produced, consumed) = world.run(join(produce, try_join_all((0..8).map(consume))));

    produced?;
    consumed?;
    let mut all = all.take();
    let mut expected = Vec::from_iter((0..1500).map(|it| format!("{it}#1")));
    all.sort();
    expected.sort();
    assert_eq!(all, expected);
    assert_eq!(world.run(queue.stats())?, QueueStats::default());
    Ok(())
}

#[test]
fn retries_back_off_and_end_as_dead_letters() -> Outcome {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let queue = open(&world, &engine);
    let mut keyed = RecordBatch::builder();
    keyed.push_record(&Record::new(b"job").with_key(b"key").with_headers(&[("own", b"1")]))?;
    world.run(async {
        let offset = queue.send(keyed.finish()).await?.base_offset;
        let mut waits = Vec::new();
        for _ in 0..3 {
            let asked = world.runtime().now();
            let deliveries = queue.receive(1, 60 * SECOND).await?;
            waits.push((world.runtime().now() - asked + SECOND / 10).as_secs());
            queue.settle(receipts(&deliveries), Settlement::Release).await?;
        }
        assert_eq!(waits, [0, 1, 2]);
        assert!(queue.receive(1, 60 * SECOND).await?.is_empty());

        drop(queue.dead_letters().await?);
        let letters = queue.dead_letters().await?;

        let letter = letters.batch.iter()?.next().ok_or("no letter")?;
        let headers: Vec<_> = letter
            .headers()
            .map(|(name, value)| format!("{name}={}", value.escape_ascii()))
            .collect();
        let origin = format!("palisade-origin=s/0@{offset}");
        assert_eq!(
            headers,
            ["own=1", "palisade-reason=released", "palisade-deliveries=3", &origin]
        );
        assert_eq!((letter.key(), letter.value()), (Some(&b"key"[..]), &b"job"[..]));
        queue.forwarded(letters).await?;
        assert_eq!((counts(queue.stats().await?), queue.redrive().await?), ([0, 0, 0, 1], 0));
        Ok(())
    })
}

#[test]
fn lock_ends_after_the_visibility_unless_it_is_extended() -> Outcome {
    let world = SimulatedWorld::new(2);
    let engine = world.open();
    let queue = open(&world, &engine);
    world.run(async {
        queue.send(batch(&["kept", "dropped"])).await?;
        let first = queue.receive(2, NOW).await?;
        world.runtime().sleep(20 * SECOND).await;
        queue.settle(vec![first[0].receipt], Settlement::Extend(None)).await?;

        assert!(queue.receive(2, 9 * SECOND).await?.is_empty());
        assert_eq!(seen(&queue.receive(2, 2 * SECOND).await?), ["dropped#2"]);
        let partly = queue.settle(receipts(&first), Settlement::Acknowledge).await;

        assert!(
            matches!(partly, Err(QueueError::Stale { receipts }) if receipts == [first[1].receipt])
        );
        let stats = queue.stats().await?;
        assert_eq!(
            (counts(stats), stats.oldest_age.map(|age| age.as_secs())),
            ([0, 1, 0, 0], Some(30))
        );
        Ok(())
    })
}

#[test]
fn delayed_records_do_not_hold_up_later_ones() -> Outcome {
    let world = SimulatedWorld::new(3);
    let engine = world.open();
    let queue = open(&world, &engine);
    world.run(async {
        queue.send(batch(&["first"])).await?;
        queue
            .send(delayed(batch(&["late", "too"]).compressed(Compression::Zstd)?, 10 * SECOND)?)
            .await?;
        queue.send(batch(&["second"])).await?;
        assert_eq!(counts(queue.stats().await?), [2, 0, 2, 0]);

        assert_eq!(seen(&queue.receive(10, NOW).await?), ["first#1", "second#1"]);
        assert!(queue.receive(10, 9 * SECOND).await?.is_empty());
        assert_eq!(seen(&queue.receive(10, 2 * SECOND).await?), ["late#1", "too#1"]);
        Ok(())
    })
}

#[test]
fn stuck_records_do_not_pin_the_log() -> Outcome {
    let world = SimulatedWorld::new(4);
    let engine = world.open_as(|config| config.limits.recycled_bytes_max = 0)?;
    let queue = open(&world, &engine);
    let disk_bytes = || world.files().iter().map(|file| world.read_file(file).len()).sum::<usize>();
    let filler = "x".repeat(100 << 10);
    world.run(queue.send(delayed(batch(&["delayed"]), 500 * SECOND)?))?;
    world.run(queue.send(batch(&["dead"])))?;
    world.run(async {
        queue.settle(receipts(&queue.receive(1, NOW).await?), Settlement::Reject).await
    })?;
    for _ in 0..300 {
        world.run(queue.send(batch(&[&filler])))?;
    }
    let end = queue.partition().watermarks().log_end;
    let full_bytes = disk_bytes();

    for _ in 0..300 {
        world.run(async {
            queue.settle(receipts(&queue.receive(1, NOW).await?), Settlement::Acknowledge).await
        })?;
    }
    world.runtime().run_for(20 * SECOND);

    let idle = queue.partition().watermarks();
    assert!(idle.log_start >= end, "{idle:?}");
    assert!(disk_bytes() + (25 << 20) < full_bytes, "{} of {full_bytes}", disk_bytes());
    world.runtime().run_for(60 * SECOND);
    assert_eq!(queue.partition().watermarks(), idle, "an idle queue writes nothing");
    world.kill(engine);
    let queue = world.run(Queue::reopen(world.partition(&world.open())))?;
    assert_eq!(world.run(queue.redrive())?, 1);
    let dead = world.run(queue.receive(10, NOW))?;
    assert_eq!(seen(&dead), ["dead#1"]);
    world.run(queue.settle(receipts(&dead), Settlement::Acknowledge))?;
    assert_eq!(seen(&world.run(queue.receive(10, 500 * SECOND))?), ["delayed#1"]);
    Ok(())
}

#[test]
fn damaged_batch_does_not_block_the_others() -> Outcome {
    let world = SimulatedWorld::new(5);
    let engine = world.open();
    let queue = open(&world, &engine);
    for value in ["a", "b", "c"] {
        world.run(queue.send(batch(&[&value.repeat(100 << 10)])))?;
    }
    world.runtime().run_for(5 * SECOND);
    world.close(engine);
    let marker = "b".repeat(64);
    for file in world.files() {
        if let Some(at) = world.read_file(&file).windows(64).position(|it| it == marker.as_bytes())
        {
            world.flip(&file, at as u64 + 10_000, 1);
        }
    }

    let queue = world.run(Queue::reopen(world.partition(&world.open())))?;

    let firsts: Vec<_> =
        world.run(queue.receive(10, NOW))?.iter().map(|it| it.record.value()[0]).collect();
    assert_eq!(firsts, b"ac");
    assert_eq!(counts(world.run(queue.stats())?), [0, 2, 1, 0]);
    Ok(())
}

#[test]
fn bad_input_is_refused_and_changes_nothing() -> Outcome {
    let world = SimulatedWorld::new(6);
    let engine = world.open();
    let queue = open(&world, &engine);
    world.run(async {
        let partition = engine.open_partition(&name("other/0")).await?;
        assert!(matches!(Queue::reopen(partition.clone()).await, Err(QueueError::NoSettings)));
        let mut settings = QueueSettings::default();
        settings.deliveries_max = 0;
        assert!(matches!(
            Queue::open(partition.clone(), settings).await,
            Err(QueueError::OutOfRange { .. })
        ));
        let other = Queue::open(partition, QueueSettings::default()).await?;
        let mut both = Vec::new();
        for queue in [&queue, &other] {
            queue.send(batch(&["job"])).await?;
            both.extend(receipts(&queue.receive(1, NOW).await?));
        }

        let foreign = queue.settle(both.clone(), Settlement::Acknowledge).await;
        let endless = queue.settle(vec![both[0]], Settlement::Extend(Some(Duration::MAX))).await;
        let opaque = queue.send(RecordBatch::opaque("PSTATE".into(), 1)?).await;

        assert!(
            matches!(foreign, Err(QueueError::ForeignReceipt { receipt }) if receipt == both[1])
        );
        assert!(matches!(endless, Err(QueueError::OutOfRange { .. })));
        assert!(matches!(opaque, Err(QueueError::OpaqueBatch)));
        assert_eq!(counts(queue.stats().await?), [0, 1, 0, 0]);
        Ok(())
    })
}
