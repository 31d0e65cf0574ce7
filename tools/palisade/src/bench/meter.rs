//! Runs one round of a benchmark: starts the load threads, collects their results, prints the
//! progress line and keeps the points to plot.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use palisade_raw_ring::DeviceCounter;
use palisade_raw_ring::stopwatch::{Stopwatch, pause};

use super::recorder::{Recorder, Sample};
use super::usage::Usage;

/// How often the results are collected. A round can end up to this much late.
const COLLECT_INTERVAL: Duration = Duration::from_millis(50);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The approximate number of points in a run. More would not be visible in a plot.
const POINTS: u32 = 60;

/// Tells the load threads to start no new calls.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stop(Arc<AtomicBool>);

impl Stop {
    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Release);
    }
}

/// One round of one side of a comparison.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    pub(crate) side: &'static str,
    pub(crate) ramp: Duration,
    pub(crate) length: Duration,
}

/// The results of a round, excluding its warm-up.
#[derive(Clone, Debug)]
pub(crate) struct Measured {
    pub(crate) sample: Sample,
    pub(crate) elapsed: Duration,
    pub(crate) usage: Usage,
    /// The bytes that the device read and wrote, if the kernel counts them.
    pub(crate) device_bytes: Option<u64>,
    /// The part of them that it wrote.
    pub(crate) written_bytes: Option<u64>,
}

impl Measured {
    pub(crate) fn mb_per_s(&self) -> f64 {
        per_second(self.sample.record_bytes, self.elapsed) / 1e6
    }

    pub(crate) fn records_per_s(&self) -> f64 {
        per_second(self.sample.records, self.elapsed)
    }
}

/// One point of a plot, which covers a short interval of one side.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    pub(crate) side: &'static str,
    /// The end of the interval, in seconds since the start of the run.
    pub(crate) at_s: f64,
    pub(crate) records_per_s: f64,
    pub(crate) mb_per_s: f64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
}

/// Times a run and keeps its plot points.
#[derive(Debug)]
pub(crate) struct Meter {
    clock: Stopwatch,
    point_length: Duration,
    is_quiet: bool,
    device: DeviceCounter,
    round_bytes_max: u64,
    pub(crate) points: Vec<Point>,
}

impl Meter {
    pub(crate) fn new(directory: &Path, runtime: Duration, is_quiet: bool) -> Meter {
        let device = DeviceCounter::of(directory);
        let point_length = (runtime / POINTS).clamp(COLLECT_INTERVAL, PROGRESS_INTERVAL);
        Meter {
            clock: Stopwatch::start(),
            point_length,
            is_quiet,
            device,
            round_bytes_max: u64::MAX,
            points: Vec::new(),
        }
    }

    /// Ends each round early after about this many bytes of records. A quarter of them is for the
    /// warm-up.
    pub(crate) fn with_round_bytes_max(self, round_bytes_max: u64) -> Meter {
        Meter { round_bytes_max, ..self }
    }

    /// Measures work that ends by itself, on this thread.
    pub(crate) fn time(
        &self,
        work: impl FnOnce(&Recorder) -> anyhow::Result<()>,
    ) -> anyhow::Result<Measured> {
        let recorder = Recorder::new();
        let mut sample = Sample::new();
        let start = Start::now(&self.device);
        work(&recorder)?;
        let elapsed = start.clock.elapsed();
        recorder.move_into(&mut sample);
        Ok(start.finish(&self.device, sample, elapsed, Usage::now()))
    }

    /// Runs `work` on one thread per recorder, and calls `housekeeping` on this thread at every
    /// collection. Ends early after an error.
    pub(crate) fn run(
        &mut self,
        round: Round,
        recorders: &[Recorder],
        work: impl Fn(usize, &Recorder, &Stop) + Sync,
        mut housekeeping: impl FnMut(),
    ) -> Measured {
        let stop = Stop::default();
        let (mut sample, start, usage) = std::thread::scope(|scope| {
            for (index, recorder) in recorders.iter().enumerate() {
                let work = &work;
                let stop = &stop;
                scope.spawn(move || work(index, recorder, stop));
            }
            self.ramp(round, recorders, &mut housekeeping);
            let start = Start::now(&self.device);
            let clock = start.clock;
            let bytes_max = self.round_bytes_max / 4 * 3;
            let mut all = Sample::new();
            let mut live = Window::new();
            let mut plotted = Window::new();
            while clock.elapsed() < round.length && all.errors == 0 && all.record_bytes < bytes_max
            {
                pause(COLLECT_INTERVAL.min(round.length.saturating_sub(clock.elapsed())));
                housekeeping();
                let mut latest = Sample::new();
                recorders.iter().for_each(|recorder| recorder.move_into(&mut latest));
                all.merge(&latest);
                self.show(round.side, &latest, &mut live, &mut plotted);
            }
            // In a comparison, a round can be shorter than the interval of the progress line.
            if round.length < PROGRESS_INTERVAL && !self.is_quiet {
                eprintln!("{}", live.line(round.side, self.clock.elapsed()));
            }
            // Read the usage before the threads exit, because their counters disappear with them.
            let usage = Usage::now();
            stop.set();
            (all, start, usage)
        });
        // Add the calls that were in flight at the end. Both their time and their records count.
        let elapsed = start.clock.elapsed();
        recorders.iter().for_each(|recorder| recorder.move_into(&mut sample));
        start.finish(&self.device, sample, elapsed, usage)
    }

