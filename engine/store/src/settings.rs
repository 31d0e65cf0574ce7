//! The id, name and settings that a partition is created with.

use std::time::Duration;

use palisade_engine_format::Compaction;
use palisade_engine_format::StoredSettings;
use palisade_engine_format::id::{BLOCK_BYTES, PartitionId, PartitionName};

use crate::retention::RetentionLimits;

/// The smallest [`PartitionSettings::segment_bytes`]: 64 KiB. A segment is extended if a single
/// batch needs more.
pub const SEGMENT_BYTES_MIN: u64 = 64 << 10;

/// The largest [`PartitionSettings::segment_bytes`]: 4 GiB.
pub const SEGMENT_BYTES_MAX: u64 = 4 << 30;

/// A partition's segment sizes and retention limits.
///
/// Sizes that are out of range are clamped; see [`bounded`](Self::bounded).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionSettings {
    /// The size at which a segment is closed and the next one starts. Segments are preallocated,
    /// and retention deletes whole segments. Default: 64 MiB.
    pub segment_bytes: u64,
    /// The size of the first segment. Each further segment doubles up to `segment_bytes`, so that
    /// small partitions use little disk space. Default: 1 MiB.
    pub first_segment_bytes: u64,
    /// The retention limits. Default: keep everything.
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
    /// Returns the settings with both sizes clamped to their valid range and rounded up to whole
    /// blocks.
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

    /// Returns the settings with one of them changed. [`Setting::Compaction`] is not among them.
    #[must_use]
    pub fn with(mut self, setting: Setting) -> PartitionSettings {
        match setting {
            Setting::SegmentBytes(bytes) => self.segment_bytes = bytes,
            Setting::FirstSegmentBytes(bytes) => self.first_segment_bytes = bytes,
            Setting::RetentionBytes(bytes_max) => self.retention.bytes_max = bytes_max,
            Setting::RetentionAge(age_max) => self.retention.age_max = age_max,
            Setting::Compaction(_) => {}
        }
        self
    }

    /// Converts the settings to their checkpoint form.
    #[doc(hidden)]
    pub fn to_stored(self) -> StoredSettings {
        StoredSettings {
            segment_bytes: self.segment_bytes,
            first_segment_bytes: self.first_segment_bytes,
            retention_bytes: self.retention.bytes_max,
            retention_age: self.retention.age_max,
        }
    }

    /// Reads the settings from their checkpoint form.
    #[doc(hidden)]
    pub fn from_stored(stored: StoredSettings) -> PartitionSettings {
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

/// A new value for one of a partition's settings; see `Partition::set`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Setting {
    /// [`PartitionSettings::segment_bytes`].
    SegmentBytes(u64),
    /// [`PartitionSettings::first_segment_bytes`].
    FirstSegmentBytes(u64),
    /// [`RetentionLimits::bytes_max`].
    RetentionBytes(Option<u64>),
    /// [`RetentionLimits::age_max`].
    RetentionAge(Option<Duration>),
    /// Turns compaction by key on, or off with `None`. Under a coordinator, followers take over
    /// their owner's value, every replica must run a release with compaction, and it cannot be
    /// turned off.
    Compaction(Option<Compaction>),
}

/// The id, name and settings of a partition to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSpec {
    /// The partition's id, which must never have been used for another partition.
    pub id: PartitionId,
    /// The partition's human-readable name.
    pub name: PartitionName,
    /// The partition's segment sizes and retention limits.
    pub settings: PartitionSettings,
}
