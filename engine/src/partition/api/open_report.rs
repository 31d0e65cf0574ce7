//! What was found at open and not understood, and what recovery did.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use crate::format::{FormatError, SlotsError};
use crate::id::{Offset, PartitionName, Position};
use crate::io::disk::{DiskError, DiskFile};

/// Something that was found and not understood at open: moved aside or left alone, never deleted.
#[derive(Clone, Debug)]
pub struct SetAside {
    /// Where it lies now.
    pub path: PathBuf,
    /// The partition, if it is a whole one and its checkpoint could be read.
    pub partition: Option<PartitionName>,
    /// Why.
    pub reason: SetAsideReason,
}

/// Why something was set aside.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SetAsideReason {
    /// No slot of the checkpoint can be believed; promises live there, so nothing is rebuilt from data.
    #[error("its checkpoint cannot be believed, restore that from a copy: {0}")]
    BadCheckpoint(SlotsError),
    /// The checkpoint was written by a newer release; the partition is left where it is.
    #[error("{0}")]
    NewerVersion(FormatError),
    /// A segment's header cannot be believed.
    #[error("the segment's header cannot be believed: {0}")]
    BadSegmentHeader(FormatError),
    /// A file that no checkpoint names.
    #[error("no checkpoint names it")]
    UnknownFile,
    /// It holds a group that is longer than the shard's memory is now.
    #[error("it takes a piece of memory of {bytes} bytes: open the engine with a larger arena")]
    TooLittleMemory {
        /// The piece.
        bytes: usize,
    },
    /// The device failed while it was being opened.
    #[error("{0}")]
    Disk(Arc<DiskError>),
}

/// Records that had been durable and that recovery did not find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostRecords {
    /// The file they lay in.
    pub path: PathBuf,
    /// The bytes that are damaged or missing; an empty range for a file that is gone.
    pub positions: Range<Position>,
    /// The first of them.
    pub start: Offset,
    /// The offset behind the last. `None`: nobody can tell how many there were, if any; the log goes on at `start`.
    pub end: Option<Offset>,
}

/// What recovery did to one partition that had not been closed cleanly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Bytes read to find the end.
    pub walked_bytes: u64,
    /// Bytes behind the last whole group that were cut off: appends that were never acknowledged.
    pub torn_bytes: u64,
    /// Bytes that only the journal held and that are in a segment now.
    pub journal_bytes: u64,
    /// The log end that had been durable, as far as it is known, if records at the end of the log are lost or may be.
    pub lost_end: Option<Offset>,
    /// A file was cut short behind the engine's back: nobody can tell what stood there.
    pub is_cut: bool,
    /// The last write is not whole although no power cut can have torn it, and no device error is known. It was dropped like
    /// a torn one, but may have been acknowledged.
    pub is_end_damaged: bool,
    /// Damaged ranges that were put under quarantine.
    pub quarantined: u64,
    /// Headers of segments that were damaged and have been written anew: they hide no record any more.
    pub mended_headers: u64,
    /// What is lost, and where it lay: the quarantined ranges, and what was cut off.
    pub lost: Vec<LostRecords>,
}
