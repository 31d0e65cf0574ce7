//! What each kind of read shows of open and aborted transactions.

use std::time::Duration;

use futures_util::future::{Either, join, select};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::transfer::{self, AppendTimes};
use palisade_engine::{
    Isolation, Offset, Partition, Read, Reader, Record, RecordBatch, RecordLayout, StoredBatch,
    Subscription, Wait, WallTime,
};
use palisade_tests::{RealWorld, SimulatedWorld, World};

use super::{NOTHING, Shop, append, open, values};
use crate::TARGET;

/// Leaves "plain", an aborted record and "tea" in the invoices, which end at offset 5.
async fn write_history(shop: &Shop) {
    let mut producer = shop.producer("billing").await;
    append(&shop.invoices, "plain").await;
    shop.write(&mut producer, "aborted").await.abort().await.expect("it aborts");
    shop.write(&mut producer, "tea").await.commit().await.expect("it commits");
}

fn values_in(batches: &[StoredBatch]) -> Vec<String> {
    batches.iter().flatten().map(|(_, value)| String::from_utf8_lossy(value).into_owned()).collect()
}

async fn read_all(mut reader: Reader) -> Vec<String> {
    let mut batches = Vec::new();
    while let Some(batch) = reader.next().await {
        batches.push(batch.expect("it is readable"));
    }
    values_in(&batches)
}

async fn subscribed(partition: &Partition) -> Vec<String> {
    let mut subscription = Subscription::new();
    subscription.insert(0, partition, Offset(0));
    let mut batches = Vec::new();
    while let Some(delivery) = subscription.read().await.pop() {
        batches.extend(delivery.result.expect("it is readable").batches);
    }
    values_in(&batches)
}

on_both_disks!(
    every_read_ends_at_the_stable_offset_and_hides_aborts,
    waiting_reads_wake_at_the_end_of_the_transaction,
    search_by_timestamp_finds_no_hidden_record,
    export_waits_for_the_open_transaction_and_leaves_no_trace_of_any,
);

fn every_read_ends_at_the_stable_offset_and_hides_aborts(world: &impl World) {
    for is_packed in [false, true] {
        let open_engine = || {
            let engine = world.open_as(|config| {
                config.limits.journal_bytes = 1 << 20;
                if is_packed {
                    config.rules = config.rules.packing_few_partitions();
                }
            });
            engine.expect("the engine opens")
        };
        let check = async |invoices: &Partition| {
            let answer = invoices.read(Read::from(Offset(0))).await.unwrap();
            assert_eq!(values_in(&answer.batches), ["plain", "tea"]);
            assert_eq!((answer.next_offset, answer.watermarks.committed), (Offset(5), Offset(5)));
            assert_eq!(answer.batches[1].encoding().layout, RecordLayout::Gap);
            assert!(invoices.read(Read::from(Offset(6))).await.unwrap().batches.is_empty());
            assert_eq!(values(invoices).await, ["plain", "tea"]);
            assert_eq!(subscribed(invoices).await, ["plain", "tea"]);
            let raw = invoices.clone().with_isolation(Isolation::Raw);
            assert_eq!(values(&raw).await, ["plain", "aborted", "tea", "open", "behind"]);
            assert_eq!(subscribed(&raw).await, values(&raw).await);
        };
        let shop = world.run(Shop::on(open_engine()));
        world.run(async {
            write_history(&shop).await;
            let mut producer = shop.producer("billing").await;
            let _open = shop.write(&mut producer, "open").await;
            append(&shop.invoices, "behind").await;

            check(&shop.invoices).await;
            shop.transactions.close().await;
        });
        world.close(shop.engine);

        let engine = open_engine();
        world.run(async {
            let invoices = open(&engine, "invoices/0").await;
            assert_eq!(values(&invoices).await, ["plain", "tea", "behind"]);
            assert_eq!(subscribed(&invoices).await, ["plain", "tea", "behind"]);
            for stream in engine.streams() {
                engine.delete_stream(stream.as_str()).await.unwrap();
            }
        });
        world.close(engine);
    }
}

