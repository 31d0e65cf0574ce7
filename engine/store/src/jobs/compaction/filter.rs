//! Decides what remains of each batch in a pass. No I/O.
//!
//! The data of a transaction becomes a gap or loses its role. The end batch is then a tombstone:
//! it stays until every replica has done the same.

use std::collections::HashSet;

use palisade_engine_format::compaction::{Gap, without_role};
use palisade_engine_format::id::Offset;
use palisade_engine_format::transaction::{Aborts, Role};
use palisade_engine_format::{ProducerEntry, StoredBatch};

use super::CompactionError;
use super::chunk_gaps::ChunkGaps;
use super::key_map::KeyMap;
use super::keys::Formats;

pub(super) enum Filtered {
    Batch(StoredBatch),
    Gap(Gap),
}

pub(super) struct Filter {
    pub(super) formats: Formats,
    pub(super) map: KeyMap,
    pub(super) gaps: ChunkGaps,
    /// The map is complete up to this offset. Later batches stay as they are.
    pub(super) end: Offset,
    /// Tombstones below this offset go.
    pub(super) purged: Offset,
    /// See [`listed_batches`].
    pub(super) listed: HashSet<Offset>,
    pub(super) aborts: Aborts,
    /// The first tombstone that has stayed, or else `end`.
    pub(super) first_tombstone: Offset,
}

/// The first offsets of the batches from which a new replica rebuilds this producer table. They
/// include the last batch that was evicted, so that the replica evicts it too.
pub(super) fn listed_batches(table: &[ProducerEntry]) -> HashSet<Offset> {
    table.iter().map(|it| Offset(it.base_offset.0 - u64::from(it.producer.id == 0))).collect()
}

impl Filter {
    /// Returns the gap for the batches from `offset` on, if all of their records were replaced.
    pub(super) fn gap_at(&self, offset: Offset) -> Option<Gap> {
        self.gaps.starting_at(offset).filter(|it| self.map.are_replaced(it.offsets()))
    }

    /// Returns whether the filter changes none of these batches.
    pub(super) fn keeps_all(&mut self, batches: &[StoredBatch]) -> Result<bool, CompactionError> {
        for batch in batches {
            if batch.base_offset() < self.end
                && (is_data(batch) || self.records_to_keep(batch)?.contains(&false))
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The result shares no memory with `batches`, which keep a whole chunk of the arena in use.
    pub(super) fn apply_all(
        &mut self,
        batches: &[StoredBatch],
    ) -> Result<Vec<Filtered>, CompactionError> {
        batches.iter().map(|batch| self.apply(batch)).collect()
    }

    fn apply(&mut self, batch: &StoredBatch) -> Result<Filtered, CompactionError> {
        let base = batch.base_offset();
        if base >= self.end {
            return Ok(Filtered::Batch(batch.copied()));
        }
        let keep = self.records_to_keep(batch)?;
        Ok(match (keep.contains(&true), keep.contains(&false)) {
            (false, _) => Filtered::Gap(Gap::replacing(batch, self.listed.contains(&base))),
            (true, true) => Filtered::Batch(self.formats.retain(batch, &keep)?),
            (true, false) if is_data(batch) => Filtered::Batch(without_role(batch)),
            (true, false) => Filtered::Batch(batch.copied()),
        })
    }

    /// Decides for each record whether it stays. An end batch or an abort list counts as one.
    fn records_to_keep(&mut self, batch: &StoredBatch) -> Result<Vec<bool>, CompactionError> {
        if self.aborts.contain(batch) {
            return Ok(vec![false]);
        }
        if matches!(batch.role(), Some(Role::End { .. } | Role::List { .. })) {
            let stays = batch.base_offset() >= self.purged;
            if stays {
                self.first_tombstone = self.first_tombstone.min(batch.base_offset());
            }
            return Ok(vec![stays]);
        }
        let mut keep = Vec::new();
        self.formats.keys(batch, |record| {
            let offset = Offset(batch.base_offset().0 + u64::from(record.offset_delta));
            let Some(key) = record.key else { return keep.push(true) };
            let is_expired = record.is_tombstone && offset < self.purged;
            let stays = !is_expired && !self.map.is_replaced(key, offset);
            if stays && record.is_tombstone {
                self.first_tombstone = self.first_tombstone.min(offset);
            }
            keep.push(stays);
        })?;
        Ok(keep)
    }
}

fn is_data(batch: &StoredBatch) -> bool {
    matches!(batch.role(), Some(Role::Data(_)))
}
