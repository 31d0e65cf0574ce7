//! The components of one voter, and the queries that combine several of them.
//!
//! The context has no mutable state of its own. Each component changes only through its methods.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::config::{Timings, VoterConfig};
use super::diagnostics::host_info;
use super::diagnostics::last_seen::Sightings;
use super::diagnostics::stats::Figures;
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
use super::membership::roster::Roster;
use super::proposal_queue::ProposalQueue;
use super::raft_node::RaftNode;
use super::session_queue::SessionQueue;
use crate::raft::{HelloRefusal, Member, PeerReport, Peers, VoterFacts};
use crate::state::{NodeId, Refusal};
use crate::status::{Answer, VoterHint};

/// The components that the tasks of one voter share.
pub(crate) struct VoterContext {
    pub(super) config: VoterConfig,
    /// The advertised address of the admin API.
    pub(super) admin_address: String,
    pub(super) lifecycle: Lifecycle,
    pub(super) directory: LocalDirectory,
    pub(super) node: RaftNode,

    // The other members.
    pub(super) peers: Peers,
    pub(super) roster: Roster,
    pub(super) contacts: Contacts,
    pub(super) digests: DigestLog,

    // The leader's work.
    pub(super) leadership: Leadership,
    pub(super) proposals: ProposalQueue,
    pub(super) leader_checks: CheckQueue,
    pub(super) drill: Drill,

    // The nodes and the status.
    pub(super) sessions: SessionQueue,
    pub(super) last_seen: Sightings,
    pub(super) health_reports: HealthBoard,
    pub(super) stats: Figures,
}

/// Where a proposal goes now.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Route {
    Here,
    To {
        name: String,
    },
    /// A majority is live, nobody leads.
    NoLeader,
    /// Fewer voters are live than a majority needs.
    NoMajority,
    /// The others do not let this voter in.
    KeptOut(HelloRefusal),
    /// This voter is no more.
    Stopped,
}

