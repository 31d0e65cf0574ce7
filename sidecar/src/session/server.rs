//! The session server of a voter: accepts nodes, confirms leadership, and declares gone who must be.
//!
//! Leadership is never taken from metrics: only a majority round makes this voter renew or declare anything.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;

use super::accept::Places;
use super::convert::{id_of, terms_of};
use super::stamps::ReportedStamps;
use super::unknown_streams::Unclaimed;
use super::{accept, election_driver, stamps};
use crate::controller::{
    CopyNews, Elector, ElectorRules, LeaseRules, LeaseTable, Reading, Run, is_left,
};
use crate::role::{
    Confirmed, DataLoad, MetadataRole, NodeLoad, NotLeading as RoleNotLeading, Timings,
};
use crate::side_runtime::SideRuntime;
use crate::state::{Command, Duty, NodeId, PartitionId, View};
use crate::stop_flag::raised;
use crate::wire::session::{
    FromVoter, GrantFrame, Leader, MetadataPoint, NotLeading, PartitionKey,
};

/// Changes admitted within so long of a push go together into the next.
const PUSH_PAUSE: Duration = Duration::from_millis(2);
/// And this much longer for each node with a session.
const PUSH_PAUSE_PER_LANE: Duration = Duration::from_micros(50);
/// Questions that may wait on one control lane; what finds no room is asked again.
const QUESTIONS_MAX: usize = 64;

/// Serves sessions until it is stopped. Dropping it stops it at once.
#[derive(Debug)]
pub struct SessionServer {
    shared: Arc<Shared>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    side: SideRuntime,
}

/// Looks at a session server, for as long as it is wanted.
#[derive(Clone, Debug)]
pub struct SessionObserver {
    shared: Arc<Shared>,
}

/// What a session server has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionStatus {
    /// Whether this voter leads, as of its last majority round.
    pub is_leading: bool,
    /// Nodes with a session here.
    pub sessions: usize,
    /// Ids of the nodes that are silent.
    pub suspected: Vec<u32>,
    /// Whether so many nodes lapsed at once that the voter doubts itself.
    pub is_doubting: bool,
    /// Renewals answered with a lease since the start.
    pub renewals: u64,
    /// Renewals refused since the start.
    pub renewals_refused: u64,
    /// Pushes sent since the start.
    pub pushes: u64,
    /// Runs declared gone since the start.
    pub declared_gone: u64,
    /// Partitions without an owner because too few of their replicas answer.
    #[serde(default)]
    pub stranded: usize,
    /// Streams that nodes have copies of and the metadata does not know.
    #[serde(default)]
    pub unclaimed_streams: usize,
    /// Each node's health as of its last renewal.
    pub nodes: Vec<NodeHealth>,
}

/// A node as its last renewal told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHealth {
    /// The node's id.
    pub node: u32,
    /// Its run.
    pub incarnation: u64,
    /// The last state it has taken up.
    pub applied: MetadataPoint,
    /// The age of its oldest unfinished I/O, over all shards.
    pub oldest_io_us: u64,
    /// Grants it reported ready and has not released.
    pub ready: usize,
    /// What it carries.
    pub load: NodeLoad,
}

/// What the lanes of one voter share.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) role: MetadataRole,
    pub(super) timings: Timings,
    /// Where everything runs that is no lease.
    pub(super) side: Handle,
    pub(super) places: Places,
    leases: Mutex<LeaseTable>,
    /// The control lane of each node. A later one ends the one before.
    control: Mutex<HashMap<u32, Control>>,
    elector: Mutex<Elector>,
    copy_news: Mutex<CopyNews>,
    /// Something was told that may decide an election.
    pub(super) stirred: Notify,
    pub(super) stranded: AtomicUsize,
    health: Mutex<HashMap<u32, NodeHealth>>,
    pub(super) unclaimed: Unclaimed,
    pub(super) stamps: ReportedStamps,
    pub(super) leading: watch::Sender<bool>,
    pub(super) counters: Counters,
    is_doubting: std::sync::atomic::AtomicBool,
}

/// The way to a node while its control lane lasts.
#[derive(Debug)]
struct Control {
    /// Wakes it when there is something new to push. Dropped when a later lane takes its place.
    changed: watch::Sender<()>,
    questions: mpsc::Sender<FromVoter>,
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) renewals: AtomicU64,
    pub(super) renewals_refused: AtomicU64,
    pub(super) pushes: AtomicU64,
    declared_gone: AtomicU64,
}

