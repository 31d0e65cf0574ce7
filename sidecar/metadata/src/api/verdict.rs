//! The one list of findings behind `doctor`, the status and the gauge `palisade_findings`.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::status::{Finding, ReplicaCopy, Severity};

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
    #[doc(hidden)]
    pub fn new(findings: impl IntoIterator<Item = Finding>, copies: Vec<ReplicaCopy>) -> Verdict {
        let rate = |finding: Finding| RatedFinding { severity: finding.severity(), finding };
        let mut findings: Vec<_> = findings.into_iter().map(rate).collect();
        findings.sort_by_key(|rated| Reverse(rated.severity));
        Verdict { findings, copies }
    }
}
