//! The send queue of one connection. Any thread may add to it, and messages that are queued
//! together are sent in one frame.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Poll;

use atomic_waker::AtomicWaker;
use crossbeam::queue::SegQueue;
use palisade_engine_protocol::Message;

/// A frame is full once it holds this many bytes of entries. The receiver processes only complete
/// frames, and would have to reallocate its buffer while a larger one arrives.
const FRAME_ENTRIES_MAX: usize = 512 << 10;

/// The maximum number of messages per frame, which keeps their heads far below the frame size
/// limit.
const FRAME_MESSAGES_MAX: usize = 8_192;

/// The send queue of one connection.
///
/// It needs no limit of its own. Owners apply backpressure based on [`bytes`](Self::bytes), and
/// followers send at most one reply per request.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    messages: SegQueue<Message>,
    bytes: AtomicUsize,
    sender: AtomicWaker,
    is_closed: AtomicBool,
}

impl Outbox {
    /// Queues a message, or drops it if the connection has ended.
    pub(crate) fn send(&self, message: Message) {
        if self.is_closed() {
            return;
        }
        self.bytes.fetch_add(message.entries_bytes(), Ordering::Relaxed);
        self.messages.push(message);
        self.sender.wake();
    }

    /// Returns the size of the entries that have not been sent yet.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Ends the connection.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.sender.wake();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// Waits for messages and takes as many as fit into one frame. Returns `None` once the outbox
    /// is closed.
    pub(crate) async fn next(&self) -> Option<Vec<Message>> {
        poll_fn(|task| {
            self.sender.register(task.waker());
            if self.is_closed() {
                return Poll::Ready(None);
            }
            match self.take() {
                messages if messages.is_empty() => Poll::Pending,
                messages => Poll::Ready(Some(messages)),
            }
        })
        .await
    }

    /// Records that a frame with `entries_bytes` of entries has been sent.
    pub(crate) fn note_sent(&self, entries_bytes: usize) {
        self.bytes.fetch_sub(entries_bytes, Ordering::Relaxed);
    }

    fn take(&self) -> Vec<Message> {
        let mut messages = Vec::new();
        let mut bytes = 0;
        while bytes < FRAME_ENTRIES_MAX && messages.len() < FRAME_MESSAGES_MAX {
            let Some(message) = self.messages.pop() else { break };
            bytes += message.frame_bytes();
            messages.push(message);
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use palisade_engine_format::entries::Reset;
    use palisade_engine_format::id::{Epoch, Offset, PartitionId, PartitionIndex, StreamId};
    use palisade_engine_format::{Producer, ProducerEntry, WallTime};
    use palisade_engine_io::transport::FRAME_BYTES_MAX;
    use palisade_engine_protocol::{Body, encode_frame};

    use super::*;

    /// A node with many replicas was down for longer than their retention, and each partition has
    /// many producers.
    #[test]
    fn resets_of_many_partitions_stay_below_the_frame_limit() {
        let outbox = Outbox::default();
        let batch = ProducerEntry {
            producer: Producer::default(),
            base_offset: Offset::ZERO,
            records: 1,
            append_time: WallTime::UNKNOWN,
            epoch: Epoch::promise_of(1),
        };
        let producers = vec![batch; 1_280];
        let reset = Reset { producers, ..Reset::default() };
        for index in 0..1_000 {
            let partition = PartitionId { stream: StreamId(1), index: PartitionIndex(index) };
            let body = Body::Reset { number: 1, reset: reset.clone() };
            outbox.send(Message { partition, epoch: Epoch::promise_of(1), body });
        }

        let mut sent = 0;
        while sent < 1_000 {
            let messages = outbox.take();
            sent += messages.len();
            let frame_bytes: usize = encode_frame(messages).iter().map(Bytes::len).sum();
            assert!(frame_bytes <= FRAME_BYTES_MAX, "{frame_bytes}");
        }
    }
}
