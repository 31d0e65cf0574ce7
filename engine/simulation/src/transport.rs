//! [`Transport`] on a [`SimulatedNetwork`], for one process on one host.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::task::Poll;

use bytes::{Bytes, BytesMut};

use crate::network::{EndState, Listening, Packet, Side, SimulatedNetwork};
use palisade_engine_io::transport::{
    Connection, FRAME_BYTES_MAX, Listener, PIECE_BYTES_MAX, Transport, TransportError,
};

/// The flow-control window. A send waits while it would put more than this many unreceived bytes on
/// the link.
const WINDOW_BYTES: usize = 1 << 20;

/// The transport of one simulated process. After the process is killed, its futures never resolve.
#[derive(Clone, Debug)]
pub struct SimulatedTransport {
    network: SimulatedNetwork,
    host: IpAddr,
    process: u64,
}

impl SimulatedTransport {
    pub(crate) fn new(network: SimulatedNetwork, host: IpAddr, process: u64) -> SimulatedTransport {
        SimulatedTransport { network, host, process }
    }

    async fn check_alive(&self) {
        if self.network.state().process_of(self.host) != self.process {
            std::future::pending::<()>().await;
        }
    }

    /// Waits for one packet's latency from one host to another, and then for as long as that
    /// direction is blocked.
    async fn travel(&self, from: IpAddr, to: IpAddr) {
        let delay = self.network.state().draw_delay(from, to);
        self.network.scheduler().clone().sleep(delay).await;
        poll_fn(|context| {
            let mut state = self.network.state();
            if state.passes(from, to) {
                return Poll::Ready(());
            }
            state.wait_for_change(context.waker());
            Poll::Pending
        })
        .await;
    }
}

fn failed(operation: &'static str, address: SocketAddr, kind: ErrorKind) -> TransportError {
    TransportError::Io { operation, address, source: kind.into() }
}

impl Transport for SimulatedTransport {
    type Listener = SimulatedListener;
    type Connection = SimulatedConnection;

    async fn listen(&self, address: SocketAddr) -> Result<SimulatedListener, TransportError> {
        self.check_alive().await;
        let mut state = self.network.state();
        let ip = if address.ip().is_unspecified() { self.host } else { address.ip() };
        if ip != self.host {
            return Err(failed("listen", address, ErrorKind::AddrNotAvailable));
        }
        let port = if address.port() == 0 { state.take_port() } else { address.port() };
        let local = SocketAddr::new(ip, port);
        if state.listeners.contains_key(&local) {
            return Err(failed("listen", address, ErrorKind::AddrInUse));
        }
        let id = state.next_id();
        state.listeners.insert(local, Listening { id, pending: Default::default(), waker: None });
        Ok(SimulatedListener { network: self.network.clone(), local, id })
    }

    async fn connect(&self, address: SocketAddr) -> Result<SimulatedConnection, TransportError> {
        self.check_alive().await;
        self.travel(self.host, address.ip()).await;
        let connection = {
            let mut state = self.network.state();
            let is_refused = address.ip() != self.host && state.refusing.contains(&address.ip());
            if state.listeners.contains_key(&address) && !is_refused {
                let client = SocketAddr::new(self.host, state.take_port());
                let link = state.add_link(client, address);
                let listening = state.listeners.get_mut(&address).expect("just found");
                listening.pending.push_back(link);
                if let Some(waker) = listening.waker.take() {
                    waker.wake();
                }
                Some(link)
            } else {
                None
            }
        };
        let connection = connection.map(|link| {
            SimulatedConnection::new(self.network.clone(), link, Side::Client, address)
        });
        self.travel(address.ip(), self.host).await;
        connection.ok_or_else(|| failed("connect", address, ErrorKind::ConnectionRefused))
    }
}

/// Accepts connections of one simulated process.
#[derive(Debug)]
pub struct SimulatedListener {
    network: SimulatedNetwork,
    local: SocketAddr,
    id: u64,
}

impl Listener for SimulatedListener {
    type Connection = SimulatedConnection;

    fn local_address(&self) -> SocketAddr {
        self.local
    }

    async fn accept(&self) -> Result<SimulatedConnection, TransportError> {
        poll_fn(|context| {
            let mut state = self.network.state();
            let Some(listening) = state.listeners.get_mut(&self.local) else {
                return Poll::Pending;
            };
            if listening.id != self.id {
                return Poll::Pending;
            }
            let Some(id) = listening.pending.pop_front() else {
                listening.waker = Some(context.waker().clone());
                return Poll::Pending;
            };
            let Some(link) = state.links.get_mut(&id) else {
                // The connection ended before it was accepted.
                context.waker().wake_by_ref();
                return Poll::Pending;
            };
            let peer = link.end(Side::Client).address;
            drop(state);
            let network = self.network.clone();
            Poll::Ready(Ok(SimulatedConnection::new(network, id, Side::Server, peer)))
        })
        .await
    }
}

