//! One node: a machine with the real engine, and a small agent that connects it to the metadata.
//!
//! The agent runs in the machine's process, so it is paused and killed with the engine.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::cluster::{Coordinator, GrantError, Lease, RetentionGate};
use palisade_engine::id::{NodeId, StorageId};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Engine, EngineConfig, Epoch, PartitionId};
use palisade_engine_simulation::{SimulatedMachine, SimulatedNetwork, SimulatedRuntime};
use palisade_sidecar::types::Refusal;
use palisade_sidecar_metadata::state;
use palisade_sidecar_metadata::state::{Command, GrantView, RegisterNode};
use palisade_sidecar_voter::controller::{EpochEvent, NotRenewed, Run};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::directory::{DIRECTORY, Directory};
use super::elector::Reports;
use super::grants;
use super::history::{Event, NodeRun};
use super::metadata::{LEASE, Push};
use super::world::Cluster;

const REPLICA_PORT: u16 = 7_003;

/// The memory of one shard.
const ARENA_BYTES: usize = 8 << 20;

/// Small, so that segments roll in a short run.
const SEGMENT_BYTES: u64 = 64 << 10;

/// How often a lease is renewed.
const RENEWAL: Duration = Duration::from_millis(500);

/// How often a directory advances its generation.
const GENERATION: Duration = Duration::from_secs(1);

/// How long to wait before the next attempt to reach the metadata.
const RETRY: Duration = Duration::from_millis(300);

/// A machine of the cluster. It outlives its incarnations.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) name: String,
    host: IpAddr,
    directory: RefCell<Directory>,
    /// The age of each storage when the metadata last recorded its stamp.
    noted: RefCell<BTreeMap<u32, u64>>,
    /// The ordinals of the node's latest storage id and latest name.
    storage_last: Cell<u32>,
    name_last: Cell<u32>,
    /// Set at registration, and cleared by a wipe.
    id: Cell<Option<state::NodeId>>,
    /// A restore does not roll this back, because a real node gets a higher incarnation when it
    /// registers.
    incarnation: Cell<u32>,
    /// The number of shards at the next start.
    pub(super) shards: Cell<usize>,
    running: RefCell<Option<Running>>,
    /// This incarnation's latest report on each partition.
    pub(super) reports: RefCell<Reports>,
    /// Whether the node is partitioned from the metadata role.
    pub(super) is_partitioned: Cell<bool>,
    pub(super) is_paused: Cell<bool>,
    pub(super) has_stopped_clock: Cell<bool>,
    /// Whether a process is running, even if it is not ready.
    pub(super) is_up: Cell<bool>,
}

/// An engine that is open.
#[derive(Clone, Debug)]
pub(super) struct Running {
    pub(super) run: NodeRun,
    pub(super) engine: Engine,
    inbox: UnboundedSender<Push>,
}

impl Node {
    pub(super) fn new(runtime: &SimulatedRuntime, network: &SimulatedNetwork, number: u8) -> Node {
        let host = IpAddr::from([10, 0, 0, number]);
        Node {
            name: format!("n{number}"),
            host,
            directory: RefCell::new(Directory::empty(
                SimulatedMachine::new(runtime, network, host),
                0,
            )),
            noted: RefCell::default(),
            storage_last: Cell::new(0),
            name_last: Cell::new(0),
            id: Cell::new(None),
            incarnation: Cell::new(0),
            shards: Cell::new(1),
            running: RefCell::new(None),
            reports: RefCell::default(),
            is_partitioned: Cell::new(false),
            is_paused: Cell::new(false),
            has_stopped_clock: Cell::new(false),
            is_up: Cell::new(false),
        }
    }

    pub(super) fn machine(&self) -> SimulatedMachine {
        self.directory().machine.clone()
    }

