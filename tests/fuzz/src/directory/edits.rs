//! Turns a fuzzer's bytes into changes of files. Each change takes 13 bytes:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the kind of change, and in the upper half the width of a new value |
//! | 1 | the file |
//! | 1 | the structure in that file, counted from its end |
//! | 2 | the byte in that structure |
//! | 8 | a value |

use std::borrow::Cow;
use std::path::Path;

use fastrand::Rng;
use palisade_engine::id::BLOCK_BYTES;

use super::samples::SampleFile;

const EDIT_BYTES: usize = 13;
const EDITS_MAX: usize = 6;

/// A directory after some edits.
pub(super) struct Edited {
    pub(super) files: Vec<(&'static SampleFile, Cow<'static, [u8]>)>,
    /// Whether a change was hidden from the checksums.
    pub(super) is_forged: bool,
}

impl Edited {
    /// Applies the edits to those files that `is_target` selects.
    pub(super) fn new(
        files: &'static [SampleFile],
        is_target: impl Fn(&Path) -> bool,
        edits: &[u8],
    ) -> Edited {
        let files = files.iter().map(|file| (file, Cow::from(&file.bytes))).collect();
        let mut edited = Edited { files, is_forged: false };
        for edit in edits.as_chunks().0.iter().take(EDITS_MAX) {
            edited.apply(*edit, &is_target);
        }
        edited
    }

    /// Returns `None` if there is nothing left to change at that place.
    fn apply(&mut self, edit: [u8; EDIT_BYTES], is_target: impl Fn(&Path) -> bool) -> Option<()> {
        let [kind, file, structure, at_low, at_high, value @ ..] = edit;
        let targets: Vec<_> =
            (0..self.files.len()).filter(|it| is_target(&self.files[*it].0.path)).collect();
        let index = *pick(&targets, file)?;
        if kind % 16 == 0 {
            self.files.remove(index);
            return Some(());
        }
        let (sample, bytes) = &mut self.files[index];
        let bytes = bytes.to_mut();
        let number = u16::from_le_bytes([at_low, at_high]);
        let at = pick(&sample.structures, structure)?.position(number.into());
        let block_of = |at: usize| at - at % BLOCK_BYTES..(at + 1).next_multiple_of(BLOCK_BYTES);
        match kind % 16 {
            1 => bytes.truncate(at),
            2 => bytes.get_mut(at..block_of(at).end)?.fill(0),
            // A write that the device has sent to the wrong place.
            3 => {
                let from = block_of(pick(&sample.structures, value[0])?.position(0));
                bytes.get_mut(block_of(at))?.copy_from_slice(sample.bytes.get(from)?);
            }
            4 | 5 => *bytes.get_mut(at)? ^= value[0],
            6 => forge(bytes.get_mut(at..)?, value[0], value[1])?,
            how => {
                let field = bytes.get_mut(at..at + (1 << (kind >> 4 & 3)))?;
                match how {
                    7..10 => field[0] = field[0].wrapping_add(value[0]),
                    10 => field.fill(0xff),
                    _ => field.copy_from_slice(&value[..field.len()]),
                }
                let around = sample.structures.iter().rev().filter(|it| it.contains(at));
                around.for_each(|structure| structure.seal(bytes));
            }
        }
        self.is_forged |= kind % 16 >= 6;
        Some(())
    }
}

/// Counts from the end, where a file has its newest structures.
fn pick<T>(items: &[T], number: u8) -> Option<&T> {
    items.iter().nth_back(usize::from(number).checked_rem(items.len())?)
}

/// Flips `bits` in the first byte, and changes four later bytes so that every CRC-32 that covers
/// both stays the same. Unlike a corrected checksum, this also keeps a segment's chain intact.
fn forge(bytes: &mut [u8], bits: u8, distance: u8) -> Option<()> {
    let mut change = vec![0; 1 + usize::from(distance)];
    let unchanged = crc32fast::hash(&change);
    change[0] = bits;
    change.extend((crc32fast::hash(&change) ^ unchanged).to_le_bytes());
    let target = bytes.get_mut(..change.len())?;
    target.iter_mut().zip(change).for_each(|(byte, change)| *byte ^= change);
    Some(())
}

/// Adds or replaces one whole edit. Changes of single bytes rarely give a field an extreme value.
pub(crate) fn mutate(input: &mut Vec<u8>, random: &mut Rng) {
    let small = random.u64(..40);
    let blocks = random.u64(..8) * BLOCK_BYTES as u64;
    let values = [0, small, !small, blocks, blocks.wrapping_neg(), 1 << random.u8(..64)];
    let structures = [random.u8(..3), random.u8(..10), random.u8(..)];
    let positions = [4 * random.u16(3..24), random.u16(..500)];
    let place = [random.u8(..), random.u8(..), structures[random.usize(..3)]];
    let at = positions[random.usize(..2)];
    let value = values[random.usize(..values.len())];
    let kept = random.usize(..=(input.len().saturating_sub(1) / EDIT_BYTES).min(EDITS_MAX - 1));
    input.resize(1 + kept * EDIT_BYTES, 0);
    input[0] ^= 1 << random.u8(..8);
    input.extend([&place[..], &at.to_le_bytes(), &value.to_le_bytes()].concat());
}

/// Each kind of edit with some flags, and a few edits at once.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let edit =
        |kind: u8| [0x30 + kind, kind / 2, kind % 3, 16 + 8 * kind, 0, 1, 8, 0, 0, 0, 0, 0, 0];
    let with = |flags| (0..12).map(move |kind| [&[flags], &edit(kind)[..]].concat());
    let several = |kind| [vec![5], [kind, kind + 1, kind + 2].map(edit).concat()].concat();
    [1, 6, 15].into_iter().flat_map(with).chain([2, 7].map(several)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgery_changes_the_bytes_but_not_their_checksum() {
        let original: Vec<u8> = (0..=255).collect();
        let mut forged = original.clone();

        forge(&mut forged[20..], 0x81, 30).unwrap();

        assert_eq!(forged[20], 20 ^ 0x81);
        assert_eq!(crc32fast::hash(&forged), crc32fast::hash(&original));
    }
}
