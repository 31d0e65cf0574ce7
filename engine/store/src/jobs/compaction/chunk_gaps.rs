//! The gaps that would replace each chunk whose keys a pass has mapped. With them, it need not read
//! a chunk again if none of its records stays. No I/O.

use palisade_engine_format::compaction::Gap;
use palisade_engine_format::id::Offset;

/// Enough for the chunks of 16 GiB, in about 4 MiB. Later ones are read again.
const GAPS_MAX: usize = 1 << 16;

#[derive(Default)]
pub(super) struct ChunkGaps(Vec<Gap>);

impl ChunkGaps {
    /// Adds the next chunk, given a gap for each of its batches.
    pub(super) fn add(&mut self, gaps: impl Iterator<Item = Gap>) {
        let first = self.0.len();
        for gap in gaps {
            if self.0.len() < GAPS_MAX
                && !self.0[first..].last_mut().is_some_and(|it| it.join(&gap))
            {
                self.0.push(gap);
            }
        }
    }

    pub(super) fn starting_at(&self, offset: Offset) -> Option<Gap> {
        self.0.binary_search_by_key(&offset, |it| it.offsets().start).ok().map(|at| self.0[at])
    }
}