    pub(super) fn directory(&self) -> Ref<'_, Directory> {
        self.directory.borrow()
    }

    /// Replaces the directory of a stopped node, and returns the old one.
    pub(super) fn replace_directory(&self, directory: Directory) -> Directory {
        self.directory.replace(directory)
    }

    /// Whether the metadata has a later stamp for a copy's storage id than the copy does.
    pub(super) fn has_outlived(&self, copy: &Directory) -> bool {
        self.noted.borrow().get(&copy.storage).is_some_and(|noted| *noted > copy.age)
    }

    fn note_stamp(&self, storage: u32, age: u64) {
        let mut noted = self.noted.borrow_mut();
        let noted = noted.entry(storage).or_default();
        *noted = age.max(*noted);
    }

    fn next_storage(&self) -> u32 {
        self.storage_last.set(self.storage_last.get() + 1);
        self.storage_last.get()
    }

    pub(super) fn running(&self) -> Option<Running> {
        self.running.borrow().clone()
    }

    /// Starts the next incarnation.
    pub(super) fn start(self: &Rc<Node>, cluster: &Rc<Cluster>) {
        self.incarnation.set(self.incarnation.get() + 1);
        self.directory.borrow_mut().begin(self.incarnation.get());
        self.is_up.set(true);
        let machine = self.machine();
        // This also boots a machine that lost power. Each shard gets its own environment.
        let environments =
            (0..self.shards.get()).map(|_| machine.environment(ARENA_BYTES)).collect();
        let group = machine.group();
        let node = self.clone();
        let cluster = cluster.clone();
        group.clone().spawn(Box::pin(async move {
            let agent = Agent {
                node: node.clone(),
                cluster: cluster.clone(),
                runtime: Rc::new(group),
                renewed: Rc::new(Cell::new(cluster.now())),
                granted: Rc::default(),
            };
            agent.check_old_copy().await;
            let id = agent.first_registration().await;
            let mut config = node.config(&cluster, id);
            // In two runs of three, the replicas are packed, as most of a large node's are.
            if !cluster.seed().is_multiple_of(3) {
                config.rules = config.rules.packing_few_partitions();
            }
            match Engine::open_on(environments, config).await {
                Ok(engine) => agent.run(id, engine).await,
                Err(error) => {
                    cluster.note_text(format!("{} fails to open: {error}", node.name));
                    node.is_up.set(false);
                }
            }
        }));
    }

    /// Records that the caller has ended the process. Returns the incarnation, if its engine was
    /// open.
    pub(super) fn ended(&self) -> Option<NodeRun> {
        self.is_up.set(false);
        self.is_paused.set(false);
        self.reports.borrow_mut().clear();
        let running = self.running.take();
        running.map(|running| running.run)
    }

    /// Replaces a stopped node's machine with an empty one. A node with a new name gets a new id.
    pub(super) fn wipe(&self, runtime: &SimulatedRuntime, keeps_name: bool) {
        let empty = SimulatedMachine::new(runtime, self.machine().network(), self.host);
        self.replace_directory(Directory::empty(empty, self.next_storage()));
        self.name_last.set(self.name_last.get() + u32::from(!keeps_name));
        self.id.set(None);
    }

    /// Delivers a push to the current incarnation.
    pub(super) fn push(&self, push: Push) {
        if let Some(running) = &*self.running.borrow() {
            // An incarnation that is shutting down no longer receives.
            let _ = running.inbox.send(push);
        }
    }

    pub(super) fn id(&self) -> Option<state::NodeId> {
        self.id.get()
    }

    /// The address on which the node accepts replica connections.
    pub(super) fn replica_address(&self) -> SocketAddr {
        SocketAddr::new(self.host, REPLICA_PORT)
    }

    /// The storage id by which replica sets refer to the node's directory.
    pub(super) fn storage_id(&self) -> state::StorageId {
        self.directory().history.storage()
    }

    fn config(&self, cluster: &Cluster, id: state::NodeId) -> EngineConfig {
        let mut config = EngineConfig::new(DIRECTORY);
        let run = u64::from(self.incarnation.get()) << 8 | u64::from(id.0);
        config.seed = Some(cluster.seed().wrapping_mul(1 << 24).wrapping_add(run));
        config.arena_bytes = ARENA_BYTES;
        config.settings.segment_bytes = SEGMENT_BYTES;
        config.settings.first_segment_bytes = SEGMENT_BYTES;
        config.limits.journal_bytes = if cluster.seed() % 3 == 1 { 128 << 10 } else { 1 << 20 };
        config.limits.tail_bytes_max = 64 << 10;
        config.storage = Some(StorageId(self.storage_id().0.as_u128()));
        let node = NodeId::new(id.0).expect("the metadata counts nodes from 1");
        config.coordinator = Some(Coordinator { node, cluster: 1 });
        config
    }

    pub(super) fn registration(&self) -> RegisterNode {
        RegisterNode {
            name: format!("{}-{}", self.name, self.name_last.get()),
            rack: String::new(),
            incarnation: u64::from(self.incarnation.get()),
            storage: self.storage_id(),
            data_address: self.replica_address().to_string(),
            admin_address: format!("{}:7002", self.host),
            known_as: self.id(),
        }
    }

    fn register_command(&self) -> Command {
        Command::StartNode {
            node: self.registration(),
            history: self.directory().history.clone(),
            host: None,
        }
    }
}

