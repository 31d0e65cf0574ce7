//! Appends to many partitions with one call, and through an `AppendQueue`.

use palisade_engine::error::AppendError;
use palisade_engine::{
    AppendOptions, AppendQueue, Engine, IoChoice, Offset, Partition, RecordBatch, blocking,
};

use crate::support::{batch, config, name, open, read_all, scratch, wait};

fn partitions(engine: &Engine, count: usize) -> Vec<Partition> {
    let open = |index| wait(engine.open_partition(&name(&format!("orders/{index}")))).unwrap();
    (0..count).map(open).collect()
}

#[test]
fn random_calls_keep_the_order_of_each_partition_and_survive_a_restart() {
    let directory = scratch();
    let engine = open(directory.path());
    let all = partitions(&engine, 20);
    let mut expected = vec![Vec::new(); all.len()];
    let seed = fastrand::u64(..);
    let mut random = fastrand::Rng::with_seed(seed);

    for call in 0..30 {
        // The large records fill a shard's loop iteration, so that it defers the rest of the call.
        let record = |number| {
            let bytes = if random.u8(..8) == 0 { 40_000 } else { 20 };
            (random.usize(..all.len()), format!("{call} {number:bytes$}").into_bytes())
        };
        let records: Vec<_> = (0..call * 5).map(record).collect();
        let append = |(index, record): &(usize, Vec<u8>)| {
            (&all[*index], batch(&[record]), AppendOptions::default())
        };
        let results = wait(Partition::append_many(records.iter().map(append)));

        assert_eq!(results.len(), records.len());
        for ((index, record), result) in records.into_iter().zip(results) {
            let offset = expected[index].len() as u64;
            match result {
                Ok(appended) => assert_eq!(appended.base_offset.0, offset, "seed {seed}"),
                Err(error) => panic!("seed {seed}: {error}"),
            }
            expected[index].push((offset, record));
        }
    }

    wait(engine.close()).unwrap();
    let engine = open(directory.path());
    assert!(expected.iter().all(|records| records.len() > 20), "seed {seed}");
    for (partition, expected) in partitions(&engine, all.len()).iter().zip(expected) {
        assert!(read_all(partition, 0) == expected, "seed {seed}");
    }
}

#[test]
fn each_batch_of_a_call_fails_alone() {
    let directory = scratch();
    let engine = open(directory.path());
    let all: Vec<_> = partitions(&engine, 3).into_iter().map(blocking::Partition::from).collect();
    wait(all[1].as_async().close_partition()).unwrap();
    let options = AppendOptions::default();
    let misplaced = AppendOptions { expected_offset: Some(Offset(9)), ..options };

    let results = blocking::Partition::append_many([
        (&all[0], RecordBatch::builder().finish(), options),
        (&all[1], batch(&["closed"]), options),
        (&all[2], batch(&["misplaced"]), misplaced),
        (&all[2], batch(&["good"]), options),
    ]);

    let is_expected = matches!(
        results[..],
        [
            Err(AppendError::EmptyBatch),
            Err(AppendError::Closed),
            Err(AppendError::OffsetMismatch { .. }),
            Ok(_)
        ]
    );
    assert!(is_expected, "{results:?}");
    assert_eq!(read_all(all[2].as_async(), 0), [(0, b"good".to_vec())]);
    wait(engine.close()).unwrap();
    let late = blocking::Partition::append_many([(&all[0], batch(&["late"]), options)]);
    assert!(matches!(late[..], [Err(AppendError::Closed)]), "{late:?}");
}

#[test]
fn full_mailbox_refuses_only_the_call_that_sheds_load() {
    let directory = scratch();
    let mut config = config(directory.path(), IoChoice::Auto);
    config.limits.mailbox_slots = 1;
    // Its shard runs only while this thread waits, so the mailbox stays full until then.
    let engine = blocking::LocalEngine::with_config(config).unwrap();
    let orders = engine.open_partition(&name("orders/0")).unwrap().as_async().clone();
    let options = AppendOptions::default();
    let call = || Partition::append_many(["a", "b"].map(|it| (&orders, batch(&[it]), options)));
    let mut calls: Vec<_> = (0..100).map(|_| call()).collect();
    let mut queue = AppendQueue::new();
    let mut appender = orders.appender();

    queue.try_append(1, &orders, batch(&["refused"]), options);
    let ordered = queue.append_in_order(2, &mut appender, batch(&["delayed"]), options);
    futures_util::FutureExt::now_or_never(ordered).unwrap().unwrap();
    blocking::wait(queue.wait_for_all());

    assert!(matches!(queue.take()[..], [(1, Err(AppendError::Busy { .. })), (2, Ok(_))]));
    assert!(blocking::wait(queue.next()).is_empty());
    assert!(matches!(blocking::wait(calls.remove(0))[..], [Ok(_), Ok(_)]));
    let last = blocking::wait(calls.pop().unwrap());
    assert_eq!(Vec::from_iter(last.into_iter().map(|it| it.unwrap().base_offset.0)), [198, 199]);
}