impl Drop for SimulatedListener {
    fn drop(&mut self) {
        let pending = {
            let mut state = self.network.state();
            match state.listeners.get(&self.local) {
                Some(listening) if listening.id == self.id => state
                    .listeners
                    .remove(&self.local)
                    .map(|listening| listening.pending)
                    .unwrap_or_default(),
                _ => return,
            }
        };
        for link in pending {
            // This connection will never be accepted. Creating and dropping its server end closes
            // it.
            drop(SimulatedConnection::new(self.network.clone(), link, Side::Server, self.local));
        }
    }
}

/// A connection between two simulated processes.
#[derive(Clone, Debug)]
pub struct SimulatedConnection {
    end: Rc<ConnectionEnd>,
}

#[derive(Debug)]
struct ConnectionEnd {
    network: SimulatedNetwork,
    link: u64,
    side: Side,
    peer: SocketAddr,
    /// The received bytes of a byte stream that are not part of a returned frame.
    unparsed: RefCell<BytesMut>,
}

impl SimulatedConnection {
    fn new(
        network: SimulatedNetwork,
        link: u64,
        side: Side,
        peer: SocketAddr,
    ) -> SimulatedConnection {
        SimulatedConnection {
            end: Rc::new(ConnectionEnd { network, link, side, peer, unparsed: RefCell::default() }),
        }
    }
}

/// Tells the peer that nothing more will be sent, like `shutdown(SHUT_WR)`.
pub fn end_output(connection: &SimulatedConnection) {
    let ConnectionEnd { network, link, side, .. } = &*connection.end;
    let state = network.state().links.get_mut(link).map(|link| link.end(*side).state);
    if state == Some(EndState::Open) {
        network.send_packet(*link, *side, Packet::End);
    }
}

impl ConnectionEnd {
    async fn send_packet(&self, head: &[u8], parts: &[Bytes]) -> Result<(), TransportError> {
        let bytes = head.len() + parts.iter().map(Bytes::len).sum::<usize>();
        let slot = SendSlot::take(self);
        let sent = poll_fn(|context| self.poll_send(slot.number, bytes, context.waker())).await;
        sent.map_err(|kind| failed("send", self.peer, kind))?;
        let mut packet = BytesMut::with_capacity(bytes);
        packet.extend_from_slice(head);
        parts.iter().for_each(|part| packet.extend_from_slice(part));
        self.network.send_packet(self.link, self.side, Packet::Frame(packet.freeze()));
        Ok(())
    }

