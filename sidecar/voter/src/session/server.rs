//! A voter's session server. It accepts nodes, confirms the leadership, and declares nodes gone
//! when their leases expire.
//!
//! It never takes leadership from Raft metrics. Only a leader check allows it to renew a lease or
//! to declare a node gone.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::state::{Command, Duty, PartitionId, View};
use palisade_sidecar_metadata::status::{
    Confirmed, DataLoad, NodeLoad, NotLeading as RoleNotLeading,
};
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::timings::Timings;
use palisade_sidecar_metadata::wire::session::{
    FromVoter, GrantFrame, Leader, MetadataPoint, NotLeading,
};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;

use super::accept::ConnectionSlots;
use super::convert::{id_of, terms_of};
use super::stamps::ReportedStamps;
use super::unknown_streams::UnknownStreams;
use super::{accept, election_driver, stamps};
use crate::controller::{
    Elector, ElectorRules, LeaseRules, LeaseTable, Reading, ReplicaHealth, Run, is_stray,
};
use crate::member::{MetadataRole, fitness};
use crate::side_runtime::SideRuntime;

/// Changes that commit within this time after a push are batched into the next push.
const PUSH_PAUSE: Duration = Duration::from_millis(2);
/// The pause grows by this much for each node with a session.
const PUSH_PAUSE_PER_NODE: Duration = Duration::from_micros(50);
/// The number of requests that may wait on one control connection. Further ones are dropped and
/// retried later.
const REQUESTS_MAX: usize = 64;

/// Serves node sessions until it is stopped. Dropping it stops it at once.
#[derive(Debug)]
pub struct SessionServer {
    context: Arc<SessionContext>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    side: SideRuntime,
}

/// A handle for reading a session server's status. It may outlive the server.
#[derive(Clone, Debug)]
pub struct SessionObserver {
    context: Arc<SessionContext>,
}

/// The state and the counters of a session server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionStatus {
    /// Whether this voter leads, as of its last leader check.
    pub is_leading: bool,
    /// The number of nodes that have a session with this voter.
    pub sessions: usize,
    /// The ids of the nodes that are silent.
    pub suspected: Vec<NodeId>,
    /// Whether so many leases expired at once that the voter suspects its own connectivity.
    pub is_doubting: bool,
    /// The number of renewals granted since the start.
    pub renewals: u64,
    /// The number of renewals refused since the start.
    pub renewals_refused: u64,
    /// The number of pushes sent since the start.
    pub pushes: u64,
    /// The number of node incarnations declared gone since the start.
    pub declared_gone: u64,
    /// The number of partitions that have no owner because too few of their replicas answer.
    #[serde(default)]
    pub stranded: usize,
    /// The number of streams that have replicas on nodes but are unknown to the metadata.
    #[serde(default)]
    pub unclaimed_streams: usize,
    /// Each node's health as of its last renewal.
    pub nodes: Vec<NodeHealth>,
}

/// A node's state as of its last renewal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHealth {
    /// The node's id.
    pub node: NodeId,
    /// The node's incarnation.
    pub incarnation: u64,
    /// The last metadata point that the node has applied.
    pub applied: MetadataPoint,
    /// The age of the node's oldest unfinished I/O, over all shards.
    pub oldest_io_us: u64,
    /// The number of grants that the node has reported ready and has not released.
    pub ready: usize,
    /// The node's load.
    pub load: NodeLoad,
}

/// The state that the connections and tasks of one session server share.
#[derive(Debug)]
pub(super) struct SessionContext {
    pub(super) role: MetadataRole,
    pub(super) timings: Timings,
    /// The runtime for all work other than leases.
    pub(super) side: Handle,
    pub(super) slots: ConnectionSlots,
    leases: Mutex<LeaseTable>,
    /// The control connection of each node. A newer one closes its predecessor.
    control: Mutex<HashMap<NodeId, Control>>,
    elector: Mutex<Elector>,
    replica_health: Mutex<ReplicaHealth>,
    /// Wakes the election driver when a node reports something that may decide an election.
    pub(super) elector_wakeup: Notify,
    pub(super) stranded: AtomicUsize,
    health: Mutex<HashMap<NodeId, NodeHealth>>,
    pub(super) unknown_streams: UnknownStreams,
    pub(super) stamps: ReportedStamps,
    pub(super) leading: watch::Sender<bool>,
    pub(super) counters: Counters,
    pub(super) unable_warning: RareWarning,
    is_doubting: std::sync::atomic::AtomicBool,
}

