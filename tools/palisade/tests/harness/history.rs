//! Runs a workload on a stream during failures, and checks the resulting history.
//!
//! Each partition has one writer of numbered records and one tailing reader. At the end, the log is
//! compared with what both saw. No acknowledged record may be lost, moved, duplicated or reordered,
//! and no record that was read may have changed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use palisade_engine::id::Epoch;
use palisade_sidecar::client::{
    AppendOptions, DataClient, DataClientConfig, ProducerClient, RecordBatch,
};
use palisade_workload::log_history::Log;
use palisade_workload::log_history::padded;
use palisade_workload::log_workload::{LogWorkload, read_all};
use palisade_workload::pace::Pace;

use crate::harness::{Cluster, TIMEOUT};

/// The pause between two appends of one writer. This is background load, not a benchmark.
const PACE: Duration = Duration::from_millis(2);

/// The writers and readers of one stream. They run on a thread in the test's network namespace.
pub struct Load {
    nodes: Vec<String>,
    work: Arc<LogWorkload>,
    thread: JoinHandle<()>,
}

impl Load {
    /// Starts the workload, and returns once every partition has acknowledged a record.
    pub fn start(cluster: &Cluster, stream: &str, partitions: u32) -> Load {
        let names = cluster.names().into_iter().filter(|name| name.starts_with('n'));
        let nodes: Vec<String> = names.map(|name| cluster.address(&name)).collect();
        let work = Arc::new(LogWorkload::new(stream, partitions));
        let of_thread = work.clone();
        let client = client_of(&nodes);
        let run =
            move || block_on(of_thread.run(&client, AppendOptions::default(), &Pace::new(PACE)));
        let load = Load { nodes, work, thread: std::thread::spawn(run) };
        load.wait_for_progress(cluster);
        load
    }

    /// Waits until every partition has acknowledged a record that was sent after this call, and
    /// returns how long that took.
    pub fn wait_for_progress(&self, cluster: &Cluster) -> Duration {
        let before = self.work.acknowledged();
        // The first acknowledgement may be for a record that was already in flight.
        cluster.until_within(TIMEOUT, "every partition accepts appends", || {
            self.work.acknowledged().iter().zip(&before).all(|(now, before)| *now >= before + 2)
        })
    }

    /// Returns the offset and content of the last acknowledged record of the first partition.
    pub fn last_acknowledged(&self) -> (u64, String) {
        let (offset, _, record) = self.work.histories()[0].acknowledged.last().unwrap().clone();
        (offset, padded(record.parse().unwrap()))
    }

    /// Stops the workload and checks the logs against the history. Returns the epochs that occur in
    /// the logs.
    pub fn finish_and_check(self) -> BTreeSet<Epoch> {
        self.work.stop();
        self.thread.join().unwrap();
        let stream = &self.work.stream;
        let mut epochs = BTreeSet::new();
        for (partition, history) in (0..).zip(self.work.histories().iter()) {
            let log = log_of(&self.nodes, stream, partition);
            assert_eq!(history.check(&log), [], "{stream}/{partition}");
            epochs.extend(log.values().map(|(epoch, _)| Epoch::from_packed(*epoch)));
        }
        epochs
    }
}

/// Reads a partition with a new client, and returns the epoch and record at each offset.
pub fn log_of(nodes: &[String], stream: &str, partition: u32) -> Log {
    block_on(read_all(&client_of(nodes), stream, partition, TIMEOUT)).unwrap()
}

/// Appends one record to the first partition and returns its offset.
pub fn append_one(nodes: &[String], stream: &str, record: &str) -> u64 {
    let mut producer = ProducerClient::new(client_of(nodes), stream, 0);
    let appended = block_on(producer.append(batch_of(record), AppendOptions::default()));
    appended.unwrap().base_offset
}

pub fn batch_of(record: &str) -> RecordBatch {
    palisade_workload::batch_of([record])
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

fn client_of(nodes: &[String]) -> DataClient {
    let config = DataClientConfig::new(nodes.to_vec());
    DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config })
}
