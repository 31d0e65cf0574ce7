//! The one list of findings behind `doctor`, the status and the gauge `palisade_findings`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use palisade_sidecar_metadata::status::{Finding, Majority, Severity};
use palisade_sidecar_voter::member::{MetadataRole, ReplicaCopy};
use serde::{Deserialize, Serialize};

use super::catalog::{check_paused_retention, check_restores};
use super::metrics::MetricsText;
use super::server::Source;

pub(super) const VERDICT_PATH: &str = "/v1/verdict";

/// A finding with its severity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RatedFinding {
    /// The finding.
    #[serde(flatten)]
    pub finding: Finding,
    /// Its severity.
    pub severity: Severity,
}

/// What is wrong with the cluster, and which replicas are being copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Verdict {
    /// The findings of `palisade doctor`, the worst first.
    pub findings: Vec<RatedFinding>,
    /// The replicas that a rebuild or a move is copying.
    pub copies: Vec<ReplicaCopy>,
}

impl Verdict {
    /// Returns the verdict of this process's voter, or else the findings of its node.
    pub(super) fn local(source: &Source, majority: &Majority) -> Verdict {
        match source.role().filter(|role| role.view().cluster.is_some()) {
            Some(role) => {
                Verdict { findings: rated(examine(role)), copies: role.health().copies() }
            }
            None => {
                Verdict::of(source.own_findings().into_iter().chain(Finding::of_majority(majority)))
            }
        }
    }

    /// Returns the verdict of a node that no voter has answered. It must not look healthy.
    pub(super) fn without_voters(source: &Source, majority: &Majority) -> Verdict {
        let what = "no voter has answered in time, so the state of the other nodes is unknown";
        let unknown = Finding::new("cluster_unknown", what.to_owned(), "ask a voter");
        let own = Verdict::local(source, majority).findings.into_iter().map(|it| it.finding);
        Verdict::of(own.chain([unknown]))
    }

    fn of(findings: impl Iterator<Item = Finding>) -> Verdict {
        Verdict { findings: rated(findings.collect()), copies: Vec::new() }
    }

    pub(super) fn write_metrics(&self, text: &mut MetricsText) {
        let mut counts = BTreeMap::new();
        for RatedFinding { finding, severity } in &self.findings {
            *counts.entry([finding.code.clone(), severity.to_string()]).or_default() += 1;
        }
        let help = "The findings of `palisade doctor`; a node counts only its own";
        text.labelled_gauges("findings", help, ["code", "severity"], counts);
    }
}

/// Returns the findings of `palisade doctor`, the worst first.
pub(super) fn examine(role: &MetadataRole) -> Vec<Finding> {
    let mut findings = role.examine();
    findings.extend(check_restores(&role.view()));
    findings.extend(check_paused_retention(&role.view()));
    findings.sort_by_key(|finding| Reverse(finding.severity()));
    findings
}

fn rated(mut findings: Vec<Finding>) -> Vec<RatedFinding> {
    findings.sort_by_key(|finding| Reverse(finding.severity()));
    findings
        .into_iter()
        .map(|finding| RatedFinding { severity: finding.severity(), finding })
        .collect()
}
