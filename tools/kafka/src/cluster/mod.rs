//! The cluster in Kafka's terms: a broker is a node with a Kafka port, a topic is a log stream, and
//! a leader is an owner. All of it comes from the node's routing table.

pub(crate) mod metadata;
mod successors;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::{Engine, Epoch, Partition, PartitionId};
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::security::{Access, Credentials};
use palisade_sidecar::types::KAFKA_GROUPS_STREAM;
use palisade_sidecar::{NodeAgent, NodeRoute, Routes, RoutingTable, StreamRoute};
use tokio::time::{sleep, timeout};

use self::successors::Successors;
use crate::broker::BrokerConfig;
use crate::protocol::{ErrorCode, MetadataBroker};

/// The label under which each node publishes the `host:port` of its Kafka port.
pub(crate) const ADDRESS_LABEL: &str = "kafka.address";

/// The stream whose owners coordinate the consumer groups, and which stores their members.
pub(crate) const COORDINATOR_STREAM: &str = KAFKA_GROUPS_STREAM;

/// How long the broker's own client retries a call to another node.
const CLIENT_DEADLINE: Duration = Duration::from_secs(4);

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
    data_address: SocketAddr,
    address: OnceLock<String>,
    routes: Routes,
    successors: Successors,
}

impl Cluster {
    /// Waits for the node's engine and its first routing table. Returns `None` if the node stops.
    pub(crate) async fn join(node: &NodeAgent, config: BrokerConfig) -> Option<Cluster> {
        let (mut routes, name) = (node.routes(), node.status().name);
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
            address: OnceLock::new(),
            routes,
            successors: Successors::new(data_client(data_address, credentials)),
        })
    }

    /// Derives the advertised address from the one that the Kafka port has bound.
    pub(crate) fn set_bound_address(&self, bound: SocketAddr) {
        self.address.get_or_init(|| match &self.config.advertise {
            Some(address) if address.ends_with(":0") => {
                format!("{}{}", &address[..address.len() - 1], bound.port())
            }
            Some(address) => address.clone(),
            None => bound.to_string(),
        });
    }

    pub(crate) fn address(&self) -> &str {
        self.address.get().expect("the port is bound before anything is served")
    }

    pub(crate) fn new_data_client(&self) -> DataClient {
        data_client(self.data_address, self.access.security().credentials())
    }

    /// Returns the time of a monotonic clock.
    pub(crate) fn now(&self) -> Duration {
        self.engine.clock().now().boottime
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

    /// Returns a node as a broker, if it is live and has a Kafka port.
    pub(crate) fn broker(&self, node: &NodeRoute) -> Option<MetadataBroker> {
        let address = match node.id == self.id {
            true => self.address(),
            false => node
                .labels
                .get(ADDRESS_LABEL)
                .filter(|_| !node.is_gone || self.successors.includes(node.id))?,
        };
        let (host, port) = address.rsplit_once(':')?;
        Some(MetadataBroker {
            node_id: node.id.cast_signed(),
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.parse().ok()?,
            rack: Some(node.rack.clone()).filter(|rack| !rack.is_empty()),
        })
    }

    /// The replication factor of a topic that names none. Brokers that are down count too, unless
    /// the voters could not place that many replicas.
    pub(crate) async fn default_replicas(&self) -> u8 {
        if let Some(replicas) = self.config.replicas {
            return replicas.max(1);
        }
        let mut replicas = self.table().nodes().take(3).map(|_| 1).sum();
        while replicas > 1 && self.lacks_hosts_for(replicas).await {
            replicas -= 1;
        }
        replicas.max(1)
    }

    /// Any other problem shows when the topic is created.
    async fn lacks_hosts_for(&self, replicas: u8) -> bool {
        let name = format!("{COORDINATOR_STREAM}.trial");
        let trial = CreateStreamRequest {
            name,
            partitions: 1,
            replicas,
            dry_run: true,
            ..Default::default()
        };
        let answer = self.admin.create_stream(&trial, CLIENT_DEADLINE).await;
        matches!(answer, Ok(AdminAnswer::Refused { reason, .. }) if reason.starts_with("too_few_"))
    }

    /// Makes [`leader`](Self::leader) current for these streams, even without a majority.
    pub(crate) async fn find_successors(&self, table: &RoutingTable, streams: &[&StreamRoute]) {
        match self.node.majority().held {
            true => self.successors.clear(),
            false => self.successors.search(table, streams).await,
        }
    }

    /// Returns the id of the node that owns a partition, as far as this broker knows.
    pub(crate) fn leader(&self, stream: &StreamRoute, index: u32) -> Option<u32> {
        self.successors.of(stream, index).or(stream.partitions.get(index as usize)?.owner)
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
