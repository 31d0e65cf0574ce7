//! A few simulated nodes that keep copies of one partition, and a stand-in for the metadata role that elects its owners.
//!
//! The stand-in talks to the engines directly: cuts of the network part the copies from each other, not from it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join_all, select};
use palisade_engine::engine::{Coordinator, Engine, EngineConfig, Partition, PartitionStatus};
use palisade_engine::format::{Descriptor, Member, Policy, ReplicaSet};
use palisade_engine::id::{Epoch, NodeId, PartitionId, PartitionIndex, StreamId};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::io::simulated::{
    PowerLoss, SimulatedMachine, SimulatedNetwork, SimulatedRuntime, SimulatedStorage,
};
use palisade_engine::partition::{
    AppendOptions, GateEvent, Grant, GrantError, GrantOutcome, PartitionSpec, PromiseError,
    PromiseRequest, Promised,
};
use palisade_engine::replica::LogPoint;
use palisade_engine::replica::rules::Rules;
use palisade_engine::replica::seal::{Answer, decide};

use crate::workload::batch;
use crate::world::{name, small_segments};

/// The partition that every node has a copy of.
pub const PARTITION: PartitionId = PartitionId { stream: StreamId(5), index: PartitionIndex(0) };

/// Where replicas listen, on every node.
const PORT: u16 = 7_000;

const ARENA_BYTES: usize = 16 << 20;

/// Short, so that it goes round.
const JOURNAL_BYTES: u64 = 4 << 20;

/// Virtual time after which something is taken to hang.
const PATIENCE: Duration = Duration::from_secs(120);

/// How many partitions of its own a node of a crowded cluster has, and how long each pauses between two appends.
const OWN_PARTITIONS: u32 = 3;
const OWN_PAUSE: Duration = Duration::from_micros(100);

/// One node of a [`Cluster`].
#[derive(Debug)]
struct Node {
    id: NodeId,
    machine: SimulatedMachine,
    engine: RefCell<Option<Engine>>,
    runs: Cell<u64>,
    arena_bytes: Cell<usize>,
}

/// The nodes, numbered from 0.
#[derive(Debug)]
pub struct Cluster {
    seed: u64,
    rules: Rules,
    is_crowded: bool,
    runtime: SimulatedRuntime,
    network: SimulatedNetwork,
    nodes: Vec<Node>,
    decided: RefCell<Decided>,
}

/// What the metadata role would know.
#[derive(Clone, Debug, Default)]
struct Decided {
    /// The last term.
    term: u32,
    /// The sets that its successor must seal.
    seal_sets: Vec<ReplicaSet>,
    /// How often a loss was accepted.
    loss_generation: u64,
    /// What the last term says.
    last: Option<Descriptor>,
}

impl Cluster {
    /// Makes `nodes` machines and starts them. Everything follows from the seed.
    #[must_use]
    pub fn new(seed: u64, nodes: u8) -> Cluster {
        Cluster::with_rules(seed, nodes, Rules::default())
    }

    /// The same, but the engines keep only these rules: to show that a test sees what breaks without one.
    #[must_use]
    pub fn with_rules(seed: u64, nodes: u8, rules: Rules) -> Cluster {
        Cluster::make(seed, nodes, rules, false)
    }

    /// The same, and each node has partitions of its own that always append: its journal takes the small groups of all.
    #[must_use]
    pub fn crowded(seed: u64, nodes: u8, rules: Rules) -> Cluster {
        Cluster::make(seed, nodes, rules, true)
    }

    fn make(seed: u64, nodes: u8, rules: Rules, is_crowded: bool) -> Cluster {
        let runtime = SimulatedRuntime::new(seed);
        let network = SimulatedNetwork::new(&runtime);
        let node = |number: u8| Node {
            id: NodeId::new(u32::from(number)).expect("numbers begin at 1"),
            machine: SimulatedMachine::new(&runtime, &network, [10, 0, 0, number].into()),
            engine: RefCell::default(),
            runs: Cell::new(0),
            arena_bytes: Cell::new(ARENA_BYTES),
        };
        let nodes = (1..=nodes).map(node).collect();
        let decided = RefCell::default();
        let cluster = Cluster { seed, rules, is_crowded, runtime, network, nodes, decided };
        for node in 0..cluster.nodes.len() {
            cluster.start(node);
        }
        cluster
    }

