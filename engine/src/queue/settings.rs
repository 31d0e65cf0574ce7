//! The settings of a queue, and their stored form.

use std::time::Duration;

use bytes::{Buf, BufMut};
use palisade_engine_format::id::StreamName;

use super::error::QueueError;

/// The longest lock, and the longest single extension of one.
pub const LOCK_MAX: Duration = Duration::from_secs(12 * 3600);
/// The longest pause before a retry.
pub const BACKOFF_MAX: Duration = Duration::from_secs(15 * 60);

/// The settings of a queue. Start from the default, and change the fields that you need.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueSettings {
    /// How long a delivered record stays locked. The default is 30 s.
    pub visibility: Duration,
    /// After this many deliveries without an acknowledgement, a record is dead. The default is 5.
    pub deliveries_max: u32,
    /// The pause before the second delivery, which doubles for each later one. After a timeout, the
    /// visibility counts as part of the pause. The default is 1 s.
    pub retry_backoff: Duration,
    /// The stream that receives dead records. A cluster node forwards them. A standalone program
    /// does so itself, with [`Queue::dead_letters`](super::Queue::dead_letters).
    pub dead_letter: Option<StreamName>,
}

impl Default for QueueSettings {
    fn default() -> QueueSettings {
        let visibility = Duration::from_secs(30);
        let retry_backoff = Duration::from_secs(1);
        QueueSettings { visibility, deliveries_max: 5, retry_backoff, dead_letter: None }
    }
}

impl QueueSettings {
    /// Validates the settings.
    ///
    /// # Errors
    ///
    /// [`QueueError::OutOfRange`] names the rule that a setting breaks.
    pub fn check(&self) -> Result<(), QueueError> {
        check_lock(self.visibility)?;
        let rule = if self.deliveries_max == 0 {
            "a record must be delivered at least once"
        } else if self.retry_backoff > BACKOFF_MAX {
            "the retry backoff must not exceed 15 minutes"
        } else {
            return Ok(());
        };
        Err(QueueError::OutOfRange { rule })
    }

    /// Returns the pause that follows the delivery with this number.
    pub(super) fn backoff(&self, deliveries: u32) -> Duration {
        let factor = 2_u32.saturating_pow(deliveries.saturating_sub(1));
        self.retry_backoff.saturating_mul(factor).min(BACKOFF_MAX)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut value = Vec::new();
        value.put_u64_le(microseconds(self.visibility));
        value.put_u64_le(microseconds(self.retry_backoff));
        value.put_u32_le(self.deliveries_max);
        value.put_slice(self.dead_letter.as_ref().map_or("", StreamName::as_str).as_bytes());
        value
    }

    pub(super) fn decode(mut value: &[u8]) -> Option<QueueSettings> {
        let visibility = Duration::from_micros(value.try_get_u64_le().ok()?);
        let retry_backoff = Duration::from_micros(value.try_get_u64_le().ok()?);
        let deliveries_max = value.try_get_u32_le().ok()?;
        let dead_letter = match value {
            [] => None,
            name => Some(StreamName::new(str::from_utf8(name).ok()?).ok()?),
        };
        Some(QueueSettings { visibility, deliveries_max, retry_backoff, dead_letter })
            .filter(|settings| settings.check().is_ok())
    }
}

pub(super) fn check_lock(lock: Duration) -> Result<(), QueueError> {
    if (Duration::from_millis(1)..=LOCK_MAX).contains(&lock) {
        Ok(())
    } else {
        Err(QueueError::OutOfRange { rule: "a lock must last from 1 ms to 12 hours" })
    }
}

pub(super) fn microseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
