//! Counts acknowledgements during a time span, after a warm-up and up to a byte limit.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use palisade_benches::machine::BusyTime;
use palisade_benches::raw_ring::DeviceCounter;
use palisade_benches::stopwatch::{Stopwatch, pause, quantile};
use serde::{Deserialize, Serialize};

/// How often the clock is checked.
const TICK: Duration = Duration::from_millis(2);

/// A system that acknowledges nothing for this long gives no sample.
const SLOWEST: Duration = Duration::from_secs(20);

/// The time and size limits of a sample.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The time before the measurement starts.
    pub warm_up: Duration,
    /// The measured time.
    pub span: Duration,
    /// Ends either phase early, to limit the disk space of a log that never frees any.
    pub bytes_max: u64,
}

/// The result of one run of one system.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sample {
    /// Acknowledged records per second.
    pub records_per_s: f64,
    /// Acknowledged payload, in 10^6 bytes per second.
    pub mb_per_s: f64,
    /// The median acknowledgement latency. Reads have none.
    pub ack_p50_us: Option<f64>,
    /// The p99 acknowledgement latency.
    pub ack_p99_us: Option<f64>,
    /// The time for opening the log, creating partitions and other setup.
    pub setup_s: f64,
    /// The fraction of the machine's CPU time that other processes and kernel threads used.
    pub used_by_others: f64,
    /// The bytes that the device read and wrote per acknowledged record.
    pub device_bytes_per_record: Option<f64>,
    /// The disk space of the log at the end of the sample.
    pub disk_bytes: Option<u64>,
}

/// The state that the callers share with the timing thread.
#[derive(Debug, Default)]
pub struct Gauge {
    phase: AtomicU8,
    bytes: AtomicU64,
}

const WARMING: u8 = 0;
const MEASURING: u8 = 1;
const OVER: u8 = 2;

impl Gauge {
    /// Returns whether the callers should stop.
    pub fn is_over(&self) -> bool {
        self.phase.load(Ordering::Relaxed) == OVER
    }

    /// Runs `callers`, which return their tallies once [`is_over`](Self::is_over) is true, and
    /// computes the sample. The log is in `directory`.
    ///
    /// # Errors
    ///
    /// Returns any error of the callers.
    pub fn measure(
        directory: &Path,
        limits: Limits,
        shape: BatchShape,
        callers: impl FnOnce(&Arc<Gauge>) -> anyhow::Result<Vec<Tally>> + Send,
    ) -> anyhow::Result<Sample> {
        let gauge = Arc::<Gauge>::default();
        let device = DeviceCounter::of(directory);
        let (tallies, elapsed, others, device_bytes) = thread::scope(|scope| {
            let running = scope.spawn(|| callers(&gauge));
            let has_ended = || running.is_finished();
            gauge.wait(limits.warm_up, limits.bytes_max / 4, has_ended);
            let busy = BusyTime::now();
            let device_bytes = device.bytes();
            let clock = Stopwatch::start();
            gauge.phase.store(MEASURING, Ordering::Relaxed);
            let before = gauge.bytes.load(Ordering::Relaxed);
            gauge.wait(limits.span, limits.bytes_max, has_ended);
            // Wait for at least one acknowledgement, because a batch may take longer than the span.
            gauge.wait(SLOWEST, before + 1, has_ended);
            let elapsed = clock.elapsed();
            gauge.phase.store(OVER, Ordering::Relaxed);
            let others = BusyTime::now().used_by_others_since(busy);
            let device_bytes = device.bytes_since(device_bytes);
            (running.join(), elapsed, others, device_bytes)
        });
        let tallies = tallies.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        let latencies = tallies.into_iter().flat_map(|tally| tally.latencies).collect();
        Sample::of(latencies, elapsed, shape, others, device_bytes)
    }

    fn wait(&self, length: Duration, bytes_max: u64, has_ended: impl Fn() -> bool) {
        let clock = Stopwatch::start();
        while clock.elapsed() < length
            && self.bytes.load(Ordering::Relaxed) < bytes_max
            && !has_ended()
        {
            pause(TICK);
        }
    }
}

/// The size of one batch.
#[derive(Clone, Copy, Debug)]
pub struct BatchShape {
    /// The number of records.
    pub records: usize,
    /// The payload bytes.
    pub bytes: u64,
}

impl Sample {
    /// Computes a sample from the acknowledgements that arrived within `elapsed`.
    ///
    /// # Errors
    ///
    /// Fails if there were none.
    pub fn of(
        mut latencies: Vec<Duration>,
        elapsed: Duration,
        shape: BatchShape,
        used_by_others: f64,
        device_bytes: Option<u64>,
    ) -> anyhow::Result<Sample> {
        anyhow::ensure!(!latencies.is_empty(), "no acknowledgement within {elapsed:?}");
        let batches_per_s = latencies.len() as f64 / elapsed.as_secs_f64();
        let us = |latency: Duration| latency.as_secs_f64() * 1e6;
        let records = (latencies.len() * shape.records) as f64;
        Ok(Sample {
            records_per_s: batches_per_s * shape.records as f64,
            mb_per_s: batches_per_s * shape.bytes as f64 / 1e6,
            ack_p50_us: Some(us(quantile(&mut latencies, 0.5))),
            ack_p99_us: Some(us(quantile(&mut latencies, 0.99))),
            setup_s: 0.0,
            used_by_others,
            device_bytes_per_record: device_bytes.map(|bytes| bytes as f64 / records),
            disk_bytes: None,
        })
    }
}

/// The latencies that one caller saw during the measured span.
#[derive(Debug, Default)]
pub struct Tally {
    latencies: Vec<Duration>,
}

impl Tally {
    /// Counts one acknowledgement of `bytes`, for a request that started at `asked`.
    pub fn acknowledge(&mut self, gauge: &Gauge, asked: Stopwatch, bytes: u64) {
        gauge.bytes.fetch_add(bytes, Ordering::Relaxed);
        match gauge.phase.load(Ordering::Relaxed) {
            MEASURING => self.latencies.push(asked.elapsed()),
            WARMING | OVER => {}
            phase => unreachable!("no phase {phase}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(bytes_max: u64) -> Limits {
        let second = Duration::from_secs(1);
        Limits { warm_up: second, span: 3_600 * second, bytes_max }
    }

    #[test]
    fn bytes_end_a_run_that_time_would_not() {
        let shape = BatchShape { records: 2, bytes: 10 };

        let sample = Gauge::measure(Path::new("."), limits(1 << 20), shape, |gauge| {
            let mut tally = Tally::default();
            while !gauge.is_over() {
                tally.acknowledge(gauge, Stopwatch::start(), 10);
            }
            Ok(vec![tally])
        });

        let sample = sample.expect("a sample");
        assert!((sample.records_per_s / sample.mb_per_s - 2e5).abs() < 1.0, "{sample:?}");
    }

    #[test]
    fn failed_caller_fails_the_sample() {
        let shape = BatchShape { records: 1, bytes: 1 };

        let sample =
            Gauge::measure(Path::new("."), limits(1), shape, |_| anyhow::bail!("injected failure"));

        assert!(sample.is_err_and(|error| error.to_string() == "injected failure"));
    }
}
