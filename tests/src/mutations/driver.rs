//! Drives real engines step by step and records their history. It checks nothing: a step that is
//! refused or times out records no event.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{Either, select};
use palisade_engine::cluster::{GateEvent, LogPoint, Policy, ReplicaSet};
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Appended, Epoch, Freshness, Offset, Read};
use palisade_engine_format::rules::Rules;
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_full_simulation::invariants::content::{self, read_whole};
use palisade_full_simulation::invariants::history::{
    BatchName, Event, History, Log, NodeRun, PlacedBatch, ReadKind, ReadResult,
};

use crate::cluster::{Cluster, PARTITION};

const LOG: Log = Log(0);

/// Three members, and one that can be a learner.
const NODES: u8 = 4;

/// Every effect of a step has happened after this long.
pub(super) const STEP: Duration = Duration::from_secs(3);

/// A cluster with one partition.
pub(super) struct Driver {
    pub(super) cluster: Cluster,
    /// The set of the next term.
    pub(super) set: ReplicaSet,
    runs: Vec<NodeRun>,
    is_up: Vec<bool>,
    batches: u32,
    history: History,
}

/// An append in flight.
pub(super) struct Sent<F> {
    node: usize,
    batch: BatchName,
    answer: F,
}

impl Driver {
    /// The first node owns a set of three with an ack quorum of two, and all three have one batch.
    pub(super) fn new(seed: u64, rules: Rules) -> Driver {
        let cluster = Cluster::with_rules(seed, NODES, rules);
        let run = |node: u8| NodeRun { node: node.into(), storage: 0, incarnation: 1 };
        let mut driver = Driver {
            set: cluster.set(&[0, 1, 2], 2),
            cluster,
            runs: (1..=NODES).map(run).collect(),
            is_up: vec![true; NODES.into()],
            batches: 0,
            history: History::default(),
        };
        driver.note(Event::Created { log: LOG, policy: Policy::SelfElect });
        driver.elect(0, &[0, 1, 2]);
        driver.append(0);
        driver
    }

    pub(super) fn into_history(mut self) -> History {
        self.settle();
        (0..self.runs.len()).for_each(|node| self.cluster.kill(node));
        self.history
    }

    pub(super) fn elect(&mut self, owner: usize, asked: &[usize]) {
        let start = self.seal(asked);
        self.grant(owner, start);
    }

    /// Starts a new term and returns the winning log point.
    pub(super) fn seal(&mut self, asked: &[usize]) -> Option<LogPoint> {
        let (descriptor, start) = self.cluster.run(self.cluster.seal(&self.set, asked));
        asked.iter().for_each(|node| self.note_promise(*node));
        if let Some(start) = start {
            let epoch = Epoch::promise_of(descriptor.term);
            self.note(Event::Sealed { log: LOG, epoch, winner: (start.epoch, start.end.0) });
        }
        start
    }

    /// Grants the last term.
    pub(super) fn grant(&mut self, owner: usize, start: Option<LogPoint>) {
        self.answer_of(self.cluster.grant(owner, self.cluster.last_term(), start));
        self.settle();
    }

    pub(super) fn self_elect(&mut self, node: usize) {
        self.answer_of(self.cluster.engine(node).gate().self_elect(PARTITION));
        self.settle();
    }

    pub(super) fn append(&mut self, node: usize) {
        let sent = self.send(node);
        self.receive(sent);
        self.settle();
    }

    pub(super) fn send(
        &mut self,
        node: usize,
    ) -> Sent<impl Future<Output = Result<Appended, AppendError>> + use<>> {
        self.batches += 1;
        let batch = BatchName { client: 1, number: self.batches };
        let replica = self.cluster.replica(node);
        Sent {
            node,
            batch,
            answer: replica.append(content::batch_of(batch), AppendOptions::default()),
        }
    }

    pub(super) fn receive(
        &mut self,
        sent: Sent<impl Future<Output = Result<Appended, AppendError>>>,
    ) {
        let Some(appended) = self.answer_of(sent.answer) else { return };
        let start = appended.base_offset.0;
        let end = start + u64::from(appended.records);
        let placed = PlacedBatch { batch: Some(sent.batch), start, end, epoch: appended.epoch };
        self.note(Event::Acknowledged {
            log: LOG,
            by: self.runs[sent.node],
            placed,
            expected: None,
        });
    }

