//! The final report of a benchmark, as text or as JSON with stable keys.

use palisade_cli::bench::CommonArgs;
use palisade_raw_ring::{Host, MachineTicks, steal_line};
use serde::Serialize;

use super::meter::{Measured, quantile_us};
use super::raw::{RawRound, RawSide};
use super::recorder::Sample;

/// Latencies of calls, in microseconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Quantiles {
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    pub(crate) p999: f64,
    pub(crate) max: f64,
}

impl Quantiles {
    pub(super) fn of(sample: &Sample) -> Quantiles {
        let at = |quantile| quantile_us(sample, quantile);
        Quantiles { p50: at(0.5), p99: at(0.99), p999: at(0.999), max: at(1.0) }
    }
}

/// The results of the baseline: the raw ring, or a bare TCP stream.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct RawReport {
    #[serde(skip)]
    name: &'static str,
    mb_per_s: f64,
    records_per_s: f64,
    ack_us: Quantiles,
    operation_bytes: usize,
    depth: u32,
}

/// The results of a benchmark. Rates are the median of the rounds, and latencies cover all rounds.
/// Byte counts are payload bytes on every side.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    outcome: &'static str,
    bench: &'static str,
    pub(crate) records_per_s: f64,
    mb_per_s: f64,
    ack_us: Quantiles,
    cpu_s_per_gb: f64,
    steal_percent: f64,
    /// The bytes that the device read and wrote for `records`.
    device_bytes: Option<u64>,
    /// The disk space of the engine's directory after it was closed, unless it is on another
    /// machine.
    disk_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    raw: Option<RawReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    raw_ratio: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    one_partition_records_per_s: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ratio_to_one: Option<f64>,
    records: u64,
    seconds: f64,
    rounds_records_per_s: Vec<f64>,
    context_switches: u64,
    busy: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    cold_reads: Option<u64>,
    size: u64,
    depth: u32,
    shards: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    replicas: Option<u8>,
    #[serde(flatten)]
    host: Host,
}

impl Report {
    /// Summarises the engine's rounds.
    pub(crate) fn of(
        bench: &'static str,
        common: &CommonArgs,
        results: &[Measured],
        host: Host,
        disk_bytes: impl Into<Option<u64>>,
    ) -> Report {
        let disk_bytes = disk_bytes.into();
        let mut sample = Sample::new();
        results.iter().for_each(|result| sample.merge(&result.sample));
        let rounds_records_per_s: Vec<f64> = results.iter().map(Measured::records_per_s).collect();
        let records_per_s = median(&rounds_records_per_s);
        let cpu_s: f64 = results.iter().map(|result| result.usage.cpu.as_secs_f64()).sum();
        let machine: MachineTicks = results.iter().map(|result| result.usage.machine).sum();
        Report {
            outcome: "done",
            bench,
            records_per_s,
            mb_per_s: megabytes(records_per_s, common.size),
            ack_us: Quantiles::of(&sample),
            cpu_s_per_gb: cpu_s / (megabytes(1.0, sample.record_bytes) / 1e3),
            steal_percent: machine.steal_percent(),
            device_bytes: disk_bytes.and(results.iter().map(|result| result.device_bytes).sum()),
            disk_bytes,
            raw: None,
            raw_ratio: None,
            one_partition_records_per_s: None,
            ratio_to_one: None,
            records: sample.records,
            seconds: results.iter().map(|result| result.elapsed.as_secs_f64()).sum(),
            rounds_records_per_s,
            context_switches: results.iter().map(|result| result.usage.switches).sum(),
            busy: sample.busy,
            cold_reads: None,
            size: common.size,
            depth: common.depth,
            shards: common.shards,
            replicas: None,
            host,
        }
    }

    /// Adds the raw ring's rounds, if there were any.
    pub(crate) fn with_raw(self, side: Option<&RawSide>, results: &[RawRound]) -> Report {
        let Some(side) = side else { return self };
        self.with_baseline(("raw ring", side.operation_bytes(), side.depth()), results)
    }

    /// Adds the number of replicas of a network benchmark.
    pub(crate) fn with_replicas(self, replicas: u8) -> Report {
        Report { replicas: Some(replicas), ..self }
    }

