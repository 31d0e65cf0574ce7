//! The difference between two versions of a table's row. A patch is a sequence of steps, each of
//! which copies a range of the old row and then adds new bytes.
//!
//! | bytes | field of a step |
//! |---|---|
//! | 4, 4 | start and length of the range |
//! | 4 + n | the new bytes |
//!
//! A patch copies no more bytes than the old row has.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;

use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldVec};

/// The shortest range that is worth a step.
const MATCH_BYTES: usize = 32;

/// The most blocks of the old row that are indexed. A row with many producers has megabytes, and
/// its shard does nothing else during a comparison.
const BLOCKS_MAX: usize = 1 << 13;

type Block = [u8; MATCH_BYTES];

/// Finds blocks in a row. Of the blocks that share a slot it knows only the first, which at worst
/// makes a patch longer.
struct BlockIndex<'a> {
    row: &'a [u8],
    starts: Vec<usize>,
}

impl BlockIndex<'_> {
    fn of(row: &[u8]) -> BlockIndex<'_> {
        let blocks = row.as_chunks::<MATCH_BYTES>().0;
        let slots = (2 * blocks.len().min(BLOCKS_MAX)).next_power_of_two();
        let mut index = BlockIndex { row, starts: vec![0; slots] };
        let stride = blocks.len().div_ceil(BLOCKS_MAX).max(1);
        for (number, block) in blocks.iter().enumerate().step_by(stride).rev() {
            let slot = index.slot(block);
            index.starts[slot] = number * MATCH_BYTES;
        }
        index
    }

    fn slot(&self, block: &Block) -> usize {
        let mix = |hash: u64, word: &[u8; 8]| {
            (hash.rotate_left(29) ^ u64::from_le_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        (block.as_chunks::<8>().0.iter().fold(0, mix) >> 48) as usize & (self.starts.len() - 1)
    }

    fn find(&self, block: &Block) -> Option<usize> {
        let start = self.starts[self.slot(block)];
        (self.row[start..].first_chunk() == Some(block)).then_some(start)
    }
}

/// Returns the number of bytes with which both begin.
fn common_bytes(old: &[u8], new: &[u8]) -> usize {
    let blocks = old.as_chunks::<MATCH_BYTES>().0.iter().zip(new.as_chunks::<MATCH_BYTES>().0);
    let whole = MATCH_BYTES * blocks.take_while(|(old, new)| old == new).count();
    whole + old[whole..].iter().zip(&new[whole..]).take_while(|(old, new)| old == new).count()
}

/// A patch that is being written.
#[derive(Default)]
struct Patch {
    steps: FieldVec,
    /// The range of the step that is not written yet.
    copied: Range<usize>,
}

impl Patch {
    fn copy(&mut self, range: Range<usize>) {
        if self.copied.end != range.start {
            self.end_step(&[]);
            self.copied.start = range.start;
        }
        self.copied.end = range.end;
    }

    fn add(&mut self, added: &[u8]) {
        if !added.is_empty() {
            self.end_step(added);
        }
    }

    fn end_step(&mut self, added: &[u8]) {
        let copied = std::mem::take(&mut self.copied);
        if !copied.is_empty() || !added.is_empty() {
            let counts = [copied.start, copied.len(), added.len()];
            counts.into_iter().for_each(|count| self.steps.count(count));
            self.steps.raw(added);
        }
    }

    /// Makes `new` of `old`, which is at `old_start` in its row. It copies no more than `old` has.
    fn compare(&mut self, old: &[u8], old_start: usize, new: &[u8]) {
        let index = BlockIndex::of(old);
        let mut added_start = 0;
        let mut at = 0;
        let mut budget = old.len();
        while let Some(block) = new[at..].first_chunk().filter(|_| budget > 0) {
            let Some(found) = index.find(block) else {
                at += 1;
                continue;
            };
            // The match may have begun before the block that the index has.
            let earlier = old[..found].iter().rev().zip(new[added_start..at].iter().rev());
            let back = earlier.take_while(|(old, new)| old == new).count();
            let start = found - back;
            at -= back;
            let bytes = common_bytes(&old[start..], &new[at..]).min(budget);
            self.add(&new[added_start..at]);
            self.copy(old_start + start..old_start + start + bytes);
            at += bytes;
            added_start = at;
            budget -= bytes;
        }
        self.add(&new[added_start..]);
    }
}

/// Returns the patch that turns one row into another, each given in pieces. A piece whose memory
/// both rows share is not read.
pub(crate) fn diff(old: &[&[u8]], new: &[&[u8]]) -> Vec<u8> {
    let indexes: HashMap<_, _> = old.iter().copied().map(std::ptr::from_ref).zip(0..).collect();
    let mut patch = Patch::default();
    let (mut old_next, mut new_next, mut old_start) = (0, 0, 0);
    for (index, &piece) in new.iter().enumerate() {
        let found = indexes.get(&std::ptr::from_ref(piece)).filter(|found| **found >= old_next);
        let Some(&found) = found else { continue };
        let skipped = joined(&old[old_next..found]);
        patch.compare(&skipped, old_start, &joined(&new[new_next..index]));
        let start = old_start + skipped.len();
        patch.copy(start..start + piece.len());
        (old_next, new_next, old_start) = (found + 1, index + 1, start + piece.len());
    }
    patch.compare(&joined(&old[old_next..]), old_start, &joined(&new[new_next..]));
    patch.end_step(&[]);
    patch.steps.bytes
}

pub(crate) fn joined<'a>(pieces: &[&'a [u8]]) -> Cow<'a, [u8]> {
    match pieces {
        [piece] => Cow::Borrowed(piece),
        _ => Cow::Owned(pieces.concat()),
    }
}

