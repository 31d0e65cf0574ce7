//! Stands in for the voters: the real state machine and the real lease table, without Raft between them.
//!
//! A majority admits every change in one history. What is simulated is who believes to lead it: a deposed leader keeps
//! the view it had and goes on pushing it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use palisade_engine::id::{self, Epoch, PartitionId};
use palisade_engine::io::clock::Clock;
use palisade_engine::io::simulated::{SimulatedClock, SimulatedClockKind, SimulatedRuntime};
use palisade_sidecar::session::{
    Decisions, Elector, ElectorRules, LeaseRules, LeaseTable, News, NotRenewed, Promise, Reading,
    Run,
};
use palisade_sidecar::state::{
    self, Command, DirectoryCommand, Done, GrantView, NodeId, OperationId, Outcome, Proposal,
    Refusal, Stamp, View,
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

/// What the elector waits for, as a voter has it by default.
fn elector_rules() -> ElectorRules {
    ElectorRules {
        reconnect: Duration::from_millis(100),
        retry: Duration::from_millis(500),
        drain: LEASE / 4,
        lease_over: RULES.wait(),
        begin: LEASE * 2,
    }
}

/// How far the voters' clocks may be off, in millionths: within the bound the lease rules assume.
const DRIFT_PPM_MAX: i32 = 5_000;

/// How many deposed leaders go on pushing.
const DEPOSED_MAX: usize = 2;

/// Everything one node is granted, as of one point of the metadata.
#[derive(Clone, Debug)]
pub(super) struct Push {
    /// The node.
    pub(super) to: NodeId,
    /// Lineage and index.
    pub(super) point: (u64, u64),
    /// All its grants.
    pub(super) grants: Vec<GrantView>,
    /// Where all nodes are.
    pub(super) peers: BTreeMap<id::NodeId, SocketAddr>,
}

/// One voter that leads, or believes to.
#[derive(Debug)]
struct Leader {
    /// As far as it has applied the log.
    view: View,
    leases: LeaseTable,
    clock: SimulatedClock,
}

/// The metadata role as nodes and clients meet it.
#[derive(Debug)]
pub(super) struct Metadata {
    /// The last one leads. Those before it were deposed and do not know it.
    leaders: Vec<Leader>,
    /// The present leader's.
    elector: Elector,
    terms: u64,
    operations: u128,
    has_majority: bool,
    /// The latest run of each node that has a session.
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

    /// Deposes the leader, which learns nothing of it, and has the next one count every lease anew.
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

    /// Takes the majority away, or gives it back.
    pub(super) fn set_majority(&mut self, has_majority: bool) {
        self.has_majority = has_majority;
    }

    pub(super) fn has_majority(&self) -> bool {
        self.has_majority
    }

    /// What the majority has admitted.
    pub(super) fn view(&self) -> &View {
        &self.leader().view
    }

    /// Has the majority admit a change.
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

    fn propose_directory(&mut self, command: &DirectoryCommand) -> Result<Done, Refusal> {
        if !self.has_majority {
            return Err(Refusal::NoMajority);
        }
        let view = &mut self.leader_mut().view;
        result_of(view.apply_directory(view.index + 1, command))
    }

    /// What any voter can tell of a command from its own state, with or without a majority.
    pub(super) fn dry_run(&self, command: &DirectoryCommand) -> Result<Done, Refusal> {
        result_of(self.view().clone().apply_directory(self.view().index + 1, command))
    }

    /// Commits the stamp of a run that has a session, and returns whether it did.
    pub(super) fn note_stamp(&mut self, by: NodeRun, stamp: Stamp) -> bool {
        let (node, incarnation) = (NodeId(by.node), u64::from(by.incarnation));
        let command = DirectoryCommand::NoteStamps(vec![(node, incarnation, stamp)]);
        self.sessions.get(&node) == Some(&incarnation) && self.propose_directory(&command).is_ok()
    }

    /// Begins a session of a run, which is registered by it.
    pub(super) fn register(&mut self, command: &DirectoryCommand) -> Result<NodeId, Refusal> {
        let Done::NodeRegistered { node, .. } = self.propose_directory(command)? else {
            unreachable!("a registration answers with the node");
        };
        let incarnation = self.view().node(node).expect("it has registered").incarnation;
        self.sessions.insert(node, incarnation);
        let run = Run { node: node.0, incarnation };
        let leader = self.leader_mut();
        let now = reading(&leader.clock);
        leader.leases.register(run, now);
        self.elector.connect(run, now);
        Ok(node)
    }

    /// Takes note that a process ended: its connection closes.
    pub(super) fn disconnect(&mut self, by: NodeRun) {
        let now = reading(&self.leader().clock);
        self.elector.disconnect(run_of(by), now);
    }

    /// What is to be done about elections now.
    pub(super) fn look(&mut self) -> Decisions {
        if !self.has_majority {
            return Decisions::default();
        }
        let leader = self.leaders.last().expect("there always is one");
        let now = reading(&leader.clock);
        self.elector.look(&leader.view, &leader.leases.silent(now), now)
    }

    /// Takes the answer of a node to the question for a promise.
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

    /// Takes what a node says of an epoch. A run that has not registered has no session to say it in.
    pub(super) fn told(&mut self, by: NodeRun, id: PartitionId, epoch: Epoch, news: News) {
        let known = self.view().node(NodeId(by.node));
        if known.is_none_or(|node| node.incarnation < u64::from(by.incarnation)) {
            return;
        }
        let epoch = state::Epoch(epoch.packed());
        self.elector.tell(run_of(by), grants::listed(id), epoch, news);
    }

    /// Takes what the owner of a grant says of the copies that follow it.
    pub(super) fn follow(&mut self, grant: &GrantView, following: BTreeSet<NodeId>) {
        self.elector.follow(grant.partition, grant.epoch, following);
    }

    /// Lineage and index of what the majority has admitted.
    pub(super) fn point(&self) -> (u64, u64) {
        (self.view().lineage, self.view().index)
    }

    /// Answers a renewal with the point its lease depends on. A majority confirms the leader first.
    pub(super) fn renew(&mut self, run: Run) -> Result<(u64, u64), NotRenewed> {
        if !self.has_majority {
            return Err(NotRenewed::NotLeading);
        }
        let leader = self.leader_mut();
        leader.leases.renew(run, reading(&leader.clock))?;
        Ok((leader.view.lineage, leader.view.index))
    }

    /// Looks at every lease, and has runs declared gone whose lease has ended for certain. Returns them.
    pub(super) fn tick(&mut self) -> Vec<Run> {
        if !self.has_majority {
            return Vec::new();
        }
        let leader = self.leader_mut();
        let now = reading(&leader.clock);
        let gone = leader.leases.tick(now, now).gone;
        for run in &gone {
            let (node, incarnation) = (NodeId(run.node), run.incarnation);
            // A later run may have registered meanwhile: then nothing is to be said.
            let _ = self.propose(Command::NodeGone { node, incarnation });
            self.leader_mut().leases.forget(*run);
            self.sessions.remove(&node);
        }
        gone
    }

    /// What the leader pushes to a node that has a session with it.
    pub(super) fn push_for(&self, node: NodeId) -> Option<Push> {
        self.sessions.contains_key(&node).then(|| push_of(&self.leader().view, node))
    }

    /// What a deposed leader, if there is one, still pushes.
    pub(super) fn stale_push_for(&self, node: NodeId) -> Option<Push> {
        let (_, deposed) = self.leaders.split_last()?;
        deposed.first().map(|leader| push_of(&leader.view, node))
    }

    fn leader(&self) -> &Leader {
        self.leaders.last().expect("there always is one")
    }

    fn leader_mut(&mut self) -> &mut Leader {
        self.leaders.last_mut().expect("there always is one")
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
    let (point, peers) = ((view.lineage, view.index), grants::peers_of(view));
    Push { to: node, point, grants: view.grants_for(node), peers }
}

fn reading(clock: &SimulatedClock) -> Reading {
    Reading::at(clock.now().monotonic_raw)
}
