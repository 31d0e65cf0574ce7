//! [`Transport`] over tokio's sockets, for threads without io_uring. Its futures are `Send`.

use std::io::IoSlice;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Mutex;

use crate::byte_stream::{copy_into, ended_early};
use crate::frame::{FrameBuffer, OutgoingFrame, TooLarge};
use crate::sockets;
use crate::sockets::failed;
use crate::transport::{
    Connection, DetachedConnection, Listener, SharedListener, Transport, TransportError,
};

/// The maximum number of frame parts in one `sendmsg` call.
const SLICES_MAX: usize = 64;

/// Opens and accepts connections inside any tokio runtime with I/O enabled.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokioTransport;

impl TokioTransport {
    /// Creates the transport.
    #[must_use]
    pub fn new() -> TokioTransport {
        TokioTransport
    }
}

impl Transport for TokioTransport {
    type Listener = TokioListener;
    type Connection = TokioConnection;

    async fn listen(&self, address: SocketAddr) -> Result<TokioListener, TransportError> {
        let (socket, local) = sockets::listen(address).map_err(failed("listen", address))?;
        socket.set_nonblocking(true).map_err(failed("listen", local))?;
        self.attach_listener(SharedListener { socket, local })
    }

    async fn connect(&self, address: SocketAddr) -> Result<TokioConnection, TransportError> {
        let socket = sockets::open(address).map_err(failed("connect", address))?;
        socket.set_nonblocking(true).map_err(failed("connect", address))?;
        let socket = TcpSocket::from_std_stream(socket.into());
        let stream = socket.connect(address).await.map_err(failed("connect", address))?;
        Ok(TokioConnection::new(stream, address))
    }

    fn attach(&self, detached: DetachedConnection) -> Result<TokioConnection, TransportError> {
        let (socket, peer) = detached.into_socket()?;
        socket.set_nonblocking(true).map_err(failed("attach", peer))?;
        let stream = TcpStream::from_std(socket.into()).map_err(failed("attach", peer))?;
        Ok(TokioConnection::new(stream, peer))
    }

    fn attach_listener(&self, shared: SharedListener) -> Result<TokioListener, TransportError> {
        let SharedListener { socket, local } = shared;
        let listener = TcpListener::from_std(socket.into()).map_err(failed("listen", local))?;
        Ok(TokioListener { listener, local })
    }
}

/// Accepts connections on a tokio socket.
#[derive(Debug)]
pub struct TokioListener {
    listener: TcpListener,
    local: SocketAddr,
}

impl Listener for TokioListener {
    type Connection = TokioConnection;

    fn local_address(&self) -> SocketAddr {
        self.local
    }

    async fn accept(&self) -> Result<TokioConnection, TransportError> {
        let (stream, peer) = self.listener.accept().await.map_err(failed("accept", self.local))?;
        stream.set_nodelay(true).map_err(failed("accept", self.local))?;
        Ok(TokioConnection::new(stream, peer))
    }

    fn share(&self) -> Result<SharedListener, TransportError> {
        sockets::share(&self.listener, self.local)
    }
}

/// A connection on a tokio socket.
#[derive(Clone, Debug)]
pub struct TokioConnection {
    shared: Arc<ConnectionState>,
}

#[derive(Debug)]
struct ConnectionState {
    stream: TcpStream,
    peer: SocketAddr,
    receiver: Mutex<FrameBuffer>,
    sender: Mutex<()>,
    /// Whether another thread uses the socket now, so that it must not be shut down.
    is_detached: AtomicBool,
}

impl TokioConnection {
    fn new(stream: TcpStream, peer: SocketAddr) -> TokioConnection {
        let receiver = Mutex::default();
        let sender = Mutex::default();
        let is_detached = AtomicBool::new(false);
        TokioConnection {
            shared: Arc::new(ConnectionState { stream, peer, receiver, sender, is_detached }),
        }
    }

    async fn send_all(&self, frame: OutgoingFrame) -> Result<(), TransportError> {
        let _turn = self.shared.sender.lock().await;
        // Close the connection if this future is dropped mid-frame. Otherwise the next frame's
        // bytes would follow a partial frame.
        let mut close_guard = CloseOnDrop { connection: Some(self) };
        write_all(&self.shared.stream, frame).await.map_err(failed("send", self.shared.peer))?;
        close_guard.connection = None;
        Ok(())
    }

