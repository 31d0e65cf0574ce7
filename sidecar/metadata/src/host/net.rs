//! The host's sockets. A simulated host has addresses, but no names.

use std::fmt::Debug;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{HostFuture, simulated};

/// The connections that may wait to be accepted. All nodes connect to a new leader at once, and one
/// that finds the queue full waits a second for TCP's retry, which is a quarter of its lease.
const BACKLOG: i32 = 4096;

pub trait SimulatedSocket: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {
    /// Is ready if a read would not wait.
    fn poll_input(&self, context: &mut Context<'_>) -> Poll<()>;
}

pub trait SimulatedListener: Debug + Send + Sync {
    fn address(&self) -> SocketAddr;
    fn accept(&self) -> HostFuture<io::Result<(Socket, SocketAddr)>>;
}

/// A connected socket, before any TLS handshake.
#[derive(Debug)]
pub enum Socket {
    Tcp(TcpStream),
    Simulated(Box<dyn SimulatedSocket>),
}

impl Socket {
    /// Connects to the first of `addresses` that accepts.
    pub async fn connect(addresses: &[SocketAddr]) -> io::Result<Socket> {
        let mut connected =
            Err(io::Error::new(io::ErrorKind::InvalidInput, "the name has no address"));
        for address in addresses {
            let connecting = simulated().map(|host| host.connect(*address));
            connected = match connecting {
                Some(connecting) => connecting.await.map(Socket::Simulated),
                None => TcpStream::connect(address).await.map(Socket::Tcp),
            };
            if connected.is_ok() {
                break;
            }
        }
        connected
    }

    /// Connects to `host:port`.
    pub async fn connect_by_name(address: &str) -> io::Result<Socket> {
        if simulated().is_some() {
            return Socket::connect(&resolve(address)?).await;
        }
        TcpStream::connect(address).await.map(Socket::Tcp)
    }
}

/// Looks `host:port` up. This blocks.
pub(crate) fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    match simulated() {
        Some(_) => Ok(vec![address.parse().map_err(io::Error::other)?]),
        None => address.to_socket_addrs().map(Iterator::collect),
    }
}

/// Binds a port without listening on it. No other process shares a simulated host's ports.
pub fn reserve_port(address: SocketAddr) -> io::Result<Option<TcpSocket>> {
    if simulated().is_some() {
        return Ok(None);
    }
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(Some(socket))
}

#[derive(Debug)]
pub enum Listener<Tcp = TcpListener> {
    Tcp(Tcp),
    Simulated(Box<dyn SimulatedListener>),
}

/// A listener that belongs to no runtime yet.
pub type DetachedListener = Listener<std::net::TcpListener>;

impl Listener {
    pub async fn bind(address: SocketAddr) -> io::Result<Listener> {
        if let Some(host) = simulated() {
            return host.listen(address).map(Listener::Simulated);
        }
        TcpListener::from_std(listen(address)?).map(Listener::Tcp)
    }

    pub fn address(&self) -> io::Result<SocketAddr> {
        match self {
            Listener::Tcp(listener) => listener.local_addr(),
            Listener::Simulated(listener) => Ok(listener.address()),
        }
    }

    pub async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        match self {
            Listener::Tcp(listener) => {
                listener.accept().await.map(|(socket, from)| (Socket::Tcp(socket), from))
            }
            Listener::Simulated(listener) => listener.accept().await,
        }
    }
}

impl DetachedListener {
    /// Also returns the bound address.
    pub fn bind_detached(address: SocketAddr) -> io::Result<(SocketAddr, DetachedListener)> {
        if let Some(host) = simulated() {
            return host.listen(address).map(|it| (it.address(), Listener::Simulated(it)));
        }
        let listener = listen(address)?;
        Ok((listener.local_addr()?, Listener::Tcp(listener)))
    }

    /// Registers the listener with the current runtime.
    pub fn attach(self) -> io::Result<Listener> {
        match self {
            Listener::Tcp(listener) => TcpListener::from_std(listener).map(Listener::Tcp),
            Listener::Simulated(listener) => Ok(Listener::Simulated(listener)),
        }
    }
}

/// Returns a non-blocking listener.
fn listen(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    // A second call changes the standard library's backlog of 128.
    socket2::SockRef::from(&listener).listen(BACKLOG)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn many_connections_can_wait_to_be_accepted() {
        let listener = listen(([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.local_addr().unwrap();

        // A closed connection stays in the queue, and needs no descriptor.
        for _ in 0..500 {
            std::net::TcpStream::connect_timeout(&address, Duration::from_secs(10)).unwrap();
        }
    }
}
