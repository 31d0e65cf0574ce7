//! Simulated nodes that replicate one partition, and a stand-in for the metadata role that elects
//! its owners.
//!
//! The stand-in calls the engines directly, so a network partition only separates the replicas from
//! each other.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join_all, select};
use palisade_engine::cluster::seal::{Answer, decide};
use palisade_engine::cluster::{
    Coordinator, Descriptor, GateEvent, Grant, GrantError, GrantOutcome, LogPoint, Member, Policy,
    PromiseError, PromiseRequest, Promised, ReplicaSet,
};
use palisade_engine::id::{NodeId, PartitionIndex, StreamId};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::status::PartitionStatus;
use palisade_engine::{
    AppendOptions, Engine, EngineConfig, Epoch, Partition, PartitionId, PartitionSpec,
};
use palisade_engine_format::rules::Rules;
use palisade_engine_simulation::{
    PowerLoss, SimulatedClockKind, SimulatedMachine, SimulatedNetwork, SimulatedRuntime,
    SimulatedStorage,
};

use crate::workload::batch;
use crate::world::{name, small_segments};

/// The partition that every node replicates.
pub const PARTITION: PartitionId = PartitionId { stream: StreamId(5), index: PartitionIndex(0) };

/// The replica port of every node.
const PORT: u16 = 7_000;

const ARENA_BYTES: usize = 16 << 20;

/// Small, so that the journal wraps around.
const JOURNAL_BYTES: u64 = 4 << 20;

/// The virtual time after which a test counts as hung.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The number of unreplicated partitions on each node of a crowded cluster, and the pause between
/// their appends.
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

/// What else is on a node, which decides where the replica's records go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Neighbourhood {
    /// Nothing: straight to segment files.
    Alone,
    /// Busy partitions: through the journal to segment files.
    Crowded,
    /// The node shares its storage from the start: through the journal to packs.
    Packed,
}

/// The nodes, numbered from 0.
#[derive(Debug)]
pub struct Cluster {
    seed: u64,
    rules: Rules,
    neighbourhood: Neighbourhood,
    runtime: SimulatedRuntime,
    network: SimulatedNetwork,
    nodes: Vec<Node>,
    metadata: RefCell<MetadataState>,
}

/// The state that the metadata role would keep.
#[derive(Clone, Debug, Default)]
struct MetadataState {
    /// The last term.
    term: u32,
    /// The replica sets that the next term must seal.
    seal_sets: Vec<ReplicaSet>,
    /// The number of unclean elections.
    loss_generation: u64,
    /// The descriptor of the last term.
    last: Option<Descriptor>,
}

impl Cluster {
    /// Creates and starts `nodes` machines. The seed determines the whole run.
    #[must_use]
    pub fn new(seed: u64, nodes: u8) -> Cluster {
        Cluster::with_rules(seed, nodes, Rules::default())
    }

    /// Like [`Cluster::new`], but the engines enforce only `rules`. Tests use it to show that they
    /// detect a missing rule.
    #[must_use]
    pub fn with_rules(seed: u64, nodes: u8, rules: Rules) -> Cluster {
        Cluster::make(seed, nodes, rules, Neighbourhood::Alone)
    }

    /// Like [`Cluster::with_rules`], but each node also has busy unreplicated partitions, so that
    /// all small groups go through its journal.
    #[must_use]
    pub fn crowded(seed: u64, nodes: u8, rules: Rules) -> Cluster {
        Cluster::make(seed, nodes, rules, Neighbourhood::Crowded)
    }

    /// Like [`Cluster::new`], but the replicas have rows in a table, and their records are packed.
    #[must_use]
    pub fn packed(seed: u64, nodes: u8) -> Cluster {
        Cluster::make(seed, nodes, Rules::default(), Neighbourhood::Packed)
    }

    fn make(seed: u64, nodes: u8, rules: Rules, neighbourhood: Neighbourhood) -> Cluster {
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
        let metadata = RefCell::default();
        let cluster = Cluster { seed, rules, neighbourhood, runtime, network, nodes, metadata };
        for node in 0..cluster.nodes.len() {
            cluster.start(node);
        }
        cluster
    }

    /// Runs a future to completion, and panics on a timeout.
    pub fn run<F: Future>(&self, work: F) -> F::Output {
        self.runtime.block_on(async {
            match select(pin!(work), self.runtime.sleep(TIMEOUT)).await {
                Either::Left((output, _)) => output,
                Either::Right(_) => {
                    panic!(
                        "seed {}: timed out after {TIMEOUT:?}: {:#?}",
                        self.seed,
                        self.replicas()
                    )
                }
            }
        })
    }

