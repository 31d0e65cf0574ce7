//! A buddy allocator for the arena's blocks. Chunks of 2^order blocks are split on allocation and
//! merged when freed.
//!
//! It works on block numbers only: it never touches the arena's memory and does not allocate after
//! `new`.
//!
//! One chunk is the *reserve*. It is used only when no other chunk is large enough, and readers may
//! not pin it. However they fragment the other blocks, it can be emptied for a large batch.

use std::ops::Range;

use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_format::{BATCH_BYTES_MAX, GROUP_HEADER_BYTES};

/// A chunk has at most `2^ORDER_MAX` blocks, which is also the largest allocation.
pub(super) const ORDER_MAX: u32 = 12;

const NO_BLOCK: u32 = u32::MAX;
const NOT_FREE: u8 = u8::MAX;

/// Returns the reserve of an arena of `blocks` blocks: the last chunk that holds the largest batch,
/// which takes at most a quarter of the arena.
pub(super) fn reserve_of(blocks: u32) -> Range<u32> {
    let group_blocks = (GROUP_HEADER_BYTES + BATCH_BYTES_MAX).div_ceil(BLOCK_BYTES);
    let group_blocks = u32::try_from(group_blocks).expect("a batch has a few megabytes");
    let length = group_blocks.min(blocks.div_ceil(4)).next_power_of_two();
    let end = blocks / length * length;
    end - length..end
}

/// The free blocks, as lists of chunks by order. A chunk is identified by its first block.
#[derive(Debug)]
pub(super) struct FreeBlocks {
    /// The first chunk of each list: for the chunks that begin outside the reserve, and inside.
    heads: [[u32; ORDER_MAX as usize + 1]; 2],
    reserve: Range<u32>,
    /// The list links, indexed by the first block of a free chunk.
    next: Vec<u32>,
    previous: Vec<u32>,
    /// For each block, the order of the free chunk that starts there, or `NOT_FREE`.
    order_at: Vec<u8>,
    count: u32,
}

impl FreeBlocks {
    /// Creates a free list that holds all of `blocks` blocks.
    pub(super) fn new(blocks: u32) -> FreeBlocks {
        let length = blocks as usize;
        let mut free = FreeBlocks {
            heads: [[NO_BLOCK; ORDER_MAX as usize + 1]; 2],
            reserve: reserve_of(blocks),
            next: vec![NO_BLOCK; length],
            previous: vec![NO_BLOCK; length],
            order_at: vec![NOT_FREE; length],
            count: 0,
        };
        free.free_run(0, blocks);
        free
    }

    /// Returns the number of free blocks, contiguous or not.
    pub(super) fn count(&self) -> u32 {
        self.count
    }

    /// Allocates a run of `blocks` blocks and returns its first block. The rest of the chunk stays
    /// free.
    pub(super) fn take(&mut self, blocks: u32) -> Option<u32> {
        self.take_outside_reserve(blocks).or_else(|| self.take_from(true, blocks))
    }

    /// Like [`take`](FreeBlocks::take), but the run does not begin in the reserve. A larger chunk
    /// has the reserve at its end, and a run is taken from the start.
    pub(super) fn take_outside_reserve(&mut self, blocks: u32) -> Option<u32> {
        self.take_from(false, blocks)
    }

    fn take_from(&mut self, is_reserve: bool, blocks: u32) -> Option<u32> {
        assert!(blocks > 0, "a run must not be empty");
        let heads = &self.heads[usize::from(is_reserve)];
        let order = blocks.checked_next_power_of_two()?.trailing_zeros();
        let found = (order..=ORDER_MAX).find(|at| heads[*at as usize] != NO_BLOCK)?;

        let first = heads[found as usize];
        self.unlink(first, found);
        for split in (order..found).rev() {
            self.link(first + (1 << split), split);
        }

        let rest = (1 << order) - blocks;
        self.free_run(first + blocks, rest);
        Some(first)
    }

    /// Frees all or part of a run that [`take`](FreeBlocks::take) returned.
    pub(super) fn free_run(&mut self, first: u32, blocks: u32) {
        let end = first + blocks;
        assert!(end as usize <= self.order_at.len(), "blocks {first}..{end} are out of range");
        let mut at = first;
        while at < end {
            let aligned = at.trailing_zeros();
            let fitting = (end - at).ilog2();
            let order = aligned.min(fitting).min(ORDER_MAX);
            self.merge_in(at, order);
            at += 1 << order;
        }
    }

