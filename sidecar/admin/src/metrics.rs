//! Writes `/metrics` in the Prometheus text format. There are too few metrics to need a library.
//! Times are in seconds, sizes are in bytes, and counter names end in `_total`.

use std::fmt::{Display, Write as _};
use std::time::Duration;

use palisade_sidecar_metadata::api::StatusReport;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::security::Tls;
use palisade_sidecar_metadata::status::{Consumers, GroupSummary, Job, PolicyShape, Tolerance};
use palisade_sidecar_metadata::wire::consumers::QueueCounts;
use palisade_sidecar_voter::member::MetadataRole;

use crate::source::{Readiness, Ready};

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// A value that rises and falls.
    Gauge,
    /// A value that only rises while the process runs.
    Counter,
}

/// The metrics of a program that embeds a node; see
/// `NodeAgent::add_metrics`.
pub trait ProgramMetrics: Send + Sync {
    /// Writes the current values. It must not block.
    fn write(&self, text: &mut MetricsText);
}

/// A `/metrics` response under construction.
#[derive(Debug, Default)]
pub struct MetricsText(String);

impl MetricsText {
    /// Writes a gauge. `name` omits the prefix `palisade_`.
    pub fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.head(MetricKind::Gauge, name, help);
        self.line(format_args!("palisade_{name} {value}"));
    }

    /// Writes a counter.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        debug_assert!(name.ends_with("_total"), "{name} is a counter");
        self.head(MetricKind::Counter, name, help);
        self.line(format_args!("palisade_{name} {value}"));
    }

    /// Writes the offset of this machine's wall clock from the cluster's time, if it is known.
    #[doc(hidden)]
    pub fn clock_offset(&mut self, ahead_ms: Option<i64>) {
        if let Some(ahead_ms) = ahead_ms {
            let help = "How far this machine's clock is ahead of the cluster's time";
            let sign = if ahead_ms < 0 { "-" } else { "" };
            let offset = format_args!("{sign}{}", seconds(ahead_ms.unsigned_abs()));
            self.gauge("clock_offset_seconds", help, offset);
        }
    }

    /// Writes how many connections each port has closed and refused.
    #[doc(hidden)]
    pub fn ports(&mut self, ports: &Ports) {
        let labelled = |(port, count): (&str, u64)| ([port.to_owned()], count);
        let evicted = ports.evicted().into_iter().map(labelled);
        let help = "Idle connections closed at the connection limit, or after ten minutes";
        self.counters("connections_given_way_total", help, ["port"], evicted);
        let refused = ports.refused().into_iter().map(labelled);
        let help = "Connections refused at the connection limit";
        self.counters("connections_refused_total", help, ["port"], refused);
    }

    /// Writes one gauge sample for each value of a label.
    pub fn gauges<V: Display>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (String, V)>,
    ) {
        self.head(MetricKind::Gauge, name, help);
        for (of, value) in values {
            self.line(format_args!("palisade_{name}{{{label}=\"{}\"}} {value}", escaped(&of)));
        }
    }

    /// Writes one counter sample for each combination of the labels' values.
    pub fn counters<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        labels: [&str; N],
        samples: impl IntoIterator<Item = ([String; N], u64)>,
    ) {
        self.head(MetricKind::Counter, name, help);
        self.samples(name, labels, samples);
    }

    /// Like [`counters`](Self::counters), for a gauge.
    pub(crate) fn labelled_gauges<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        labels: [&str; N],
        samples: impl IntoIterator<Item = ([String; N], u64)>,
    ) {
        self.head(MetricKind::Gauge, name, help);
        self.samples(name, labels, samples);
    }

    fn samples<const N: usize>(
        &mut self,
        name: &str,
        labels: [&str; N],
        samples: impl IntoIterator<Item = ([String; N], u64)>,
    ) {
        for (values, count) in samples {
            let pair = |(label, value): (&&str, String)| format!("{label}=\"{}\"", escaped(&value));
            let pairs: Vec<_> = labels.iter().zip(values).map(pair).collect();
            self.line(format_args!("palisade_{name}{{{}}} {count}", pairs.join(",")));
        }
    }

    /// Writes one histogram of times for each value of a label. A sample has that value, the count
    /// of each bucket alone, and the sum. Its last bucket follows the last of the `bounds`.
    pub fn histograms(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        bounds: &[Duration],
        samples: impl IntoIterator<Item = (String, Vec<u64>, Duration)>,
    ) {
        self.line(format_args!("# HELP palisade_{name} {help}\n# TYPE palisade_{name} histogram"));
        for (value, counts, sum) in samples {
            let pair = format!("{label}=\"{}\"", escaped(&value));
            let mut total = 0;
            let bounds = bounds.iter().map(|bound| bound.as_secs_f64().to_string());
            for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(counts) {
                total += count;
                self.line(format_args!("palisade_{name}_bucket{{{pair},le=\"{bound}\"}} {total}"));
            }
            self.line(format_args!("palisade_{name}_sum{{{pair}}} {}", sum.as_secs_f64()));
            self.line(format_args!("palisade_{name}_count{{{pair}}} {total}"));
        }
    }

    /// Adds the metrics of queues and consumer groups.
    #[doc(hidden)]
    pub fn consumers(&mut self, consumers: &Consumers) {
        let mut gauges = |name, help, value: fn(&QueueCounts) -> String| {
            let values = consumers.queues.iter().map(|it| (it.name.clone(), value(&it.counts)));
            self.gauges(name, help, "queue", values);
        };
        gauges("queue_ready", "Records that wait for a consumer", |it| it.ready.to_string());
        gauges("queue_in_flight", "Records that a consumer has locked", |it| {
            it.in_flight.to_string()
        });
        gauges("queue_delayed", "Records that wait for a delay or a backoff", |it| {
            it.delayed.to_string()
        });
        gauges("queue_dead", "Dead records that were not redriven", |it| it.dead.to_string());
        let help = "The age of the oldest record that is neither acknowledged nor dead";
        gauges("queue_oldest_age_seconds", help, |it| seconds(it.oldest_age_ms.unwrap_or(0)));
        self.head(MetricKind::Gauge, "group_lag", "Records after a consumer group's positions");
        for GroupSummary { stream, group, lag, .. } in &consumers.groups {
            let stream = escaped(stream);
            let group = escaped(group);
            self.line(format_args!(
                "palisade_group_lag{{stream=\"{stream}\",group=\"{group}\"}} {lag}"
            ));
        }
    }

    /// Returns the finished text.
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

