//! [`Transport`] on io_uring. Only sockets on the ring avoid delaying a shard's file operations.
//!
//! The transport tracks all of its sockets, so that it can end their pending operations at
//! shutdown.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::rc::{Rc, Weak};

use bytes::{Bytes, BytesMut};
use io_uring::{opcode, types};
use rustix::io::Errno;
use rustix::net::SendFlags;
use socket2::{SockAddr, Socket};
use tokio::sync::Mutex;

use super::operation::{Operation, submit};
use super::outgoing::Outgoing;
use crate::byte_stream::{copy_into, ended_early};
use crate::frame::{FrameBuffer, OutgoingFrame, TooLarge};
use crate::in_flight::InFlight;
use crate::sockets;
use crate::sockets::failed;
use crate::transport::{
    Connection, DetachedConnection, Listener, SharedListener, Transport, TransportError,
};

/// `POLLIN`. Source: poll(2).
const POLLIN: u32 = 1;

/// The largest write that bypasses the ring. A larger one would delay the disk writes of its turn.
const AT_ONCE_BYTES_MAX: usize = 16 << 10;

/// Opens and accepts connections on a shard's ring.
#[derive(Clone, Debug)]
pub struct RingTransport {
    shared: Rc<Shared>,
}

#[derive(Debug)]
struct Shared {
    in_flight: InFlight,
    /// Every socket that may still be open.
    sockets: RefCell<Vec<Weak<Socket>>>,
}

impl RingTransport {
    pub(super) fn new(in_flight: InFlight) -> RingTransport {
        RingTransport { shared: Rc::new(Shared { in_flight, sockets: RefCell::default() }) }
    }

    /// Shuts down every connection and listener.
    pub(super) fn close(&self) {
        for socket in self.shared.sockets.borrow().iter().filter_map(Weak::upgrade) {
            sockets::shut_down(&*socket);
        }
    }

    fn keep(&self, socket: Socket) -> Rc<Socket> {
        let socket = Rc::new(socket);
        let mut sockets = self.shared.sockets.borrow_mut();
        if sockets.len() == sockets.capacity() {
            sockets.retain(|socket| socket.strong_count() > 0);
        }
        sockets.push(Rc::downgrade(&socket));
        socket
    }

    fn connection(&self, socket: Rc<Socket>, peer: SocketAddr) -> RingConnection {
        RingConnection {
            shared: Rc::new(ConnectionState {
                socket,
                peer,
                in_flight: self.shared.in_flight.clone(),
                receiver: Mutex::default(),
                sender: Mutex::default(),
                may_send_at_once: Cell::new(false),
                is_detached: Cell::new(false),
            }),
        }
    }
}

impl Transport for RingTransport {
    type Listener = RingListener;
    type Connection = RingConnection;

    async fn listen(&self, address: SocketAddr) -> Result<RingListener, TransportError> {
        let (socket, local) = sockets::listen(address).map_err(failed("listen", address))?;
        socket.set_nonblocking(true).map_err(failed("listen", local))?;
        self.attach_listener(SharedListener { socket, local })
    }

    async fn connect(&self, address: SocketAddr) -> Result<RingConnection, TransportError> {
        let socket = self.keep(sockets::open(address).map_err(failed("connect", address))?);
        // Shut the socket down if this future is dropped. Otherwise the attempt would continue for
        // minutes.
        let close_guard = CloseOnDrop { socket: Some(Rc::clone(&socket)) };
        // Boxed, so that the address that the kernel reads stays valid when the operation moves.
        let target = Box::new(SockAddr::from(address));
        let entry = opcode::Connect::new(
            types::Fd(socket.as_raw_fd()),
            target.as_ptr().cast(),
            target.len(),
        )
        .build();
        let buffers = (target, Rc::clone(&socket));
        // SAFETY: the entry's address is in `target`, and its descriptor is that of `socket`. The
        // operation owns both, and nothing else references the box.
        let connect = unsafe { submit(&self.shared.in_flight, buffers, entry) };
        let (answer, _) = connect.await;
        answer.map_err(failed("connect", address))?;
        close_guard.disarm();
        Ok(self.connection(socket, address))
    }

