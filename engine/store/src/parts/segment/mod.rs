//! Segment files: preallocation, writing groups, reading, recovery scans and closing.
//!
//! This module knows nothing of partitions. The layer above decides what is committed, when to roll
//! and what to retain.

pub(crate) mod batch_index;
pub(crate) mod chunk;
pub(crate) mod closing;
#[cfg(test)]
mod damage_tests;
pub(crate) mod file;
pub(crate) mod group_check;
pub(crate) mod index;
pub(crate) mod lookup;
pub(crate) mod mapped;
pub(crate) mod pin;
pub(crate) mod read_plan;
pub(crate) mod reader;
#[cfg(test)]
mod recycled_tests;
pub(crate) mod saved_index;
pub(crate) mod scan;
pub(crate) mod survey;
#[cfg(test)]
pub(crate) mod test_segments;
#[cfg(test)]
mod tests;
pub(crate) mod window;
pub(crate) mod writer;

pub(crate) use closing::missing_bytes;
pub(crate) use closing::{CloseSegmentError, close_segment, load_footer, load_index};
pub(crate) use file::{FillStep, make_segment_throttled};
pub(crate) use file::{
    MakeError, OpenSegmentError, is_recycled_name, open_segment, recycled_path, reuse_segment,
    segment_id_of_name, segment_path,
};
pub(crate) use index::SparseIndex;
pub(crate) use reader::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadAnswer, SegmentReadError,
    SegmentReader, Sharing,
};
pub(crate) use reader::{READ_BYTES_MIN, chunk_bytes_for};
pub(crate) use scan::{ScanError, ScanRange, ScanReport, Tail, scan_segment};
pub(crate) use survey::{DurableClaim, durable_claim};
pub(crate) use writer::{ReservedWrite, SegmentWriter};
