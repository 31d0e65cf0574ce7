//! The transport seam: ordered frames or bytes between processes, over connections that may fail at
//! any time.

use std::future::Future;
use std::net::SocketAddr;
use std::ops::Range;

use bytes::Bytes;

use super::tls::{LayerState, PeerIdentity};

/// The maximum frame size. A larger length prefix closes the connection before the frame is read.
pub const FRAME_BYTES_MAX: usize = 16 << 20;

/// The most bytes in one frame of a transport that carries a byte stream in frames.
#[doc(hidden)]
pub const PIECE_BYTES_MAX: usize = 64 << 10;

/// Opens and accepts connections. Each thread has its own, and it is not `Send`.
pub trait Transport: Clone + std::fmt::Debug + 'static {
    /// The listener type.
    type Listener: Listener<Connection = Self::Connection>;
    /// The connection type.
    type Connection: Connection;

    /// Listens on `address`. Port 0 picks a free port; see [`Listener::local_address`].
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the address is in use or does not belong to this machine.
    fn listen(
        &self,
        address: SocketAddr,
    ) -> impl Future<Output = Result<Self::Listener, TransportError>>;

    /// Connects to `address`. There is no timeout; drop the future to cancel the attempt.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection was refused, or the address is unreachable.
    fn connect(
        &self,
        address: SocketAddr,
    ) -> impl Future<Output = Result<Self::Connection, TransportError>>;

    /// Takes over a connection that another thread has [detached](Connection::detach).
    ///
    /// # Errors
    ///
    /// [`TransportError`]: this transport cannot use the socket, which is closed.
    fn attach(&self, detached: DetachedConnection) -> Result<Self::Connection, TransportError> {
        let source = std::io::ErrorKind::Unsupported.into();
        Err(TransportError::Io { operation: "attach", address: detached.peer, source })
    }

    /// Accepts connections on this thread from a listener that another thread has
    /// [shared](Listener::share).
    ///
    /// # Errors
    ///
    /// [`TransportError`]: this transport cannot use the socket.
    fn attach_listener(&self, shared: SharedListener) -> Result<Self::Listener, TransportError> {
        let source = std::io::ErrorKind::Unsupported.into();
        Err(TransportError::Io { operation: "attach", address: shared.local, source })
    }
}

/// A listening socket for one more thread to accept from.
#[derive(Debug)]
pub struct SharedListener {
    pub(crate) socket: socket2::Socket,
    pub(crate) local: SocketAddr,
}

/// A connection that is being moved to another thread. Dropping it closes its socket.
#[derive(Debug)]
pub struct DetachedConnection {
    pub(crate) socket: socket2::Socket,
    pub(crate) peer: SocketAddr,
    /// The state of a [`SecureConnection`](super::tls::SecureConnection).
    pub(crate) layer: Option<Box<LayerState>>,
}

impl DetachedConnection {
    /// Returns the socket, unless it would continue without its TLS session.
    pub(crate) fn into_socket(self) -> Result<(socket2::Socket, SocketAddr), TransportError> {
        if self.layer.is_some() {
            let source = std::io::Error::other("only SecureConnection can attach this connection");
            return Err(TransportError::Io { operation: "attach", address: self.peer, source });
        }
        Ok((self.socket, self.peer))
    }
}

/// Accepts connections.
pub trait Listener: 'static {
    /// The type of accepted connections.
    type Connection: Connection;

    /// Returns the address that the listener is bound to.
    fn local_address(&self) -> SocketAddr;

    /// Waits for the next connection. Dropping the future does not lose a connection.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: no connection was accepted. The call may be retried after a pause.
    fn accept(&self) -> impl Future<Output = Result<Self::Connection, TransportError>>;

    /// Duplicates the socket, so that another thread can [attach](Transport::attach_listener) it.
    ///
    /// Each connection goes to the thread that accepts first. Dropping one of the listeners may
    /// close all of them. `accept` then fails with [`std::io::ErrorKind::InvalidInput`].
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the process is out of file descriptors, or this transport cannot share
    /// a listener.
    fn share(&self) -> Result<SharedListener, TransportError> {
        let source = std::io::ErrorKind::Unsupported.into();
        Err(TransportError::Io { operation: "share", address: self.local_address(), source })
    }
}

