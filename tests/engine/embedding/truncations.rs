//! What readers and producers see when a standalone log is truncated, closed or deleted.

use futures_util::future::join;
use palisade_engine::error::{AppendError, ReadError};
use palisade_engine::id::BLOCK_BYTES;
use palisade_engine::{
    AppendOptions, Appended, Freshness, IoChoice, Offset, Partition, Producer, Read, Reader,
};
use palisade_tests::layout::{SegmentFile, segment_files};
use palisade_tests::{RealWorld, SimulatedWorld, World, batch};

use crate::TARGET;

async fn fill(log: &Partition, text: &'static str, count: usize) -> Appended {
    let mut last = None;
    for _ in 0..count {
        last = Some(log.append(batch(&[text.into()]), AppendOptions::default()).await);
    }
    last.expect("at least one").expect("no fault occurs")
}

async fn cut(log: &Partition, to: u64) {
    assert_eq!(log.truncate(Offset(to)).await.expect("a batch ends there"), Offset(to));
}

/// Reads to the end; each batch has one record.
async fn rest(reader: &mut Reader) -> Vec<String> {
    let mut found = Vec::new();
    while let Some(batch) = reader.next().await {
        let batch = batch.expect("the read succeeds");
        found.extend(batch.iter().map(|(_, record)| String::from_utf8_lossy(record).into_owned()));
    }
    found
}

async fn sees_truncation(reader: &mut Reader, cut: u64) -> bool {
    matches!(reader.next().await, Some(Err(ReadError::Truncated { to, .. })) if to == Offset(cut))
}

async fn send(log: &Partition, id: u64, sequence: u64) -> Result<u64, AppendError> {
    let options =
        AppendOptions { producer: Producer { id, epoch: 0, sequence }, ..AppendOptions::default() };
    log.append(batch(&["record".into()]), options).await.map(|appended| appended.base_offset.0)
}

fn readers_across_a_truncation(world: &impl World, prepare: fn(Reader) -> Reader) {
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        let old = fill(&log, "old", 10).await;
        log.roll().await.expect("no fault occurs");
        let [mut behind, mut ahead] = [3, 9].map(|from| prepare(log.reader(Offset(from))));
        for reader in [&mut behind, &mut ahead] {
            reader.next().await.expect("there is more").expect("the read succeeds");
        }

        cut(&log, 5).await;
        let new = fill(&log, "new", 8).await;
        cut(&log, 12).await;

        assert!(new.epoch > old.epoch);
        let latest = Read { freshness: Freshness::Latest, ..Read::from(Offset(11)) };
        assert_eq!(log.read(latest).await.expect("it is the owner").batches.len(), 1);
        assert_eq!(rest(&mut behind).await, [vec!["old"], vec!["new"; 7]].concat());
        assert!(sees_truncation(&mut ahead, 5).await);
        assert!(sees_truncation(&mut ahead, 5).await, "the reader does not advance");
        ahead.seek(Offset(5));
        assert_eq!(rest(&mut ahead).await, ["new"; 7]);
    });
}

#[test]
fn truncation_is_reported_only_to_readers_that_have_passed_it() {
    readers_across_a_truncation(&SimulatedWorld::new(1), |reader| reader);
    for io in [IoChoice::Auto, IoChoice::Blocking] {
        readers_across_a_truncation(&RealWorld::with_io(TARGET, io), Reader::mapping_closed);
    }
}

#[test]
fn tailing_reader_sees_a_truncation_and_ends_with_its_partition() {
    let world = SimulatedWorld::new(2);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        fill(&log, "old", 10).await;
        let mut reader = log.reader(Offset(10)).tailing();

        assert!(join(sees_truncation(&mut reader, 5), cut(&log, 5)).await.0);
        reader.seek(Offset(5));
        let (read, new) = join(reader.next(), fill(&log, "new", 1)).await;
        assert_eq!(read.expect("it waits").expect("the read succeeds").epoch(), new.epoch);
        engine.delete_partition(log.id()).await.expect("no fault occurs");

        assert!(matches!(reader.next().await, Some(Err(ReadError::Closed))));
        assert!(reader.next().await.is_none());
    });
}

