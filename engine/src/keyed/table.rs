//! The keys and values in memory, and their size. No I/O.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::entry::{PAIR_PREFIX_BYTES, take_pair};

#[derive(Debug, Default)]
pub(crate) struct Table {
    pairs: BTreeMap<Bytes, Bytes>,
    /// The size of a snapshot's bodies.
    bytes: usize,
}

impl Table {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.pairs.get(key)
    }

    /// Iterates in order over the keys that start with `prefix` and come after `after`.
    pub(crate) fn scan<'a>(
        &'a self,
        prefix: &'a [u8],
        after: Option<&'a [u8]>,
    ) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> {
        let after = after.filter(|after| *after >= prefix);
        let start = after.map_or(Bound::Included(prefix), Bound::Excluded);
        let pairs = self.pairs.range::<[u8], _>((start, Bound::Unbounded));
        pairs.take_while(move |(key, _)| key.starts_with(prefix))
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Stores a copy of the pair, so that the table never pins a larger buffer. Returns the
    /// previous value.
    pub(crate) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<Bytes> {
        self.bytes += value.map_or(0, |value| pair_bytes(key, value));
        let old = match (value.map(Bytes::copy_from_slice), self.pairs.get_mut(key)) {
            (Some(value), Some(old)) => Some(std::mem::replace(old, value)),
            (Some(value), None) => self.pairs.insert(Bytes::copy_from_slice(key), value),
            (None, _) => self.pairs.remove(key),
        };
        self.bytes -= old.as_ref().map_or(0, |old| pair_bytes(key, old));
        old
    }

    /// Applies the pairs of an entry. Returns `None` if the body is malformed.
    pub(super) fn apply(&mut self, mut body: &[u8]) -> Option<()> {
        while !body.is_empty() {
            let (key, value) = take_pair(&mut body)?;
            self.set(key, value);
        }
        Some(())
    }
}

pub(super) fn pair_bytes(key: &[u8], value: &[u8]) -> usize {
    PAIR_PREFIX_BYTES + key.len() + value.len()
}
