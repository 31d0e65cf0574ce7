//! Decides which packs to merge. No I/O.
//!
//! Only neighbours are merged, so that a segment's offsets keep rising from pack to pack. No input
//! is more than half of the result, so a record is copied only when its pack at least doubles.

use std::ops::Range;

use palisade_engine_format::pack::PackEntry;

/// The most packs in one merge, and the number of small packs that makes one due.
pub(super) const INPUTS_MAX: usize = 32;

/// A pack is small below this fraction (1/n) of the target size.
const SMALL_SHARE: u64 = 4;

/// Beyond this many packs, even those that read well are merged, to bound the number of files. With
/// the default arena, that is at least 2 TiB.
pub(crate) const UNMERGED_PACKS_MAX: usize = 1 << 18;

/// A pack of this size, whose runs have this mean size, gains too little from a merge. A longer
/// stretch of batches is several runs, so the mean stays near the writer's target of 8 KiB.
const FULL_PACK_BYTES_MIN: u64 = 4 << 20;
const LONG_RUN_BYTES_MIN: u64 = 7 << 10;

/// Returns whether a pack's runs are long enough without a merge.
pub(super) fn reads_well(pack: &PackEntry) -> bool {
    pack.has_frames || pack.data_bytes() >= FULL_PACK_BYTES_MIN.max(pack.runs * LONG_RUN_BYTES_MIN)
}

/// Chooses the packs to merge into one of at most `target_bytes`. `sizes` has the packs in order,
/// with `None` for one that must stay as it is.
pub(crate) fn choose_merge(sizes: &[Option<u64>], target_bytes: u64) -> Option<Range<usize>> {
    let small = |size: &Option<u64>| size.filter(|bytes| *bytes < target_bytes / SMALL_SHARE);
    let newest = sizes.iter().rev().map_while(small);
    let (count, bytes) = newest.fold((0, 0), |(count, sum), bytes| (count + 1, sum + bytes));
    // The newest small packs wait for more, which makes the runs longer.
    let is_waiting = count < INPUTS_MAX && bytes < target_bytes;
    let end = if is_waiting { sizes.len() - count } else { sizes.len() };
    (0..end).find_map(|start| {
        let mut count = 0;
        let mut total = 0;
        let mut largest = 0;
        for bytes in sizes[start..end].iter().take(INPUTS_MAX).map_while(small) {
            if total + bytes > target_bytes {
                break;
            }
            (count, total, largest) = (count + 1, total + bytes, largest.max(bytes));
        }
        (count > 1 && 2 * largest <= total).then_some(start..start + count)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(sizes: &[u64]) -> Option<Range<usize>> {
        let sizes: Vec<_> = sizes.iter().map(|size| Some(*size).filter(|it| *it > 0)).collect();
        choose_merge(&sizes, 4000)
    }

    #[test]
    fn newest_packs_wait_until_they_are_many_or_large_enough() {
        assert_eq!(choose(&[10; 31]), None);
        assert_eq!(choose(&[10; 33]), Some(0..32));
        assert_eq!(choose(&[900; 4]), None);
        assert_eq!(choose(&[900; 5]), Some(0..4));
    }

    #[test]
    fn large_and_damaged_packs_separate_the_merges() {
        assert_eq!(choose(&[10, 1000, 10, 10, 0, 10]), Some(2..4));
        assert_eq!(choose(&[10, 0, 10, 1000]), None);
    }

    #[test]
    fn pack_is_not_copied_for_a_few_tiny_ones() {
        assert_eq!(choose(&[[900].as_slice(), &[1; 31]].concat()), Some(1..32));
    }
}