impl std::fmt::Debug for VoterContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The Raft core has no Debug; its metrics are what one wants to see.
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

    /// Who is in the group, by the newest membership in this voter's log: what Raft counts by. Before there is one, the
    /// first `--peers`.
    pub(crate) fn members(&self) -> Arc<Members> {
        let stored = Arc::clone(&self.node.metrics().borrow().membership_config);
        self.roster.members(&stored)
    }

    /// Counts the live voters regardless of a drill, and returns why they reject this voter, if
    /// they do.
    pub(crate) fn seen(&self) -> (Quorum, Option<HelloRefusal>) {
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

    /// Live voters (this one included), those a majority needs, and the names of those not live. During a drill the
    /// others count as lost.
    pub(crate) fn quorum(&self) -> Quorum {
        if self.drill.is_active() {
            let members = self.members();
            let is_alone = members.voters().len() == 1;
            return members.quorum(|name| name == self.name() && !is_alone);
        }
        self.seen().0
    }

    /// Returns whether this voter shows another member as live.
    pub(crate) fn counts(&self, contact: &Contact) -> bool {
        contact.counts_as_live(self.config.timings.voter_silent, self.directory.is_halted())
    }

    /// The newest metadata layout that every voter and learner reads.
    pub(crate) fn layout_read_by_all(&self) -> u8 {
        let members = self.members();
        let layouts = members.all().map(|member| self.peers.layout_of(member.id));
        layouts.fold(self.peers.layout_of(self.node.id()), u8::min)
    }

    /// The Raft term in which this voter leads, if it does and a majority acknowledged it lately.
    ///
    /// Good for routing and for status. Proves nothing: only a round of its own does.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        let term = self.elected_term()?;
        let Timings { voter_silent, lease, .. } = self.config.timings;
        let is_acknowledged = match self.members().voters().len() {
            1 => self.node.last_active().elapsed() < lease,
            _ => self.acknowledged().is_some_and(|at| at.elapsed() < voter_silent),
        };
        is_acknowledged.then_some(term)
    }

    /// The Raft term whose leader this voter is as far as it has heard, however long ago anybody said so.
    pub(crate) fn elected_term(&self) -> Option<u64> {
        if self.leadership.is_transferring() || self.directory.is_excluded() {
            return None;
        }
        self.node.leader_term()
    }

    /// When a majority last acknowledged this voter as the leader of its present term, by openraft's own messages or by a
    /// round of the confirmer.
    pub(crate) fn acknowledged(&self) -> Option<Instant> {
        let (term, by_raft) = self.node.last_quorum_ack();
        by_raft.max(self.leadership.last_confirmed(term))
    }

    /// The leader's name as far as this voter can tell and reach it.
    pub(crate) fn leader(&self) -> Option<String> {
        if self.leading_term().is_some() {
            return Some(self.name().to_owned());
        }
        let contacts = self.contacts.all();
        let mut leading =
            contacts.into_iter().filter(|(_, c)| self.counts(c) && c.report.leads).peekable();
        // Of two that say so, the one this voter follows.
        let followed = self.followed();
        let first = leading.peek().map(|(name, _)| name.clone());
        leading.map(|(name, _)| name).find(|name| Some(name) == followed.as_ref()).or(first)
    }

    /// The leader, or whom this voter follows and reaches: it may have been elected a moment ago.
    pub(crate) fn likely_leader(&self) -> Option<String> {
        let silent = self.config.timings.voter_silent;
        let is_live = |name: &String| self.contacts.get(name).is_some_and(|c| c.is_live(silent));
        self.leader().or_else(|| self.followed().filter(is_live))
    }

    /// Whom the Raft core follows, live or not.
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
        match self.seen() {
            (quorum, _) if !quorum.is_held() => return Route::NoMajority,
            (_, Some(refusal)) => return Route::KeptOut(refusal),
            _ => {}
        }
        if self.leading_term().is_some() {
            return Route::Here;
        }
        // openraft knows a new leader before the next ping tells; a ping knows one this voter has no log from.
        match self.likely_leader() {
            Some(name) if name != self.name() => Route::To { name },
            _ => Route::NoLeader,
        }
    }

    /// Where to reach a voter.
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

    /// A refusal with the counts of now.
    pub(crate) fn refuse(&self, reason: Refusal) -> Answer {
        let Quorum { live, needed, missing } = self.quorum();
        let retry_after = match reason {
            // Another voter may be let in.
            Refusal::NoMajority
            | Refusal::NoLeader
            | Refusal::Busy
            | Refusal::VoterChangeRunning
            | Refusal::KeptOut { .. } => self.config.timings.retry_after,
            _ => Duration::ZERO,
        };
        Answer::Refused { reason, live, needed, missing, retry_after }
    }

    /// The nodes that are there as far as this voter can tell by itself. `None`: as the metadata says, because a leader has
    /// looked after it lately.
    pub(crate) fn nodes_heard(&self) -> Option<BTreeMap<NodeId, u64>> {
        // Nodes go round all voters in it, whoever does not answer.
        let round = self.config.timings.lease * 2;
        let led = self.leadership.last_led();
        // Where others still have a leader nodes ask those. What they are to this voter it cannot tell.
        let is_asked = self.last_seen.is_any_after(led + round / 2);
        (led.elapsed() > round && is_asked).then(|| self.last_seen.within(round))
    }

    /// What this voter tells the others.
    pub(crate) fn report(&self) -> PeerReport {
        let leads = self.leading_term().is_some();
        let admitted = self.leadership.last_admitted().filter(|_| leads);
        PeerReport {
            applied_index: self.node.view().index,
            leads,
            last_admitted_age_ms: admitted.map(|admitted| millis(admitted.elapsed())),
            admin_address: self.admin_address.clone(),
            load: leads.then(|| self.stats.load()),
            facts: self.facts(),
            drill_ms_left: self.drill.remaining().map(millis),
        }
    }

    /// What this voter knows of its process and machine.
    pub(crate) fn facts(&self) -> VoterFacts {
        VoterFacts {
            version: concat!(env!("CARGO_PKG_VERSION"), "+", env!("PALISADE_BUILD")).to_owned(),
            failure_domain: self.config.failure_domain.clone(),
            clock_ms: host_info::wall_clock_ms(),
            file_system: self.directory.file_system().to_owned(),
            sync_us: u64::try_from(self.node.log().sync_time().as_micros()).unwrap_or(u64::MAX),
            lease_ms: millis(self.config.timings.lease),
        }
    }

    /// The longest lease that any voter is known to grant, or to have granted before it was lost.
    pub(crate) fn longest_lease(&self) -> Duration {
        let contacts = self.contacts.all();
        let told = contacts.values().map(|contact| contact.report.facts.lease_ms).max();
        self.config.timings.lease.max(Duration::from_millis(told.unwrap_or_default()))
    }

    /// A member by name, this voter excepted.
    pub(crate) fn other(&self, name: &str) -> Option<Member> {
        self.members().by_name(name).filter(|member| member.id != self.node.id()).cloned()
    }

    /// Takes over what a leader tells. One in a drill grants no lease and looks after no node: it is as good as none.
    pub(crate) fn note_report(&self, report: &PeerReport) {
        if !report.leads || report.drill_ms_left.is_some() {
            return;
        }
        if let Some(load) = &report.load {
            self.stats.take_load(load.clone());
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

/// Whole milliseconds.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
