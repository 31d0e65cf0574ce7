//! Aborted transactions that a read skips without reading them.

use palisade_engine::{Offset, Partition, Subscription};
use palisade_tests::{SimulatedWorld, World};

use super::{Shop, append, open, record, values};

const BATCH_BYTES: usize = 4 << 10;
const BATCHES: usize = 512;
/// Far less than one of the aborted transactions.
const READ_BYTES_MAX: usize = BATCHES * BATCH_BYTES / 8;

/// Aborts two interleaved transactions. A plain record and a committed one lie in their middle.
async fn write_history(shop: &Shop) {
    let value = "x".repeat(BATCH_BYTES);
    let mut producers = [shop.producer("one").await, shop.producer("two").await];
    let mut aborted = producers.each_mut().map(|producer| producer.begin());
    append(&shop.invoices, "before").await;
    for number in 0..BATCHES {
        for transaction in &mut aborted {
            transaction.append(&shop.invoices, record(&value)).await.unwrap();
        }
        if number == BATCHES / 2 {
            append(&shop.invoices, "plain").await;
            let mut producer = shop.producer("three").await;
            shop.write(&mut producer, "committed").await.commit().await.unwrap();
        }
    }
    for transaction in aborted {
        transaction.abort().await.unwrap();
    }
    append(&shop.invoices, "after").await;
}

/// Returns the aborted bytes that a subscription reads. Its batches must leave no offset out.
async fn aborted_bytes_read(partition: &Partition) -> usize {
    let mut subscription = Subscription::new();
    subscription.insert_sized(0, partition, Offset(0), 4 * BATCH_BYTES);
    let mut next = Offset(0);
    let mut bytes = 0;
    while let Some(delivery) = subscription.read().await.pop() {
        bytes += delivery.aborted_bytes;
        for batch in delivery.result.unwrap().batches {
            assert_eq!(batch.base_offset(), next);
            next = batch.next_offset();
        }
    }
    assert_eq!(next, partition.watermarks().committed);
    bytes
}

async fn check(partition: &Partition) {
    assert_eq!(values(partition).await, ["before", "plain", "committed", "after"]);
    let bytes = aborted_bytes_read(partition).await;
    assert!((1..READ_BYTES_MAX).contains(&bytes), "{bytes} aborted bytes were read");
}

#[test]
fn read_skips_aborted_records_but_none_between_them() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(write_history(&shop));

    world.run(check(&shop.invoices));

    world.run(shop.transactions.close());
    world.close(shop.engine);
    let engine = world.open();
    world.run(async { check(&open(&engine, "invoices/0").await).await });
}

#[test]
fn read_skips_aborted_records_that_an_abort_list_has_taken() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        write_history(&shop).await;
        let mut producer = shop.producer("one").await;
        for _ in 0..600 {
            shop.write(&mut producer, "small").await.abort().await.unwrap();
        }

        check(&shop.invoices).await;
    });
}
