//! Runs three engines in this process that replicate one partition over loopback, all on the same
//! device. This module also stands in for the coordinator that elects the owner.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use palisade_benches::executor::block_on;
use palisade_benches::load::{OpenLog, tuned_engine};
use palisade_engine::cluster::seal::{Answer, decide};
use palisade_engine::cluster::{
    Coordinator, Descriptor, GateEvent, Grant, Member, Policy, PromiseRequest, ReplicaSet,
};
use palisade_engine::id::{Epoch, NodeId, PartitionId, PartitionIndex, StreamId};
use palisade_engine::{Engine, PartitionSettings};

const PARTITION: PartitionId = PartitionId { stream: StreamId(5), index: PartitionIndex(0) };

struct Node {
    id: NodeId,
    directory: PathBuf,
    settings: PartitionSettings,
    running: Option<(Engine, SocketAddr)>,
}

impl Node {
    fn start(&mut self) {
        let coordinator = Coordinator { node: self.id, cluster: 7 };
        let builder = tuned_engine(&self.directory).settings(self.settings);
        let engine = builder.coordinator(coordinator).open().expect("an engine to measure");
        let any = "127.0.0.1:0".parse().expect("an address");
        let address = block_on(engine.listen_for_replicas(any)).expect("a free port");
        self.running = Some((engine, address));
    }

    fn engine(&self) -> &Engine {
        &self.running.as_ref().expect("a running engine").0
    }
}

/// Three replicas with an ack quorum of two. The first node is the owner.
pub(crate) struct Trio {
    nodes: Vec<Node>,
}

impl Trio {
    pub(crate) fn open(directory: &Path, settings: PartitionSettings) -> Trio {
        let node = |number: u32| Node {
            id: NodeId::new(number).expect("numbers begin at 1"),
            directory: directory.join(number.to_string()),
            settings,
            running: None,
        };
        let mut trio = Trio { nodes: (1..=3).map(node).collect() };
        trio.nodes.iter_mut().for_each(Node::start);
        trio.introduce();
        trio.elect();
        trio
    }

    /// Gives every running node the addresses of the others.
    fn introduce(&self) {
        let running = self.nodes.iter().filter_map(|node| Some((node.id, node.running.as_ref()?)));
        let peers: BTreeMap<_, _> = running.map(|(id, (_, address))| (id, *address)).collect();
        for (engine, _) in self.nodes.iter().filter_map(|node| node.running.as_ref()) {
            engine.gate().set_peers(peers.clone());
        }
    }

    fn elect(&self) {
        let member = |node: &Node| Member { node: node.id, storage: node.engine().storage() };
        let set = ReplicaSet { members: self.nodes.iter().map(member).collect(), ack_quorum: 2 };
        let descriptor = Descriptor {
            term: 1,
            set,
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation: 0,
            successors: Vec::new(),
        };
        let promise = |node: &Node| {
            let request = PromiseRequest {
                partition: PARTITION,
                name: "bench/0".parse().expect("a valid name"),
                epoch: Epoch::promise_of(1),
                descriptor: descriptor.clone(),
                settings: node.settings,
            };
            let promised = block_on(node.engine().gate().promise(vec![request])).remove(0);
            Answer { member: member(node), last: promised.expect("the first promise").last }
        };
        let answers: Vec<Answer> = self.nodes.iter().map(promise).collect();
        let owner = &self.nodes[0];
        let epoch = Epoch::named(1, owner.id);
        let grant = Grant {
            partition: PARTITION,
            epoch,
            policy: descriptor.policy,
            lineage: 1,
            index: 1,
            start: decide(&descriptor.seal_sets, &answers),
            descriptor,
        };
        let gate = owner.engine().gate();
        block_on(gate.grant(grant)).expect("the only grant");
        let events = gate.events();
        while !matches!(
            block_on(events.next()).expect("an open engine"),
            GateEvent::Ready { epoch: ready, .. } if ready == epoch
        ) {}
    }

    /// Returns the owner's log.
    pub(crate) fn owner(&self) -> OpenLog {
        let node = &self.nodes[0];
        let partition =
            node.engine().partition(&PARTITION).expect("the promise created the partition");
        OpenLog::of(node.engine().clone(), partition, &node.directory)
    }

    /// Returns whether every node has synced the log up to `end`.
    pub(crate) fn have_all(&self, end: u64) -> bool {
        let mut replicas = self.nodes.iter().map(|node| node.engine().partition(&PARTITION));
        replicas.all(|replica| replica.is_some_and(|replica| replica.watermarks().durable.0 >= end))
    }

    /// Stops the last node.
    pub(crate) fn stop_last(&mut self) {
        let (engine, _) = self.nodes[2].running.take().expect("a running engine");
        block_on(engine.close()).expect("a clean close");
    }

    /// Restarts the last node.
    pub(crate) fn start_last(&mut self) {
        self.nodes[2].start();
        self.introduce();
    }

    pub(crate) fn close(self) {
        for node in self.nodes {
            let (engine, _) = node.running.expect("a running engine");
            block_on(engine.close()).expect("a clean close");
        }
    }
}
