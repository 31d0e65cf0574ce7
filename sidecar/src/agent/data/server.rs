//! The data port's listener. Every shard accepts from one socket, and a connection then moves to
//! the shard of its partitions. A request that reaches another shard takes one thread hop.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::cluster::LinkError;
use palisade_engine::io::disk::Disk;
use palisade_engine::io::tls::SecureConnection;
use palisade_engine::io::transport::{
    Connection, Listener, SharedListener, Transport, TransportError,
};
use palisade_engine::io::{Environment, ShardMain};
use palisade_engine::{Engine, ShardIndex};
use palisade_sidecar_metadata::net::connection_limit::{ConnectionLimit, ConnectionSlot};
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::security::Access;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::hello::HelloRefusal;
use tokio::sync::{mpsc, oneshot};

use super::client_session::{ClientSession, Handover};
use super::connections::DataConnections;
use super::handshake::Handshake;
use super::owner_lookup::OwnerLookups;
use super::shard_port::ShardPort;
use crate::agent::assignments::state::Assignments;
use crate::agent::consumers::ConsumerHost;
use crate::agent::context::NodeContext;
use crate::agent::health::Health;
use crate::agent::load::LoadMeter;
use crate::agent::peers::PeerTable;
use crate::agent::session::quorum_view::QuorumView;
use crate::agent::session::state::SessionState;

/// The pause after `accept` fails, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// A pause that is just long enough to let the ring submit and complete what is waiting.
const RING_TURN: Duration = Duration::from_micros(200);

/// Receives the bound address, or the error from binding.
type Started = oneshot::Sender<Result<SocketAddr, TransportError>>;

/// The components that the data port uses.
#[derive(Clone, Debug)]
pub(crate) struct DataService {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) quorum: Arc<QuorumView>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) connections: Arc<DataConnections>,
    pub(crate) load: Arc<LoadMeter>,
    pub(crate) consumers: Arc<ConsumerHost>,
    pub(crate) lookups: OwnerLookups,
    pub(crate) access: Access,
    pub(crate) health: Arc<Health>,
}

/// The data port's task on one shard.
#[derive(Debug)]
pub(crate) struct DataPort {
    service: DataService,
    engine: Engine,
    shard: ShardIndex,
    inbox: mpsc::UnboundedReceiver<Handover>,
    inboxes: Inboxes,
    socket: ListeningSocket,
}

/// Each shard's inbox for the connections that move there.
type Inboxes = Arc<[mpsc::UnboundedSender<Handover>]>;

/// How a shard gets the listening socket.
#[derive(Debug)]
enum ListeningSocket {
    /// The first shard binds it and passes it to the others.
    Bind {
        started: Started,
        others: Vec<oneshot::Sender<SharedListener>>,
    },
    Receive(oneshot::Receiver<SharedListener>),
}

/// What the connections of one shard share until their handshake is over.
struct Acceptor {
    port: Rc<ShardPort>,
    inboxes: Inboxes,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Replica(#[from] LinkError),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("refused: {0}")]
    Refused(HelloRefusal),
    #[error("the client does not read its responses, and the shard is short of memory")]
    NotReading,
}

impl DataPort {
    pub(crate) fn for_each_shard(
        service: &DataService,
        engine: &Engine,
        started: Started,
    ) -> Vec<DataPort> {
        let (senders, inboxes): (Vec<_>, Vec<_>) =
            (0..engine.shards()).map(|_| mpsc::unbounded_channel()).unzip();
        let senders = Inboxes::from(senders);
        let (others, receivers): (Vec<_>, Vec<_>) =
            (1..engine.shards()).map(|_| oneshot::channel()).unzip();
        let sockets = std::iter::once(ListeningSocket::Bind { started, others })
            .chain(receivers.into_iter().map(ListeningSocket::Receive));
        let port = |(shard, (inbox, socket))| DataPort {
            service: service.clone(),
            engine: engine.clone(),
            shard: ShardIndex(shard),
            inbox,
            inboxes: senders.clone(),
            socket,
        };
        inboxes.into_iter().zip(sockets).enumerate().map(port).collect()
    }

