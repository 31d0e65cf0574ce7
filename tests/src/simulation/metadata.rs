//! A stand-in for the voters: the real state machine and lease table, without Raft.
//!
//! All changes commit in one sequence. Only leadership is simulated: a deposed leader keeps its
//! last view and continues to push it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use palisade_engine::io::clock::Clock;
use palisade_engine::{Epoch, PartitionId, id};
use palisade_engine_simulation::{SimulatedClock, SimulatedClockKind, SimulatedRuntime};
use palisade_sidecar::types::{OperationId, Refusal};
use palisade_sidecar_metadata::state;
use palisade_sidecar_metadata::state::{
    Command, Done, GrantView, NodeId, Outcome, Proposal, Stamp, View,
};
use palisade_sidecar_voter::controller::{
    Decisions, Elector, ElectorRules, EpochEvent, LeaseRules, LeaseTable, NotRenewed, Promise,
    Reading, Run,
};
use uuid::Uuid;

use super::grants;
use super::history::NodeRun;

/// The timings of an ordinary cluster.
pub(super) const LEASE: Duration = Duration::from_secs(4);
pub(super) const RULES: LeaseRules = LeaseRules {
    lease: LEASE,
    node_silent: Duration::from_millis(1500),
    tick_gap_max: Duration::from_secs(1),
};

/// The elector's timeouts, equal to a voter's defaults.
fn elector_rules() -> ElectorRules {
    ElectorRules {
        reconnect: Duration::from_millis(100),
        retry: Duration::from_millis(500),
        drain: LEASE / 4,
        lease_over: RULES.wait(),
        begin: LEASE * 2,
    }
}

/// The maximum drift of the voters' clocks, in ppm. It is within the bound that the lease rules
/// assume.
const DRIFT_PPM_MAX: i32 = 5_000;

/// How many deposed leaders keep pushing.
const DEPOSED_MAX: usize = 2;

/// All grants of one node at one metadata point.
#[derive(Clone, Debug)]
pub(super) struct Push {
    /// The node.
    pub(super) to: NodeId,
    /// Lineage and index.
    pub(super) point: (u64, u64),
    /// All its grants.
    pub(super) grants: Vec<GrantView>,
    /// The replica addresses of all nodes.
    pub(super) peers: BTreeMap<id::NodeId, SocketAddr>,
}

/// A voter that is the leader, or believes that it is.
#[derive(Debug)]
struct Leader {
    /// The state that it has applied.
    view: View,
    leases: LeaseTable,
    clock: SimulatedClock,
}

/// The metadata role as nodes and clients see it.
#[derive(Debug)]
pub(super) struct Metadata {
    /// The last one is the leader. The others were deposed and do not know it.
    leaders: Vec<Leader>,
    /// The current leader's elector.
    elector: Elector,
    terms: u64,
    operations: u128,
    has_majority: bool,
    /// The latest incarnation of each node that has a session.
    sessions: BTreeMap<NodeId, u64>,
}

impl Metadata {
    pub(super) fn new(runtime: &SimulatedRuntime) -> Metadata {
        let mut metadata = Metadata {
            leaders: Vec::new(),
            elector: Elector::new(elector_rules()),
            terms: 0,
            operations: 0,
            has_majority: true,
            sessions: BTreeMap::new(),
        };
        metadata.change_leader(runtime);
        let cluster = Uuid::from_u128(u128::from(runtime.seed()) + 1);
        let formed = metadata.propose(Command::FormCluster { cluster, voters: Vec::new() });
        assert!(matches!(formed, Ok(Done::Nothing)), "{formed:?}");
        metadata
    }

    /// Deposes the leader without telling it. The new leader restarts the timer of every lease.
    pub(super) fn change_leader(&mut self, runtime: &SimulatedRuntime) {
        let clock = SimulatedClock::new(runtime);
        let drift_ppm = runtime.fork_random().i32(-DRIFT_PPM_MAX..=DRIFT_PPM_MAX);
        clock.set_drift(SimulatedClockKind::Boottime, drift_ppm);
        clock.set_drift(SimulatedClockKind::MonotonicRaw, drift_ppm);
        let view = self.leaders.last().map(|leader| leader.view.clone()).unwrap_or_default();
        self.terms += 1;
        let mut leases = LeaseTable::new(RULES);
        let live = view.nodes().filter(|node| !node.gone);
        let runs = live.map(|node| Run { node: node.id.0, incarnation: node.incarnation });
        leases.lead(self.terms, reading(&clock), runs);
        self.leaders.push(Leader { view, leases, clock });
        if self.leaders.len() > DEPOSED_MAX + 1 {
            self.leaders.remove(0);
        }
        self.sessions.clear();
        self.elector.reset();
    }

    /// Makes the majority available or unavailable.
    pub(super) fn set_majority(&mut self, has_majority: bool) {
        self.has_majority = has_majority;
    }

    pub(super) fn has_majority(&self) -> bool {
        self.has_majority
    }

    /// The committed state.
    pub(super) fn view(&self) -> &View {
        &self.leader().view
    }

    /// Commits a change, if there is a majority.
    pub(super) fn propose(&mut self, command: Command) -> Result<Done, Refusal> {
        if !self.has_majority {
            return Err(Refusal::NoMajority);
        }
        self.operations += 1;
        let operation = OperationId(Uuid::from_u128(self.operations));
        let view = &mut self.leader_mut().view;
        let outcomes = view.apply(view.index + 1, &[Proposal { operation, command }]);
        result_of(outcomes.into_iter().next().expect("one proposal has one outcome"))
    }