    fn merge_in(&mut self, mut first: u32, mut order: u32) {
        while order < ORDER_MAX {
            let buddy = first ^ (1 << order);
            let is_free =
                self.order_at.get(buddy as usize).is_some_and(|at| u32::from(*at) == order);
            if !is_free {
                break;
            }
            self.unlink(buddy, order);
            first = first.min(buddy);
            order += 1;
        }
        self.link(first, order);
    }

    /// The head of the list for the chunk at `first`.
    fn head(&mut self, first: u32, order: u32) -> &mut u32 {
        &mut self.heads[usize::from(self.reserve.contains(&first))][order as usize]
    }

    fn link(&mut self, first: u32, order: u32) {
        let at = first as usize;
        assert!(self.order_at[at] == NOT_FREE, "block {first} was freed twice");
        let head = std::mem::replace(self.head(first, order), first);
        self.next[at] = head;
        self.previous[at] = NO_BLOCK;
        if head != NO_BLOCK {
            self.previous[head as usize] = first;
        }
        self.order_at[at] = u8::try_from(order).expect("an order is at most ORDER_MAX");
        self.count += 1 << order;
    }

    fn unlink(&mut self, first: u32, order: u32) {
        let at = first as usize;
        assert!(u32::from(self.order_at[at]) == order, "block {first} is not free at {order}");
        let previous = self.previous[at];
        let next = self.next[at];
        match previous {
            NO_BLOCK => *self.head(first, order) = next,
            _ => self.next[previous as usize] = next,
        }
        if next != NO_BLOCK {
            self.previous[next as usize] = previous;
        }
        self.order_at[at] = NOT_FREE;
        self.count -= 1 << order;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_leaves_the_rest_of_its_buddy_free() {
        let mut free = FreeBlocks::new(8);

        let first = free.take(5);

        assert_eq!(first, Some(0));
        assert_eq!(free.count(), 3);
        assert_eq!(free.take(2), Some(6));
        assert_eq!(free.take(1), Some(5));
        assert_eq!(free.take(1), None);
    }

    #[test]
    fn reserve_is_used_last() {
        for blocks in [4, 13, 64, 1250, 3 << ORDER_MAX] {
            let mut free = FreeBlocks::new(blocks);
            let reserve = reserve_of(blocks);

            let taken: Vec<_> = std::iter::from_fn(|| free.take_outside_reserve(1)).collect();

            assert_eq!(taken.len() + reserve.len(), blocks as usize);
            assert_eq!(free.take(reserve.end - reserve.start), Some(reserve.start));
        }
    }

    #[test]
    fn freed_runs_merge_into_one_chunk() {
        let mut free = FreeBlocks::new(64);
        let runs: Vec<u32> = (0..16).map(|_| free.take(4).unwrap()).collect();
        assert_eq!(free.count(), 0);

        for first in runs.iter().step_by(2).chain(runs.iter().skip(1).step_by(2)) {
            free.free_run(*first + 1, 3);
            free.free_run(*first, 1);
        }

        assert_eq!(free.count(), 64);
        assert_eq!(free.take(64), Some(0));
    }

    #[test]
    fn capacity_need_not_be_a_power_of_two() {
        let mut free = FreeBlocks::new(13);

        let taken: u32 =
            [8, 4, 1].iter().map(|blocks| free.take(*blocks).map_or(0, |_| *blocks)).sum();

        assert_eq!(taken, 13);
        assert_eq!(free.count(), 0);
    }

    #[test]
    fn run_over_the_largest_chunk_is_refused() {
        let mut free = FreeBlocks::new(4 << ORDER_MAX);

        assert_eq!(free.take((1 << ORDER_MAX) + 1), None);
        assert!(free.take(1 << ORDER_MAX).is_some());
        assert_eq!(free.take(u32::MAX), None);
    }

    #[test]
    #[should_panic(expected = "freed twice")]
    fn double_free_panics() {
        let mut free = FreeBlocks::new(8);
        let first = free.take(1).unwrap();
        free.free_run(first, 1);

        free.free_run(first, 1);
    }
}
