//! Compaction, trims and truncation of logs with transactions.

use std::time::Duration;

use palisade_engine::error::ChangeError;
use palisade_engine::{Isolation, Offset, Partition, Read, Record, RecordBatch, Setting, offline};
use palisade_tests::keyed_log::compacted;
use palisade_tests::{RealWorld, World};

use super::{Shop, append, record, values};
use crate::TARGET;

/// Returns a record whose key is the first letter of its value.
fn keyed(value: &str) -> RecordBatch {
    let mut builder = RecordBatch::builder();
    let record = Record::new(value.as_bytes()).with_key(&value.as_bytes()[..1]);
    builder.push_record(&record).expect("it is small");
    builder.finish()
}

async fn batches_with_a_role(partition: &Partition) -> usize {
    let raw = partition.clone().with_isolation(Isolation::Raw);
    let mut reader = raw.reader(partition.watermarks().log_start);
    let mut count = 0;
    while let Some(batch) = reader.next().await {
        count += usize::from(batch.expect("it is readable").role().is_some());
    }
    count
}

on_both_disks!(
    compaction_replaces_only_with_committed_records,
    trim_may_cut_into_ended_transactions,
    trim_stops_at_an_open_transaction,
    retention_waits_for_an_open_transaction,
    truncation_stops_at_the_last_transaction,
    log_that_starts_anew_keeps_its_transactions_apart,
);

fn compaction_replaces_only_with_committed_records(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let log = &shop.invoices;
        log.set(compacted(Duration::ZERO)).await.unwrap();
        let mut producer = shop.producer("billing").await;
        for (value, commits) in [("a1", true), ("b1", true), ("a2", false), ("b2", true)] {
            let mut transaction = producer.begin();
            transaction.append(log, keyed(value)).await.unwrap();
            if commits { transaction.commit().await } else { transaction.abort().await }.unwrap();
        }
        let mut open = producer.begin();
        open.append(log, keyed("a3")).await.unwrap();
        // This read fills the cache of the log's tail.
        log.read(Read::from(Offset(0))).await.unwrap();

        assert_eq!(log.compact().await.unwrap(), Offset(8));

        assert_eq!(values(log).await, ["a1", "b2"]);
        let raw = log.clone().with_isolation(Isolation::Raw);
        assert_eq!(values(&raw).await, ["a1", "b2", "a3"]);
        assert_eq!(batches_with_a_role(log).await, 1);
        open.abort().await.unwrap();
        log.compact().await.unwrap();
        assert_eq!(values(&raw).await, ["a1", "b2"]);
        assert_eq!(batches_with_a_role(log).await, 0);
        shop.transactions.close().await;
    });
    world.close(shop.engine);
    assert_eq!(world.run(values(&Shop::open(world).invoices)), ["a1", "b2"]);
}

fn trim_may_cut_into_ended_transactions(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut first = shop.producer("first").await;
        let mut second = shop.producer("second").await;
        let mut aborted = shop.write(&mut first, "coffee").await;
        let mut committed = shop.write(&mut second, "tea").await;
        aborted.append(&shop.invoices, record("sugar")).await.unwrap();
        committed.append(&shop.invoices, record("milk")).await.unwrap();
        aborted.abort().await.unwrap();
        committed.commit().await.unwrap();

        shop.invoices.trim(Offset(2)).await.unwrap();

        assert_eq!(values(&shop.invoices).await, ["milk"]);
        shop.transactions.close().await;
    });
    world.kill(shop.engine);
    assert_eq!(world.run(values(&Shop::open(world).invoices)), ["milk"]);
}

fn trim_stops_at_an_open_transaction(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        append(&shop.invoices, "before").await;
        let mut transaction = shop.write(&mut producer, "debit").await;

        let refused = shop.invoices.trim(Offset(2)).await;

        assert!(matches!(refused, Err(ChangeError::OpenTransaction { stable: Offset(1) })));
        assert_eq!(values(&shop.invoices).await, ["before"]);
        assert_eq!(shop.invoices.trim(Offset(1)).await.unwrap(), Offset(1));
        transaction.append(&shop.invoices, record("credit")).await.unwrap();
        transaction.commit().await.unwrap();
        assert_eq!(values(&shop.invoices).await, ["debit", "credit"]);
    });
}

fn retention_waits_for_an_open_transaction(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let log = &shop.invoices;
        let mut producer = shop.producer("billing").await;
        let transaction = shop.write(&mut producer, "debit").await;
        log.roll().await.unwrap();
        append(log, "behind").await;
        log.set(Setting::RetentionBytes(Some(0))).await.unwrap();

        assert_eq!(log.apply_retention().await.unwrap(), Offset(0));

        transaction.commit().await.unwrap();
        assert_eq!(log.apply_retention().await.unwrap(), Offset(1));
    });
}

fn truncation_stops_at_the_last_transaction(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        shop.write(&mut producer, "tea").await.commit().await.unwrap();
        for _ in 0..5 {
            append(&shop.invoices, "dropped").await;
        }

        let refused = shop.invoices.truncate(Offset(1)).await;
        shop.invoices.truncate(Offset(2)).await.unwrap();

        assert!(matches!(refused, Err(ChangeError::HasTransactions { end: Offset(2) })));
        // These batches take offsets that the row of the truncation has already covered.
        shop.write(&mut producer, "aborted").await.abort().await.unwrap();
        shop.transactions.close().await;
    });
    world.kill(shop.engine);
    world.run(Shop::open(world).check(&["tea"]));
}

fn log_that_starts_anew_keeps_its_transactions_apart(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        shop.write(&mut producer, "coffee").await.abort().await.unwrap();
        shop.invoices.trim(shop.invoices.watermarks().committed).await.unwrap();

        shop.invoices.start_at(Offset(100)).await.unwrap();

        let transaction = shop.write(&mut producer, "sugar").await;
        assert_eq!(shop.invoices.stable_offset(), Offset(100));
        transaction.abort().await.unwrap();
        shop.write(&mut producer, "tea").await.commit().await.unwrap();
        shop.check(&["tea"]).await;
    });
}

#[test]
fn offline_check_accepts_a_log_with_transactions() {
    let world = RealWorld::new(TARGET);
    let shop = Shop::open(&world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        shop.write(&mut producer, "tea").await.commit().await.unwrap();
        shop.write(&mut producer, "aborted").await.abort().await.unwrap();
    });
    world.close(shop.engine);

    let report = offline::verify(&world.directory(), None).unwrap();

    assert!(!report.has_damage(), "{report:?}");
}
