//! The cluster in Kafka's terms: a broker is a node with a Kafka port, a topic is a log stream, and
//! a leader is an owner. All of it comes from the node's routing table.

pub(crate) mod leader_epoch;
pub(crate) mod listener;
mod successors;
pub(crate) mod topic_defaults;
pub(crate) mod topic_key;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::{Engine, Epoch, Freshness, LogBounds, Partition, PartitionId};
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::security::{Access, Credentials};
use palisade_sidecar::types::KAFKA_GROUPS_STREAM;
use palisade_sidecar::{NodeAgent, NodeRoute, Routes, RoutingTable, StreamRoute};
use tokio::time::{sleep, timeout};

use self::listener::{Listener, ListenerConfig};
use self::successors::Successors;
use crate::broker::BrokerConfig;
use crate::metrics::Metrics;
use crate::stored::read_failed;
use crate::wire::{ErrorCode, messages};

/// The stream whose owners coordinate the consumer groups, and which stores their members.
pub(crate) const COORDINATOR_STREAM: &str = KAFKA_GROUPS_STREAM;

/// How long the broker's own client retries a call to another node.
const CLIENT_DEADLINE: Duration = Duration::from_secs(4);

/// The most partitions whose leadership one request confirms at a time.
pub(crate) const CONFIRMATIONS_MAX: usize = 1_024;

messages! {
    Endpoint {
        node_id: i32, or -1;
        host: String;
        port: i32, or -1;
        rack: Option<String>, in 1..;
    }
    Leader {
        leader_id: i32, or -1;
        leader_epoch: i32, or -1;
    }
}

/// What all parts of the broker share. Any thread may use it.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) config: BrokerConfig,
    pub(crate) node: NodeAgent,
    pub(crate) engine: Engine,
    pub(crate) id: u32,
    pub(crate) cluster_id: Option<String>,
    /// A client of this node's admin API, which forwards changes to the metadata leader.
    pub(crate) admin: AdminClient,
    pub(crate) access: Access,
    pub(crate) listeners: Vec<Arc<Listener>>,
    pub(crate) metrics: Arc<Metrics>,
    data_address: SocketAddr,
    routes: Routes,
    successors: Successors,
}

impl Cluster {
    /// Waits for the node's engine and its first routing table. Returns `None` if the node stops.
    pub(crate) async fn join(
        node: &NodeAgent,
        config: BrokerConfig,
        metrics: Arc<Metrics>,
    ) -> Option<Cluster> {
        let mut routes = node.routes();
        let name = node.status().name;
        let own = |table: &RoutingTable| table.nodes().find(|it| it.name == name).map(|it| it.id);
        let id = own(&*routes.wait_for(|table| own(table).is_some()).await?)?;
        let (engine, data_address) = loop {
            match node.engine().zip(node.data_address()) {
                Some(open) => break open,
                None => sleep(Duration::from_millis(5)).await,
            }
        };
        let access = node.access();
        let credentials = access.security().credentials();
        let first = ListenerConfig {
            advertise: config.advertise.clone(),
            ..ListenerConfig::new("", config.listen)
        };
        let listeners = [first].into_iter().chain(config.listeners.clone());
        let listeners = listeners.map(|config| Arc::new(Listener::new(config))).collect();
        Some(Cluster {
            config,
            node: node.clone(),
            engine,
            id,
            cluster_id: node.status().cluster,
            admin: AdminClient::with_credentials(
                vec![node.admin_address().to_string()],
                credentials.clone(),
            ),
            access,
            data_address,
            listeners,
            metrics,
            routes,
            successors: Successors::new(data_client(data_address, credentials)),
        })
    }

    pub(crate) fn new_data_client(&self) -> DataClient {
        data_client(self.data_address, self.access.security().credentials())
    }

    /// Returns the time of a monotonic clock.
    pub(crate) fn now(&self) -> Duration {
        self.engine.clock().now().boottime
    }

    /// Returns the cluster's time since 1970.
    pub(crate) fn wall(&self) -> Duration {
        Duration::from_micros(self.engine.clock().wall().0)
    }

    pub(crate) fn table(&self) -> Arc<RoutingTable> {
        self.routes.current()
    }

    /// Returns the first table that satisfies `condition`, or the current one after `wait`.
    pub(crate) async fn table_where(
        &self,
        wait: Duration,
        condition: impl FnMut(&RoutingTable) -> bool,
    ) -> Arc<RoutingTable> {
        let found = timeout(wait, self.routes.clone().wait_for(condition)).await;
        found.ok().flatten().unwrap_or_else(|| self.table())
    }

    pub(crate) fn is_live(&self, node: &NodeRoute) -> bool {
        node.id == self.id || !node.is_gone || self.successors.includes(node.id)
    }

    /// Returns the address of a node's listener, if the node is live and has such a listener.
    pub(crate) fn broker(&self, node: &NodeRoute, listener: &Listener) -> Option<Endpoint> {
        self.endpoint(node, listener).filter(|_| self.is_live(node))
    }

    /// Returns the broker to which clients send changes. Every broker forwards them, so all name
    /// the first live one. Without a majority, only this broker is known to be up.
    pub(crate) fn controller(&self, table: &RoutingTable, listener: &Listener) -> i32 {
        let first = table.nodes().find_map(|node| self.broker(node, listener));
        first.filter(|_| self.node.majority().held).map_or(self.id.cast_signed(), |it| it.node_id)
    }

    /// Like [`broker`](Self::broker), also for a node that is gone.
    pub(crate) fn endpoint(&self, node: &NodeRoute, listener: &Listener) -> Option<Endpoint> {
        let address = if node.id == self.id {
            &listener.advertised()
        } else {
            node.labels.get(&listener.label)?
        };
        let (host, port) = split_address(address)?;
        let rack = Some(node.rack.clone()).filter(|rack| !rack.is_empty());
        Some(Endpoint { node_id: node.id.cast_signed(), host, port: port.into(), rack })
    }

