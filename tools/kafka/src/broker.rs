//! Starts and stops the broker on a running node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::error::SpawnError;
use palisade_engine::io::transport::TransportError;
use palisade_sidecar::NodeAgent;
use palisade_sidecar::security::OpenPortError;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::cluster::listener::{ADDRESS_LABEL, ListenerConfig};
use crate::control::Control;
use crate::lists::each;
use crate::metrics::Metrics;
use crate::stored::KafkaFormat;
use crate::{api, groups, port};

/// How long the start waits until the other brokers can learn this one's address, and topics can be
/// created. Without a majority, the broker serves all the same.
const PUBLISH_WAIT: Duration = Duration::from_secs(2);
const LISTENER_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The settings of a broker.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BrokerConfig {
    /// The address of the Kafka port. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The `host:port` that clients use, if it is not `listen`. Port 0 stands for the bound port.
    pub advertise: Option<String>,
    /// Further ports, each with its own advertised address and certificate.
    pub listeners: Vec<ListenerConfig>,
    /// Whether a client that asks for a missing topic creates it.
    pub creates_topics: bool,
    /// The partitions of a topic whose creator names no number.
    pub partitions: u32,
    /// The replicas of such a topic. `None` means one on each host, up to the cluster's setting
    /// `default.replicas`, and more as hosts join.
    pub replicas: Option<u8>,
    /// How long the first rebalance of a group waits for more members.
    pub initial_rebalance_delay: Duration,
    /// How long a silent member keeps its partitions under `group.protocol=consumer`.
    pub session_timeout: Duration,
    /// How long the offsets of a group without members and commits are kept. `None` is for ever.
    pub offsets_retention: Option<Duration>,
}

impl Default for BrokerConfig {
    fn default() -> BrokerConfig {
        BrokerConfig {
            listen: ([127, 0, 0, 1], 9092).into(),
            advertise: None,
            listeners: Vec::new(),
            creates_topics: true,
            partitions: 1,
            replicas: None,
            initial_rebalance_delay: Duration::from_millis(500),
            session_timeout: Duration::from_secs(45),
            offsets_retention: Some(Duration::from_secs(7 * 24 * 3600)),
        }
    }
}

impl BrokerConfig {
    /// Checks the settings, as [`Broker::start`] does.
    ///
    /// # Errors
    ///
    /// [`StartError::ListenerName`].
    pub fn check(&self) -> Result<(), StartError> {
        let mut names = BTreeSet::new();
        let bad = self.listeners.iter().find(|it| !it.has_valid_name() || !names.insert(&it.name));
        bad.map_or(Ok(()), |listener| Err(StartError::ListenerName(listener.name.clone())))
    }
}

/// Why a broker did not start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    #[error("cannot open the Kafka port: {0}")]
    Listen(#[from] TransportError),
    #[error("cannot run on the node's shards: {0}")]
    Spawn(#[from] SpawnError),
    #[error(transparent)]
    OpenPort(#[from] OpenPortError),
    #[error("the node has stopped")]
    NodeStopped,
    #[error("the listener name {0:?} is repeated, or is not 1 to 32 of the characters a-z 0-9 -")]
    ListenerName(String),
}

/// A running broker. Dropping it closes the port, after the responses in flight.
#[derive(Debug)]
pub struct Broker {
    cluster: Arc<Cluster>,
    _stop: watch::Sender<()>,
    _tasks: JoinSet<()>,
}

impl Broker {
    /// Waits until the node knows the cluster, and opens the Kafka port.
    ///
    /// # Errors
    ///
    /// [`StartError`]: a setting is invalid, an address is in use, a port would be open to other
    /// machines, or the node has stopped.
    pub async fn start(node: &NodeAgent, config: BrokerConfig) -> Result<Broker, StartError> {
        config.check()?;
        for port in config.listeners.iter().map(|listener| listener.listen).chain([config.listen]) {
            node.access().security().check_port(port)?;
        }
        let metrics = Arc::new(Metrics::new(api::SERVED, &[groups::CLASSIC, groups::CONSUMER]));
        node.add_metrics(&metrics);
        let cluster =
            Arc::new(Cluster::join(node, config, metrics).await.ok_or(StartError::NodeStopped)?);
        cluster.engine.set_opaque_format(Arc::new(KafkaFormat));
        let (stop, stopping) = watch::channel(());
        let mut tasks = JoinSet::new();
        let control = Arc::new(Control::start(cluster.clone(), stopping.clone(), &mut tasks));
        port::open(&cluster, control, stopping).await?;
        for listener in &cluster.listeners {
            node.set_client_port(&listener.port_name(), Some(listener.advertised()));
        }
        if !cluster.config.listeners.is_empty() {
            tasks.spawn(watch_listeners(cluster.clone()));
        }
        tasks.spawn(publish_address(cluster.clone()));
        let settling = async {
            // Of the tasks, only the one that publishes the address ends.
            tasks.join_next().await;
            while !node.majority().held {
                sleep(Duration::from_millis(5)).await;
            }
        };
        drop(timeout(PUBLISH_WAIT, settling).await);
        Ok(Broker { cluster, _stop: stop, _tasks: tasks })
    }

    /// Returns the broker's id, which is that of its node.
    pub fn id(&self) -> u32 {
        self.cluster.id
    }

    /// Returns the address that the Kafka port has bound.
    pub fn address(&self) -> SocketAddr {
        self.cluster.listeners[0].bound()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        for listener in &self.cluster.listeners {
            self.cluster.node.set_client_port(&listener.port_name(), None);
        }
    }
}

/// Stores each listener's address as a label of the node, and removes those of former listeners.
async fn publish_address(cluster: Arc<Cluster>) {
    let stored = cluster.table().node(cluster.id).map(|it| it.labels.clone()).unwrap_or_default();
    let former = stored.keys().filter(|key| key.starts_with(ADDRESS_LABEL)).map(|key| (key, None));
    let current = cluster.listeners.iter().map(|it| (&it.label, Some(it.advertised())));
    let wanted: BTreeMap<_, _> = former.chain(current).collect();
    if wanted.iter().all(|(key, address)| stored.get(*key) == address.as_ref()) {
        return;
    }
    let labels = each(&wanted, |(key, address)| (key.as_str(), address.as_deref()));
    while let Err(error) = cluster.node.set_node_labels(&labels, 15 * PUBLISH_WAIT).await {
        tracing::warn!(%error, "the other brokers do not know this one's address yet");
        sleep(PUBLISH_WAIT).await;
    }
}

async fn watch_listeners(cluster: Arc<Cluster>) {
    loop {
        for listener in &cluster.listeners {
            cluster
                .node
                .set_finding(&listener.label, listener.finding(&cluster.table(), cluster.id));
        }
        sleep(LISTENER_CHECK_INTERVAL).await;
    }
}
