//! A point between two entries of a log. Markers count as entries.

use std::fmt;

use crate::id::{Epoch, Offset};

/// The point after a log entry: that entry's epoch and the next offset.
///
/// Points are ordered by epoch and then by offset (`PROTOCOL.md` 6 and 12). Of two logs, the one
/// that ends at the higher point contains everything that can have been committed in either. The
/// default is the start of every log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LogPoint {
    /// The epoch of the last entry, a batch or a marker.
    pub epoch: Epoch,
    /// The offset after that entry.
    pub end: Offset,
}

impl LogPoint {
    /// The point before the first entry of every log.
    pub const START: LogPoint = LogPoint { epoch: Epoch::NONE, end: Offset::ZERO };

    /// Returns the point after an entry of `epoch` that ends at `end`.
    #[must_use]
    pub fn new(epoch: Epoch, end: Offset) -> LogPoint {
        LogPoint { epoch, end }
    }
}

impl fmt::Display for LogPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.end, self.epoch)
    }
}
