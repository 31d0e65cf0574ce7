//! The components of one voter, and the queries that combine several of them.
//!
//! The context has no mutable state of its own. Each component changes only through its methods.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::security::Security;
use palisade_sidecar_metadata::state::Refusal;
use palisade_sidecar_metadata::status::Finding;
use palisade_sidecar_metadata::status::{Answer, VoterHint};
use palisade_sidecar_metadata::timings::Timings;
use tokio::time::Instant;

use super::config::VoterConfig;
use super::diagnostics::host_info;
use super::diagnostics::last_seen::LastSeen;
use super::diagnostics::stats::Stats;
use super::directory::LocalDirectory;
use super::drill::Drill;
use super::health::HealthBoard;
use super::leadership::check_queue::CheckQueue;
use super::leadership::state::Leadership;
use super::lifecycle::Lifecycle;
use super::membership::contacts::{Contact, Contacts};
use super::membership::digest_log::DigestLog;
use super::membership::liveness::Liveness;
use super::membership::members::{Members, Quorum};
use super::membership::progress::Progress;
use super::membership::roster::Roster;
use super::proposal_queue::ProposalQueue;
use super::raft_node::RaftNode;
use super::session_queue::SessionQueue;
use crate::raft::{HelloRefusal, HostInfo, Member, PeerReport, Peers};

/// The components that the tasks of one voter share.
pub(crate) struct VoterContext {
    pub(super) config: VoterConfig,
    /// The advertised address of the admin API.
    pub(super) admin_address: String,
    pub(crate) security: Security,
    /// The release and build that this voter reports to the others.
    pub(super) version: &'static str,
    pub(super) lifecycle: Lifecycle,
    pub(super) directory: LocalDirectory,
    /// Set if the voter was allowed to start on a disk whose syncs do not flush.
    pub(super) unflushed_syncs: Option<Finding>,
    pub(super) node: RaftNode,

    // The other members.
    pub(super) peers: Peers,
    pub(super) roster: Roster,
    pub(super) contacts: Contacts,
    pub(super) digests: DigestLog,
    pub(super) progress: Progress,

    // The leader's work.
    pub(super) leadership: Leadership,
    pub(super) proposals: ProposalQueue,
    pub(super) leader_checks: CheckQueue,
    pub(super) drill: Drill,

    // The nodes and the status.
    pub(super) sessions: SessionQueue,
    pub(super) last_seen: LastSeen,
    pub(super) health_reports: HealthBoard,
    pub(super) stats: Stats,
    pub(super) ports: Ports,
}

/// Where a proposal is sent now, or why it cannot be sent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Route {
    Here,
    To {
        name: String,
    },
    /// A majority is live, but there is no leader.
    NoLeader,
    /// Fewer voters are live than a majority needs.
    NoMajority,
    /// The other voters reject this one.
    KeptOut(HelloRefusal),
    /// This voter is stopping or has stopped.
    Stopped,
}

impl std::fmt::Debug for VoterContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The Raft core does not implement `Debug`, so show its state from the metrics.
        let metrics = self.node.metrics();
        let state = metrics.borrow().state;
        f.debug_struct("VoterContext")
            .field("name", &self.config.name)
            .field("state", &state)
            .finish_non_exhaustive()
    }
}

impl VoterContext {
    pub(crate) fn name(&self) -> &str {
        &self.config.name
    }

    /// Returns the members of the newest membership entry in this voter's log, which is the one
    /// that Raft uses. Before the first entry, returns the initial `--peers`.
    pub(crate) fn members(&self) -> Arc<Members> {
        let stored = Arc::clone(&self.node.metrics().borrow().membership_config);
        self.roster.members(&stored)
    }

    /// Counts the live voters regardless of a drill, and returns why they reject this voter, if
    /// they do.
    pub(crate) fn observed_quorum(&self) -> (Quorum, Option<HelloRefusal>) {
        let members = self.members();
        let liveness = Liveness {
            own_name: self.name(),
            members: &members,
            contacts: self.contacts.all(),
            silent: self.config.timings.voter_silent,
            exclusion: self.directory.exclusion(),
            is_halted: self.directory.is_halted(),
        };
        liveness.quorum()
    }

