//! Reuses the buffers of large requests. A new one must be zeroed, and is not in the CPU cache.

use std::cell::RefCell;
use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

/// The number of buffers that a shard keeps, and the size of the largest.
const KEPT_MAX: usize = 8;
const KEPT_BYTES_MAX: usize = 2 << 20;

/// The buffers of a shard's latest requests, newest first, each with its capacity.
#[derive(Default)]
pub(super) struct RequestBuffers(RefCell<VecDeque<(Bytes, usize)>>);

impl RequestBuffers {
    /// Returns `bytes` of memory. The caller must overwrite all of it, because it may hold another
    /// client's request.
    pub(super) fn take(&self, bytes: usize) -> BytesMut {
        let mut kept = self.0.borrow_mut();
        // The budgets count a request's length, so its buffer must not be much larger.
        let fits = |(buffer, capacity): &(Bytes, usize)| {
            (bytes..=2 * bytes).contains(capacity) && buffer.is_unique()
        };
        let found = kept.iter().position(fits).and_then(|at| kept.remove(at));
        let mut buffer = found.map_or_else(|| BytesMut::zeroed(bytes), |(buffer, _)| buffer.into());
        buffer.resize(bytes, 0);
        buffer
    }

    /// Freezes a request. Its buffer can be taken again once all slices of it are dropped.
    pub(super) fn share(&self, buffer: BytesMut) -> Bytes {
        let capacity = buffer.capacity();
        let request = buffer.freeze();
        if capacity <= KEPT_BYTES_MAX {
            let mut kept = self.0.borrow_mut();
            kept.truncate(KEPT_MAX - 1);
            kept.push_front((request.clone(), capacity));
        }
        request
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_is_reused_only_after_its_last_slice_and_for_a_similar_size() {
        let buffers = RequestBuffers::default();
        let slice = buffers.share(BytesMut::from(&[7; 100][..])).slice(10..20);

        assert_eq!(buffers.take(100), [0; 100][..]);
        drop(slice);

        assert_eq!(buffers.take(40), [0; 40][..]);
        assert_eq!(buffers.take(101), [0; 101][..]);
        assert_eq!(buffers.take(90), [7; 90][..]);
    }
}
