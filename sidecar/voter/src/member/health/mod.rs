//! The health of nodes and replicas, and the cluster's time, as one voter knows them.
//!
//! Every node reports to every voter, so a voter needs neither a leader nor a majority for this.
//! Reports are never persisted. They can start an election, but never affect its safety.

mod board;
mod cluster_health;
mod cluster_time;
mod deletions;
mod fault_times;
mod findings;
mod outages;
mod placement_findings;
mod queue_findings;
#[cfg(test)]
mod tests;
mod tolerance;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::id::NodeId;
use tokio::time::Instant;

pub(crate) use self::board::HealthBoard;
use self::board::Received;
pub use self::cluster_health::ClusterHealth;
pub(crate) use self::fault_times::{Fault, FaultTimes, offline_replicas};
pub(crate) use self::outages::Outage;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::state::{Duty, View};
use palisade_sidecar_metadata::status::Finding;
use palisade_sidecar_metadata::wire::hello::Hello;
use palisade_sidecar_metadata::wire::session::health::{HealthAnswer, HealthReport};

use super::context::VoterContext;
use super::metadata_role::MetadataRole;
use crate::member::diagnostics::host_info::wall_clock_ms;

/// A report stays current for one lease duration, but at least this long.
const FRESH_FOR_MIN: Duration = Duration::from_secs(2);

impl MetadataRole {
    /// Stores the report of the node that sent `hello`, and returns the answer to it.
    pub(crate) fn record_health_report(
        &self,
        hello: &Hello,
        wall_ms: u64,
        report: Arc<HealthReport>,
    ) -> HealthAnswer {
        let voter = &self.voter;
        let view = self.view();
        voter.health_reports.expect_reports(&view);
        voter.health_reports.sample_outages(&view);
        let mut deleted = Vec::new();
        if let Some(node) = hello.node.and_then(|node| view.node(node)) {
            let incarnation = hello.incarnation;
            let at = Instant::now();
            let received = Received { report, incarnation, wall_ms, at, is_closed: false };
            voter.health_reports.post(node, received.clone(), voter.report_fresh_for());
            deleted = voter.health_reports.deletions.answer(node.id, &received.report);
            self.sample_faults(&view, &received.report);
        }
        let time_ms = voter.cluster_time_ms(Some((hello.name.as_str(), wall_ms)));
        HealthAnswer { time_ms, deleted }
    }

    /// Counts the time of the present faults. In a healthy cluster, this examines only `report`.
    fn sample_faults(&self, view: &View, report: &HealthReport) {
        let board = &self.voter.health_reports;
        let unresponsive = self.timings().unresponsive();
        let times = board.fault_times();
        let may_have_faults = !times.is_empty()
            || !report.can_write(unresponsive)
            || !report.unreached_by.is_empty()
            || report.probes.values().any(|is_reached| !is_reached)
            || view.failed_copies().next().is_some();
        if may_have_faults && times.is_due(Instant::now()) {
            let impaired = self.health().impaired(unresponsive).into_iter().map(Fault::Impaired);
            let offline = offline_replicas(view).map(|(node, id)| Fault::Offline(node, id));
            board.sample_faults(impaired.chain(offline));
        }
    }

    /// Records that a node has closed the connection on which `report` was its last report.
    pub(crate) fn end_reports(&self, node: NodeId, report: &Arc<HealthReport>) {
        self.voter.health_reports.close(node, report);
    }

    /// Returns the current health of the nodes and replicas.
    #[doc(hidden)]
    pub fn health(&self) -> ClusterHealth {
        self.voter.health()
    }

    /// How far this voter's wall clock is ahead of the cluster's time, if that is known.
    #[doc(hidden)]
    pub fn clock_ahead_ms(&self) -> Option<i64> {
        let time_ms = self.voter.cluster_time_ms(None)?;
        wall_clock_ms().checked_signed_diff(time_ms)
    }

    /// Returns the findings of `doctor` about nodes, replicas and this voter's clock.
    pub(super) fn examine_health(&self) -> Vec<Finding> {
        let health = self.health();
        let view = health.view();
        let conditions = health.conditions(self.timings().unresponsive());
        let mut found = findings::examine(&health);
        found.extend(placement_findings::examine(view));
        found.extend(placement_findings::check_rebuild(view, &conditions));
        found.extend(queue_findings::check_dead_letters(view));
        found.extend(findings::check_voter_clock(self.name(), self.clock_ahead_ms()));
        found
    }
}

impl VoterContext {
    fn report_fresh_for(&self) -> Duration {
        self.config.timings.lease.max(FRESH_FOR_MIN)
    }

