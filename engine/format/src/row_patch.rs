//! The difference between two versions of a table's row. A patch is a sequence of steps, each of
//! which copies a range of the old row and then adds new bytes.
//!
//! | bytes | field of a step |
//! |---|---|
//! | 4, 4 | start and length of the range |
//! | 4 + n | the new bytes |
//!
//! A patch copies no more bytes than the old row has.

use std::collections::HashMap;
use std::ops::Range;

use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldVec};

/// The shortest range that is worth a step.
const MATCH_BYTES: usize = 32;

/// Returns the patch that turns `old` into `new`. It copies no more than `old` has.
pub fn diff(old: &[u8], new: &[u8]) -> Vec<u8> {
    let blocks = old.chunks_exact(MATCH_BYTES).enumerate().rev();
    let starts: HashMap<_, _> = blocks.map(|(index, it)| (it, index * MATCH_BYTES)).collect();
    let mut patch = FieldVec::default();
    let mut add_step = |copied: Range<usize>, added: &[u8]| {
        [copied.start, copied.len(), added.len()].into_iter().for_each(|it| patch.count(it));
        patch.raw(added);
    };
    let mut copied = 0..0;
    let mut added_start = 0;
    let mut at = 0;
    let mut budget = old.len();
    while let Some(block) = new.get(at..at + MATCH_BYTES).filter(|_| budget > 0) {
        let Some(&start) = starts.get(block) else {
            at += 1;
            continue;
        };
        let pairs = old[start..].iter().zip(&new[at..]).take(budget);
        let bytes = pairs.take_while(|(old, new)| old == new).count();
        add_step(std::mem::replace(&mut copied, start..start + bytes), &new[added_start..at]);
        (added_start, at, budget) = (at + bytes, at + bytes, budget - bytes);
    }
    add_step(copied, &new[added_start..]);
    patch.bytes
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

            let patch = diff(&old, &new);

            assert_eq!(apply(&old, &patch), Ok(new), "seed {seed}");
            assert!(values < 255 || patch.len() < 600, "seed {seed}: {} bytes", patch.len());
        }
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
