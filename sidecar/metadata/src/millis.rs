//! The unit of most times in messages and in the status.

use std::time::Duration;

/// Converts a duration to whole milliseconds, saturating.
#[inline]
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
