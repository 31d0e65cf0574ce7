//! Gathers the responses of one connection, so that one write sends them all. No I/O.

use bytes::Bytes;
use palisade_sidecar_metadata::wire::WIRE_VERSION;
use palisade_sidecar_metadata::wire::data::push_head;
use palisade_sidecar_metadata::wire::encoded::{BatchFormat, Reply, ResponseV11};
use palisade_sidecar_metadata::wire::reads::ResponseV14;
use palisade_sidecar_metadata::wire::version::{VERSION_11, VERSION_12, VERSION_14, VERSION_17};
use tokio::sync::OwnedSemaphorePermit;

/// A payload below this size is copied next to its head, which costs less than its own `iovec`.
const SHARED_BYTES_MIN: usize = 1 << 10;

const LENGTH_BYTES: usize = size_of::<u32>();

/// Identifies a request: its number, and the wire version in which to respond.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticket {
    pub(super) number: u64,
    pub(super) is_v11: bool,
}

/// The batches of a read response.
#[derive(Debug, Default)]
pub(super) struct Batches {
    pub(super) formats: Vec<BatchFormat>,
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
    pub(super) fn push(&mut self, ticket: Ticket, reply: impl Into<Reply>, batches: Batches) {
        let Batches { formats, payloads, permit } = batches;
        let start = self.begin_frame();
        match reply.into() {
            Reply::Consumer(response) => {
                push_head(&mut self.open, VERSION_12, ticket.number, &response)
            }
            Reply::Bounds(bounds) => {
                push_head(&mut self.open, VERSION_14, ticket.number, &ResponseV14::Bounds(bounds))
            }
            Reply::Exported(marks) => {
                push_head(&mut self.open, VERSION_14, ticket.number, &ResponseV14::Exported(marks))
            }
            Reply::Cut(answer) => {
                push_head(&mut self.open, VERSION_14, ticket.number, &ResponseV14::Cut(answer))
            }
            Reply::Shared(parts) => {
                push_head(&mut self.open, VERSION_14, ticket.number, &ResponseV14::Shared(parts))
            }
            Reply::Transaction(response) => {
                push_head(&mut self.open, VERSION_17, ticket.number, &response)
            }
            Reply::Data(response) if ticket.is_v11 => push_head(
                &mut self.open,
                VERSION_11,
                ticket.number,
                &ResponseV11::Data { response, formats },
            ),
            Reply::Data(response) => {
                push_head(&mut self.open, WIRE_VERSION, ticket.number, &response)
            }
        }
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

    /// Adds a frame that is already encoded.
    pub(super) fn push_frame(&mut self, frame: &[u8]) {
        let start = self.begin_frame();
        self.open.extend_from_slice(frame);
        self.end_frame(start, 0);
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
