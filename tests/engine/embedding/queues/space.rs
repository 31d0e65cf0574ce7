//! The disk space and the writes of a queue stay proportional to its records, and a full disk or a
//! full table loses none of them.

use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::keyed::StateError;
use palisade_engine::queue::{DELAY_HEADER, Queue, QueueError, RUNS_MAX, Settlement, delayed};
use palisade_engine::{Engine, Record, RecordBatch};
use palisade_tests::{SimulatedWorld, World};

use super::{NOW, Outcome, SECOND, batch, counts, open, receipts, seen};

fn send_copies(
    world: &SimulatedWorld,
    queue: &Queue,
    batch: &RecordBatch,
    count: usize,
) -> Outcome {
    let sent = world.run(join_all((0..count).map(|_| queue.send(batch.clone()))));
    Ok(sent.into_iter().try_for_each(|sent| sent.map(drop))?)
}

/// Acknowledges the ready records, `step` at a time, and returns their number.
async fn drain(queue: &Queue, step: usize) -> Result<usize, QueueError> {
    let mut count = 0;
    loop {
        let received = receipts(&queue.receive(step, NOW).await?);
        if received.is_empty() {
            return Ok(count);
        }
        count += received.len();
        queue.settle(received, Settlement::Acknowledge).await?;
    }
}

fn appended_bytes(engine: &Engine) -> u64 {
    engine.metrics().shards.iter().map(|shard| shard.append_bytes).sum()
}

/// The finished records take few offsets, and a restart separates them from the compaction.
#[test]
fn many_waiting_records_do_not_pin_the_log() -> Outcome {
    let world = SimulatedWorld::new(11);
    let engine = world.open();
    let queue = open(&world, &engine);
    send_copies(&world, &queue, &delayed(batch(&["a", "b"]), 100 * SECOND)?, 5000)?;
    send_copies(&world, &queue, &batch(&[&"x".repeat(100 << 10)]), 60)?;
    let end = queue.partition().watermarks().log_end;
    assert_eq!(world.run(drain(&queue, 100))?, 60);
    world.kill(engine);
    let engine = world.open();
    let queue = open(&world, &engine);

    world.runtime().run_for(20 * SECOND);

    let idle = queue.partition().watermarks();
    assert!(idle.log_start >= end, "{idle:?}");
    world.runtime().run_for(30 * SECOND);
    assert_eq!(queue.partition().watermarks(), idle, "copies are not copied again");
    world.kill(engine);
    world.runtime().run_for(60 * SECOND);
    assert_eq!(world.run(drain(&open(&world, &world.open()), 1000))?, 10_000);
    Ok(())
}

/// Many waiting records make snapshots expensive, and large ones make copies expensive.
#[test]
fn slow_queue_writes_little_beside_waiting_records() -> Outcome {
    for (count, bytes) in [(5000, 1), (5, 200 << 10)] {
        let world = SimulatedWorld::new(12);
        let engine = world.open();
        let queue = open(&world, &engine);
        send_copies(&world, &queue, &delayed(batch(&[&"x".repeat(bytes)]), 900 * SECOND)?, count)?;
        world.runtime().run_for(10 * SECOND);
        let before = appended_bytes(&engine);

        for _ in 0..50 {
            world.run(queue.send(batch(&["job"])))?;
            assert_eq!(world.run(drain(&queue, 1))?, 1);
            world.runtime().run_for(SECOND);
        }

        let written = appended_bytes(&engine) - before;
        assert!(written < 400 << 10, "{written} bytes beside {count} records");
    }
    Ok(())
}

#[test]
fn queue_that_has_filled_its_disk_can_be_drained_and_filled_again() -> Outcome {
    let world = SimulatedWorld::new(13);
    world.storage().set_capacity_bytes(64 << 20);
    let engine = world.open();
    let queue = open(&world, &engine);
    for _ in 0..2 {
        let mut sent = 0;
        for job in [60_000, 1000].map(|bytes| batch(&[&"x".repeat(bytes)])) {
            let refusal = loop {
                match world.run(queue.send(job.clone())) {
                    Ok(_) => sent += 1,
                    Err(refusal) => break refusal,
                }
            };
            assert!(matches!(refusal, QueueError::Send(AppendError::DiskFull { .. })), "{refusal}");
        }

        assert!(sent > 300, "{sent}");
        assert_eq!(world.run(drain(&queue, 1))?, sent);
        world.runtime().run_for(20 * SECOND);
    }
    Ok(())
}

#[test]
fn disk_that_others_have_filled_costs_no_lock_and_no_delivery() -> Outcome {
    let world = SimulatedWorld::new(14);
    let engine = world.open();
    let queue = open(&world, &engine);
    world.run(queue.send(batch(&["job"; 5000])))?;
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes);
    let mut held = Vec::new();

    let refusal = (0..5000).find_map(|_| {
        world.run(queue.receive(1, NOW)).map(|received| held.extend(receipts(&received))).err()
    });
    world.storage().set_capacity_bytes(space.total_bytes);
    world.runtime().run_for(5 * SECOND);

    assert!(
        matches!(
            refusal,
            Some(QueueError::State(StateError::Append(AppendError::DiskFull { .. })))
        ),
        "{refusal:?}"
    );
    let left = 5000 - held.len() as u64;
    world.run(queue.settle(held, Settlement::Acknowledge))?;
    world.kill(engine);
    let queue = open(&world, &world.open());
    assert_eq!(counts(world.run(queue.stats())?), [left, 0, 0, 0]);
    assert_eq!(seen(&world.run(queue.receive(1, NOW))?), ["job#1"]);
    Ok(())
}

#[test]
fn too_many_delays_are_refused_and_hide_no_record() -> Outcome {
    const RECORDS: usize = RUNS_MAX / 32;
    let world = SimulatedWorld::new(15);
    let engine = world.open();
    let queue = open(&world, &engine);
    // Each record has another delay than its neighbours, and so counts like a batch.
    let mut reminders = RecordBatch::builder();
    for delay in [b"9000000", b"9000001"].iter().cycle().take(RECORDS) {
        reminders.push_record(&Record::new(b"").with_headers(&[(DELAY_HEADER, *delay)]))?;
    }
    let reminders = reminders.finish();
    world.run(async {
        for _ in 0..16 {
            queue.send(reminders.clone()).await?;
        }
        assert!(!queue.stats().await?.is_stalled);

        let refused = queue.send(reminders.clone()).await;
        queue.send(batch(&["urgent"])).await?;
        assert_eq!(drain(&queue, 1).await?, 1);
        assert!(matches!(refused, Err(QueueError::TooManyDelayed { .. })), "{refused:?}");

        for _ in 0..16 {
            queue.partition().append(reminders.clone(), Default::default()).await?;
        }
        let stats = queue.stats().await?;
        assert_eq!((counts(stats), stats.is_stalled), ([0, 0, RUNS_MAX as u64, 0], true));
        let refused = queue.send(batch(&["urgent"])).await;
        assert!(matches!(refused, Err(QueueError::TooManyDelayed { .. })), "{refused:?}");
        Ok(())
    })
}
