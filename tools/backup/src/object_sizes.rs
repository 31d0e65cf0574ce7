//! Decides where objects end, and which earlier ones are written again. No I/O.
//!
//! The number of objects must follow the size of a log, not the number of its backups. And a change
//! by compaction must alter only the objects in its range.

use crate::object::Object;

/// The least size that the objects of a compacted log aim at, as a share of the full size.
const COMPACTED_DIVISOR: u64 = 16;
/// An object below this share of the full size is always joined with the records after it.
const SMALL_DIVISOR: u64 = 64;
/// An object of a compacted log aims at this share of the bytes before it.
const OBJECTS_PER_DOUBLING: u64 = 32;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ObjectSizes {
    full_bytes: u64,
    /// A new object takes no further batch once it has this size.
    target_bytes: u64,
}

impl Default for ObjectSizes {
    fn default() -> ObjectSizes {
        ObjectSizes::new(16 << 20)
    }
}

impl ObjectSizes {
    pub(crate) fn new(full_bytes: u64) -> ObjectSizes {
        ObjectSizes { full_bytes, target_bytes: full_bytes }
    }

    /// Returns the sizes after the first `bytes_before` of a compacted log. One removed record
    /// changes a whole object, so no object is a large part of the log.
    pub(crate) fn compacted(self, bytes_before: u64) -> ObjectSizes {
        let least = self.full_bytes / COMPACTED_DIVISOR;
        let target_bytes = (bytes_before / OBJECTS_PER_DOUBLING).clamp(least, self.full_bytes);
        ObjectSizes { target_bytes, ..self }
    }

    /// Returns whether an earlier object stays as it is when so many records follow it.
    ///
    /// A partial object is joined with its successors once they are as long as itself. A log thus
    /// has few partial objects, and a record is written again only a few times.
    pub(crate) fn is_worth_keeping(self, object: Object, records_after: u64) -> bool {
        let is_small = object.bytes < self.full_bytes / SMALL_DIVISOR;
        records_after == 0
            || self.is_full(object.bytes)
            || (!is_small && records_after < object.records())
    }

    /// Returns whether an object of `bytes` ends at the offset `at`. `known` has the log's earlier
    /// objects, by their start.
    ///
    /// Compaction keeps offsets, so ending where an earlier object began lets the unchanged ones
    /// come out the same again.
    pub(crate) fn ends_at(self, at: u64, bytes: u64, known: &[Object]) -> bool {
        let ahead = &known[known.partition_point(|it| it.start < at)..];
        let is_reusable = |it: &Object| it.last != 0 && self.is_full(it.bytes);
        match ahead.first() {
            None => bytes >= self.target_bytes,
            Some(next) if next.start > at => bytes >= 2 * self.full_bytes,
            Some(_) => {
                self.is_full(bytes) || ahead.iter().take_while(|it| it.start == at).any(is_reusable)
            }
        }
    }

    fn is_full(self, bytes: u64) -> bool {
        bytes >= self.target_bytes / 2
    }
}
