//! The simulated machine's sockets and disk, for a broker's and a client's own code.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use palisade_engine::{Engine, EngineConfig};
use palisade_sidecar_metadata::host::net::{SimulatedListener, SimulatedSocket};
use palisade_sidecar_metadata::host::{self, SimulatedHost};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::Error;

/// A TCP connection on the simulated network. Use it in place of tokio's `TcpStream`.
#[derive(Debug)]
pub struct Socket(Box<dyn SimulatedSocket>);

impl Socket {
    /// Connects to `address`. This waits for as long as the network carries no packet there.
    ///
    /// # Errors
    ///
    /// The connection is refused, or no simulation runs on this thread.
    pub async fn connect(address: impl Into<SocketAddr>) -> io::Result<Socket> {
        let connecting = current_host()?.connect(address.into());
        connecting.await.map(Socket)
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

/// A listening socket on the simulated network. Use it in place of tokio's `TcpListener`.
///
/// A broker that listens through its shard's `Transport` does not need it.
#[derive(Debug)]
pub struct Listener(Box<dyn SimulatedListener>);

impl Listener {
    /// Listens on a port of this machine.
    ///
    /// # Errors
    ///
    /// The address is in use or belongs to another machine, or no simulation runs on this thread.
    pub fn bind(address: impl Into<SocketAddr>) -> io::Result<Listener> {
        current_host()?.listen(address.into()).map(Listener)
    }

    /// Waits for a connection, and returns it with the peer's address.
    ///
    /// # Errors
    ///
    /// The simulated network has failed the call.
    pub async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        match self.0.accept().await? {
            (host::net::Socket::Simulated(socket), peer) => Ok((Socket(socket), peer)),
            (host::net::Socket::Tcp(_), _) => unreachable!("the listener is simulated"),
        }
    }
}

/// Opens an engine on this simulated machine, for a broker with its own coordinator. Use it in
/// place of [`Engine::open`].
///
/// # Errors
///
/// Those of [`Engine::open`], or no simulation runs on this thread.
pub async fn open_engine(config: EngineConfig) -> Result<Engine, Error> {
    let files = current_host()?.files();
    files.create_directories(&config.data_directory)?;
    config.data_directory.ancestors().try_for_each(|it| files.sync_directory(it))?;
    let environment = |_| current_host().map(|host| host.environment(config.arena_bytes));
    let environments = (0..config.shards.max(1)).map(environment).collect::<Result<_, _>>()?;
    Ok(Engine::open_on(environments, config).await?)
}

fn current_host() -> io::Result<Rc<dyn SimulatedHost>> {
    host::simulated().ok_or_else(|| io::Error::other("this works only inside a `Simulation`"))
}
