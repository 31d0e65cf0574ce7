//! Socket options both real transports share.

use std::io;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsFd;
use std::time::Duration;

use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};

use super::transport::{SharedListener, TransportError};

/// The length of the queue of connections that are not yet accepted.
const BACKLOG: i32 = 1024;
/// The idle time before TCP keepalive probes start. A peer that lost power never closes its
/// connection, which would otherwise hold a connection slot forever.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Creates a TCP socket for the address family of `address`, with `TCP_NODELAY` set.
pub(crate) fn open(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_tcp_nodelay(true)?;
    Ok(socket)
}

/// Creates a listening socket. `SO_REUSEADDR` lets it bind the address of a process that just
/// exited, but not an address in use.
pub(crate) fn listen(address: SocketAddr) -> io::Result<(Socket, SocketAddr)> {
    let socket = open(address)?;
    socket.set_reuse_address(true)?;
    // Accepted sockets inherit it. Source: tcp(7).
    let keepalive =
        TcpKeepalive::new().with_time(KEEPALIVE_AFTER).with_interval(KEEPALIVE_INTERVAL);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    let local = socket.local_addr()?.as_socket().unwrap_or(address);
    Ok((socket, local))
}

/// Duplicates the descriptor of a listening socket. The duplicate is non-blocking if the original
/// is. Source: dup(2).
pub(crate) fn share(
    listener: &impl AsFd,
    local: SocketAddr,
) -> Result<SharedListener, TransportError> {
    let socket = SockRef::from(listener).try_clone().map_err(failed("share", local))?;
    Ok(SharedListener { socket, local })
}

/// Shuts down both directions. Every pending or later operation on the socket completes
/// immediately.
pub(crate) fn shut_down(socket: &impl AsFd) {
    // This fails only if the socket is not connected or was reset by the peer.
    if let Err(error) = SockRef::from(socket).shutdown(Shutdown::Both) {
        tracing::trace!(%error, "the connection was already closed");
    }
}

/// Builds the error for a failed `operation`.
pub(crate) fn failed(
    operation: &'static str,
    address: SocketAddr,
) -> impl FnOnce(io::Error) -> TransportError {
    move |source| TransportError::Io { operation, address, source }
}
