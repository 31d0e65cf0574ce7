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
    pub(crate) ack_us: Latency,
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
        let us = |latency: &Latency| {
            format!("{:.0} / {:.0} / {:.0} us", latency.p50, latency.p99, latency.p999)
        };
        vec![
            ("records appended, synced and acknowledged", grouped(self.records_appended)),
            ("records read back and found equal", grouped(self.records_verified)),
            ("bytes of records", grouped(self.bytes)),
            ("append rate", format!("{:.0} records/s", self.records_per_s)),
            ("append throughput", format!("{:.1} MB/s", self.mb_per_s)),
            ("read rate", format!("{:.0} records/s", self.read_records_per_s)),
            ("acknowledgement of a batch, p50 / p99 / p99.9", us(&self.ack_us)),
            ("mean bytes per write group", format!("{:.0}", self.group_bytes_mean)),
            ("one raw durable write of 4 KiB, p50 / p99 / p99.9", us(&self.raw_write_us)),
            ("appended while the majority was lost", grouped(self.majority_lost.appended)),
            (
                "create refused after",
                format!(
                    "{:.0} ms (live {}, needed {})",
                    self.majority_lost.create_refused_ms,
                    self.majority_lost.live,
                    self.majority_lost.needed
                ),
            ),
            (
                "create admitted after the voters restarted",
                format!("{:.0} ms", self.majority_back.create_admitted_ms),
            ),
            (
                "served again after an owner was killed / paused",
                format!("{:.0} / {:.0} ms", self.failover_ms.closed, self.failover_ms.silent),
            ),
            (
                "served again after majority and owner were gone",
                format!("{:.0} ms", self.self_elect_ms),
            ),
            (
                "queue jobs sent / redelivered after a kill / done",
                format!(
                    "{} / {} / {}",
                    self.queue.sent, self.queue.redelivered, self.queue.acknowledged
                ),
            ),
            (
                "acknowledged records lost / duplicated",
                format!("{} / {}", grouped(self.lost), grouped(self.duplicated)),
            ),
        ]
    }
}

/// Formats a number with spaces as thousands separators.
pub(crate) fn grouped(number: u64) -> String {
    let digits = number.to_string();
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
