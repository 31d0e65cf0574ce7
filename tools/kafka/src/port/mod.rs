//! The Kafka port. Every shard accepts from one socket, and a connection then moves to the shard
//! that has its partitions. A request for another shard's partition takes one thread hop.

mod connection;
mod fetch;
mod fetch_cursor;
mod fetch_session;
mod handshake;
mod produce;
mod request_buffers;
mod shard;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::error::SpawnError;
use palisade_engine::io::disk::Disk;
use palisade_engine::io::tls::SecureConnection;
use palisade_engine::io::transport::{
    Connection, DetachedConnection, Listener, SharedListener, Transport, TransportError,
};
use palisade_engine::io::{Environment, ShardMain};
use palisade_engine::{Engine, ShardIndex};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use self::connection::Session;
use self::shard::{Port, Shard};
use crate::broker::StartError;
use crate::cluster::Cluster;
use crate::control::Control;

/// The most connections. A further one is closed at once.
const CONNECTIONS_MAX: usize = 16_384;

/// The pause after `accept` fails, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// What a shard receives from the others.
enum Arrival {
    Listener(SharedListener),
    Connection(DetachedConnection, Box<Session>),
}

type Bound = oneshot::Sender<Result<SocketAddr, TransportError>>;

/// Starts the port on every shard, and returns the address that it has bound.
pub(crate) async fn open(
    cluster: &Arc<Cluster>,
    control: Arc<Control>,
    stopping: watch::Receiver<()>,
) -> Result<SocketAddr, StartError> {
    let (inboxes, receivers): (_, Vec<_>) =
        (0..cluster.engine.shards()).map(|_| mpsc::unbounded_channel()).unzip();
    let slots = Arc::new(Semaphore::new(connections_max(cluster)));
    let port = Arc::new(Port { cluster: cluster.clone(), control, inboxes, slots, stopping });
    let (bound, address) = oneshot::channel();
    let mut bound = Some(bound);
    for (index, inbox) in (0..).map(ShardIndex).zip(receivers) {
        let main = PortMain { port: port.clone(), index, inbox, bound: bound.take() };
        main.spawn(&cluster.engine)?;
    }
    Ok(address.await.or(Err(StartError::NodeStopped))??)
}

fn connections_max(cluster: &Cluster) -> usize {
    CONNECTIONS_MAX.min(cluster.node.spare_connections())
}

/// The port's task on one shard.
struct PortMain {
    port: Arc<Port>,
    index: ShardIndex,
    inbox: mpsc::UnboundedReceiver<Arrival>,
    /// The first shard binds the socket, and reports here.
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
        use palisade_engine::io::blocking::{BlockingDisk, TokioTransport};
        use palisade_engine::io::ring::{RingDisk, RingTransport};
        match engine.report().is_ring {
            true => engine.spawn_main_as::<RingDisk, RingTransport>(self.index, self),
            false => engine.spawn_main_as::<BlockingDisk, TokioTransport>(self.index, self),
        }
    }
}

impl ShardMain for PortMain {
    async fn run<D: Disk, T: Transport>(mut self, environment: Environment<D, T>) {
        let Environment { transport, runtime, .. } = environment;
        let shard = Rc::new(Shard::new(self.port.clone(), self.index, runtime));
        if let Some(bound) = self.bound {
            let listener = bind(&self.port, &transport).await;
            let address = listener.map(|listener| {
                let address = listener.local_address();
                shard.spawn(accept(shard.clone(), listener));
                address
            });
            // The receiver is gone if the start was cancelled, which also stops this task.
            drop(bound.send(address));
        }
        while let Some(Some(arrival)) = shard.until_stop(self.inbox.recv()).await {
            let attached = match arrival {
                Arrival::Listener(shared) => transport
                    .attach_listener(shared)
                    .map(|listener| shard.spawn(accept(shard.clone(), listener))),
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

async fn bind<T: Transport>(port: &Port, transport: &T) -> Result<T::Listener, TransportError> {
    let listener = transport.listen(port.cluster.config.listen).await?;
    port.cluster.set_bound_address(listener.local_address());
    for inbox in &port.inboxes[1..] {
        match listener.share() {
            // This shard then accepts all connections.
            Err(TransportError::Io { source, .. }) if source.kind() == ErrorKind::Unsupported => {}
            // A shard that has ended needs no socket.
            shared => drop(inbox.send(Arrival::Listener(shared?))),
        }
    }
    Ok(listener)
}

async fn accept(shard: Rc<Shard>, listener: impl Listener) {
    let mut has_warned = false;
    while let Some(accepted) = shard.until_stop(listener.accept()).await {
        let has_failed = accepted.is_err();
        let problem = match (accepted, shard.port.slots.clone().try_acquire_owned()) {
            (Ok(connection), Ok(slot)) => {
                shard.spawn(Session::accept(shard.clone(), connection, slot));
                has_warned = false;
                continue;
            }
            (Ok(connection), Err(_)) => {
                connection.close();
                let open = connections_max(&shard.port.cluster);
                format!("it has {open} already; a higher limit on open files may allow more")
            }
            // Another shard has closed the socket, because the broker is stopping.
            (Err(TransportError::Io { source, .. }), _)
                if source.kind() == ErrorKind::InvalidInput =>
            {
                return;
            }
            (Err(error), _) => error.to_string(),
        };
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(problem, "the Kafka port cannot accept connections");
        }
        if has_failed {
            shard.runtime.sleep(ACCEPT_PAUSE).await;
        }
    }
}
