//! Reads of a stopped directory, and of a file of kept records, hide what a reader would not see.

use std::ops::ControlFlow;
use std::sync::mpsc;

use palisade_engine::offline::{self, KeptFile, ReadOutcome, Visibility};
use palisade_engine::{AppendOptions, Offset, PartitionName, StoredBatch};
use palisade_tests::{RealWorld, World, batch};

use super::{Shop, append};
use crate::TARGET;

fn values_of(batch: &StoredBatch) -> Vec<String> {
    batch.iter().map(|(_, value)| String::from_utf8_lossy(value).into_owned()).collect()
}

/// Leaves a log with every kind of record. Its last transaction is open, and starts at offset 6.
fn stopped_log(world: &RealWorld, is_killed: bool) -> PartitionName {
    let shop = Shop::open(world);
    let name = shop.invoices.name().clone();
    world.run(async {
        let first = batch(&["deleted".into(), "plain".into()]);
        shop.invoices.append(first, AppendOptions::default()).await.unwrap();
        shop.invoices.trim(Offset(1)).await.unwrap();
        let mut billing = shop.producer("billing").await;
        let mut refunds = shop.producer("refunds").await;
        let aborted = shop.write(&mut refunds, "aborted").await;
        shop.write(&mut billing, "committed").await.commit().await.unwrap();
        aborted.abort().await.unwrap();
        let open = shop.write(&mut billing, "open").await;
        append(&shop.invoices, "behind").await;
        shop.transactions.close().await;
        drop(open);
    });
    if is_killed {
        world.kill(shop.engine);
    } else {
        world.close(shop.engine);
    }
    name
}

fn read(world: &RealWorld, name: &PartitionName, from: Option<u64>) -> (Vec<String>, ReadOutcome) {
    let (sender, values) = mpsc::channel();
    let visit = move |batch: &StoredBatch| {
        sender.send(values_of(batch)).unwrap();
        ControlFlow::Continue(())
    };
    let outcome = offline::read(&world.directory(), name, from.map(Offset), visit).unwrap();
    (values.try_iter().flatten().collect(), outcome)
}

fn read_raw(world: &RealWorld, name: &PartitionName) -> Vec<(StoredBatch, Visibility)> {
    let (sender, batches) = mpsc::channel();
    let outcome = offline::read_raw(&world.directory(), name, None, move |batch, status| {
        assert_eq!(status.log_start, Offset(1));
        sender.send((batch.copied(), status.visibility)).unwrap();
        ControlFlow::Continue(())
    });
    outcome.unwrap();
    batches.try_iter().collect()
}

#[test]
fn offline_read_shows_what_a_reader_would_see() {
    for is_killed in [false, true] {
        let world = RealWorld::new(TARGET);
        let name = stopped_log(&world, is_killed);

        let (values, outcome) = read(&world, &name, None);

        assert_eq!(values, ["plain", "committed"]);
        assert_eq!(outcome.first_undecided, Some(Offset(6)));
        assert_eq!(read(&world, &name, Some(2)).0, ["committed"]);
    }
}

#[test]
fn raw_offline_read_says_why_a_batch_is_hidden() {
    let world = RealWorld::new(TARGET);
    let name = stopped_log(&world, false);

    let batches = read_raw(&world, &name);

    let describe = |(batch, visibility): &(StoredBatch, Visibility)| {
        let values = values_of(batch);
        (!values.is_empty()).then(|| format!("{} {visibility:?}", values.join(" ")))
    };
    let expected = [
        "deleted plain Readable",
        "aborted Aborted",
        "committed Readable",
        "open Undecided",
        "behind HeldBack",
    ];
    assert_eq!(Vec::from_iter(batches.iter().filter_map(describe)), expected);
}

#[test]
fn kept_file_shows_only_the_transactions_that_it_has_seen_commit() {
    let world = RealWorld::new(TARGET);
    let name = stopped_log(&world, false);
    let stored = Vec::from_iter(read_raw(&world, &name).iter().map(|raw| raw.0.bytes().clone()));
    let path = world.directory().join("invoices.0.1.00000000.records");
    std::fs::write(&path, stored.concat()).unwrap();

    let batches = KeptFile::at(&path).unwrap().batches().unwrap();

    let values = Vec::from_iter(batches.flat_map(|batch| values_of(&batch.unwrap())));
    assert_eq!(values, ["plain", "committed", "behind"]);
}