impl SessionServer {
    /// Starts serving the nodes that connect to `role`'s listener, inside the current tokio runtime.
    ///
    /// # Panics
    ///
    /// If another session server has taken the role's connections already.
    #[must_use]
    pub fn start(role: MetadataRole) -> SessionServer {
        let connections =
            role.session_connections().expect("one session server takes a role's connections");
        let timings = role.timings();
        let rules = lease_rules(&timings);
        let side = SideRuntime::start();
        let shared = Arc::new(Shared {
            role,
            timings,
            side: side.handle().clone(),
            places: Places::default(),
            leases: Mutex::new(LeaseTable::new(rules)),
            control: Mutex::default(),
            elector: Mutex::new(Elector::new(elector_rules(&timings, &rules))),
            copy_news: Mutex::default(),
            stirred: Notify::new(),
            stranded: AtomicUsize::new(0),
            health: Mutex::default(),
            unclaimed: Unclaimed::default(),
            stamps: ReportedStamps::default(),
            leading: watch::channel(false).0,
            counters: Counters::default(),
            is_doubting: false.into(),
        });
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        tasks.spawn(accept::run(shared.clone(), connections, stopped.clone()));
        tasks.spawn(watch_leases(shared.clone(), stopped.clone()));
        tasks.spawn_on(election_driver::run(shared.clone(), stopped.clone()), side.handle());
        tasks.spawn_on(stamps::commit(shared.clone(), stopped.clone()), side.handle());
        tasks.spawn_on(tell_changes(shared.clone(), stopped), side.handle());
        SessionServer { shared, stop, tasks, side }
    }

    /// Where work runs that must not delay a lease.
    pub(crate) fn side(&self) -> &Handle {
        self.side.handle()
    }

    /// What looks at it from elsewhere.
    #[must_use]
    pub fn observer(&self) -> SessionObserver {
        SessionObserver { shared: Arc::clone(&self.shared) }
    }

    /// What it has seen so far.
    #[must_use]
    pub fn status(&self) -> SessionStatus {
        self.observer().status()
    }

    /// Closes every session. Leases that were granted run out as they would.
    pub async fn stop(mut self) {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
    }
}

impl SessionObserver {
    /// What the server has seen so far.
    #[must_use]
    pub fn status(&self) -> SessionStatus {
        let (is_leading, sessions, suspected) = {
            let leases = self.shared.leases();
            let suspected = leases.suspected().iter().map(|run| run.node).collect();
            (leases.is_leading(), leases.sessions(), suspected)
        };
        let counters = &self.shared.counters;
        let mut nodes: Vec<_> = lock(&self.shared.health).values().cloned().collect();
        nodes.sort_by_key(|health| health.node);
        SessionStatus {
            is_leading,
            sessions,
            suspected,
            is_doubting: self.shared.is_doubting.load(Ordering::Relaxed),
            renewals: counters.renewals.load(Ordering::Relaxed),
            renewals_refused: counters.renewals_refused.load(Ordering::Relaxed),
            pushes: counters.pushes.load(Ordering::Relaxed),
            declared_gone: counters.declared_gone.load(Ordering::Relaxed),
            stranded: self.shared.stranded.load(Ordering::Relaxed),
            unclaimed_streams: self.shared.unclaimed.count(&self.shared.role.view()),
            nodes,
        }
    }
}

