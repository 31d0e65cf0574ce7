//! Gathers the responses of one connection, so that one write sends them all. No I/O.

use bytes::Bytes;
use palisade_sidecar_metadata::wire::data::{Response, push_head};
use tokio::sync::OwnedSemaphorePermit;

/// A payload below this size is copied next to its head, which costs less than its own `iovec`.
const SHARED_BYTES_MIN: usize = 1 << 10;

const LENGTH_BYTES: usize = size_of::<u32>();

/// The batches of a read response.
#[derive(Debug, Default)]
pub(super) struct Batches {
    pub(super) payloads: Vec<Bytes>,
    /// The connection's budget for these batches, which is held until they are sent.
    pub(super) permit: Option<OwnedSemaphorePermit>,
}

/// Whole frames that wait to be sent.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    parts: Vec<Bytes>,
    /// The bytes after `parts`.
    open: Vec<u8>,
    frames: usize,
    payload_bytes: usize,
    permits: Vec<OwnedSemaphorePermit>,
}

impl Outbox {
    /// Adds the response to the request `number`.
    pub(super) fn push(&mut self, number: u64, response: &Response, batches: Batches) {
        let Batches { payloads, permit } = batches;
        let start = self.begin_frame();
        push_head(&mut self.open, number, response);
        let payload_bytes = payloads.iter().map(Bytes::len).sum();
        self.end_frame(start, payload_bytes);
        for payload in payloads {
            if payload.len() < SHARED_BYTES_MIN {
                self.open.extend_from_slice(&payload);
            } else {
                self.close_part();
                self.parts.push(payload);
            }
        }
        self.payload_bytes += payload_bytes;
        self.permits.extend(permit);
    }

    pub(super) fn frames(&self) -> usize {
        self.frames
    }

    /// The size of the batches in the frames.
    pub(super) fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    /// Takes the bytes to send. The permits stay until the outbox is dropped.
    pub(super) fn take_parts(&mut self) -> Vec<Bytes> {
        self.close_part();
        std::mem::take(&mut self.parts)
    }

    fn begin_frame(&mut self) -> usize {
        self.frames += 1;
        self.open.extend_from_slice(&[0; LENGTH_BYTES]);
        self.open.len()
    }

    fn end_frame(&mut self, start: usize, payload_bytes: usize) {
        let length =
            u32::try_from(self.open.len() - start + payload_bytes).expect("reads are bounded");
        self.open[start - LENGTH_BYTES..start].copy_from_slice(&length.to_le_bytes());
    }

    fn close_part(&mut self) {
        if !self.open.is_empty() {
            self.parts.push(std::mem::take(&mut self.open).into());
        }
    }
}