    pub(crate) fn shard(&self) -> ShardIndex {
        self.shard
    }
}

impl ShardMain for DataPort {
    async fn run<D: Disk, T: Transport>(mut self, environment: Environment<D, T>) {
        let Environment { transport, runtime, .. } = environment;
        let port = Rc::new(ShardPort::new(self.service, self.engine, self.shard, runtime));
        let accepting = async {
            let acceptor = Rc::new(Acceptor { port: port.clone(), inboxes: self.inboxes });
            let address = port.service.context.config().listen;
            if let Some(listener) = self.socket.open(&transport, address).await {
                acceptor.accept(listener).await;
            }
        };
        let attaching = async {
            while let Some(Handover { connection, client, number }) = self.inbox.recv().await {
                match SecureConnection::attach(&transport, connection) {
                    Ok(connection) => {
                        let session = ClientSession::new(connection.clone(), port.clone(), client);
                        let serving = close_after(connection, session.serve_attached(number));
                        port.runtime.spawn(Box::pin(serving));
                    }
                    Err(error) => tracing::warn!(%error, "cannot move a connection to its shard"),
                }
            }
        };
        tokio::join!(accepting, attaching);
    }
}

impl ListeningSocket {
    /// Returns `None` after a failure, which it reports, or if the node is stopping.
    async fn open<T: Transport>(self, transport: &T, address: SocketAddr) -> Option<T::Listener> {
        match self {
            ListeningSocket::Bind { started, others } => {
                let bound = transport.listen(address).await.and_then(|listener| {
                    for other in others {
                        match listener.share() {
                            // This shard then accepts all connections.
                            Err(TransportError::Io { source, .. })
                                if source.kind() == ErrorKind::Unsupported => {}
                            // A shard that has ended needs no socket.
                            shared => drop(other.send(shared?)),
                        }
                    }
                    Ok(listener)
                });
                match bound {
                    Ok(listener) => {
                        started.send(Ok(listener.local_address())).ok().and(Some(listener))
                    }
                    Err(error) => started.send(Err(error)).ok().and(None),
                }
            }
            ListeningSocket::Receive(shared) => transport
                .attach_listener(shared.await.ok()?)
                .inspect_err(|error| tracing::warn!(%error, "a shard cannot accept connections"))
                .ok(),
        }
    }
}

impl Acceptor {
    async fn accept<L: Listener>(self: Rc<Self>, listener: L) {
        let connections = &self.port.service.connections;
        let runtime = &self.port.runtime;
        let burst_max = (connections.handshakes.limit() / 2).div_ceil(self.inboxes.len());
        let mut stopping = self.port.service.context.lifecycle().watch_stop();
        let not_accepted = RareWarning::default();
        for attempt in 1usize.. {
            // A full backlog is accepted without a turn of the ring. Until that turn, no hello is
            // read and evicted connections keep their file descriptors.
            if attempt.is_multiple_of(burst_max) {
                runtime.sleep(RING_TURN).await;
            }
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = raised(&mut stopping) => return,
            };
            let connection = match accepted {
                Ok(connection) => connection,
                // Another shard has closed the socket, because the node is stopping or has failed.
                Err(TransportError::Io { source, .. })
                    if source.kind() == ErrorKind::InvalidInput =>
                {
                    return;
                }
                Err(error) => {
                    if not_accepted.is_due() {
                        tracing::warn!(%error, "the data port cannot accept connections");
                    }
                    // The usual cause is that something else in the process has used up the
                    // descriptors.
                    connections.clients.evict_idlest(1);
                    runtime.sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            // The connection gets its slot before the next `accept`. A burst of connections then
            // waits in the kernel's backlog, where it uses no file descriptors.
            let sleep = |pause| runtime.sleep(pause);
            match connections.handshakes.admit(ConnectionLimit::ADMIT_WITHIN, sleep).await {
                Some(handshake) => {
                    let serving = self.clone().serve(connection.clone(), handshake);
                    runtime.spawn(Box::pin(close_after(connection, serving)));
                }
                None => connection.close(),
            }
        }
    }

    async fn serve<C: Connection>(
        self: Rc<Self>,
        connection: C,
        handshake: ConnectionSlot,
    ) -> Result<(), ConnectionError> {
        let mut stopping = self.port.service.context.lifecycle().watch_stop();
        let greeting = Handshake { port: &self.port, slot: handshake };
        let client = tokio::select! {
            client = greeting.run(connection) => client?,
            () = raised(&mut stopping) => None,
        };
        let Some((connection, client)) = client else { return Ok(()) };
        ClientSession::new(connection, self.port.clone(), client).serve(&self.inboxes).await
    }
}

async fn close_after(
    connection: impl Connection,
    serving: impl Future<Output = Result<(), ConnectionError>>,
) {
    if let Err(error) = serving.await {
        tracing::debug!(peer = %connection.peer(), %error, "a data connection ended");
    }
    connection.close();
}