    /// The partition status of every running node.
    #[must_use]
    pub fn replicas(&self) -> Vec<(NodeId, Vec<PartitionStatus>)> {
        let running = |node: &Node| Some((node.id, node.engine.borrow().as_ref()?.partitions()));
        self.nodes.iter().filter_map(running).collect()
    }

    /// The virtual time since the cluster was created.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.runtime.now()
    }

    /// Sleeps in virtual time.
    pub async fn sleep(&self, duration: Duration) {
        self.runtime.sleep(duration).await;
    }

    /// Waits until a condition holds.
    pub async fn until(&self, is_true: impl Fn() -> bool) {
        while !is_true() {
            self.sleep(Duration::from_millis(1)).await;
        }
    }

    /// Steps the wall clock of every node forward.
    pub fn skip_wall_time(&self, duration: Duration) {
        for node in &self.nodes {
            node.machine.clock().jump(SimulatedClockKind::Wall, duration);
        }
    }

    /// Starts a stopped node.
    pub fn start(&self, node: usize) {
        self.start_as(node, |_| {});
    }

    /// Sets a node's arena size, from its next start on.
    pub fn set_arena(&self, node: usize, arena_bytes: usize) {
        self.nodes[node].arena_bytes.set(arena_bytes);
    }

    /// Starts a node with a configuration that `change` has adjusted.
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
        if self.neighbourhood == Neighbourhood::Packed {
            config.rules = config.rules.packing_few_partitions();
        }
        let opened = self.run(async {
            let environment = machine.environment(arena_bytes.get());
            let engine =
                Engine::open_on(vec![environment], config).await.expect("the engine opens");
            let address = self.address(node);
            engine.listen_for_replicas(address).await.expect("the replica port is free");
            engine
        });
        opened.gate().set_peers(self.addresses());
        engine.replace(Some(opened));
        if self.neighbourhood == Neighbourhood::Crowded {
            (0..OWN_PARTITIONS).for_each(|index| self.keep_busy(node, index));
        }
    }

    /// Keeps appending to an unreplicated partition for as long as the node runs.
    fn keep_busy(&self, node: usize, index: u32) {
        let engine = self.engine(node);
        let set = self.set(&[node], 1);
        let Node { id, machine, runs, .. } = &self.nodes[node];
        let id = *id;
        let group = machine.group();
        let term = u32::try_from(runs.get()).expect("the incarnation fits in a term");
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
            let own = engine.create_partition(spec).await.expect("the disk has space");
            engine.gate().grant(grant).await.expect("the partition has no other owner");
            while own.append(batch(&["busy".into()]), AppendOptions::default()).await.is_ok() {
                runtime.sleep(OWN_PAUSE).await;
            }
        }));
    }

    /// Kills a node's process. Its writes in flight may still land.
    pub fn kill(&self, node: usize) {
        self.nodes[node].machine.kill_process();
        self.nodes[node].engine.replace(None);
    }

    /// Pauses or resumes a node's process.
    pub fn pause(&self, node: usize, is_paused: bool) {
        let process = self.nodes[node].machine.group();
        if is_paused { process.pause() } else { process.resume() }
    }

    /// Cuts a node's power. All unsynced writes are lost.
    pub fn lose_power(&self, node: usize) {
        self.nodes[node].machine.lose_power(PowerLoss::LoseUnsynced);
        self.nodes[node].engine.replace(None);
    }

    /// Replaces a node's machine with one that has an empty disk.
    pub fn wipe(&mut self, node: usize) {
        self.kill(node);
        let host = self.host(node);
        self.nodes[node].machine = SimulatedMachine::new(&self.runtime, &self.network, host);
    }

    /// The engine of a running node.
    #[must_use]
    pub fn engine(&self, node: usize) -> Engine {
        self.nodes[node].engine.borrow().clone().expect("the node is running")
    }

    /// The replica on a running node.
    #[must_use]
    pub fn replica(&self, node: usize) -> Partition {
        self.engine(node).partition(&PARTITION).expect("an election has created the replica")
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

    /// Partitions a node from all others, or reconnects it.
    pub fn isolate(&self, node: usize, is_isolated: bool) {
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            if is_isolated {
                self.network.cut_both(self.host(node), self.host(other))
            } else {
                self.network.heal(self.host(node), self.host(other));
                self.network.heal(self.host(other), self.host(node));
            }
        }
    }

    /// Builds a replica set from running nodes.
    #[must_use]
    pub fn set(&self, members: &[usize], ack_quorum: u8) -> ReplicaSet {
        let member = |node: &usize| Member {
            node: self.nodes[*node].id,
            storage: self.engine(*node).storage(),
        };
        ReplicaSet { members: members.iter().map(member).collect(), ack_quorum }
    }

    /// Starts a new term with `set`, collects promises from the nodes in `asked`, and grants the
    /// term to `owner` at the winning log point. Does not wait for the epoch to be ready.
    ///
    /// # Errors
    ///
    /// As [`palisade_engine::cluster::Gate::grant`].
    pub async fn elect(
        &self,
        owner: usize,
        set: &ReplicaSet,
        asked: &[usize],
    ) -> Result<GrantOutcome, GrantError> {
        let (descriptor, start) = self.seal(set, asked).await;
        self.grant(owner, descriptor, start).await
    }

    /// Runs the first half of an election. Returns the new term's descriptor and the winning log
    /// point among the nodes in `asked`.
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
        // In these tests, every set is settled before the next change.
        self.metadata.borrow_mut().seal_sets = vec![set.clone()];
        (descriptor, start)
    }

    /// Starts a new term with `set`, and asks one node to promise it.
    ///
    /// # Errors
    ///
    /// As [`palisade_engine::cluster::Gate::promise`].
    pub async fn ask(&self, node: usize, set: &ReplicaSet) -> Result<Promised, PromiseError> {
        self.promise(node, &self.next_term(set)).await
    }

    /// Makes the next owner start from one node's log, regardless of the other logs. With
    /// `is_accepted` this is an unclean election. Without it, it models a faulty coordinator.
    pub fn start_from(&self, node: usize, is_accepted: bool) {
        let alone = self.set(&[node], 1);
        let mut metadata = self.metadata.borrow_mut();
        metadata.seal_sets = vec![alone];
        metadata.loss_generation += u64::from(is_accepted);
    }

    fn next_term(&self, set: &ReplicaSet) -> Descriptor {
        let mut metadata = self.metadata.borrow_mut();
        metadata.term += 1;
        let descriptor = Descriptor {
            term: metadata.term,
            set: set.clone(),
            seal_sets: metadata.seal_sets.clone(),
            policy: Policy::SelfElect,
            loss_generation: metadata.loss_generation,
            successors: self.nodes.iter().map(|node| node.id).collect(),
        };
        metadata.last = Some(descriptor.clone());
        descriptor
    }

    /// The descriptor of the last term.
    #[must_use]
    pub fn last_term(&self) -> Descriptor {
        self.metadata.borrow().last.clone().expect("a term has started")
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

    /// Makes a node drop its replica's records, on the authority of a term whose set excludes it.
    ///
    /// # Errors
    ///
    /// As [`palisade_engine::cluster::Gate::remove_copy`].
    pub async fn remove_copy(&self, node: usize, term: &Descriptor) -> Result<(), PromiseError> {
        self.engine(node).gate().remove_copy(request(term)).await
    }

    /// Elects `owner` for `set` with promises from all running nodes, and waits until it serves.
    pub async fn elect_and_wait(&self, owner: usize, set: &ReplicaSet) -> Epoch {
        let runs = |node: &usize| self.nodes[*node].engine.borrow().is_some();
        let asked: Vec<usize> = (0..self.nodes.len()).filter(runs).collect();
        let outcome = self.elect(owner, set, &asked).await.expect("the grant is the newest");
        // A sole replica is ready immediately.
        if !outcome.ready {
            self.ready(owner, outcome.epoch).await;
        }
        outcome.epoch
    }

    /// Waits until a node reports that its epoch is ready.
    pub async fn ready(&self, node: usize, expected: Epoch) {
        let events = self.engine(node).gate().events();
        loop {
            match events.next().await.expect("the engine is open") {
                GateEvent::Ready { epoch, .. } if epoch == expected => return,
                GateEvent::NoSource { .. }
                | GateEvent::NotBegun { .. }
                | GateEvent::Halted { .. } => panic!("the epoch did not become ready"),
                _ => {}
            }
        }
    }

    /// Waits until the committed offset has reached `end` on all of `nodes`.
    pub async fn committed_on(&self, nodes: &[usize], end: u64) {
        let has_all = |node: &usize| self.replica(*node).watermarks().committed.0 >= end;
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
