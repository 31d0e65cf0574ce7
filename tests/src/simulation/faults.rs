//! Injects seeded faults one at a time, counts them by name, and heals them all at the end of a
//! run.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use palisade_engine::cluster::Policy;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::status::PartitionStatus;
use palisade_engine_simulation::{
    Fault, FaultKind, PowerLoss, SimulatedClockKind, SimulatedRuntime,
};
use palisade_sidecar::types::{Duty, Reason};
use palisade_sidecar_metadata::state::{Command, ElectOwner, NodeId, ReplicaSet};

use super::backups::Backups;
use super::grants;
use super::history::Event;
use super::metadata::RULES;
use super::node::{Node, Running};
use super::world::Cluster;

/// The maximum number of task polls before a fault that is injected within an instant.
const POLLS_MAX: u64 = 400;

/// The frame latency of a healed link.
const SHORT_DELAY: Range<Duration> = Duration::from_micros(30)..Duration::from_micros(500);

/// The drift of a stopped clock.
const STOPPED_PPM: i32 = -1_000_000;

/// How long an operator takes to issue or repeat a command.
const OPERATOR_PAUSE: Duration = Duration::from_millis(300);

/// The longest delay of a write on a slow disk.
const SLOW_WRITE_MS_MAX: u64 = 900;

/// The most shards with which a node restarts.
const SHARDS_MAX: usize = 3;

/// How often each fault was injected, by name.
pub type FaultCounts = BTreeMap<&'static str, u64>;

/// The fault injector of one cluster.
pub(super) struct Faults<'a> {
    pub(super) runtime: &'a SimulatedRuntime,
    pub(super) cluster: Rc<Cluster>,
    pub(super) random: Rng,
    pub(super) counts: FaultCounts,
    pub(super) backups: Backups,
}

