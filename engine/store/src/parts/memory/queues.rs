//! The order in which a shard's waiters get memory. Only the first in each queue tries to allocate,
//! and only after memory was freed, so the waiters behind it cost nothing.

use std::cell::Cell;

use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_io::arena::{Arena, EXTENT_BYTES_MAX, Extent};
use tokio::sync::Mutex;

/// The powers of two from one block to the largest extent.
const SIZE_CLASSES: usize = (EXTENT_BYTES_MAX / BLOCK_BYTES).ilog2() as usize + 1;

/// What a waiter needs memory for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// A buffer for appended records.
    Append,
    /// The buffer of an epoch's marker.
    Marker,
    /// Any other work, such as a write-back, a roll or a repair.
    Background,
}

/// The queues are tokio's locks, which serve their waiters in order.
#[derive(Debug, Default)]
pub(super) struct MemoryQueues {
    appends: Mutex<()>,
    markers: Mutex<()>,
    /// One for each size, because a small job may be the one that frees memory for a large one.
    background: [Mutex<()>; SIZE_CLASSES],
    first_append_bytes: Cell<usize>,
}

impl MemoryQueues {
    /// The bytes that the first waiting append needs, or 0 if none waits.
    #[inline]
    pub(super) fn first_append_bytes(&self) -> usize {
        self.first_append_bytes.get()
    }

    /// Waits for the earlier waiters, and then until `allocate` finds `bytes`.
    pub(super) async fn wait(
        &self,
        arena: &Arena,
        need: Need,
        bytes: usize,
        allocate: impl FnMut() -> Option<Extent>,
    ) -> Extent {
        let class = bytes.div_ceil(BLOCK_BYTES).next_power_of_two().ilog2() as usize;
        let queue = match need {
            Need::Append => &self.appends,
            Need::Marker => &self.markers,
            Need::Background => &self.background[class.min(SIZE_CLASSES - 1)],
        };
        let _first = queue.lock().await;
        let _claim = (need == Need::Append).then(|| Claim::new(&self.first_append_bytes, bytes));
        arena.wait_until(allocate).await
    }
}

/// Publishes the size of the first waiting append until it is dropped.
struct Claim<'a>(&'a Cell<usize>);

impl<'a> Claim<'a> {
    fn new(claimed: &'a Cell<usize>, bytes: usize) -> Claim<'a> {
        claimed.set(bytes);
        Claim(claimed)
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.0.set(0);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn appends_wait_in_order_but_small_background_work_passes_large_work() {
        for (need, is_small_served) in [(Need::Append, false), (Need::Background, true)] {
            let arena = Arena::new(4 * BLOCK_BYTES);
            let queues = MemoryQueues::default();
            let held = arena.allocate(BLOCK_BYTES);
            let arena = &arena;
            let wait = |bytes| queues.wait(arena, need, bytes, move || arena.allocate(bytes));
            let mut large = pin!(wait(4 * BLOCK_BYTES));

            assert!(large.as_mut().now_or_never().is_none());
            assert_eq!(wait(BLOCK_BYTES).now_or_never().is_some(), is_small_served);
            assert_eq!(queues.first_append_bytes() > 0, need == Need::Append);
            drop(held);
            assert!(large.now_or_never().is_some());
            assert_eq!(queues.first_append_bytes(), 0);
        }
    }
}