/// Connects the engine to the metadata role for one incarnation.
#[derive(Clone, Debug)]
pub(super) struct Agent {
    pub(super) node: Rc<Node>,
    pub(super) cluster: Rc<Cluster>,
    pub(super) runtime: Rc<dyn Runtime>,
    /// When a renewal was last answered, in true time.
    pub(super) renewed: Rc<Cell<Duration>>,
    /// The grants of the last applied push.
    pub(super) granted: Rc<RefCell<Vec<GrantView>>>,
}

impl Agent {
    /// Makes a stale copy check with a voter before its engine opens. It waits until it reaches
    /// one, because a copy that reaches no witness cannot be detected.
    async fn check_old_copy(&self) {
        while self.node.directory().is_old_copy {
            self.cluster.network_delay().await;
            if self.node.is_partitioned.get() {
                self.runtime.sleep(RETRY).await;
                continue;
            }
            let verdict = self.cluster.metadata().dry_run(&self.node.register_command());
            assert!(
                matches!(verdict, Err(Refusal::DirectoryBehind { .. })),
                "a stale copy: {verdict:?}"
            );
            let storage = self.node.next_storage();
            self.node.directory.borrow_mut().renew(storage);
            self.cluster.note_text(format!(
                "{} has a stale directory and takes storage {storage}",
                self.node.name
            ));
        }
    }

    /// Periodically advances the directory's generation and reports the stamp to the metadata.
    async fn advance(self, run: NodeRun) {
        loop {
            self.runtime.sleep(GENERATION).await;
            self.node.directory.borrow_mut().advance();
            let stamp = self.node.directory().history.stamp();
            let age = self.node.directory().age;
            self.cluster.network_delay().await;
            if !self.node.is_partitioned.get() && self.cluster.metadata().note_stamp(run, stamp) {
                self.node.note_stamp(run.storage, age);
            }
        }
    }

    /// Returns the node's id, and registers first if the node has none.
    async fn first_registration(&self) -> state::NodeId {
        if let Some(id) = self.node.id() {
            return id;
        }
        self.register().await
    }

    async fn register(&self) -> state::NodeId {
        loop {
            self.cluster.network_delay().await;
            if !self.node.is_partitioned.get() {
                let registered = self.cluster.metadata().register(&self.node.register_command());
                if let Ok(id) = registered {
                    self.node.directory.borrow_mut().history.admit();
                    self.node.note_stamp(self.node.directory().storage, self.node.directory().age);
                    self.node.id.set(Some(id));
                    self.cluster.push_to(&self.node);
                    if let Some(running) = self.node.running() {
                        self.cluster.report_again(&self.node, running.run);
                    }
                    return id;
                }
            }
            self.runtime.sleep(RETRY).await;
        }
    }

