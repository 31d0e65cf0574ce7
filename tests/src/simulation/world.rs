//! The state shared by the simulation's tasks: nodes, metadata, message delays and the history.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use palisade_engine::cluster::{LeaseState, Policy};
use palisade_engine::error::ReadError;
use palisade_engine::io::clock::Clock;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Epoch, Partition, PartitionId, Read};
use palisade_engine_simulation::{SimulatedClock, SimulatedNetwork, SimulatedRuntime, TaskGroup};
use palisade_sidecar::types::StreamKind;
use palisade_sidecar_metadata::state;
use palisade_sidecar_metadata::state::{Command, CreateStream, Done, StreamSettings};

use super::content;
use super::grants;
use super::history::{Event, History, Log, NodeRun, ReadKind, ReadResult};
use super::metadata::{Metadata, Push};
use super::node::Node;

/// Message latency in microseconds. One in `SLOW_ONE_OF` messages takes the longer time.
const DELAY_US: std::ops::Range<u64> = 50..2_000;
const SLOW_DELAY_US: std::ops::Range<u64> = 2_000..1_500_000;
const SLOW_ONE_OF: u32 = 25;

/// One in this many pushes is duplicated.
const TWICE_ONE_OF: u32 = 10;

/// The size of each read when a whole log is read.
const READ_BYTES: usize = 64 << 10;

/// A partition as clients know it.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnownLog {
    pub(super) log: Log,
    pub(super) policy: Policy,
    /// Whether it has several replicas.
    pub(super) is_replicated: bool,
}

/// A replica that is open on a node.
#[derive(Clone, Debug)]
pub(super) struct OpenReplica {
    pub(super) run: NodeRun,
    pub(super) partition: Partition,
}

/// Everything in the simulation but its runtime.
#[derive(Debug)]
pub(super) struct Cluster {
    seed: u64,
    /// True time. No fault affects this clock.
    truth: SimulatedClock,
    /// The tasks of the clients and the metadata. Node faults do not affect them.
    pub(super) outside: TaskGroup,
    pub(super) nodes: Vec<Rc<Node>>,
    metadata: RefCell<Metadata>,
    logs: RefCell<BTreeMap<PartitionId, KnownLog>>,
    /// The last ready epoch of each replicated partition.
    ready: RefCell<BTreeMap<Log, Epoch>>,
    history: RefCell<History>,
    random: RefCell<Rng>,
    stopped: RefCell<BTreeSet<(Log, NodeRun)>>,
    pub(super) operations: Cell<u64>,
    /// The number of retention passes that moved a log start.
    pub(super) expirations: Cell<usize>,
    /// The number of running producers, by partition.
    producers: RefCell<BTreeMap<Log, u32>>,
    /// The last error response, by partition.
    refusals: RefCell<BTreeMap<Log, String>>,
    /// Set when all faults have ended. Clients then finish their work and exit.
    pub(super) is_healed: Cell<bool>,
}

impl Cluster {
    pub(super) fn new(runtime: &SimulatedRuntime, nodes: u8) -> Rc<Cluster> {
        let network = SimulatedNetwork::new(runtime);
        Rc::new(Cluster {
            seed: runtime.seed(),
            truth: SimulatedClock::new(runtime),
            outside: runtime.group(),
            nodes: (1..=nodes).map(|n| Rc::new(Node::new(runtime, &network, n))).collect(),
            metadata: RefCell::new(Metadata::new(runtime)),
            logs: RefCell::default(),
            ready: RefCell::default(),
            history: RefCell::default(),
            random: RefCell::new(runtime.fork_random()),
            stopped: RefCell::default(),
            operations: Cell::new(0),
            expirations: Cell::new(0),
            producers: RefCell::default(),
            refusals: RefCell::default(),
            is_healed: Cell::new(false),
        })
    }

    pub(super) fn seed(&self) -> u64 {
        self.seed
    }

    /// True time.
    pub(super) fn now(&self) -> Duration {
        self.truth.now().boottime
    }

