//! The typed refusals of transactions, after which nothing is partly visible.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use palisade_engine::error::AppendError;
use palisade_engine::keyed::{KeyedState, StateBatch, StateError};
use palisade_engine::transactions::{
    Decision, ID_BYTES_MAX, STREAMS_MAX, TIMEOUT_MAX, TransactionError, TransactionId,
};
use palisade_engine::{AppendOptions, Offset, Partition, Producer, RecordBatch};
use palisade_tests::world::name;
use palisade_tests::{Cluster, RealWorld, SimulatedWorld, World};

use super::{COORDINATOR, NOTHING, Shop, open, record, values};
use crate::TARGET;

on_both_disks!(
    bad_ids_and_timeouts_are_refused,
    failed_or_cancelled_call_leaves_only_the_abort,
    state_and_transactions_do_not_share_a_partition,
    ticket_keeps_late_batches_out,
    ticket_ends_with_its_open_partition,
    transaction_needs_a_producer,
    closed_coordinator_refuses_every_call_until_the_next_one_starts,
);

fn bad_ids_and_timeouts_are_refused(world: &impl World) {
    let Shop { transactions, .. } = Shop::open(world);
    world.run(async {
        for id in [String::new(), "x".repeat(ID_BYTES_MAX + 1)] {
            assert!(matches!(transactions.producer(&id).await, Err(TransactionError::BadId)));
        }
        for timeout in [Duration::ZERO, TIMEOUT_MAX + Duration::from_nanos(1), Duration::MAX] {
            let refused = transactions.producer_with_timeout("billing", timeout).await;
            assert!(matches!(refused, Err(TransactionError::BadTimeout)));
        }
        transactions.producer_with_timeout(&"x".repeat(ID_BYTES_MAX), TIMEOUT_MAX).await.unwrap();
    });
}

fn failed_or_cancelled_call_leaves_only_the_abort(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let empty = || RecordBatch::builder().finish();

        let mut failed = shop.write(&mut producer, "coffee").await;
        let refused = failed.append(&shop.audit, empty()).await;
        assert!(matches!(refused, Err(TransactionError::Append(AppendError::EmptyBatch))));
        let refused = failed.append(&shop.audit, record("sugar")).await;
        assert!(matches!(refused, Err(TransactionError::EarlierFailed)));
        assert!(matches!(failed.commit().await, Err(TransactionError::EarlierFailed)));

        let mut unnoticed = shop.write(&mut producer, "coffee").await;
        drop(unnoticed.send(&shop.audit, empty()).await);
        assert!(!unnoticed.commit().await.unwrap_err().may_have_committed());

        let mut cancelled = shop.write(&mut producer, "coffee").await;
        if cancelled.append(&shop.audit, record("sugar")).now_or_never().is_none() {
            assert!(matches!(cancelled.commit().await, Err(TransactionError::EarlierFailed)));
        } else {
            drop(cancelled);
        }

        shop.write(&mut producer, "tea").await.commit().await.unwrap();
        shop.check(&["tea"]).await;
    });
}

fn state_and_transactions_do_not_share_a_partition(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        for state in ["groups/0", COORDINATOR] {
            let state = open(&shop.engine, state).await;
            let refused = producer.begin().append(&state, record("tea")).await;
            assert!(matches!(refused, Err(TransactionError::Append(AppendError::HoldsState))));
        }
        shop.invoices.ticket().await.unwrap();

        let refused = KeyedState::open(shop.invoices.clone()).await;

        assert!(matches!(refused, Err(StateError::HasTransactions)), "{refused:?}");
    });
}

async fn append_as(
    partition: &Partition,
    id: u64,
    sequence: u64,
    value: &str,
) -> Result<(), AppendError> {
    let producer = Producer { id, epoch: 0, sequence };
    let options = AppendOptions { producer, ..AppendOptions::default() };
    partition.append(record(value), options).await.map(drop)
}

