//! The cost of a backup follows the data, not the number of earlier backups.

use std::num::NonZeroUsize;
use std::sync::Arc;

use palisade_engine::compaction::Compaction;
use palisade_engine::{AppendOptions, Offset, Record, RecordBatch, Setting};
use palisade_object_store::{ObjectStore, SimulatedStore};
use palisade_test_host::sweep::Sweep;

use super::Fixture;
use crate::Archive;
use crate::object_sizes::ObjectSizes;

#[tokio::test]
async fn late_backup_costs_what_the_tenth_did() {
    let total = if Sweep::chosen() == Sweep::Full { 1000 } else { 200 };
    let store = Arc::new(SimulatedStore::new(1));
    let it = Fixture { archive: Archive::in_store(store.clone()), ..Fixture::new() };
    let mut costs = Vec::new();

    for backups in [10, total - 10] {
        for _ in 0..backups {
            it.append("s", 1).await;
            it.save().await;
        }
        it.archive.prune(NonZeroUsize::MIN).await.unwrap();
        let objects = store.list("batches").await.unwrap().len();
        it.append("s", 1).await;
        let before = store.requests();
        it.save().await;
        costs.push((objects, store.requests() - before));
    }

    assert_eq!((costs[0], costs[0].0), (costs[1], 1));
    assert_eq!(it.restore("s").await.unwrap().watermarks().committed, Offset(total + 2));
}

#[tokio::test]
async fn growing_log_has_few_objects_and_is_rewritten_few_times() {
    let mut it = Fixture::new();
    it.archive = Archive::in_store(Arc::new(SimulatedStore::new(1)));
    it.archive.sizes = ObjectSizes::new(12_800);

    for _ in 0..400 {
        it.append("s", 1).await;
        it.save().await;
    }

    it.archive.prune(NonZeroUsize::MIN).await.unwrap();
    let objects = it.archive.repository.list_objects().await.unwrap().len();
    assert!(objects <= 40_000 / 6_400 + 6, "{objects}");
    assert!(it.archive.transferred_bytes() <= 5 * 40_000, "{}", it.archive.transferred_bytes());
}

#[tokio::test]
async fn change_in_one_range_of_a_compacted_log_rewrites_little() {
    let mut it = Fixture::new();
    it.archive.sizes = ObjectSizes::new(160_000);
    let log = it.open("s").await;
    log.set(Setting::Compaction(Some(Compaction::default()))).await.unwrap();
    let put = async |keys: std::ops::Range<u32>| {
        let mut appender = log.appender();
        for key in keys.map(u32::to_le_bytes) {
            let mut batch = RecordBatch::builder();
            batch.push_record(&Record::new(&[0; 100]).with_key(&key)).unwrap();
            appender.send(batch.finish(), AppendOptions::default()).await.unwrap();
        }
        appender.flush().await.unwrap();
    };
    put(0..5000).await;
    let whole_bytes = it.save().await;

    for keys in [0..5, 2000..2005, 4990..4995, 100..140] {
        put(keys.clone()).await;
        log.compact().await.unwrap();

        let bytes = it.save().await;

        assert!(bytes <= whole_bytes / 10, "{keys:?}: {bytes} of {whole_bytes}");
    }
    assert_eq!(it.save().await, 0);
}