    pub(super) fn health(&self) -> ClusterHealth {
        let view = self.node.view();
        let reports = self.health_reports.all();
        let fresh_for = self.report_fresh_for();
        let mut health = ClusterHealth::new(Arc::clone(&view));
        self.health_reports.sample_outages(&view);
        let mut outages = self.health_reports.outages();
        for (node, outage) in &mut outages {
            outage.is_unheard = !reports.get(node).is_some_and(|last| last.is_current(fresh_for));
        }
        health.note_outages(outages, self.health_reports.fault_times());
        // A leader declares silent nodes gone. Without a leader, only this voter's own contacts
        // count.
        let is_led = self.leader().is_some();
        let heard = self.live_nodes();
        let round = self.config.timings.lease * 2;
        let is_long_leaderless = self.leadership.last_led().elapsed() > round;
        let recently_seen = is_long_leaderless.then(|| self.last_seen.within(round));
        for node in view.nodes().filter(|node| !node.gone) {
            let received = reports.get(&node.id);
            match received.filter(|received| received.is_current(fresh_for)) {
                Some(received) if received.is_of(node) => {
                    health.note_report(node.id, Arc::clone(&received.report));
                }
                // A dead node has been declared gone by this time.
                None if is_led && self.health_reports.silence(node) > fresh_for * 5 / 4 => {
                    health.note_unreported(node.id)
                }
                // Its process has probably ended, which the leader declares only after a lease.
                None if is_led && received.is_some_and(|it| it.is_closed && it.is_of(node)) => {
                    health.note_silent(node.id)
                }
                _ if is_led => {}
                Some(received) => health.note_restarted(node.id, Arc::clone(&received.report)),
                None => {
                    let lacks = |set: &BTreeMap<NodeId, u64>| !set.contains_key(&node.id);
                    if received.is_some_and(|it| it.is_closed) || heard.as_ref().is_some_and(lacks)
                    {
                        health.note_down(node.id);
                    } else if received.is_some() || recently_seen.as_ref().is_some_and(lacks) {
                        health.note_silent(node.id);
                    }
                }
            }
        }
        if !is_led {
            health.assume_successors();
        }
        health
    }

    /// Returns the nodes whose reports still arrive.
    pub(super) fn reporting_nodes(&self) -> Vec<NodeId> {
        let reports = self.health_reports.all();
        let fresh_for = self.config.timings.unresponsive() / 2;
        reports.iter().filter(|(_, it)| it.is_current(fresh_for)).map(|(node, _)| *node).collect()
    }

    /// Returns the cluster's time. `asker` is the name and the clock of a node that may not be
    /// registered.
    fn cluster_time_ms(&self, asker: Option<(&str, u64)>) -> Option<u64> {
        let members = self.members();
        let silent = self.config.timings.voter_silent;
        let clock_of = |name: &str| {
            if name == self.name() {
                return Some(wall_clock_ms());
            }
            // Do not use the contact's clock offset, which a jump of this voter's own clock would
            // falsify.
            let contact = self.contacts.get(name).filter(|contact| contact.is_live(silent))?;
            Some(contact.report.facts.clock_ms.saturating_add(millis(contact.heard?.elapsed())))
        };
        let voters = members.voters();
        let clocks = voters.iter().filter_map(|it| Some((it.name.clone(), clock_of(&it.name)?)));
        let clocks: BTreeMap<_, _> = clocks.collect();
        cluster_time::by_voters(&clocks, voters.len()).or_else(|| self.count_clocks(&clocks, asker))
    }

    /// Returns the time on which the clocks of `voters` and of all nodes agree.
    fn count_clocks(
        &self,
        voters: &BTreeMap<String, u64>,
        asker: Option<(&str, u64)>,
    ) -> Option<u64> {
        let view = self.node.view();
        let board = &self.health_reports;
        let count = || {
            let reports = board.all();
            let fresh_for = self.report_fresh_for();
            let nodes = view.nodes().filter_map(|node| {
                let received = reports.get(&node.id).filter(|it| it.is_current(fresh_for));
                let is_expected = !node.gone && node.duty != Duty::Waiting;
                (is_expected || received.is_some())
                    .then(|| (node.name.as_str(), received.map(Received::clock_ms)))
            });
            let asker = asker.map(|(name, clock)| (name, Some(clock)));
            cluster_time::by_all(voters, nodes.chain(asker))
        };
        // Without an asker the result may rest on this voter's clock alone. It must not be cached,
        // because nodes receive the cached value.
        if asker.is_some() { board.counted_time(count) } else { count() }
    }
}
