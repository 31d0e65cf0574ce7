//! Collects the findings of a [`Verdict`].

use std::cmp::Reverse;
use std::collections::BTreeMap;

use palisade_sidecar_metadata::api::{RatedFinding, Verdict};
use palisade_sidecar_metadata::state::{Labelled, PausedRetention, View};
use palisade_sidecar_metadata::status::{Finding, Majority};
use palisade_sidecar_voter::member::MetadataRole;

use crate::metrics::MetricsText;
use crate::server::Source;

pub(crate) const VERDICT_PATH: &str = "/v1/verdict";

/// Returns the verdict of this process's voter, or else the findings of its node.
pub(crate) fn local(source: &Source, majority: &Majority) -> Verdict {
    match source.role().filter(|role| role.view().cluster.is_some()) {
        Some(role) => Verdict::new(examine(role), role.health().copies()),
        None => {
            let findings = source.own_findings().into_iter().chain(Finding::of_majority(majority));
            Verdict::new(findings, Vec::new())
        }
    }
}

/// Returns the verdict of a node that no voter has answered. It must not look healthy.
pub(crate) fn without_voters(source: &Source, majority: &Majority) -> Verdict {
    let what = "no voter has answered in time, so the state of the other nodes is unknown";
    let unknown = Finding::new("cluster_unknown", what.to_owned(), "ask a voter");
    let own = local(source, majority).findings.into_iter().map(|it| it.finding);
    Verdict::new(own.chain([unknown]), Vec::new())
}

pub(crate) fn write_metrics(verdict: &Verdict, text: &mut MetricsText) {
    let mut counts = BTreeMap::new();
    for RatedFinding { finding, severity, .. } in &verdict.findings {
        *counts.entry([finding.code.clone(), severity.to_string()]).or_default() += 1;
    }
    let help = "The findings of `palisade doctor`; a node counts only its own";
    text.labelled_gauges("findings", help, ["code", "severity"], counts);
}

/// Returns the findings of `palisade doctor`, the worst first.
pub(crate) fn examine(role: &MetadataRole) -> Vec<Finding> {
    let mut findings = role.examine();
    findings.extend(check_restores(&role.view()));
    findings.extend(check_paused_retention(&role.view()));
    findings.sort_by_key(|finding| Reverse(finding.severity()));
    findings
}

fn check_restores(view: &View) -> Option<Finding> {
    let mut unfinished = view.streams().filter(|it| view.is_restoring(it.uuid));
    let first = unfinished.next()?;
    if let Some(node) = view.unclaimed().holder_of_namesake(view, first) {
        let what = format!(
            "{} is closed, because node {} has another stream of that name, which the recovered \
             metadata does not know",
            first.name, node.name
        );
        let advice = "if the stream was deleted and created again before the recovery, delete it \
                      now, and then run `palisade stream adopt NAME`";
        return Some(Finding::new("stream_superseded", what, advice));
    }
    let first = &first.name;
    let count = unfinished.count() + 1;
    let what = format!("the restore of {first} has not ended; such streams: {count}");
    let advice = "they refuse clients; if `palisade restore` has stopped, run it again or delete \
                  them";
    Some(Finding::new("restore_unfinished", what, advice))
}

fn check_paused_retention(view: &View) -> Option<Finding> {
    let mut paused = view.streams().filter(|it| {
        let in_force = [it.settings.retention_bytes, it.settings.retention_ms];
        let labels = view.labels(Labelled::Stream(it.uuid));
        labels.is_some_and(|labels| PausedRetention::of(labels, in_force).is_some())
    });
    let first = &paused.next()?.name;
    let count = paused.count() + 1;
    let what = format!(
        "{first} deletes no records, because its retention limits were restored and may be \
         outdated; such streams: {count}"
    );
    let advice = "`palisade recover retention` lists the limits; apply them before the disks fill";
    Some(Finding::new("retention_paused", what, advice))
}