    fn attach(&self, detached: DetachedConnection) -> Result<RingConnection, TransportError> {
        let (socket, peer) = detached.into_socket()?;
        socket.set_nonblocking(false).map_err(failed("attach", peer))?;
        Ok(self.connection(self.keep(socket), peer))
    }

    fn attach_listener(&self, shared: SharedListener) -> Result<RingListener, TransportError> {
        let socket = self.keep(shared.socket);
        let local = shared.local;
        Ok(RingListener { transport: self.clone(), socket, local, waiting: Mutex::default() })
    }
}

/// Accepts connections on a shard's ring.
#[derive(Debug)]
pub struct RingListener {
    transport: RingTransport,
    socket: Rc<Socket>,
    local: SocketAddr,
    /// The pending poll for a connection. If an `accept` future is dropped, the next `accept`
    /// reuses it.
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    operation: Option<Operation<Rc<Socket>>>,
}

impl std::fmt::Debug for Waiting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Waiting").field("begun", &self.operation.is_some()).finish()
    }
}

impl Listener for RingListener {
    type Connection = RingConnection;

    fn local_address(&self) -> SocketAddr {
        self.local
    }

    async fn accept(&self) -> Result<RingConnection, TransportError> {
        let mut waiting = self.waiting.lock().await;
        loop {
            // The ring's accept operation is not used, because dropping its future would leak the
            // new descriptor.
            match self.socket.accept() {
                Ok((socket, peer)) => {
                    drop(waiting);
                    return self.accepted(socket, &peer).map_err(failed("accept", self.local));
                }
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(failed("accept", self.local)(error)),
            }
            let operation = waiting.operation.get_or_insert_with(|| self.readable());
            let (answer, _) = operation.await;
            waiting.operation = None;
            answer.map_err(failed("accept", self.local))?;
        }
    }

    fn share(&self) -> Result<SharedListener, TransportError> {
        sockets::share(&*self.socket, self.local)
    }
}

impl RingListener {
    fn readable(&self) -> Operation<Rc<Socket>> {
        let entry = opcode::PollAdd::new(types::Fd(self.socket.as_raw_fd()), POLLIN).build();
        // SAFETY: the entry has no address; its descriptor is that of `socket`, which the operation
        // owns.
        unsafe { submit(&self.transport.shared.in_flight, Rc::clone(&self.socket), entry) }
    }

    fn accepted(&self, socket: Socket, peer: &SockAddr) -> std::io::Result<RingConnection> {
        socket.set_tcp_nodelay(true)?;
        let peer = peer.as_socket().ok_or(std::io::ErrorKind::AddrNotAvailable)?;
        Ok(self.transport.connection(self.transport.keep(socket), peer))
    }
}

impl Drop for RingListener {
    fn drop(&mut self) {
        sockets::shut_down(&*self.socket);
    }
}

/// A connection on a shard's ring.
#[derive(Clone, Debug)]
pub struct RingConnection {
    shared: Rc<ConnectionState>,
}

#[derive(Debug)]
struct ConnectionState {
    socket: Rc<Socket>,
    peer: SocketAddr,
    in_flight: InFlight,
    receiver: Mutex<Receiver>,
    sender: Mutex<()>,
    /// Whether the connection has waited for the ring since it last sent without it. A task that
    /// only sends thus still lets the shard's other tasks run.
    may_send_at_once: Cell<bool>,
    /// Whether another thread uses the socket now, so that it must not be shut down.
    is_detached: Cell<bool>,
}

#[derive(Default)]
struct Receiver {
    frames: FrameBuffer,
    /// The receive in flight. It outlives a dropped future, so that no byte is lost.
    operation: Option<Operation<(BytesMut, Rc<Socket>)>>,
}

