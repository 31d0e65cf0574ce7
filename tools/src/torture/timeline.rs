//! Samples the run, and draws its faults, owners and throughput as a self-contained HTML page.

#![expect(clippy::cast_precision_loss, reason = "the numbers are only drawn")]

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::Epoch;
use palisade_workload::log_workload::LogWorkload;

use super::faults::Fault;
use super::verdict::Verdict;
use crate::output::escape_html;

const LABEL_WIDTH: f64 = 150.0;
const ROW_HEIGHT: f64 = 24.0;
const PLOT_HEIGHT: f64 = 140.0;
/// The colours of the nodes. People with red-green colour blindness can tell them apart.
const COLOURS: [&str; 3] = ["#0072b2", "#e69f00", "#009e73"];

/// A fault, its description, and when it was in effect.
pub(super) type Injected = (Fault, String, Range<Duration>);

/// The time between two samples.
pub(super) fn interval(runtime: Duration) -> Duration {
    (runtime / 4_000).max(Duration::from_millis(200))
}

#[derive(Default)]
struct Row {
    acknowledged: usize,
    /// The spans in which a node has acknowledged records, in seconds.
    owners: Vec<(Range<f64>, u32)>,
}

pub(super) struct Timeline {
    node_names: BTreeMap<u32, String>,
    rows: BTreeMap<String, Row>,
    /// The end of each sample, and its records per second.
    rates: Vec<(f64, f64)>,
}

impl Timeline {
    pub(super) fn new(node_names: BTreeMap<u32, String>) -> Timeline {
        Timeline { node_names, rows: BTreeMap::new(), rates: Vec::new() }
    }

    pub(super) fn sample(&mut self, now: Duration, logs: &[Arc<LogWorkload>]) {
        let (before, now, mut records) =
            (self.rates.last().map(|last| last.0), now.as_secs_f64(), 0);
        for log in logs {
            for (index, history) in log.histories().iter().enumerate() {
                let row = self.rows.entry(format!("{}/{index}", log.stream)).or_default();
                let news = &history.acknowledged[row.acknowledged..];
                (row.acknowledged, records) = (history.acknowledged.len(), records + news.len());
                let owner = news.last().and_then(|(_, epoch, _)| Epoch::from_packed(*epoch).node());
                let (Some(owner), Some(before)) = (owner, before) else { continue };
                match row.owners.last_mut() {
                    Some((span, node)) if *node == owner.get() && span.end >= before => {
                        span.end = now
                    }
                    _ => row.owners.push((before..now, owner.get())),
                }
            }
        }
        self.rates.push((now, before.map_or(0.0, |before| records as f64 / (now - before))));
    }

    pub(super) fn page(&self, verdict: &Verdict, faults: &[Injected]) -> String {
        let lines: String =
            verdict.lines().iter().map(|it| format!("<p>{}</p>", escape_html(it))).collect();
        let key =
            |(name, colour): (&String, _)| format!("<b style=\"color:{colour}\">■ {name}</b> ");
        let keys: String = self.node_names.values().zip(COLOURS).map(key).collect();
        let item = |(_, text, during): &Injected| {
            format!("<li>{:.1} s: {}</li>", during.start.as_secs_f64(), escape_html(text))
        };
        format!(
            "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>palisade \
             torture</title>\n<style>body{{font:15px sans-serif;margin:2em}}text{{font-size:13px}}\
             </style></head>\n<body><h1>palisade torture</h1>{lines}\n<p>The node that has \
             acknowledged each partition's appends: {keys}. A gap is an outage, and a grey band a \
             numbered fault.</p>\n<div style=\"overflow-x:auto\">{}</div>\n\
             <ol>{}</ol></body></html>\n",
            self.drawing(faults),
            faults.iter().map(item).collect::<String>()
        )
    }

    fn drawing(&self, faults: &[Injected]) -> String {
        let end_s = self.rates.last().map_or(1.0, |last| last.0.max(1.0));
        // A long run scrolls, so that its faults stay apart.
        let scale = (1_000.0 / end_s).max(8.0);
        let x = |seconds: f64| LABEL_WIDTH + seconds * scale;
        let bottom = ROW_HEIGHT * (self.rows.len() + 2) as f64 + PLOT_HEIGHT;
        let label =
            |x: f64, y: f64, text: &str| format!("<text x=\"{x:.1}\" y=\"{y}\">{text}</text>");
        let bar = |span: &Range<f64>, (y, height): (f64, f64), colour: &str, title: &str| {
            let (x, width, title) =
                (x(span.start), (span.end - span.start) * scale, escape_html(title));
            format!(
                "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"{height}\" \
                 fill=\"{colour}\"><title>{title}</title></rect>"
            )
        };
        let mut parts = vec![label(0.0, 16.0, "fault")];
        for ((_, text, during), number) in faults.iter().zip(1..) {
            let span = during.start.as_secs_f64()..during.end.as_secs_f64();
            parts.push(bar(&span, (0.0, bottom), "#e4e4e4", text));
            parts.push(label(x(span.start) + 1.0, 16.0, &number.to_string()));
        }
        for ((name, row), y) in self.rows.iter().zip((1..).map(|it| f64::from(it) * ROW_HEIGHT)) {
            parts.push(label(0.0, y + 14.0, name));
            for ((id, node), colour) in self.node_names.iter().zip(COLOURS) {
                let spans = row.owners.iter().filter(|(_, owner)| owner == id);
                parts.extend(spans.map(|(span, _)| bar(span, (y, ROW_HEIGHT - 6.0), colour, node)));
            }
        }
        let top = self.rates.iter().map(|it| it.1).fold(1.0, f64::max);
        let point = |(at, rate): &(f64, f64)| {
            format!("{:.1},{:.1} ", x(*at), bottom - rate / top * PLOT_HEIGHT)
        };
        let points: String = self.rates.iter().map(point).collect();
        parts.push(format!("<polyline points=\"{points}\" fill=\"none\" stroke=\"black\"/>"));
        parts.push(label(0.0, bottom - PLOT_HEIGHT + 5.0, &format!("{top:.0} records/s")));
        parts.push(label(0.0, bottom, "0 records/s"));
        let ticks = (0..).step_by(10).map(f64::from).take_while(|seconds| *seconds <= end_s);
        parts
            .extend(ticks.map(|seconds| label(x(seconds), bottom + 18.0, &format!("{seconds} s"))));
        let (width, height) = (x(end_s) + 50.0, bottom + ROW_HEIGHT);
        format!(
            "<svg width=\"{width:.0}\" height=\"{height}\" role=\"img\">{}</svg>",
            parts.join("\n")
        )
    }
}
