//! One failover over real files and sockets.

use std::collections::BTreeMap;

use palisade_engine::cluster::seal::{Answer, decide};
use palisade_engine::cluster::{
    Coordinator, Descriptor, GateEvent, Grant, Member, Policy, PromiseRequest, ReplicaSet,
};
use palisade_engine::id::NodeId;
use palisade_engine::{Engine, Epoch};
use palisade_tests::cluster::PARTITION;
use palisade_tests::real::run_real;
use palisade_tests::world::{name, small_segments};
use palisade_tests::{RealWorld, World, read_log};

use crate::append_all;

const TARGET: &str = env!("CARGO_TARGET_TMPDIR");

fn node(number: u32) -> NodeId {
    NodeId::new(number).expect("numbers begin at 1")
}

/// Makes `engines` promise a term, and grants it to the first of them.
async fn elect(engines: &[(NodeId, Engine)], set: &ReplicaSet, term: u32) {
    let seal_sets = if term == 1 { Vec::new() } else { vec![set.clone()] };
    let descriptor = Descriptor {
        term,
        set: set.clone(),
        seal_sets: seal_sets.clone(),
        policy: Policy::ServeSettled,
        loss_generation: 0,
        successors: Vec::new(),
    };
    let mut answers = Vec::new();
    for (node, engine) in engines {
        let request = PromiseRequest {
            partition: PARTITION,
            name: name("s/0"),
            epoch: Epoch::promise_of(term),
            descriptor: descriptor.clone(),
            settings: small_segments(),
        };
        let promised =
            engine.gate().promise(vec![request]).await.remove(0).expect("the term is new");
        let member = Member { node: *node, storage: promised.storage };
        answers.push(Answer { member, last: promised.last });
    }
    let (owner, engine) = &engines[0];
    let epoch = Epoch::named(term, *owner);
    let grant = Grant {
        partition: PARTITION,
        epoch,
        descriptor,
        policy: Policy::ServeSettled,
        lineage: 1,
        index: u64::from(term),
        start: decide(&seal_sets, &answers),
    };
    engine.gate().grant(grant).await.expect("the grant is the newest");
    let events = engine.gate().events();
    loop {
        match events.next().await.expect("the engine is open") {
            GateEvent::Ready { epoch: ready, .. } if ready == epoch => return,
            _ => {}
        }
    }
}

#[test]
fn owner_on_real_sockets_is_replaced_without_data_loss() {
    let worlds: Vec<_> = (0..3).map(|_| RealWorld::new(TARGET)).collect();
    let mut engines = Vec::new();
    for (number, world) in (1..).zip(&worlds) {
        let coordinator = Coordinator { node: node(number), cluster: 7 };
        let engine = world.open_as(|config| config.coordinator = Some(coordinator));
        engines.push((node(number), engine.expect("the open succeeds")));
    }
    run_real(async {
        let mut peers = BTreeMap::new();
        for (node, engine) in &engines {
            let any = "127.0.0.1:0".parse().expect("an address");
            let address = engine.listen_for_replicas(any).await.expect("the port is free");
            peers.insert(*node, address);
        }
        engines.iter().for_each(|(_, engine)| engine.gate().set_peers(peers.clone()));
        let member =
            |(node, engine): &(NodeId, Engine)| Member { node: *node, storage: engine.storage() };
        let set = ReplicaSet { members: engines.iter().map(member).collect(), ack_quorum: 2 };
        elect(&engines, &set, 1).await;
        let owner = engines[0].1.partition(&PARTITION).expect("the promise created it");
        append_all(&owner, 0..200).await;

        engines.remove(0).1.close().await.expect("it closes");
        elect(&engines, &set, 2).await;

        let owner = engines[0].1.partition(&PARTITION).expect("the promise created it");
        append_all(&owner, 200..300).await;
        let log = read_log(&owner).await.expect("the read succeeds");
        assert_eq!(log.whole().len(), 300);
        for (_, engine) in engines {
            engine.close().await.expect("it closes");
        }
    });
}
