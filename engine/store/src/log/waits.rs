//! Keeps a log from waiting for the same thing twice.

use std::cell::Cell;

/// Something that the shard will resume a log for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wait {
    /// Space in the journal.
    Journal,
    /// The flush that rolls the packed segment.
    PackedRoll,
    /// Memory for the next batch.
    Buffer,
    /// Memory for a write-back.
    WriteBackBuffer,
    /// The measurement of the disk that its appends will be rejected with.
    Rejection,
    /// The disk space without which its appends are rejected.
    DiskSpace,
}

/// What one log is waiting for.
#[derive(Debug, Default)]
pub(crate) struct Waits(Cell<u8>);

impl Waits {
    /// Returns `false` if the log is waiting for that already.
    pub(crate) fn begin(&self, wait: Wait) -> bool {
        let bit = 1 << wait as u8;
        self.0.replace(self.0.get() | bit) & bit == 0
    }

    /// Returns whether the log was waiting for that.
    pub(crate) fn end(&self, wait: Wait) -> bool {
        let bit = 1 << wait as u8;
        self.0.replace(self.0.get() & !bit) & bit != 0
    }
}
