//! The offsets and counters of a queue, and their stored form.

use bytes::Buf;
use palisade_engine_format::id::StreamId;

/// Stored as little-endian integers, in this order. Release 0.2 ignores and drops the last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) cursor: u64,
    pub(super) scanned: u64,
    /// The records of the backlog that have no run. After damage, this is only an upper bound.
    pub(super) waiting: u64,
    pub(super) lock_last: u64,
    /// The dead letters that were forwarded and not redriven.
    pub(super) forwarded: u64,
    pub(super) redriven_end: u64,
    /// The dead-letter stream that `forwarded` and `redriven_end` refer to, if it is known.
    pub(super) letter_stream: Option<StreamId>,
}

impl Progress {
    pub(super) fn encode(self) -> Vec<u8> {
        let Progress { cursor, scanned, waiting, lock_last, forwarded, redriven_end, .. } = self;
        let mut value = [cursor, scanned, waiting, lock_last, forwarded, redriven_end]
            .map(u64::to_le_bytes)
            .concat();
        value.extend(self.letter_stream.iter().flat_map(|id| id.0.to_le_bytes()));
        value
    }

    pub(super) fn decode(mut value: &[u8]) -> Option<Progress> {
        let mut next = || value.try_get_u64_le().ok();
        let cursor = next()?;
        let scanned = next()?;
        let waiting = next()?;
        let lock_last = next()?;
        let forwarded = next()?;
        let redriven_end = next()?;
        // Each offset counts at most once, and the next generation of locks must fit.
        let is_possible = cursor.max(waiting).max(forwarded) <= scanned && lock_last < 1 << 63;
        is_possible.then_some(Progress {
            cursor,
            scanned,
            waiting,
            lock_last,
            forwarded,
            redriven_end,
            letter_stream: value.try_get_u128_le().ok().map(StreamId),
        })
    }
}
