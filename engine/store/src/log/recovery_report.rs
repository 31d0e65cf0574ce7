//! The report of an open: the files that could not be used, and what recovery did.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use palisade_engine_format::id::{Offset, PartitionName, Position};
use palisade_engine_format::{FormatError, SlotsError};
use palisade_engine_io::disk::DiskError;

/// A partition or file that the engine could not use when it opened.
///
/// A partition stays where it is and is offline. An orphaned segment file is moved to the
/// `set-aside/` directory. Neither is ever deleted.
#[derive(Clone, Debug)]
pub struct SetAside {
    /// The current path of the directory or file.
    pub path: PathBuf,
    /// The partition's name, if this is a whole partition and its checkpoint was readable.
    pub partition: Option<PartitionName>,
    /// The cause.
    pub reason: SetAsideReason,
}

/// Why a partition is offline or a file was set aside.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SetAsideReason {
    /// Neither slot of the checkpoint is valid. The checkpoint holds the replica's promise, so it
    /// cannot be rebuilt from the segments. Restore it from a backup.
    #[error("its checkpoint is invalid and must be restored from a backup: {0}")]
    BadCheckpoint(SlotsError),
    /// A newer release wrote the partition's files. They are left untouched.
    #[error("{0}")]
    NewerVersion(FormatError),
    /// A segment's header is invalid.
    #[error("the segment's header is invalid: {0}")]
    BadSegmentHeader(FormatError),
    /// No checkpoint names the file, or its contents belong to a different segment or partition.
    #[error("no checkpoint names it")]
    UnknownFile,
    /// The partition has a group that does not fit in the shard's arena. Open the engine with a
    /// larger arena.
    #[error("it needs a memory buffer of {bytes} bytes: open the engine with a larger arena")]
    TooLittleMemory {
        /// The size of the buffer that the group needs.
        bytes: usize,
    },
    /// An I/O error occurred while the partition was being opened.
    #[error("{0}")]
    Disk(Arc<DiskError>),
    /// The checkpoint has a valid checksum, but its fields contradict each other.
    #[error("its checkpoint contradicts itself: {0}")]
    Inconsistent(FormatError),
}

/// A range of records that were durable, but that recovery could not read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostRecords {
    /// The file that held the records.
    pub path: PathBuf,
    /// The damaged or missing bytes. The range is empty if the whole file is missing.
    pub positions: Range<Position>,
    /// The offset of the first lost record.
    pub start: Offset,
    /// The offset after the last lost record. `None` means that the number of lost records is
    /// unknown, and may be zero; the log then continues at `start`.
    pub end: Option<Offset>,
}

/// What recovery found and did in a partition that was not closed cleanly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// The bytes scanned to find the end of the log.
    pub walked_bytes: u64,
    /// The bytes discarded after the last valid group. After an ordinary crash, they belong to
    /// appends that were never acknowledged as durable.
    pub torn_bytes: u64,
    /// The bytes that were replayed from the journal into a segment.
    pub journal_bytes: u64,
    /// Set if records at the end of the log are lost or may be: the former durable end, as far as
    /// it is known.
    pub lost_end: Option<Offset>,
    /// Whether something other than the engine truncated a segment file. Its lost contents are
    /// unknown.
    pub is_cut: bool,
    /// Whether the last write is corrupt although there was no power cut and no known I/O error. It
    /// was discarded like a torn write, but it may have been acknowledged.
    pub is_end_damaged: bool,
    /// The number of damaged ranges that were quarantined. Reading one fails with
    /// [`ReadError::Corrupt`](crate::error::ReadError::Corrupt).
    pub quarantined: u64,
    /// The number of damaged segment headers that were rebuilt. Their records are readable again.
    pub mended_headers: u64,
    /// The lost records and their locations: quarantined ranges and missing tails.
    pub lost: Vec<LostRecords>,
}
