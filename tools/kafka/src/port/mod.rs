//! The Kafka ports. Every shard accepts from each socket, and a connection then moves to the shard
//! that has its partitions. A request for another shard's partition takes one thread hop.

mod connection;
pub(crate) mod fetch;
mod fetch_cursor;
mod fetch_session;
mod handshake;
mod leader_hints;
pub(crate) mod login;
pub(crate) mod produce;
mod produce_rules;
mod request_buffers;
mod shard;
mod tickets;
mod trailing_gap;

use std::io::ErrorKind;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::error::SpawnError;
use palisade_engine::io::disk::Disk;
use palisade_engine::io::tls::SecureConnection;
use palisade_engine::io::transport::{
    Connection, DetachedConnection, Listener as Socket, SharedListener, Transport, TransportError,
};
use palisade_engine::io::{Environment, ShardMain};
use palisade_engine::{Engine, ShardIndex};
use palisade_sidecar::net::ConnectionLimit;
use tokio::sync::{mpsc, oneshot, watch};

use self::connection::Session;
use self::shard::{Port, Shard};
use crate::broker::StartError;
use crate::cluster::Cluster;
use crate::cluster::listener::Listener;
use crate::control::Control;

/// The most connections. A low limit on open files reduces this number.
const CONNECTIONS_MAX: usize = 16_384;

/// The pause after `accept` fails, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// A full backlog would be accepted without a turn of the ring, and until that turn, evicted
/// connections keep their file descriptors. So a shard pauses after this many connections.
const ACCEPT_BURST_MAX: usize = 16;

/// A pause that is just long enough to let the ring submit and complete what is waiting.
const RING_TURN: Duration = Duration::from_micros(200);

/// What a shard receives from the others.
enum Arrival {
    Listener(SharedListener, Arc<Listener>),
    Connection(DetachedConnection, Box<Session>),
}

type Bound = oneshot::Sender<Result<(), TransportError>>;

/// Binds every listener, and serves it on every shard.
pub(crate) async fn open(
    cluster: &Arc<Cluster>,
    control: Arc<Control>,
    stopping: watch::Receiver<()>,
) -> Result<(), StartError> {
    let (inboxes, receivers): (_, Vec<_>) =
        (0..cluster.engine.shards()).map(|_| mpsc::unbounded_channel()).unzip();
    let connections_max = CONNECTIONS_MAX.min(cluster.node.spare_connections());
    let connections = cluster.node.limit_connections("kafka", connections_max);
    let port = Arc::new(Port { cluster: cluster.clone(), control, inboxes, connections, stopping });
    let (bound, binding) = oneshot::channel();
    let mut bound = Some(bound);
    for (index, inbox) in (0..).map(ShardIndex).zip(receivers) {
        let main = PortMain { port: port.clone(), index, inbox, bound: bound.take() };
        main.spawn(&cluster.engine)?;
    }
    Ok(binding.await.or(Err(StartError::NodeStopped))??)
}

/// The port's task on one shard.
struct PortMain {
    port: Arc<Port>,
    index: ShardIndex,
    inbox: mpsc::UnboundedReceiver<Arrival>,
    /// The first shard binds the sockets, and reports here.
    bound: Option<Bound>,
}

impl PortMain {
    #[cfg(feature = "simulation")]
    fn spawn(self, engine: &Engine) -> Result<(), SpawnError> {
        engine.spawn_main(self.index, self)
    }

    /// `spawn_main` would also compile the port for the simulated disk.
    #[cfg(not(feature = "simulation"))]
    fn spawn(self, engine: &Engine) -> Result<(), SpawnError> {
        use palisade_engine_io::blocking::{BlockingDisk, TokioTransport};
        use palisade_engine_io::ring::{RingDisk, RingTransport};
        if engine.report().is_ring {
            engine.spawn_main_as::<RingDisk, RingTransport>(self.index, self)
        } else {
            engine.spawn_main_as::<BlockingDisk, TokioTransport>(self.index, self)
        }
    }
}

impl ShardMain for PortMain {
    async fn run<D: Disk, T: Transport>(mut self, environment: Environment<D, T>) {
        let Environment { transport, runtime, .. } = environment;
        let shard = Rc::new(Shard::new(self.port.clone(), self.index, runtime));
        if let Some(bound) = self.bound {
            // The receiver is gone if the start was cancelled, which also stops this task.
            drop(bound.send(bind(&shard, &transport).await));
        }
        while let Some(Some(arrival)) = shard.until_stop(self.inbox.recv()).await {
            let attached = match arrival {
                Arrival::Listener(shared, listener) => transport
                    .attach_listener(shared)
                    .map(|socket| shard.spawn(accept(shard.clone(), socket, listener))),
                Arrival::Connection(detached, session) => {
                    SecureConnection::attach(&transport, detached)
                        .map(|connection| shard.spawn(session.serve(shard.clone(), connection)))
                }
            };
            if let Err(error) = attached {
                tracing::warn!(%error, "cannot move a socket of the Kafka port to another shard");
            }
        }
    }
}

async fn bind(shard: &Rc<Shard>, transport: &impl Transport) -> Result<(), TransportError> {
    let mut sockets = Vec::new();
    for listener in &shard.port.cluster.listeners {
        let socket = transport.listen(listener.config.listen).await?;
        listener.set_bound(socket.local_address());
        sockets.push((socket, listener.clone()));
    }
    for (socket, listener) in sockets {
        for inbox in &shard.port.inboxes[1..] {
            match socket.share() {
                // This shard then accepts all connections.
                Err(TransportError::Io { source, .. })
                    if source.kind() == ErrorKind::Unsupported => {}
                // A shard that has ended needs no socket.
                shared => drop(inbox.send(Arrival::Listener(shared?, listener.clone()))),
            }
        }
        shard.spawn(accept(shard.clone(), socket, listener));
    }
    Ok(())
}

async fn accept(shard: Rc<Shard>, socket: impl Socket, listener: Arc<Listener>) {
    let connections = &shard.port.connections;
    let sleep = |pause| shard.runtime.sleep(pause);
    let mut has_warned = false;
    for attempt in 1usize.. {
        if attempt.is_multiple_of(ACCEPT_BURST_MAX) {
            sleep(RING_TURN).await;
        }
        let Some(accepted) = shard.until_stop(socket.accept()).await else { return };
        let problem = match accepted {
            Ok(connection) => {
                if let Some(slot) = connections.admit(ConnectionLimit::ADMIT_WITHIN, sleep).await {
                    shard.spawn(Session::accept(shard.clone(), listener.clone(), connection, slot));
                    has_warned = false;
                    continue;
                }
                connection.close();
                let open = connections.limit();
                format!("all {open} are in use; a higher limit on open files may allow more")
            }
            // Another shard has closed the socket, because the broker is stopping.
            Err(TransportError::Io { source, .. }) if source.kind() == ErrorKind::InvalidInput => {
                return;
            }
            Err(error) => {
                // The usual cause is that something else in the process has used up the descriptors.
                connections.evict_idlest(1);
                sleep(ACCEPT_PAUSE).await;
                error.to_string()
            }
        };
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(problem, "the Kafka port cannot accept connections");
        }
    }
}
