//! The clients of each partition of a stream: a writer of numbered records, a tailing reader, and
//! a reader that asks for the end.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::Epoch;
use palisade_sidecar::client::{AppendOptions, ClientError, DataClient, DataError, ProducerClient};
use tokio::time::{Instant, sleep};

use crate::log_history::{Log, LogHistory, padded, unpadded};
use crate::pace::Pace;
use crate::timeline::Sample;
use crate::{batch_of, lock};

const RETRY_PAUSE: Duration = Duration::from_millis(20);
const READ_WAIT: Duration = Duration::from_millis(200);
const READ_BYTES: usize = 1 << 20;

/// The clients of one stream, and what they have seen.
#[derive(Debug)]
pub struct LogWorkload {
    /// The stream's name.
    pub stream: String,
    histories: Mutex<Vec<LogHistory>>,
    is_over: AtomicBool,
}

impl LogWorkload {
    /// Prepares the workload of an empty stream.
    #[must_use]
    pub fn new(stream: &str, partitions: u32) -> LogWorkload {
        let histories = Mutex::new((0..partitions).map(|_| LogHistory::default()).collect());
        LogWorkload { stream: stream.to_owned(), histories, is_over: AtomicBool::new(false) }
    }

    /// Returns the history of each partition. The clients wait while it is held.
    pub fn histories(&self) -> MutexGuard<'_, Vec<LogHistory>> {
        lock(&self.histories)
    }

    /// Returns how many records each partition has acknowledged.
    pub fn acknowledged(&self) -> Vec<usize> {
        self.histories().iter().map(|history| history.acknowledged.len()).collect()
    }

    /// Returns the state of each partition for a timeline.
    pub fn samples(&self) -> Vec<Sample> {
        let sample = |(index, LogHistory { acknowledged, .. }): (usize, &LogHistory)| {
            let owner = acknowledged.last().and_then(|it| Epoch::from_packed(it.1).node());
            (format!("{}/{index}", self.stream), acknowledged.len(), owner.map(|it| it.get()))
        };
        self.histories().iter().enumerate().map(sample).collect()
    }

    /// Makes [`run`](Self::run) return after the calls in flight.
    pub fn stop(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    /// Runs all clients. `pace` is the pause between two appends of one writer.
    pub async fn run(&self, client: &DataClient, options: AppendOptions, pace: &Pace) {
        let partitions = self.histories().len();
        let both = (0..).take(partitions).map(|partition| async move {
            tokio::join!(
                self.write(client, partition, options, pace),
                self.follow(client, partition, pace),
                self.find_ends(client, partition, pace)
            )
        });
        join_all(both).await;
    }

    /// Appends one record at a time. A record with an unknown outcome is never sent as a new one.
    async fn write(
        &self,
        client: &DataClient,
        partition: u32,
        options: AppendOptions,
        pace: &Pace,
    ) {
        let mut producer = ProducerClient::new(client.clone(), &self.stream, partition);
        for number in (0_u64..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            let record = number.to_string();
            let appended = producer.append(batch_of([padded(number)]), options).await;
            self.note(partition, |history| match appended {
                Ok(at) => history.acknowledged.push((at.base_offset, at.epoch, record)),
                Err(
                    ClientError::Unknown { .. }
                    | ClientError::Wire(_)
                    | ClientError::Data(DataError::Unknown | DataError::AlreadyAppended { .. }),
                ) => {}
                Err(_) => drop(history.refused.insert(record)),
            });
            pace.wait().await;
        }
    }

    async fn follow(&self, client: &DataClient, partition: u32, pace: &Pace) {
        let mut next = 0;
        let wait = READ_WAIT.max(2 * pace.interval());
        while !self.is_over.load(Ordering::Relaxed) {
            // Errors are expected during a fault. The check finds a record that stays unreadable.
            let Ok(read) = client.read(&self.stream, partition, next, READ_BYTES, wait).await
            else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            let records = read.batches.iter().flat_map(|batch| batch.records());
            self.note(partition, |history| {
                history.read.extend(records.map(|(at, it)| (at, unpadded(it))))
            });
            next = read.next_offset;
        }
    }

    async fn find_ends(&self, client: &DataClient, partition: u32, pace: &Pace) {
        let pace = pace.at_least(READ_WAIT);
        while !self.is_over.load(Ordering::Relaxed) {
            let expected = self.histories()[partition as usize].acknowledged_end();
            if let Ok(found) = client.watermarks(&self.stream, partition).await {
                self.histories()[partition as usize].found_end(found.committed, expected);
            }
            pace.wait().await;
        }
    }

    fn note(&self, partition: u32, change: impl FnOnce(&mut LogHistory)) {
        change(&mut self.histories()[partition as usize]);
    }
}

/// Reads all committed records of a partition. For up to `repair_wait`, it retries a corrupt range,
/// which another replica may repair.
///
/// # Errors
///
/// [`ClientError`]: the partition cannot be read to its end.
pub async fn read_all(
    client: &DataClient,
    stream: &str,
    partition: u32,
    repair_wait: Duration,
) -> Result<Log, ClientError> {
    let mut log = Log::new();
    let mut next = 0;
    let started = Instant::now();
    loop {
        let read = match client.read(stream, partition, next, READ_BYTES, Duration::ZERO).await {
            Err(ClientError::Data(DataError::Corrupt { .. }))
                if started.elapsed() < repair_wait =>
            {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            read => read?,
        };
        for batch in &read.batches {
            log.extend(
                batch.records().map(|(offset, it)| (offset, (batch.head().epoch, unpadded(it)))),
            );
        }
        if read.next_offset >= read.watermarks.committed {
            return Ok(log);
        }
        next = read.next_offset;
    }
}