    async fn run(&self, id: state::NodeId, engine: Engine) {
        let storage = self.node.directory().storage;
        let incarnation = self.node.incarnation.get();
        let run = NodeRun { node: id.0, storage, incarnation };
        let retention = RetentionGate::enable(&engine.gate());
        let (inbox, pushes) = unbounded_channel();
        self.cluster.note_text(format!("{} is up as {run}", self.node.name));
        for set_aside in &engine.report().set_aside {
            self.cluster.note_text(format!("{run} has an offline partition: {set_aside:?}"));
        }
        for status in engine.partitions() {
            let Some(log) = self.cluster.log_of(&status.id) else { continue };
            self.cluster.note(Event::Promised { log, by: run, epoch: status.promised });
        }
        self.connect_replicas(run, &engine).await;
        let running = Running { run, engine: engine.clone(), inbox };
        self.node.running.replace(Some(running));
        let renewals = self.clone();
        let renewed = engine.clone();
        self.runtime.spawn(Box::pin(async move { renewals.renew(run, &renewed).await }));
        self.runtime.spawn(Box::pin(self.clone().run_self_elections(run, engine.clone())));
        self.runtime.spawn(Box::pin(self.clone().advance(run)));
        self.runtime.spawn(Box::pin(self.clone().manage_learners(engine.clone())));
        self.register().await;
        let node = self.node.clone();
        let cluster = self.cluster.clone();
        let runtime = self.runtime.clone();
        let granted = self.granted.clone();
        Applier { node, cluster, runtime, granted, run, engine, retention }.follow(pushes).await;
    }

    /// Listens for replica connections, sets the peers' addresses, and forwards gate events.
    async fn connect_replicas(&self, run: NodeRun, engine: &Engine) {
        let address = self.node.replica_address();
        if let Err(error) = engine.listen_for_replicas(address).await {
            self.cluster.note_text(format!("{run} cannot listen for replicas: {error}"));
        }
        engine.gate().set_peers(grants::peers_of(self.cluster.metadata().view()));
        let node = self.node.clone();
        let cluster = self.cluster.clone();
        let events = engine.gate().events();
        self.runtime.spawn(Box::pin(async move {
            while let Some(event) = events.next().await {
                cluster.handle_event(&node, run, &event);
            }
        }));
    }

    /// Renews the lease periodically. Each renewal is a separate task, so responses can be
    /// reordered.
    async fn renew(&self, run: NodeRun, engine: &Engine) {
        loop {
            let agent = self.clone();
            let engine = engine.clone();
            self.runtime.spawn(Box::pin(async move { agent.renew_once(run, &engine).await }));
            self.runtime.sleep(RENEWAL).await;
        }
    }

    async fn renew_once(&self, run: NodeRun, engine: &Engine) {
        // The lease counts from before the request is sent.
        let sent = engine.clock().now();
        self.cluster.network_delay().await;
        if self.node.is_partitioned.get() {
            return;
        }
        let incarnation = u64::from(run.incarnation);
        let renewed = self.cluster.metadata().renew(Run { node: run.node, incarnation });
        let (lineage, index) = match renewed {
            Ok(point) => point,
            Err(NotRenewed::NotRegistered) => {
                self.register().await;
                return;
            }
            Err(NotRenewed::NotLeading | NotRenewed::Condemned) => return,
        };
        self.cluster.network_delay().await;
        self.renewed.set(self.cluster.now());
        engine.gate().renew(Lease { sent, duration: LEASE, lineage, index });
    }
}

/// Applies pushes in metadata order.
struct Applier {
    node: Rc<Node>,
    cluster: Rc<Cluster>,
    runtime: Rc<dyn Runtime>,
    granted: Rc<RefCell<Vec<GrantView>>>,
    run: NodeRun,
    engine: Engine,
    retention: RetentionGate,
}

impl Applier {
    async fn follow(&self, mut pushes: UnboundedReceiver<Push>) {
        let mut applied = (0, 0);
        let mut peers = 0;
        let mut held: BTreeMap<PartitionId, Epoch> = BTreeMap::new();
        while let Some(push) = pushes.recv().await {
            let is_late = push.point < applied;
            // Nodes are only ever added.
            if push.peers.len() > peers {
                peers = push.peers.len();
                self.engine.gate().set_peers(push.peers.clone());
            }
            if !is_late {
                for (id, epoch) in grants::revoked(&held, &push) {
                    self.revoke(id, epoch).await;
                }
            }
            // Late grants are passed to the engine too, to test that it rejects them. The engine
            // orders grants per partition, so it cannot reject one if it never received the newer
            // grant.
            let is_owed = |id: PartitionId| {
                let is_granted = |it: &GrantView| grants::id_of(it.partition) == id;
                !held.contains_key(&id) && self.granted.borrow().iter().any(is_granted)
            };
            let news = push.grants.iter().map(|grant| grants::grant_of(grant, push.point));
            let news: Vec<_> = news
                .filter(|new| {
                    if is_late {
                        !is_owed(new.partition)
                    } else {
                        held.get(&new.partition) != Some(&new.epoch)
                    }
                })
                .collect();
            let activated = join_all(news.iter().map(|grant| self.activate(&push, grant))).await;
            if is_late {
                continue;
            }
            applied = push.point;
            held = push.grants.iter().map(grants::id_and_epoch).collect();
            for (grant, _) in news.iter().zip(activated).filter(|(_, is_activated)| !is_activated) {
                // The next push offers it again.
                held.remove(&grant.partition);
            }
            self.commit_limits(&push);
            self.engine.gate().applied(applied.0, applied.1);
            self.cluster.note(Event::Applied { by: self.run, point: applied });
            self.granted.replace(push.grants.clone());
            // As on a real node, the lease does not wait until the settings are stored.
            join_all(push.grants.iter().map(|grant| self.store_settings(grant))).await;
        }
    }

