//! L19, L20 for producers: a retried batch is appended once and gets the original response,
//! whatever happened in between.

use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::transactions::{Decision, TransactionId};
use palisade_engine::{
    AppendOptions, Appended, BATCHES_KEPT, Durability, Offset, Partition, Producer, RecordBatch,
};
use palisade_engine_simulation::SimulatedClockKind::Wall;
use palisade_tests::{Crash, RealWorld, SimulatedWorld, World, read_log};

use crate::TARGET;

fn options(epoch: u32, sequence: u64) -> AppendOptions {
    AppendOptions { producer: Producer { id: 5, epoch, sequence }, ..AppendOptions::default() }
}

fn record(sequence: u64) -> RecordBatch {
    RecordBatch::single(&sequence.to_le_bytes()).expect("a record fits")
}

async fn send(log: &Partition, epoch: u32, sequence: u64) -> Result<Appended, AppendError> {
    log.append(record(sequence), options(epoch, sequence)).await
}

/// Checks that each sequence number is at the offset of the same number.
async fn assert_each_once(log: &Partition, count: u64) {
    let found = read_log(log).await.expect("the read succeeds").whole();
    let expected: Vec<_> = (0..count).map(|sequence| sequence.to_le_bytes().to_vec()).collect();
    assert_eq!(found, expected);
}

fn retried_batches(world: &impl World) {
    let engine = world.open();
    let log = world.partition(&engine);
    // Send each batch twice before the log has started. The attempts wait, and none is appended
    // twice.
    let first = world.run(async {
        let tries = (0..4u64).flat_map(|sequence| [sequence, sequence]);
        let tries = tries.map(|sequence| log.append(record(sequence), options(1, sequence)));
        let answers = join_all(tries.collect::<Vec<_>>()).await;
        let answers: Vec<_> =
            answers.into_iter().map(|answer| answer.expect("no fault occurs")).collect();
        for pair in answers.chunks(2) {
            assert_eq!(pair[0], pair[1]);
        }
        assert_each_once(&log, 4).await;
        answers[6]
    });
    assert_eq!(first.base_offset, Offset(3));

    world.close(engine);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        assert_eq!(send(&log, 1, 3).await.expect("it was appended"), first);
        assert_eq!(send(&log, 1, 4).await.expect("it is in sequence").base_offset, Offset(4));
    });
    world.kill(engine);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        assert_eq!(send(&log, 1, 3).await.expect("it was appended"), first);
        assert_eq!(send(&log, 1, 4).await.expect("it was appended").base_offset, Offset(4));
        // The producer table remembers the batch after it has been trimmed.
        log.roll().await.expect("it rolls");
        log.trim(Offset(5)).await.expect("it is trimmed");
        assert_eq!(send(&log, 1, 3).await.expect("it was appended"), first);
        assert_eq!(log.watermarks().log_end, Offset(5));
    });
    world.close(engine);
}

#[test]
fn l20_retried_batch_gets_the_original_response_in_flight_and_after_any_restart() {
    retried_batches(&SimulatedWorld::new(81));
    retried_batches(&RealWorld::new(TARGET));
}

#[test]
fn out_of_order_batch_is_refused_with_the_expected_sequence_and_changes_nothing() {
    let world = SimulatedWorld::new(82);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        let unknown = send(&log, 1, 7).await;
        assert!(matches!(unknown, Err(AppendError::OutOfOrder { expected: 0, got: 7 })));
        for sequence in 0..7 {
            send(&log, 1, sequence).await.expect("it is in sequence");
        }
        let gap = send(&log, 1, 9).await;
        assert!(matches!(gap, Err(AppendError::OutOfOrder { expected: 7, got: 9 })), "{gap:?}");
        let oldest = 7 - BATCHES_KEPT as u64;
        let forgotten = send(&log, 1, oldest - 1).await;
        let Err(AppendError::AlreadyAppended { oldest: named, got }) = forgotten else {
            panic!("{forgotten:?}");
        };
        assert_eq!((named, got), (oldest, oldest - 1));
        let fenced = send(&log, 0, 7).await;
        assert!(matches!(fenced, Err(AppendError::ProducerFenced { epoch: 1 })), "{fenced:?}");
        assert_each_once(&log, 7).await;
        // A new producer epoch starts at sequence 0 and fences the old one.
        assert_eq!(send(&log, 2, 0).await.expect("a new producer epoch").base_offset, Offset(7));
        let fenced = send(&log, 1, 7).await;
        assert!(matches!(fenced, Err(AppendError::ProducerFenced { epoch: 2 })), "{fenced:?}");
        assert_eq!(log.watermarks().log_end, Offset(8));
    });
    world.close(engine);
}

#[test]
fn truncation_forgets_only_the_truncated_sequences() {
    let world = SimulatedWorld::new(83);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        for sequence in 0..4 {
            send(&log, 1, sequence).await.expect("it is in sequence");
        }
        log.truncate(Offset(2)).await.expect("truncation succeeds");
        assert_eq!(send(&log, 1, 1).await.expect("it was appended").base_offset, Offset(1));
        assert_eq!(send(&log, 1, 2).await.expect("it is in sequence again").base_offset, Offset(2));
        assert_each_once(&log, 3).await;
    });
    world.close(engine);
}

