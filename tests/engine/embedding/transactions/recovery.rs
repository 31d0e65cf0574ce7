//! Transactions across restarts, and while a participant or the disk fails.

use std::cell::Cell;
use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::transactions::{Decision, TransactionError};
use palisade_engine::{AppendOptions, Offset, RecordBatch};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::simulated::DIRECTORY;
use palisade_tests::{SimulatedWorld, World, crash_everywhere, crash_in};

use super::positions::position;
use super::{NOTHING, Shop, append, open, record, values};

on_both_disks!(
    opening_the_engine_aborts_the_open_transaction,
    closed_participant_gets_its_end,
    deleted_participant_is_skipped,
    groups_without_a_handle_get_their_end,
);

fn opening_the_engine_aborts_the_open_transaction(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let generation = shop.groups.join("billing", vec![0]).await.unwrap().generation;
        let mut producer = shop.producer("billing").await;
        shop.write(&mut producer, "aborted").await.abort().await.unwrap();
        shop.write(&mut producer, "tea").await.commit().await.unwrap();
        let mut open = shop.write(&mut producer, "open").await;
        open.store(&shop.groups, "billing", generation, [(0, Offset(5))]).await.unwrap();
        append(&shop.invoices, "behind").await;
        // The transaction is dropped after this, and must find no coordinator to abort it.
        shop.transactions.close().await;
    });

    world.kill(shop.engine);

    let engine = world.open();
    world.run(async {
        assert_eq!(values(&open(&engine, "invoices/0").await).await, ["tea", "behind"]);
        let shop = Shop::on(engine).await;
        assert_eq!(shop.groups.join("billing", vec![0]).await.unwrap().offsets, [None]);
        shop.write(&mut shop.producer("billing").await, "milk").await.commit().await.unwrap();
        assert_eq!(values(&shop.audit).await, ["tea", "milk"]);
    });
}

/// Commits "tea" while the audit log has stopped.
async fn commit_unfinished(world: &SimulatedWorld, shop: &Shop) {
    let mut producer = shop.producer("billing").await;
    let transaction = shop.write(&mut producer, "tea").await;
    shop.audit.roll().await.expect("no fault occurs");
    let fault = Fault::new(DiskOperation::Write, FaultKind::Io).for_ever();
    world.storage().inject(fault.under(format!("{DIRECTORY}/streams/{}", shop.audit.id().stream)));

    let error = transaction.commit().await.expect_err("the audit log has stopped");

    let TransactionError::Unfinished { decision, partition, .. } = &error else {
        panic!("{error}")
    };
    assert_eq!((*decision, partition), (Decision::Commit, shop.audit.name()));
    assert!(error.may_have_committed());
    let next = producer.begin().append(&shop.invoices, record("milk")).await;
    assert!(matches!(next, Err(TransactionError::PreviousUnfinished { .. })), "{next:?}");
    let next = shop.transactions.producer("billing").await;
    assert!(matches!(next, Err(TransactionError::PreviousUnfinished { .. })), "{next:?}");
}

#[test]
fn decided_transaction_is_completed_by_the_next_open() {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(|config| config.limits.journal_bytes = 0).unwrap();
    let shop = world.run(Shop::on(engine));
    world.run(commit_unfinished(&world, &shop));

    world.kill(shop.engine);
    world.storage().clear_faults();

    world.run(Shop::open(&world).check(&["tea"]));
}

fn closed_participant_gets_its_end(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let transaction = shop.write(&mut producer, "tea").await;
        shop.audit.close_partition().await.unwrap();

        transaction.commit().await.unwrap();

        assert_eq!(values(&open(&shop.engine, "audit/0").await).await, ["tea"]);
    });
}

fn deleted_participant_is_skipped(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let generation = shop.groups.join("billing", vec![0]).await.unwrap().generation;
        let mut producer = shop.producer("billing").await;
        let mut transaction = shop.write(&mut producer, "tea").await;
        transaction.store(&shop.groups, "billing", generation, [(0, Offset(5))]).await.unwrap();
        shop.engine.delete_stream("audit").await.unwrap();
        shop.engine.delete_stream("groups").await.unwrap();
        let successor = open(&shop.engine, "audit/0").await;

        transaction.commit().await.unwrap();

        assert_eq!(values(&shop.invoices).await, ["tea"]);
        assert_eq!(values(&successor).await, NOTHING);
    });
}

fn groups_without_a_handle_get_their_end(world: &impl World) {
    let engine = world.open();
    world.run(async {
        let mut producer = engine.producer("billing").await.unwrap();
        let groups = engine.groups("orders").await.unwrap();
        let generation = groups.join("billing", vec![0]).await.unwrap().generation;
        let mut transaction = producer.begin();
        transaction.store(&groups, "billing", generation, [(0, Offset(5))]).await.unwrap();
        drop(groups);

        transaction.commit().await.unwrap();

        assert_eq!(position(&engine.groups("orders").await.unwrap()).await, Some(Offset(5)));
    });
}

