//! A buffered byte stream over a [`Connection`], for protocols with their own framing.

use std::ops::Range;

use bytes::{Buf, Bytes, BytesMut};

use super::transport::{Connection, TransportError};

/// The most that a length from the peer allocates before its bytes have arrived.
const STEP_BYTES: usize = 1 << 20;

/// Reads and writes a connection without the transport's frames.
///
/// It works with io_uring, with blocking I/O and in a simulation. The bytes that it returns are
/// slices of the receive buffer, unless they arrived in several pieces. To write while another task
/// reads, call [`Connection::send_bytes`] on a clone of the [`connection`](Self::connection).
#[derive(Debug)]
pub struct ByteStream<C> {
    connection: C,
    buffered: Bytes,
    /// The start of the buffered bytes, while a read gathers several pieces.
    gathered: BytesMut,
}

impl<C: Connection> ByteStream<C> {
    /// Wraps a connection, from which nothing else may receive.
    pub fn new(connection: C) -> ByteStream<C> {
        ByteStream::resume(connection, Bytes::new())
    }

    /// Like [`new`](Self::new), but returns `unread` first. Use it for a connection that another
    /// thread has [detached](Connection::detach) after reading ahead.
    pub fn resume(connection: C, unread: Bytes) -> ByteStream<C> {
        ByteStream { connection, buffered: unread, gathered: BytesMut::new() }
    }

    /// Returns the connection.
    pub fn connection(&self) -> &C {
        &self.connection
    }

    /// Returns how many bytes can be read without waiting.
    pub fn buffered_bytes(&self) -> usize {
        self.gathered.len() + self.buffered.len()
    }

    /// Sends the concatenation of `parts`.
    ///
    /// # Errors
    ///
    /// As for [`Connection::send_bytes`].
    pub async fn write(&self, parts: Vec<Bytes>) -> Result<(), TransportError> {
        self.connection.send_bytes(parts).await
    }

    /// Reads exactly `bytes`. Returns `None` if the peer closed the connection before the first of
    /// them. Check a length from the peer before you pass it. This is cancel safe.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection failed, or ended within these bytes.
    pub async fn read_exact(&mut self, bytes: usize) -> Result<Option<Bytes>, TransportError> {
        while self.buffered_bytes() < bytes {
            if !self.buffered.is_empty() && self.gathered.capacity() < bytes.min(STEP_BYTES) {
                self.gathered.reserve(bytes.min(STEP_BYTES) - self.gathered.len());
            }
            if !self.receive().await? {
                return Ok(None);
            }
        }
        Ok(Some(self.take(bytes)))
    }

    /// Reads up to the next `delimiter`, which it drops. Returns `None` if the peer closed the
    /// connection before the first byte. This is cancel safe.
    ///
    /// # Errors
    ///
    /// [`TransportError::FrameTooLarge`]: more than `bytes_max` bytes precede the delimiter. Any
    /// other [`TransportError`]: the connection failed, or ended before the delimiter.
    pub async fn read_until(
        &mut self,
        delimiter: u8,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, TransportError> {
        let find = |bytes: &[u8]| bytes.iter().position(|byte| *byte == delimiter);
        let mut found = find(&self.gathered);
        loop {
            found = found.or_else(|| Some(self.gathered.len() + find(&self.buffered)?));
            let bytes = found.unwrap_or(self.buffered_bytes());
            if bytes > bytes_max {
                let bytes = bytes as u64;
                let bytes_max = bytes_max as u64;
                let address = self.connection.peer();
                return Err(TransportError::FrameTooLarge { address, bytes, bytes_max });
            }
            if found.is_some() {
                return Ok(Some(self.take(bytes + 1).split_to(bytes)));
            }
            if !self.receive().await? {
                return Ok(None);
            }
        }
    }

    /// Fills `buffer`, such as a `Reservation`. On TCP, the bytes that have
    /// not arrived yet go from the socket straight into it. Dropping the future loses bytes.
    ///
    /// # Errors
    ///
    /// [`TransportError`]: the connection failed, or ended before the buffer was full.
    pub async fn read_into<B>(&mut self, mut buffer: B) -> Result<B, TransportError>
    where
        B: AsMut<[u8]> + 'static,
    {
        let target = buffer.as_mut();
        let end = target.len();
        let start = target.len().min(self.buffered_bytes());
        (&mut self.gathered).chain(&mut self.buffered).copy_to_slice(&mut target[..start]);
        if start < end {
            (buffer, self.buffered) = self.connection.receive_into(buffer, start..end).await?;
        }
        Ok(buffer)
    }

    /// Receives the next piece. Returns `false` at a clean end of the stream.
    async fn receive(&mut self) -> Result<bool, TransportError> {
        // Release the transport's buffer first, so that it can be reused.
        self.gathered.extend_from_slice(&std::mem::take(&mut self.buffered));
        match self.connection.receive_bytes().await? {
            Some(received) => self.buffered = received,
            None if self.gathered.is_empty() => return Ok(false),
            None => return Err(ended_early(&self.connection)),
        }
        Ok(true)
    }

    fn take(&mut self, bytes: usize) -> Bytes {
        if self.gathered.is_empty() {
            return self.buffered.split_to(bytes);
        }
        let missing = bytes.saturating_sub(self.gathered.len());
        self.gathered.extend_from_slice(&self.buffered.split_to(missing));
        let mut taken = std::mem::take(&mut self.gathered);
        self.gathered.extend_from_slice(&taken[bytes..]);
        taken.truncate(bytes);
        taken.freeze()
    }
}

/// Fills `range` of `buffer` by copying received pieces, and returns the bytes that are left over.
pub(crate) async fn copy_into<C: Connection, B: AsMut<[u8]>>(
    connection: &C,
    mut buffer: B,
    mut range: Range<usize>,
) -> Result<(B, Bytes), TransportError> {
    let mut piece = Bytes::new();
    while !range.is_empty() {
        piece = connection.receive_bytes().await?.ok_or_else(|| ended_early(connection))?;
        let bytes = piece.len().min(range.len());
        piece.copy_to_slice(&mut buffer.as_mut()[range.start..][..bytes]);
        range.start += bytes;
    }
    Ok((buffer, piece))
}

pub(crate) fn ended_early(connection: &impl Connection) -> TransportError {
    let source = std::io::ErrorKind::UnexpectedEof.into();
    TransportError::Io { operation: "receive", address: connection.peer(), source }
}
