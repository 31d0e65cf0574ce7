//! Samples the run, and draws its faults, owners and throughput as a self-contained HTML page.

#![expect(clippy::cast_precision_loss, reason = "the numbers are only drawn")]

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

const LABEL_WIDTH: f64 = 150.0;
const DIGIT_WIDTH: f64 = 7.0;
const ROW_HEIGHT: f64 = 24.0;
const PLOT_HEIGHT: f64 = 140.0;
/// The colours of the nodes. People with red-green colour blindness can tell them apart.
const COLOURS: [&str; 7] =
    ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00", "#f0e442"];

/// The description of a fault, and when it was in effect.
pub type Injected = (String, Range<Duration>);

/// A partition's name, its count of acknowledged records, and the node that acknowledged the last.
pub type Sample = (String, usize, Option<u32>);

#[must_use]
pub fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[derive(Clone, Debug, Default)]
struct Row {
    acknowledged: usize,
    /// The spans in which a node has acknowledged records, in seconds.
    owners: Vec<(Range<f64>, u32)>,
}

#[derive(Clone, Debug, Default)]
pub struct Timeline {
    node_names: BTreeMap<u32, String>,
    rows: BTreeMap<String, Row>,
    /// The end of each sample, and its records per second.
    rates: Vec<(f64, f64)>,
}

impl Timeline {
    pub fn new(node_names: BTreeMap<u32, String>) -> Timeline {
        Timeline { node_names, rows: BTreeMap::new(), rates: Vec::new() }
    }

    pub fn sample(&mut self, now: Duration, samples: Vec<Sample>) {
        let before = self.rates.last().map(|last| last.0);
        let now = now.as_secs_f64();
        let mut records = 0;
        for (name, acknowledged, owner) in samples {
            let row = self.rows.entry(name).or_default();
            let added = acknowledged - std::mem::replace(&mut row.acknowledged, acknowledged);
            records += added;
            let (Some(owner), Some(before), 1..) = (owner, before, added) else { continue };
            match row.owners.last_mut() {
                Some((span, node)) if *node == owner && span.end >= before => span.end = now,
                _ => row.owners.push((before..now, owner)),
            }
        }
        self.rates.push((now, before.map_or(0.0, |before| records as f64 / (now - before))));
    }

    pub fn page(&self, title: &str, verdict: &[String], faults: &[Injected]) -> String {
        let lines: String =
            verdict.iter().map(|it| format!("<p>{}</p>", escape_html(it))).collect();
        let key =
            |(name, colour): (&String, _)| format!("<b style=\"color:{colour}\">■ {name}</b> ");
        let keys: String = self.node_names.values().zip(COLOURS).map(key).collect();
        let item = |(text, during): &Injected| {
            let start = during.start.as_secs_f64();
            let end = during.end.as_secs_f64();
            format!("<li>{start:.1} to {end:.1} s: {}</li>", escape_html(text))
        };
        format!(
            "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>{title}\
             </title>\n<style>body{{font:15px sans-serif;margin:2em}}text{{font-size:13px}}\
             </style></head>\n<body><h1>{title}</h1>{lines}\n<p>The node that has \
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
            let x = x(span.start);
            let width = (span.end - span.start) * scale;
            let title = escape_html(title);
            format!(
                "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"{height}\" \
                 fill=\"{colour}\"><title>{title}</title></rect>"
            )
        };
        let mut parts = vec![label(0.0, 16.0, "fault")];
        let mut free_x = 0.0_f64;
        for ((text, during), number) in faults.iter().zip(1..) {
            let span = during.start.as_secs_f64()..during.end.as_secs_f64();
            parts.push(bar(&span, (0.0, bottom), "#0000001b", text));
            let number = format!("{number} ");
            let at = free_x.max(x(span.start) + 1.0);
            parts.push(label(at, 16.0, &number));
            free_x = at + DIGIT_WIDTH * number.len() as f64;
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
        let ticks = (0..)
            .step_by(if end_s < 40.0 { 2 } else { 10 })
            .map(f64::from)
            .take_while(|seconds| *seconds <= end_s);
        parts
            .extend(ticks.map(|seconds| label(x(seconds), bottom + 18.0, &format!("{seconds} s"))));
        let width = x(end_s) + 50.0;
        let height = bottom + ROW_HEIGHT;
        format!(
            "<svg width=\"{width:.0}\" height=\"{height}\" role=\"img\">{}</svg>",
            parts.join("\n")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_become_markup() {
        assert_eq!(escape_html("<b>&"), "&lt;b&gt;&amp;");
    }
}
