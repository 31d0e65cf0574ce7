//! Opens the engine and the data port of a node, once its place in the cluster is known.

use std::sync::Arc;

use palisade_engine::engine::{Coordinator, Engine, ShardIndex};
use palisade_engine::id::{NodeId, StorageId};
use palisade_engine::partition::ShardLimits;
use tokio::net::TcpSocket;
use tokio::sync::oneshot;

use super::config::NodeError;
use super::context::NodeState;
use super::data::server::DataPort;

/// Opens engine and data port, unless that has been done. Takes as long as recovery does. A node without a place in a
/// cluster only takes its address: the voters are about to be told of it.
pub(crate) async fn open_once(state: &Arc<NodeState>) -> Result<(), NodeError> {
    if state.engine().is_some() {
        return Ok(());
    }
    let identity = state.identity();
    let Some(membership) = identity.membership else { return hold_address(state) };
    let node = NodeId::new(membership.node);
    let node = node.ok_or(NodeError::Refused { reason: "a node id out of range".to_owned() })?;
    let config = state.config.clone();
    let clock = state.health.clock();
    let opening = tokio::task::spawn_blocking(move || {
        let scrub_bytes_per_second = config.scrub_bytes_per_second;
        let coordinator = Coordinator { node, cluster: membership.cluster };
        let builder = Engine::builder(config.data_directory)
            .shards(config.shards)
            .pin_shards(config.pin_shards)
            .io(config.io)
            .arena_bytes(config.arena_bytes)
            .limits(ShardLimits { scrub_bytes_per_second, ..ShardLimits::default() })
            .settings(config.settings)
            .coordinator(coordinator)
            .storage(StorageId(identity.storage_id));
        Engine::open_with_clock(builder.config().clone(), clock)
    });
    let engine = match opening.await {
        Ok(opened) => opened.map_err(NodeError::Open)?,
        Err(_ended) => return Err(NodeError::Stopped),
    };
    for set_aside in &engine.report().set_aside {
        tracing::error!(path = %set_aside.path.display(), reason = ?set_aside.reason, "set aside");
    }
    state.set_engine(engine.clone());
    listen(state, &engine).await
}

/// Takes the data address without listening: as long as nobody serves there, whoever connects is refused at once. The data
/// port can listen beside this socket, for both allow reuse. Source: socket(7).
fn hold_address(state: &NodeState) -> Result<(), NodeError> {
    let address = state.config.listen;
    if address.port() == 0 {
        return Ok(());
    }
    let hold = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(socket)
    };
    let held = hold().map_err(|error: std::io::Error| {
        let reason = error.to_string();
        NodeError::Listen { address, reason }
    })?;
    state.held_address.get_or_init(|| held);
    Ok(())
}

/// Opens the data port. It lives on the first shard; partitions of the others are one hop away.
async fn listen(state: &Arc<NodeState>, engine: &Engine) -> Result<(), NodeError> {
    let address = state.config.listen;
    let failed = |reason: String| NodeError::Listen { address, reason };
    let (started, listening) = oneshot::channel();
    let port = DataPort::new(state.clone(), engine.clone(), started);
    engine.spawn_main(ShardIndex(0), port).map_err(|error| failed(error.to_string()))?;
    match listening.await {
        Ok(Ok(address)) => {
            state.set_data_address(address);
            Ok(())
        }
        Ok(Err(error)) => Err(failed(error.to_string())),
        Err(_ended) => Err(NodeError::Stopped),
    }
}
