//! The result of a run. Scripts rely on its JSON keys.

use std::collections::BTreeMap;

use palisade_process::quantities::counted;
use palisade_workload::clients::Checked;
use serde::Serialize;

use super::faults::Fault;

const VIOLATIONS_LISTED_MAX: usize = 20;

#[derive(Debug, Default, Serialize)]
pub(super) struct Verdict {
    pub(super) passed: bool,
    pub(super) seed: u64,
    pub(super) runtime_s: u64,
    /// The records of the streams and of the queue.
    acknowledged: usize,
    lost: usize,
    duplicated: usize,
    reordered: usize,
    pub(super) faults: usize,
    pub(super) faults_by_kind: BTreeMap<Fault, usize>,
    /// The faults that could not be injected, with the reason.
    pub(super) skipped: Vec<String>,
    queue: QueueCoverage,
    transactions: TransactionCounts,
    /// The backups that have finished.
    backups: usize,
    /// The first violations. They include a cluster that does not recover.
    pub(super) violations: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
struct QueueCoverage {
    sent: usize,
    redelivered_after_failover: usize,
    dead_lettered: usize,
}

#[derive(Debug, Default, Serialize)]
struct TransactionCounts {
    committed: usize,
    aborted_reads: usize,
    torn: usize,
}

impl Verdict {
    pub(super) fn new(seed: u64) -> Verdict {
        Verdict { seed, ..Verdict::default() }
    }

    pub(super) fn add(&mut self, checked: Checked) {
        let [sent, redelivered_after_failover, dead_lettered] = checked.queue_coverage;
        self.queue = QueueCoverage { sent, redelivered_after_failover, dead_lettered };
        (self.acknowledged, self.lost) = (checked.acknowledged, checked.lost);
        (self.duplicated, self.reordered) = (checked.duplicated, checked.reordered);
        self.transactions = TransactionCounts {
            committed: checked.transactions,
            aborted_reads: checked.aborted_reads,
            torn: checked.torn,
        };
        self.violations.extend(checked.violations);
    }

    pub(super) fn add_backups(&mut self, finished: usize, checked: anyhow::Result<()>) {
        self.backups = finished;
        self.violations.extend(checked.err().map(|error| format!("{error:#}")));
    }

    pub(super) fn conclude(&mut self) {
        self.passed = self.violations.is_empty();
        let unlisted = self.violations.len().saturating_sub(VIOLATIONS_LISTED_MAX);
        self.violations.truncate(VIOLATIONS_LISTED_MAX);
        self.violations.extend((unlisted > 0).then(|| format!("and {unlisted} more")));
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let Verdict { seed, runtime_s, acknowledged, lost, duplicated, reordered, .. } = self;
        let word = if self.passed { "PASSED" } else { "FAILED" };
        let faults = counted(self.faults, "fault");
        let summary = format!(
            "{word}: {acknowledged} acknowledged, {lost} lost, {duplicated} duplicated, \
             {reordered} reordered; {faults} in {runtime_s} s, seed {seed}"
        );
        let skipped = self.skipped.iter().map(|reason| format!("skipped {reason}"));
        skipped.chain(self.violations.iter().cloned()).chain([summary]).collect()
    }
}
