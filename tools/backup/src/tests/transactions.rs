//! A backup has each transaction whole, with its positions, or not at all.

use std::cell::Cell;

use futures_util::future::join_all;
use palisade_engine::groups::Groups;
use palisade_engine::transactions::Transactions;
use palisade_engine::{Offset, Partition, Read, RecordBatch};

use super::Fixture;
use crate::BackupError;

fn batch(value: &str) -> RecordBatch {
    RecordBatch::single(value.as_bytes()).unwrap()
}

/// Returns the values of a restored stream, sorted.
async fn restored(fixture: &Fixture, stream: &str) -> Vec<String> {
    let log = fixture.restore(stream).await.unwrap();
    let mut values = Vec::new();
    let mut next = log.watermarks().log_start;
    while next < log.watermarks().committed {
        let read = log.read(Read::from(next)).await.unwrap();
        for batch in &read.batches {
            let records = batch.full_records().unwrap();
            values
                .extend(records.map(|(_, record)| String::from_utf8_lossy(record.value()).into()));
        }
        next = read.next_offset;
    }
    values.sort();
    values
}

async fn open(fixture: &Fixture) -> (Transactions, [Partition; 2]) {
    let transactions = fixture.engine.transactions().await.unwrap();
    (transactions, [fixture.open("debits").await, fixture.open("credits").await])
}

#[tokio::test]
async fn open_transaction_is_left_out_and_holds_back_neither_the_backup_nor_other_records() {
    let fixture = Fixture::new();
    let (transactions, [debits, credits]) = open(&fixture).await;
    let mut slow = transactions.producer("slow").await.unwrap();
    let mut fast = transactions.producer("fast").await.unwrap();
    let mut open = slow.begin();
    open.append(&debits, batch("open")).await.unwrap();
    let mut aborted = fast.begin();
    aborted.append(&debits, batch("aborted")).await.unwrap();
    aborted.abort().await.unwrap();
    let mut committed = fast.begin();
    committed.append(&debits, batch("committed")).await.unwrap();
    committed.commit().await.unwrap();
    debits.append(batch("plain"), Default::default()).await.unwrap();

    fixture.save().await;
    assert_eq!(restored(&fixture, "debits").await, ["committed", "plain"]);

    open.append(&credits, batch("open")).await.unwrap();
    open.commit().await.unwrap();
    fixture.save().await;
    assert_eq!(restored(&fixture, "debits").await, ["committed", "open", "plain"]);
}

#[tokio::test]
async fn transaction_that_commits_during_the_copy_is_in_the_later_cut_of_a_second_pass() {
    let fixture = Fixture::new();
    let (transactions, [debits, credits]) = open(&fixture).await;
    let outbox = fixture.append("outbox", 100).await;
    let mut producer = transactions.producer("mover").await.unwrap();
    let mut transaction = producer.begin();
    transaction.append(&debits, batch("1")).await.unwrap();
    let mut backup = fixture.archive.create(&fixture.site, &[]);
    fixture.begin(&mut backup).await;

    transaction.append(&credits, batch("1")).await.unwrap();
    transaction.commit().await.unwrap();
    outbox.trim(Offset(90)).await.unwrap();
    backup.await.unwrap();

    assert_eq!(restored(&fixture, "debits").await, ["1"]);
    assert_eq!(restored(&fixture, "credits").await, ["1"]);
}

#[tokio::test]
async fn overlapping_transactions_are_whole_and_match_their_positions() {
    let fixture = Fixture::new();
    let groups = Groups::open(fixture.open("groups").await).await.unwrap();
    let (transactions, [debits, credits]) = open(&fixture).await;
    let is_done = Cell::new(false);
    let work = async |name: &str| {
        let mut producer = transactions.producer(name).await.unwrap();
        let generation = groups.join(name, vec![0]).await.unwrap().generation;
        for number in (1..).take_while(|_| !is_done.get()) {
            let mut transaction = producer.begin();
            transaction.append(&debits, batch(&format!("{name}{number}"))).await.unwrap();
            transaction.store(&groups, name, generation, [(0, Offset(number))]).await.unwrap();
            transaction.append(&credits, batch(&format!("{name}{number}"))).await.unwrap();
            transaction.commit().await.unwrap();
        }
    };
    let check = async {
        credits.wait_for(Offset(3)).await.unwrap();
        let chosen = ["credits", "debits", "groups"].map(String::from);
        for _ in 0..4 {
            fixture.archive.create(&fixture.site, &chosen).await.unwrap();
            let values = restored(&fixture, "debits").await;
            assert_eq!(restored(&fixture, "credits").await, values);
            let copy = Groups::open(fixture.restore("groups").await.unwrap()).await.unwrap();
            let positions = copy.positions(None, None, 9).await.unwrap();
            let offsets = positions.iter().filter_map(|position| position.offset);
            assert_eq!(offsets.map(|offset| offset.0).sum::<u64>(), values.len() as u64);
            copy.close().await;
        }
        is_done.set(true);
    };

    tokio::join!(join_all(["a", "b", "c"].map(work)), check);
}

#[tokio::test]
async fn stream_whose_open_transaction_has_no_coordinator_is_named_and_left_out() {
    let fixture = Fixture::new();
    let (transactions, [debits, _]) = open(&fixture).await;
    let mut producer = transactions.producer("crashed").await.unwrap();
    let mut transaction = producer.begin();
    transaction.append(&debits, batch("1")).await.unwrap();
    transactions.close().await;

    let created = fixture.archive.create(&fixture.site, &[]).await;

    let Err(BackupError::Incomplete { saved }) = created else { panic!("{created:?}") };
    assert_eq!(saved.omitted, ["debits"]);
}