impl Shared {
    pub(super) fn leases(&self) -> MutexGuard<'_, LeaseTable> {
        lock(&self.leases)
    }

    /// What people call the node of a run.
    pub(super) fn name_of(&self, run: Run) -> String {
        self.role.view().node_name(NodeId(run.node))
    }

    /// Proves by a majority round that begins after this call that this voter leads.
    pub(super) async fn confirm(&self) -> Result<Confirmed, NotLeading> {
        // Before a node gives up waiting, which it does after a quarter of a lease.
        let confirmed = self.role.confirm_leadership(self.timings.lease / 5).await;
        match confirmed {
            Ok(confirmed) => {
                let view = self.role.view();
                // A leader before may have been started with other clock values.
                let longer = self.longest_wait().saturating_sub(lease_rules(&self.timings).wait());
                let counted_from = Reading::now().after(longer);
                self.leases().lead(confirmed.term, counted_from, members(&view));
                self.leading.send_if_modified(|leading| !std::mem::replace(leading, true));
                Ok(confirmed)
            }
            Err(not_leading) => Err(hint_of(not_leading)),
        }
    }

    /// How long the longest lease that any leader may have granted takes to end for certain.
    pub(super) fn longest_wait(&self) -> Duration {
        let rules = lease_rules(&self.timings);
        LeaseRules { lease: self.role.longest_lease(), ..rules }.wait()
    }

    /// Whether this voter is still the leader that a majority last confirmed, as far as it has heard.
    pub(super) fn is_elected(&self) -> bool {
        let term = self.leases().leading_term();
        term.is_some_and(|term| self.role.is_elected(term))
    }

    fn depose(&self) {
        self.leases().depose();
        self.elector().reset();
        *self.copy_news() = CopyNews::default();
        self.stranded.store(0, Ordering::Relaxed);
        self.leading.send_if_modified(|leading| std::mem::replace(leading, false));
    }

    /// How long a lane gathers changes after a push: the more nodes there are, the longer, so that a change of all of
    /// them is not a thousand pushes for each of its parts.
    pub(super) fn push_pause(&self) -> Duration {
        let lanes = u32::try_from(lock(&self.control).len()).unwrap_or(u32::MAX);
        PUSH_PAUSE + PUSH_PAUSE_PER_LANE * lanes
    }

    pub(super) fn elector(&self) -> MutexGuard<'_, Elector> {
        lock(&self.elector)
    }

    pub(super) fn copy_news(&self) -> MutexGuard<'_, CopyNews> {
        lock(&self.copy_news)
    }

    /// Makes `node`'s new control lane the one that counts. Returns what wakes it for changes and closes when it no
    /// longer counts, and the questions to put to the node.
    pub(super) fn take_control(
        &self,
        node: u32,
    ) -> (watch::Receiver<()>, mpsc::Receiver<FromVoter>) {
        let (changed, told) = watch::channel(());
        let (questions, asked) = mpsc::channel(QUESTIONS_MAX);
        lock(&self.control).insert(node, Control { changed, questions });
        (told, asked)
    }

    /// Forgets a control lane that has ended. `false` if a later one of the node has taken its place.
    pub(super) fn drop_control(&self, node: u32, told: &watch::Receiver<()>) -> bool {
        let mut control = lock(&self.control);
        let is_current = told.has_changed().is_ok();
        if is_current {
            control.remove(&node);
        }
        is_current
    }

    /// Tells which of these copies of a node no set counts on any more, each by the term that does without it.
    pub(super) fn left_copies(&self, node: NodeId, copies: Vec<PartitionKey>) -> Vec<GrantFrame> {
        let view = self.role.view();
        let control = lock(&self.control);
        // A machine without power keeps its connection for minutes.
        let now = Reading::now();
        let is_there = |member: NodeId| {
            control.contains_key(&member.0) && self.leases().is_renewing(member, now)
        };
        let is_left = |id: &PartitionId| {
            view.partition(*id).is_some_and(|partition| is_left(partition, node, is_there))
        };
        let left: Vec<_> = copies.into_iter().map(id_of).filter(is_left).collect();
        terms_of(&view, &left)
    }

    /// Puts a question to a node, if it has a session and room for it.
    pub(super) fn tell(&self, node: u32, question: FromVoter) {
        let control = lock(&self.control);
        let told = control.get(&node).map(|control| control.questions.try_send(question));
        if !matches!(told, Some(Ok(()))) {
            tracing::debug!(node, "a question found no way to its node");
        }
    }

    /// What the nodes with a session here carry together.
    fn data_load(&self) -> Option<DataLoad> {
        let view = self.role.view();
        let health = lock(&self.health);
        let told = health.values().filter_map(|health| {
            let node = view.node(NodeId(health.node))?;
            (!node.gone).then(|| (node.name.clone(), &health.load))
        });
        DataLoad::of(told)
    }

    /// Forgets what runs told that are over.
    fn forget_health(&self) {
        let view = self.role.view();
        lock(&self.health).retain(|node, _| view.node(NodeId(*node)).is_some_and(|n| !n.gone));
    }

    pub(super) fn note_health(&self, run: Run, change: impl FnOnce(&mut NodeHealth)) {
        let mut health = lock(&self.health);
        let unknown = NodeHealth {
            node: run.node,
            incarnation: run.incarnation,
            applied: MetadataPoint::default(),
            oldest_io_us: 0,
            ready: 0,
            load: NodeLoad::default(),
        };
        let entry = health.entry(run.node).or_insert_with(|| unknown.clone());
        if entry.incarnation != run.incarnation {
            *entry = unknown;
        }
        change(entry);
    }
}

fn lease_rules(timings: &Timings) -> LeaseRules {
    LeaseRules {
        lease: timings.lease,
        node_silent: timings.node_silent,
        tick_gap_max: timings.renew * 2 + Duration::from_millis(100),
    }
}

