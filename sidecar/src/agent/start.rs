//! Opens the engine and the data port once the node knows its cluster and its id.

use std::sync::Arc;

use palisade_engine::cluster::{Coordinator, RetentionGate};
use palisade_engine::id::StorageId;
use palisade_engine::io::clock::Clock;
use palisade_engine::{Engine, EngineConfig, ShardLimits};
use palisade_engine_io::blocking::{BlockingDisk, TokioTransport};
use palisade_engine_io::ring::{RingDisk, RingTransport};
use palisade_sidecar_metadata::host;
use tokio::sync::oneshot;

use super::config::NodeError;
use super::context::NodeContext;
use super::data::server::{DataPort, DataService};

/// The components that are needed to open the engine and the data port.
#[derive(Clone, Debug)]
pub(crate) struct EngineStarter {
    pub(crate) context: Arc<NodeContext>,
    /// The cluster's time, which the engine uses as its wall clock.
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) data_service: DataService,
}

impl EngineStarter {
    /// Opens the engine and the data port, unless they are open. This includes crash recovery. A
    /// node that is not a cluster member yet only reserves its data address, which it is about to
    /// register.
    pub(crate) async fn open_once(&self) -> Result<(), NodeError> {
        let context = &self.context;
        if context.engine().is_some() {
            return Ok(());
        }
        let identity = context.directory().identity();
        let Some(membership) = identity.membership else {
            let address = context.config().listen;
            let failed =
                |error: std::io::Error| NodeError::Listen { address, reason: error.to_string() };
            return context.addresses().reserve_data().map_err(failed);
        };
        let node = membership.node;
        let config = context.config().clone();
        let scrub_bytes_per_second = config.scrub_bytes_per_second;
        let coordinator = Coordinator { node, cluster: membership.cluster };
        let builder = Engine::builder(config.data_directory)
            .shards(config.shards)
            .pin_shards(config.pin_shards)
            .io(config.io)
            .allow_unflushed_syncs(config.allows_unflushed_syncs)
            .arena_bytes(config.arena_bytes)
            .limits(ShardLimits { scrub_bytes_per_second, ..ShardLimits::default() })
            .settings(config.settings)
            .coordinator(coordinator)
            .storage(StorageId(identity.storage_id));
        let engine = self.open_engine(builder.config().clone()).await?;
        for set_aside in &engine.report().set_aside {
            tracing::error!(
                path = %set_aside.path.display(), reason = ?set_aside.reason,
                "the engine cannot use this path; nothing was deleted"
            );
        }
        if let Some(tls) = context.security().tls() {
            engine.gate().secure_peers(tls.clone());
        }
        if let Some(gap) = config.polling_gap {
            engine.set_polling(gap);
        }
        RetentionGate::enable(&engine.gate());
        let deletions = &self.data_service.assignments.deletions;
        deletions.load(&context.config().data_directory).await;
        engine.gate().set_deleted_streams(deletions.streams());
        context.set_engine(engine.clone());
        self.listen(&engine).await
    }

    async fn open_engine(&self, config: EngineConfig) -> Result<Engine, NodeError> {
        let clock = self.clock.clone();
        #[cfg(feature = "simulation")]
        if let Some(host) = host::simulated() {
            let environment = |_| palisade_engine::io::Environment {
                clock: clock.clone(),
                ..host.environment(config.arena_bytes)
            };
            let environments = (0..config.shards.max(1)).map(environment).collect();
            let config = EngineConfig { rules: self.context.config().rules, ..config };
            return Engine::open_on(environments, config).await.map_err(NodeError::Open);
        }
        palisade_engine::io::raise_open_files();
        match host::task::spawn_blocking(move || Engine::open_with_clock(config, clock)).await {
            Ok(opened) => opened.map_err(NodeError::Open),
            Err(_ended) => Err(NodeError::Stopped),
        }
    }

    /// Starts the data port on every shard.
    async fn listen(&self, engine: &Engine) -> Result<(), NodeError> {
        let address = self.context.config().listen;
        let failed = |reason: String| NodeError::Listen { address, reason };
        let (started, listening) = oneshot::channel();
        for port in DataPort::for_each_shard(&self.data_service, engine, started) {
            let shard = port.shard();
            let spawned = match engine.report().is_ring {
                #[cfg(feature = "simulation")]
                _ if host::simulated().is_some() => engine.spawn_main(shard, port),
                true => engine.spawn_main_as::<RingDisk, RingTransport>(shard, port),
                false => engine.spawn_main_as::<BlockingDisk, TokioTransport>(shard, port),
            };
            spawned.map_err(|error| failed(error.to_string()))?;
        }
        match listening.await {
            Ok(Ok(address)) => {
                self.context.addresses().set_bound_data(address);
                Ok(())
            }
            Ok(Err(error)) => Err(failed(error.to_string())),
            Err(_ended) => Err(NodeError::Stopped),
        }
    }
}