    async fn receive_packet(&self) -> Result<Option<Bytes>, TransportError> {
        poll_fn(|context| {
            let mut state = self.network.state();
            let Some(link) = state.links.get_mut(&self.link) else {
                return Poll::Ready(Ok(None));
            };
            let own = link.end(self.side);
            match own.state {
                EndState::Closed => return Poll::Ready(Ok(None)),
                EndState::Gone => return Poll::Pending,
                EndState::Open | EndState::Reset => {}
            }
            if let Some(frame) = own.inbox.pop_front() {
                own.unread_bytes -= frame.len();
                let senders = &mut link.end(self.side.other()).senders;
                senders.drain(..).for_each(std::task::Waker::wake);
                return Poll::Ready(Ok(Some(frame)));
            }
            if own.state == EndState::Reset {
                return Poll::Ready(Err(failed("receive", self.peer, ErrorKind::ConnectionReset)));
            }
            if own.is_ended {
                return Poll::Ready(Ok(None));
            }
            own.receiver = Some(context.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Takes the next frame of a byte stream, if it is complete.
    fn take_frame(&self, bytes_max: usize) -> Result<Option<Bytes>, TransportError> {
        let mut unparsed = self.unparsed.borrow_mut();
        let Some(&prefix) = unparsed.first_chunk() else { return Ok(None) };
        let bytes = u32::from_le_bytes(prefix) as usize;
        self.check_length(bytes, bytes_max)?;
        let end = prefix.len() + bytes;
        Ok((unparsed.len() >= end).then(|| unparsed.split_to(end).freeze().slice(prefix.len()..)))
    }

    /// Closes the connection if a received frame is too long.
    fn check_length(&self, bytes: usize, bytes_max: usize) -> Result<(), TransportError> {
        if bytes <= bytes_max {
            return Ok(());
        }
        self.close();
        let bytes = bytes as u64;
        let bytes_max = bytes_max as u64;
        Err(TransportError::FrameTooLarge { address: self.peer, bytes, bytes_max })
    }

    fn close(&self) {
        let was_open = {
            let mut state = self.network.state();
            let Some(link) = state.links.get_mut(&self.link) else { return };
            let end = link.end(self.side);
            let was_open = end.state == EndState::Open;
            if end.state != EndState::Gone {
                end.state = EndState::Closed;
            }
            end.wake_all();
            was_open
        };
        if was_open {
            self.network.send_packet(self.link, self.side, Packet::End);
        }
        self.network.forget_if_over(self.link);
    }

    /// Polls whether the send with this number may proceed. Returns an error if it never can.
    fn poll_send(
        &self,
        number: u64,
        frame_bytes: usize,
        waker: &std::task::Waker,
    ) -> Poll<Result<(), ErrorKind>> {
        let mut state = self.network.state();
        let Some(link) = state.links.get_mut(&self.link) else {
            return Poll::Ready(Err(ErrorKind::NotConnected));
        };
        match link.end(self.side).state {
            EndState::Open => {}
            EndState::Closed => return Poll::Ready(Err(ErrorKind::NotConnected)),
            EndState::Reset => return Poll::Ready(Err(ErrorKind::ConnectionReset)),
            EndState::Gone => return Poll::Pending,
        }
        let unread = link.end(self.side.other()).unread_bytes;
        let has_window = unread == 0 || unread + frame_bytes <= WINDOW_BYTES;
        let end = link.end(self.side);
        if end.sends.front() == Some(&number) && has_window {
            link.end(self.side.other()).unread_bytes += frame_bytes;
            return Poll::Ready(Ok(()));
        }
        end.senders.push(waker.clone());
        Poll::Pending
    }
}

impl Drop for ConnectionEnd {
    fn drop(&mut self) {
        self.close();
    }
}

/// A send's slot in the queue, which is released when the send finishes or is dropped.
struct SendSlot<'a> {
    end: &'a ConnectionEnd,
    number: u64,
}

impl<'a> SendSlot<'a> {
    fn take(end: &'a ConnectionEnd) -> SendSlot<'a> {
        let mut state = end.network.state();
        let number = state.next_id();
        if let Some(link) = state.links.get_mut(&end.link) {
            link.end(end.side).sends.push_back(number);
        }
        SendSlot { end, number }
    }
}

impl Drop for SendSlot<'_> {
    fn drop(&mut self) {
        let mut state = self.end.network.state();
        if let Some(link) = state.links.get_mut(&self.end.link) {
            let end = link.end(self.end.side);
            end.sends.retain(|number| *number != self.number);
            end.senders.drain(..).for_each(std::task::Waker::wake);
        }
    }
}

impl Connection for SimulatedConnection {
    fn peer(&self) -> SocketAddr {
        self.end.peer
    }

    async fn send(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        let end = &*self.end;
        let frame_bytes: usize = parts.iter().map(Bytes::len).sum();
        if frame_bytes > FRAME_BYTES_MAX {
            return Err(TransportError::FrameTooLarge {
                address: end.peer,
                bytes: frame_bytes as u64,
                bytes_max: FRAME_BYTES_MAX as u64,
            });
        }
        let length = u32::try_from(frame_bytes).expect("it is within the limit").to_le_bytes();
        end.send_packet(if end.network.has_byte_streams { &length } else { &[] }, &parts).await
    }

    async fn receive_up_to(&self, bytes_max: usize) -> Result<Option<Bytes>, TransportError> {
        let end = &*self.end;
        if !end.network.has_byte_streams {
            let frame = end.receive_packet().await?;
            end.check_length(frame.as_ref().map_or(0, Bytes::len), bytes_max)?;
            return Ok(frame);
        }
        loop {
            if let Some(frame) = end.take_frame(bytes_max)? {
                return Ok(Some(frame));
            }
            match end.receive_packet().await? {
                Some(packet) => end.unparsed.borrow_mut().extend_from_slice(&packet),
                None if end.unparsed.borrow().is_empty() => return Ok(None),
                None => return Err(failed("receive", end.peer, ErrorKind::UnexpectedEof)),
            }
        }
    }

    async fn send_bytes(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        for piece in parts.iter().flat_map(|part| part.chunks(PIECE_BYTES_MAX)) {
            self.end.send_packet(piece, &[]).await?;
        }
        Ok(())
    }

    async fn receive_bytes(&self) -> Result<Option<Bytes>, TransportError> {
        match self.end.unparsed.take() {
            unparsed if unparsed.is_empty() => self.end.receive_packet().await,
            unparsed => Ok(Some(unparsed.freeze())),
        }
    }

    fn close(&self) {
        self.end.close();
    }
}

#[cfg(test)]
#[path = "transport_tests.rs"]
mod tests;
