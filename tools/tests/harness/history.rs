//! Runs a workload on a stream during failures, and checks the resulting history.
//!
//! Each partition has one writer of numbered records and one tailing reader. At the end, the log is
//! compared with what both saw. No acknowledged record may be lost, moved, duplicated or reordered,
//! and no record that was read may have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use palisade_engine::id::Epoch;
use palisade_sidecar::client::{
    AppendOptions, ClientError, DataClient, DataClientConfig, DataError, ProducerClient,
};
use palisade_sidecar::wire::records::RecordBatch;

use crate::harness::{Cluster, TIMEOUT};

/// The pause between two appends of one writer. This is background load, not a benchmark.
const PACE: Duration = Duration::from_millis(2);

/// The writers and readers of one stream. They run on a thread in the test's network namespace.
pub struct Load {
    nodes: Vec<String>,
    stream: String,
    partitions: u32,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    histories: Mutex<BTreeMap<u32, History>>,
}

/// What the writer and reader of one partition observed.
#[derive(Default)]
struct History {
    /// The epoch and record of each acknowledgement, by offset.
    acknowledged: BTreeMap<u64, (u64, String)>,
    /// Records whose append was refused, so they must not be in the log.
    refused: BTreeSet<String>,
    /// The records that the reader received, by offset.
    read: BTreeMap<u64, String>,
}

impl Load {
    /// Starts the workload, and returns once every partition has acknowledged a record.
    pub fn start(cluster: &Cluster, stream: &str, partitions: u32) -> Load {
        let names = cluster.names().into_iter().filter(|name| name.starts_with('n'));
        let nodes: Vec<String> = names.map(|name| cluster.address(&name)).collect();
        let shared = Arc::new(Shared::default());
        let (of_thread, stream, client) = (shared.clone(), stream.to_owned(), client_of(&nodes));
        let name = stream.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let (client, name, shared) = (&client, name.as_str(), &*of_thread);
            let both = (0..partitions).map(|partition| async move {
                let writing = write(client, name, partition, shared);
                tokio::join!(writing, follow(client, name, partition, shared))
            });
            runtime.unwrap().block_on(futures_util::future::join_all(both));
        });
        let load = Load { nodes, stream, partitions, shared, thread: Some(thread) };
        load.wait_for_progress(cluster);
        load
    }

    /// Waits until every partition has acknowledged a record that was sent after this call, and
    /// returns how long that took.
    pub fn wait_for_progress(&self, cluster: &Cluster) -> Duration {
        let counts = || -> Vec<usize> {
            let histories = self.shared.histories.lock().unwrap();
            let count = |partition| histories.get(&partition).map_or(0, |h| h.acknowledged.len());
            (0..self.partitions).map(count).collect()
        };
        let before = counts();
        // The first acknowledgement may be for a record that was already in flight.
        cluster.until_within(TIMEOUT, "every partition accepts appends", || {
            counts().iter().zip(&before).all(|(now, before)| *now >= before + 2)
        })
    }

    /// Returns the offset and content of the last acknowledged record of the first partition.
    pub fn last_acknowledged(&self) -> (u64, String) {
        let histories = self.shared.histories.lock().unwrap();
        let (offset, (_, record)) = histories[&0].acknowledged.last_key_value().unwrap();
        (*offset, record.clone())
    }

    /// Stops the workload and checks the logs against the history. Returns the epochs that occur in
    /// the logs.
    pub fn finish_and_check(mut self) -> BTreeSet<Epoch> {
        self.shared.is_over.store(true, Ordering::Relaxed);
        self.thread.take().unwrap().join().unwrap();
        let histories = std::mem::take(&mut *self.shared.histories.lock().unwrap());
        assert_eq!(histories.len(), usize::try_from(self.partitions).unwrap());
        let mut epochs = BTreeSet::new();
        for (partition, history) in histories {
            let log = log_of(&self.nodes, &self.stream, partition);
            history.check(&format!("{}/{partition}", self.stream), &log);
            epochs.extend(log.values().map(|(epoch, _)| Epoch::from_packed(*epoch)));
        }
        epochs
    }
}

/// Reads a partition with a new client, and returns the epoch and record at each offset.
pub fn log_of(nodes: &[String], stream: &str, partition: u32) -> BTreeMap<u64, (u64, String)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(read_all(&client_of(nodes), stream, partition))
}

/// Appends one record to the first partition and returns its offset.
pub fn append_one(nodes: &[String], stream: &str, record: &str) -> u64 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut producer = ProducerClient::new(client_of(nodes), stream, 0);
    let appended = runtime.block_on(producer.append(batch_of(record), AppendOptions::default()));
    appended.unwrap().base_offset
}

pub fn batch_of(record: &str) -> RecordBatch {
    let mut batch = RecordBatch::builder(record.len());
    batch.push(record.as_bytes()).unwrap();
    batch.finish()
}

