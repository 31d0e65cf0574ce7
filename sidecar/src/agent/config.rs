//! How a node is started, and why it could not be.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use palisade_engine::engine::{IoChoice, OpenError};
use palisade_engine::partition::PartitionSettings;

use super::directory::identity::IdentityError;
use crate::role::Timings;

/// How a node is started.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The node's name, unique in the cluster; belongs to its data directory.
    pub name: String,
    /// Where everything is stored.
    pub data_directory: PathBuf,
    /// Where clients connect; port 0 takes a free one.
    pub listen: SocketAddr,
    /// Where the admin API listens; port 0 takes a free one.
    pub admin_listen: SocketAddr,
    /// The voters, `host:port`, resolved anew at each attempt.
    pub sidecars: Vec<String>,
    /// Which rack the node stands in; may be empty.
    pub rack: String,
    /// How many pinned threads serve partitions.
    pub shards: usize,
    /// Whether each keeps to one core. Nodes that share a machine would all take the same ones.
    pub pin_shards: bool,
    /// The ring or blocking calls.
    pub io: IoChoice,
    /// The memory of one shard.
    pub arena_bytes: usize,
    /// Bytes a second that a shard reads of segments nobody reads, to find damage while other copies have what is lost; 0: none.
    pub scrub_bytes_per_second: usize,
    /// How partitions are stored unless their stream says otherwise.
    pub settings: PartitionSettings,
    /// The clock values, the same as the voters'.
    pub timings: Timings,
}

impl NodeConfig {
    /// The defaults of a node on loopback with free ports.
    #[must_use]
    pub fn new(name: &str, data_directory: PathBuf, sidecars: Vec<String>) -> NodeConfig {
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        NodeConfig {
            name: name.to_owned(),
            data_directory,
            listen: loopback,
            admin_listen: loopback,
            sidecars,
            rack: String::new(),
            shards: 1,
            pin_shards: true,
            io: IoChoice::Auto,
            arena_bytes: 64 << 20,
            scrub_bytes_per_second: 8 << 20,
            settings: PartitionSettings::default(),
            timings: Timings::default(),
        }
    }
}

/// Further settings of a node, for [`NodeAgent::start_with`](super::NodeAgent::start_with).
///
/// ```
/// let mut options = palisade_sidecar::agent::NodeOptions::default();
/// options.advertise = Some("n1.example.org:7410".to_owned());
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NodeOptions {
    /// The `host:port` at which clients and other nodes reach the data port, if that is not
    /// [`NodeConfig::listen`]. Port 0 stands for the port that the node has bound.
    pub advertise: Option<String>,
    /// The same for the admin API and [`NodeConfig::admin_listen`].
    pub advertise_admin: Option<String>,
}

/// Why a node did not start, or ended.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The configuration cannot work.
    #[error("{what}")]
    Config {
        /// What is wrong, and what to do.
        what: String,
    },
    /// The directory cannot be used by this node.
    #[error("{0}")]
    Identity(Arc<IdentityError>),
    /// The engine did not open.
    #[error("{0}")]
    Open(OpenError),
    /// The data or the admin port could not be opened.
    #[error("cannot listen on {address}: {reason}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// What the system said.
        reason: String,
    },
    /// The cluster refuses the node for good.
    #[error("the cluster refuses this node: {reason}")]
    Refused {
        /// Why.
        reason: String,
    },
    /// The data directory is a backup or a clone that is older than the cluster remembers, and this
    /// came out after the engine had opened. The node has stopped. Drop its handles and start it
    /// again: it then takes a new storage id, and its replicas catch up.
    #[error("{} is older than the cluster remembers; start the node again", path.display())]
    DirectoryBehind {
        /// The data directory.
        path: PathBuf,
    },
    /// The system gives no thread.
    #[error("no thread: {0}")]
    Thread(Arc<std::io::Error>),
    /// The node is not ready yet; it goes on trying.
    #[error("not ready within {waited_ms} ms: {reason}")]
    NotReady {
        /// How long was waited.
        waited_ms: u64,
        /// What it waits for.
        reason: String,
    },
    /// The node has been stopped.
    #[error("the node has stopped")]
    Stopped,
}

impl From<IdentityError> for NodeError {
    fn from(error: IdentityError) -> NodeError {
        NodeError::Identity(Arc::new(error))
    }
}
