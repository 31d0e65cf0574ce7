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

pub(super) struct KeyMap {
    hasher: SipHasher13,
    slots: Vec<Slot>,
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
        self.slots[at] = slot;
        self.free -= usize::from(is_new);
        true
    }

    /// Returns whether the map has `key` at a later offset.
    pub(super) fn is_replaced(&self, key: &[u8], offset: Offset) -> bool {
        let distance = self.slots[self.find(key).0][4].checked_sub(1);
        distance.is_some_and(|it| self.offsets.start.0 + u64::from(it) > offset.0)
    }

    /// Returns the index of the key's slot or of the empty one for it, and a slot with its hash.
    fn find(&self, key: &[u8]) -> (usize, Slot) {
        let (hash, mut slot) = (self.hasher.hash(key).as_bytes(), [0; 5]);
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
        let (old, new) = (9u64.to_le_bytes(), end.to_le_bytes());
        assert!(map.is_replaced(&old, Offset(8)) && !map.is_replaced(&old, Offset(9)));
        assert!(!map.is_replaced(&new, Offset(0)));
        assert!(map.insert(&old, Offset(end)) && !map.insert(&old, Offset(1 << 33)));
    }
}
