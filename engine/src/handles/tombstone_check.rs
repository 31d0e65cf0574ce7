//! Tells whether compaction has removed a tombstone before a reader has seen it.

use palisade_engine_format::id::Offset;
use palisade_engine_store::ReadError;

use super::partition::Partition;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TombstoneCheck {
    /// The reader has seen no key whose tombstone was purged below this offset. `None` until its
    /// first read.
    harmless_end: Option<Offset>,
}

impl TombstoneCheck {
    /// Call this before each read. The tombstones that are gone before a reader begins at the log's
    /// start have taken their keys with them.
    pub(super) async fn begin(&mut self, log: &Partition, from: Offset) -> Result<(), ReadError> {
        if self.harmless_end.is_none() {
            let is_at_start = from <= log.watermarks().log_start;
            self.harmless_end =
                Some(if is_at_start { log.compaction().await?.purged } else { from });
        }
        Ok(())
    }

    /// Call this after a read at `from`, so that it covers a pass that ran beside the read.
    pub(super) async fn check(self, log: &Partition, from: Offset) -> Result<(), ReadError> {
        let purged = log.compaction().await?.purged;
        if purged > from && Some(purged) > self.harmless_end {
            return Err(ReadError::TombstonesPurged { from, purged });
        }
        Ok(())
    }
}