/// Returns the row that `patch` makes of `old`.
pub fn apply(old: &[u8], patch: &[u8]) -> Result<Vec<u8>, FormatError> {
    let mut fields = FieldReader::at(patch, 0, Structure::Table);
    // The budget keeps a few patches from describing a huge row.
    let mut new = Vec::with_capacity(old.len() + patch.len());
    let mut budget = old.len();
    while fields.end().is_err() {
        let start = fields.u32()? as usize;
        let bytes = fields.u32()? as usize;
        let copied = old.get(start..start + bytes).filter(|_| bytes <= budget);
        new.extend_from_slice(
            copied.ok_or_else(|| fields.refuse("range of a patch", start as u64))?,
        );
        budget -= bytes;
        let added_bytes = fields.u32()? as usize;
        new.extend_from_slice(fields.raw(added_bytes)?);
    }
    Ok(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_restores_the_row_and_is_as_short_as_the_changes() {
        for seed in 0..400 {
            let mut random = fastrand::Rng::with_seed(seed);
            let values = [1, 2, 255, 255][random.usize(..4)];
            let old: Vec<u8> = (0..random.usize(..5_000)).map(|_| random.u8(..values)).collect();
            let mut new = old.clone();
            for _ in 0..3 {
                let start = random.usize(..=new.len());
                let end = new.len().min(start + random.usize(..100));
                new.splice(start..end, (0..random.usize(..100)).map(|_| random.u8(..values)));
            }

            let patch = diff(&[&old], &[&new]);

            assert_eq!(apply(&old, &patch), Ok(new), "seed {seed}");
            assert!(values < 255 || patch.len() < 600, "seed {seed}: {} bytes", patch.len());
        }
    }

    #[test]
    fn patch_of_a_large_row_is_as_short_as_the_changes() {
        let mut old = vec![0; 4 << 20];
        fastrand::Rng::with_seed(1).fill(&mut old);
        let mut new = old.clone();
        for number in 1..=20 {
            new.drain(number * 100_000..number * 100_000 + 48);
        }

        let patch = diff(&[&old], &[&new]);

        assert!(apply(&old, &patch) == Ok(new));
        assert!(patch.len() < 20 * 48, "{} bytes", patch.len());
    }

    #[test]
    fn invalid_patch_is_rejected() {
        let step = b"\x01\0\0\0\x03\0\0\0\x01\0\0\0s";

        assert_eq!(apply(b"crown", step).unwrap(), b"rows");
        assert!(apply(b"cro", step).is_err());
        assert!(apply(b"crown", &step[..12]).is_err());
        assert!(apply(b"crown", &step.repeat(2)).is_err());
    }
}