#[test]
fn crash_at_any_operation_leaves_all_of_a_transaction_or_nothing() {
    crash_everywhere(|world, operation, crash| {
        let shop = Shop::open(world);
        let generation = world.run(shop.groups.join("billing", vec![0])).unwrap().generation;
        let is_acknowledged = Cell::new(false);
        let work = async {
            let mut producer = shop.producer("billing").await;
            shop.write(&mut producer, "aborted").await.abort().await.unwrap();
            let mut transaction = shop.write(&mut producer, "tea").await;
            transaction.store(&shop.groups, "billing", generation, [(0, Offset(5))]).await.unwrap();
            transaction.commit().await.unwrap();
            is_acknowledged.set(true);
            world.runtime().sleep(Duration::from_millis(10)).await;
        };

        crash_in(world, operation);
        let has_crashed = world.run_to_crash(work);
        world.crash(crash);
        world.kill(shop.engine);

        let shop = Shop::open(world);
        let has_committed = world.run(position(&shop.groups)).is_some();
        assert!(has_committed || !is_acknowledged.get());
        world.run(shop.check(if has_committed { &["tea"] } else { &[] }));
        assert!(shop.engine.held_back_partitions().is_empty());
        has_crashed
    });
}

/// Each capacity makes another write the first one that is refused.
#[test]
fn full_disk_tears_no_transaction_and_each_ends_once_there_is_space() {
    for free_kib in (0..1_000).step_by(100) {
        let world = SimulatedWorld::new(free_kib);
        let shop = Shop::open(&world);
        let mut producer = world.run(shop.producer("billing"));
        let space = world.storage().space();
        let used_bytes = space.total_bytes - space.available_bytes;
        world.storage().set_capacity_bytes(used_bytes + (free_kib << 10));
        let value = "x".repeat(3_000);
        let mut committed = 0;

        let error = world.run(async {
            loop {
                let mut transaction = producer.begin();
                transaction.append(&shop.invoices, record(&value)).await?;
                transaction.append(&shop.audit, record(&value)).await?;
                transaction.commit().await?;
                committed += 1;
            }
        });
        let Err::<(), TransactionError>(error) = error else { unreachable!() };
        world.runtime().run_for(Duration::from_secs(2));
        world.storage().set_capacity_bytes(1 << 30);
        world.runtime().run_for(Duration::from_secs(5));

        assert!(!matches!(error, TransactionError::Unknown(_)), "{error}");
        assert!(shop.engine.held_back_partitions().is_empty(), "{error}");
        committed += usize::from(error.may_have_committed());
        world.run(async {
            shop.write(&mut producer, &value).await.commit().await.unwrap();
            shop.check(&vec![value.as_str(); committed + 1]).await;
        });
    }
}

/// Fills the disk until the log of the transactions takes no more writes.
async fn fill_disk(world: &SimulatedWorld, shop: &Shop) {
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes);
    let filler = || RecordBatch::single(&[0; 500]).expect("it is small");
    while shop.audit.append(filler(), AppendOptions::default()).await.is_ok() {}
    while shop.transactions.producer("filler").await.is_ok() {}
}

/// Frees the disk, and checks that the only transaction is aborted long before its timeout.
async fn expect_abort_with_space(world: &SimulatedWorld, shop: &Shop) {
    world.runtime().sleep(Duration::from_secs(2)).await;
    assert_eq!(shop.invoices.stable_offset(), Offset(0));
    world.storage().set_capacity_bytes(1 << 30);
    world.runtime().sleep(Duration::from_secs(5)).await;
    assert_eq!(shop.invoices.stable_offset(), Offset(2));
    assert_eq!(values(&shop.invoices).await, NOTHING);
}

#[test]
fn commit_that_the_full_disk_refuses_is_aborted_once_there_is_space() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let transaction = shop.write(&mut producer, "coffee").await;
        fill_disk(&world, &shop).await;

        let error = transaction.commit().await.unwrap_err();

        assert!(!error.may_have_committed(), "{error}");
        expect_abort_with_space(&world, &shop).await;
    });
}

#[test]
fn transaction_of_the_last_run_is_aborted_once_there_is_space() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let _open = shop.write(&mut producer, "coffee").await;
        fill_disk(&world, &shop).await;
        shop.transactions.close().await;

        shop.engine.transactions().await.unwrap();

        expect_abort_with_space(&world, &shop).await;
    });
}
