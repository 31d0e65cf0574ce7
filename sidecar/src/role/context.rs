//! One voter's parts, shared by its tasks: the Raft core, its stores, the contacts, the queues.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use openraft::{RaftMetrics, ServerState};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::config::{Timings, VoterConfig};
use super::diagnostics::host_info;
use super::diagnostics::last_seen::Sightings;
use super::diagnostics::stats::Figures;
use super::leadership::leader_check::Waiter;
use super::membership::contacts::{Contact, Contacts};
use super::membership::members::{Members, Quorum};
use super::metadata_role::SessionConnection;
use super::proposer::Waiting;
use crate::raft::{
    Digests, Followers, Halt, HelloRefusal, LogStore, Member, PeerReport, Peers, Raft, RaftId,
    StateMachine, VoterDirectory, VoterFacts, VoterNode,
};
use crate::state::{NodeId, Refusal, StorageId};
use crate::status::{Answer, VoterHint};
use crate::stop_flag::raised;

/// What the tasks of a voter share.
pub(crate) struct Voter {
    pub(crate) config: VoterConfig,
    /// Its id in the Raft group.
    pub(crate) id: RaftId,
    /// The identity of its directory.
    pub(crate) storage: StorageId,
    pub(crate) raft: Raft,
    pub(crate) machine: StateMachine,
    pub(crate) log: LogStore,
    pub(crate) peers: Peers,
    pub(crate) followers: Followers,
    pub(crate) halt: Halt,
    pub(crate) digests: Mutex<Digests>,
    /// Where others are told that its admin API is.
    pub(crate) admin_address: String,
    pub(crate) contacts: Contacts,
    /// The newest membership, as last looked at.
    pub(crate) members: Mutex<Arc<Members>>,
    /// Held while this voter, as the leader, changes the voters: one change at a time.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// Set while it hands its leadership over: it then leads no more as far as anybody is told.
    pub(crate) is_resigning: AtomicBool,
    /// Set as soon as it hears of a newer lineage: it stands for election no more.
    pub(crate) gives_way: AtomicBool,
    /// The lineage that went on without this directory.
    pub(crate) superseded: watch::Sender<Option<u64>>,
    /// Until when it behaves as if the majority were lost.
    pub(crate) drill_until: Mutex<Option<Instant>>,
    /// The kind of file system of its directory.
    pub(crate) file_system: String,
    /// `None` once stopped: dropping it frees the lock.
    pub(crate) directory: Mutex<Option<VoterDirectory>>,
    pub(crate) proposals: mpsc::Sender<Waiting>,
    /// Proposals refused because too many waited.
    pub(crate) throttled: AtomicU64,
    pub(crate) confirmations: mpsc::Sender<Waiter>,
    pub(crate) sessions: mpsc::Sender<SessionConnection>,
    pub(crate) session_receiver: Mutex<Option<mpsc::Receiver<SessionConnection>>>,
    /// The term in which this process has committed its barrier.
    pub(crate) barrier: watch::Sender<Option<u64>>,
    pub(crate) started: Instant,
    /// The Raft core's own words, and when the last ones were first seen.
    pub(crate) core_words: Mutex<(watch::Receiver<RaftMetrics<RaftId, VoterNode>>, Instant)>,
    pub(crate) ages: Mutex<Ages>,
    pub(crate) figures: Figures,
    pub(crate) sightings: Sightings,
    /// Why it has stopped, if nobody asked it to.
    pub(crate) failure: OnceLock<String>,
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) stopped: watch::Sender<bool>,
}

/// When things were last so, as known here.
#[derive(Debug, Default)]
pub(crate) struct Ages {
    /// A change was admitted.
    pub(crate) admitted: Option<Instant>,
    /// A leader said it leads, with a majority behind it.
    pub(crate) led: Option<Instant>,
    /// A round of this voter's own confirmed that it leads, and in which term.
    pub(crate) confirmed: Option<(u64, Instant)>,
    /// The leader and since when it has been so.
    pub(crate) leader: Option<(Option<String>, Instant)>,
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

impl std::fmt::Debug for Voter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The Raft core has no Debug; its metrics are what one wants to see.
        let metrics = self.raft.metrics();
        let state = metrics.borrow().state;
        f.debug_struct("Voter")
            .field("name", &self.config.name)
            .field("state", &state)
            .finish_non_exhaustive()
    }
}