fn escaped(label: &str) -> String {
    label.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// Writes the metrics that derive from the status, which every process has.
pub(crate) fn of_status(status: &StatusReport, readiness: &Readiness, text: &mut MetricsText) {
    let majority = &status.majority;
    let version = env!("CARGO_PKG_VERSION").to_owned();
    text.gauges("build_info", "The version that runs, as a label", "version", [(version, 1)]);
    text.gauge(
        "majority_held",
        "1 if a metadata change could be committed",
        u8::from(majority.held),
    );
    text.gauge("voters_live", "Voters that this process sees as live", majority.live);
    text.gauge("voters_needed", "Voters a majority needs", majority.needed);
    text.gauge(
        "majority_margin",
        "Further voter failures that the majority survives",
        majority.margin,
    );
    text.gauge("metadata_age_seconds", "Age of this process's metadata", seconds(status.age_ms));
    if let Some(age) = majority.last_admitted_age_ms {
        text.gauge(
            "last_admitted_age_seconds",
            "Time since the last committed change",
            seconds(age),
        );
    }
    let live = status.voters.iter().map(|voter| (voter.name.clone(), u8::from(voter.live)));
    text.gauges("voter_live", "1 if the voter answered recently", "voter", live);
    let by_policy = |count: fn(&PolicyShape) -> u64| {
        status.policies.iter().map(move |shape| {
            let policy = serde_json::json!(shape.policy);
            (policy.as_str().unwrap_or_default().to_owned(), count(shape))
        })
    };
    let help = "Partitions without a serving owner, by stream policy";
    text.gauges("partitions_without_owner", help, "policy", by_policy(|it| it.without_owner));
    let help = "Partitions with an owner and too few live replicas to acknowledge";
    text.gauges("partitions_without_quorum", help, "policy", by_policy(|it| it.without_quorum));
    let help = "Offline replicas; the status lists them";
    text.gauge("copies_failed", help, status.failed_copies.count);
    let load = &status.load;
    let used = [
        ("data", load.data.as_ref().map_or(0, |data| data.used_percent)),
        ("metadata", load.metadata.used_percent),
    ];
    let used = used.map(|(job, percent)| (job.to_owned(), f64::from(percent) / 100.0));
    let help = "Utilisation of each role's scarcest resource, from 0 to 1";
    text.gauges("work_used_ratio", help, "work", used);
    let strain = [("data", Job::Data), ("metadata", Job::Metadata)];
    let strain =
        strain.map(|(name, job)| (name.to_owned(), u8::from(load.under_strain == Some(job))));
    text.gauges(
        "work_under_strain",
        "1 for the busiest role if it is near its capacity",
        "work",
        strain,
    );
    let ready =
        [("data", &readiness.data), ("admin", &readiness.admin), ("voter", &readiness.voter)];
    let ready = ready.into_iter().filter(|(_, ready)| **ready != Ready::NotHere);
    let ready = ready.map(|(job, ready)| (job.to_owned(), u8::from(*ready == Ready::Yes)));
    text.gauges("ready", "1 if /ready/WORK answers 200", "work", ready);
}

/// Writes the metrics of a process that has a certificate.
pub(crate) fn of_certificate(tls: &Tls, text: &mut MetricsText) {
    if let Some(left) = tls.valid_for() {
        let help = "Time until the certificate or its authority expires";
        text.gauge("certificate_valid_seconds", help, left.as_secs());
        let help = "1 if the certificate or its authority should have been renewed by now";
        text.gauge("certificate_renewal_overdue", help, u8::from(tls.is_renewal_overdue()));
    }
    let help = "1 if the TLS files can be loaded, as a restart requires";
    text.gauge("certificate_files_usable", help, u8::from(tls.reload_error().is_none()));
}

/// Writes a voter's metrics about the nodes and their replicas.
pub(crate) fn of_health(role: &MetadataRole, text: &mut MetricsText) {
    text.ports(role.ports());
    let health = role.health();
    let view = health.view();
    let gone = view.nodes().map(|node| (node.name.clone(), u8::from(health.is_missing(node))));
    text.gauges("node_gone", "1 if the node is gone and the cluster needs it", "node", gone);
    let stalled =
        view.nodes().map(|node| (node.name.clone(), u8::from(health.is_stalled(node.id))));
    text.gauges("node_disk_stalled", "1 if the node reports a stalled disk", "node", stalled);
    let unreachable =
        view.nodes().map(|node| (node.name.clone(), u8::from(health.is_unreachable(node.id))));
    text.gauges(
        "node_unreachable",
        "1 if the node runs, but probes of it fail",
        "node",
        unreachable,
    );
    let help =
        "Partitions with a replica that is unreachable, failed, stalled or persistently behind";
    text.gauge("partitions_under_replicated", help, health.under_replicated());
    let replicated = health.tolerances(view.streams().filter(|stream| stream.replicas > 1));
    let at_risk = |kind: &str, survives: fn(&Tolerance) -> usize| {
        (kind.to_owned(), replicated.iter().filter(|it| survives(it) == 0).count())
    };
    let at_risk = [
        at_risk("node", |it| it.nodes),
        at_risk("host", |it| it.hosts),
        at_risk("rack", |it| it.racks),
    ];
    let help = "Replicated streams that one more failure of this kind can stop";
    text.gauges("streams_at_risk", help, "failure", at_risk);
    // On a voter that is still replaying its log, this value would rise as if losses were being
    // accepted now.
    if role.quorum_status().majority.held {
        let losses = view.partitions().map(|(_, _, it)| u64::from(it.descriptor.loss_generation));
        let help = "How often a loss of records was accepted, summed over all partitions";
        text.gauge("partition_losses", help, losses.sum::<u64>());
    }
    text.clock_offset(role.clock_ahead_ms());
}

/// Formats milliseconds as seconds.
#[must_use]
pub fn seconds(millis: u64) -> String {
    format!("{}.{:03}", millis / 1000, millis % 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped_and_every_metric_has_help_and_type() {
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
