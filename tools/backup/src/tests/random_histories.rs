//! The log changes at random between the objects of a backup, and some writes fail.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::compaction::Compaction;
use palisade_engine::{AppendOptions, Offset, Partition, Read, Record, RecordBatch, Setting};
use palisade_object_store::{Directory, Listing, ObjectStore, Request, StoreError};
use palisade_test_host::sweep::Sweep;
use tokio::sync::Mutex;

use super::Fixture;
use crate::Archive;
use crate::object_sizes::ObjectSizes;

/// A key and its value, which is empty in a tombstone.
type Pair = (u8, Vec<u8>);

#[derive(Debug)]
struct Writer {
    log: Partition,
    random: fastrand::Rng,
    is_compacted: bool,
    /// The record at each offset.
    history: Vec<Pair>,
    /// The history before each truncation since the backup began, and the lowest end since then.
    earlier: Vec<Vec<Pair>>,
    end_min: usize,
}

impl Writer {
    async fn step(&mut self) {
        let start = usize::try_from(self.log.watermarks().log_start.0).unwrap();
        let at = self.random.usize(start..=self.history.len());
        match (self.random.u8(..16), self.is_compacted) {
            (0..2, true) => drop(self.log.compact().await.unwrap()),
            (0, false) => drop(self.log.trim(Offset(at as u64)).await.unwrap()),
            (1, false) => {
                let end = at.next_multiple_of(2);
                self.log.truncate(Offset(end as u64)).await.unwrap();
                self.earlier.push(self.history.clone());
                self.history.truncate(end);
                self.end_min = self.end_min.min(end);
            }
            _ => {
                let mut batch = RecordBatch::builder();
                for _ in 0..2 {
                    let key = [self.random.u8(..24)];
                    let value = self.random.u64(..).to_le_bytes();
                    let record = if self.random.bool() {
                        Record::tombstone(&key)
                    } else {
                        Record::new(&value).with_key(&key)
                    };
                    batch.push_record(&record).unwrap();
                    self.history.push((key[0], record.value().to_vec()));
                }
                self.log.append(batch.finish(), AppendOptions::default()).await.unwrap();
            }
        }
    }

    /// Returns whether the copy is the log as it was at some time during the backup.
    async fn matches(&self, copy: &Partition) -> bool {
        let marks = copy.watermarks();
        let [start, end] =
            [marks.log_start, marks.committed].map(|it| usize::try_from(it.0).unwrap());
        let mut found = BTreeMap::new();
        let mut next = marks.log_start;
        while next < marks.committed {
            let read = copy.read(Read::from(next)).await.unwrap();
            for batch in &read.batches {
                for (at, record) in batch.full_records().unwrap().filter(|it| it.0 >= next) {
                    found.insert(
                        usize::try_from(at.0).unwrap(),
                        (record.key().unwrap()[0], record.value().to_vec()),
                    );
                }
            }
            next = read.next_offset;
        }
        let agrees = |history: &Vec<Pair>| {
            end <= history.len()
                && found.iter().all(|(at, pair)| history[*at] == *pair)
                && (self.is_compacted || found.len() == end - start)
                && live(found.values()) == live(history[start..end].iter())
        };
        end >= self.end_min
            && marks.log_start <= self.log.watermarks().log_start
            && self.earlier.iter().chain([&self.history]).any(agrees)
    }
}

fn live<'a>(pairs: impl Iterator<Item = &'a Pair>) -> BTreeMap<u8, Vec<u8>> {
    let mut map = BTreeMap::new();
    map.extend(pairs.cloned());
    map.retain(|_, value| !value.is_empty());
    map
}

#[derive(Debug)]
struct BusyStore(Directory, Arc<Mutex<Writer>>);

impl fmt::Display for BusyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl ObjectStore for BusyStore {
    fn put<'a>(&'a self, name: &'a str, parts: Vec<Bytes>) -> Request<'a, ()> {
        Box::pin(async move {
            if !name.starts_with("locks/") {
                let mut writer = self.1.lock().await;
                for _ in 0..writer.random.u8(..4) {
                    writer.step().await;
                }
                if writer.random.u8(..40) == 0 {
                    return Err(StoreError::new("write", name, "an injected fault"));
                }
            }
            self.0.put(name, parts).await
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Request<'a, Option<Bytes>> {
        self.0.get(name)
    }

    fn list<'a>(&'a self, folder: &'a str) -> Request<'a, Listing> {
        self.0.list(folder)
    }

    fn delete<'a>(&'a self, name: &'a str) -> Request<'a, ()> {
        self.0.delete(name)
    }

    fn exists(&self) -> Request<'_, bool> {
        self.0.exists()
    }
}

async fn run(seed: u64) {
    let it = Fixture::new();
    let is_compacted = seed.is_multiple_of(2);
    let log = it.open("s").await;
    let mut settings = Compaction::default();
    settings.tombstone_delay = Duration::ZERO;
    log.set(Setting::Compaction(is_compacted.then_some(settings))).await.unwrap();
    let random = fastrand::Rng::with_seed(seed);
    let history = Vec::new();
    let earlier = Vec::new();
    let shared =
        Arc::new(Mutex::new(Writer { log, random, is_compacted, history, earlier, end_min: 0 }));
    let store = BusyStore(Directory::new(it.directory.path()), shared.clone());
    let mut archive = Archive::in_store(Arc::new(store));
    archive.sizes = ObjectSizes::new(if is_compacted { 6400 } else { 400 });

    for round in 0..12 {
        let mut writer = shared.lock().await;
        for _ in 0..12 {
            writer.step().await;
        }
        (writer.end_min, writer.earlier) = (writer.history.len(), Vec::new());
        drop(writer);
        let mut failures = 0;
        while let Err(error) = archive.create(&it.site, &["s".into()]).await {
            failures += 1;
            let cause = format!("{error:?}");
            assert!(
                failures < 20 && (cause.contains("injected") || cause.contains("faster")),
                "seed {seed}: {cause}"
            );
        }
        archive.prune(NonZeroUsize::new(1 + round % 3).unwrap()).await.unwrap();
        archive.verify(None).await.unwrap();

        let copy = it.restore("s").await.unwrap();
        let writer = shared.lock().await;
        assert!(writer.matches(&copy).await, "seed {seed}, round {round}");
        if is_compacted {
            copy.compact().await.unwrap();
            assert!(writer.matches(&copy).await, "seed {seed}, round {round}, after a pass");
        }
    }
}

#[tokio::test]
async fn backup_is_the_log_as_it_once_was() {
    let first = std::env::var("PALISADE_SEED").map_or(0, |seed| seed.parse().unwrap());
    for seed in Sweep::chosen().seeds(first..first + 6) {
        run(seed).await;
    }
}
