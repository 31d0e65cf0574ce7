//! [`Health`]: the results of the health monitor, as the rest of the node reads them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::Duration;

use palisade_engine::io::clock::Clock;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::status::Finding;
use palisade_sidecar_metadata::wire::session::health::HealthReport;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use super::client_ports::ClientPorts;
use super::cluster_clock::{BootedAt, ClusterClock};
use super::disk_watch::DiskWatch;
use super::held_back::HeldBack;
use super::reachability::Reachability;
use crate::admin::ProgramMetrics;
use crate::agent::sync::lock;

/// The most findings of the embedding program in one report.
const PROGRAM_FINDINGS_MAX: usize = 16;

/// The health of one node. The health monitor measures it, and the program may add findings.
#[derive(Debug, Default)]
pub(crate) struct Health {
    clock: Arc<ClusterClock>,
    disk: DiskWatch,
    reachability: Reachability,
    client_ports: ClientPorts,
    ports: Ports,
    /// Whether the run before this one has ended without a graceful stop.
    follows_crash: AtomicBool,
    held_back: Mutex<HeldBack>,
    /// The losses that no operator has accepted yet.
    lost_records: Mutex<Option<Finding>>,
    /// Files with records that a replica dropped after an accepted loss.
    kept_files: AtomicUsize,
    /// Properties of the data directory's file system that put records at risk.
    storage_findings: OnceLock<Vec<Finding>>,
    /// The findings of the program that embeds the node, by subject.
    program_findings: Mutex<BTreeMap<String, Finding>>,
    program_metrics: Mutex<Vec<Weak<dyn ProgramMetrics>>>,
    report: watch::Sender<Arc<HealthReport>>,
    /// Asks for a report before the next one is due.
    report_now: Notify,
    time_learnt: Notify,
    /// The deadline until which grants wait for the cluster's time. The first waiting grant sets
    /// it.
    grants_wait_until: OnceLock<Instant>,
}

impl Health {
    /// The clock for the engine.
    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.clock.clone()
    }

    pub(crate) fn is_clock_confirmed(&self) -> bool {
        self.clock.is_confirmed()
    }

    /// How far the machine's clock is ahead of the cluster's time, if that is known.
    pub(crate) fn clock_ahead_ms(&self) -> Option<i64> {
        self.clock.machine_ahead_ms()
    }

    /// How many files hold records that were dropped after an accepted loss.
    pub(crate) fn kept_files(&self) -> usize {
        self.kept_files.load(Ordering::Relaxed)
    }

    pub(crate) fn held_back(&self) -> MutexGuard<'_, HeldBack> {
        lock(&self.held_back)
    }

    pub(crate) fn reachability(&self) -> &Reachability {
        &self.reachability
    }

    pub(crate) fn client_ports(&self) -> &ClientPorts {
        &self.client_ports
    }

    /// The connection limits of the node's ports, and of the program's.
    pub(crate) fn ports(&self) -> &Ports {
        &self.ports
    }

    pub(super) fn follows_crash(&self) -> bool {
        self.follows_crash.load(Ordering::Relaxed)
    }

    pub(crate) fn set_follows_crash(&self, follows_crash: bool) {
        self.follows_crash.store(follows_crash, Ordering::Relaxed);
    }

    pub(super) fn set_lost_records(&self, finding: Option<Finding>) {
        *lock(&self.lost_records) = finding;
    }

    /// Sends the next report at once.
    pub(crate) fn request_report(&self) {
        self.report_now.notify_one();
    }

    /// The latest report.
    pub(crate) fn report(&self) -> Arc<HealthReport> {
        Arc::clone(&self.report.borrow())
    }

    /// Waits until the cluster's time is known. A new owner writes a timestamped marker at once,
    /// and append times never decrease within a log. The clocks may never agree, so all calls
    /// together wait for at most `timeout`.
    pub(crate) async fn until_time_is_known(&self, timeout: Duration) {
        let learnt = self.time_learnt.notified();
        if self.is_clock_confirmed() {
            return;
        }
        let until = *self.grants_wait_until.get_or_init(|| Instant::now() + timeout);
        self.request_report();
        if timeout_at(until, learnt).await.is_err() {
            tracing::debug!("applying grants although the cluster's time is unknown");
        }
    }

    pub(crate) fn add_program_metrics(&self, metrics: Weak<dyn ProgramMetrics>) {
        let mut all = lock(&self.program_metrics);
        all.retain(|it| it.strong_count() > 0);
        all.push(metrics);
    }

    pub(crate) fn program_metrics(&self) -> Vec<Arc<dyn ProgramMetrics>> {
        lock(&self.program_metrics).iter().filter_map(Weak::upgrade).collect()
    }

    /// Replaces the program's finding about `subject`, or withdraws it for `None`.
    pub(crate) fn set_program_finding(&self, subject: &str, finding: Option<Finding>) {
        let mut findings = lock(&self.program_findings);
        match finding {
            Some(finding) => findings.insert(subject.to_owned(), finding),
            None => findings.remove(subject),
        };
    }

    /// Publishes a new report, together with the findings that were set here.
    pub(super) fn publish(&self, mut report: HealthReport) {
        report.findings.extend(lock(&self.lost_records).clone());
        let added = lock(&self.program_findings);
        report.findings.extend(added.values().take(PROGRAM_FINDINGS_MAX).cloned());
        self.report.send_replace(Arc::new(report));
    }

    pub(super) fn watch_reports(&self) -> watch::Receiver<Arc<HealthReport>> {
        self.report.subscribe()
    }

    /// Resolves when a report is needed before the next one is due.
    pub(super) async fn report_requested(&self) {
        self.report_now.notified().await;
    }

    pub(super) fn cluster_clock(&self) -> &ClusterClock {
        &self.clock
    }

    pub(super) fn disk(&self) -> &DiskWatch {
        &self.disk
    }

    pub(super) fn set_kept_files(&self, files: usize) {
        self.kept_files.store(files, Ordering::Relaxed);
    }

    pub(super) fn storage_findings(&self) -> &[Finding] {
        self.storage_findings.get().map_or(&[], Vec::as_slice)
    }

    pub(super) fn set_storage_findings(&self, findings: Vec<Finding>) {
        let is_first = self.storage_findings.set(findings).is_ok();
        assert!(is_first, "the file system is examined once");
    }

    /// Resolves at the next call of [`learn_time`](Self::learn_time).
    pub(super) async fn time_learnt(&self) {
        self.time_learnt.notified().await;
    }

    /// Records the cluster's time as a voter reported it.
    pub(super) fn learn_time(&self, voter: &str, reported: BootedAt, now: Duration) {
        self.clock.learn(voter, reported, BootedAt::by_machine(), now);
        self.time_learnt.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn finding_of_the_program_is_reported_until_it_is_withdrawn() {
        let health = Health::default();
        for finding in [Some(Finding::new("code", "what".to_owned(), "advice")), None] {
            health.set_program_finding("subject", finding.clone());

            health.publish(HealthReport::default());

            assert_eq!(health.report().findings, Vec::from_iter(finding));
        }
    }

    #[tokio::test]
    async fn grant_requests_a_report_and_waits_for_the_cluster_time() {
        let health = Health::default();
        let mut waiting = std::pin::pin!(health.until_time_is_known(Duration::from_secs(3600)));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(health.report_requested().now_or_never().is_some());

        health.learn_time("v1", BootedAt::by_machine(), Duration::ZERO);

        assert!(waiting.now_or_never().is_some());
    }
}
