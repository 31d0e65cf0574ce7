//! `/metrics` in the text format of Prometheus, written by hand: there are few. Times are in seconds, sizes in bytes,
//! counters end in `_total`.

use std::fmt::{Display, Write as _};

use super::messages::StatusReport;
use super::source::{Readiness, Ready};
use crate::role::{Job, MetadataRole, PolicyShape};

/// What a figure is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// Rises and falls.
    Gauge,
    /// Only rises while the process runs.
    Counter,
}

/// The text being written.
#[derive(Debug, Default)]
pub struct MetricsText(String);

impl MetricsText {
    /// One figure that rises and falls. `name` is without its prefix `palisade_`.
    pub fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.head(MetricKind::Gauge, name, help);
        self.line(format_args!("palisade_{name} {value}"));
    }

    /// One figure that only rises.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        debug_assert!(name.ends_with("_total"), "{name} is a counter");
        self.head(MetricKind::Counter, name, help);
        self.line(format_args!("palisade_{name} {value}"));
    }

    /// A counter under a name that it had before. It has no type, because under OpenMetrics that
    /// name would put it into the family of a gauge.
    pub(crate) fn former_counter(&mut self, name: &str, successor: &str, value: u64) {
        self.line(format_args!("# HELP palisade_{name} The same as palisade_{successor}"));
        self.line(format_args!("palisade_{name} {value}"));
    }

    /// How far this process's wall clock is from the cluster's time, if that is known.
    pub(crate) fn clock_offset(&mut self, ahead_ms: Option<i64>) {
        if let Some(ahead_ms) = ahead_ms {
            let help = "How far this machine's clock is ahead of the cluster's time";
            let sign = if ahead_ms < 0 { "-" } else { "" };
            let offset = format_args!("{sign}{}", seconds(ahead_ms.unsigned_abs()));
            self.gauge("clock_offset_seconds", help, offset);
        }
    }

    /// One gauge for each value of a label.
    pub fn gauges<V: Display>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (String, V)>,
    ) {
        self.head(MetricKind::Gauge, name, help);
        for (of, value) in values {
            let of = of.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            self.line(format_args!("palisade_{name}{{{label}=\"{of}\"}} {value}"));
        }
    }

    /// The text.
    #[must_use]
    pub fn into_text(self) -> String {
        self.0
    }

    fn head(&mut self, kind: MetricKind, name: &str, help: &str) {
        let kind = match kind {
            MetricKind::Gauge => "gauge",
            MetricKind::Counter => "counter",
        };
        self.line(format_args!("# HELP palisade_{name} {help}\n# TYPE palisade_{name} {kind}"));
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        // Writing to a string does not fail.
        let _ = writeln!(self.0, "{line}");
    }
}

/// The figures of the status, the same on every process.
pub(super) fn of_status(status: &StatusReport, readiness: &Readiness, text: &mut MetricsText) {
    let majority = &status.majority;
    let version = env!("CARGO_PKG_VERSION").to_owned();
    text.gauges("build_info", "The version that runs, as a label", "version", [(version, 1)]);
    text.gauge("majority_held", "1: a change would be admitted", u8::from(majority.held));
    text.gauge("voters_live", "Voters seen live from here", majority.live);
    text.gauge("voters_needed", "Voters a majority needs", majority.needed);
    text.gauge("majority_margin", "Failures the metadata role survives", majority.margin);
    text.gauge("metadata_age_seconds", "Age of the metadata shown here", seconds(status.age_ms));
    if let Some(age) = majority.last_admitted_age_ms {
        text.gauge("last_admitted_age_seconds", "Since a change was admitted", seconds(age));
    }
    let live = status.voters.iter().map(|voter| (voter.name.clone(), u8::from(voter.live)));
    text.gauges("voter_live", "1: the voter answered lately", "voter", live);
    let by_policy = |count: fn(&PolicyShape) -> u64| {
        status.policies.iter().map(move |shape| {
            let policy = serde_json::json!(shape.policy);
            (policy.as_str().unwrap_or_default().to_owned(), count(shape))
        })
    };
    let help = "Partitions that nobody serves, by the policy of their stream";
    text.gauges("partitions_without_owner", help, "policy", by_policy(|it| it.without_owner));
    let help = "Partitions with an owner and too few live replicas to acknowledge";
    text.gauges("partitions_without_quorum", help, "policy", by_policy(|it| it.without_quorum));
    let help = "Copies that take no part in their partition; the status names them";
    text.gauge("copies_failed", help, status.failed_copies.count);
    let load = &status.load;
    let used = [
        ("data", load.data.as_ref().map_or(0, |data| data.used_percent)),
        ("metadata", load.metadata.used_percent),
    ];
    let used = used.map(|(job, percent)| (job.to_owned(), f64::from(percent) / 100.0));
    let help = "How much a job uses of what it has least of, from 0 to 1";
    text.gauges("work_used_ratio", help, "work", used);
    let strain = [("data", Job::Data), ("metadata", Job::Metadata)];
    let strain =
        strain.map(|(name, job)| (name.to_owned(), u8::from(load.under_strain == Some(job))));
    text.gauges("work_under_strain", "1: the job with the least room has little", "work", strain);
    let ready =
        [("data", &readiness.data), ("admin", &readiness.admin), ("voter", &readiness.voter)];
    let ready = ready.into_iter().filter(|(_, ready)| **ready != Ready::NotHere);
    let ready = ready.map(|(job, ready)| (job.to_owned(), u8::from(*ready == Ready::Yes)));
    text.gauges("ready", "1: /ready/WORK answers 200", "work", ready);
}

/// What a voter knows of the nodes and their replicas.
pub(super) fn of_health(role: &MetadataRole, text: &mut MetricsText) {
    let health = role.health();
    let view = health.view();
    let gone = view.nodes().map(|node| (node.name.clone(), u8::from(health.is_missed(node))));
    text.gauges("node_gone", "1: the node is gone, and the cluster counts on it", "node", gone);
    let stalled =
        view.nodes().map(|node| (node.name.clone(), u8::from(health.is_stalled(node.id))));
    text.gauges("node_disk_stalled", "1: the node reports a disk that hangs", "node", stalled);
    let help = "Partitions with a replica that is away, failed, stalled or lastingly behind";
    text.gauge("partitions_under_replicated", help, health.under_replicated());
    // A voter that is still applying its log would count up as if losses were accepted now.
    if role.quorum_status().majority.held {
        let losses = view.partitions().map(|(_, _, it)| u64::from(it.descriptor.loss_generation));
        let help = "How often a loss of records was accepted, summed over all partitions";
        text.gauge("partition_losses", help, losses.sum::<u64>());
    }
    text.clock_offset(role.clock_ahead_ms());
}

/// Milliseconds in seconds.
#[must_use]
pub fn seconds(millis: u64) -> String {
    format!("{}.{:03}", millis / 1000, millis % 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped_and_every_figure_has_its_head() {
        let mut text = MetricsText::default();

        text.gauges("voter_live", "Live", "voter", [("a\"b\\c\n".to_owned(), 1)]);
        text.counter("pushes_total", "Pushes", 7);

        assert_eq!(
            text.into_text(),
            "# HELP palisade_voter_live Live\n# TYPE palisade_voter_live gauge\n\
             palisade_voter_live{voter=\"a\\\"b\\\\c\\n\"} 1\n\
             # HELP palisade_pushes_total Pushes\n# TYPE palisade_pushes_total counter\n\
             palisade_pushes_total 7\n"
        );
    }
}