#[test]
fn reader_from_before_a_reopen_sees_a_truncation() {
    let world = SimulatedWorld::new(7);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        fill(&log, "old", 10).await;
        let mut reader = log.reader(Offset(6));
        reader.next().await.expect("there is more").expect("the read succeeds");
        log.close_partition().await.expect("no fault occurs");

        cut(&engine.reopen_partition(log.id()).await.expect("the open succeeds"), 5).await;

        assert!(sees_truncation(&mut reader, 5).await);
    });
}

#[test]
fn truncation_inside_a_batch_is_refused_and_names_the_batch() {
    let world = SimulatedWorld::new(3);
    let engine = world.open();
    let log = world.partition(&engine);
    let five = batch(&vec!["record".into(); 5]);
    world.run(log.append(five, AppendOptions::default())).expect("no fault occurs");

    let refused = world.run(log.truncate(Offset(4))).expect_err("it is inside");

    assert!(refused.to_string().contains("inside the batch from 0 to 5"), "{refused}");
}

/// Producer 1 writes offsets 0 to 3 and from 30 on, producer 2 those in between, and producer 3
/// only above the truncation point.
#[test]
fn truncation_of_many_batches_rewinds_producers_to_the_log_end() {
    for is_killed in [false, true] {
        let world = SimulatedWorld::new(4);
        let mut engine = world.open();
        let log = world.partition(&engine);
        world.run(async {
            for (id, sequences) in [(1, 0..4), (2, 0..13), (2, 13..26), (1, 4..14), (3, 0..8)] {
                for sequence in sequences {
                    send(&log, id, sequence).await.expect("it is in sequence");
                }
                log.roll().await.expect("no fault occurs");
            }
            cut(&log, 19).await;
        });
        if is_killed {
            world.kill(engine);
            engine = world.open();
        }

        let log = world.partition(&engine);
        world.run(async {
            assert_eq!(send(&log, 1, 0).await.expect("it is a retry"), 0);
            assert_eq!(send(&log, 2, 10).await.expect("it is a retry"), 14);
            assert!(matches!(send(&log, 2, 0).await, Err(AppendError::AlreadyAppended { .. })));
            assert_eq!(send(&log, 1, 4).await.expect("it is in sequence"), 19);
            assert_eq!(send(&log, 2, 15).await.expect("it is in sequence"), 20);
            assert_eq!(send(&log, 3, 0).await.expect("it is in sequence"), 21);
        });
    }
}

#[test]
fn producer_whose_remaining_batches_are_trimmed_cannot_restart_at_zero() {
    let world = SimulatedWorld::new(5);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        for sequence in 0..20 {
            send(&log, 1, sequence).await.expect("it is in sequence");
        }
        log.trim(Offset(10)).await.expect("no fault occurs");

        cut(&log, 10).await;

        assert!(matches!(send(&log, 1, 0).await, Err(AppendError::ProducerForgotten { .. })));
    });
}

#[test]
fn sequence_reused_with_more_records_is_refused() {
    let world = SimulatedWorld::new(6);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(send(&log, 1, 0)).expect("it is in sequence");
    let producer = Producer { id: 1, epoch: 0, sequence: 0 };

    let other = batch(&["one".into(), "two".into()]);
    let refused = world.run(log.append(other, AppendOptions { producer, ..Default::default() }));

    assert!(matches!(refused, Err(AppendError::SequenceReused { .. })), "{refused:?}");
}

#[test]
fn truncation_ends_although_a_group_was_written_over_a_later_one() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    world.run(fill(&world.partition(&engine), "old", 8));
    world.close(engine);
    let SegmentFile { path, groups } = segment_files(&world).remove(0);
    let start = usize::try_from(groups[1].positions.start).unwrap();
    let group = &world.read_file(&path)[start..start + BLOCK_BYTES];
    world.overwrite(&path, groups[3].positions.start, group);
    let engine = world.open();
    let log = world.partition(&engine);

    world.run(cut(&log, 6));

    world.run(fill(&log, "new", 1));
    assert_eq!(world.run(rest(&mut log.reader(Offset(5)))), ["old", "new"]);
}
