//! The broker's part of the node's `/metrics`.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_sidecar::admin::{MetricsText, ProgramMetrics};

use crate::lists::each;
use crate::wire::{Api, ErrorCode};

/// The upper bounds of the latency buckets.
const BOUNDS_MS: [u64; 11] = [1, 2, 5, 10, 25, 50, 100, 250, 1_000, 5_000, 30_000];

#[derive(Debug)]
pub(crate) struct Metrics {
    apis: BTreeMap<i16, ApiMetrics>,
    /// The rebalances of the groups of each protocol.
    rebalances: BTreeMap<&'static str, AtomicU64>,
    rejected: AtomicU64,
}

#[derive(Debug, Default)]
struct ApiMetrics {
    name: &'static str,
    buckets: [AtomicU64; BOUNDS_MS.len() + 1],
    total_us: AtomicU64,
    errors: Mutex<BTreeMap<i16, u64>>,
}

impl ApiMetrics {
    fn counts(&self) -> Vec<u64> {
        each(&self.buckets, |count| count.load(Relaxed))
    }

    fn errors(&self) -> MutexGuard<'_, BTreeMap<i16, u64>> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Metrics {
    pub(crate) fn new(apis: &[Api], protocols: &[&'static str]) -> Metrics {
        let unused = |api: &Api| (api.key, ApiMetrics { name: api.name, ..Default::default() });
        Metrics {
            apis: apis.iter().map(unused).collect(),
            rebalances: protocols.iter().map(|name| (*name, AtomicU64::new(0))).collect(),
            rejected: AtomicU64::new(0),
        }
    }

    pub(crate) fn count_response(&self, key: i16, first_error: ErrorCode, latency: Duration) {
        let api = &self.apis[&key];
        let latency_us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        api.buckets[BOUNDS_MS.partition_point(|ms| ms * 1000 < latency_us)].fetch_add(1, Relaxed);
        api.total_us.fetch_add(latency_us, Relaxed);
        if first_error != ErrorCode::NONE {
            *api.errors().entry(first_error.0).or_default() += 1;
        }
    }

    pub(crate) fn count_rebalance(&self, protocol: &str) {
        self.rebalances[protocol].fetch_add(1, Relaxed);
    }

    pub(crate) fn count_rejected_connection(&self) {
        self.rejected.fetch_add(1, Relaxed);
    }
}

impl ProgramMetrics for Metrics {
    fn write(&self, text: &mut MetricsText) {
        let used = || self.apis.values().filter(|api| api.counts().iter().any(|count| *count > 0));
        let requests = used().map(|api| ([api.name.to_owned()], api.counts().iter().sum()));
        text.counters("kafka_requests_total", "Kafka requests that were served", ["api"], requests);

        let errors = used().flat_map(|api| {
            each(&*api.errors(), |(code, count)| ([api.name.to_owned(), code.to_string()], *count))
        });
        let help = "Kafka responses with an error, by their first error code";
        text.counters("kafka_errors_total", help, ["api", "code"], errors);

        let latencies = used().map(|api| {
            (api.name.to_owned(), api.counts(), Duration::from_micros(api.total_us.load(Relaxed)))
        });
        let help = "The time until a Kafka response is ready, including any long poll";
        let bounds = BOUNDS_MS.map(Duration::from_millis);
        text.histograms("kafka_request_seconds", help, "api", &bounds, latencies);

        let rebalances =
            self.rebalances.iter().map(|(name, count)| ([(*name).to_owned()], count.load(Relaxed)));
        let help = "New generations and epochs of the groups that this broker coordinates";
        text.counters("kafka_rebalances_total", help, ["protocol"], rebalances);

        let help = "Kafka connections closed because of a failed login or a bad request";
        text.counter("kafka_connections_rejected_total", help, self.rejected.load(Relaxed));
    }
}