    /// Receives until `take` finds something in the buffer.
    async fn receive_until(
        &self,
        take: impl Fn(&mut FrameBuffer) -> Result<Option<Bytes>, TooLarge>,
    ) -> Result<Option<Bytes>, TransportError> {
        let mut frames = self.shared.receiver.lock().await;
        loop {
            let next = take(&mut frames).map_err(|over| {
                self.close();
                self.too_large(over)
            })?;
            if next.is_some() {
                return Ok(next);
            }
            let stream = &self.shared.stream;
            stream.readable().await.map_err(failed("receive", self.shared.peer))?;
            let mut bytes = frames.take_with_capacity();
            let answer = stream.try_read_buf(&mut bytes);
            frames.put_back(bytes);
            match answer {
                Ok(0) if frames.is_between_frames() => return Ok(None),
                Ok(0) => {
                    let ended = std::io::ErrorKind::UnexpectedEof.into();
                    return Err(failed("receive", self.shared.peer)(ended));
                }
                Ok(_received) => {}
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(failed("receive", self.shared.peer)(error)),
            }
        }
    }

    /// Returns whether the next bytes of the stream are still in the socket.
    fn is_drained(&self) -> bool {
        self.shared.receiver.try_lock().is_ok_and(|frames| frames.is_between_frames())
    }

    fn too_large(&self, over: TooLarge) -> TransportError {
        TransportError::FrameTooLarge {
            address: self.shared.peer,
            bytes: over.bytes,
            bytes_max: over.bytes_max,
        }
    }
}

impl Connection for TokioConnection {
    fn peer(&self) -> SocketAddr {
        self.shared.peer
    }

    async fn send(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        let frame = OutgoingFrame::new(parts).map_err(|over| self.too_large(over))?;
        self.send_all(frame).await
    }

    async fn send_bytes(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        self.send_all(OutgoingFrame::unframed(parts)).await
    }

    async fn receive_up_to(&self, bytes_max: usize) -> Result<Option<Bytes>, TransportError> {
        self.receive_until(|frames| frames.next_frame(bytes_max)).await
    }

    async fn receive_bytes(&self) -> Result<Option<Bytes>, TransportError> {
        self.receive_until(|frames| Ok(frames.next_bytes())).await
    }

    async fn receive_into<B: AsMut<[u8]> + 'static>(
        &self,
        mut buffer: B,
        mut range: Range<usize>,
    ) -> Result<(B, Bytes), TransportError> {
        if !self.is_drained() {
            return copy_into(self, buffer, range).await;
        }
        let ConnectionState { stream, peer, .. } = &*self.shared;
        while !range.is_empty() {
            stream.readable().await.map_err(failed("receive", *peer))?;
            match stream.try_read(&mut buffer.as_mut()[range.clone()]) {
                Ok(0) => return Err(ended_early(self)),
                Ok(received) => range.start += received,
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(failed("receive", *peer)(error)),
            }
        }
        Ok((buffer, Bytes::new()))
    }

    fn detach(&self) -> Option<DetachedConnection> {
        let duplicate = || SockRef::from(&self.shared.stream).try_clone();
        let socket = self.is_drained().then(duplicate)?.ok()?;
        self.shared.is_detached.store(true, Ordering::Relaxed);
        Some(DetachedConnection { socket, peer: self.shared.peer, layer: None })
    }

    fn close(&self) {
        if !self.shared.is_detached.load(Ordering::Relaxed) {
            sockets::shut_down(&self.shared.stream);
        }
    }
}

async fn write_all(stream: &TcpStream, mut frame: OutgoingFrame) -> std::io::Result<()> {
    while !frame.is_empty() {
        stream.writable().await?;
        let slices: Vec<_> =
            frame.parts().take(SLICES_MAX).map(|part| IoSlice::new(part)).collect();
        // `writev` on a closed connection raises SIGPIPE, which kills a host program that does not
        // ignore it. `sendmsg` can suppress the signal.
        let control = &mut SendAncillaryBuffer::default();
        let send = || Ok(sendmsg(stream, &slices, control, SendFlags::NOSIGNAL)?);
        match stream.try_io(Interest::WRITABLE, send) {
            Ok(written) => frame.advance(written),
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// A guard that closes the connection on drop, unless `connection` has been cleared.
struct CloseOnDrop<'a> {
    connection: Option<&'a TokioConnection>,
}

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(connection) = self.connection {
            connection.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn assert_send<T: Send>(_future: &T) {}

    #[test]
    fn futures_may_move_between_threads() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

        let carried = async {
            let address = (Ipv4Addr::LOCALHOST, 0).into();
            let listener = TokioTransport.listen(address).await.unwrap();
            let dialled = TokioTransport.connect(listener.local_address()).await.unwrap();
            let accepted = listener.accept().await.unwrap();
            dialled.send(vec![Bytes::from_static(b"frame")]).await.unwrap();
            accepted.receive().await.unwrap()
        };
        assert_send(&carried);
        let frame = runtime.block_on(async move { tokio::spawn(carried).await.unwrap() });

        assert_eq!(frame.as_deref(), Some(b"frame".as_slice()));
    }
}