    fn commit_limits(&self, push: &Push) {
        for before in &*self.granted.borrow() {
            self.retention.clear(grants::id_of(before.partition));
        }
        for grant in &push.grants {
            let settings = grants::settings_of(grant, self.engine.config().settings);
            self.retention.set(grants::id_of(grant.partition), settings.retention);
        }
    }

    /// After a failure, the next push tries again.
    async fn store_settings(&self, grant: &GrantView) {
        let settings = grants::settings_of(grant, self.engine.config().settings);
        if let Some(partition) = self.engine.partition(&grants::id_of(grant.partition))
            && partition.settings().await.is_ok_and(|stored| stored != settings)
            && let Err(error) = partition.alter(settings).await
        {
            self.cluster.note_text(format!("{} cannot store new settings: {error}", self.run));
        }
    }

    async fn revoke(&self, id: PartitionId, epoch: Epoch) {
        let revoked = self.engine.gate().revoke(id, epoch).await;
        let Some(log) = self.cluster.log_of(&id) else { return };
        if revoked.is_ok() {
            self.cluster.note(Event::Released { log, by: self.run, epoch });
        }
        // A node that does not own the epoch cannot acknowledge in it, so it counts as released.
        if matches!(revoked, Ok(_) | Err(GrantError::NotOwner { .. })) {
            self.cluster.report(&self.node, self.run, id, epoch, EpochEvent::Released);
        }
    }

    /// Applies a grant. Returns false if the grant must be offered again.
    async fn activate(&self, push: &Push, grant: &palisade_engine::cluster::Grant) -> bool {
        let id = grant.partition;
        let log = self.cluster.log_of(&id).expect("granted partitions exist in the metadata");
        if self.engine.partition(&id).is_none() {
            let spec = grants::spec_of(push, id, self.engine.config().settings);
            if let Err(error) = self.engine.create_partition(spec).await {
                self.cluster
                    .refused(log, format!("{} cannot create the partition: {error}", self.run));
                return false;
            }
        }
        loop {
            let by = self.run;
            match self.engine.gate().grant(grant.clone()).await {
                Ok(outcome) => {
                    // A replicated partition becomes ready later, and a gate event reports that.
                    if !outcome.repeated && outcome.ready {
                        let epoch = outcome.epoch;
                        self.cluster.note(Event::Owns { log, by, epoch, point: push.point });
                        self.cluster.read_owners_log(self.run, log, epoch);
                    }
                    return true;
                }
                Err(GrantError::Busy { retry_after }) => self.runtime.sleep(retry_after).await,
                Err(GrantError::Stopped { .. }) => {
                    self.cluster.note_stopped(log, by);
                    return false;
                }
                Err(GrantError::DiskFull) => return false,
                Err(error) => {
                    let news = match error {
                        GrantError::Fenced { .. } => EpochEvent::Fenced,
                        _ => EpochEvent::Failed,
                    };
                    self.cluster
                        .note_text(format!("{by} cannot own {log} in {}: {error}", grant.epoch));
                    if !matches!(error, GrantError::Older { .. }) {
                        self.cluster.report(&self.node, by, id, grant.epoch, news);
                    }
                    return true;
                }
            }
        }
    }
}
