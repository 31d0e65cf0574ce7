//! A shard's connection to another node. All of the shard's partitions share it, and it reconnects
//! after a failure.
//!
//! The link holds no protocol logic. It sends the messages in the outbox and passes received ones
//! to the [`ConnectionOwner`].

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, select};
use palisade_engine_format::FormatError;
use palisade_engine_format::id::{NodeId, StorageId};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::tls::{MemberError, PeerIdentity, SecureConnection, Tls};
use palisade_engine_io::transport::{Connection, Transport, TransportError};
use palisade_engine_protocol::{Hello, Message, decode_frame, encode_frame};
use palisade_engine_store::{Gauge, Signal};
use tokio::sync::futures::OwnedNotified;

use super::catch_up_window::CatchUpWindow;
use super::outbox::Outbox;

/// The timeout for connecting, including the handshake.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum size of a hello, which bounds the memory that a peer can use before the handshake.
pub(crate) const HELLO_BYTES_MAX: usize = 4 << 10;

/// After this much idle time, an empty frame is sent as a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);

/// A peer that sends nothing for this long is considered dead. A node that stops during a network
/// partition never closes its connections, so they would look healthy forever.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The backoff before reconnecting. It doubles from the minimum to the maximum.
const RETRY_AFTER_MIN: Duration = Duration::from_millis(5);
const RETRY_AFTER_MAX: Duration = Duration::from_millis(320);

/// The reason why a connection between replicas ended.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LinkError {
    /// The connection broke.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The peer uses another protocol, or its bytes were corrupt.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The peer belongs to another cluster.
    #[error("{address} belongs to another cluster")]
    OtherCluster {
        /// The peer's address.
        address: SocketAddr,
    },
    /// A different node is listening at the address.
    #[error("node {found} answers at {address}, not {expected}")]
    OtherNode {
        /// The peer's address.
        address: SocketAddr,
        /// The node that should be at the address.
        expected: NodeId,
        /// The node that answered.
        found: NodeId,
    },
    /// The peer has not proved that it is the node that it claims to be.
    #[error("{address} may not act as a replica: {source}")]
    NotAMember {
        /// The peer's address.
        address: SocketAddr,
        /// What is missing.
        source: MemberError,
    },
    /// The peer did not respond before the timeout.
    #[error("{address} did not answer in time")]
    Silent {
        /// The peer's address.
        address: SocketAddr,
    },
}

/// The callbacks through which a shard uses its links.
pub(crate) trait ConnectionOwner {
    /// Returns a node's address, or `None` if it is not known yet.
    fn address_of(&self, node: NodeId) -> Option<SocketAddr>;
    /// Returns the certificates, if the engine uses TLS.
    fn tls(&self) -> Option<Tls>;
    /// Checks that the other end of a connection may act as `node`.
    fn check_peer(&self, node: NodeId, peer: &PeerIdentity) -> Result<(), MemberError>;
    /// Resolves at the next update of the node addresses after this call.
    fn addresses_changed(&self) -> OwnedNotified;
    /// Called when the handshake with a node succeeds, with the node's storage id.
    fn connected(self: Rc<Self>, node: NodeId, storage: StorageId);
    /// Called when the connection ends. Messages in flight may or may not have arrived.
    fn disconnected(self: Rc<Self>, node: NodeId);
    /// Called with the messages of each received frame.
    fn received(self: Rc<Self>, node: NodeId, messages: Vec<Message>);
    /// Called after a frame is sent, when the outbox may accept more.
    fn sent(self: Rc<Self>);
}

/// The link to one node.
#[derive(Debug)]
pub(crate) struct PeerConnection {
    pub(crate) catch_up: CatchUpWindow,
    pub(crate) node: NodeId,
    /// Notified when the link may take more, or has fewer entries in flight.
    pub(crate) changed: Signal,
    /// The size of the entries that are queued here, and on all links of the shard.
    queued_bytes: Cell<usize>,
    shard_queued_bytes: Rc<Gauge>,
    peer: RefCell<Option<(StorageId, Arc<Outbox>)>>,
    is_closed: Cell<bool>,
}

impl PeerConnection {
    pub(crate) fn new(node: NodeId, shard_queued_bytes: Rc<Gauge>) -> PeerConnection {
        PeerConnection {
            catch_up: CatchUpWindow::default(),
            node,
            changed: Signal::default(),
            queued_bytes: Cell::new(0),
            shard_queued_bytes,
            peer: RefCell::default(),
            is_closed: Cell::new(false),
        }
    }

    /// Returns the storage id of the connected peer.
    pub(crate) fn storage(&self) -> Option<StorageId> {
        self.peer.borrow().as_ref().map(|(storage, _)| *storage)
    }

    /// Queues a message, or drops it if the link is disconnected.
    pub(crate) fn send(&self, message: Message) {
        if let Some((_, outbox)) = &*self.peer.borrow() {
            outbox.send(message);
        }
        self.count_queued();
    }

    /// Closes the link permanently.
    pub(crate) fn close(&self) {
        self.is_closed.set(true);
        if let Some((_, outbox)) = &*self.peer.borrow() {
            outbox.close();
        }
    }

    /// Returns the size of the queued entries.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.queued_bytes.get()
    }

    fn count_queued(&self) {
        let bytes = self.peer.borrow().as_ref().map_or(0, |(_, outbox)| outbox.bytes());
        self.shard_queued_bytes.subtract(self.queued_bytes.replace(bytes));
        self.shard_queued_bytes.add(bytes);
    }
}

