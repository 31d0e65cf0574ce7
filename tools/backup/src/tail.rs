//! Reads the part of a log between its stable offset and its end, as it was at the cut.
//!
//! A transaction there counts only if its commit lies below the end too. The batches of the others
//! become gaps, whatever has become of them since. So a backup never waits for a transaction.

use std::collections::BTreeSet;
use std::ops::Range;

use palisade_engine::transfer::Exported;
use palisade_engine::{Offset, StoredBatch, WallTime};
use palisade_engine_format::compaction::{Gap, without_role};
use palisade_engine_format::transaction::{Decision, Role, TransactionId};

use crate::Result;
use crate::copy::READ_BYTES;
use crate::log::Log;

pub(crate) struct Tail {
    /// The number of the copy's objects that lie before the tail.
    pub(crate) objects_before: usize,
    committed: BTreeSet<TransactionId>,
}

impl Tail {
    /// Finds the commits among `offsets`. Returns `None` if the log no longer has them.
    pub(crate) async fn scan(
        log: &Log,
        mut offsets: Range<u64>,
        objects_before: usize,
    ) -> Result<Option<Tail>> {
        let mut committed = BTreeSet::new();
        while !offsets.is_empty() {
            let Some(read) = log.export_raw(offsets.start, READ_BYTES).await? else {
                return Ok(None);
            };
            for batch in read.batches.iter().filter(|batch| batch.base_offset().0 < offsets.end) {
                if let Some(Role::End { id, decision: Decision::Commit, .. }) = batch.role() {
                    committed.insert(id);
                }
                offsets.start = batch.next_offset().0;
            }
        }
        Ok(Some(Tail { objects_before, committed }))
    }

    /// Like [`Log::export`]. Also returns whether it has left out records.
    pub(crate) async fn export(&self, log: &Log, from: u64) -> Result<Option<(Exported, bool)>> {
        let Some(raw) = log.export_raw(from, READ_BYTES).await? else { return Ok(None) };
        let is_hidden = |batch: &StoredBatch| matches!(batch.role(), Some(Role::Data(id)) if !self.committed.contains(&id));
        let batches = raw.batches.iter().map(|batch| {
            let shown = if is_hidden(batch) {
                Gap::replacing(batch, false).to_batch()
            } else {
                without_role(batch)
            };
            Gap::clip(shown, Offset(from)..Offset(u64::MAX), WallTime::UNKNOWN)
        });
        let batches = batches.collect();
        let has_hidden = raw.batches.iter().any(is_hidden);
        Ok(Some((Exported { batches, ..raw }, has_hidden)))
    }
}