/// The handle to a node's control connection.
#[derive(Debug)]
struct Control {
    /// Wakes the connection when there is something to push. It is dropped when a newer connection
    /// replaces this one.
    changed: watch::Sender<()>,
    requests: mpsc::Sender<FromVoter>,
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) renewals: AtomicU64,
    pub(super) renewals_refused: AtomicU64,
    pub(super) pushes: AtomicU64,
    declared_gone: AtomicU64,
}

impl SessionServer {
    /// Starts serving the nodes that connect to `role`'s listener, in the current tokio runtime.
    ///
    /// # Panics
    ///
    /// Panics if another session server has already taken the role's connections.
    #[must_use]
    pub fn start(role: MetadataRole) -> SessionServer {
        let connections =
            role.incoming_sessions().expect("one session server takes a role's connections");
        let timings = role.timings();
        let rules = lease_rules(&timings);
        let side = SideRuntime::start();
        let slots = ConnectionSlots::new(role.ports());
        let context = Arc::new(SessionContext {
            role,
            timings,
            side: side.handle().clone(),
            slots,
            leases: Mutex::new(LeaseTable::new(rules)),
            control: Mutex::default(),
            elector: Mutex::new(Elector::new(elector_rules(&timings, &rules))),
            replica_health: Mutex::default(),
            elector_wakeup: Notify::new(),
            stranded: AtomicUsize::new(0),
            health: Mutex::default(),
            unknown_streams: UnknownStreams::default(),
            stamps: ReportedStamps::default(),
            leading: watch::channel(false).0,
            counters: Counters::default(),
            unable_warning: RareWarning::default(),
            is_doubting: false.into(),
        });
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        tasks.spawn(accept::run(context.clone(), connections, stopped.clone()).boxed());
        tasks.spawn(watch_leases(context.clone(), stopped.clone()).boxed());
        tasks.spawn(watch_fitness(context.clone(), stopped.clone()).boxed());
        tasks.spawn_on(
            election_driver::run(context.clone(), stopped.clone()).boxed(),
            side.handle(),
        );
        tasks.spawn_on(stamps::commit(context.clone(), stopped.clone()).boxed(), side.handle());
        tasks.spawn_on(notify_changes(context.clone(), stopped).boxed(), side.handle());
        SessionServer { context, stop, tasks, side }
    }

    /// Returns the runtime for work that must not delay a lease.
    #[doc(hidden)]
    pub fn side(&self) -> &Handle {
        self.side.handle()
    }

    /// Returns a handle for reading the status from elsewhere.
    #[must_use]
    pub fn observer(&self) -> SessionObserver {
        SessionObserver { context: Arc::clone(&self.context) }
    }

    /// Returns the current status.
    #[must_use]
    pub fn status(&self) -> SessionStatus {
        self.observer().status()
    }

    /// Closes every session. Granted leases stay valid until they expire.
    pub async fn stop(mut self) {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
    }
}

