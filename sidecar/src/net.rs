//! TCP sockets that also work in the test kit, so that a broker needs only one accept loop.
//!
//! In a real process they are tokio's sockets, with `TCP_NODELAY`. In a simulation they use the
//! simulated network.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use palisade_sidecar_metadata::host::net;
use palisade_sidecar_metadata::net::stream::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

#[doc(inline)]
pub use palisade_sidecar_metadata::net::connection_limit::{ConnectionLimit, ConnectionSlot};

/// A TCP connection. Use it in place of tokio's `TcpStream`.
#[derive(Debug)]
pub struct Socket(Stream);

impl Socket {
    /// Connects to `address`. In a simulation, this waits for as long as the network carries no
    /// packet there.
    ///
    /// # Errors
    ///
    /// The connection is refused.
    pub async fn connect(address: impl Into<SocketAddr>) -> io::Result<Socket> {
        Socket::new(net::Socket::connect(&[address.into()]).await?).await
    }

    async fn new(socket: net::Socket) -> io::Result<Socket> {
        Stream::connect(socket, None).await.map(Socket)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// A listening socket. Use it in place of tokio's `TcpListener`.
///
/// A broker that listens through its shard's `Transport` does not need it.
///
/// # Examples
///
/// ```
/// use palisade_sidecar::net::{Listener, Socket};
/// use tokio::io::{AsyncReadExt, AsyncWriteExt};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> std::io::Result<()> {
/// let listener = Listener::bind(([127, 0, 0, 1], 0))?;
/// let mut client = Socket::connect(listener.local_address()?).await?;
/// let (mut served, _peer) = listener.accept().await?;
///
/// client.write_u8(7).await?;
/// assert_eq!(served.read_u8().await?, 7);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Listener(net::Listener);

impl Listener {
    /// Listens on a port of this machine.
    ///
    /// # Errors
    ///
    /// The address is in use, or belongs to another machine.
    ///
    /// # Panics
    ///
    /// Outside a simulation, unless it is called in a Tokio runtime with I/O.
    pub fn bind(address: impl Into<SocketAddr>) -> io::Result<Listener> {
        net::DetachedListener::bind_detached(address.into())?.1.attach().map(Listener)
    }

    /// Returns the bound address.
    ///
    /// # Errors
    ///
    /// The operating system has failed the call.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.0.address()
    }

    /// Waits for a connection, and returns it with the peer's address.
    ///
    /// # Errors
    ///
    /// The call has failed, for example at the limit on open files. The listener stays usable.
    pub async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        let (socket, peer) = self.0.accept().await?;
        Ok((Socket::new(socket).await?, peer))
    }
}
