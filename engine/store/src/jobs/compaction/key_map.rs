//! The latest offset of each key in a part of a log, in bounded memory. No I/O.
//!
//! It stores 128-bit hashes instead of keys. The hash is keyed, so that no producer can make two
//! keys collide.

use std::ops::Range;

use palisade_engine_format::RECORDS_PER_BATCH_MAX;
use palisade_engine_format::id::Offset;
use siphasher::sip128::SipHasher13;

/// A hash, and then the offset's distance from the base plus one. An empty slot has zeros.
type Slot = [u32; 5];

const BYTES_MAX: usize = 32 << 20;
/// A fifth of the slots stays empty.
const KEYS_MAX: usize = BYTES_MAX / size_of::<Slot>() / 5 * 4;
const _: () = assert!(KEYS_MAX >= RECORDS_PER_BATCH_MAX as usize, "any batch fits an empty map");

/// The offsets that have a bit in [`KeyMap::replaced`]. They take 8 MiB.
const BITS_MAX: usize = 1 << 26;

pub(super) struct KeyMap {
    hasher: SipHasher13,
    slots: Vec<Slot>,
    /// One bit for each of the first offsets, which saves looking its key up again.
    replaced: Vec<u8>,
    free: usize,
    offsets: Range<Offset>,
}

impl KeyMap {
    /// A map for the keys of `offsets`, or of as many of them as fit.
    pub(super) fn new(offsets: Range<Offset>, hash_key: [u8; 16]) -> KeyMap {
        let count =
            u32::try_from(offsets.end.0.saturating_sub(offsets.start.0)).unwrap_or(u32::MAX);
        let free = KEYS_MAX.min(count as usize);
        KeyMap {
            hasher: SipHasher13::new_with_key(&hash_key),
            slots: vec![[0; 5]; free + free / 4 + 1],
            replaced: vec![0; BITS_MAX.min(count as usize).div_ceil(8)],
            free,
            offsets: offsets.start..Offset(offsets.start.0 + u64::from(count)),
        }
    }

    /// Records that `key` is at `offset`, which exceeds the earlier ones. Returns `false` if the
    /// map is full.
    pub(super) fn insert(&mut self, key: &[u8], offset: Offset) -> bool {
        let (at, mut slot) = self.find(key);
        let is_new = self.slots[at][4] == 0;
        if !self.offsets.contains(&offset) || (is_new && self.free == 0) {
            return false;
        }
        slot[4] = u32::try_from(offset.0 - self.offsets.start.0 + 1).expect("it is in the range");
        if let Some(old) = self.slots[at][4].checked_sub(1)
            && let Some(bits) = self.replaced.get_mut(old as usize / 8)
        {
            *bits |= 1 << (old % 8);
        }
        self.slots[at] = slot;
        self.free -= usize::from(is_new);
        true
    }

    /// Returns whether the map has a later record than the one with `key` at `offset`.
    pub(super) fn is_replaced(&self, key: &[u8], offset: Offset) -> bool {
        self.bit(offset.0).unwrap_or_else(|| {
            let distance = self.slots[self.find(key).0][4].checked_sub(1);
            distance.is_some_and(|it| self.offsets.start.0 + u64::from(it) > offset.0)
        })
    }

    /// Returns whether each of these offsets is known to have a record that was replaced.
    pub(super) fn are_replaced(&self, offsets: Range<Offset>) -> bool {
        (offsets.start.0..offsets.end.0).all(|offset| self.bit(offset) == Some(true))
    }

    /// Returns whether one of the first of these offsets is known to have a record that was
    /// replaced. It looks at no more than a shard can afford.
    pub(super) fn has_replaced(&self, offsets: Range<Offset>) -> bool {
        (offsets.start.0..offsets.end.0).take(1 << 16).any(|offset| self.bit(offset) == Some(true))
    }

    fn bit(&self, offset: u64) -> Option<bool> {
        let at = usize::try_from(offset.checked_sub(self.offsets.start.0)?).ok()?;
        Some(self.replaced.get(at / 8)? >> (at % 8) & 1 == 1)
    }

    /// Returns the index of the key's slot or of the empty one for it, and a slot with its hash.
    fn find(&self, key: &[u8]) -> (usize, Slot) {
        let hash = self.hasher.hash(key).as_bytes();
        let mut slot = [0; 5];
        slot.iter_mut()
            .zip(hash.as_chunks().0)
            .for_each(|(word, it)| *word = u32::from_le_bytes(*it));
        let mut at = (slot[0] as usize * self.slots.len()) >> 32;
        while self.slots[at][4] != 0 && self.slots[at][..4] != slot[..4] {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        (at, slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_map_stays_within_its_memory_and_refuses_only_new_keys() {
        let mut map = KeyMap::new(Offset(5)..Offset(u64::MAX), [7; 16]);

        let end =
            (5..10_000_000u64).find(|at| !map.insert(&at.to_le_bytes(), Offset(*at))).unwrap();

        assert_eq!(end, 5 + KEYS_MAX as u64);
        assert!(size_of_val(&*map.slots) <= BYTES_MAX);
        let old = 9u64.to_le_bytes();
        let new = end.to_le_bytes();
        assert!(map.is_replaced(&old, Offset(4)) && !map.is_replaced(&old, Offset(9)));
        assert!(!map.is_replaced(&new, Offset(0)));
        assert!(map.insert(&old, Offset(end)) && !map.insert(&old, Offset(1 << 33)));
    }

    #[test]
    fn offsets_with_and_without_a_bit_are_replaced_alike() {
        let mut map = KeyMap::new(Offset::ZERO..Offset(u64::MAX), [7; 16]);
        let [a, b, c, d] = [2, 3, 4, 5].map(|it| Offset(BITS_MAX as u64 + it - 4));
        let records = [(b"x", a), (b"y", b), (b"y", c), (b"y", d)];

        assert!(records.iter().all(|(key, offset)| map.insert(*key, *offset)));

        assert_eq!(records.map(|(key, at)| map.is_replaced(key, at)), [false, true, true, false]);
        assert_eq!([a..c, b..c, b..d].map(|it| map.are_replaced(it)), [false, true, false]);
    }
}