impl SessionObserver {
    /// Returns the server's current status.
    #[must_use]
    pub fn status(&self) -> SessionStatus {
        let (is_leading, sessions, suspected) = {
            let leases = self.context.leases();
            let suspected = leases.suspected().iter().map(|run| run.node).collect();
            (leases.is_leading(), leases.sessions(), suspected)
        };
        let counters = &self.context.counters;
        let mut nodes: Vec<_> = lock(&self.context.health).values().cloned().collect();
        nodes.sort_by_key(|health| health.node);
        SessionStatus {
            is_leading,
            sessions,
            suspected,
            is_doubting: self.context.is_doubting.load(Ordering::Relaxed),
            renewals: counters.renewals.load(Ordering::Relaxed),
            renewals_refused: counters.renewals_refused.load(Ordering::Relaxed),
            pushes: counters.pushes.load(Ordering::Relaxed),
            declared_gone: counters.declared_gone.load(Ordering::Relaxed),
            stranded: self.context.stranded.load(Ordering::Relaxed),
            unclaimed_streams: self.context.unknown_streams.count(&self.context.role.view()),
            nodes,
        }
    }
}

impl SessionContext {
    pub(super) fn leases(&self) -> MutexGuard<'_, LeaseTable> {
        lock(&self.leases)
    }

    /// Returns the name of an incarnation's node.
    pub(super) fn name_of(&self, run: Run) -> String {
        self.role.view().node_name(run.node)
    }

    /// Proves that this voter leads, with a leader check that begins after this call.
    pub(super) async fn confirm(&self) -> Result<Confirmed, NotLeading> {
        // Answer before the node times out, which it does after a quarter of a lease.
        let confirmed = self.role.confirm_leadership(self.timings.lease / 5).await;
        match confirmed {
            Ok(confirmed) => {
                let view = self.role.view();
                // A previous leader may have been configured with longer leases.
                let longer = self.longest_wait().saturating_sub(lease_rules(&self.timings).wait());
                let counted_from = Reading::now().after(longer);
                self.leases().lead(confirmed.term, counted_from, members(&view));
                self.leading.send_if_modified(|leading| !std::mem::replace(leading, true));
                Ok(confirmed)
            }
            Err(not_leading) => Err(hint_of(not_leading)),
        }
    }

    /// Returns the time after which the longest lease of any leader has certainly expired.
    pub(super) fn longest_wait(&self) -> Duration {
        let rules = lease_rules(&self.timings);
        LeaseRules { lease: self.role.longest_lease(), ..rules }.wait()
    }

    /// Returns whether this voter believes that it still leads in the term that was last confirmed.
    pub(super) fn is_elected(&self) -> bool {
        let term = self.leases().leading_term();
        term.is_some_and(|term| self.role.is_elected(term))
    }

    fn depose(&self) {
        self.leases().depose();
        self.elector().reset();
        *self.replica_health() = ReplicaHealth::default();
        self.stranded.store(0, Ordering::Relaxed);
        self.leading.send_if_modified(|leading| std::mem::replace(leading, false));
    }

    /// Returns how long a connection batches changes after a push. The pause grows with the number
    /// of nodes, so that a cluster-wide change does not cause a thousand pushes for each of its
    /// steps.
    pub(super) fn push_pause(&self) -> Duration {
        let lanes = u32::try_from(lock(&self.control).len()).unwrap_or(u32::MAX);
        PUSH_PAUSE + PUSH_PAUSE_PER_NODE * lanes
    }

    pub(super) fn elector(&self) -> MutexGuard<'_, Elector> {
        lock(&self.elector)
    }

    pub(super) fn replica_health(&self) -> MutexGuard<'_, ReplicaHealth> {
        lock(&self.replica_health)
    }

    /// Makes a new control connection the current one of `node`. Returns a receiver that signals
    /// changes and closes when the connection is replaced, and the queue of requests for the node.
    pub(super) fn take_control(
        &self,
        node: NodeId,
    ) -> (watch::Receiver<()>, mpsc::Receiver<FromVoter>) {
        let (changed, told) = watch::channel(());
        let (requests, asked) = mpsc::channel(REQUESTS_MAX);
        lock(&self.control).insert(node, Control { changed, requests });
        (told, asked)
    }

    /// Forgets a control connection that has ended. Returns false if a newer one has already
    /// replaced it.
    pub(super) fn drop_control(&self, node: NodeId, told: &watch::Receiver<()>) -> bool {
        let mut control = lock(&self.control);
        let is_current = told.has_changed().is_ok();
        if is_current {
            control.remove(&node);
        }
        is_current
    }

    /// Returns which of a node's replicas are strays that it may delete, each as the term that
    /// excludes it.
    pub(super) fn stray_replicas(
        &self,
        node: NodeId,
        copies: Vec<palisade_engine::id::PartitionId>,
    ) -> Vec<GrantFrame> {
        let view = self.role.view();
        let control = lock(&self.control);
        // The connection of a machine that lost power stays open for minutes, so check its lease
        // too.
        let now = Reading::now();
        let is_online = |member: NodeId| {
            control.contains_key(&member) && self.leases().is_renewing(member, now)
        };
        let is_stray = |id: &PartitionId| {
            // A member that has lost files needs the old replicas for its repair.
            let is_intact = |member| is_online(member) && view.serves(member, *id);
            view.partition(*id).is_some_and(|partition| is_stray(partition, node, is_intact))
        };
        let left: Vec<_> = copies.into_iter().map(id_of).filter(is_stray).collect();
        terms_of(&view, &left)
    }

    /// Sends a request to a node, if it has a session and its queue is not full.
    pub(super) fn send_request(&self, node: NodeId, request: FromVoter) {
        let control = lock(&self.control);
        let told = control.get(&node).map(|control| control.requests.try_send(request).is_ok());
        if told != Some(true) {
            tracing::debug!(
                %node,
                "dropped a request: the node has no session or its queue is full"
            );
        }
    }

    /// Sums the load of the nodes that have reported to this voter.
    fn data_load(&self) -> Option<DataLoad> {
        let view = self.role.view();
        let health = lock(&self.health);
        let told = health.values().filter_map(|health| {
            let node = view.node(health.node)?;
            (!node.gone).then(|| (node.name.clone(), &health.load))
        });
        DataLoad::of(told)
    }

    /// Forgets the reports of nodes that are gone.
    fn forget_health(&self) {
        let view = self.role.view();
        lock(&self.health).retain(|node, _| view.node(*node).is_some_and(|n| !n.gone));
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
    // Every critical section keeps its value consistent, so a poisoned lock is safe to use.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn members(view: &View) -> impl Iterator<Item = Run> {
    let members = view.nodes().filter(|node| !node.gone && node.duty != Duty::Waiting);
    members.map(|node| Run { node: node.id, incarnation: node.incarnation })
}

