//! The first half of a pass: maps the keys that are new since the last one, chunk by chunk. No I/O.

use std::collections::HashSet;

use palisade_engine_format::StoredBatch;
use palisade_engine_format::compaction::Gap;
use palisade_engine_format::id::Offset;
use palisade_engine_format::transaction::Aborts;

use super::CompactionError;
use super::chunk_gaps::ChunkGaps;
use super::filter::Filter;
use super::key_map::KeyMap;
use super::keys::Formats;

pub(super) struct Mapper {
    formats: Formats,
    /// See [`listed_batches`](super::filter::listed_batches).
    listed: HashSet<Offset>,
    aborts: Aborts,
    hash_key: [u8; 16],
    /// It is created for the first batch, where its offsets begin.
    map: Option<KeyMap>,
    gaps: ChunkGaps,
    end: Offset,
}

impl Mapper {
    /// A mapper for the keys below `end`.
    pub(super) fn new(
        formats: Formats,
        listed: HashSet<Offset>,
        aborts: Aborts,
        hash_key: [u8; 16],
        end: Offset,
    ) -> Mapper {
        Mapper { formats, listed, aborts, hash_key, map: None, gaps: ChunkGaps::default(), end }
    }

    /// The offset at which the mapping ends. It falls when the map is full.
    pub(super) fn end(&self) -> Offset {
        self.end
    }

    pub(super) fn add(&mut self, chunk: &[StoredBatch]) -> Result<(), CompactionError> {
        let Mapper { formats, listed, aborts, hash_key, map, gaps, end } = self;
        gaps.add(chunk.iter().map(|it| Gap::replacing(it, listed.contains(&it.base_offset()))));
        for batch in chunk {
            let base = batch.base_offset();
            if base >= *end {
                break;
            }
            let map = map.get_or_insert_with(|| KeyMap::new(base..*end, *hash_key));
            if aborts.contain(batch) {
                continue;
            }
            let mut fits = true;
            formats.keys(batch, |record| {
                let offset = Offset(base.0 + u64::from(record.offset_delta));
                fits &= record.key.is_none_or(|key| offset >= *end || map.insert(key, offset));
            })?;
            if !fits {
                *end = base;
            }
        }
        Ok(())
    }

    /// Returns the filter for these keys, which also removes the tombstones below `purged`.
    pub(super) fn into_filter(self, purged: Offset) -> Filter {
        let Mapper { formats, listed, aborts, hash_key, map, gaps, end } = self;
        let map = map.unwrap_or_else(|| KeyMap::new(end..end, hash_key));
        Filter { formats, map, gaps, end, purged, listed, aborts, first_tombstone: end }
    }
}
