//! Framing on a byte stream: a little-endian `u32` length, followed by that many bytes.
//!
//! A length from the peer is validated before memory is allocated for it.

use bytes::{Buf, Bytes, BytesMut};

use super::transport::FRAME_BYTES_MAX;

/// The size of the length prefix.
const PREFIX_BYTES: usize = size_of::<u32>();
/// The minimum size of a new receive buffer, so that small frames share a buffer and a system call.
const RECEIVE_BYTES: usize = 64 << 10;
/// The buffer for a large frame grows in steps as the frame arrives, so a length prefix alone
/// allocates at most this much.
const STEP_BYTES: usize = 1 << 20;
/// A buffer with less spare capacity than this is grown before the next receive.
const SPARE_BYTES_MIN: usize = 4 << 10;

/// A frame length that exceeds the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooLarge {
    pub(crate) bytes: u64,
    pub(crate) bytes_max: u64,
}

/// A frame that is being sent. Moving this value does not move the frame's bytes.
#[derive(Debug)]
pub(crate) struct OutgoingFrame {
    /// The unsent prefix and parts, in reverse order. None is empty.
    rest: Vec<Bytes>,
}

impl OutgoingFrame {
    /// Builds a frame from the concatenation of `parts`.
    pub(crate) fn new(parts: Vec<Bytes>) -> Result<OutgoingFrame, TooLarge> {
        let bytes: usize = parts.iter().map(Bytes::len).sum();
        let length = match u32::try_from(bytes) {
            Ok(length) if bytes <= FRAME_BYTES_MAX => length,
            _ => {
                let bytes_max = FRAME_BYTES_MAX as u64;
                return Err(TooLarge { bytes: bytes as u64, bytes_max });
            }
        };
        let mut frame = OutgoingFrame::unframed(parts);
        frame.rest.push(Bytes::copy_from_slice(&length.to_le_bytes()));
        Ok(frame)
    }

    /// Sends `parts` as they are, without a length prefix.
    pub(crate) fn unframed(mut parts: Vec<Bytes>) -> OutgoingFrame {
        parts.retain(|part| !part.is_empty());
        parts.reverse();
        OutgoingFrame { rest: parts }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the unsent parts in order.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &Bytes> {
        self.rest.iter().rev()
    }

    /// Discards the first `written` bytes, which have been sent.
    pub(crate) fn advance(&mut self, mut written: usize) {
        while let Some(part) = self.rest.last_mut() {
            if written < part.len() {
                part.advance(written);
                return;
            }
            written -= part.len();
            self.rest.pop();
        }
        assert!(written == 0, "more bytes were sent than the frame has");
    }
}

/// Buffers received bytes until they form whole frames. Frames are zero-copy slices of the buffer.
#[derive(Debug, Default)]
pub(crate) struct FrameBuffer {
    bytes: BytesMut,
}

impl FrameBuffer {
    /// Splits off the next frame, or returns `None` if it is incomplete. A frame over `bytes_max`
    /// is rejected as soon as its prefix has arrived.
    pub(crate) fn next_frame(&mut self, bytes_max: usize) -> Result<Option<Bytes>, TooLarge> {
        let Some(length) = self.announced() else { return Ok(None) };
        if length > bytes_max {
            return Err(TooLarge { bytes: length as u64, bytes_max: bytes_max as u64 });
        }
        if self.bytes.len() < PREFIX_BYTES + length {
            return Ok(None);
        }
        self.bytes.advance(PREFIX_BYTES);
        Ok(Some(self.bytes.split_to(length).freeze()))
    }

    /// Splits off all buffered bytes, if there are any.
    pub(crate) fn next_bytes(&mut self) -> Option<Bytes> {
        (!self.bytes.is_empty()).then(|| self.bytes.split().freeze())
    }

    /// Takes the buffer out for a receive that appends to it. The buffer has spare capacity for the
    /// rest of the current frame, or for one growth step of it.
    pub(crate) fn take_with_capacity(&mut self) -> BytesMut {
        let held = self.bytes.len();
        let missing = (PREFIX_BYTES + self.announced().unwrap_or(0)).saturating_sub(held);
        let spare = self.bytes.capacity() - held;
        if spare < missing.clamp(SPARE_BYTES_MIN, STEP_BYTES) {
            let step = missing.min(STEP_BYTES.max(held));
            self.bytes.reserve(step.max(RECEIVE_BYTES));
        }
        std::mem::take(&mut self.bytes)
    }