/// Keeps a link connected for as long as its owner lives. The hello comes with the sender's shard
/// and its number of shards.
pub(crate) async fn maintain_connection<T: Transport>(
    transport: T,
    runtime: Rc<dyn Runtime>,
    hello: (Hello, (u32, u32)),
    remote: Rc<PeerConnection>,
    owner: Weak<dyn ConnectionOwner>,
) {
    let mut retry_after = RETRY_AFTER_MIN;
    loop {
        let known =
            owner.upgrade().map(|owner| (owner.addresses_changed(), owner.address_of(remote.node)));
        let Some((changed, address)) = known else { return };
        if let Some(address) = address {
            let target = (remote.node, address);
            match handshake(&transport, runtime.as_ref(), &hello, target, &owner).await {
                Ok((connection, storage)) => {
                    retry_after = RETRY_AFTER_MIN;
                    let ended =
                        serve(&connection, runtime.as_ref(), &remote, storage, &owner).await;
                    connection.close();
                    tracing::debug!(node = %remote.node, ?ended,
                        "the connection to a replica ended");
                }
                Err(error) => {
                    tracing::debug!(node = %remote.node, %error, "a replica cannot be reached");
                }
            }
        }
        if remote.is_closed.get() {
            return;
        }
        // An address update suggests that a node has just come back, so retry immediately.
        retry_after = match select(pin!(changed), runtime.sleep(retry_after)).await {
            Either::Left(_) => RETRY_AFTER_MIN,
            Either::Right(_) => (2 * retry_after).min(RETRY_AFTER_MAX),
        };
    }
}

async fn handshake<T: Transport>(
    transport: &T,
    runtime: &dyn Runtime,
    (hello, shard): &(Hello, (u32, u32)),
    (node, address): (NodeId, SocketAddr),
    owner: &Weak<dyn ConnectionOwner>,
) -> Result<(SecureConnection<T::Connection>, StorageId), LinkError> {
    let exchange = async {
        let owner = || owner.upgrade().ok_or(LinkError::Silent { address });
        let tls = owner()?.tls();
        let connection = transport.connect(address).await?;
        let connection =
            SecureConnection::connect(connection, tls.as_ref().and_then(Tls::outgoing)).await?;
        let checked = owner()?.check_peer(node, &connection.peer_identity());
        checked.map_err(|source| LinkError::NotAMember { address, source })?;
        connection.send(vec![hello.encode_from(*shard)]).await?;
        let frame = connection.receive_up_to(HELLO_BYTES_MAX).await?.unwrap_or_default();
        let answer = Hello::decode(&frame)?;
        if answer.cluster != hello.cluster {
            return Err(LinkError::OtherCluster { address });
        }
        if answer.node != node {
            return Err(LinkError::OtherNode { address, expected: node, found: answer.node });
        }
        Ok((connection, answer.storage))
    };
    match select(pin!(exchange), runtime.sleep(HANDSHAKE_TIMEOUT)).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => Err(LinkError::Silent { address }),
    }
}

async fn serve<C: Connection>(
    connection: &C,
    runtime: &dyn Runtime,
    remote: &Rc<PeerConnection>,
    storage: StorageId,
    owner: &Weak<dyn ConnectionOwner>,
) -> Result<(), LinkError> {
    let outbox = Arc::new(Outbox::default());
    remote.peer.replace(Some((storage, outbox.clone())));
    if let Some(owner) = owner.upgrade() {
        owner.connected(remote.node, storage);
    }
    let node = remote.node;
    let sent = || {
        remote.count_queued();
        remote.changed.notify_waiters();
        if let Some(owner) = owner.upgrade() {
            owner.sent();
        }
    };
    let received = async |messages| {
        if let Some(owner) = owner.upgrade() {
            owner.received(node, messages);
        }
        remote.changed.notify_waiters();
    };
    let ended = run_connection(connection, runtime, &outbox, sent, received).await;
    outbox.close();
    remote.peer.replace(None);
    remote.count_queued();
    remote.changed.notify_waiters();
    if let Some(owner) = owner.upgrade() {
        owner.disconnected(node);
    }
    ended
}

/// Sends the outbox's messages and delivers received ones, both in order, until either direction
/// ends or the peer times out.
pub(crate) async fn run_connection<C: Connection>(
    connection: &C,
    runtime: &dyn Runtime,
    outbox: &Outbox,
    sent: impl Fn(),
    mut received: impl AsyncFnMut(Vec<Message>),
) -> Result<(), LinkError> {
    let sending = async {
        loop {
            let messages =
                match select(pin!(outbox.next()), runtime.sleep(HEARTBEAT_INTERVAL)).await {
                    Either::Left((Some(messages), _)) => messages,
                    Either::Left((None, _)) => return Ok(()),
                    Either::Right(_) => Vec::new(),
                };
            let entries_bytes = messages.iter().map(Message::entries_bytes).sum();
            let frame: Vec<Bytes> = encode_frame(messages);
            connection.send(frame).await?;
            outbox.note_sent(entries_bytes);
            sent();
        }
    };
    let receiving = async {
        loop {
            let frame = match select(pin!(connection.receive()), runtime.sleep(IDLE_TIMEOUT)).await
            {
                Either::Left((frame, _)) => frame?,
                Either::Right(_) => return Err(LinkError::Silent { address: connection.peer() }),
            };
            let Some(frame) = frame else { return Ok(()) };
            received(decode_frame(&frame)?).await;
        }
    };
    match select(pin!(sending), pin!(receiving)).await {
        Either::Left((ended, _)) | Either::Right((ended, _)) => ended,
    }
}
