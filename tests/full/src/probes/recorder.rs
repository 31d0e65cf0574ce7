//! The probes' history, and the sampling of the nodes that adds their promises and owners to it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context as _;
use palisade_engine::cluster::LeaseState;
use palisade_engine::id::StorageId;
use palisade_engine::status::{PartitionStatus, ReplicaFault};
use palisade_engine::{Engine, Epoch, Partition};
use palisade_sidecar_metadata::host::clock::HostClock;
use palisade_testkit::{Cluster, Member};
use tokio::time::{sleep, timeout};

use crate::invariants::content::read_whole;
use crate::invariants::history::{Event, History, Log, NodeRun, ReadKind, ReadResult};
use crate::node;

/// How long a probe waits for an engine, whose process may have been paused or killed.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);

/// The nodes are also sampled around each request.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// A node without a fault has made its promise durable after this time.
const DURABLE_WITHIN: Duration = Duration::from_secs(2);

/// A replica that is open on a node.
#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) node: Member,
    pub(super) run: NodeRun,
    pub(super) partition: Partition,
}

/// The last sample of a node's replica.
#[derive(Default)]
struct Sample {
    /// The storage that had the replica, unless the node has been seen without one since.
    storage: Option<StorageId>,
    /// The number of replicas that the node has had before.
    ordinal: u32,
    incarnation: u32,
    promised: Option<Epoch>,
    /// Since when the replica has had that promise, and no fault.
    calm_since: Option<Duration>,
    durable: Option<Epoch>,
    /// The last epoch that it has served in.
    served: Option<Epoch>,
    is_owner: bool,
    is_stopped: bool,
    is_halted: bool,
}

pub(super) struct Recorder<'a> {
    nodes: Vec<Member>,
    cluster: &'a Cluster,
    /// The name of each log's stream, which has one partition.
    names: RefCell<Vec<String>>,
    samples: RefCell<BTreeMap<(Log, Member), Sample>>,
    applied: RefCell<BTreeMap<NodeRun, (u64, u64)>>,
    /// The epochs whose owner's log has been recorded.
    read_epochs: RefCell<BTreeSet<(Log, Epoch)>>,
    history: RefCell<History>,
}