impl Voter {
    pub(crate) fn name(&self) -> &str {
        &self.config.name
    }

    /// Who is in the group, by the newest membership in this voter's log: what Raft counts by. Before there is one, the
    /// first `--peers`.
    pub(crate) fn members(&self) -> Arc<Members> {
        let metrics = self.raft.metrics();
        let stored = Arc::clone(&metrics.borrow().membership_config);
        let index = stored.log_id().map(|id| id.index);
        let mut known = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        // Before the first entry there is nothing to compare, and an entry that was replaced may have the same index.
        if index.is_none() || known.log_id != *stored.log_id() {
            *known = Arc::new(Members::of(&stored, &self.config.peers));
        }
        Arc::clone(&known)
    }

    /// What this voter sees of the majority, and why the others keep it out, if they do.
    ///
    /// A voter whose disk was wiped, or that was removed, is no part of the majority it asks for; those who refuse it
    /// are live all the same.
    pub(crate) fn seen(&self) -> (Quorum, Option<HelloRefusal>) {
        let silent = self.config.timings.voter_silent;
        let members = self.members();
        let contacts = self.contacts.all();
        let superseded = *self.superseded.borrow();
        let for_good = superseded.map(|lineage| HelloRefusal::OlderLineage { lineage });
        let for_good = for_good.or_else(|| self.halted());
        let refusal = for_good
            .clone()
            .or_else(|| contacts.values().find_map(|contact| contact.keeps_out(silent).cloned()));
        let Some(refusal) = refusal else {
            let is_live = |name: &str| {
                name == self.name() || contacts.get(name).is_some_and(|c| c.is_live(silent))
            };
            return (members.quorum(is_live), None);
        };
        // Somebody knows a cluster: whoever has been in none does not count.
        let lets_in = |name: &str| {
            let contact = contacts.get(name).filter(|contact| self.counts(contact));
            contact.is_some_and(|c| c.greeting.is_some_and(|told| told.cluster.is_some()))
        };
        let accepted = members.quorum(|name| name == self.name() || lets_in(name));
        if accepted.is_held() && for_good.is_none() {
            return (accepted, None);
        }
        let refuses =
            |name: &str| contacts.get(name).is_some_and(|c| c.keeps_out(silent).is_some());
        (members.quorum(|name| lets_in(name) || refuses(name)), Some(refusal))
    }

    /// Live voters (this one included), those a majority needs, and the names of those not live. During a drill the
    /// others count as lost.
    pub(crate) fn quorum(&self) -> Quorum {
        if self.drill_left().is_some() {
            let members = self.members();
            let is_alone = members.voters().len() == 1;
            return members.quorum(|name| name == self.name() && !is_alone);
        }
        self.seen().0
    }

    /// How long the drill goes on, while there is one.
    pub(crate) fn drill_left(&self) -> Option<Duration> {
        let until = *self.drill_until.lock().unwrap_or_else(PoisonError::into_inner);
        until?.checked_duration_since(Instant::now()).filter(|left| !left.is_zero())
    }

    /// Begins or ends a drill on this voter.
    pub(crate) fn drill(&self, lasts: Duration) {
        tracing::warn!(?lasts, "a drill: this voter behaves as if the majority were lost");
        let until = Instant::now().checked_add(lasts);
        *self.drill_until.lock().unwrap_or_else(PoisonError::into_inner) = until;
    }

