//! [`SecureConnection`]: TLS on top of any [`Connection`].
//!
//! A shard drives rustls over its own sockets, because kernel TLS needs a
//! module that many machines lack. The session moves between shards with its socket. Encryption and
//! decryption each copy the payload. Other connections use tokio-rustls. Without the feature
//! `tls`, two stubs replace both, so no other code depends on the feature.

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use tokio::sync::Mutex;

use super::backend::Session;
use super::{PeerIdentity, Tls};
use crate::byte_stream::{copy_into, ended_early};
use crate::frame::{FrameBuffer, OutgoingFrame, TooLarge};
use crate::sockets::failed;
use crate::transport::{Connection, DetachedConnection, Transport, TransportError};

/// The most plaintext that is encrypted before it is sent. This bounds the copy that a send holds,
/// and the time for which it keeps its thread.
const ENCRYPTED_BYTES_MAX: usize = 256 << 10;

/// The most bytes that a peer may send during the handshake.
const HANDSHAKE_BYTES_MAX: usize = 128 << 10;

/// A connection with or without TLS. In a process without TLS, it passes every call through.
///
/// The handshakes have no timeout. Drop their future to end them.
#[derive(Clone, Debug)]
pub struct SecureConnection<C> {
    inner: C,
    layer: Option<Rc<Layer>>,
}

#[derive(Debug)]
struct Layer {
    /// It is emptied when the connection is detached.
    state: RefCell<LayerState>,
    is_encrypted: bool,
    /// Records must be sent in the order in which they were encrypted.
    sender: Mutex<()>,
}

/// What moves to another thread together with the socket.
#[derive(Debug, Default)]
pub(crate) struct LayerState {
    /// `None` if the peer has turned out to send plaintext.
    session: Option<Session>,
    received: FrameBuffer,
}

impl<C: Connection> SecureConnection<C> {
    /// Performs the client's handshake, unless `tls` is `None`.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection failed, or the server is not a member.
    pub async fn connect(inner: C, tls: Option<&Tls>) -> Result<Self, TransportError> {
        let Some(tls) = tls else { return Ok(SecureConnection { inner, layer: None }) };
        let session = tls.configs().connect().map_err(failed("connect", inner.peer()))?;
        Box::pin(Self::handshake(inner, session, Bytes::new())).await
    }

    /// Performs the server's handshake, if `tls` is set and the client starts one.
    ///
    /// A plaintext client is accepted in every [mode](super::TlsMode), so that it can be refused in
    /// its own protocol. **Check [`peer_identity`](Connection::peer_identity) before you serve
    /// it.**
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection failed, or the client's certificate is invalid.
    pub async fn accept(inner: C, tls: Option<&Tls>) -> Result<Self, TransportError> {
        let Some(tls) = tls else { return Ok(SecureConnection { inner, layer: None }) };
        let mut first = Vec::new();
        while first.len() < 3 {
            first.extend(inner.receive_bytes().await?.ok_or_else(|| ended_early(&inner))?);
        }
        // A handshake record of version 3.1 or later. As a frame's length, these bytes would exceed
        // the limit of a first frame. Source: RFC 8446, 5.1.
        if matches!(first[..], [22, 3, 1..=4, ..]) {
            let session = tls.configs().accept().map_err(failed("accept", inner.peer()))?;
            let accepted = Box::pin(Self::handshake(inner.clone(), session, first.into())).await;
            if let Err(TransportError::Io { source, .. }) = &accepted
                && Session::has_refused_certificate(source)
            {
                Box::pin(drain(&inner)).await;
            }
            return accepted;
        }
        let mut state = LayerState::default();
        state.take_in(&first).map_err(failed("accept", inner.peer()))?;
        Ok(Self::with_state(inner, state))
    }

    /// Takes over a connection that another thread has [detached](Connection::detach).
    ///
    /// # Errors
    ///
    /// As for [`Transport::attach`].
    pub fn attach(
        transport: &impl Transport<Connection = C>,
        mut detached: DetachedConnection,
    ) -> Result<Self, TransportError> {
        let state = detached.layer.take();
        let inner = transport.attach(detached)?;
        Ok(match state {
            Some(state) => Self::with_state(inner, *state),
            None => SecureConnection { inner, layer: None },
        })
    }

    fn with_state(inner: C, state: LayerState) -> Self {
        let is_encrypted = state.session.is_some();
        let layer = Layer { state: RefCell::new(state), is_encrypted, sender: Mutex::default() };
        SecureConnection { inner, layer: Some(Rc::new(layer)) }
    }

    async fn handshake(
        inner: C,
        session: Session,
        mut wire: Bytes,
    ) -> Result<Self, TransportError> {
        let failed = || failed("TLS handshake with", inner.peer());
        let mut state = LayerState { session: Some(session), received: FrameBuffer::default() };
        let mut received_bytes = 0;
        loop {
            let taken = state.take_in(&wire);
            let session = state.session.as_mut().expect("it was set above");
            // After an error, this is the alert that tells the peer the reason.
            let reply = session.encrypt(&[]).map_err(failed())?;
            let sent = inner.send_bytes(vec![reply.into()]).await;
            taken.map_err(failed()).and(sent)?;
            if !session.is_handshaking() {
                return Ok(Self::with_state(inner, state));
            }
            received_bytes += wire.len();
            if received_bytes > HANDSHAKE_BYTES_MAX {
                return Err(failed()(io::Error::other("the handshake is too long")));
            }
            wire = inner.receive_bytes().await?.ok_or_else(|| ended_early(&inner))?;
        }
    }

    fn encrypted(&self) -> Option<&Layer> {
        self.layer.as_deref().filter(|layer| layer.is_encrypted)
    }

