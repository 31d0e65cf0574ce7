//! The id, name and settings that a partition is created with.

use crate::format::StoredSettings;
use crate::id::{BLOCK_BYTES, PartitionId, PartitionName};
use crate::partition::lifecycle::retention::RetentionLimits;

/// The smallest `segment_bytes`: a segment holds at least one batch of the longest kind.
pub const SEGMENT_BYTES_MIN: u64 = 64 << 10;

/// The largest `segment_bytes`.
pub const SEGMENT_BYTES_MAX: u64 = 4 << 30;

/// How a partition is stored and how long it keeps its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionSettings {
    /// The size at which a segment is closed and the next one begins.
    pub segment_bytes: u64,
    /// The size of the first segment; each next one doubles up to `segment_bytes`.
    pub first_segment_bytes: u64,
    /// What is kept.
    pub retention: RetentionLimits,
}

impl Default for PartitionSettings {
    fn default() -> Self {
        PartitionSettings {
            segment_bytes: 64 << 20,
            first_segment_bytes: 1 << 20,
            retention: RetentionLimits::default(),
        }
    }
}

impl PartitionSettings {
    /// The settings with sizes brought into their bounds and onto block boundaries.
    #[must_use]
    pub fn bounded(self) -> PartitionSettings {
        let block = BLOCK_BYTES as u64;
        let segment_bytes =
            self.segment_bytes.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX).next_multiple_of(block);
        let first_segment_bytes = self
            .first_segment_bytes
            .clamp(SEGMENT_BYTES_MIN, segment_bytes)
            .next_multiple_of(block);
        PartitionSettings { segment_bytes, first_segment_bytes, ..self }
    }

    /// The settings as a checkpoint holds them.
    pub(crate) fn to_stored(self) -> StoredSettings {
        StoredSettings {
            segment_bytes: self.segment_bytes,
            first_segment_bytes: self.first_segment_bytes,
            retention_bytes: self.retention.bytes_max,
            retention_age: self.retention.age_max,
        }
    }

    /// Takes over the settings of a checkpoint.
    pub(crate) fn from_stored(stored: StoredSettings) -> PartitionSettings {
        let retention =
            RetentionLimits { bytes_max: stored.retention_bytes, age_max: stored.retention_age };
        PartitionSettings {
            segment_bytes: stored.segment_bytes,
            first_segment_bytes: stored.first_segment_bytes,
            retention,
        }
        .bounded()
    }
}

/// A partition to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSpec {
    /// Its id, never used before.
    pub id: PartitionId,
    /// What people call it.
    pub name: PartitionName,
    /// How it is stored.
    pub settings: PartitionSettings,
}