    /// Runs a future to its end, and fails if it takes far too long.
    pub fn run<F: Future>(&self, work: F) -> F::Output {
        self.runtime.block_on(async {
            match select(pin!(work), self.runtime.sleep(PATIENCE)).await {
                Either::Left((output, _)) => output,
                Either::Right(_) => {
                    panic!("seed {}: no end in {PATIENCE:?}: {:#?}", self.seed, self.copies())
                }
            }
        })
    }

    /// What every node that runs says of its copy.
    #[must_use]
    pub fn copies(&self) -> Vec<(NodeId, Vec<PartitionStatus>)> {
        let running = |node: &Node| Some((node.id, node.engine.borrow().as_ref()?.partitions()));
        self.nodes.iter().filter_map(running).collect()
    }

    /// Virtual time since the cluster was made.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.runtime.now()
    }

    /// Lets virtual time pass.
    pub async fn sleep(&self, duration: Duration) {
        self.runtime.sleep(duration).await;
    }

    /// Waits until something is true.
    pub async fn until(&self, is_true: impl Fn() -> bool) {
        while !is_true() {
            self.sleep(Duration::from_millis(1)).await;
        }
    }

    /// Starts a node that does not run.
    pub fn start(&self, node: usize) {
        self.start_as(node, |_| {});
    }

    /// Gives a node another amount of memory from its next start on.
    pub fn set_arena(&self, node: usize, arena_bytes: usize) {
        self.nodes[node].arena_bytes.set(arena_bytes);
    }

    /// Starts a node after `change` has had its say about its settings.
    pub fn start_as(&self, node: usize, change: impl FnOnce(&mut EngineConfig)) {
        let Node { id, machine, engine, runs, arena_bytes } = &self.nodes[node];
        runs.set(runs.get() + 1);
        let mut config = EngineConfig::new("/data");
        config.seed = Some(self.seed * 1_000_000 + u64::from(id.get()) * 1_000 + runs.get());
        config.settings = small_segments();
        config.limits.journal_bytes = JOURNAL_BYTES;
        config.rules = self.rules;
        config.coordinator = Some(Coordinator { node: *id, cluster: 7 });
        change(&mut config);
        let opened = self.run(async {
            let environment = machine.environment(arena_bytes.get());
            let engine = Engine::open_on(vec![environment], config).await.expect("it opens");
            let address = self.address(node);
            engine.listen_for_replicas(address).await.expect("nobody else listens there");
            engine
        });
        opened.gate().set_peers(self.addresses());
        engine.replace(Some(opened));
        if self.is_crowded {
            (0..OWN_PARTITIONS).for_each(|index| self.keep_busy(node, index));
        }
    }

    /// Appends to a partition that only this node has, for as long as it runs.
    fn keep_busy(&self, node: usize, index: u32) {
        let (engine, set) = (self.engine(node), self.set(&[node], 1));
        let Node { id, machine, runs, .. } = &self.nodes[node];
        let (id, group) = (*id, machine.group());
        let term = u32::try_from(runs.get()).expect("few runs");
        let partition = PartitionId { stream: StreamId(6), index: PartitionIndex(index) };
        let descriptor = Descriptor {
            term,
            set,
            seal_sets: Vec::new(),
            policy: Policy::SelfElect,
            loss_generation: 0,
            successors: Vec::new(),
        };
        let grant = Grant {
            partition,
            epoch: Epoch::named(term, id),
            policy: descriptor.policy,
            lineage: 1,
            index: u64::from(term),
            descriptor,
            start: None,
        };
        let runtime = group.clone();
        group.spawn(Box::pin(async move {
            let name = name(&format!("own/{index}"));
            let spec = PartitionSpec { id: partition, name, settings: small_segments() };
            let own = engine.create_partition(spec).await.expect("there is room");
            engine.gate().grant(grant).await.expect("nobody else owns it");
            while own.append(batch(&["busy".into()]), AppendOptions::default()).await.is_ok() {
                runtime.sleep(OWN_PAUSE).await;
            }
        }));
    }

    /// Kills the process of a node; what it was writing may land later.
    pub fn kill(&self, node: usize) {
        self.nodes[node].machine.kill_process();
        self.nodes[node].engine.replace(None);
    }

    /// Stops a node's process where it is, or lets it go on.
    pub fn pause(&self, node: usize, is_paused: bool) {
        let process = self.nodes[node].machine.group();
        match is_paused {
            true => process.pause(),
            false => process.resume(),
        }
    }

    /// Cuts the power of a node; what it had not synced is gone.
    pub fn lose_power(&self, node: usize) {
        self.nodes[node].machine.lose_power(PowerLoss::LoseUnsynced);
        self.nodes[node].engine.replace(None);
    }

    /// Puts a new machine with an empty disk in the place of one.
    pub fn wipe(&mut self, node: usize) {
        self.kill(node);
        let host = self.host(node);
        self.nodes[node].machine = SimulatedMachine::new(&self.runtime, &self.network, host);
    }

    /// The engine of a node that runs.
    #[must_use]
    pub fn engine(&self, node: usize) -> Engine {
        self.nodes[node].engine.borrow().clone().expect("the node runs")
    }

    /// The copy on a node that runs.
    #[must_use]
    pub fn copy(&self, node: usize) -> Partition {
        self.engine(node).partition(&PARTITION).expect("an election has made it")
    }

    /// The disk of a node.
    #[must_use]
    pub fn storage(&self, node: usize) -> &SimulatedStorage {
        self.nodes[node].machine.storage()
    }

    /// The network between the nodes.
    #[must_use]
    pub fn network(&self) -> &SimulatedNetwork {
        &self.network
    }

    /// The address of a node's machine.
    #[must_use]
    pub fn host(&self, node: usize) -> IpAddr {
        self.nodes[node].machine.host()
    }

    /// Cuts a node off from all others, or ends that.
    pub fn isolate(&self, node: usize, is_isolated: bool) {
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            match is_isolated {
                true => self.network.cut_both(self.host(node), self.host(other)),
                false => {
                    self.network.heal(self.host(node), self.host(other));
                    self.network.heal(self.host(other), self.host(node));
                }
            }
        }
    }

    /// A replica set of nodes that run.
    #[must_use]
    pub fn set(&self, members: &[usize], ack_quorum: u8) -> ReplicaSet {
        let member = |node: &usize| Member {
            node: self.nodes[*node].id,
            storage: self.engine(*node).storage(),
        };
        ReplicaSet { members: members.iter().map(member).collect(), ack_quorum }
    }

    /// Takes a new term with that set, has the nodes `asked` promise it, and grants it to `owner`, from the point that
    /// wins. Does not wait for the epoch to be ready.
    ///
    /// # Errors
    ///
    /// As [`palisade_engine::engine::Gate::grant`].
    pub async fn elect(
        &self,
        owner: usize,
        set: &ReplicaSet,
        asked: &[usize],
    ) -> Result<GrantOutcome, GrantError> {
        let (descriptor, start) = self.seal(set, asked).await;
        self.grant(owner, descriptor, start).await
    }

    /// The first half of an election: a new term, and the point that wins among the nodes `asked`.
    pub(crate) async fn seal(
        &self,
        set: &ReplicaSet,
        asked: &[usize],
    ) -> (Descriptor, Option<LogPoint>) {
        let descriptor = self.next_term(set);
        let seal_sets = descriptor.seal_sets.clone();
        let answers = join_all(asked.iter().map(|node| self.promise(*node, &descriptor))).await;
        let answers: Vec<_> = asked
            .iter()
            .zip(answers)
            .filter_map(|(node, answer)| {
                let Promised { storage, last, .. } = answer.ok()?;
                Some(Answer { member: Member { node: self.nodes[*node].id, storage }, last })
            })
            .collect();
        let start = decide(&seal_sets, &answers);
        assert!(start.is_some() || seal_sets.is_empty(), "too few answers to seal {seal_sets:?}");
        // Every set is settled before the next change in these tests.
        self.decided.borrow_mut().seal_sets = vec![set.clone()];
        (descriptor, start)
    }

    /// Takes a new term with that set, and asks one node to promise it.
    ///
    /// # Errors
    ///
    /// As [`palisade_engine::engine::Gate::promise`].
    pub async fn ask(&self, node: usize, set: &ReplicaSet) -> Result<Promised, PromiseError> {
        self.promise(node, &self.next_term(set)).await
    }

    /// Has the next owner start from the log of one node, whatever the others have: an operator has accepted that, or
    /// whoever elects makes a mistake.
    pub fn start_from(&self, node: usize, is_accepted: bool) {
        let alone = self.set(&[node], 1);
        let mut decided = self.decided.borrow_mut();
        decided.seal_sets = vec![alone];
        decided.loss_generation += u64::from(is_accepted);
    }

    fn next_term(&self, set: &ReplicaSet) -> Descriptor {
        let mut decided = self.decided.borrow_mut();
        decided.term += 1;
        let descriptor = Descriptor {
            term: decided.term,
            set: set.clone(),
            seal_sets: decided.seal_sets.clone(),
            policy: Policy::SelfElect,
            loss_generation: decided.loss_generation,
            successors: self.nodes.iter().map(|node| node.id).collect(),
        };
        decided.last = Some(descriptor.clone());
        descriptor
    }

    /// What the last term says.
    #[must_use]
    pub fn last_term(&self) -> Descriptor {
        self.decided.borrow().last.clone().expect("a term was taken")
    }

    pub(crate) async fn grant(
        &self,
        owner: usize,
        descriptor: Descriptor,
        start: Option<LogPoint>,
    ) -> Result<GrantOutcome, GrantError> {
        let grant = Grant {
            partition: PARTITION,
            epoch: Epoch::named(descriptor.term, self.nodes[owner].id),
            policy: descriptor.policy,
            lineage: 1,
            index: u64::from(descriptor.term),
            descriptor,
            start,
        };
        self.engine(owner).gate().grant(grant).await
    }

    async fn promise(
        &self,
        node: usize,
        descriptor: &Descriptor,
    ) -> Result<Promised, PromiseError> {
        let request = request(descriptor);
        loop {
            match self.engine(node).gate().promise(vec![request.clone()]).await.remove(0) {
                Err(PromiseError::Busy { retry_after }) => self.sleep(retry_after).await,
                answer => return answer,
            }
        }
    }

    /// Has a node drop the records of its copy, on the word of a term that does without it.
    ///
    /// # Errors
    ///
    /// As [`palisade_engine::engine::Gate::remove_copy`].
    pub async fn remove_copy(&self, node: usize, term: &Descriptor) -> Result<(), PromiseError> {
        self.engine(node).gate().remove_copy(request(term)).await
    }

    /// Elects `owner` among `set`, asking everybody in it who runs, and waits until it serves.
    pub async fn elect_and_wait(&self, owner: usize, set: &ReplicaSet) -> Epoch {
        let runs = |node: &usize| self.nodes[*node].engine.borrow().is_some();
        let asked: Vec<usize> = (0..self.nodes.len()).filter(runs).collect();
        let outcome = self.elect(owner, set, &asked).await.expect("the grant is the newest");
        // A sole copy is ready at once.
        if !outcome.ready {
            self.ready(owner, outcome.epoch).await;
        }
        outcome.epoch
    }

    /// Waits until a node says that its epoch is ready.
    pub async fn ready(&self, node: usize, expected: Epoch) {
        let events = self.engine(node).gate().events();
        loop {
            match events.next().await.expect("the engine is open") {
                GateEvent::Ready { epoch, .. } if epoch == expected => return,
                GateEvent::NoSource { .. }
                | GateEvent::NotBegun { .. }
                | GateEvent::Halted { .. } => panic!("never ready"),
                _ => {}
            }
        }
    }

    /// Waits until every one of `nodes` knows that everything up to `end` is committed.
    pub async fn committed_on(&self, nodes: &[usize], end: u64) {
        let has_all = |node: &usize| self.copy(*node).watermarks().committed.0 >= end;
        self.until(|| nodes.iter().all(has_all)).await;
    }

    fn address(&self, node: usize) -> SocketAddr {
        SocketAddr::new(self.host(node), PORT)
    }

    fn addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        (0..self.nodes.len()).map(|node| (self.nodes[node].id, self.address(node))).collect()
    }
}

fn request(descriptor: &Descriptor) -> PromiseRequest {
    PromiseRequest {
        partition: PARTITION,
        name: name("s/0"),
        epoch: Epoch::promise_of(descriptor.term),
        descriptor: descriptor.clone(),
        settings: small_segments(),
    }
}
