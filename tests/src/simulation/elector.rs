//! Delivers the production elector's decisions to the simulated nodes, and their responses back to
//! it.
//!
//! This module makes no decisions. `palisade_sidecar_voter::controller::Elector` and the state machine
//! assign the owners.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine::cluster::{GateEvent, PromiseError, Promised};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Epoch, PartitionId};
use palisade_sidecar_metadata::state;
use palisade_sidecar_metadata::state::{Command, GrantView};
use palisade_sidecar_voter::controller::{Decisions, EpochEvent, Promise};

use super::grants;
use super::history::{Event, NodeRun};
use super::node::{Node, Running};
use super::world::Cluster;

/// How often the elector runs.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long to wait before the next attempt to reach the metadata.
const RETRY: Duration = Duration::from_millis(300);

/// A node's latest report on each partition. The node resends them in every new session.
pub(super) type Reports = BTreeMap<PartitionId, (Epoch, EpochEvent)>;

impl Cluster {
    /// Runs the leader's elector periodically until the simulation ends.
    pub(super) async fn hold_elections(self: Rc<Self>) {
        loop {
            self.outside.sleep(POLL_INTERVAL).await;
            let decisions = self.metadata().look();
            self.act(decisions);
        }
    }

    fn act(self: &Rc<Self>, decisions: Decisions) {
        let Decisions { elect, ask, record, settle, moved, join, .. } = decisions;
        for (node, partitions) in ask {
            self.ask(node, &partitions);
        }
        for won in &record {
            let log = self.log_of(&grants::id_of(won.partition));
            self.note_text(format!("{log:?} gets an owner in {}", won.epoch));
            if let (Some(log), Some(start)) = (log, won.start) {
                let epoch = Epoch::promise_of(won.epoch.term());
                let winner = (Epoch::from_packed(start.epoch.packed()), start.end);
                self.note(Event::Sealed { log, epoch, winner });
            }
        }
        let commands = [
            (!elect.is_empty()).then_some(Command::ElectOwners(elect)),
            (!record.is_empty()).then_some(Command::RecordOwners(record)),
            (!settle.is_empty()).then_some(Command::SettleTerms(settle)),
            (!moved.is_empty()).then_some(Command::MoveReplicas(moved)),
            (!join.is_empty()).then_some(Command::JoinReplicas(join)),
        ];
        // If a command has no effect, the elector issues it again.
        let propose = |command| self.metadata().propose(command).is_ok();
        let admitted =
            commands.into_iter().flatten().map(propose).filter(|is_admitted| *is_admitted);
        if admitted.count() > 0 {
            self.push_to_all();
        }
    }

    /// Asks a node to promise the current terms of some partitions.
    fn ask(self: &Rc<Self>, id: state::NodeId, partitions: &[state::PartitionId]) {
        let node = self.nodes.iter().find(|node| node.id() == Some(id)).cloned();
        let Some(node) = node else { return };
        let terms = {
            let metadata = self.metadata();
            partitions.iter().filter_map(|id| metadata.view().term(*id)).collect()
        };
        let cluster = self.clone();
        self.outside.spawn(Box::pin(async move {
            cluster.network_delay().await;
            let is_reached = !node.is_partitioned.get() && node.id() == Some(id);
            if let Some(running) = node.running().filter(|_| is_reached) {
                cluster.collect_promises(&node, &running, terms).await;
            }
        }));
    }

