//! The append loop of one thread. It either keeps a fixed number of batches in flight (closed loop)
//! or starts them on a schedule (open loop).

use std::collections::VecDeque;
use std::time::Duration;

use palisade_engine::{AppendError, AppendOptions, Appended, Durability, Partition, RecordBatch};
use palisade_raw_ring::stopwatch::Stopwatch;

use super::calls::Calls;
use super::meter::Stop;
use super::pace::Pace;
use super::recorder::Recorder;

/// The longest wait between two checks of the stop flag.
pub(super) const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The append workload of one thread.
pub(crate) struct Appender<'a> {
    pub(crate) partitions: &'a [Partition],
    /// The index of the first partition. Each following batch goes `step` partitions further.
    pub(crate) first: usize,
    pub(crate) step: usize,
    pub(crate) batch: &'a RecordBatch,
    pub(crate) record_bytes: u64,
    pub(crate) durability: Durability,
    pub(crate) depth: usize,
    pub(crate) pace: Option<Pace>,
}

/// A batch that hit backpressure and will be retried.
struct Retry {
    partition: usize,
    started: Duration,
    not_before: Duration,
}

struct Completion {
    partition: usize,
    started: Duration,
    result: Result<Appended, AppendError>,
}

impl Appender<'_> {
    /// Appends until `stop` is set, then waits for the batches in flight. Latency runs from the
    /// scheduled start to the acknowledgement, including retries.
    pub(crate) fn run(&self, recorder: &Recorder, stop: &Stop) {
        let clock = Stopwatch::start();
        let mut calls = Calls::new();
        let mut retries: VecDeque<Retry> = VecDeque::new();
        let mut begun: u64 = 0;
        let mut partition = self.first;
        while !stop.is_set() {
            let now = clock.elapsed();
            while retries.front().is_some_and(|retry| retry.not_before <= now) {
                let Some(Retry { partition, started, .. }) = retries.pop_front() else { break };
                calls.push(self.append(partition, started));
            }
            let mut wait =
                retries.front().map_or(STOP_CHECK_INTERVAL, |next| next.not_before - now);
            while calls.len() + retries.len() < self.depth {
                let started =
                    self.pace.map_or_else(|| clock.elapsed(), |pace| pace.start_of(begun));
                if started > now && self.pace.is_some() {
                    wait = wait.min(started - now);
                    break;
                }
                calls.push(self.append(partition, started));
                partition = (partition + self.step) % self.partitions.len();
                begun += 1;
            }
            let mut answer = calls.wait(wait.min(STOP_CHECK_INTERVAL));
            while let Some(done) = answer {
                self.record(&done, &clock, &mut retries, recorder);
                answer = calls.poll();
            }
        }
        self.drain(calls, &clock, recorder);
    }

    async fn append(&self, partition: usize, started: Duration) -> Completion {
        let options = AppendOptions { durability: self.durability, ..AppendOptions::default() };
        let result = self.partitions[partition].append(self.batch.clone(), options).await;
        Completion { partition, started, result }
    }

    fn record(
        &self,
        done: &Completion,
        clock: &Stopwatch,
        retries: &mut VecDeque<Retry>,
        recorder: &Recorder,
    ) {
        let now = clock.elapsed();
        match &done.result {
            Ok(appended) => {
                let latency = now.saturating_sub(done.started);
                recorder.record(latency, u64::from(appended.records), self.record_bytes);
            }
            Err(AppendError::Busy { retry_after }) => {
                recorder.record_busy();
                retries.push_back(Retry {
                    partition: done.partition,
                    started: done.started,
                    not_before: now + *retry_after,
                });
            }
            Err(error) => recorder.record_error(error),
        }
    }

    /// Waits for the batches in flight and counts them. Batches that hit backpressure are not
    /// retried.
    fn drain<F>(&self, mut calls: Calls<F>, clock: &Stopwatch, recorder: &Recorder)
    where
        F: Future<Output = Completion>,
    {
        let mut abandoned = VecDeque::new();
        while calls.len() > 0 {
            if let Some(done) = calls.wait(STOP_CHECK_INTERVAL) {
                self.record(&done, clock, &mut abandoned, recorder);
            }
        }
    }
}
