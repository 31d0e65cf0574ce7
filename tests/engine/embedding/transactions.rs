//! The transactions of a standalone engine: commit, abort, fencing and timeouts.
#![expect(clippy::unwrap_used, reason = "the scenarios are tests, which a macro calls")]

/// Runs each scenario on a real disk and on a simulated one.
macro_rules! on_both_disks {
    ($($scenario:ident),* $(,)?) => {
        mod real {
            $(#[test]
            fn $scenario() {
                super::$scenario(&palisade_tests::RealWorld::new(crate::TARGET));
            })*
        }
        mod simulated {
            $(#[test]
            fn $scenario() {
                super::$scenario(&palisade_tests::SimulatedWorld::new(1));
            })*
        }
    };
}

mod coordinator;
mod full_disk;
mod keyed;
mod log_changes;
mod long_aborts;
mod many_aborts;
mod offline_reads;
mod outcomes;
mod positions;
mod reads;
mod recovery;
mod refusals;

use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::blocking::WaitExt;
use palisade_engine::groups::Groups;
use palisade_engine::transactions::{
    Phase, Transaction, TransactionError, TransactionalProducer, Transactions,
};
use palisade_engine::{AppendOptions, Engine, Offset, Partition, RecordBatch, blocking};
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, World};

use crate::TARGET;

const COORDINATOR: &str = "__transactions/0";
const NOTHING: [&str; 0] = [];

/// An engine with two logs, consumer groups, and transactions over them.
struct Shop {
    engine: Engine,
    invoices: Partition,
    audit: Partition,
    groups: Groups,
    transactions: Transactions,
}

impl Shop {
    fn open(world: &impl World) -> Shop {
        world.run(Shop::on(world.open()))
    }

    async fn on(engine: Engine) -> Shop {
        let invoices = open(&engine, "invoices/0").await;
        let audit = open(&engine, "audit/0").await;
        let groups = Groups::open(open(&engine, "groups/0").await).await.expect("the groups open");
        let transactions = engine.transactions().await;
        Shop { engine, invoices, audit, groups, transactions: transactions.expect("they open") }
    }

    async fn producer(&self, name: &str) -> TransactionalProducer {
        self.transactions.producer(name).await.expect("the producer starts")
    }

    /// Begins a transaction that appends `value` to both logs.
    async fn write<'a>(
        &self,
        producer: &'a mut TransactionalProducer,
        value: &str,
    ) -> Transaction<'a> {
        let mut transaction = producer.begin();
        for partition in [&self.invoices, &self.audit] {
            transaction.append(partition, record(value)).await.expect("the append succeeds");
        }
        transaction
    }

    /// Checks that readers find exactly these values in both logs.
    async fn check(&self, expected: &[&str]) {
        assert_eq!(values(&self.invoices).await, expected);
        assert_eq!(values(&self.audit).await, expected);
    }
}

async fn open(engine: &Engine, partition: &str) -> Partition {
    engine.open_partition(&name(partition)).await.expect("the partition opens")
}

fn record(value: &str) -> RecordBatch {
    RecordBatch::single(value.as_bytes()).expect("it is small")
}

async fn append(partition: &Partition, value: &str) -> Offset {
    let appended = partition.append(record(value), AppendOptions::default()).await;
    appended.expect("the append succeeds").base_offset
}

/// Returns the values that a reader finds from the log start on.
async fn values(partition: &Partition) -> Vec<String> {
    let mut records = partition.reader(partition.watermarks().log_start).into_records();
    let mut values = Vec::new();
    while let Some(record) = records.next().await {
        values.push(String::from_utf8_lossy(record.expect("it is readable").value()).into_owned());
    }
    values
}

on_both_disks!(
    commit_shows_the_records_in_every_partition,
    abort_hides_the_records_and_releases_later_ones,
    dropped_transaction_is_aborted,
    transaction_of_a_dropped_coordinator_is_aborted,
    interleaved_transactions_end_independently,
    new_producer_fences_its_predecessor,
    cancelled_commit_is_all_or_nothing,
    commit_waits_for_the_batches_in_flight,
    empty_transaction_writes_nothing,
);