    /// Evaluates a command without committing it, as any voter can, even without a majority.
    pub(super) fn dry_run(&self, command: &Command) -> Result<Done, Refusal> {
        result_of(self.view().dry_run(command))
    }

    /// Commits the stamp of a node that has a session. Returns whether it was committed.
    pub(super) fn note_stamp(&mut self, by: NodeRun, stamp: Stamp) -> bool {
        let node = NodeId(by.node);
        let incarnation = u64::from(by.incarnation);
        let command = Command::NoteStamps(vec![(node, incarnation, stamp)]);
        self.sessions.get(&node) == Some(&incarnation) && self.propose(command).is_ok()
    }

    /// Registers a node incarnation and opens its session.
    pub(super) fn register(&mut self, command: &Command) -> Result<NodeId, Refusal> {
        let Done::NodeRegistered { node, .. } = self.propose(command.clone())? else {
            unreachable!("a registration answers with the node");
        };
        let incarnation = self.view().node(node).expect("the node has registered").incarnation;
        self.sessions.insert(node, incarnation);
        let run = Run { node: node.0, incarnation };
        let leader = self.leader_mut();
        let now = reading(&leader.clock);
        leader.leases.register(run, now);
        self.elector.connect(run, now);
        Ok(node)
    }

    /// Records that a node's connection closed because its process ended.
    pub(super) fn disconnect(&mut self, by: NodeRun) {
        let now = reading(&self.leader().clock);
        self.elector.disconnect(run_of(by), now);
    }

    /// Runs the elector and returns its decisions.
    pub(super) fn look(&mut self) -> Decisions {
        if !self.has_majority {
            return Decisions::default();
        }
        let leader = self.leaders.last().expect("there is always a leader");
        let now = reading(&leader.clock);
        self.elector.look(&leader.view, &leader.leases.silent(now), now)
    }

    /// Passes a node's promise response to the elector.
    pub(super) fn answered(
        &mut self,
        by: NodeRun,
        partition: state::PartitionId,
        term: u32,
        promise: Promise,
    ) {
        let now = reading(&self.leader().clock);
        self.elector.answer(run_of(by), partition, term, promise, now);
    }

    /// Passes a node's report on an epoch to the elector. An unregistered incarnation has no
    /// session, so its reports are dropped.
    pub(super) fn handle_report(
        &mut self,
        by: NodeRun,
        id: PartitionId,
        epoch: Epoch,
        news: EpochEvent,
    ) {
        let known = self.view().node(NodeId(by.node));
        if known.is_none_or(|node| node.incarnation < u64::from(by.incarnation)) {
            return;
        }
        let epoch = state::Epoch(epoch.packed());
        self.elector.tell(run_of(by), grants::listed(id), epoch, news);
    }

    /// Passes an owner's list of following replicas to the elector.
    pub(super) fn follow(&mut self, grant: &GrantView, following: BTreeSet<NodeId>) {
        self.elector.follow(grant.partition, grant.epoch, following);
    }

    /// Lineage and index of the committed state.
    pub(super) fn point(&self) -> (u64, u64) {
        (self.view().lineage, self.view().index)
    }

    /// Renews a lease and returns the metadata point that it depends on. A majority must confirm
    /// the leader first.
    pub(super) fn renew(&mut self, run: Run) -> Result<(u64, u64), NotRenewed> {
        if !self.has_majority {
            return Err(NotRenewed::NotLeading);
        }
        let leader = self.leader_mut();
        leader.leases.renew(run, reading(&leader.clock))?;
        Ok((leader.view.lineage, leader.view.index))
    }

    /// Checks every lease, declares the incarnations gone whose lease has certainly expired, and
    /// returns them.
    pub(super) fn tick(&mut self) -> Vec<Run> {
        if !self.has_majority {
            return Vec::new();
        }
        let leader = self.leader_mut();
        let now = reading(&leader.clock);
        let gone = leader.leases.tick(now, now).gone;
        for run in &gone {
            let node = NodeId(run.node);
            let incarnation = run.incarnation;
            // The command is refused if a later incarnation has registered, which is fine.
            let _ = self.propose(Command::NodeGone { node, incarnation });
            self.leader_mut().leases.forget(*run);
            self.sessions.remove(&node);
        }
        gone
    }

    /// The leader's push for a node, if the node has a session.
    pub(super) fn push_for(&self, node: NodeId) -> Option<Push> {
        self.sessions.contains_key(&node).then(|| push_of(&self.leader().view, node))
    }

    /// The stale push of a deposed leader, if there is one.
    pub(super) fn stale_push_for(&self, node: NodeId) -> Option<Push> {
        let (_, deposed) = self.leaders.split_last()?;
        deposed.first().map(|leader| push_of(&leader.view, node))
    }

    fn leader(&self) -> &Leader {
        self.leaders.last().expect("there is always a leader")
    }

    fn leader_mut(&mut self) -> &mut Leader {
        self.leaders.last_mut().expect("there is always a leader")
    }
}

fn result_of(outcome: Outcome) -> Result<Done, Refusal> {
    match outcome {
        Outcome::Done(done) => Ok(done),
        Outcome::Refused(refusal) => Err(refusal),
    }
}

fn run_of(by: NodeRun) -> Run {
    Run { node: by.node, incarnation: u64::from(by.incarnation) }
}

fn push_of(view: &View, node: NodeId) -> Push {
    let point = (view.lineage, view.index);
    let peers = grants::peers_of(view);
    Push { to: node, point, grants: view.grants_for(node), peers }
}

fn reading(clock: &SimulatedClock) -> Reading {
    Reading::at(clock.now().monotonic_raw)
}