impl std::fmt::Debug for Receiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Receiver").field("begun", &self.operation.is_some()).finish_non_exhaustive()
    }
}

impl Connection for RingConnection {
    fn peer(&self) -> SocketAddr {
        self.shared.peer
    }

    async fn send(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        let frame = OutgoingFrame::new(parts).map_err(|over| self.shared.too_large(over))?;
        self.shared.send(frame).await
    }

    async fn send_bytes(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        let mut frame = OutgoingFrame::unframed(parts);
        self.shared.send_at_once(&mut frame)?;
        self.shared.send(frame).await
    }

    async fn receive_up_to(&self, bytes_max: usize) -> Result<Option<Bytes>, TransportError> {
        self.shared.receive(|frames| frames.next_frame(bytes_max)).await
    }

    async fn receive_bytes(&self) -> Result<Option<Bytes>, TransportError> {
        self.shared.receive(|frames| Ok(frames.next_bytes())).await
    }

    async fn receive_into<B: AsMut<[u8]> + 'static>(
        &self,
        buffer: B,
        mut range: Range<usize>,
    ) -> Result<(B, Bytes), TransportError> {
        if !self.shared.is_drained() {
            return copy_into(self, buffer, range).await;
        }
        // Boxed, so that the buffer stays in place when the operation moves.
        let mut buffers = (Box::new(buffer), Rc::clone(&self.shared.socket));
        while !range.is_empty() {
            let room = &mut (*buffers.0).as_mut()[range.clone()];
            let length = u32::try_from(room.len()).unwrap_or(u32::MAX);
            let fd = types::Fd(self.shared.socket.as_raw_fd());
            let entry = opcode::Recv::new(fd, room.as_mut_ptr(), length).build();
            // SAFETY: the entry writes into `room`, which is borrowed exclusively from the buffer.
            // The operation owns that buffer and the socket, and nothing touches the buffer before
            // the completion.
            let receive = unsafe { submit(&self.shared.in_flight, buffers, entry) };
            let answer;
            (answer, buffers) = receive.await;
            match answer.map_err(failed("receive", self.shared.peer))? {
                0 => return Err(ended_early(self)),
                received => range.start += received,
            }
        }
        Ok((*buffers.0, Bytes::new()))
    }

    fn detach(&self) -> Option<DetachedConnection> {
        let socket = self.shared.is_drained().then(|| self.shared.socket.try_clone())?.ok()?;
        self.shared.is_detached.set(true);
        Some(DetachedConnection { socket, peer: self.shared.peer, layer: None })
    }

    fn close(&self) {
        self.shared.close();
    }
}

impl ConnectionState {
    /// Sends as much of a small frame as the socket takes without waiting. The ring would send it
    /// only after this turn, and then need another turn for the completion.
    fn send_at_once(&self, frame: &mut OutgoingFrame) -> Result<(), TransportError> {
        let (Some(part), None) = (frame.parts().next(), frame.parts().nth(1)) else {
            return Ok(());
        };
        if part.len() > AT_ONCE_BYTES_MAX
            || self.sender.try_lock().is_err()
            || !self.may_send_at_once.replace(false)
        {
            return Ok(());
        }
        match rustix::net::send(&*self.socket, part, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
            Ok(written) => frame.advance(written),
            Err(Errno::AGAIN | Errno::INTR) => {}
            Err(error) => {
                self.close();
                return Err(failed("send", self.peer)(error.into()));
            }
        }
        Ok(())
    }