/// Converts the role's leader hint to its wire format.
fn hint_of(not_leading: RoleNotLeading) -> NotLeading {
    let leader = not_leading.leader;
    NotLeading { leader: leader.map(|hint| Leader { name: hint.name, address: hint.address }) }
}

/// Wakes the control connections of the nodes whose grants have changed. If every connection
/// examined every change itself, a voter with a thousand nodes would do nothing else.
async fn notify_changes(context: Arc<SessionContext>, mut stopped: watch::Receiver<bool>) {
    let mut applied = context.role.applied();
    let mut told = MetadataPoint::default();
    let mut restoring = Vec::new();
    loop {
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            () = raised(&mut stopped) => return,
        }
        let view = context.role.view();
        let is_other_history = view.lineage != told.lineage;
        let was_restoring = std::mem::replace(&mut restoring, view.closed_for_restore().collect());
        let control = lock(&context.control);
        // Nodes need each other's addresses, to replicate and to probe. Followers serve reads too,
        // so they need to know which streams are closed.
        let is_for_all =
            is_other_history || view.nodes_index() > told.index || restoring != was_restoring;
        for node in view.nodes().filter(|n| is_for_all || n.grants_index > told.index) {
            if let Some(lane) = control.get(&node.id) {
                lane.changed.send_replace(());
            }
        }
        drop(control);
        push_deletions(&context, told.index, view.index);
        told = MetadataPoint { lineage: view.lineage, index: view.index };
    }
}

