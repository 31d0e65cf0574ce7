//! Collects the latencies, counts and first error of one load thread.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hdrhistogram::Histogram;

/// The largest latency that a histogram can represent.
const LATENCY_MAX_NS: u64 = 600_000_000_000;

/// The results of one time interval. The latencies cover only calls that succeeded.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) latency_ns: Histogram<u64>,
    pub(crate) records: u64,
    /// The payload bytes, without framing.
    pub(crate) record_bytes: u64,
    /// Calls that hit backpressure and were retried.
    pub(crate) busy: u64,
    /// Calls that failed.
    pub(crate) errors: u64,
    pub(crate) first_error: Option<String>,
}

impl Sample {
    pub(crate) fn new() -> Sample {
        Sample {
            latency_ns: Histogram::new_with_bounds(1, LATENCY_MAX_NS, 3)
                .expect("the bounds and precision are valid"),
            records: 0,
            record_bytes: 0,
            busy: 0,
            errors: 0,
            first_error: None,
        }
    }

    /// Adds the results of `other`.
    pub(crate) fn merge(&mut self, other: &Sample) {
        self.latency_ns.add(&other.latency_ns).expect("all histograms have the same bounds");
        self.records += other.records;
        self.record_bytes += other.record_bytes;
        self.busy += other.busy;
        self.errors += other.errors;
        if self.first_error.is_none() {
            self.first_error.clone_from(&other.first_error);
        }
    }

    /// Adds one call that took `latency`.
    pub(crate) fn record(&mut self, latency: Duration, records: u64, record_bytes: u64) {
        self.latency_ns.saturating_record(u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX));
        self.records += records;
        self.record_bytes += record_bytes;
    }

    fn clear(&mut self) {
        self.latency_ns.reset();
        (self.records, self.record_bytes, self.busy, self.errors) = (0, 0, 0, 0);
        self.first_error = None;
    }
}

/// A [`Sample`] that a load thread fills and the meter drains. The lock is contended only while the
/// meter drains it. Clones share the sample.
#[derive(Clone, Debug)]
pub(crate) struct Recorder(Arc<Mutex<Sample>>);

impl Recorder {
    pub(crate) fn new() -> Recorder {
        Recorder(Arc::new(Mutex::new(Sample::new())))
    }

    pub(crate) fn record(&self, latency: Duration, records: u64, record_bytes: u64) {
        self.with(|sample| sample.record(latency, records, record_bytes));
    }

    pub(crate) fn record_busy(&self) {
        self.with(|sample| sample.busy += 1);
    }

    pub(crate) fn record_error(&self, error: impl std::fmt::Display) {
        self.with(|sample| {
            sample.errors += 1;
            sample.first_error.get_or_insert_with(|| error.to_string());
        });
    }

    /// Adds the results since the last call to `total`, and clears them.
    pub(crate) fn move_into(&self, total: &mut Sample) {
        self.with(|sample| {
            total.merge(sample);
            sample.clear();
        });
    }

    fn with<T>(&self, change: impl FnOnce(&mut Sample) -> T) -> T {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorders_merge_without_counting_twice() {
        let recorders = [Recorder::new(), Recorder::new()];
        recorders[0].record(Duration::from_micros(10), 1, 100);
        recorders[1].record(Duration::from_micros(90), 2, 200);
        recorders[1].record_error("first");
        recorders[1].record_error("second");
        let mut total = Sample::new();

        for recorder in recorders.iter().chain(&recorders) {
            recorder.move_into(&mut total);
        }

        assert_eq!((total.records, total.record_bytes, total.errors), (3, 300, 2));
        assert_eq!(total.latency_ns.len(), 2);
        assert_eq!(total.first_error.as_deref(), Some("first"));
    }
}