    pub(super) fn read(&mut self, node: usize, kind: ReadKind) {
        let freshness = if kind == ReadKind::Fresh { Freshness::Latest } else { Freshness::Known };
        let began = self.cluster.now();
        let replica = self.cluster.replica(node);
        let read = replica.read(Read { freshness, ..Read::from(Offset::ZERO) });
        let Some(answer) = self.answer_of(read) else { return };
        let batches = answer.batches.iter().map(content::placed).collect();
        let committed = answer.watermarks.committed.0;
        let found = ReadResult { log: LOG, by: self.runs[node], began, committed, batches };
        self.note(Event::Read { kind, found });
    }

    pub(super) fn isolate(&self, node: usize) {
        self.cluster.isolate(node, true);
    }

    /// Reconnects an isolated node. Frames held by the network partition are lost.
    pub(super) fn rejoin(&self, node: usize) {
        for other in (0..self.runs.len()).filter(|other| *other != node) {
            self.cluster.network().reset(self.cluster.host(node), self.cluster.host(other));
        }
        self.cluster.isolate(node, false);
        self.pass(STEP);
    }

    /// Delays every write of a node until after the end of the script.
    pub(super) fn hang_disk(&self, node: usize) {
        let hanging = Fault::new(DiskOperation::Write, FaultKind::Delay(STEP * 100));
        self.cluster.storage(node).inject(hanging.for_ever());
    }

    pub(super) fn lose_power(&mut self, node: usize) {
        self.cluster.lose_power(node);
        self.is_up[node] = false;
    }

    pub(super) fn wipe(&mut self, node: usize) {
        self.cluster.wipe(node);
        self.runs[node].storage += 1;
        self.start(node);
    }

    pub(super) fn start(&mut self, node: usize) {
        self.cluster.start(node);
        self.is_up[node] = true;
        self.runs[node].incarnation += 1;
        self.note_promise(node);
    }

    pub(super) fn pass(&self, time: Duration) {
        self.cluster.run(self.cluster.sleep(time));
    }

    /// Waits for one step, and records new owners with their logs, and halted replicas.
    fn settle(&mut self) {
        const POLLS: u32 = 6;
        for _ in 0..POLLS {
            self.pass(STEP / POLLS);
            (0..self.runs.len()).for_each(|node| self.poll_events(node));
        }
    }

    fn poll_events(&mut self, node: usize) {
        if !self.is_up[node] {
            return;
        }
        let events = self.cluster.engine(node).gate().events();
        let by = self.runs[node];
        while let Some(event) = events.next().now_or_never().flatten() {
            match event {
                GateEvent::Ready { epoch, .. } => self.note_owner(node, epoch),
                GateEvent::Halted { .. } => self.note(Event::Halted { log: LOG, by }),
                _ => {}
            }
        }
    }

    fn note_owner(&mut self, node: usize, epoch: Epoch) {
        let by = self.runs[node];
        let began = self.cluster.now();
        self.note(Event::Owns { log: LOG, by, epoch });
        let whole = self.answer_of(read_whole(&self.cluster.replica(node)));
        let (log_start, committed, batches) = whole.expect("no script damages a log");
        let found = ReadResult { log: LOG, by, began, committed, batches };
        self.note(Event::WholeLog { epoch, log_start, found });
    }

    fn note_promise(&mut self, node: usize) {
        for status in self.cluster.engine(node).partitions() {
            self.note(Event::Promised { log: LOG, by: self.runs[node], epoch: status.promised });
        }
    }

    fn answer_of<T, E>(&self, asked: impl Future<Output = Result<T, E>>) -> Option<T> {
        match self.cluster.run(select(pin!(asked), pin!(self.cluster.sleep(STEP)))) {
            Either::Left((answer, _)) => answer.ok(),
            Either::Right(_) => None,
        }
    }

    fn note(&mut self, event: Event) {
        self.history.note(self.cluster.now(), event);
    }
}
