//! One producer and several consumers of a queue. The consumers acknowledge most records, and
//! release, reject or forget the others.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use palisade_sidecar::client::{AppendOptions, DataClient, QueueClient, Settlement};
use tokio::time::{Instant, sleep};

use crate::pace::Pace;
use crate::queue_history::QueueHistory;
use crate::{batch_of, lock};

const BATCH_RECORDS: u64 = 5;
const RECEIVE_WAIT_MIN: Duration = Duration::from_millis(100);

/// The clients of one queue, and what they have seen.
#[derive(Debug)]
pub struct QueueWorkload {
    client: DataClient,
    queue: String,
    started: Instant,
    history: Mutex<QueueHistory>,
    is_producing: AtomicBool,
    settled: AtomicU64,
}

impl QueueWorkload {
    /// Prepares the workload of an empty queue.
    #[must_use]
    pub fn new(client: DataClient, queue: &str) -> Arc<QueueWorkload> {
        let (history, settled) = Default::default();
        let queue = queue.to_owned();
        let started = Instant::now();
        let is_producing = AtomicBool::new(true);
        Arc::new(QueueWorkload { client, queue, started, history, is_producing, settled })
    }

    /// Returns the history. The clients wait while it is held.
    pub fn history(&self) -> MutexGuard<'_, QueueHistory> {
        lock(&self.history)
    }

    /// Returns how many settlements were confirmed.
    pub fn settled(&self) -> u64 {
        self.settled.load(Ordering::Relaxed)
    }

    /// Makes [`produce`](Self::produce) return after the append in flight.
    pub fn stop_producing(&self) {
        self.is_producing.store(false, Ordering::Relaxed);
    }

    /// Sends a few records at each `pace`, to the partitions in turn. Each is sent only once, so
    /// that a duplicate can only come from the queue.
    pub async fn produce(self: Arc<Self>, partitions: u32, pace: Pace) {
        let turns = (0..).zip((0..partitions).cycle());
        for (turn, partition) in turns.take_while(|_| self.is_producing.load(Ordering::Relaxed)) {
            let numbers = turn * BATCH_RECORDS..(turn + 1) * BATCH_RECORDS;
            let batch = batch_of(numbers.clone().map(|number: u64| number.to_string()));
            if self
                .client
                .append(&self.queue, partition, batch, AppendOptions::default())
                .await
                .is_ok()
            {
                numbers.for_each(|number| self.history().sent(number));
            }
            pace.wait().await;
        }
    }

    /// Consumes until the task is dropped. Returns only if a record came from no producer.
    pub async fn consume(self: Arc<Self>, seed: u64, pace: Pace) -> String {
        let wait = RECEIVE_WAIT_MIN.max(pace.interval());
        let mut queue = QueueClient::new(self.client.clone(), &self.queue);
        let mut random = fastrand::Rng::with_seed(seed);
        loop {
            let asked = self.started.elapsed();
            let Ok(records) = queue.receive(4, wait).await else {
                sleep(wait).await;
                continue;
            };
            let during = asked..self.started.elapsed();
            let mut received = Vec::new();
            for record in records {
                let Ok(number) = String::from_utf8_lossy(&record.value).parse() else {
                    return format!("{}: {:?} came from no producer", self.queue, record.value);
                };
                self.history().delivered(number, record.receipt, record.deliveries, during.clone());
                received.push((number, record.receipt));
            }
            for (number, receipt) in received {
                let how = match random.u8(..12) {
                    0 => continue,
                    1 => Settlement::Reject,
                    2 => Settlement::Release,
                    _ => Settlement::Acknowledge,
                };
                let asked = self.started.elapsed();
                // A retry is stale if the first attempt has succeeded, so no error is definite.
                let is_confirmed = queue.settle(&[receipt], how).await.is_ok();
                let during = asked..self.started.elapsed();
                self.history().settled(number, (receipt, how), is_confirmed, during);
                self.settled.fetch_add(is_confirmed.into(), Ordering::Relaxed);
            }
        }
    }
}