    async fn send(&self, frame: OutgoingFrame) -> Result<(), TransportError> {
        if frame.is_empty() {
            return Ok(());
        }
        let _turn = self.sender.lock().await;
        // Close the connection if this future is dropped mid-frame. Otherwise the next frame's
        // bytes would follow a partial frame.
        let close_guard = CloseOnDrop { socket: Some(Rc::clone(&self.socket)) };
        let mut outgoing = Outgoing::new(frame);
        while !outgoing.is_empty() {
            let entry = outgoing.write_entry(types::Fd(self.socket.as_raw_fd()));
            let buffers = (outgoing, Rc::clone(&self.socket));
            // SAFETY: the entry's addresses point to memory that `outgoing` owns and nothing
            // writes, and its descriptor is that of `socket`. The operation owns both.
            let write = unsafe { submit(&self.in_flight, buffers, entry) };
            let (answer, (returned, _)) = write.await;
            outgoing = returned;
            self.may_send_at_once.set(true);
            let written = answer.map_err(failed("send", self.peer))?;
            outgoing.advance(written);
        }
        close_guard.disarm();
        Ok(())
    }

    /// Receives until `take` finds something in the buffer.
    async fn receive(
        &self,
        take: impl Fn(&mut FrameBuffer) -> Result<Option<Bytes>, TooLarge>,
    ) -> Result<Option<Bytes>, TransportError> {
        let mut receiver = self.receiver.lock().await;
        let Receiver { frames, operation } = &mut *receiver;
        loop {
            if operation.is_none() {
                let next = take(frames).map_err(|over| {
                    self.close();
                    self.too_large(over)
                })?;
                if next.is_some() {
                    return Ok(next);
                }
            }
            let begun = operation.get_or_insert_with(|| self.begin_receive(frames));
            let (answer, (mut bytes, _)) = begun.await;
            *operation = None;
            self.may_send_at_once.set(true);
            let received = answer.map_err(failed("receive", self.peer))?;
            // SAFETY: the kernel wrote `received` bytes after the initialised ones, into the spare
            // capacity that `begin_receive` passed to it.
            unsafe { bytes.set_len(bytes.len() + received) };
            frames.put_back(bytes);
            if received == 0 {
                return self.ended(frames);
            }
        }
    }

    /// Returns whether the next bytes of the stream are still in the socket.
    fn is_drained(&self) -> bool {
        let receiver = self.receiver.try_lock();
        receiver.is_ok_and(|it| it.operation.is_none() && it.frames.is_between_frames())
    }

    fn close(&self) {
        if !self.is_detached.get() {
            sockets::shut_down(&*self.socket);
        }
    }

    fn begin_receive(&self, frames: &mut FrameBuffer) -> Operation<(BytesMut, Rc<Socket>)> {
        let mut bytes = frames.take_with_capacity();
        let room = bytes.spare_capacity_mut();
        let length = u32::try_from(room.len()).unwrap_or(u32::MAX);
        let fd = types::Fd(self.socket.as_raw_fd());
        let entry = opcode::Recv::new(fd, room.as_mut_ptr().cast(), length).build();
        // SAFETY: the entry writes into the spare capacity of `bytes`, which stays in place when
        // `bytes` moves and which the operation owns exclusively. Its descriptor is that of
        // `socket`, which the operation also owns.
        unsafe { submit(&self.in_flight, (bytes, Rc::clone(&self.socket)), entry) }
    }

    fn ended(&self, frames: &FrameBuffer) -> Result<Option<Bytes>, TransportError> {
        if frames.is_between_frames() {
            return Ok(None);
        }
        Err(failed("receive", self.peer)(std::io::ErrorKind::UnexpectedEof.into()))
    }

    fn too_large(&self, over: TooLarge) -> TransportError {
        TransportError::FrameTooLarge {
            address: self.peer,
            bytes: over.bytes,
            bytes_max: over.bytes_max,
        }
    }
}

impl Drop for ConnectionState {
    fn drop(&mut self) {
        // A receive in flight keeps the socket open until the peer sends. The shutdown completes
        // it.
        self.close();
    }
}

/// A guard that shuts a socket down on drop, unless it was [disarmed](CloseOnDrop::disarm).
struct CloseOnDrop {
    socket: Option<Rc<Socket>>,
}

impl CloseOnDrop {
    fn disarm(mut self) {
        self.socket = None;
    }
}

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        if let Some(socket) = &self.socket {
            sockets::shut_down(&**socket);
        }
    }
}