impl History {
    fn check(&self, partition: &str, log: &BTreeMap<u64, (u64, String)>) {
        eprintln!(
            "{partition}: {} acknowledged, {} read, {} there",
            self.acknowledged.len(),
            self.read.len(),
            log.len()
        );
        for (offset, printed) in &self.acknowledged {
            let found = log.get(offset);
            assert_eq!(
                found,
                Some(printed),
                "{partition}: acknowledged at offset {offset} and lost"
            );
        }
        let is_without_gap =
            |offsets: Vec<u64>| offsets.iter().copied().eq(0..offsets.len() as u64);
        assert!(is_without_gap(log.keys().copied().collect()), "{partition}: offsets are missing");
        assert!(
            is_without_gap(self.read.keys().copied().collect()),
            "{partition}: reads skipped offsets"
        );
        for (offset, shown) in &self.read {
            let found = log.get(offset).map(|(_, record)| record);
            assert_eq!(found, Some(shown), "{partition}: read at {offset} and not committed");
        }
        let refused = log.values().find(|(_, record)| self.refused.contains(record));
        assert_eq!(refused, None, "{partition}: a refused record is in the log");
        let number = |(_, record): &(u64, String)| {
            record.parse().unwrap_or_else(|_| panic!("{partition}: {record:?} came from no writer"))
        };
        let numbers: Vec<u64> = log.values().map(number).collect();
        let once: BTreeSet<u64> = numbers.iter().copied().collect();
        assert_eq!(once.len(), numbers.len(), "{partition}: a record is duplicated");
        assert!(numbers.is_sorted(), "{partition}: records are out of order");
        let epochs: Vec<u64> = log.values().map(|(epoch, _)| *epoch).collect();
        assert!(epochs.is_sorted(), "{partition}: epochs decrease along the log");
    }
}

fn client_of(nodes: &[String]) -> DataClient {
    let config = DataClientConfig::new(nodes.to_vec());
    DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config })
}

/// Appends increasing numbers, one at a time. A record with an unknown outcome is never resent as a
/// new append.
async fn write(client: &DataClient, stream: &str, partition: u32, shared: &Shared) {
    let mut producer = ProducerClient::new(client.clone(), stream, partition);
    for number in 0_u64.. {
        if shared.is_over.load(Ordering::Relaxed) {
            return;
        }
        let record = number.to_string();
        match producer.append(batch_of(&record), AppendOptions::default()).await {
            Ok(appended) => {
                let printed = (appended.epoch, record);
                let mut histories = shared.histories.lock().unwrap();
                let history = histories.entry(partition).or_default();
                let before = history.acknowledged.insert(appended.base_offset, printed);
                assert!(before.is_none(), "one offset for two records: {before:?}, {number}");
            }
            Err(error) => {
                eprintln!("{stream}/{partition}: record {number}: {error}");
                let is_outcome_unknown = matches!(
                    error,
                    ClientError::Unknown { .. }
                        | ClientError::Wire(_)
                        | ClientError::Data(DataError::Unknown | DataError::AlreadyAppended { .. })
                );
                if !is_outcome_unknown {
                    let mut histories = shared.histories.lock().unwrap();
                    histories.entry(partition).or_default().refused.insert(record);
                }
            }
        }
        tokio::time::sleep(PACE).await;
    }
}

async fn follow(client: &DataClient, stream: &str, partition: u32, shared: &Shared) {
    let mut next = 0;
    while !shared.is_over.load(Ordering::Relaxed) {
        let wait = Duration::from_millis(200);
        match client.read(stream, partition, next, 1 << 20, wait).await {
            Ok(read) => {
                let mut histories = shared.histories.lock().unwrap();
                let history = histories.entry(partition).or_default();
                for (offset, record) in read.batches.iter().flat_map(|batch| batch.records()) {
                    let record = String::from_utf8(record.to_vec()).unwrap();
                    if let Some(before) = history.read.insert(offset, record.clone()) {
                        assert_eq!(before, record, "{stream}/{partition}: offset {offset} changed");
                    }
                }
                next = read.next_offset;
            }
            // The new owner is not ready yet, or its replica has a corrupt range, so retry.
            Err(ClientError::Data(DataError::BeyondEnd { .. } | DataError::Corrupt { .. })) => {
                tokio::time::sleep(PACE * 10).await;
            }
            Err(error) => eprintln!("{stream}/{partition}: reading at {next}: {error}"),
        }
    }
}

/// Reads all committed records of a partition, with their epochs. Retries a corrupt range until it
/// has been repaired from another replica.
async fn read_all(
    client: &DataClient,
    stream: &str,
    partition: u32,
) -> BTreeMap<u64, (u64, String)> {
    let mut log = BTreeMap::new();
    let mut next = 0;
    let started = Instant::now();
    loop {
        let read = match client.read(stream, partition, next, 1 << 20, Duration::ZERO).await {
            Err(ClientError::Data(DataError::Corrupt { .. })) if started.elapsed() < TIMEOUT => {
                tokio::time::sleep(PACE * 10).await;
                continue;
            }
            read => read.unwrap(),
        };
        for batch in &read.batches {
            let epoch = batch.head().epoch;
            for (offset, record) in batch.records() {
                log.insert(offset, (epoch, String::from_utf8(record.to_vec()).unwrap()));
            }
        }
        if read.next_offset >= read.watermarks.committed {
            return log;
        }
        next = read.next_offset;
    }
}