    fn ramp(&self, round: Round, recorders: &[Recorder], housekeeping: &mut impl FnMut()) {
        let clock = Stopwatch::start();
        let mut before = Sample::new();
        while clock.elapsed() < round.ramp
            && before.errors == 0
            && before.record_bytes < self.round_bytes_max / 4
        {
            pause(COLLECT_INTERVAL.min(round.ramp.saturating_sub(clock.elapsed())));
            housekeeping();
            recorders.iter().for_each(|recorder| recorder.move_into(&mut before));
        }
        if let Some(error) = before.first_error {
            recorders[0].record_error(error);
        }
    }

    fn show(
        &mut self,
        side: &'static str,
        latest: &Sample,
        live: &mut Window,
        plotted: &mut Window,
    ) {
        live.sample.merge(latest);
        plotted.sample.merge(latest);
        if plotted.clock.elapsed() >= self.point_length {
            self.push_point(side, &plotted.sample, plotted.clock.elapsed());
            *plotted = Window::new();
        }
        if live.clock.elapsed() >= PROGRESS_INTERVAL {
            if !self.is_quiet {
                eprintln!("{}", live.line(side, self.clock.elapsed()));
            }
            *live = Window::new();
        }
    }

    /// Adds a point for the interval of `length` that ends now.
    pub(crate) fn push_point(&mut self, side: &'static str, sample: &Sample, length: Duration) {
        self.points.push(Point {
            side,
            at_s: self.clock.elapsed().as_secs_f64(),
            records_per_s: per_second(sample.records, length),
            mb_per_s: per_second(sample.record_bytes, length) / 1e6,
            p50_us: quantile_us(sample, 0.5),
            p99_us: quantile_us(sample, 0.99),
        });
    }
}

/// The counters at the start of a measurement.
struct Start {
    usage: Usage,
    device_bytes: Option<u64>,
    written_bytes: Option<u64>,
    clock: Stopwatch,
}

impl Start {
    fn now(device: &DeviceCounter) -> Start {
        let device_bytes = device.bytes();
        let written_bytes = device.written_bytes();
        Start { usage: Usage::now(), device_bytes, written_bytes, clock: Stopwatch::start() }
    }

    fn finish(
        self,
        device: &DeviceCounter,
        sample: Sample,
        elapsed: Duration,
        usage: Usage,
    ) -> Measured {
        let written = device.written_bytes().zip(self.written_bytes);
        Measured {
            sample,
            elapsed,
            usage: usage.since(self.usage),
            device_bytes: device.bytes_since(self.device_bytes),
            written_bytes: written.and_then(|(now, before)| now.checked_sub(before)),
        }
    }
}

/// The results since the last progress line or plot point.
struct Window {
    sample: Sample,
    clock: Stopwatch,
    usage: Usage,
}

impl Window {
    fn new() -> Window {
        Window { sample: Sample::new(), clock: Stopwatch::start(), usage: Usage::now() }
    }

    fn line(&self, side: &str, at: Duration) -> String {
        let length = self.clock.elapsed();
        let usage = Usage::now().since(self.usage);
        format!(
            "{:5.1}s {side}: {:.0} records/s, {:.1} MB/s, p50 {:.0} us, p99 {:.0} us, {:.2} cores, \
             {:.0} switches/s, {} busy, {} errors",
            at.as_secs_f64(),
            per_second(self.sample.records, length),
            per_second(self.sample.record_bytes, length) / 1e6,
            quantile_us(&self.sample, 0.5),
            quantile_us(&self.sample, 0.99),
            usage.cpu.as_secs_f64() / length.as_secs_f64(),
            per_second(usage.switches, length),
            self.sample.busy,
            self.sample.errors,
        )
    }
}

#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
pub(crate) fn per_second(count: u64, length: Duration) -> f64 {
    count as f64 / length.as_secs_f64().max(f64::MIN_POSITIVE)
}

#[expect(clippy::cast_precision_loss, reason = "the latency is only displayed")]
pub(crate) fn quantile_us(sample: &Sample, quantile: f64) -> f64 {
    sample.latency_ns.value_at_quantile(quantile) as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_error_ends_the_round_and_is_counted() {
        let mut meter = Meter::new(Path::new("."), Duration::from_secs(60), true);
        let round =
            Round { side: "test", ramp: Duration::ZERO, length: Duration::from_secs(3_600) };
        let recorders = [Recorder::new()];

        let measured =
            meter.run(round, &recorders, |_, recorder, _| recorder.record_error("broken"), || {});

        assert_eq!(measured.sample.errors, 1);
        assert_eq!(measured.sample.first_error.as_deref(), Some("broken"));
    }
}
