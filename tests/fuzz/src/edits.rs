//! Turns a fuzzer's bytes into changes of files. Each change takes eight bytes:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the kind of change |
//! | 1 | the file |
//! | 2 | the block, among those that are not all zeros |
//! | 2 | the position in that block |
//! | 1 | the bits to flip |
//! | 1 | for a forgery, the distance to the four bytes that hide it from every CRC-32 |

use std::path::{Path, PathBuf};

pub(crate) const EDIT_BYTES: usize = 8;
const EDITS_MAX: usize = 8;
const BLOCK_BYTES: usize = 4096;

/// The paths and the contents of some files.
pub(crate) type Files = Vec<(PathBuf, Vec<u8>)>;

/// Applies the edits to those files that `is_target` selects. Returns whether one was a forgery.
pub(crate) fn apply(files: &mut Files, is_target: impl Fn(&Path) -> bool, edits: &[u8]) -> bool {
    let mut has_forged = false;
    for edit in edits.as_chunks::<EDIT_BYTES>().0.iter().take(EDITS_MAX) {
        let [kind, file, block_low, block_high, at_low, at_high, bits, distance] = *edit;
        let targets: Vec<_> = (0..files.len()).filter(|it| is_target(&files[*it].0)).collect();
        let Some(&file) = pick(&targets, file.into()) else { break };
        let bytes = &mut files[file].1;
        let used = bytes.chunks(BLOCK_BYTES).enumerate().filter(|(_, it)| **it != [0; BLOCK_BYTES]);
        let blocks: Vec<_> = used.map(|(index, _)| index * BLOCK_BYTES).collect();
        let Some(&start) = pick(&blocks, u16::from_le_bytes([block_low, block_high])) else {
            continue;
        };
        let end = bytes.len().min(start + BLOCK_BYTES);
        let at = start + usize::from(u16::from_le_bytes([at_low, at_high])) % (end - start);
        match kind % 16 {
            0 => bytes.truncate(at),
            1 => bytes[at..end].fill(0),
            2 => drop(files.remove(file)),
            // A write that the device has sent to the wrong place.
            3 => {
                let from = *pick(&blocks, bits.into()).expect("there is a block");
                let length = (end - start).min(bytes.len() - from);
                bytes.copy_within(from..from + length, start);
            }
            4..8 => bytes[at] ^= bits,
            _ => has_forged |= forge(&mut bytes[at..], bits, distance),
        }
    }
    has_forged
}

fn pick<T>(items: &[T], number: u16) -> Option<&T> {
    items.get(usize::from(number).checked_rem(items.len())?)
}

/// Flips `bits` in the first byte, and changes four later bytes so that every CRC-32 that covers
/// both stays the same. This works in any format, because a CRC is linear.
fn forge(bytes: &mut [u8], bits: u8, distance: u8) -> bool {
    let mut change = vec![0; 1 + usize::from(distance)];
    let unchanged = crc32fast::hash(&change);
    change[0] = bits;
    change.extend((crc32fast::hash(&change) ^ unchanged).to_le_bytes());
    let Some(target) = bytes.get_mut(..change.len()) else { return false };
    target.iter_mut().zip(change).for_each(|(byte, change)| *byte ^= change);
    true
}

/// The first byte of an input selects the directory.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    (0..16).map(|kind| vec![kind, kind, kind / 2, kind % 3, 0, 13 + 4 * kind, 0, 1, 8]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgery_changes_the_bytes_but_not_their_checksum() {
        let original: Vec<u8> = (0..=255).collect();
        let mut forged = original.clone();

        assert!(forge(&mut forged[20..], 0x81, 30));

        assert_eq!(forged[20], 20 ^ 0x81);
        assert_eq!(crc32fast::hash(&forged), crc32fast::hash(&original));
    }
}