    /// Counts the live voters, including this one. During a drill the other voters count as lost.
    pub(crate) fn quorum(&self) -> Quorum {
        if self.drill.is_active() {
            let members = self.members();
            let is_alone = members.voters().len() == 1;
            return members.quorum(|name| name == self.name() && !is_alone);
        }
        self.observed_quorum().0
    }

    /// Returns whether this voter shows another member as live.
    pub(crate) fn counts_as_live(&self, contact: &Contact) -> bool {
        contact.counts_as_live(self.config.timings.voter_silent, self.directory.is_halted())
    }

    /// Returns the newest metadata layout that every voter and learner can read.
    pub(crate) fn layout_read_by_all(&self) -> u8 {
        let members = self.members();
        let layouts = members.all().map(|member| self.peers.layout_of(member.id));
        layouts.fold(self.peers.layout_of(self.node.id()), u8::min)
    }

    /// Returns the Raft term in which this voter leads, if a majority has acknowledged it recently.
    ///
    /// The result is good enough for routing and status. Only a leader check proves leadership.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        let term = self.elected_term()?;
        let Timings { voter_silent, lease, .. } = self.config.timings;
        let is_acknowledged = match self.members().voters().len() {
            1 => self.node.last_active().elapsed() < lease,
            _ => self.acknowledged().is_some_and(|at| at.elapsed() < voter_silent),
        };
        is_acknowledged.then_some(term)
    }

    /// Returns the Raft term in which this voter believes that it leads, however long ago a
    /// majority last acknowledged it.
    pub(crate) fn elected_term(&self) -> Option<u64> {
        if self.leadership.is_transferring() || self.directory.is_excluded() {
            return None;
        }
        self.node.leader_term()
    }

    /// Returns when a majority last acknowledged this voter as the leader of its current term,
    /// through openraft's own messages or through a leader check.
    pub(crate) fn acknowledged(&self) -> Option<Instant> {
        let (term, by_raft) = self.node.last_quorum_ack();
        by_raft.max(self.leadership.last_confirmed(term))
    }

    /// Returns the name of the leader, if this voter knows one and can reach it.
    pub(crate) fn leader(&self) -> Option<String> {
        if self.leading_term().is_some() {
            return Some(self.name().to_owned());
        }
        let contacts = self.contacts.all();
        let mut leading = contacts
            .into_iter()
            .filter(|(_, c)| self.counts_as_live(c) && c.report.leads)
            .peekable();
        // If two voters claim to lead, prefer the one that this voter follows.
        let followed = self.followed();
        let first = leading.peek().map(|(name, _)| name.clone());
        leading.map(|(name, _)| name).find(|name| Some(name) == followed.as_ref()).or(first)
    }

    /// Returns the leader, or else the live voter that this one follows, which may just have been
    /// elected.
    pub(crate) fn likely_leader(&self) -> Option<String> {
        let silent = self.config.timings.voter_silent;
        let is_live = |name: &String| self.contacts.get(name).is_some_and(|c| c.is_live(silent));
        self.leader().or_else(|| self.followed().filter(is_live))
    }

    /// Returns the voter that the Raft core follows, whether it is live or not.
    fn followed(&self) -> Option<String> {
        let id = self.node.metrics().borrow().current_leader?;
        Some(self.members().by_id(id)?.name.clone())
    }

    pub(crate) fn route(&self) -> Route {
        if self.lifecycle.is_stopping() {
            return Route::Stopped;
        }
        if self.drill.is_active() {
            return Route::NoMajority;
        }
        match self.observed_quorum() {
            (quorum, _) if !quorum.is_held() => return Route::NoMajority,
            (_, Some(refusal)) => return Route::KeptOut(refusal),
            _ => {}
        }
        if self.leading_term().is_some() {
            return Route::Here;
        }
        // openraft learns of a new leader before the next ping does. Pings reveal a leader from
        // which this voter has received no entries.
        match self.likely_leader() {
            Some(name) if name != self.name() => Route::To { name },
            _ => Route::NoLeader,
        }
    }

    /// Returns the addresses of a voter.
    pub(crate) fn hint(&self, name: &str) -> Option<VoterHint> {
        let address = self.peers.address_of(self.members().by_name(name)?);
        let admin_address = if name == self.name() {
            Some(self.admin_address.clone())
        } else {
            let told = self.contacts.get(name).map(|contact| contact.report.admin_address);
            told.filter(|told| !told.is_empty())
        };
        Some(VoterHint { name: name.to_owned(), address, admin_address })
    }

    /// Builds a refusal with the current counts of voters.
    pub(crate) fn refuse(&self, reason: Refusal) -> Answer {
        let Quorum { live, needed, missing } = self.quorum();
        let retry_after = match reason {
            // These are temporary. Even if this voter is rejected, another may be accepted.
            Refusal::NoMajority
            | Refusal::NoLeader
            | Refusal::Busy
            | Refusal::VoterChangeRunning
            | Refusal::KeptOut { .. } => self.config.timings.retry_after,
            _ => Duration::ZERO,
        };
        Answer::Refused { reason, live, needed, missing, retry_after }
    }

    /// Returns the nodes that have contacted this voter recently, with their incarnations. Returns
    /// `None` if the metadata is the better source, because a leader has maintained it recently.
    pub(crate) fn live_nodes(&self) -> Option<BTreeMap<NodeId, u64>> {
        // Within this time a node tries every voter, even if some do not answer.
        let round = self.config.timings.lease * 2;
        let led = self.leadership.last_led();
        // If other voters still have a leader, the nodes talk to them, and their silence here means
        // nothing.
        let is_asked = self.last_seen.is_any_after(led + round / 2);
        (led.elapsed() > round && is_asked).then(|| self.last_seen.within(round))
    }

    /// Builds the report that this voter sends with pings.
    pub(crate) fn report(&self) -> PeerReport {
        let leads = self.leading_term().is_some();
        let admitted = self.leadership.last_admitted().filter(|_| leads);
        PeerReport {
            applied_index: self.node.view().index,
            leads,
            last_admitted_age_ms: admitted.map(|admitted| millis(admitted.elapsed())),
            admin_address: self.admin_address.clone(),
            load: leads.then(|| self.stats.load()),
            facts: self.host_info(),
            drill_ms_left: self.drill.remaining().map(millis),
        }
    }

    /// Describes this voter's process and machine.
    pub(crate) fn host_info(&self) -> HostInfo {
        HostInfo {
            version: self.version.to_owned(),
            failure_domain: self.config.failure_domain.clone(),
            clock_ms: host_info::wall_clock_ms(),
            file_system: self.directory.file_system().to_owned(),
            sync_us: u64::try_from(self.node.log().sync_time().as_micros()).unwrap_or(u64::MAX),
            lease_ms: millis(self.config.timings.lease),
        }
    }

    /// Returns the longest lease that any voter is known to grant, including voters that have since
    /// failed.
    pub(crate) fn longest_lease(&self) -> Duration {
        let contacts = self.contacts.all();
        let told = contacts.values().map(|contact| contact.report.facts.lease_ms).max();
        self.config.timings.lease.max(Duration::from_millis(told.unwrap_or_default()))
    }

    /// Returns the member with this name, unless it is this voter.
    pub(crate) fn other_member(&self, name: &str) -> Option<Member> {
        self.members().by_name(name).filter(|member| member.id != self.node.id()).cloned()
    }

    /// Adopts the load and the timestamps in a leader's report. A leader in a drill is ignored,
    /// because it grants no leases and monitors no nodes.
    pub(crate) fn note_report(&self, report: &PeerReport) {
        if !report.leads || report.drill_ms_left.is_some() {
            return;
        }
        if let Some(load) = &report.load {
            self.stats.set_load(load.clone());
        }
        let now = Instant::now();
        // A halted voter applies nothing, so its metadata keeps ageing.
        if !self.directory.is_halted() {
            self.leadership.record_led(now);
        }
        let age = report.last_admitted_age_ms.map(Duration::from_millis);
        if let Some(admitted) = age.and_then(|age| now.checked_sub(age)) {
            self.leadership.record_admitted(admitted);
        }
    }
}
