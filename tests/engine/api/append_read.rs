//! Appended records can be read back from memory, from disk, and after a reopen.

use palisade_engine::id::Offset;
use palisade_engine::{AppendOptions, Durability, Engine, IoChoice, Read, Wait};

use crate::support::{batch, config, open, partition, read_all, records, scratch, wait};

fn numbered(range: std::ops::Range<u64>) -> Vec<(u64, Vec<u8>)> {
    range.map(|number| (number, format!("record {number}").into_bytes())).collect()
}

fn assert_appends_are_read_back(io: IoChoice) {
    let directory = scratch();
    let engine = Engine::open(config(directory.path(), io)).unwrap();
    let log = partition(&engine);

    for number in 0..500 {
        let appended =
            wait(log.append(batch(&[format!("record {number}")]), AppendOptions::default()))
                .unwrap();
        assert_eq!(appended.base_offset, Offset(number));
    }
    assert_eq!(read_all(&log, 0), numbered(0..500));
    let report = wait(engine.close()).unwrap();

    assert_eq!((report.clean, report.unclean.len()), (1, 0));
    drop((engine, log));
    let engine = Engine::open(config(directory.path(), io)).unwrap();
    assert!(engine.report().partitions[0].recovery.is_none());
    let log = partition(&engine);
    assert_eq!(read_all(&log, 0), numbered(0..500));
    let appended = wait(log.append(batch(&["record 500"]), AppendOptions::default())).unwrap();
    assert_eq!(appended.base_offset, Offset(500));
    assert_eq!(read_all(&log, 490), numbered(490..501));
}

#[test]
fn appended_records_are_read_back_with_io_uring_if_available() {
    assert_appends_are_read_back(IoChoice::Auto);
}

#[test]
fn appended_records_are_read_back_with_blocking_io() {
    assert_appends_are_read_back(IoChoice::Blocking);
}

#[test]
fn order_of_calls_is_the_order_of_offsets() {
    let directory = scratch();
    let engine = open(directory.path());
    let log = partition(&engine);

    let appends: Vec<_> = (0..2_000)
        .map(|number| log.append(batch(&[format!("record {number}")]), AppendOptions::default()))
        .collect();
    let offsets: Vec<_> =
        appends.into_iter().map(|append| append.wait().unwrap().base_offset.0).collect();

    assert_eq!(offsets, (0..2_000).collect::<Vec<_>>());
    assert_eq!(read_all(&log, 0), numbered(0..2_000));
}

#[test]
fn every_durability_is_acknowledged() {
    let directory = scratch();
    let engine = open(directory.path());
    let log = partition(&engine);

    for durability in [Durability::Accepted, Durability::Local, Durability::Committed] {
        let options = AppendOptions { durability, ..AppendOptions::default() };
        wait(log.append(batch(&["one"]), options)).unwrap();
    }

    assert_eq!(log.watermarks().durable, Offset(3));
    assert_eq!(log.watermarks().committed, Offset(3));
}

#[test]
fn reader_at_the_tail_is_woken_by_an_append() {
    let directory = scratch();
    let engine = open(directory.path());
    let log = partition(&engine);
    let waiting = Read { wait: Wait::Forever, ..Read::from(Offset(0)) };

    let (answer, _) = wait(async {
        let read = log.read(waiting);
        let append =
            async { log.append(batch(&["late"]), AppendOptions::default()).await.unwrap() };
        futures_util::future::join(read, append).await
    });

    assert_eq!(records(&answer.unwrap().batches), vec![(0, b"late".to_vec())]);
}

// The shard polls while a short write is in flight. If it kept polling, its loop would run tens of
// thousands of times.
#[test]
fn shard_stops_polling_soon_after_a_single_append() {
    let directory = scratch();
    let engine = open(directory.path());
    let log = partition(&engine);
    wait(log.append(batch(&["one"]), AppendOptions::default())).unwrap();
    let turns = || engine.metrics().shards.iter().map(|shard| shard.turns).sum::<u64>();

    let before = turns();
    let later = Wait::UpTo(std::time::Duration::from_millis(300));
    wait(log.read(Read { wait: later, ..Read::from(Offset(1)) })).unwrap();

    assert!(turns() - before < 200, "{} turns", turns() - before);
}
