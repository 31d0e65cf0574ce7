//! The files of removed segments that one partition keeps for its next segments. It does no I/O.

use std::cell::RefCell;
use std::collections::BTreeSet;

use palisade_engine_format::id::SegmentId;

/// A file in the recycling pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecycledFile {
    /// The segment that the file used to hold.
    pub(crate) former: SegmentId,
    pub(crate) bytes: u64,
}

/// One partition's recycling pool.
#[derive(Debug, Default)]
pub(crate) struct RecycledFiles {
    /// The segments that this incarnation created. Only their files may be recycled.
    created: RefCell<BTreeSet<SegmentId>>,
    files: RefCell<Vec<RecycledFile>>,
}

impl RecycledFiles {
    /// Records that this incarnation created the segment.
    pub(crate) fn record_created(&self, segment: SegmentId) {
        self.created.borrow_mut().insert(segment);
    }

    /// Returns whether the pool has any file.
    pub(crate) fn has_files(&self) -> bool {
        !self.files.borrow().is_empty()
    }

    /// Forgets a removed segment. Returns whether this incarnation created its file.
    pub(crate) fn forget_created(&self, segment: SegmentId) -> bool {
        self.created.borrow_mut().remove(&segment)
    }

    pub(crate) fn extend(&self, files: Vec<RecycledFile>) {
        self.files.borrow_mut().extend(files);
    }

    pub(crate) fn take_all(&self) -> Vec<RecycledFile> {
        self.files.take()
    }

    /// Removes and returns the file whose size is closest to `wanted_bytes`, among those that pass
    /// `is_free`.
    pub(crate) fn take(
        &self,
        wanted_bytes: u64,
        is_free: impl Fn(SegmentId) -> bool,
    ) -> Option<RecycledFile> {
        let mut files = self.files.borrow_mut();
        let suits = |file: &RecycledFile| {
            is_suitable_size(file.bytes, wanted_bytes) && is_free(file.former)
        };
        let candidates = files.iter().enumerate().filter(|(_, file)| suits(file));
        let best = candidates.min_by_key(|(_, file)| file.bytes.abs_diff(wanted_bytes));
        let index = best.map(|(index, _)| index)?;
        Some(files.swap_remove(index))
    }
}

/// Returns whether a file of `file_bytes` is worth reusing for a segment of `wanted_bytes`. A
/// smaller file has to be extended with zeros, and a larger one wastes space.
pub(crate) fn is_suitable_size(file_bytes: u64, wanted_bytes: u64) -> bool {
    file_bytes >= wanted_bytes / 2 && file_bytes <= wanted_bytes.saturating_mul(2)
}

/// Returns whether a pool of `held_bytes` can take a file of `file_bytes`.
pub(crate) fn fits_in_pool(held_bytes: u64, file_bytes: u64, bytes_max: u64) -> bool {
    held_bytes.checked_add(file_bytes).is_some_and(|bytes| bytes <= bytes_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(lengths: &[u64]) -> RecycledFiles {
        let recycled = RecycledFiles::default();
        for (number, bytes) in (1..).zip(lengths) {
            let file = RecycledFile { former: SegmentId(number), bytes: *bytes };
            recycled.files.borrow_mut().push(file);
        }
        recycled
    }

    #[test]
    fn file_of_the_nearest_length_is_taken_once() {
        let recycled = files(&[600, 900, 1_100, 3_000]);

        let taken = |wanted| recycled.take(wanted, |_| true).map(|file| file.bytes);

        assert_eq!(taken(1_000), Some(900));
        assert_eq!(taken(1_000), Some(1_100));
        assert_eq!(taken(1_000), Some(600));
        assert_eq!(taken(1_000), None, "3,000 is more than twice as long");
    }

    #[test]
    fn pinned_file_is_not_reused() {
        let recycled = files(&[1_000, 800]);

        let taken = recycled.take(1_000, |former| former != SegmentId(1));

        assert_eq!(taken.map(|file| file.bytes), Some(800));
        assert_eq!(recycled.take(1_000, |former| former != SegmentId(1)), None);
    }

    #[test]
    fn files_are_kept_up_to_the_limit() {
        assert!(fits_in_pool(900, 100, 1_000));
        assert!(!fits_in_pool(901, 100, 1_000));
        assert!(!fits_in_pool(u64::MAX, 1, u64::MAX), "an overflow does not fit");
        assert!(!fits_in_pool(0, 1, 0));
    }
}