    async fn send_encrypted(
        &self,
        layer: &Layer,
        mut frame: OutgoingFrame,
    ) -> Result<(), TransportError> {
        let _turn = layer.sender.lock().await;
        // After a part of a frame, or a record that was not sent, no later one would make sense.
        let mut unfinished = CloseOnDrop(Some(&self.inner));
        while !frame.is_empty() {
            let wire = layer.state.borrow_mut().encrypt_next(&mut frame);
            self.inner.send_bytes(vec![wire.map_err(failed("send", self.peer()))?]).await?;
        }
        unfinished.0 = None;
        Ok(())
    }

    /// Receives until `take` finds something in the plaintext.
    async fn receive_until(
        &self,
        layer: &Layer,
        take: impl Fn(&mut FrameBuffer) -> Result<Option<Bytes>, TooLarge>,
    ) -> Result<Option<Bytes>, TransportError> {
        loop {
            let next = take(&mut layer.state.borrow_mut().received);
            if let Some(next) =
                next.map_err(|over| self.too_large(over)).inspect_err(|_| self.close())?
            {
                return Ok(Some(next));
            }
            // Frames have a length, so a truncation is noticed without TLS's own closing message.
            let Some(wire) = self.inner.receive_bytes().await? else {
                let is_clean = layer.state.borrow().received.is_between_frames();
                return if is_clean { Ok(None) } else { Err(ended_early(self)) };
            };
            let taken = layer.state.borrow_mut().take_in(&wire);
            taken.map_err(failed("receive", self.peer())).inspect_err(|_| self.close())?;
        }
    }

    fn too_large(&self, TooLarge { bytes, bytes_max }: TooLarge) -> TransportError {
        TransportError::FrameTooLarge { address: self.peer(), bytes, bytes_max }
    }
}

// The layer's futures are boxed, so that they do not enlarge those of plaintext connections.
impl<C: Connection> Connection for SecureConnection<C> {
    fn peer(&self) -> SocketAddr {
        self.inner.peer()
    }

    fn peer_identity(&self) -> PeerIdentity {
        let peer = |layer: &Layer| layer.state.borrow().session.as_ref().map(Session::peer);
        self.layer.as_deref().and_then(peer).unwrap_or_default()
    }

    async fn send(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        let Some(layer) = self.encrypted() else { return self.inner.send(parts).await };
        let frame = OutgoingFrame::new(parts).map_err(|over| self.too_large(over))?;
        Box::pin(self.send_encrypted(layer, frame)).await
    }

    async fn send_bytes(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        let Some(layer) = self.encrypted() else { return self.inner.send_bytes(parts).await };
        Box::pin(self.send_encrypted(layer, OutgoingFrame::unframed(parts))).await
    }

    async fn receive_up_to(&self, bytes_max: usize) -> Result<Option<Bytes>, TransportError> {
        let Some(layer) = &self.layer else { return self.inner.receive_up_to(bytes_max).await };
        Box::pin(self.receive_until(layer, |plain| plain.next_frame(bytes_max))).await
    }

    async fn receive_bytes(&self) -> Result<Option<Bytes>, TransportError> {
        let Some(layer) = &self.layer else { return self.inner.receive_bytes().await };
        Box::pin(self.receive_until(layer, |plain| Ok(plain.next_bytes()))).await
    }

    async fn receive_into<B: AsMut<[u8]> + 'static>(
        &self,
        buffer: B,
        range: Range<usize>,
    ) -> Result<(B, Bytes), TransportError> {
        match self.layer {
            Some(_) => copy_into(self, buffer, range).await,
            None => self.inner.receive_into(buffer, range).await,
        }
    }

    fn detach(&self) -> Option<DetachedConnection> {
        let Some(layer) = &self.layer else { return self.inner.detach() };
        let _turn = layer.sender.try_lock().ok()?;
        let detached = self.inner.detach()?;
        Some(DetachedConnection { layer: Some(Box::new(layer.state.take())), ..detached })
    }

    fn close(&self) {
        self.inner.close();
    }
}

impl LayerState {
    fn take_in(&mut self, wire: &[u8]) -> io::Result<()> {
        let mut plain = self.received.take_with_capacity();
        let taken = match &mut self.session {
            Some(session) => session.decrypt(wire, &mut plain),
            None => {
                plain.extend_from_slice(wire);
                Ok(())
            }
        };
        self.received.put_back(plain);
        taken
    }

    /// Encrypts the next piece of `frame`, and removes that piece.
    fn encrypt_next(&mut self, frame: &mut OutgoingFrame) -> io::Result<Bytes> {
        let session = self.session.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let mut room = ENCRYPTED_BYTES_MAX;
        let slices = frame.parts().map_while(|part| {
            let bytes = part.len().min(room);
            room -= bytes;
            (bytes > 0).then(|| IoSlice::new(&part[..bytes]))
        });
        let wire = session.encrypt(&slices.collect::<Vec<_>>())?;
        frame.advance(ENCRYPTED_BYTES_MAX - room);
        Ok(wire.into())
    }
}

/// Discards input until the refused client closes. A TLS 1.3 client sends its request without
/// waiting for the verdict on its certificate. If that request reached a closed socket, the reset
/// would fail the client's next write before it reads the alert.
async fn drain(connection: &impl Connection) {
    let mut discarded_bytes = 0;
    while discarded_bytes < HANDSHAKE_BYTES_MAX
        && let Ok(Some(bytes)) = connection.receive_bytes().await
    {
        discarded_bytes += bytes.len();
    }
}

struct CloseOnDrop<'a, C: Connection>(Option<&'a C>);

impl<C: Connection> Drop for CloseOnDrop<'_, C> {
    fn drop(&mut self) {
        self.0.into_iter().for_each(Connection::close);
    }
}
