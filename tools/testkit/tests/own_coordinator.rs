//! Tests a coordinator of three replicas that does not use the sidecar.
//!
//! A node that gets an append elects itself, unless it is the owner already. To keep this short,
//! the nodes share the last term and each other's gates in memory. Replication uses the network.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::cluster::{
    Coordinator, Descriptor, Gate, Grant, Member, Policy, PromiseRequest, ReplicaSet, seal,
};
use palisade_engine::id::{NodeId, PartitionIndex, StorageId, StreamId};
use palisade_engine::{AppendOptions, Engine, Epoch, PartitionId, PartitionSettings, RecordBatch};
use palisade_sidecar::NodeConfig;
use palisade_testkit::{Check, Error, Fault, Simulation, Socket, open_engine};
use tokio::time::{sleep, timeout};

use crate::example::LineClient;
use crate::lines::{read_latest, serve};

const LOG: PartitionId = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };
const POLICY: Policy = Policy::ServeSettled;
const WAIT: Duration = Duration::from_millis(500);

thread_local! {
    // Each seed has its own thread.
    static LAST_TERM: Cell<u32> = const { Cell::new(0) };
    static GATES: RefCell<BTreeMap<u8, Gate>> = RefCell::default();
}

fn member(number: u8) -> Member {
    Member { node: NodeId::new(number.into()).unwrap(), storage: StorageId(number.into()) }
}

async fn run(config: NodeConfig, seals: bool) -> Result<(), Error> {
    let number = config.name[1..].parse()?;
    let Member { node, storage } = member(number);
    let builder = Engine::builder(config.data_directory).shards(config.shards).storage(storage);
    let builder =
        builder.arena_bytes(config.arena_bytes).coordinator(Coordinator { node, cluster: 7 });
    let engine = open_engine(builder.config().clone()).await?;
    engine.listen_for_replicas(config.listen).await?;
    let peers = (1..=3).map(|it| (member(it).node, palisade_testkit::Member::Node(it).address()));
    engine.gate().set_peers(peers.collect());
    GATES.with_borrow_mut(|gates| gates.insert(number, engine.gate()));

    let log = || engine.partition(&LOG).ok_or("no replica");
    let put = async |record: &str| {
        if engine.owned("lines").is_empty() {
            elect(&engine, node, seals).await?;
        }
        let batch = RecordBatch::single(record.as_bytes())?;
        Ok(Some(log()?.append(batch, AppendOptions::default()).await?.base_offset))
    };
    serve(config.listen.ip(), 0, put, async |from| read_latest(&log()?, from).await).await
}

/// Unless it `seals`, the new owner starts from its own log, which may lack acknowledged records.
async fn elect(engine: &Engine, node: NodeId, seals: bool) -> Result<(), Error> {
    let term = LAST_TERM.get() + 1;
    LAST_TERM.set(term);
    let set = ReplicaSet { members: (1..=3).map(member).collect(), ack_quorum: 2 };
    let seal_sets = vec![set.clone()];
    let successors = Vec::new();
    let descriptor =
        Descriptor { term, set, seal_sets, policy: POLICY, loss_generation: 0, successors };
    let request = PromiseRequest {
        partition: LOG,
        name: "lines/0".parse()?,
        epoch: Epoch::promise_of(term),
        descriptor: descriptor.clone(),
        settings: PartitionSettings::default(),
    };
    let ask = async |(number, gate): (u8, Gate)| {
        // A replica that this node cannot reach could not supply its records either.
        let address = palisade_testkit::Member::Node(number).address();
        timeout(WAIT, Socket::connect(address)).await.ok()?.ok()?;
        let promised =
            timeout(WAIT, gate.promise(vec![request.clone()])).await.ok()?.pop()?.ok()?;
        Some(seal::Answer { member: member(number), last: promised.last })
    };
    let answers = join_all(GATES.with_borrow(Clone::clone).into_iter().map(&ask)).await;
    let answers: Vec<_> = answers.into_iter().flatten().collect();
    let start = if seals {
        seal::decide(&descriptor.seal_sets, &answers)
    } else {
        answers.iter().find(|answer| answer.member.node == node).map(|own| own.last)
    };
    let epoch = Epoch::named(term, node);
    let start = Some(start.ok_or("too few promises")?);
    let grant = Grant {
        partition: LOG,
        epoch,
        descriptor,
        policy: POLICY,
        lineage: 1,
        index: term.into(),
        start,
    };
    engine.gate().grant(grant).await?;
    sleep(WAIT).await;
    Ok(())
}

fn simulation(seals: bool) -> Simulation {
    Simulation::new(move |config| run(config, seals), || LineClient).without_voters().faults(&[
        Fault::Kill,
        Fault::PowerCut,
        Fault::Pause,
        Fault::Isolation,
    ])
}

#[test]
fn coordinator_that_seals_passes() {
    let reports = simulation(true).run(0..20).unwrap();

    assert!(reports.iter().any(|report| report.failovers > 1));
}

#[test]
fn coordinator_that_does_not_seal_is_caught() {
    let failure = simulation(false).run(0..100).map(drop).unwrap_err();

    assert!(failure.report.violations.iter().any(|it| it.check == Check::Safety), "{failure}");
}