    pub(super) fn random(&self) -> RefMut<'_, Rng> {
        self.random.borrow_mut()
    }

    pub(super) fn metadata(&self) -> RefMut<'_, Metadata> {
        self.metadata.borrow_mut()
    }

    pub(super) fn note(&self, event: Event) {
        self.history.borrow_mut().note(self.now(), event);
    }

    pub(super) fn note_text(&self, what: String) {
        self.note(Event::Note(what));
    }

    pub(super) fn take_history(&self) -> History {
        self.history.take()
    }

    /// Records a replica's device error, once per incarnation.
    pub(super) fn note_stopped(&self, log: Log, by: NodeRun) {
        if self.stopped.borrow_mut().insert((log, by)) {
            self.note(Event::Stopped { log, by });
        }
    }

    /// Counts a producer that starts (1) or exits (-1).
    pub(super) fn count_producer(&self, log: Log, change: i32) {
        let mut producers = self.producers.borrow_mut();
        let count = producers.entry(log).or_default();
        *count = count.checked_add_signed(change).expect("a producer starts before it exits");
    }

    /// The partitions whose producers still wait for an answer.
    pub(super) fn waiting(&self) -> BTreeSet<Log> {
        let producers = self.producers.borrow();
        producers.iter().filter(|(_, count)| **count > 0).map(|(log, _)| *log).collect()
    }

    pub(super) fn refused(&self, log: Log, why: String) {
        self.refusals.borrow_mut().insert(log, why);
    }

    pub(super) fn last_refusal(&self, log: Log) -> String {
        self.refusals.borrow().get(&log).cloned().unwrap_or_default()
    }

    /// Sleeps for the latency of one message.
    pub(super) async fn network_delay(&self) {
        let delay = self.draw_delay();
        self.outside.sleep(delay).await;
    }

    fn draw_delay(&self) -> Duration {
        let mut random = self.random();
        let is_slow = random.u32(..SLOW_ONE_OF) == 0 && !self.is_healed.get();
        Duration::from_micros(random.u64(if is_slow { SLOW_DELAY_US } else { DELAY_US }))
    }

    /// Commits a new stream and pushes it to all nodes.
    pub(super) fn create_stream(
        &self,
        name: &str,
        partitions: u32,
        policy: state::Policy,
        replicas: u8,
    ) -> bool {
        let create = CreateStream {
            name: name.to_owned(),
            kind: StreamKind::Log,
            partitions,
            replicas,
            ack_quorum: replicas / 2 + 1,
            policy,
            settings: StreamSettings::default(),
        };
        let created = self.metadata().propose(Command::CreateStream(create));
        let Ok(Done::StreamCreated { stream }) = created else { return false };
        let index = self.metadata().view().index;
        for partition in 0..partitions {
            let id = grants::id_of(state::PartitionId { stream, index: partition });
            let number =
                u32::try_from(self.logs.borrow().len()).expect("the partition count fits in a u32");
            let known = KnownLog { log: Log(number), policy, is_replicated: replicas > 1 };
            self.logs.borrow_mut().insert(id, known);
            self.note(Event::Created { log: known.log, index, policy });
        }
        self.push_to_all();
        true
    }

    /// Whether some node has the directory with this storage id, rather than a stale copy of it.
    pub(super) fn is_intact(&self, storage: state::StorageId) -> bool {
        self.nodes.iter().any(|node| node.storage_id() == storage && !node.directory().is_old_copy)
    }

    /// Describes why a partition is not fully replicated and caught up. Returns `None` if it is.
    pub(super) fn replication_gap(&self, log: Log) -> Option<String> {
        let metadata = self.metadata();
        let partition = metadata.view().partition(grants::listed(self.id_of(log)))?;
        let epoch = partition.epoch;
        let open = partition.open_sets();
        let joining = &partition.joining;
        if joining.is_some() || open.len() > 1 {
            return Some(format!(
                "in {epoch} the replica set is still changing: {open:?}, target {joining:?}"
            ));
        }
        let replicas = self.replicas(log);
        let end_of = |replica: &OpenReplica| replica.partition.watermarks().committed;
        let end = replicas.iter().map(end_of).max();
        partition.descriptor.replica_set.iter().find_map(|(node, storage)| {
            if !self.is_intact(*storage) {
                return Some(format!(
                    "in {epoch} the replica set includes a lost directory of n{}",
                    node.0
                ));
            }
            let own = replicas.iter().find(|replica| replica.run.node == node.0).map(end_of);
            (own < end).then(|| format!("in {epoch} n{} is at {own:?}, not at {end:?}", node.0))
        })
    }

    /// Whether the owner of an epoch serves. The owner of a replicated partition may still be
    /// waiting for its followers.
    pub(super) fn is_ready(&self, log: Log, epoch: Epoch) -> bool {
        !self.is_replicated(log) || self.ready.borrow().get(&log) == Some(&epoch)
    }

    pub(super) fn note_ready(&self, log: Log, epoch: Epoch) {
        let mut ready = self.ready.borrow_mut();
        let last = ready.entry(log).or_default();
        *last = epoch.max(*last);
    }

    pub(super) fn is_replicated(&self, log: Log) -> bool {
        self.logs.borrow().values().any(|known| known.log == log && known.is_replicated)
    }

    pub(super) fn log_of(&self, id: &PartitionId) -> Option<Log> {
        self.logs.borrow().get(id).map(|known| known.log)
    }

    pub(super) fn logs(&self) -> Vec<(PartitionId, KnownLog)> {
        self.logs.borrow().iter().map(|(id, known)| (*id, *known)).collect()
    }

    fn id_of(&self, log: Log) -> PartitionId {
        let logs = self.logs.borrow();
        *logs.iter().find(|(_, known)| known.log == log).expect("the partition was created").0
    }

    /// The open replicas of a partition.
    pub(super) fn replicas(&self, log: Log) -> Vec<OpenReplica> {
        let id = self.id_of(log);
        let running = self.nodes.iter().filter_map(|node| node.running());
        running
            .filter_map(|node| {
                Some(OpenReplica { run: node.run, partition: node.engine.partition(&id)? })
            })
            .collect()
    }

    /// Picks the replica that a client tries next: usually an owner, sometimes any replica.
    pub(super) fn choose_replica(&self, log: Log) -> Option<OpenReplica> {
        let mut replicas = self.replicas(log);
        if self.random().u8(..10) > 0 {
            replicas.retain(|replica| replica.partition.epoch().is_some());
        }
        let chosen = self.random().usize(..replicas.len().max(1));
        (chosen < replicas.len()).then(|| replicas.swap_remove(chosen))
    }

    /// Sends a node its current grants, sometimes twice and sometimes late.
    pub(super) fn push_to(self: &Rc<Self>, node: &Rc<Node>) {
        let push = node.id().and_then(|id| self.metadata().push_for(id));
        if let Some(push) = push {
            let times = if self.random().u32(..TWICE_ONE_OF) == 0 { 2 } else { 1 };
            for _ in 0..times {
                self.send(node, push.clone());
            }
        }
    }

    pub(super) fn push_to_all(&self) {
        for node in &self.nodes {
            let push = node.id().and_then(|id| self.metadata().push_for(id));
            if let Some(push) = push {
                self.send(node, push);
            }
        }
    }

    /// Sends the stale pushes of a deposed leader.
    pub(super) fn push_stale(&self) {
        for node in &self.nodes {
            let push = node.id().and_then(|id| self.metadata().stale_push_for(id));
            if let Some(push) = push {
                self.send(node, push);
            }
        }
    }

    fn send(&self, node: &Rc<Node>, push: Push) {
        let delay = self.draw_delay();
        let node = node.clone();
        let outside = self.outside.clone();
        self.outside.spawn(Box::pin(async move {
            outside.sleep(delay).await;
            if !node.is_partitioned.get() && node.id() == Some(push.to) {
                node.push(push);
            }
        }));
    }

    /// Reads and records the whole log of a new owner while it serves.
    pub(super) fn read_owners_log(self: &Rc<Self>, run: NodeRun, log: Log, epoch: Epoch) {
        let cluster = self.clone();
        self.outside.spawn(Box::pin(async move {
            let replica = cluster.replicas(log).into_iter().find(|replica| replica.run == run);
            if let Some(replica) = replica {
                cluster.note_whole(log, &replica, epoch).await;
            }
        }));
    }

    /// Records the whole log of an owner. Returns whether it was still the owner afterwards.
    pub(super) async fn note_whole(&self, log: Log, replica: &OpenReplica, epoch: Epoch) -> bool {
        let began = self.now();
        let (log_start, committed, batches) = match read_whole(&replica.partition).await {
            Ok(whole) => whole,
            Err(error) => {
                self.refused(log, format!("the log cannot be read: {error}"));
                return false;
            }
        };
        if replica.partition.epoch() != Some(epoch) {
            return false;
        }
        let found = ReadResult { log, by: replica.run, began, committed, batches };
        self.note(Event::WholeLog { epoch, log_start, found });
        true
    }

    /// Records the committed log of every replica of a partition.
    pub(super) async fn note_replicas(&self, log: Log) {
        for replica in self.replicas(log) {
            let began = self.now();
            if let Ok((_, committed, batches)) = read_whole(&replica.partition).await {
                let found = ReadResult { log, by: replica.run, began, committed, batches };
                self.note(Event::Read { kind: ReadKind::Committed, found });
            }
        }
    }

    /// Records the partitions that several nodes would serve right now.
    pub(super) fn note_concurrent_owners(&self) {
        let fail_closed = self.logs();
        for (_, known) in fail_closed.iter().filter(|(_, l)| l.policy == Policy::FailClosed) {
            let owners = self.authorities(known.log);
            if owners.len() > 1 {
                self.note(Event::ConcurrentOwners { log: known.log, owners });
            }
        }
    }

    /// The nodes that would accept an append to a `fail-closed` partition at this instant.
    fn authorities(&self, log: Log) -> Vec<(NodeRun, Epoch)> {
        let id = self.id_of(log);
        let running = self.nodes.iter().filter_map(|node| node.running());
        let usable = running
            .filter(|node| matches!(node.engine.gate().status().lease, LeaseState::Usable { .. }));
        usable.filter_map(|node| Some((node.run, node.engine.partition(&id)?.epoch()?))).collect()
    }
}

/// Reads from the log start to the committed offset. Restarts if the log is trimmed meanwhile.
pub(super) async fn read_whole(
    partition: &Partition,
) -> Result<(u64, u64, Vec<super::history::PlacedBatch>), ReadError> {
    let committed = partition.watermarks().committed;
    let mut log_start = partition.watermarks().log_start;
    let mut from = log_start;
    let mut batches = Vec::new();
    while from < committed {
        match partition.read(Read { bytes_max: READ_BYTES, ..Read::from(from) }).await {
            Ok(answer) => {
                batches.extend(answer.batches.iter().map(content::placed));
                from = answer.next_offset;
            }
            Err(ReadError::BelowLogStart { log_start: trimmed, .. }) => {
                log_start = trimmed;
                from = trimmed.min(committed);
                batches.clear();
            }
            Err(error) => return Err(error),
        }
    }
    Ok((log_start.0, committed.0, batches))
}