#[test]
fn mapping_reader_hides_what_the_map_itself_shows() {
    let world = RealWorld::new(TARGET);
    let shop = Shop::open(&world);
    world.run(async {
        write_history(&shop).await;
        let mut producer = shop.producer("billing").await;
        let _open = shop.write(&mut producer, "open").await;
        shop.invoices.roll().await.unwrap();

        let found = read_all(shop.invoices.reader(Offset(0)).mapping_closed()).await;

        assert_eq!(found, ["plain", "tea"]);
    });
}

fn waiting_reads_wake_at_the_end_of_the_transaction(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let transaction = shop.write(&mut producer, "aborted").await;
        append(&shop.invoices, "behind").await;
        let mut subscription = Subscription::new();
        subscription.insert(0, &shop.invoices, Offset(0));
        assert!(subscription.read().await.is_empty());
        let mut tail = shop.invoices.reader(Offset(0)).tailing().into_records();
        let reads = async {
            let read = shop.invoices.read(Read { wait: Wait::Forever, ..Read::from(Offset(1)) });
            tokio::join!(read, tail.next(), subscription.next())
        };

        let ((read, record, mut deliveries), aborted) = join(reads, transaction.abort()).await;

        aborted.unwrap();
        assert_eq!(values_in(&read.unwrap().batches), ["behind"]);
        assert_eq!(record.unwrap().unwrap().value(), "behind");
        assert_eq!(values_in(&deliveries.remove(0).result.unwrap().batches), ["behind"]);
    });
}

#[test]
fn read_that_is_held_back_times_out_empty() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let _open = shop.write(&mut producer, "open").await;
        let wait = Wait::UpTo(Duration::from_secs(1));

        let answer = shop.invoices.read(Read { wait, ..Read::from(Offset(0)) }).await.unwrap();

        assert_eq!((answer.batches.len(), answer.next_offset), (0, Offset(0)));
        let later = world.runtime().sleep(Duration::from_secs(1));
        let waited = select(Box::pin(shop.invoices.wait_for(Offset(0))), later).await;
        assert!(matches!(waited, Either::Right(_)), "the record is not readable yet");
    });
}

fn search_by_timestamp_finds_no_hidden_record(world: &impl World) {
    let stamped = |time| {
        let mut builder = RecordBatch::builder();
        builder.push_record(&Record::new(b"tea").with_timestamp(WallTime(time))).unwrap();
        builder.finish()
    };
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let search = async |partition: &Partition| {
            partition.offset_at_timestamp(WallTime(100)).await.unwrap()
        };
        let mut transaction = producer.begin();
        transaction.append(&shop.invoices, stamped(100)).await.unwrap();
        transaction.abort().await.unwrap();
        let mut transaction = producer.begin();
        transaction.append(&shop.invoices, stamped(200)).await.unwrap();

        assert_eq!(search(&shop.invoices).await, None);
        transaction.commit().await.unwrap();

        assert_eq!(search(&shop.invoices).await, Some(Offset(2)));
        assert_eq!(
            search(&shop.invoices.clone().with_isolation(Isolation::Raw)).await,
            Some(Offset(0))
        );
    });
}

fn export_waits_for_the_open_transaction_and_leaves_no_trace_of_any(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        write_history(&shop).await;
        let mut producer = shop.producer("billing").await;
        let transaction = shop.write(&mut producer, "milk").await;
        // The isolation of the caller's handle must not matter.
        let source = shop.invoices.clone().with_isolation(Isolation::Raw);
        let copy = open(&shop.engine, "copy/0").await;
        let copy_all = async {
            while let from = copy.watermarks().log_end
                && from < Offset(7)
            {
                let batches = transfer::export(&source, from, 1).await.unwrap().batches;
                assert!(!batches.is_empty() && batches.iter().all(|it| it.role().is_none()));
                let bytes = batches.iter().flat_map(|it| it.bytes().to_vec()).collect();
                transfer::import(&copy, Offset(0), bytes, AppendTimes::New).await.unwrap();
            }
        };
        let commit_later = async {
            copy.wait_for(Offset(4)).await.unwrap();
            transaction.commit().await.unwrap();
        };

        join(copy_all, commit_later).await;

        let raw = copy.clone().with_isolation(Isolation::Raw);
        assert_eq!(values(&raw).await, ["plain", "tea", "milk"]);
        copy.truncate(Offset(0)).await.expect("the copy has no transactions");
        assert_eq!(values(&copy).await, NOTHING);
    });
}
