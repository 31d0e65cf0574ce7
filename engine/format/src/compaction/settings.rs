//! The settings of a compacted partition.

use std::time::Duration;

/// When a partition is compacted. Start from the default, and change the fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Compaction {
    /// A pass is due when this share of the closed segments has not been through one. A value above
    /// 100 is never reached. Default: 50.
    pub dirty_percent: u8,
    /// A segment is left alone until its last record has this age. Default: 0.
    pub lag_min: Duration,
    /// A pass is also due when a record of this age has not been through one, even in the active
    /// segment. Default: no limit.
    pub lag_max: Option<Duration>,
    /// A tombstone stays for at least this long after every replica has removed the key's older
    /// records. A reader that takes longer to read the log may miss it. Default: one day.
    pub tombstone_delay: Duration,
}

impl Default for Compaction {
    fn default() -> Compaction {
        Compaction {
            dirty_percent: 50,
            lag_min: Duration::ZERO,
            lag_max: None,
            tombstone_delay: Duration::from_hours(24),
        }
    }
}
