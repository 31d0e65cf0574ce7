//! Transactions end on a disk that appends have filled up to its reserve.

use std::time::Duration;

use palisade_engine::error::AppendError;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{AppendOptions, Engine, Offset, Partition};
use palisade_tests::{SimulatedWorld, World};

use super::positions::position;
use super::{Shop, append, open, record, values};

fn open_engine(world: &SimulatedWorld, is_packed: bool) -> Engine {
    let engine = world.open_as(|config| {
        config.limits.journal_bytes = 1 << 20;
        if is_packed {
            config.rules = config.rules.packing_few_partitions();
        }
    });
    engine.unwrap()
}

/// Appends until not even a small record fits, and returns the number of records.
async fn fill(partition: &Partition) -> usize {
    let mut count = 0;
    for value in ["x".repeat(16 << 10), "x".into()] {
        let refusal = loop {
            match partition.append(record(&value), AppendOptions::default()).await {
                Ok(_) => count += 1,
                Err(error) => break error,
            }
        };
        assert!(matches!(refusal, AppendError::DiskFull { .. }), "{refusal}");
    }
    count
}

/// Shrinks the disk to a little more than any reserve, and lets the logs use up the rest.
async fn fill_to_reserve(world: &SimulatedWorld, shop: &Shop) -> usize {
    let space = world.storage().space();
    let used_bytes = space.total_bytes - space.available_bytes;
    world.storage().set_capacity_bytes(used_bytes + used_bytes / 4);
    world.runtime().sleep(Duration::from_secs(2)).await;
    fill(&shop.audit).await;
    while shop.groups.reset("filler", vec![(0, Offset(1))]).await.is_ok() {}
    while shop.transactions.producer("filler").await.is_ok() {}
    fill(&shop.invoices).await
}

/// Makes the reserve of the disk that the logs fill later large enough for some segments.
async fn add_ballast(shop: &Shop) {
    let value = "x".repeat(32 << 10);
    for _ in 0..512 {
        append(&shop.audit, &value).await;
    }
}

#[test]
fn commit_with_a_position_uses_the_reserve() {
    for (seed, is_packed) in (1..=4).flat_map(|seed| [(seed, false), (seed, true)]) {
        let world = SimulatedWorld::new(seed);
        let shop = world.run(Shop::on(open_engine(&world, is_packed)));
        world.run(async {
            add_ballast(&shop).await;
            let generation = shop.groups.join("billing", vec![0]).await.unwrap().generation;
            let mut producer = shop.producer("billing").await;
            let mut transaction = shop.write(&mut producer, "tea").await;
            transaction.store(&shop.groups, "billing", generation, [(0, Offset(4))]).await.unwrap();
            let behind = fill_to_reserve(&world, &shop).await;

            transaction.commit().await.unwrap();

            assert_eq!(values(&shop.invoices).await.len(), 1 + behind);
            assert_eq!(position(&shop.groups).await, Some(Offset(4)));
            assert!(shop.engine.held_back_partitions().is_empty());
            fill(&shop.invoices).await;
            let space = world.storage().space();
            assert!(space.available_bytes > space.total_bytes / 64, "appends leave the reserve");
        });
    }
}

#[test]
fn abort_after_a_restart_uses_the_reserve() {
    for is_packed in [false, true] {
        let world = SimulatedWorld::new(1);
        let shop = world.run(Shop::on(open_engine(&world, is_packed)));
        let behind = world.run(async {
            add_ballast(&shop).await;
            let mut producer = shop.producer("billing").await;
            let _open = shop.write(&mut producer, "tea").await;
            let behind = fill_to_reserve(&world, &shop).await;
            shop.transactions.close().await;
            behind
        });
        world.close(shop.engine);

        let engine = open_engine(&world, is_packed);
        world.run(async {
            world.runtime().sleep(Duration::from_secs(3)).await;

            assert!(engine.held_back_partitions().is_empty());
            assert_eq!(values(&open(&engine, "invoices/0").await).await.len(), behind);
        });
    }
}