/// A bidirectional stream of frames. Clones share the connection, so one task can send while
/// another receives.
///
/// A protocol with its own framing uses the byte methods instead, usually through a
/// [`ByteStream`](super::ByteStream). On TCP they add nothing to the stream. Their defaults carry
/// the bytes in frames, so on any other transport both ends must use them.
pub trait Connection: Clone + 'static {
    /// Returns the peer's address.
    fn peer(&self) -> SocketAddr;

    /// Returns what TLS has proved about the peer.
    fn peer_identity(&self) -> PeerIdentity {
        PeerIdentity::Plaintext
    }

    /// Sends the concatenation of `parts` as one frame, with vectored I/O where possible.
    ///
    /// Concurrent sends are serialised. Dropping the future before it resolves may close the
    /// connection, because part of the frame may have been sent.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection has failed, and it is unknown whether the frame arrived.
    fn send(&self, parts: Vec<Bytes>) -> impl Future<Output = Result<(), TransportError>>;

    /// Receives the next frame, or `None` if the peer closed the connection between frames.
    ///
    /// Only one task may receive at a time. Dropping the future loses no data; the next call
    /// continues the same frame.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection ended in the middle of a frame, or a frame was too large.
    fn receive(&self) -> impl Future<Output = Result<Option<Bytes>, TransportError>> {
        self.receive_up_to(FRAME_BYTES_MAX)
    }

    /// Like [`receive`](Self::receive), with a lower size limit for a peer that has not completed
    /// its handshake.
    ///
    /// # Errors
    ///
    /// The errors of [`receive`](Self::receive). A frame over `bytes_max` closes the connection
    /// without being read.
    fn receive_up_to(
        &self,
        bytes_max: usize,
    ) -> impl Future<Output = Result<Option<Bytes>, TransportError>>;

    /// Sends the concatenation of `parts` without framing. Only one task may send at a time.
    ///
    /// # Errors
    ///
    /// As for [`send`](Self::send).
    fn send_bytes(&self, parts: Vec<Bytes>) -> impl Future<Output = Result<(), TransportError>> {
        async move {
            for mut part in parts {
                while !part.is_empty() {
                    self.send(vec![part.split_to(part.len().min(PIECE_BYTES_MAX))]).await?;
                }
            }
            Ok(())
        }
    }

    /// Receives at least one byte, or `None` if the peer has closed the connection. Dropping the
    /// future loses no data.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection has failed.
    fn receive_bytes(&self) -> impl Future<Output = Result<Option<Bytes>, TransportError>> {
        self.receive()
    }

    /// Fills `range` of `buffer` with the next bytes. Returns the buffer, and any bytes that were
    /// received after them. Dropping the future loses data.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection failed or ended first.
    fn receive_into<B: AsMut<[u8]> + 'static>(
        &self,
        buffer: B,
        range: Range<usize>,
    ) -> impl Future<Output = Result<(B, Bytes), TransportError>> {
        super::byte_stream::copy_into(self, buffer, range)
    }

    /// Gives up the connection, so that another thread can [attach](Transport::attach) it. This
    /// value and its clones must not be used any more, but closing them is harmless.
    ///
    /// Returns `None` and changes nothing if the transport cannot move connections, or if a receive
    /// is in flight or has buffered bytes.
    fn detach(&self) -> Option<DetachedConnection> {
        None
    }

    /// Closes the connection immediately. Pending and later calls fail or return `None`.
    fn close(&self);
}

/// The reason why a connection could not be established or has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransportError {
    /// A socket call failed, or the peer aborted the connection.
    #[error("{operation} {address}: {source}")]
    Io {
        /// `listen`, `connect`, `accept`, `share`, `attach`, `send`, `receive` or a TLS handshake.
        operation: &'static str,
        /// The local address for a listener, otherwise the peer's address.
        address: SocketAddr,
        /// The underlying OS error.
        source: std::io::Error,
    },
    /// A frame that was received or passed to `send` exceeds the size limit.
    #[error(
        "a frame of {bytes} bytes on the connection to {address}; at most {bytes_max} are allowed"
    )]
    FrameTooLarge {
        /// The peer.
        address: SocketAddr,
        /// The announced length.
        bytes: u64,
        /// [`FRAME_BYTES_MAX`], or the limit of [`Connection::receive_up_to`].
        bytes_max: u64,
    },
}