    /// Joins a drill that all others who answer are in, if this voter has been told of none since it was started. One that is in
    /// it alone has not heard of its end.
    pub(crate) fn join_drill(&self) {
        let is_told = self.drill_until.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        let contacts = self.contacts.all();
        if is_told || !contacts.values().all(Contact::is_tried) {
            return;
        }
        let heard = contacts.values().filter(|contact| contact.heard.is_some());
        let left: Option<Vec<u64>> = heard.map(|contact| contact.report.drill_ms_left).collect();
        if let Some(left) = left.and_then(|left| left.into_iter().min()) {
            self.drill(Duration::from_millis(left));
        }
    }

    /// Takes note, durably, that the cluster was recovered without this directory: it never votes again.
    pub(crate) async fn give_way(self: &Arc<Self>, lineage: u64) {
        if self.superseded.borrow().is_some_and(|known| known >= lineage) {
            return;
        }
        self.gives_way.store(true, Ordering::Relaxed);
        let voter = Arc::clone(self);
        let noted = tokio::task::spawn_blocking(move || {
            let mut directory = voter.directory.lock().unwrap_or_else(PoisonError::into_inner);
            directory.as_mut().map_or(Ok(()), |directory| directory.supersede(lineage))
        });
        match noted.await {
            // Told again at the next start: the others still refuse it.
            Ok(Err(error)) => tracing::error!(%error, "that was not written to its identity"),
            Err(error) => tracing::error!(%error, "that was not written to its identity"),
            Ok(Ok(())) => {}
        }
        // Told only now: who reads it may end this process and rely on what the directory remembers.
        self.superseded.send_replace(Some(lineage));
        tracing::error!(
            lineage,
            "the cluster was recovered without this voter; its directory is refused for good"
        );
    }

    /// Whether another voter counts as live in what this one shows. A voter that has halted differs
    /// from the others, and they are the majority all the same.
    pub(crate) fn counts(&self, contact: &Contact) -> bool {
        let silent = self.config.timings.voter_silent;
        if self.halt.reason().is_some() { contact.answers(silent) } else { contact.is_live(silent) }
    }

    /// Whether this directory neither votes nor stores anything any more.
    pub(crate) fn is_out_for_good(&self) -> bool {
        self.superseded.borrow().is_some() || self.halt.reason().is_some()
    }

    /// The newest metadata layout that every voter and learner reads.
    pub(crate) fn layout_read_by_all(&self) -> u8 {
        let members = self.members();
        let layouts = members.all().map(|member| self.peers.layout_of(member.id));
        layouts.fold(self.peers.layout_of(self.id), u8::min)
    }

