//! Tokio's reads and writes on the simulated network.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use bytes::Bytes;
use palisade_engine_io::transport::{Connection as _, Listener as _, TransportError};
use palisade_engine_simulation::SimulatedConnection;
use palisade_engine_simulation::transport::end_output;
use palisade_sidecar_metadata::host::HostFuture;
use palisade_sidecar_metadata::host::net::{self, SimulatedListener, SimulatedSocket};
use send_wrapper::SendWrapper;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::executor::Input;

const WRITE_BYTES_MAX: usize = 64 << 10;

pub(super) fn io_error(error: TransportError) -> io::Error {
    match error {
        TransportError::Io { source, .. } => source,
        other => io::Error::other(other),
    }
}

#[derive(Debug)]
pub(super) struct Listener {
    listener: SendWrapper<Rc<palisade_engine_simulation::SimulatedListener>>,
    input: Input,
}

impl Listener {
    pub(super) fn boxed(
        listener: palisade_engine_simulation::SimulatedListener,
        input: Input,
    ) -> Box<dyn SimulatedListener> {
        Box::new(Listener { listener: SendWrapper::new(Rc::new(listener)), input })
    }
}

impl SimulatedListener for Listener {
    fn address(&self) -> SocketAddr {
        self.listener.local_address()
    }

    fn accept(&self) -> HostFuture<io::Result<(net::Socket, SocketAddr)>> {
        let listener = self.listener.clone();
        let input = self.input.clone();
        self.input.wait_for(async move {
            let connection = listener.accept().await.map_err(io_error)?;
            let peer = connection.peer();
            Ok((net::Socket::Simulated(Socket::boxed(connection, input)), peer))
        })
    }
}

pub(super) struct Socket {
    connection: SendWrapper<SimulatedConnection>,
    input: Input,
    unread: SendWrapper<RefCell<Bytes>>,
    /// A write that has been accepted, and waits for the peer's window.
    sending: Option<HostFuture<io::Result<()>>>,
}

impl Socket {
    pub(super) fn boxed(connection: SimulatedConnection, input: Input) -> Box<dyn SimulatedSocket> {
        let connection = SendWrapper::new(connection);
        let unread = SendWrapper::new(RefCell::default());
        Box::new(Socket { connection, input, unread, sending: None })
    }

    /// Leaves `unread` empty only at the end of the input. An error repeats at the next call.
    fn poll_fill(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        if self.unread.borrow().is_empty() {
            let received = ready!(self.input.poll(pin!(self.connection.receive_bytes()), context));
            self.unread.replace(received.map_err(io_error)?.unwrap_or_default());
        }
        Poll::Ready(Ok(()))
    }
}

impl SimulatedSocket for Socket {
    fn poll_input(&self, context: &mut Context<'_>) -> Poll<()> {
        self.poll_fill(context).map(drop)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_fill(context))?;
        let mut unread = self.unread.borrow_mut();
        let count = unread.len().min(buffer.remaining());
        buffer.put_slice(&unread.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.as_mut().poll_flush(context))?;
        let count = bytes.len().min(WRITE_BYTES_MAX);
        let connection = self.connection.clone();
        let part = Bytes::copy_from_slice(&bytes[..count]);
        let sending = async move { connection.send_bytes(vec![part]).await.map_err(io_error) };
        self.sending = Some(self.input.wait_for(sending));
        let _may_wait = self.poll_flush(context)?;
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(sending) = &mut self.sending else { return Poll::Ready(Ok(())) };
        let sent = ready!(sending.as_mut().poll(context));
        self.sending = None;
        Poll::Ready(sent)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.as_mut().poll_flush(context).map_ok(|()| end_output(&self.connection))
    }
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Socket").field(&self.connection.peer()).finish()
    }
}
