//! The results of a sweep: as Markdown tables, as heat maps, and as JSON with stable keys.

use std::fmt::{self, Write as _};

use palisade_cli::bench::{BatchSize, Skew, SweepArgs};
use palisade_raw_ring::{Host, MachineTicks};
use serde::Serialize;

use crate::bench::meter::Measured;
use crate::bench::recorder::Sample;
use crate::bench::report::{Quantiles, host_lines, median, per_byte};

/// A table's title, and the part of each cell that it shows.
type Table = (&'static str, fn(&Cell) -> &Comparison);

const TABLES: [Table; 2] = [
    ("Appending, relative to the raw ring", |cell| &cell.append),
    ("Reading back, relative to the raw ring", |cell| &cell.read),
];

/// A call that takes this long is reported as a stall.
const STALL_US: f64 = 1e6;

/// The engine's rounds, each with the raw ring's rate in MB/s right after it.
#[derive(Default)]
pub(super) struct Rounds(Vec<(Measured, f64)>);

impl Rounds {
    pub(super) fn push(&mut self, measured: Measured, raw_bytes_per_s: f64) {
        self.0.push((measured, raw_bytes_per_s / 1e6));
    }

    fn spread(&self, value: fn(&(Measured, f64)) -> f64) -> Spread {
        let mut values: Vec<f64> = self.0.iter().map(value).collect();
        values.sort_by(f64::total_cmp);
        Spread { median: median(&values), min: values[0], max: values[values.len() - 1] }
    }

    fn summarise(&self) -> Comparison {
        let mut sample = Sample::new();
        self.0.iter().for_each(|(round, _)| sample.merge(&round.sample));
        let device_bytes = self.0.iter().map(|(round, _)| round.device_bytes).sum();
        Comparison {
            raw_ratio: self.spread(|(round, raw)| round.mb_per_s() / raw),
            mb_per_s: self.spread(|(round, _)| round.mb_per_s()),
            raw_mb_per_s: self.spread(|(_, raw)| *raw),
            latency_us: Quantiles::of(&sample),
            records: sample.records,
            device_bytes_per_byte: per_byte(device_bytes, sample.record_bytes),
        }
    }
}

#[derive(Serialize)]
struct Spread {
    median: f64,
    min: f64,
    max: f64,
}

/// The appends or the reads of one cell.
#[derive(Serialize)]
struct Comparison {
    raw_ratio: Spread,
    mb_per_s: Spread,
    raw_mb_per_s: Spread,
    latency_us: Quantiles,
    records: u64,
    device_bytes_per_byte: Option<f64>,
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Spread { median, min, max } = self.raw_ratio;
        write!(f, "{median:.2} ({min:.2}–{max:.2})")?;
        if self.latency_us.max >= STALL_US {
            write!(f, ", stalled {:.1} s", self.latency_us.max / 1e6)?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
pub(super) struct Cell {
    batch_size: String,
    partitions: u64,
    skew: &'static str,
    append: Comparison,
    read: Comparison,
}

impl Cell {
    pub(super) fn new(
        size: BatchSize,
        partitions: u64,
        skew: Skew,
        appends: &Rounds,
        reads: &Rounds,
    ) -> Cell {
        let append = appends.summarise();
        let read = reads.summarise();
        Cell { batch_size: size.to_string(), partitions, skew: skew.name(), append, read }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cell { batch_size, partitions, skew, append, read } = self;
        write!(
            f,
            "batches of {batch_size} on {partitions} partitions ({skew}): append {:.1} MB/s, \
             ratio {append}; read {:.1} MB/s, ratio {read}",
            append.mb_per_s.median, read.mb_per_s.median
        )
    }
}

#[derive(Serialize)]
pub(super) struct SweepReport {
    outcome: &'static str,
    bench: &'static str,
    /// Row by row.
    cells: Vec<Cell>,
    #[serde(skip)]
    columns: usize,
    rounds: u16,
    size: u64,
    depth: u32,
    shards: u16,
    steal_percent: f64,
    #[serde(flatten)]
    host: Host,
}

impl SweepReport {
    pub(super) fn new(
        args: &SweepArgs,
        cells: Vec<Cell>,
        columns: usize,
        host: Host,
        machine: MachineTicks,
    ) -> Self {
        SweepReport {
            outcome: "done",
            bench: "sweep",
            cells,
            columns,
            rounds: args.rounds,
            size: args.common.size,
            depth: args.common.depth,
            shards: args.common.shards,
            steal_percent: machine.steal_percent(),
            host,
        }
    }

    pub(super) fn heading(&self) -> Vec<String> {
        let mut lines = host_lines(&self.host, self.steal_percent);
        lines.push(format!(
            "sweep: batch sizes by partition counts; median (minimum–maximum); rounds: {}; calls \
             in flight: {}",
            self.rounds, self.depth
        ));
        lines
    }

    fn column_names(&self) -> Vec<String> {
        let first_row = self.cells[..self.columns].iter();
        first_row.map(|cell| format!("{}, {}", cell.partitions, cell.skew)).collect()
    }

    /// The tables as HTML.
    pub(super) fn heat_maps(&self) -> Result<String, fmt::Error> {
        let mut html = String::new();
        let names = self.column_names().join("</th><th>");
        html.push_str("<p>The colours run from red at 0, through white, to blue at 1.</p>\n");
        for (title, part) in TABLES {
            writeln!(html, "<h2>{title}</h2>\n<table><tr><th>batch</th><th>{names}</th></tr>")?;
            for row in self.cells.chunks(self.columns) {
                write!(html, "<tr><th>{}</th>", row[0].batch_size)?;
                for shown in row.iter().map(part) {
                    let ratio = shown.raw_ratio.median.min(1.0);
                    let rate = shown.mb_per_s.median;
                    let hue = if ratio < 0.5 { 10 } else { 210 };
                    let lightness = 100.0 - 70.0 * (ratio - 0.5).abs();
                    write!(
                        html,
                        "<td style=\"background:hsl({hue},85%,{lightness:.0}%)\">\
                         {shown}<br>{rate:.0} MB/s</td>"
                    )?;
                }
                writeln!(html, "</tr>")?;
            }
            writeln!(html, "</table>")?;
        }
        Ok(html)
    }
}

impl fmt::Display for SweepReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.heading().join("\n"))?;
        let names = self.column_names().join(" | ");
        let rule = "---|".repeat(self.columns);
        for (title, part) in TABLES {
            write!(f, "\n\n{title}:\n\n| batch | {names} |\n|---|{rule}")?;
            for row in self.cells.chunks(self.columns) {
                write!(f, "\n| {} |", row[0].batch_size)?;
                row.iter().try_for_each(|cell| write!(f, " {} |", part(cell)))?;
            }
        }
        Ok(())
    }
}