    /// Puts the buffer back.
    pub(crate) fn put_back(&mut self, bytes: BytesMut) {
        assert!(self.bytes.is_empty(), "the buffer was taken out");
        self.bytes = bytes;
    }

    /// Returns whether no partial frame is buffered, so that the peer may close cleanly.
    pub(crate) fn is_between_frames(&self) -> bool {
        self.bytes.is_empty()
    }

    fn announced(&self) -> Option<usize> {
        let prefix = self.bytes.first_chunk::<PREFIX_BYTES>()?;
        Some(u32::from_le_bytes(*prefix) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receive(buffer: &mut FrameBuffer, bytes: &[u8]) {
        let mut taken = buffer.take_with_capacity();
        taken.extend_from_slice(bytes);
        buffer.put_back(taken);
    }

    #[test]
    fn frames_come_out_whole_however_the_bytes_arrive() {
        let frames = [vec![1; 3], vec![], vec![2; 70_000], vec![3; 1]];
        let mut stream = Vec::new();
        for frame in &frames {
            let outgoing = OutgoingFrame::new(vec![Bytes::from(frame.clone())]).unwrap();
            stream.extend(outgoing.parts().flatten());
        }

        for step in [1, 2, 3, 4096, 100_000] {
            let mut buffer = FrameBuffer::default();
            let mut received = Vec::new();
            for bytes in stream.chunks(step) {
                receive(&mut buffer, bytes);
                while let Some(frame) = buffer.next_frame(FRAME_BYTES_MAX).unwrap() {
                    received.push(frame.to_vec());
                }
            }
            assert_eq!(received, frames);
            assert!(buffer.is_between_frames());
        }
    }

    #[test]
    fn length_over_the_limit_is_refused_before_the_bytes_come() {
        let mut buffer = FrameBuffer::default();
        receive(&mut buffer, &101_u32.to_le_bytes());

        assert_eq!(buffer.next_frame(101), Ok(None));
        assert_eq!(buffer.next_frame(100), Err(TooLarge { bytes: 101, bytes_max: 100 }));
    }

    #[test]
    fn buffer_of_a_large_frame_grows_as_it_arrives() {
        let frame = vec![7; FRAME_BYTES_MAX];
        let mut buffer = FrameBuffer::default();
        receive(&mut buffer, &u32::try_from(frame.len()).unwrap().to_le_bytes());

        for bytes in frame.chunks(100_000) {
            assert_eq!(buffer.next_frame(FRAME_BYTES_MAX), Ok(None));
            let taken = buffer.take_with_capacity();
            assert!(taken.capacity() <= 2 * (taken.len() + STEP_BYTES));
            buffer.put_back(taken);
            receive(&mut buffer, bytes);
        }

        assert!(buffer.next_frame(FRAME_BYTES_MAX).unwrap().unwrap() == frame);
    }

    #[test]
    fn partial_frame_gets_capacity_for_its_rest() {
        let mut buffer = FrameBuffer::default();
        receive(&mut buffer, &1_000_000_u32.to_le_bytes());

        let taken = buffer.take_with_capacity();

        assert!(taken.capacity() - taken.len() >= 1_000_000);
    }

    #[test]
    fn frame_over_the_limit_is_not_sent() {
        let part = Bytes::from(vec![0; FRAME_BYTES_MAX]);

        assert!(OutgoingFrame::new(vec![part.clone()]).is_ok());
        let over = OutgoingFrame::new(vec![part, Bytes::from_static(b"x")]).unwrap_err();
        let bytes_max = FRAME_BYTES_MAX as u64;
        assert_eq!(over, TooLarge { bytes: bytes_max + 1, bytes_max });
    }

    #[test]
    fn short_writes_leave_exactly_the_rest() {
        let parts = vec![Bytes::from_static(b"ab"), Bytes::new(), Bytes::from_static(b"cdefg")];
        let mut outgoing = OutgoingFrame::new(parts).unwrap();
        let mut sent = Vec::new();

        for step in [1, 4, 2, 3, 1] {
            let next: Vec<u8> = outgoing.parts().flatten().copied().take(step).collect();
            outgoing.advance(next.len());
            sent.extend(next);
        }

        assert_eq!(sent, b"\x07\0\0\0abcdefg");
        assert!(outgoing.is_empty());
    }
}
