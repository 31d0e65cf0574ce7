//! The results of quickstart, as a JSON object or a table.

use std::io::Write;

use comfy_table::presets::UTF8_FULL_CONDENSED;
use comfy_table::{CellAlignment, Table};
use hdrhistogram::Histogram;
use serde::Serialize;

/// All measurements. The JSON keys are stable: new ones may be added, but none renamed.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    pub(crate) records_appended: u64,
    pub(crate) records_verified: u64,
    pub(crate) bytes: u64,
    pub(crate) records_per_s: f64,
    pub(crate) mb_per_s: f64,
    pub(crate) read_records_per_s: f64,
    /// The latency of a batch at the full rate, which is mostly its wait behind other batches.
    pub(crate) ack_us: Latency,
    /// The latency of one record while nothing else is appended.
    pub(crate) lone_ack_us: Latency,
    /// The mean size of a node's durable writes at the full rate.
    pub(crate) group_bytes_mean: f64,
    pub(crate) raw_write_us: Latency,
    pub(crate) majority_lost: MajorityLost,
    pub(crate) majority_back: MajorityBack,
    pub(crate) failover_ms: FailoverMs,
    pub(crate) queue: super::queue::QueueReport,
    /// The fail-over time after an owner was killed while there was no majority.
    pub(crate) self_elect_ms: f64,
    /// The records acknowledged during the whole demo.
    pub(crate) acknowledged: u64,
    /// Acknowledged records that are missing or changed.
    pub(crate) lost: u64,
    /// Records that were stored twice.
    pub(crate) duplicated: u64,
    /// A description of the input.
    pub(crate) input: String,
}

/// Percentiles in microseconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Latency {
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    pub(crate) p999: f64,
}

/// The results while two of three voters were down.
#[derive(Debug, Serialize)]
pub(crate) struct MajorityLost {
    pub(crate) appended: u64,
    pub(crate) create_refused_ms: f64,
    pub(crate) live: usize,
    pub(crate) needed: usize,
    pub(crate) missing: Vec<String>,
    pub(crate) continues: Vec<String>,
    pub(crate) stops: Vec<String>,
}

/// The results after the voters were restarted.
#[derive(Debug, Serialize)]
pub(crate) struct MajorityBack {
    pub(crate) create_admitted_ms: f64,
    pub(crate) index: u64,
}

/// The time from an owner's failure until its partitions were served again, in milliseconds.
#[derive(Debug, Serialize)]
pub(crate) struct FailoverMs {
    /// After the process was killed.
    pub(crate) closed: f64,
    /// After the process was paused.
    pub(crate) silent: f64,
}

impl Latency {
    /// Takes the percentiles of latencies in nanoseconds.
    pub(crate) fn of(latencies_ns: &Histogram<u64>) -> Latency {
        let us = |quantile| {
            // A latency is far below 2^52 ns: the conversion is exact.
            latencies_ns.value_at_quantile(quantile) as f64 / 1000.0
        };
        Latency { p50: us(0.5), p99: us(0.99), p999: us(0.999) }
    }
}

impl Report {
    /// Prints the closing table.
    pub(crate) fn print_table(&self) {
        let mut table = Table::new();
        table.load_preset(UTF8_FULL_CONDENSED);
        table.set_header(["", "measured"]);
        for (name, value) in self.rows() {
            table.add_row([name.to_owned(), value]);
        }
        if let Some(column) = table.column_mut(1) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        // A closed pipe does not make the demo fail.
        drop(writeln!(std::io::stdout(), "{table}\nInput: {}.", self.input));
    }

    fn rows(&self) -> Vec<(&'static str, String)> {
        let latency = |us: &Latency| format!("{:.2} ms, {:.2} ms", us.p50 / 1e3, us.p99 / 1e3);
        let ms = |ms: f64| format!("{ms:.0} ms");
        let rate = |per_s: f64| format!("{} records/s", group_digits(&format!("{per_s:.0}")));
        let record_bytes = self.bytes / self.records_appended.max(1);
        let queue = &self.queue;
        vec![
            ("records acknowledged", grouped(self.records_appended)),
            ("  of those, while the majority was lost", grouped(self.majority_lost.appended)),
            ("records read back unchanged", grouped(self.records_verified)),
            ("records lost, duplicated", format!("{}, {}", self.lost, self.duplicated)),
            ("queue jobs sent, done", format!("{}, {}", queue.sent, queue.acknowledged)),
            ("mean size of a record", format!("{} bytes", grouped(record_bytes))),
            ("appending in batches, three replicas on this disk", rate(self.records_per_s)),
            ("reading back and comparing", rate(self.read_records_per_s)),
            (
                "one record until two replicas have synced it: median, p99",
                latency(&self.lone_ack_us),
            ),
            (
                "one synced write to this disk, without Palisade: median, p99",
                latency(&self.raw_write_us),
            ),
            ("failover after a node is killed", ms(self.failover_ms.closed)),
            ("failover after a node is frozen", ms(self.failover_ms.silent)),
            ("failover without the majority", ms(self.self_elect_ms)),
            (
                "voters restarted, until a stream can be created",
                ms(self.majority_back.create_admitted_ms),
            ),
        ]
    }
}

/// Formats a number with spaces as thousands separators.
pub(crate) fn grouped(number: u64) -> String {
    group_digits(&number.to_string())
}

fn group_digits(digits: &str) -> String {
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(' ');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::raw_device::record;
    use super::*;

    #[test]
    fn thousands_are_separated() {
        assert_eq!(grouped(0), "0");
        assert_eq!(grouped(999), "999");
        assert_eq!(grouped(1_000_000), "1 000 000");
    }

    #[test]
    fn latencies_are_shown_in_microseconds() {
        let mut latencies_ns = super::super::raw_device::latencies();
        for _ in 0..100 {
            record(&mut latencies_ns, Duration::from_micros(5));
        }

        let latency = Latency::of(&latencies_ns);

        assert!((latency.p50 - 5.0).abs() < 0.01, "{latency:?}");
    }
}