fn elector_rules(timings: &Timings, leases: &LeaseRules) -> ElectorRules {
    ElectorRules {
        reconnect: timings.heartbeat,
        retry: timings.renew,
        drain: timings.lease / 4,
        lease_over: leases.wait(),
        begin: timings.lease * 2,
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each critical section leaves its value whole at every step, so a panic elsewhere harms nothing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn members(view: &View) -> impl Iterator<Item = Run> {
    let members = view.nodes().filter(|node| !node.gone && node.duty != Duty::Waiting);
    members.map(|node| Run { node: node.id.0, incarnation: node.incarnation })
}

/// Puts the role's hint into a frame.
fn hint_of(not_leading: RoleNotLeading) -> NotLeading {
    let leader = not_leading.leader;
    NotLeading { leader: leader.map(|hint| Leader { name: hint.name, address: hint.address }) }
}

/// Wakes the control lanes of nodes whose grants have changed. Each lane looking at each change itself would be all that
/// a voter with a thousand nodes does.
async fn tell_changes(shared: Arc<Shared>, mut stopped: watch::Receiver<bool>) {
    let mut applied = shared.role.applied();
    let mut told = MetadataPoint::default();
    let mut was_replicated = false;
    loop {
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            () = raised(&mut stopped) => return,
        }
        let view = shared.role.view();
        let is_other_history = view.lineage != told.lineage;
        let control = lock(&shared.control);
        // Replicas must know where each other is.
        let is_replicated = view.is_replicated();
        let is_moved = is_replicated && (!was_replicated || view.nodes_index() > told.index);
        let is_for_all = is_other_history || is_moved;
        was_replicated = is_replicated;
        for node in view.nodes().filter(|n| is_for_all || n.grants_index > told.index) {
            if let Some(lane) = control.get(&node.id.0) {
                lane.changed.send_replace(());
            }
        }
        told = MetadataPoint { lineage: view.lineage, index: view.index };
    }
}

/// Confirms leadership at every tick, looks at the leases, and proposes who is gone.
async fn watch_leases(shared: Arc<Shared>, mut stopped: watch::Receiver<bool>) {
    let mut ticks = tokio::time::interval(shared.timings.renew);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut confirmed = Reading::now();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = raised(&mut stopped) => return,
        }
        let began = Reading::now();
        if shared.confirm().await.is_err() {
            // A round with too few answers renews nothing, and says nothing of another leader either. Sessions and what
            // is known of leases stay: a thousand nodes that register anew are what the next round would fail of.
            if !shared.is_elected() || began.since(confirmed) > shared.timings.lease {
                shared.depose();
            }
            continue;
        }
        confirmed = began;
        let decision = {
            let view = shared.role.view();
            let mut leases = shared.leases();
            members(&view).for_each(|run| leases.adopt(run, Reading::now()));
            let decision = leases.tick(Reading::now(), began);
            forget_the_gone(&mut leases, &view);
            decision
        };
        shared.forget_health();
        shared.role.set_data_load(shared.data_load());
        let was_doubting = shared.is_doubting.swap(decision.is_doubting, Ordering::Relaxed);
        if decision.is_doubting && !was_doubting {
            tracing::error!("many leases lapsed at once: holding back, the fault may be here");
        }
        for run in &decision.suspected {
            let node = shared.name_of(*run);
            tracing::warn!(node, incarnation = run.incarnation, "a node is silent");
        }
        declare_gone(&shared).await;
    }
}

fn forget_the_gone(leases: &mut LeaseTable, view: &View) {
    for run in leases.condemned() {
        let node = view.node(NodeId(run.node));
        if node.is_none_or(|node| node.gone || node.incarnation > run.incarnation) {
            leases.forget(run);
        }
    }
}

/// Proposes every condemned run, again at each tick until the metadata says so: a lost answer costs nothing.
///
/// In the term that condemned it and no other: the next leader may have renewed that very lease.
async fn declare_gone(shared: &Arc<Shared>) {
    let (term, condemned) = {
        let leases = shared.leases();
        (leases.leading_term(), leases.condemned())
    };
    let Some(term) = term else { return };
    let mut proposals = JoinSet::new();
    for run in condemned {
        let shared = shared.clone();
        proposals.spawn(async move {
            let node = NodeId(run.node);
            let command = Command::NodeGone { node, incarnation: run.incarnation };
            let answer = shared.role.propose_in(term, command, shared.timings.renew).await;
            if let crate::role::Answer::Admitted { index, .. } = answer {
                let (node, incarnation) = (shared.name_of(run), run.incarnation);
                tracing::warn!(node, incarnation, index, "a node is gone");
                shared.counters.declared_gone.fetch_add(1, Ordering::Relaxed);
                shared.leases().forget(run);
            }
        });
    }
    while proposals.join_next().await.is_some() {}
}
