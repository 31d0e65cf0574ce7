//! The configuration of a node, and the errors that stop it from starting or running.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use palisade_engine::error::OpenError;
use palisade_engine::io::UnflushedSyncs;
use palisade_engine::{EngineConfig, IoChoice, PartitionSettings};
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::security::Security;
use palisade_sidecar_metadata::timings::Timings;

use super::directory::identity::IdentityError;

/// The configuration of a node. [`NodeConfig::new`] fills in the defaults.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The node's name, unique in the cluster. A data directory is tied to the name that first used
    /// it.
    pub name: String,
    /// The directory that holds all of the node's data.
    pub data_directory: PathBuf,
    /// The address of the data port. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The address of the admin API. Port 0 selects a free port.
    pub admin_listen: SocketAddr,
    /// The voters as `host:port`. Host names are resolved again for each connection.
    pub sidecars: Vec<String>,
    /// The node's rack or other failure domain. May be empty.
    pub rack: String,
    /// The number of shards, which are the threads that serve partitions. The default is that of
    /// the data directory, and 1 for a new one.
    pub shards: usize,
    /// Whether each shard is pinned to a core. Turn this off for nodes that share a machine,
    /// because they would all choose the same cores.
    pub pin_shards: bool,
    /// Whether to use io_uring or blocking system calls.
    pub io: IoChoice,
    /// The size of each shard's memory arena.
    pub arena_bytes: usize,
    /// The rate at which each shard scrubs unread segments, to find corruption while other replicas
    /// can still repair it. 0 disables scrubbing.
    pub scrub_bytes_per_second: usize,
    /// The default storage settings of partitions. A stream's own settings override them.
    pub settings: PartitionSettings,
    /// The timeouts, which should match those of the voters.
    pub timings: Timings,
    /// The `host:port` at which clients and other nodes reach the data port, if that is not
    /// `listen`. Port 0 stands for the port that the node has bound.
    pub advertise: Option<String>,
    /// The same for the admin API and `admin_listen`.
    pub advertise_admin: Option<String>,
    /// The node's labels in every [`RoutingTable`](super::RoutingTable), such as the address of
    /// your own protocol. They replace the stored ones shortly after the node is ready. `None`
    /// keeps those.
    pub labels: Option<BTreeMap<String, String>>,
    /// Whether the data port rejects the appends and reads of clients, so that they must use your
    /// protocol. Replication and lookups of owners still work. This is not authentication.
    pub refuses_clients: bool,
    /// TLS and access control. The default is neither.
    pub security: Security,
    /// The addresses at which your own protocol listens. `palisade doctor` reports them like the
    /// node's own, if other machines can use them without credentials.
    pub other_ports: Vec<SocketAddr>,
    /// Replaces the default of [`Engine::set_polling`](palisade_engine::Engine::set_polling).
    pub polling_gap: Option<std::time::Duration>,
    /// The machine, if it runs one node for each disk. Two replicas of a partition never share it.
    pub host: Option<String>,
    /// Whether to start on a disk whose syncs are known not to flush, such as ext4 with
    /// `nobarrier`. A power cut can then lose acknowledged records.
    pub allows_unflushed_syncs: bool,
    /// Lets the project's simulation disable a safety rule. It is not part of the API.
    #[cfg(feature = "simulation")]
    #[doc(hidden)]
    pub rules: palisade_engine_format::rules::Rules,
}

impl NodeConfig {
    /// Returns the default configuration, which listens on free loopback ports.
    #[must_use]
    pub fn new(name: &str, data_directory: PathBuf, sidecars: Vec<String>) -> NodeConfig {
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        let shards = EngineConfig::stored_shards(&data_directory).unwrap_or(1);
        NodeConfig {
            name: name.to_owned(),
            data_directory,
            listen: loopback,
            admin_listen: loopback,
            sidecars,
            rack: String::new(),
            shards,
            pin_shards: true,
            io: IoChoice::Auto,
            arena_bytes: 64 << 20,
            scrub_bytes_per_second: 8 << 20,
            settings: PartitionSettings::default(),
            timings: Timings::default(),
            advertise: None,
            advertise_admin: None,
            labels: None,
            refuses_clients: false,
            security: Security::default(),
            other_ports: Vec::new(),
            polling_gap: None,
            host: None,
            allows_unflushed_syncs: false,
            #[cfg(feature = "simulation")]
            rules: palisade_engine_format::rules::Rules::default(),
        }
    }

    /// Refuses a disk whose syncs do not flush, unless that is allowed. The engine checks this too,
    /// but opens only after the node has joined the cluster.
    pub(super) fn check_disk(&self) -> Result<(), NodeError> {
        if self.allows_unflushed_syncs {
            return Ok(());
        }
        UnflushedSyncs::check(&self.data_directory, |path| host::files().findings(path))
            .map_err(NodeError::UnflushedSyncs)
    }
}

/// The reason why a node could not start, is not ready, or has stopped.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The configuration is invalid.
    #[error("{what}")]
    Config {
        /// The problem and how to fix it.
        what: String,
    },
    /// The directory cannot be used by this node.
    #[error("{0}")]
    Identity(Arc<IdentityError>),
    /// The disk's syncs are known not to flush. Nothing was written.
    #[error("{0}; or accept that risk with `NodeConfig::allows_unflushed_syncs`")]
    UnflushedSyncs(UnflushedSyncs),
    /// The engine did not open.
    #[error("{0}")]
    Open(OpenError),
    /// The data or the admin port could not be opened.
    #[error("cannot listen on {address}: {reason}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The operating system's error.
        reason: String,
    },
    /// The cluster has rejected the node permanently.
    #[error("the cluster refuses this node: {reason}")]
    Refused {
        /// The reason for the rejection.
        reason: String,
    },
    /// The data directory is a backup or a clone that is older than the cluster remembers, and the
    /// node found that out after opening its engine. The node has stopped. Drop its handles and
    /// start it again: it then gets a new storage id, and its replicas catch up.
    #[error("{} is older than the cluster remembers; start the node again", path.display())]
    DirectoryBehind {
        /// The data directory.
        path: PathBuf,
    },
    /// A thread could not be spawned.
    #[error("cannot spawn a thread: {0}")]
    Thread(Arc<std::io::Error>),
    /// The node is not ready yet, and keeps trying.
    #[error("not ready within {waited_ms} ms: {reason}")]
    NotReady {
        /// How long the caller waited.
        waited_ms: u64,
        /// What the node is waiting for.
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