    /// Adds the rounds of a baseline, if there were any.
    pub(crate) fn with_baseline(
        mut self,
        (name, operation_bytes, depth): (&'static str, usize, u32),
        results: &[RawRound],
    ) -> Report {
        if results.is_empty() {
            return self;
        }
        let mut sample = Sample::new();
        results.iter().for_each(|result| sample.merge(&result.sample));
        let rates: Vec<f64> = results.iter().map(|result| result.records_per_s).collect();
        let records_per_s = median(&rates);
        self.raw = Some(RawReport {
            mb_per_s: megabytes(records_per_s, self.size),
            records_per_s,
            ack_us: Quantiles::of(&sample),
            name,
            operation_bytes,
            depth,
        });
        self.raw_ratio = Some(self.records_per_s / records_per_s);
        self
    }

    /// Adds the rounds with a single partition.
    pub(crate) fn with_one_partition(mut self, results: &[Measured]) -> Report {
        let rates: Vec<f64> = results.iter().map(Measured::records_per_s).collect();
        let one = median(&rates);
        self.one_partition_records_per_s = Some(one);
        self.ratio_to_one = Some(self.records_per_s / one);
        self
    }

    /// Adds the number of reads that went to the disk.
    pub(crate) fn with_cold_reads(mut self, cold_reads: u64) -> Report {
        self.cold_reads = Some(cold_reads);
        self
    }

    pub(crate) fn print(&self, json: bool) -> anyhow::Result<()> {
        if json {
            println!("{}", serde_json::to_string(self)?);
            return Ok(());
        }
        for line in self.lines() {
            println!("{line}");
        }
        Ok(())
    }

    /// Formats the report as text.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = host_lines(&self.host, self.steal_percent);
        lines.extend([
            format!(
                "{}: {:.0} records/s, {:.1} MB/s; {}; {:.2} CPU s/GB, {} context switches, {} \
                 records in {:.1} s",
                self.bench,
                self.records_per_s,
                self.mb_per_s,
                self.ack_us.to_text(),
                self.cpu_s_per_gb,
                self.context_switches,
                self.records,
                self.seconds
            ),
            self.disk_line(),
        ]);
        if let (Some(raw), Some(ratio)) = (&self.raw, self.raw_ratio) {
            lines.push(format!(
                "{}, {} bytes x {}: {:.0} records/s, {:.1} MB/s; {}; throughput ratio {ratio:.2}",
                raw.name,
                raw.operation_bytes,
                raw.depth,
                raw.records_per_s,
                raw.mb_per_s,
                raw.ack_us.to_text(),
            ));
        }
        if let (Some(one), Some(ratio)) = (self.one_partition_records_per_s, self.ratio_to_one) {
            lines.push(format!("one partition: {one:.0} records/s; ratio {ratio:.2}"));
        }
        if let Some(cold_reads) = self.cold_reads {
            lines.push(format!("reads that went to the disk: {cold_reads}"));
        }
        lines
    }

    fn disk_line(&self) -> String {
        let per_record = self.device_bytes.and_then(|bytes| bytes.checked_div(self.records));
        let per_record = per_record.map_or("unknown".to_owned(), |bytes| bytes.to_string());
        let space = self.disk_bytes.map(|bytes| format!("{:.1} MB", megabytes(1.0, bytes)));
        let space = space.unwrap_or_else(|| "unknown".to_owned());
        format!("device bytes per record: {per_record}; disk space at the end: {space}")
    }
}

impl Quantiles {
    pub(super) fn to_text(self) -> String {
        let Quantiles { p50, p99, p999, max } = self;
        format!("p50 {p50:.0} us, p99 {p99:.0} us, p99.9 {p999:.0} us, max {max:.0} us")
    }
}

#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
fn megabytes(records: f64, bytes: u64) -> f64 {
    records * bytes as f64 / 1e6
}

pub(super) fn host_lines(host: &Host, steal_percent: f64) -> Vec<String> {
    vec![
        format!("device: {}; file system: {}", host.device, host.file_system),
        format!("kernel: {}; {}, {} cores", host.kernel, host.cpu, host.cores),
        steal_line(steal_percent),
    ]
}

/// Returns the device's bytes for each byte of records.
#[expect(clippy::cast_precision_loss, reason = "the ratio is only displayed")]
pub(super) fn per_byte(device_bytes: Option<u64>, record_bytes: u64) -> Option<f64> {
    Some(device_bytes? as f64 / record_bytes as f64)
}

/// Returns the median, or 0 if there are no values.
pub(super) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    match sorted.len() {
        0 => 0.0,
        count => f64::midpoint(sorted[(count - 1) / 2], sorted[count / 2]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_of_an_even_count_is_the_mean_of_the_middle_two() {
        let medians = [median(&[]), median(&[3.0, 1.0, 2.0]), median(&[4.0, 1.0, 3.0, 2.0])];

        assert_eq!(medians, [0.0, 2.0, 2.5]);
    }
}
