//! Starts and stops the broker on a running node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::error::SpawnError;
use palisade_engine::io::transport::TransportError;
use palisade_sidecar::NodeAgent;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::cluster::{ADDRESS_LABEL, Cluster};
use crate::control::Control;
use crate::groups::Groups;
use crate::port;

/// How long the start waits until the other brokers can learn this one's address, and topics can be
/// created. Without a majority, the broker serves all the same.
const PUBLISH_WAIT: Duration = Duration::from_secs(2);

/// The settings of a broker.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BrokerConfig {
    /// The address of the Kafka port. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The `host:port` that clients use, if it is not `listen`. Port 0 stands for the bound port.
    pub advertise: Option<String>,
    /// Whether a client that asks for a missing topic creates it.
    pub creates_topics: bool,
    /// The partitions of a topic whose creator names no number.
    pub partitions: u32,
    /// The replicas of such a topic. `None` means three, or one for each broker if there are fewer.
    pub replicas: Option<u8>,
    /// How long the first rebalance of a group waits for more members.
    pub initial_rebalance_delay: Duration,
}

impl Default for BrokerConfig {
    fn default() -> BrokerConfig {
        BrokerConfig {
            listen: ([127, 0, 0, 1], 9092).into(),
            advertise: None,
            creates_topics: true,
            partitions: 1,
            replicas: None,
            initial_rebalance_delay: Duration::from_millis(500),
        }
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
    #[error("the node has stopped")]
    NodeStopped,
}

/// A running broker. Dropping it closes the port, after the responses in flight.
#[derive(Debug)]
pub struct Broker {
    cluster: Arc<Cluster>,
    address: SocketAddr,
    _stop: watch::Sender<()>,
    _tasks: JoinSet<()>,
}

impl Broker {
    /// Waits until the node knows the cluster, and opens the Kafka port.
    ///
    /// # Errors
    ///
    /// [`StartError`]: the address is in use, or the node has stopped.
    pub async fn start(node: &NodeAgent, config: BrokerConfig) -> Result<Broker, StartError> {
        let cluster = Arc::new(Cluster::join(node, config).await.ok_or(StartError::NodeStopped)?);
        let (stop, stopping) = watch::channel(());
        let mut tasks = JoinSet::new();
        let groups = Groups::start(cluster.clone(), &mut tasks);
        let control = Arc::new(Control::new(cluster.clone(), groups, stopping.clone()));
        let address = port::open(&cluster, control, stopping).await?;
        tasks.spawn(publish_address(cluster.clone()));
        let settling = async {
            // Of the tasks, only the one that publishes the address ends.
            tasks.join_next().await;
            while !node.majority().held {
                sleep(Duration::from_millis(5)).await;
            }
        };
        drop(timeout(PUBLISH_WAIT, settling).await);
        Ok(Broker { cluster, address, _stop: stop, _tasks: tasks })
    }

    /// Returns the broker's id, which is that of its node.
    pub fn id(&self) -> u32 {
        self.cluster.id
    }

    /// Returns the address that the Kafka port has bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Stores the broker's address as a label of its node, unless it is there already.
async fn publish_address(cluster: Arc<Cluster>) {
    let address = cluster.address();
    let table = cluster.table();
    let stored = table.node(cluster.id).and_then(|node| node.labels.get(ADDRESS_LABEL));
    if stored.is_some_and(|stored| stored == address) {
        return;
    }
    let label = [(ADDRESS_LABEL, Some(address))];
    while let Err(error) = cluster.node.set_node_labels(&label, 15 * PUBLISH_WAIT).await {
        tracing::warn!(%error, "the other brokers do not know this one's address yet");
        sleep(PUBLISH_WAIT).await;
    }
}
