//! Reads the frames of a node's responses. The kernel writes a large frame into its final buffer.

use bytes::{Buf, Bytes, BytesMut};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::DATA_FRAME_BYTES_MAX;
use tokio::io::{AsyncRead, AsyncReadExt};

const LENGTH_BYTES: usize = size_of::<u32>();
/// The size of a buffer for small frames.
const BUFFER_BYTES: usize = 64 << 10;
/// The least that one read asks for. After a large frame, at most this much is copied.
const SPARE_BYTES_MIN: usize = 4 << 10;

/// A reader of length-prefixed frames.
pub(crate) struct FrameReader<R> {
    reader: R,
    buffer: BytesMut,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(reader: R) -> FrameReader<R> {
        FrameReader { reader, buffer: BytesMut::new() }
    }

    /// Returns the next frame, or `None` if the node closed the connection between frames.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, WireError> {
        loop {
            let length =
                self.buffer.first_chunk().map(|length| u32::from_le_bytes(*length) as usize);
            if let Some(found) = length.filter(|length| *length > DATA_FRAME_BYTES_MAX) {
                let found = found as u64;
                let limit = DATA_FRAME_BYTES_MAX as u64;
                return Err(WireError::TooLarge { what: "a frame", found, limit });
            }
            let missing = (LENGTH_BYTES + length.unwrap_or(0)).saturating_sub(self.buffer.len());
            if let Some(length) = length.filter(|_| missing == 0) {
                self.buffer.advance(LENGTH_BYTES);
                return Ok(Some(self.buffer.split_to(length).freeze()));
            }
            let spare = self.buffer.capacity() - self.buffer.len();
            if spare < missing || self.buffer.is_empty() && spare < SPARE_BYTES_MIN {
                self.buffer.reserve((missing + SPARE_BYTES_MIN).max(BUFFER_BYTES));
            }
            if self.reader.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(WireError::Closed) };
            }
        }
    }
}