fn ticket_keeps_late_batches_out(world: &impl World) {
    let Shop { invoices, .. } = Shop::open(world);
    world.run(async {
        let ticket = invoices.ticket().await.unwrap();
        let late = ticket.clone().for_transaction(1);
        let id = TransactionId::new(7, 1);
        assert!(ticket.is_valid_for(id).await);
        invoices.end_transaction(id, Decision::Abort).await.unwrap();

        assert!(matches!(append_as(&late, 7, 0, "late").await, Err(AppendError::TransactionEnded)));
        assert!(!ticket.is_valid_for(id).await);

        // So many ends follow that the partition forgets the first.
        let end =
            |producer| invoices.end_transaction(TransactionId::new(producer, 1), Decision::Abort);
        try_join_all((100..2_200).map(end)).await.unwrap();
        assert!(matches!(append_as(&late, 7, 0, "late").await, Err(AppendError::TransactionEnded)));

        let next = invoices.ticket().await.unwrap().for_transaction(2);
        append_as(&next, 7, 0, "tea").await.unwrap();
        invoices.end_transaction(id, Decision::Abort).await.expect("an end may be repeated");
        assert_eq!(values(&invoices).await, NOTHING);
        invoices.end_transaction(TransactionId::new(7, 2), Decision::Commit).await.unwrap();
        assert_eq!(values(&invoices).await, ["tea"]);
    });
}

fn ticket_ends_with_its_open_partition(world: &impl World) {
    let Shop { engine, invoices, .. } = Shop::open(world);
    world.run(async {
        let late = invoices.ticket().await.unwrap().for_transaction(1);
        invoices.end_transaction(TransactionId::new(7, 1), Decision::Abort).await.unwrap();
        invoices.close_partition().await.unwrap();
        let reopened = open(&engine, "invoices/0").await;

        assert!(matches!(append_as(&late, 7, 0, "late").await, Err(AppendError::Closed)));
        assert_eq!(reopened.open_transactions().await.unwrap(), []);
    });
}

fn transaction_needs_a_producer(world: &impl World) {
    let Shop { invoices, .. } = Shop::open(world);
    world.run(async {
        let writer = invoices.ticket().await.unwrap().for_transaction(1);
        let writer = writer.with_sequences(palisade_engine::Sequences::CountRecords);

        for (id, sequence) in [(0, 0), (7, 1 << 32)] {
            let refused = append_as(&writer, id, sequence, "tea").await;
            assert!(matches!(refused, Err(AppendError::NoTransactionalProducer)), "{refused:?}");
        }

        assert_eq!(invoices.watermarks().log_end, Offset(0));
    });
}

fn closed_coordinator_refuses_every_call_until_the_next_one_starts(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let transaction = shop.write(&mut producer, "tea").await;

        shop.transactions.close().await;

        assert!(matches!(transaction.commit().await, Err(TransactionError::Unknown(_))));
        let refused = shop.transactions.producer("billing").await;
        assert!(matches!(refused, Err(TransactionError::State(StateError::Closed))));
        shop.engine.producer("billing").await.unwrap();
        assert!(shop.engine.held_back_partitions().is_empty());
        shop.check(&[]).await;
    });
}

#[test]
fn partitions_and_groups_of_others_are_refused() {
    let worlds = [(); 2].map(|()| RealWorld::new(TARGET));
    let [shop, other] = worlds.each_ref().map(Shop::open);
    worlds[0].run(async {
        let is_foreign = |error| matches!(error, Some(TransactionError::Foreign { .. }));
        let mut producer = shop.producer("billing").await;
        let state = other.engine.state("meta").await.unwrap();

        assert!(is_foreign(producer.begin().append(&other.audit, record("tea")).await.err()));
        let stored = producer.begin().store(&other.groups, "billing", 1, [(0, Offset(1))]).await;
        assert!(is_foreign(stored.err()));
        assert!(is_foreign(producer.begin().write(&state, StateBatch::new()).await.err()));
    });
}

#[test]
fn transaction_with_too_many_streams_is_refused() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        let names = Vec::from_iter((0..STREAMS_MAX).map(|number| name(&format!("s{number}/0"))));
        let partitions = try_join_all(names.iter().map(|it| shop.engine.open_partition(it))).await;
        let mut producer = shop.producer("billing").await;
        let mut transaction = producer.begin();
        transaction.append(&shop.invoices, record("tea")).await.unwrap();

        let refused = transaction.include(&partitions.unwrap()).await;

        assert!(matches!(refused, Err(TransactionError::TooLarge)), "{refused:?}");
        transaction.abort().await.unwrap();
        assert_eq!(shop.invoices.stable_offset(), Offset(2));
    });
}

#[test]
fn cluster_node_coordinates_nothing_but_takes_part() {
    let cluster = Cluster::new(1, 1);
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0], 1)).await;
        let replica = cluster.replica(0);

        let refused = cluster.engine(0).producer("billing").await;

        assert!(matches!(refused, Err(TransactionError::StandaloneOnly)));
        replica.ticket().await.unwrap();
    });
}