    /// Makes [`leader`](Self::leader) current for these streams, even without a majority.
    pub(crate) async fn find_successors(&self, table: &RoutingTable, streams: &[&StreamRoute]) {
        if self.node.majority().held {
            self.successors.clear()
        } else {
            self.successors.search(table, streams).await
        }
    }

    /// Returns the newest owner of a partition that this broker knows of, with that owner's epoch.
    /// This broker does not name itself while it cannot confirm that it still leads.
    pub(crate) fn leader(&self, stream: &StreamRoute, index: u32) -> Option<Leader> {
        let route = stream.partitions.get(index as usize)?;
        let routed = route.owner.map(|owner| (route.epoch, owner));
        // A grant can arrive before the table that shows it.
        let own = self.served(Some(stream), index.cast_signed()).ok();
        let is_unconfirmed = own.as_ref().is_some_and(|(log, _)| self.is_unconfirmed(log));
        let own = own.map(|(_, epoch)| (epoch.packed(), self.id)).filter(|it| it.0 > route.epoch);
        let (epoch, id) = routed.max(own).max(self.successors.of(stream, index))?;
        (id != self.id || !is_unconfirmed).then(|| Leader {
            leader_id: id.cast_signed(),
            leader_epoch: leader_epoch::of(Epoch::from_packed(epoch)),
        })
    }

    /// Returns whether this broker reaches neither a quorum of a partition that it owns, nor the
    /// voters' majority. It would not learn of a successor.
    pub(crate) fn is_unconfirmed(&self, partition: &Partition) -> bool {
        partition.lacks_quorum() && !self.node.majority().held
    }

    /// Returns whether that holds for all partitions that this broker owns, so that it is of no use
    /// to any client.
    pub(crate) fn is_isolated(&self) -> bool {
        if self.node.majority().held {
            return false;
        }
        let mut owned = self.engine.partitions();
        owned.retain(|partition| partition.owned.is_some());
        let lacks_quorum = |id| self.engine.partition(id).is_some_and(|it| it.lacks_quorum());
        !owned.is_empty() && owned.iter().all(|partition| lacks_quorum(&partition.id))
    }

    /// Like [`served`](Self::served), for a client that knows the leader epoch `asked`. It confirms
    /// that this broker still leads, so that its log has every acknowledged record.
    pub(crate) async fn confirmed(
        &self,
        topic: Option<&StreamRoute>,
        index: i32,
        asked: i32,
    ) -> Result<(Partition, Epoch, LogBounds), ErrorCode> {
        let (partition, epoch) = self.served(topic, index)?;
        leader_epoch::check(asked, epoch)?;
        let bounds = confirm(&partition, epoch, asked).await?;
        Ok((partition, epoch, bounds))
    }

    /// Returns a partition of a topic with its epoch, if this broker is its leader.
    pub(crate) fn served(
        &self,
        topic: Option<&StreamRoute>,
        index: i32,
    ) -> Result<(Partition, Epoch), ErrorCode> {
        let (topic, index) = partition_of(topic, index)?;
        let id = PartitionId { stream: StreamId(topic.id), index: PartitionIndex(index) };
        let partition = self.engine.partition(&id).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        let epoch = partition.serving_epoch().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        Ok((partition, epoch))
    }
}

/// Confirms that the owner in `epoch` still leads. That also serves a client that has `asked` for a
/// higher epoch, because the majority may have been lost before that epoch's grant arrived.
pub(crate) async fn confirm(
    partition: &Partition,
    epoch: Epoch,
    asked: i32,
) -> Result<LogBounds, ErrorCode> {
    match partition.bounds(Freshness::Latest).await {
        Err(_) if asked > leader_epoch::of(epoch) => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        bounds => bounds.map_err(read_failed),
    }
}

pub(crate) fn split_address(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
}

fn data_client(own: SocketAddr, credentials: Credentials) -> DataClient {
    let config = DataClientConfig::new(vec![own.to_string()]);
    let config = DataClientConfig { name: "kafka".into(), deadline: CLIENT_DEADLINE, ..config };
    DataClient::with_credentials(config, credentials)
}

/// Returns whether Kafka's clients see a stream. They see neither queues nor the state of groups.
pub(crate) fn is_topic(stream: &StreamRoute) -> bool {
    stream.is_log() && stream.name != COORDINATOR_STREAM
}

pub(crate) fn topic<'a>(table: &'a RoutingTable, name: &str) -> Option<&'a StreamRoute> {
    table.stream(name).filter(|stream| is_topic(stream))
}

pub(crate) fn topic_by_id(table: &RoutingTable, id: u128) -> Option<&StreamRoute> {
    table.stream_by_id(id).filter(|stream| is_topic(stream))
}

/// Checks that a topic and its partition exist.
pub(crate) fn partition_of(
    topic: Option<&StreamRoute>,
    index: i32,
) -> Result<(&StreamRoute, u32), ErrorCode> {
    let found = topic.zip(u32::try_from(index).ok());
    let found = found.filter(|(topic, index)| (*index as usize) < topic.partitions.len());
    found.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

/// Returns whether every partition has an owner that is not gone.
pub(crate) fn has_leaders(table: &RoutingTable, stream: &StreamRoute) -> bool {
    let is_live = |owner| table.node(owner).is_some_and(|node| !node.is_gone);
    stream.partitions.iter().all(|partition| partition.owner.is_some_and(is_live))
}

/// Converts milliseconds from a request. Negative ones count as 0.
pub(crate) fn millis(count: i32) -> Duration {
    Duration::from_millis(count.max(0).unsigned_abs().into())
}
