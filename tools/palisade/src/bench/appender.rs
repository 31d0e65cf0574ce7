//! The append loop of one thread. It either keeps a fixed number of batches in flight (closed loop)
//! or starts them on a schedule (open loop).

use std::collections::VecDeque;
use std::time::Duration;

use palisade_engine::error::AppendError;
use palisade_engine::{AppendOptions, Appended, Durability, Partition, RecordBatch};
use palisade_raw_ring::stopwatch::Stopwatch;

use super::calls::Calls;
use super::make_batch;
use super::meter::Stop;
use super::pace::Pace;
use super::recorder::Recorder;

/// The longest wait between two checks of the stop flag.
pub(super) const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A batch that is appended repeatedly.
#[derive(Clone)]
pub(super) struct Batch {
    pub(super) records: RecordBatch,
    /// The bytes of all its records, without framing.
    pub(super) record_bytes: u64,
}

impl Batch {
    pub(super) fn new(records: u64, bytes_each: u64) -> anyhow::Result<Batch> {
        Ok(Batch { records: make_batch(records, bytes_each)?, record_bytes: records * bytes_each })
    }
}

/// A batch, and the index of its partition.
#[derive(Clone, Copy)]
pub(super) struct Append<'a> {
    pub(super) partition: usize,
    pub(super) batch: &'a Batch,
}

/// The append workload of one thread.
pub(super) struct Appender<'a> {
    pub(super) partitions: &'a [Partition],
    pub(super) durability: Durability,
    pub(super) depth: usize,
    /// The clock of the schedule.
    pub(super) clock: Stopwatch,
    pub(super) pace: Option<Pace>,
}

/// A batch that hit backpressure and will be retried.
struct Retry<'a> {
    append: Append<'a>,
    started: Duration,
    not_before: Duration,
}

struct Completion<'a> {
    append: Append<'a>,
    started: Duration,
    result: Result<Appended, AppendError>,
}

impl<'a> Appender<'a> {
    /// Appends until `stop` is set, then waits for the batches in flight. Latency runs from the
    /// scheduled start to the acknowledgement, including retries. `next` is given that start.
    pub(super) fn run(
        &self,
        next: &mut dyn FnMut(Duration) -> Append<'a>,
        recorder: &Recorder,
        stop: &Stop,
    ) {
        let clock = self.clock;
        let mut calls = Calls::new();
        let mut retries: VecDeque<Retry> = VecDeque::new();
        let mut begun: u64 = 0;
        while !stop.is_set() {
            let now = clock.elapsed();
            while retries.front().is_some_and(|retry| retry.not_before <= now) {
                let Some(Retry { append, started, .. }) = retries.pop_front() else { break };
                calls.push(self.append(append, started));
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
                calls.push(self.append(next(started), started));
                begun += 1;
            }
            let mut answer = calls.wait(wait.min(STOP_CHECK_INTERVAL));
            while let Some(done) = answer {
                self.record(&done, &mut retries, recorder);
                answer = calls.poll();
            }
        }
        self.drain(calls, recorder);
    }

    async fn append(&self, append: Append<'a>, started: Duration) -> Completion<'a> {
        let options = AppendOptions { durability: self.durability, ..AppendOptions::default() };
        let partition = &self.partitions[append.partition];
        let result = partition.try_append(append.batch.records.clone(), options).await;
        Completion { append, started, result }
    }

    fn record(
        &self,
        done: &Completion<'a>,
        retries: &mut VecDeque<Retry<'a>>,
        recorder: &Recorder,
    ) {
        let now = self.clock.elapsed();
        match &done.result {
            Ok(appended) => {
                let latency = now.saturating_sub(done.started);
                recorder.record(
                    latency,
                    u64::from(appended.records),
                    done.append.batch.record_bytes,
                );
            }
            Err(AppendError::Busy { retry_after }) => {
                recorder.record_busy();
                retries.push_back(Retry {
                    append: done.append,
                    started: done.started,
                    not_before: now + *retry_after,
                });
            }
            Err(error) => recorder.record_error(error),
        }
    }

    /// Waits for the batches in flight and counts them. Batches that hit backpressure are not
    /// retried.
    fn drain<F>(&self, mut calls: Calls<F>, recorder: &Recorder)
    where
        F: Future<Output = Completion<'a>>,
    {
        let mut abandoned = VecDeque::new();
        while calls.len() > 0 {
            if let Some(done) = calls.wait(STOP_CHECK_INTERVAL) {
                self.record(&done, &mut abandoned, recorder);
            }
        }
    }
}