    /// The Raft term in which this voter leads, if it does and a majority acknowledged it lately.
    ///
    /// Good for routing and for status. Proves nothing: only a round of its own does.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        let term = self.elected_term()?;
        let Timings { voter_silent, lease, .. } = self.config.timings;
        let is_acknowledged = match self.members().voters().len() {
            1 => self.core_spoke().elapsed() < lease,
            _ => self.acknowledged().is_some_and(|at| at.elapsed() < voter_silent),
        };
        is_acknowledged.then_some(term)
    }

    /// When the Raft core last said anything. It does so with each heartbeat, unless its disk keeps it.
    fn core_spoke(&self) -> Instant {
        let mut words = self.core_words.lock().unwrap_or_else(PoisonError::into_inner);
        if words.0.has_changed().unwrap_or(false) {
            words.0.mark_unchanged();
            words.1 = Instant::now();
        }
        words.1
    }

    /// The Raft term whose leader this voter is as far as it has heard, however long ago anybody said so.
    pub(crate) fn elected_term(&self) -> Option<u64> {
        if self.is_resigning.load(Ordering::Relaxed) || self.is_out_for_good() {
            return None;
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        let leads = metrics.state == ServerState::Leader && metrics.running_state.is_ok();
        leads.then_some(metrics.current_term)
    }

    /// When a majority last acknowledged this voter as the leader of its present term, by openraft's own messages or by a
    /// round of the confirmer.
    pub(crate) fn acknowledged(&self) -> Option<Instant> {
        let (term, age) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow();
            (metrics.current_term, metrics.millis_since_quorum_ack)
        };
        let by_raft = age.and_then(|age| self.core_spoke().checked_sub(Duration::from_millis(age)));
        let confirmed = self.ages().confirmed.filter(|(confirmed, _)| *confirmed == term);
        by_raft.max(confirmed.map(|(_, at)| at))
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
        let id = self.raft.metrics().borrow().current_leader?;
        Some(self.members().by_id(id)?.name.clone())
    }

    pub(crate) fn route(&self) -> Route {
        if *self.stop.borrow() {
            return Route::Stopped;
        }
        if self.drill_left().is_some() {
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
        let led = self.ages().led.unwrap_or(self.started);
        // Where others still have a leader nodes ask those. What they are to this voter it cannot tell.
        let is_asked = self.sightings.is_any_after(led + round / 2);
        (led.elapsed() > round && is_asked).then(|| self.sightings.within(round))
    }

    /// What this voter tells the others.
    pub(crate) fn report(&self) -> PeerReport {
        let leads = self.leading_term().is_some();
        let admitted = self.ages().admitted.filter(|_| leads);
        PeerReport {
            applied_index: self.machine.view().index,
            leads,
            last_admitted_age_ms: admitted.map(|admitted| millis(admitted.elapsed())),
            admin_address: self.admin_address.clone(),
            load: leads.then(|| self.figures.load()),
            facts: self.facts(),
            drill_ms_left: self.drill_left().map(millis),
        }
    }

    /// What this voter knows of its process and machine.
    pub(crate) fn facts(&self) -> VoterFacts {
        VoterFacts {
            version: concat!(env!("CARGO_PKG_VERSION"), "+", env!("PALISADE_BUILD")).to_owned(),
            failure_domain: self.config.failure_domain.clone(),
            clock_ms: host_info::wall_clock_ms(),
            file_system: self.file_system.clone(),
            sync_us: u64::try_from(self.log.sync_time().as_micros()).unwrap_or(u64::MAX),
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
        self.members().by_name(name).filter(|member| member.id != self.id).cloned()
    }

    /// Takes over what a leader tells. One in a drill grants no lease and looks after no node: it is as good as none.
    pub(crate) fn note_report(&self, report: &PeerReport) {
        if !report.leads || report.drill_ms_left.is_some() {
            return;
        }
        if let Some(load) = &report.load {
            self.figures.take_load(load.clone());
        }
        let now = Instant::now();
        let mut ages = self.ages();
        // The metadata of a voter that has halted only grows older.
        if self.halt.reason().is_none() {
            ages.led = Some(now);
        }
        let age = report.last_admitted_age_ms.map(Duration::from_millis);
        ages.admitted = ages.admitted.max(age.and_then(|age| now.checked_sub(age)));
    }

    pub(crate) fn ages(&self) -> MutexGuard<'_, Ages> {
        self.ages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whole milliseconds.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Runs until told to stop or until the Raft core has failed, then takes everything down in order.
pub(crate) async fn supervise(voter: Arc<Voter>, mut tasks: JoinSet<()>) {
    let mut stop = voter.stop.subscribe();
    let mut metrics = voter.raft.metrics();
    tokio::select! {
        () = raised(&mut stop) => {}
        failed = metrics.wait_for(|metrics| metrics.running_state.is_err()) => {
            // A failed write is never retried as if it had worked: this voter leaves.
            if let Ok(metrics) = failed
                && let Err(error) = &metrics.running_state
            {
                tracing::error!(%error, "the raft core has failed; this voter stops");
                // Nobody else sets it.
                let _ = voter.failure.set(error.to_string());
            }
        }
    }
    voter.stop.send_replace(true);
    tasks.shutdown().await;
    if let Err(error) = voter.raft.shutdown().await {
        tracing::error!(%error, "the raft core did not end in order");
    }
    voter.peers.close();
    let log = voter.log.clone();
    if let Err(error) = tokio::task::spawn_blocking(move || log.close()).await {
        tracing::error!(%error, "the log store did not close in order");
    }
    voter.directory.lock().unwrap_or_else(PoisonError::into_inner).take();
    voter.stopped.send_replace(true);
}