impl Faults<'_> {
    /// Injects or ends one fault.
    pub(super) fn inject(&mut self) {
        let chosen = self.random.usize(..self.cluster.nodes.len());
        let node = self.cluster.nodes[chosen].clone();
        if !node.is_up.get() {
            return self.start(&node);
        }
        match self.random.u8(..180) {
            0..12 => self.kill(&node),
            12..22 => self.lose_power(&node),
            22..34 => self.pause_or_resume(&node),
            34..42 => self.disk_error(&node),
            42..50 => self.slow_disk(&node),
            50..60 => self.toggle_metadata_link(&node),
            60..70 => self.change_leader(),
            70..78 => self.lose_or_regain_majority(),
            78..86 => self.skew_clocks(&node),
            86..96 => self.elect(),
            96..100 => self.cluster.push_stale(),
            100..113 => self.partition_network(&node),
            113..120 => self.delay(&node),
            120..126 => self.stop_clocks(&node),
            126..132 => self.wipe(),
            132..136 => self.orphan(),
            136..168 => self.copy_directory(),
            _ => self.change_owner_or_set(),
        }
    }

    /// Ends every fault and starts every node. Nodes that stopped after a device error are
    /// restarted.
    pub(super) fn heal_all(&mut self) {
        self.cluster.note_text("all faults end".to_owned());
        self.cluster.is_healed.set(true);
        self.cluster.metadata().set_majority(true);
        self.heal_network();
        for node in self.cluster.nodes.clone() {
            node.is_partitioned.set(false);
            node.machine().storage().clear_faults();
            if node.is_paused.replace(false) {
                node.machine().group().resume();
            }
            // A node that is still opening may already have hit an error.
            if node.running().is_none_or(|running| has_stopped(&running)) {
                self.restart(&node);
            }
        }
        // An operation that was already in flight can still report its injected error, even behind
        // a slow write of the same commit.
        self.runtime.run_for(OPERATOR_PAUSE + Duration::from_millis(SLOW_WRITE_MS_MAX));
        for node in self.cluster.nodes.clone() {
            if node.running().is_some_and(|running| has_stopped(&running)) {
                self.restart(&node);
            }
        }
    }

    fn restart(&mut self, node: &Rc<Node>) {
        if node.is_up.get() {
            kill(&self.cluster, node);
        }
        self.start(node);
    }

    fn count(&mut self, fault: &'static str, what: String) {
        *self.counts.entry(fault).or_default() += 1;
        self.cluster.note_text(what);
    }

    fn start(&mut self, node: &Rc<Node>) {
        self.count("restarts", format!("{} starts", node.name));
        let shards = self.random.usize(1..=SHARDS_MAX);
        if self.random.bool() && node.shards.replace(shards) != shards {
            self.count("reshardings", format!("{} now has {shards} shards", node.name));
        }
        node.start(&self.cluster);
    }

    /// Runs `inject` now or, half of the time, between two task polls within an instant.
    fn soon(&mut self, inject: impl FnOnce() + 'static) {
        if self.random.bool() {
            let cluster = self.cluster.clone();
            let inject = move || {
                if !cluster.is_healed.get() {
                    inject()
                }
            };
            self.runtime.call_after_polls(self.random.u64(1..POLLS_MAX), inject);
        } else {
            inject();
        }
    }

    fn kill(&mut self, node: &Rc<Node>) {
        self.count("kills", format!("{} is killed", node.name));
        let cluster = self.cluster.clone();
        let node = node.clone();
        self.soon(move || kill(&cluster, &node));
    }

    fn lose_power(&mut self, node: &Rc<Node>) {
        self.count("power_losses", format!("{} loses power", node.name));
        let node = node.clone();
        self.soon(move || {
            node.machine().lose_power(PowerLoss::Random);
            node.ended();
        });
    }

    fn pause_or_resume(&mut self, node: &Rc<Node>) {
        if node.is_paused.replace(false) {
            self.cluster.note_text(format!("{} resumes", node.name));
            return node.machine().group().resume();
        }
        self.count("pauses", format!("{} is paused", node.name));
        let node = node.clone();
        self.soon(move || {
            node.is_paused.set(true);
            node.machine().group().pause();
        });
    }

    fn disk_error(&mut self, node: &Node) {
        let operation = if self.random.bool() { DiskOperation::Write } else { DiskOperation::Sync };
        self.count("disk_errors", format!("a {operation:?} of {} will fail", node.name));
        let spared = self.random.u64(..20);
        node.machine().storage().inject(Fault::new(operation, FaultKind::Io).after(spared));
    }

    fn slow_disk(&mut self, node: &Node) {
        self.count("slow_disks", format!("the disk of {} is slow", node.name));
        let storage = node.machine().storage().clone();
        for _ in 0..self.random.u64(1..12) {
            let delay =
                FaultKind::Delay(Duration::from_millis(self.random.u64(1..SLOW_WRITE_MS_MAX)));
            let spared = self.random.u64(..40);
            storage.inject(Fault::new(DiskOperation::Write, delay).after(spared));
        }
    }

    fn toggle_metadata_link(&mut self, node: &Node) {
        if node.is_partitioned.replace(false) {
            return self.cluster.note_text(format!("{} reaches the metadata again", node.name));
        }
        self.count("cuts", format!("{} is partitioned from the metadata", node.name));
        node.is_partitioned.set(true);
    }

    /// Partitions two nodes in one or both directions, resets their connections, or heals the
    /// network.
    fn partition_network(&mut self, node: &Node) {
        let other = self.random.usize(..self.cluster.nodes.len());
        let other = self.cluster.nodes[other].clone();
        let machine = node.machine();
        let to = other.machine().host();
        let network = machine.network();
        let from = machine.host();
        let what = match self.random.u8(..4) {
            0 => {
                self.heal_network();
                return self.cluster.note_text("the nodes reach each other again".to_owned());
            }
            1 => {
                network.cut(from, to);
                "cannot reach"
            }
            2 => {
                network.cut_both(from, to);
                "is partitioned from"
            }
            _ => {
                network.reset(from, to);
                "loses its connections to"
            }
        };
        self.count("network_faults", format!("{} {what} {}", node.name, other.name));
    }

    /// Slows the link to another node, sometimes enough for its connections to time out.
    fn delay(&mut self, node: &Node) {
        let others: Vec<_> = self.cluster.nodes.iter().filter(|it| it.name != node.name).collect();
        let other = others[self.random.usize(..others.len())].clone();
        let longest = Duration::from_millis(3 << self.random.u8(..11));
        let machine = node.machine();
        let to = other.machine().host();
        machine.network().set_delay(machine.host(), to, SHORT_DELAY.start..longest);
        self.count(
            "delays",
            format!("{} has a latency of up to {longest:?} to {}", node.name, other.name),
        );
    }

    fn heal_network(&self) {
        let machines: Vec<_> = self.cluster.nodes.iter().map(|node| node.machine()).collect();
        let network = machines[0].network();
        for from in &machines {
            machines.iter().for_each(|to| network.set_delay(from.host(), to.host(), SHORT_DELAY));
        }
        network.heal_all();
    }

    /// Backs up, restores or clones the last node, which holds no partition's only replica.
    fn copy_directory(&mut self) {
        let node = self.cluster.nodes.last().expect("there are nodes").clone();
        if let Some(fault) = self.backups.inject(self.runtime, &self.cluster, &node) {
            self.count(fault, format!("the directory of {}: {fault}", node.name));
        }
    }

    /// Gives a node an empty disk, if every partition can survive that. The node returns under its
    /// old name or a new one. In the second case, an operator has the old node's replicas
    /// reassigned.
    fn wipe(&mut self) {
        let cluster = self.cluster.clone();
        let mut known = cluster.nodes.iter().filter_map(|node| Some((node, node.id()?)));
        let spare = known.find(|(node, id)| node.is_up.get() && is_spare(&cluster, *id));
        let Some((node, id)) = spare else { return };
        self.count("wipes", format!("{} is wiped", node.name));
        kill(&cluster, node);
        let keeps_name = self.random.bool();
        node.wipe(self.runtime, keeps_name);
        if keeps_name {
            return;
        }
        self.backups = Backups::default();
        self.cluster.outside.spawn(Box::pin(async move {
            loop {
                cluster.outside.sleep(OPERATOR_PAUSE).await;
                let empty =
                    Command::SetDuty { node: id, duty: Duty::Emptying, expected_version: None };
                if cluster.metadata().propose(empty).is_ok() {
                    return;
                }
            }
        }));
    }

    /// Takes the majority away, then kills the owner of a `self-elect` partition.
    fn orphan(&mut self) {
        let cluster = self.cluster.clone();
        let mut logs = cluster.logs();
        logs.retain(|(_, known)| known.policy == Policy::SelfElect);
        let Some((id, _)) = self.random.choice(logs) else { return };
        let owned = |node: &Node| node.running()?.engine.partition(&id)?.epoch();
        let Some(owner) = cluster.nodes.iter().find(|node| owned(node).is_some()) else { return };
        if cluster.metadata().has_majority() {
            self.lose_or_regain_majority();
        }
        self.kill(owner);
    }

    /// Changes the owner or the replica set of a replicated partition.
    fn change_owner_or_set(&mut self) {
        let copied: Vec<_> =
            self.cluster.logs().into_iter().filter(|(_, known)| known.is_replicated).collect();
        let Some((id, known)) = self.random.choice(&copied).copied() else { return };
        let partition = grants::listed(id);
        let expected_epoch = None;
        let mut nodes: Vec<_> = self.cluster.nodes.iter().filter_map(|node| node.id()).collect();
        // A set that needs a lost directory cannot settle until an operator withdraws it.
        nodes.retain(|id| {
            let storage = self.cluster.metadata().view().node(*id).map(|node| node.storage);
            storage.is_some_and(|storage| self.cluster.is_intact(storage))
        });
        self.random.shuffle(&mut nodes);
        let (what, command) = match self.random.u8(..3) {
            0 => {
                let command = Command::HandOver { partition, expected_epoch, to: nodes[0] };
                ("another owner", command)
            }
            others => {
                nodes.truncate(usize::from(others) + 1);
                let replicas = nodes;
                ("another set", Command::ChangeReplicas { partition, expected_epoch, replicas })
            }
        };
        if self.cluster.metadata().propose(command).is_ok() {
            self.count("elections", format!("{} is assigned {what}", known.log));
            self.cluster.push_to_all();
        }
    }

    fn change_leader(&mut self) {
        self.count("deposed_leaders", "the metadata has a new leader".to_owned());
        self.cluster.metadata().change_leader(self.runtime);
    }

    fn lose_or_regain_majority(&mut self) {
        let had = self.cluster.metadata().has_majority();
        self.cluster.metadata().set_majority(!had);
        if had {
            self.count("majorities_lost", "the metadata has lost its majority".to_owned());
        } else {
            self.cluster.note_text("the majority is back".to_owned());
        }
    }

    fn skew_clocks(&mut self, node: &Node) {
        let machine = node.machine();
        let clock = machine.clock();
        let time = Duration::from_millis(self.random.u64(1..8_000));
        let what = match self.random.u8(..4) {
            0 => {
                clock.jump(SimulatedClockKind::Boottime, time);
                "was suspended"
            }
            1 => {
                clock.jump(SimulatedClockKind::Wall, time * 1000);
                "jumps ahead"
            }
            2 => {
                clock.jump_wall_back(time * 1000);
                "is set back"
            }
            _ => {
                let drift_ppm = self.random.i32(-5_000..=5_000);
                clock.set_drift(SimulatedClockKind::Boottime, drift_ppm);
                clock.set_drift(SimulatedClockKind::MonotonicRaw, drift_ppm);
                "drifts"
            }
        };
        self.count("clock_faults", format!("the clock of {} {what}", node.name));
    }

    /// Stops one or both lease clocks for a while. One stopped clock must not break any invariant.
    /// Half of the time renewals are blocked too, because only then can the node keep a lease that
    /// the others consider expired.
    fn stop_clocks(&mut self, node: &Rc<Node>) {
        let Some(id) = node.id().filter(|_| !node.has_stopped_clock.replace(true)) else { return };
        let both = [SimulatedClockKind::Boottime, SimulatedClockKind::MonotonicRaw];
        let stopped = [&both[..1], &both[1..], &both[..]][self.random.usize(..3)];
        let time = Duration::from_millis(self.random.u64(1..8_000));
        self.count("stopped_clocks", format!("{stopped:?} of {} stops for {time:?}", node.name));
        let clock = node.machine().clock().clone();
        stopped.iter().for_each(|kind| clock.set_drift(*kind, STOPPED_PPM));
        if stopped == both {
            let until = self.cluster.now() + time + RULES.wait();
            self.cluster.note(Event::ClocksStopped { node: id.0, until });
        }
        if self.random.bool() && !node.is_partitioned.get() {
            self.toggle_metadata_link(node);
        }
        let node = node.clone();
        let over = self.cluster.outside.sleep(time);
        self.cluster.outside.spawn(Box::pin(async move {
            over.await;
            both.iter().for_each(|kind| clock.set_drift(*kind, 0));
            node.has_stopped_clock.set(false);
        }));
    }

    /// Starts an unnecessary new term for a random partition.
    fn elect(&mut self) {
        let partitions: Vec<_> = {
            let metadata = self.cluster.metadata();
            let all = metadata.view().partitions();
            all.map(|(id, _, partition)| (id, partition.epoch)).collect()
        };
        let Some(&(partition, expected_epoch)) = self.random.choice(&partitions) else { return };
        let elect = ElectOwner { partition, expected_epoch, reason: Reason::Requested };
        let elected = self.cluster.metadata().propose(Command::ElectOwner(elect));
        if elected.is_ok() {
            self.count("elections", format!("a new term for {partition}"));
            self.cluster.push_to_all();
        }
    }
}

/// Whether a partition has stopped or failed to open. It stays offline until the next start.
fn has_stopped(running: &Running) -> bool {
    let is_stopped = |status: &PartitionStatus| status.stopped.is_some();
    running.engine.partitions().iter().any(is_stopped)
        || !running.engine.report().set_aside.is_empty()
}

/// Whether every current or pending replica set can still seal and commit without this node.
pub(super) fn is_spare(cluster: &Cluster, id: NodeId) -> bool {
    let survives = |(set, ack_quorum): &ReplicaSet| {
        let left = set.iter().filter(|(node, storage)| *node != id && cluster.is_intact(*storage));
        let ack_quorum = usize::from(*ack_quorum);
        left.count() >= ack_quorum.max(set.len() + 1 - ack_quorum)
    };
    let metadata = cluster.metadata();
    let mut partitions = metadata.view().partitions();
    partitions.all(|(_, _, it)| it.open_sets().iter().chain(&it.joining).all(survives))
}

pub(super) fn kill(cluster: &Cluster, node: &Node) {
    node.machine().kill_process();
    if let Some(run) = node.ended() {
        cluster.metadata().disconnect(run);
    }
}