/// The retry of an appended batch passes its offset condition, even if the log has grown since.
#[test]
fn retried_conditional_append_gets_the_original_response() {
    let world = SimulatedWorld::new(84);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        // All four wait for the log to start. One of each pair of anonymous appends meets its
        // condition.
        let anonymous = [0, 0, 1, 1].map(|at| {
            let expected_offset = Some(Offset(at));
            log.append(record(at), AppendOptions { expected_offset, ..AppendOptions::default() })
        });
        let met = join_all(anonymous).await;
        let met: Vec<_> = met.iter().map(Result::is_ok).collect();
        assert_eq!(met, [true, false, true, false]);

        let first = AppendOptions { expected_offset: Some(Offset(2)), ..options(1, 0) };
        let answer = log.append(record(2), first).await.expect("the condition holds");
        send(&log, 1, 1).await.expect("it is in sequence");
        let again = log.append(record(2), first).await.expect("it was appended");
        assert_eq!(again, answer);
        let other =
            log.append(record(2), AppendOptions { producer: Producer::default(), ..first }).await;
        assert!(matches!(other, Err(AppendError::OffsetMismatch { .. })), "{other:?}");
    });
    world.close(engine);
}

async fn first_of(log: &Partition, id: u64, is_first_try: bool) -> Result<Appended, AppendError> {
    let producer = Producer { id, epoch: 0, sequence: 0 };
    let options = AppendOptions { producer, is_first_try, ..AppendOptions::default() };
    log.append(record(id), options).await
}

fn outlast_retries(world: &SimulatedWorld) {
    world.machine().clock().jump(Wall, Duration::from_mins(16));
}

#[test]
fn new_producer_waits_while_all_others_may_still_retry() {
    let world = SimulatedWorld::new(87);
    let engine = world.open_as(|config| config.limits.producers_max = 2).expect("it opens");
    let log = world.partition(&engine);
    world.run(async {
        for id in 1..=2 {
            first_of(&log, id, true).await.expect("the table has room");
        }

        let refused = first_of(&log, 3, true).await;

        assert!(matches!(refused, Err(AppendError::TooManyProducers)), "{refused:?}");
        assert_eq!(first_of(&log, 1, false).await.expect("it is known").base_offset, Offset(0));
        outlast_retries(&world);
        assert_eq!(first_of(&log, 3, true).await.expect("two are idle").base_offset, Offset(2));
    });
    world.close(engine);
}

#[test]
fn producer_of_an_open_transaction_outlasts_any_crowd_and_a_crash() {
    let world = SimulatedWorld::new(88);
    let open = || world.open_as(|config| config.limits.producers_max = 2).expect("it opens");
    let pay = async |log: &Partition| {
        let writer = log.ticket().await.expect("no fault occurs").for_transaction(1);
        first_of(&writer, 1, false).await.expect("it is in sequence").base_offset
    };
    let crowd = async |log: &Partition, ids: std::ops::Range<u64>| {
        for id in ids {
            outlast_retries(&world);
            first_of(log, id, true).await.expect("another producer is idle");
        }
    };
    let engine = open();
    let log = world.partition(&engine);
    let first = world.run(pay(&log));
    world.run(crowd(&log, 10..20));
    drop(log);
    world.kill(engine);
    let engine = open();
    let log = world.partition(&engine);
    world.run(crowd(&log, 20..30));

    assert_eq!(world.run(pay(&log)), first);

    let ending = log.end_transaction(TransactionId::new(1, 1), Decision::Commit);
    world.run(ending).expect("no fault occurs");
    let late = world.run(first_of(&log, 1, false));
    assert!(matches!(late, Err(AppendError::ProducerForgotten { .. })), "{late:?}");
    world.close(engine);
}

/// There are more producers than the table holds. Only a forgotten producer knows whether it has
/// sent a batch before.
#[test]
fn first_batch_of_a_forgotten_producer_is_refused_and_not_appended_twice() {
    let world = SimulatedWorld::new(86);
    let open =
        || world.open_as(|config| config.limits.producers_max = 2).expect("the open succeeds");
    let engine = open();
    let log = world.partition(&engine);
    world.run(async {
        for id in 1..=3 {
            first_of(&log, id, true).await.expect("it is the first attempt");
            outlast_retries(&world);
        }
    });
    drop(log);
    world.kill(engine);

    let engine = open();
    let log = world.partition(&engine);
    world.run(async {
        let again = first_of(&log, 1, false).await;
        assert!(matches!(again, Err(AppendError::ProducerForgotten { .. })), "{again:?}");
        assert_eq!(first_of(&log, 3, false).await.expect("it is known").base_offset, Offset(2));
        assert_eq!(first_of(&log, 4, true).await.expect("it is new").base_offset, Offset(3));
    });
    world.close(engine);
}

/// A retry is not acknowledged before the original is durable. After a crash at any point between
/// the first attempt and the retry's response, an acknowledged batch is present.
#[test]
fn retry_is_acknowledged_no_earlier_than_the_original() {
    for crash_at in 0..40 {
        let world = SimulatedWorld::new(85);
        let engine = world.open();
        let log = world.partition(&engine);
        world.run(send(&log, 1, 0)).expect("no fault occurs");
        let storage = world.storage();
        storage.crash_at(storage.operations() + crash_at);
        let answered = std::cell::Cell::new(false);
        world.run_to_crash(async {
            let first = log.append(record(1), options(1, 1));
            let accepted = AppendOptions { durability: Durability::Accepted, ..options(1, 1) };
            log.append(record(1), accepted).await.expect("accepted at once");
            let again = log.append(record(1), options(1, 1));
            drop(first);
            answered.set(again.await.is_ok());
        });
        world.crash(Crash::LoseUnsynced);
        drop(engine);
        let engine = world.open();
        let log = world.partition(&engine);
        world.run(async {
            let end = log.watermarks().log_end;
            assert!(!answered.get() || end == Offset(2), "crash {crash_at}: {end}");
            // In either case, a third attempt leaves the batch at the right offset.
            assert_eq!(send(&log, 1, 1).await.expect("it is in sequence").base_offset, Offset(1));
            assert_each_once(&log, 2).await;
        });
        world.close(engine);
    }
}