impl Recorder<'_> {
    pub(super) fn new(cluster: &Cluster) -> Recorder<'_> {
        let (names, samples, applied, read_epochs, history) = Default::default();
        let nodes = node::all(cluster);
        Recorder { nodes, cluster, names, samples, applied, read_epochs, history }
    }

    /// The clients' machine has no faults, so its clock shows the true time.
    pub(super) fn now(&self) -> Duration {
        HostClock.boottime()
    }

    pub(super) fn note(&self, event: Event) {
        self.history.borrow_mut().note(self.now(), event);
    }

    /// Adds a note to the history and to the seed's report.
    pub(super) fn note_text(&self, text: String) {
        self.cluster.note(&text);
        self.note(Event::Note(text));
    }

    pub(super) fn take_history(&self) -> History {
        self.history.take()
    }

    /// Begins to watch a stream, which need not exist.
    pub(super) fn add(&self, name: &str) -> Log {
        self.names.borrow_mut().push(name.to_owned());
        self.logs().pop().expect("one was just added")
    }

    pub(super) fn logs(&self) -> Vec<Log> {
        (0..).take(self.names.borrow().len()).map(Log).collect()
    }

    pub(super) fn name(&self, log: Log) -> String {
        self.names.borrow()[log.0 as usize].clone()
    }

    /// Samples all logs until it is dropped.
    pub(super) async fn watch(&self) {
        loop {
            self.logs().into_iter().for_each(|log| drop(self.sample(log)));
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// Records what has changed at the replicas of a log, and returns them.
    pub(super) fn sample(&self, log: Log) -> Vec<Replica> {
        let name = self.name(log);
        let mut replicas = Vec::new();
        let mut leased_owners = Vec::new();
        let faults = self.cluster.faults();
        for &node in &self.nodes {
            let Some((incarnation, engine)) = node::engine(node) else { continue };
            let Some(gate) = node::gate_status(node) else { continue };
            let process = NodeRun { node: node::number(node), storage: 0, incarnation };
            let point = (gate.applied.lineage, gate.applied.index);
            if self.applied.borrow_mut().insert(process, point) != Some(point) {
                self.note(Event::Applied { by: process, point });
            }
            let mut samples = self.samples.borrow_mut();
            let sample = samples.entry((log, node)).or_default();
            let mut statuses = engine.partitions().into_iter();
            let status = statuses.find(|status| status.name.stream.as_str() == name);
            let open = status.and_then(|status| Some((engine.partition(&status.id)?, status)));
            let Some((partition, status)) = open else {
                sample.storage = None;
                continue;
            };
            let run = sample.follow(engine.storage(), process);
            sample.update(log, run, &engine, &status, |event| self.note(event));
            let is_calm = faults.iter().all(|(_, faulty)| *faulty != node) && !sample.is_stopped;
            if let Some(epoch) = sample.newly_durable(self.now(), is_calm) {
                self.note(Event::Promised { log, by: run, epoch });
            }
            if matches!(gate.lease, LeaseState::Usable { .. }) {
                leased_owners.extend(status.owned.map(|epoch| (run, epoch)));
            }
            replicas.push(Replica { node, run, partition });
        }
        if leased_owners.len() > 1 {
            self.note(Event::ConcurrentOwners { log, owners: leased_owners });
        }
        replicas
    }

    /// Picks the replica that a client tries next: usually an owner, sometimes any replica.
    pub(super) fn choose(&self, log: Log) -> Option<Replica> {
        let mut replicas = self.sample(log);
        if fastrand::u8(..10) > 0 {
            replicas.retain(|replica| replica.partition.epoch().is_some());
        }
        fastrand::choice(replicas)
    }

    /// Records the log of each new owner, until it is dropped.
    pub(super) async fn read_new_owners(&self) {
        loop {
            sleep(2 * SAMPLE_INTERVAL).await;
            for log in self.logs() {
                for replica in self.sample(log) {
                    let is_read =
                        |epoch: &Epoch| self.read_epochs.borrow().contains(&(log, *epoch));
                    if replica.partition.serving_epoch().is_some_and(|epoch| !is_read(&epoch)) {
                        // The next round tries again, if the node is still the owner.
                        drop(self.read_owner(log, &replica).await);
                    }
                }
            }
        }
    }

    /// Records the log of the owner, and the committed records of every other replica.
    pub(super) async fn read_replicas(&self, log: Log) -> anyhow::Result<()> {
        let replicas = self.sample(log);
        let owner = replicas.iter().max_by_key(|replica| replica.partition.serving_epoch());
        self.read_owner(log, owner.with_context(|| format!("{log} has no replica"))?).await?;
        for replica in &replicas {
            let (_, found) = self.read_log(log, replica).await?;
            self.note(Event::Read { kind: ReadKind::Committed, found });
        }
        Ok(())
    }

    async fn read_owner(&self, log: Log, owner: &Replica) -> anyhow::Result<()> {
        let epoch =
            owner.partition.serving_epoch().with_context(|| format!("{log} has no owner"))?;
        let (log_start, found) = self.read_log(log, owner).await?;
        anyhow::ensure!(owner.partition.serving_epoch() == Some(epoch), "{log} has moved");
        // An epoch continues the log that has won its seal.
        if self.read_epochs.borrow_mut().insert((log, epoch))
            && let Some(last) = found.batches.iter().rfind(|batch| batch.epoch < epoch)
        {
            self.note(Event::Sealed { log, epoch, winner: (last.epoch, last.end) });
        }
        self.note(Event::WholeLog { epoch, log_start, found });
        Ok(())
    }

    /// Returns the log start, and the committed batches.
    async fn read_log(&self, log: Log, replica: &Replica) -> anyhow::Result<(u64, ReadResult)> {
        let began = self.now();
        let whole = timeout(TIMEOUT, read_whole(&replica.partition)).await?;
        let (log_start, committed, batches) =
            whole.with_context(|| format!("{} cannot read {log}", replica.run))?;
        Ok((log_start, ReadResult { log, by: replica.run, began, committed, batches }))
    }
}

impl Sample {
    /// Starts afresh after a restart or with another replica, and returns the replica's identity.
    fn follow(&mut self, storage: StorageId, process: NodeRun) -> NodeRun {
        let ordinal = self.ordinal + u32::from(self.storage != Some(storage));
        let incarnation = process.incarnation;
        if (ordinal, incarnation) != (self.ordinal, self.incarnation) {
            *self = Sample { storage: Some(storage), ordinal, incarnation, ..Sample::default() };
        }
        NodeRun { storage: ordinal - 1, ..process }
    }

    /// Returns the promise once, when it must have become durable.
    fn newly_durable(&mut self, now: Duration, is_calm: bool) -> Option<Epoch> {
        self.calm_since = is_calm.then(|| self.calm_since.unwrap_or(now));
        let is_due = now - self.calm_since? >= DURABLE_WITHIN && self.durable != self.promised;
        is_due.then(|| *self.durable.insert(self.promised.unwrap_or_default()))
    }

    fn update(
        &mut self,
        log: Log,
        by: NodeRun,
        engine: &Engine,
        status: &PartitionStatus,
        note: impl Fn(Event),
    ) {
        if let Some(epoch) = self.served.filter(|_| self.is_owner && status.owned != self.served) {
            self.is_owner = false;
            note(Event::Released { log, by, epoch });
        }
        if self.promised.replace(status.promised) != Some(status.promised) {
            self.calm_since = None;
            note(Event::Promising { log, by, epoch: status.promised });
        }
        let serving = engine.partition(&status.id).and_then(|replica| replica.serving_epoch());
        if let Some(epoch) = serving.filter(|_| serving != self.served) {
            (self.served, self.is_owner) = (serving, true);
            note(Event::Owns { log, by, epoch });
        }
        let was_stopped = std::mem::replace(&mut self.is_stopped, status.stopped.is_some());
        if self.is_stopped && !was_stopped {
            note(Event::Stopped { log, by });
        }
        if engine.failed_copies().contains(&(status.id, ReplicaFault::Halted))
            && !std::mem::replace(&mut self.is_halted, true)
        {
            note(Event::Halted { log, by });
        }
    }
}
