//! The locks that an owner leaves to its successor in a planned handover. No I/O.
//!
//! A note is a list of locks, each with these little-endian fields:
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | the first offset of the run |
//! | 8 | 8 | the lock number |
//! | 16 | 8 | the time that the lock has left, in microseconds |

use std::time::Duration;

use bytes::Buf;

use super::settings::{LOCK_MAX, microseconds};
use crate::keyed::log::BODY_BYTES_FULL;

const LOCK_BYTES: usize = 24;

/// The lock on one run. Its time is paused between two owners, so it needs no shared clock, and
/// does not end while its consumer cannot extend it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeldLock {
    pub(super) start: u64,
    pub(super) lock: u64,
    pub(super) left: Duration,
}

pub(super) fn encode(locks: &[HeldLock]) -> impl Iterator<Item = Vec<u8>> {
    locks.chunks(BODY_BYTES_FULL / LOCK_BYTES).map(|locks| {
        let fields = locks.iter().flat_map(|it| [it.start, it.lock, microseconds(it.left)]);
        fields.flat_map(u64::to_le_bytes).collect()
    })
}

pub(super) fn decode(notes: &[Vec<u8>]) -> impl Iterator<Item = HeldLock> {
    notes.iter().flat_map(|note| note.as_chunks::<LOCK_BYTES>().0).map(|bytes| {
        let mut bytes = &bytes[..];
        let [start, lock, left] = [(); 3].map(|()| bytes.get_u64_le());
        HeldLock { start, lock, left: Duration::from_micros(left).min(LOCK_MAX) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_keep_their_bytes() {
        let locks = [HeldLock { start: 1, lock: 2, left: Duration::from_micros(3) }];

        let notes: Vec<_> = encode(&locks).collect();

        assert_eq!(notes, [[1, 2, 3].map(u64::to_le_bytes).concat()]);
        assert!(decode(&notes).eq(locks));
    }
}
