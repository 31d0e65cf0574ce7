//! The error of a compaction pass.

use std::error::Error;
use std::sync::Arc;

use palisade_engine_format::id::Offset;
use palisade_engine_io::disk::DiskError;

use crate::error::{ChangeError, ReadError};
use crate::jobs::repair::rebuild_segment::RepairError;
use crate::log::read::disk_read::segment_read_error;

/// Why a compaction pass has stopped. It may have removed some records, but no key's latest one.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CompactionError {
    /// The partition does not have [`Setting::Compaction`](crate::Setting::Compaction).
    #[error("compaction is not turned on for this partition")]
    NotEnabled,
    /// The log has an opaque batch, but the engine has no `OpaqueFormat`.
    #[error("the batch at offset {offset} is opaque; call `Engine::set_opaque_format`")]
    NoOpaqueFormat {
        /// The batch's first offset.
        offset: Offset,
    },
    /// A batch cannot be decoded or rewritten. Passes stop there until it is trimmed.
    #[error("cannot compact the batch at offset {offset}: {source}")]
    Undecodable {
        /// The batch's first offset.
        offset: Offset,
        /// The error of its codec or its format.
        source: Arc<dyn Error + Send + Sync>,
    },
    /// Records are damaged. Passes stop there until they are repaired or trimmed.
    #[error("the records from offset {offset} on are damaged")]
    Damaged {
        /// The first damaged offset.
        offset: Offset,
    },
    /// The `OpaqueFormat` has made the batches so much larger that they do not fit their segment.
    #[error("the compacted batches are much larger than the original ones")]
    Grown,
    /// The log was truncated or closed during the pass. Try again.
    #[error("the log was truncated or closed during the pass")]
    Interrupted,
    /// An old segment could not be read.
    #[error(transparent)]
    Read(ReadError),
    /// A new segment could not be written.
    #[error(transparent)]
    Disk(Arc<DiskError>),
    /// The partition cannot be changed now, for example because its disk is nearly full.
    #[error(transparent)]
    Change(#[from] ChangeError),
}

impl From<RepairError> for CompactionError {
    fn from(error: RepairError) -> CompactionError {
        match error {
            RepairError::Gone | RepairError::Trimmed | RepairError::Intact => Self::Interrupted,
            RepairError::NoSource { offsets } => Self::Damaged { offset: offsets.start },
            RepairError::NotContiguous { at } | RepairError::MissedPurge { purged: at } => {
                Self::Damaged { offset: at }
            }
            RepairError::TooLarge => Self::Grown,
            RepairError::Change(error) => Self::Change(error),
            RepairError::Read(error) => Self::Read(segment_read_error(error)),
            RepairError::Disk(error) => Self::Disk(Arc::new(error)),
        }
    }
}
