//! The results of a steady load, as text or as JSON with stable keys.

use std::time::Duration;

use palisade_cli::bench::SteadyArgs;
use palisade_raw_ring::Host;
use serde::Serialize;

use crate::bench::meter::{Measured, per_second};
use crate::bench::report::{Quantiles, host_lines, per_byte};

pub(super) struct Results {
    pub(super) append: Measured,
    pub(super) end_to_end: Measured,
    pub(super) drain: Option<Measured>,
    pub(super) drain_alone: Option<Measured>,
    pub(super) expired_records: u64,
}

#[derive(Serialize)]
pub(super) struct SteadyReport {
    outcome: &'static str,
    bench: &'static str,
    scheduled_mb_per_s: f64,
    mb_per_s: f64,
    records: u64,
    ack_us: Quantiles,
    delivered_records: u64,
    end_to_end_us: Quantiles,
    drain_mb_per_s: Option<f64>,
    drain_alone_mb_per_s: Option<f64>,
    expired_records: u64,
    /// The CPU time of the engine and its clients, per second.
    cores_used: f64,
    steal_percent: f64,
    device_bytes: Option<u64>,
    written_bytes_per_byte: Option<f64>,
    seconds: f64,
    batch_size: String,
    partitions: u64,
    skew: &'static str,
    shards: u16,
    #[serde(flatten)]
    host: Host,
}

impl SteadyReport {
    pub(super) fn new(args: &SteadyArgs, results: &Results, host: Host) -> SteadyReport {
        let Results { append, end_to_end, .. } = results;
        SteadyReport {
            outcome: "done",
            bench: "steady",
            scheduled_mb_per_s: per_second(args.rate, Duration::from_secs(1)) / 1e6,
            mb_per_s: append.mb_per_s(),
            records: append.sample.records,
            ack_us: Quantiles::of(&append.sample),
            delivered_records: end_to_end.sample.records,
            end_to_end_us: Quantiles::of(&end_to_end.sample),
            drain_mb_per_s: results.drain.as_ref().map(Measured::mb_per_s),
            drain_alone_mb_per_s: results.drain_alone.as_ref().map(Measured::mb_per_s),
            expired_records: results.expired_records,
            cores_used: append.usage.cpu.div_duration_f64(append.elapsed),
            steal_percent: append.usage.machine.steal_percent(),
            device_bytes: append.device_bytes,
            written_bytes_per_byte: per_byte(append.written_bytes, append.sample.record_bytes),
            seconds: append.elapsed.as_secs_f64(),
            batch_size: args.batch_size.to_string(),
            partitions: args.partitions,
            skew: args.skew.name(),
            shards: args.common.shards,
            host,
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let SteadyReport { batch_size, partitions, skew, seconds, mb_per_s, .. } = self;
        let mut lines = host_lines(&self.host, self.steal_percent);
        lines.extend([
            format!(
                "steady: batches of {batch_size}; partitions: {partitions} ({skew}); {seconds:.1} s"
            ),
            format!(
                "append: {mb_per_s:.1} of {:.1} MB/s scheduled; {}",
                self.scheduled_mb_per_s,
                self.ack_us.to_text()
            ),
            format!("end to end: {}", self.end_to_end_us.to_text()),
        ]);
        if let (Some(beside), Some(alone)) = (self.drain_mb_per_s, self.drain_alone_mb_per_s) {
            let ratio = beside / alone;
            lines.push(format!("drain: {beside:.1} MB/s; alone {alone:.1} MB/s; ratio {ratio:.2}"));
        }
        let written = self.written_bytes_per_byte.map_or("unknown".into(), |it| format!("{it:.2}"));
        lines.push(format!(
            "{:.2} cores; bytes written per byte: {written}; records deleted by retention: {}",
            self.cores_used, self.expired_records
        ));
        lines
    }
}