fn commit_shows_the_records_in_every_partition(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let transaction = shop.write(&mut producer, "tea").await;
        shop.check(&[]).await;
        let [status] = &shop.transactions.list().await.unwrap()[..] else { panic!("one is open") };
        assert_eq!((status.phase, status.participants.len()), (Phase::Open, 2));
        let open = shop.invoices.open_transactions().await.unwrap();
        assert_eq!((open[0].id, open[0].first_offset), (status.transaction, Offset(0)));
        assert_eq!(shop.engine.held_back_partitions().len(), 2);

        transaction.commit().await.unwrap();

        assert_eq!(shop.invoices.stable_offset(), Offset(2));
        shop.check(&["tea"]).await;
        assert_eq!(shop.transactions.list().await.unwrap(), []);
        assert!(shop.engine.held_back_partitions().is_empty());
        shop.write(&mut producer, "milk").await.commit().await.unwrap();
        shop.check(&["tea", "milk"]).await;
    });
}

fn abort_hides_the_records_and_releases_later_ones(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        append(&shop.invoices, "before").await;
        let transaction = shop.write(&mut producer, "tea").await;
        append(&shop.invoices, "after").await;
        assert_eq!(values(&shop.invoices).await, ["before"]);

        transaction.abort().await.unwrap();

        assert_eq!(values(&shop.invoices).await, ["before", "after"]);
        assert_eq!(values(&shop.audit).await, NOTHING);
    });
}

fn dropped_transaction_is_aborted(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;

        drop(shop.write(&mut producer, "idle afterwards").await);
        shop.audit.wait_for(Offset(0)).await.unwrap();
        drop(shop.write(&mut producer, "followed at once").await);
        shop.write(&mut producer, "tea").await.commit().await.unwrap();

        shop.check(&["tea"]).await;
    });
}

fn transaction_of_a_dropped_coordinator_is_aborted(world: &impl World) {
    let Shop { invoices, transactions, .. } = Shop::open(world);
    world.run(async {
        let mut producer = transactions.producer("billing").await.unwrap();
        let mut transaction = producer.begin();
        transaction.append(&invoices, record("tea")).await.unwrap();

        drop(transaction);
        drop((producer, transactions));

        invoices.wait_for(Offset(0)).await.unwrap();
        assert_eq!(values(&invoices).await, NOTHING);
    });
}

fn interleaved_transactions_end_independently(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut first = shop.producer("first").await;
        let mut second = shop.producer("second").await;
        let mut aborted = shop.write(&mut first, "coffee").await;
        let committed = shop.write(&mut second, "tea").await;
        aborted.append(&shop.invoices, record("sugar")).await.unwrap();

        committed.commit().await.unwrap();
        shop.check(&[]).await;
        aborted.abort().await.unwrap();

        shop.check(&["tea"]).await;
    });
}

fn new_producer_fences_its_predecessor(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut zombie = shop.producer("billing").await;
        let mut late = shop.write(&mut zombie, "coffee").await;

        let mut successor = shop.producer("billing").await;

        assert_eq!(shop.invoices.stable_offset(), Offset(2));
        let mut current = shop.write(&mut successor, "tea").await;
        let refused = late.append(&shop.invoices, record("sugar")).await;
        assert!(matches!(refused, Err(TransactionError::Fenced)), "{refused:?}");
        assert!(!late.commit().await.unwrap_err().may_have_committed());
        let refused = zombie.begin().append(&shop.audit, record("sugar")).await;
        assert!(matches!(refused, Err(TransactionError::Fenced)), "{refused:?}");
        current.append(&shop.invoices, record("milk")).await.unwrap();
        current.append(&shop.audit, record("milk")).await.unwrap();
        current.commit().await.unwrap();
        shop.check(&["tea", "milk"]).await;

        let complete = shop.write(&mut successor, "coffee").await;
        shop.producer("billing").await;
        assert!(matches!(complete.commit().await, Err(TransactionError::Fenced)));
        shop.check(&["tea", "milk"]).await;
    });
}