/// Tells the nodes with replicas about the deletions after the log index `told`, up to
/// `index_last`. A node that misses this push is told again by a voter that waits for it, or asks.
fn push_deletions(context: &SessionContext, told: u64, index_last: u64) {
    let mut by_node: BTreeMap<NodeId, Vec<u128>> = BTreeMap::new();
    let deletions = context.role.deletions_after(told);
    for logged in deletions.iter().filter(|logged| logged.index <= index_last) {
        for node in &logged.deletion.holders {
            let streams = logged.deletion.streams.iter().map(|stream| stream.as_u128());
            by_node.entry(*node).or_default().extend(streams);
        }
    }
    for (node, streams) in by_node {
        context.send_request(node, FromVoter::Deleted(streams));
    }
}

/// At every tick, confirms the leadership, checks the leases, and proposes the nodes that are gone.
async fn watch_leases(context: Arc<SessionContext>, mut stopped: watch::Receiver<bool>) {
    let mut ticks = tokio::time::interval(context.timings.renew);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut confirmed = Reading::now();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = raised(&mut stopped) => return,
        }
        let began = Reading::now();
        if context.confirm().await.is_err() {
            // A round with too few answers renews nothing, but does not show that there is another
            // leader. Keep the sessions and the lease table, because a thousand nodes registering
            // again would make the next round fail too.
            if !context.is_elected() || began.since(confirmed) > context.timings.lease {
                context.depose();
            }
            continue;
        }
        confirmed = began;
        let decision = {
            let view = context.role.view();
            let mut leases = context.leases();
            members(&view).for_each(|run| leases.adopt(run, Reading::now()));
            let decision = leases.tick(Reading::now(), began);
            forget_gone_nodes(&mut leases, &view);
            decision
        };
        context.forget_health();
        context.role.set_data_load(context.data_load());
        let was_doubting = context.is_doubting.swap(decision.is_doubting, Ordering::Relaxed);
        if decision.is_doubting && !was_doubting {
            tracing::error!(
                "many leases expired at once; waiting, because the fault may lie with this voter"
            );
        }
        for run in &decision.suspected {
            let node = context.name_of(*run);
            tracing::warn!(node, incarnation = run.incarnation, "a node is silent");
        }
        declare_gone(&context).await;
    }
}

async fn watch_fitness(context: Arc<SessionContext>, mut stopped: watch::Receiver<bool>) {
    tokio::select! {
        () = fitness::run(&context.role, || context.leases().renewing(Reading::now())) => {}
        () = raised(&mut stopped) => {}
    }
}

fn forget_gone_nodes(leases: &mut LeaseTable, view: &View) {
    for run in leases.condemned() {
        let node = view.node(run.node);
        if node.is_none_or(|node| node.gone || node.incarnation > run.incarnation) {
            leases.forget(run);
        }
    }
}

/// Proposes that each condemned incarnation is gone. It is repeated at every tick until the
/// metadata shows it, so a lost answer is harmless.
///
/// The proposal is bound to the term that condemned it, because the next leader may have renewed
/// that same lease.
async fn declare_gone(context: &Arc<SessionContext>) {
    let (term, condemned) = {
        let leases = context.leases();
        (leases.leading_term(), leases.condemned())
    };
    let Some(term) = term else { return };
    let mut proposals = JoinSet::new();
    for run in condemned {
        let context = context.clone();
        proposals.spawn(async move {
            let node = run.node;
            let command = Command::NodeGone { node, incarnation: run.incarnation };
            let answer = context.role.propose_in(term, command, context.timings.renew).await;
            if let palisade_sidecar_metadata::status::Answer::Admitted { index, .. } = answer {
                let node = context.name_of(run);
                let incarnation = run.incarnation;
                tracing::warn!(node, incarnation, index, "a node is gone");
                context.counters.declared_gone.fetch_add(1, Ordering::Relaxed);
                context.leases().forget(run);
            }
        });
    }
    while proposals.join_next().await.is_some() {}
}
