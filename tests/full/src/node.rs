//! The main function of a node with a Kafka broker, and the signal that stops it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use anyhow::Context as _;
use palisade_engine::cluster::GateStatus;
use palisade_engine::status::PartitionStatus;
use palisade_engine::{Engine, Partition};
use palisade_engine_format::rules::Rules;
use palisade_kafka::{Broker, BrokerConfig};
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::{NodeAgent, NodeConfig};
use palisade_sidecar_metadata::host::{self, SimulatedHost};
use palisade_testkit::{Cluster, Error, Member};
use palisade_workload::target::ADMIN_DEADLINE;
use tokio::sync::watch;

use crate::kafka;

thread_local! {
    /// The node that is to stop. Each seed has its own thread.
    static STOP: watch::Sender<String> = watch::Sender::default();
    /// Whether a fourth node is on the host of the first.
    static SHARES_HOST: bool = fastrand::bool();
    /// The nodes by name, for the checks that look at each replica.
    static RUNNING: RefCell<BTreeMap<String, Process>> = RefCell::default();
}

/// The latest process of a node, which may have ended.
struct Process {
    incarnation: u32,
    agent: Weak<NodeAgent>,
    host: Weak<dyn SimulatedHost>,
}

/// Stops a node gracefully, as SIGTERM does. The kit restarts it.
pub(crate) fn stop(node: Member) {
    STOP.with(|stop| stop.send_replace(node.to_string()));
}

pub(crate) fn all(cluster: &Cluster) -> Vec<Member> {
    cluster.members().into_iter().filter(|it| matches!(it, Member::Node(_))).collect()
}

pub(crate) fn number(node: Member) -> u32 {
    let Member::Node(number) = node else { panic!("{node} is no node") };
    number.into()
}

pub(crate) fn new_client(cluster: &Cluster) -> DataClient {
    let addresses = all(cluster).into_iter().map(|node| node.address().to_string());
    DataClient::new(DataClientConfig::new(addresses.collect()))
}

/// Returns the owner of the first partition of `stream`, as the voters know it.
pub(crate) async fn owner_of(cluster: &Cluster, stream: &str) -> anyhow::Result<Member> {
    let owner = cluster.admin().partitions(Some(stream), ADMIN_DEADLINE).await?.remove(0).owner;
    let node = all(cluster).into_iter().find(|node| Some(node.to_string()) == owner);
    node.with_context(|| format!("{stream} has no owner"))
}

/// Returns a running node, and the number of its incarnation.
fn running(node: &str) -> Option<(u32, Rc<NodeAgent>)> {
    RUNNING.with_borrow(|nodes| {
        let process = nodes.get(node)?;
        Some((process.incarnation, process.agent.upgrade()?))
    })
}

/// Returns the number of a running node's incarnation, and its engine.
pub(crate) fn engine(node: Member) -> Option<(u32, Engine)> {
    let (incarnation, agent) = running(&node.to_string())?;
    Some((incarnation, agent.engine()?))
}

/// Calls `look` with a running node, inside its process, so that the node reads its own clocks.
fn inside<T>(node: Member, look: impl FnOnce(&NodeAgent) -> T) -> Option<T> {
    let (agent, host) = RUNNING.with_borrow(|nodes| {
        let process = nodes.get(&node.to_string())?;
        process.agent.upgrade().zip(process.host.upgrade())
    })?;
    let _entered = host::enter(host);
    Some(look(&agent))
}

pub(crate) fn gate_status(node: Member) -> Option<GateStatus> {
    inside(node, |agent| Some(agent.engine()?.gate().status()))?
}

/// Returns whether a running node believes that the majority is lost.
pub(crate) fn lacks_majority(node: Member) -> bool {
    inside(node, |agent| agent.majority().held) == Some(false)
}

/// Lists the replicas of a running node.
pub(crate) fn replicas(node: &str) -> Option<Vec<PartitionStatus>> {
    Some(running(node)?.1.engine()?.partitions())
}

/// Returns a running node's replica of the first partition of `stream`.
pub(crate) fn replica(node: Member, stream: &str) -> Option<Partition> {
    replica_of(node, &format!("{stream}/0"))
}

pub(crate) fn replica_of(node: Member, partition: &str) -> Option<Partition> {
    engine(node)?.1.find(&partition.parse().expect("the name is valid"))
}

/// Returns the partitions of the stream `id` that a running node owns.
pub(crate) fn owned_replicas(node: Member, id: u128) -> Vec<Partition> {
    let Some((_, engine)) = engine(node) else { return Vec::new() };
    let mut owned = engine.partitions();
    owned.retain(|replica| replica.id.stream.0 == id && replica.owned.is_some());
    owned.iter().filter_map(|replica| engine.partition(&replica.id)).collect()
}

pub(crate) async fn run(mut config: NodeConfig, rules: Rules) -> Result<(), Error> {
    let mut kafka = BrokerConfig::default();
    (kafka.listen, kafka.creates_topics) = ((config.listen.ip(), kafka::PORT).into(), false);
    kafka.session_timeout = std::time::Duration::from_secs(fastrand::u64(6..=45));
    let name = config.name.clone();
    let mut stop = STOP.with(watch::Sender::subscribe);
    let shares_host = SHARES_HOST.with(bool::clone) && ["n1", "n4"].contains(&name.as_str());
    config.host = shares_host.then(|| "h1".to_owned());
    config.rules = rules;
    let node = Rc::new(NodeAgent::start(config).await?);
    RUNNING.with_borrow_mut(|nodes| {
        let incarnation = nodes.get(&name).map_or(1, |earlier| earlier.incarnation + 1);
        let host = Rc::downgrade(&host::simulated().expect("the kit runs this function"));
        nodes.insert(name.clone(), Process { incarnation, agent: Rc::downgrade(&node), host });
    });
    let serving = async {
        let _broker = Broker::start(&node, kafka).await?;
        while stop.changed().await.is_ok() && *stop.borrow() != name {}
        Ok::<(), Error>(())
    };
    tokio::select! {
        biased;
        error = node.failed() => return Err(error.into()),
        served = serving => served?,
        () = node.restart_advised() => {}
    }
    node.stop().await?;
    Ok(())
}