fn cancelled_commit_is_all_or_nothing(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;

        drop(shop.write(&mut producer, "tea").await.commit().now_or_never());
        shop.write(&mut producer, "milk").await.commit().await.unwrap();

        let found = values(&shop.invoices).await;
        assert!(found == ["tea", "milk"] || found == ["milk"], "{found:?}");
        assert_eq!(values(&shop.audit).await, found);
    });
}

fn commit_waits_for_the_batches_in_flight(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let expected = Vec::from_iter((0..200).map(|number| number.to_string()));
        let mut transaction = producer.begin();
        transaction.include([&shop.invoices, &shop.audit, &shop.invoices]).await.unwrap();
        for value in &expected {
            transaction.send(&shop.invoices, record(value)).await.unwrap();
        }

        transaction.commit().await.unwrap();

        assert_eq!(values(&shop.invoices).await, expected);
        assert_eq!(values(&shop.audit).await, NOTHING);
    });
}

fn empty_transaction_writes_nothing(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let log = open(&shop.engine, COORDINATOR).await;
        let end = log.watermarks().log_end;

        producer.begin().commit().await.unwrap();
        producer.begin().abort().await.unwrap();

        assert_eq!(log.watermarks().log_end, end);
    });
}

#[test]
fn timeout_aborts_the_transaction_and_the_producer_goes_on() {
    const TIMEOUT: Duration = Duration::from_secs(5);
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        let mut producer = shop.transactions.producer_with_timeout("slow", TIMEOUT).await.unwrap();
        for appends_again in [false, true] {
            let began = world.runtime().now();
            let mut transaction = shop.write(&mut producer, "coffee").await;

            shop.audit.wait_for(shop.audit.stable_offset()).await.unwrap();

            assert_eq!((world.runtime().now() - began).as_secs(), TIMEOUT.as_secs());
            let refused = if appends_again {
                transaction.append(&shop.audit, record("sugar")).await.map(drop)
            } else {
                transaction.commit().await
            };
            assert!(matches!(refused, Err(TransactionError::Expired)), "{refused:?}");
        }
        shop.write(&mut producer, "tea").await.commit().await.unwrap();
        shop.check(&["tea"]).await;
    });
}

/// A producer gets a new id when its epochs are used up, and each transaction takes one.
#[test]
fn producer_goes_on_after_its_last_epoch() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        let starts = (0..i16::MAX - 3).map(|_| shop.transactions.producer("billing"));
        futures_util::future::try_join_all(starts).await.unwrap();
        let mut producer = shop.producer("billing").await;
        let mut ids = Vec::new();

        for value in ["a", "b", "c", "d", "e"] {
            let transaction = shop.write(&mut producer, value).await;
            ids.push(shop.audit.open_transactions().await.unwrap()[0].id.producer);
            transaction.commit().await.unwrap();
        }

        assert_ne!(ids[0], ids[4]);
        shop.check(&["a", "b", "c", "d", "e"]).await;
    });
}

#[test]
fn blocking_calls_commit_and_abort() {
    let world = RealWorld::new(TARGET);
    let engine = blocking::Engine::from(world.open());
    let open = |partition| engine.open_partition(&name(partition)).unwrap();
    let invoices = open("invoices/0");
    let groups = engine.groups("orders").wait().unwrap();
    let generation = groups.join("billing", vec![0]).wait().unwrap().generation;
    let mut producer = engine.producer("billing").unwrap();

    let mut aborted = producer.begin();
    aborted.append(&invoices, record("coffee")).unwrap();
    aborted.abort().unwrap();
    let mut committed = producer.begin();
    committed.include([&invoices]).unwrap();
    committed.send(&invoices, record("tea")).unwrap();
    committed.store(&groups, "billing", generation, [(0, Offset(7))]).unwrap();
    committed.commit().unwrap();

    assert_eq!(blocking::wait(values(invoices.as_async())), ["tea"]);
    let joined = blocking::wait(groups.join("billing", vec![0])).unwrap();
    assert_eq!(joined.offsets, [Some(Offset(7))]);
    engine.close().unwrap();
}