    async fn collect_promises(&self, node: &Node, running: &Running, mut terms: Vec<GrantView>) {
        let settings = running.engine.config().settings;
        while !terms.is_empty() {
            let requests = terms.iter().map(|term| grants::request_of(term, settings)).collect();
            let answers = running.engine.gate().promise(requests).await;
            // The answers to one request return together, so a replica may have promised a higher
            // epoch since it answered.
            let partitions = running.engine.partitions();
            let held: BTreeMap<_, _> =
                partitions.iter().map(|status| (status.id, status.promised)).collect();
            for promised in answers.iter().flatten() {
                if let Some(log) = self.log_of(&promised.partition) {
                    let held = held.get(&promised.partition).copied();
                    let epoch = held.map_or(promised.epoch, |held| held.max(promised.epoch));
                    self.note(Event::Promised { log, by: running.run, epoch });
                }
            }
            self.network_delay().await;
            let mut again = Vec::new();
            for (term, answer) in std::mem::take(&mut terms).into_iter().zip(answers) {
                match answer {
                    Err(PromiseError::Busy { .. }) => again.push(term),
                    answer => self.deliver_promise(node, running.run, &term, answer),
                }
            }
            terms = again;
        }
    }

    fn deliver_promise(
        &self,
        node: &Node,
        by: NodeRun,
        term: &GrantView,
        answer: Result<Promised, PromiseError>,
    ) {
        let promise = match answer {
            Ok(promised) => grants::given(&promised),
            Err(PromiseError::Refused { promised, .. }) => {
                Promise::Refused { promised: state::Epoch(promised.packed()) }
            }
            Err(_) => Promise::Unable,
        };
        if !node.is_partitioned.get() {
            self.metadata().answered(by, term.partition, term.descriptor.term, promise);
        }
    }

    /// Handles a gate event of a replicated partition.
    pub(super) fn handle_event(self: &Rc<Self>, node: &Rc<Node>, by: NodeRun, event: &GateEvent) {
        let id = event.partition();
        let Some(log) = self.log_of(&id).filter(|log| self.is_replicated(*log)) else { return };
        if !matches!(event, GateEvent::Ready { .. }) {
            self.note_text(format!("{by} of {log}: {event:?}"));
        }
        let (epoch, news) = match event {
            GateEvent::Ready { epoch, .. } => {
                let point = self.metadata().point();
                self.note(Event::Owns { log, by, epoch: *epoch, point });
                self.read_owners_log(by, log, *epoch);
                self.note_ready(log, *epoch);
                (epoch, EpochEvent::Ready)
            }
            GateEvent::Fenced { epoch, .. } | GateEvent::Refused { epoch, .. } => {
                (epoch, EpochEvent::Fenced)
            }
            GateEvent::CutOff { epoch, .. } => (epoch, EpochEvent::CutOff),
            GateEvent::NoSource { epoch, .. } | GateEvent::NotBegun { epoch, .. } => {
                (epoch, EpochEvent::Failed)
            }
            GateEvent::Stopped { epoch, .. } => {
                self.note_stopped(log, by);
                (epoch, EpochEvent::Failed)
            }
            GateEvent::Halted { committed, .. } => {
                self.note(Event::Halted { log, by });
                (&committed.epoch, EpochEvent::Failed)
            }
            _ => return,
        };
        self.report(node, by, id, *epoch, news);
    }

    /// Sends a report to the metadata role as soon as the node can reach it.
    pub(super) fn report(
        self: &Rc<Self>,
        node: &Rc<Node>,
        by: NodeRun,
        id: PartitionId,
        epoch: Epoch,
        news: EpochEvent,
    ) {
        node.reports.borrow_mut().insert(id, (epoch, news));
        let cluster = self.clone();
        let node = node.clone();
        self.outside.spawn(Box::pin(async move {
            cluster.network_delay().await;
            while node.is_partitioned.get() {
                cluster.outside.sleep(RETRY).await;
            }
            let is_there = node.running().is_some_and(|running| running.run == by);
            let reports = node.reports.borrow().get(&id).copied();
            if let Some((epoch, news)) = reports.filter(|_| is_there) {
                cluster.metadata().handle_report(by, id, epoch, news);
            }
        }));
    }

    /// Resends all current reports, because the previous leader may not have acted on them.
    pub(super) fn report_again(&self, node: &Node, by: NodeRun) {
        for (id, (epoch, news)) in &*node.reports.borrow() {
            self.metadata().handle_report(by, *id, *epoch, *news);
        }
    }
}
