//! Segment files: preallocation, writing groups, reading, recovery scans and closing.
//!
//! This module knows nothing of partitions. The layer above decides what is committed, when to roll
//! and what to retain. The code is generic over the disk.

pub mod closing;
#[cfg(test)]
mod damage_tests;
pub mod file;
pub mod group_check;
pub mod index;
pub mod mapped;
mod read_plan;
pub mod reader;
#[cfg(test)]
mod recycled_tests;
pub mod scan;
pub mod survey;
#[cfg(test)]
mod test_segments;
#[cfg(test)]
mod tests;
mod window;
pub mod writer;

pub(crate) use closing::missing_bytes;
pub use closing::{
    CloseSegmentError, close_segment, load_footer, load_index, rebuild_footer, write_footer,
};
pub(crate) use file::{FillStep, make_segment_throttled};
pub use file::{
    MakeError, OpenSegmentError, is_recycled_name, make_segment, open_segment, recycled_path,
    reuse_segment, segment_id_of_name, segment_path,
};
pub use index::SparseIndex;
pub use mapped::SegmentMap;
pub use reader::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadAnswer, SegmentReadError,
    SegmentReader, Sharing,
};
pub(crate) use reader::{READ_BYTES_MIN, chunk_bytes_for};
pub use scan::{CorruptRange, ScanError, ScanRange, ScanReport, Tail, scan_segment};
pub use survey::{DurableClaim, durable_claim};
pub use writer::{ReservedWrite, SegmentFull, SegmentWriter};

// The released paths of two renamed modules.
#[doc(hidden)]
pub use self::{file as maker, group_check as group_walk};
