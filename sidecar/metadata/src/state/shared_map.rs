//! A sorted copy-on-write map.
//!
//! Each applied entry creates a new view while readers keep the old one. With 100,000 streams, a
//! plain map would be copied in full for every entry. Here a clone copies only the list of leaves,
//! and a change copies one leaf.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A leaf longer than this is split in two.
const LEAF_MAX: usize = 128;

/// A sorted map whose clones share unchanged leaves. It serialises like any other map.
#[derive(Clone)]
pub(super) struct SharedMap<K, V> {
    /// Sorted by key. No leaf is empty.
    leaves: Vec<Arc<Vec<(K, V)>>>,
    count: usize,
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub(super) fn len(&self) -> usize {
        self.count
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (leaf, place) = self.find(key).ok()?;
        Some(&self.leaves[leaf][place].1)
    }

    /// Returns the value for `key` mutably, after copying its leaf if a clone shares it.
    pub(super) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (leaf, place) = self.find(key).ok()?;
        Some(&mut Arc::make_mut(&mut self.leaves[leaf])[place].1)
    }

    /// Inserts a value and returns the previous one.
    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (leaf, place) = match self.find(&key) {
            Ok((leaf, place)) => {
                let entry = &mut Arc::make_mut(&mut self.leaves[leaf])[place];
                return Some(std::mem::replace(&mut entry.1, value));
            }
            Err(found) => found,
        };
        self.count += 1;
        if self.leaves.is_empty() {
            self.leaves.push(Arc::new(vec![(key, value)]));
            return None;
        }
        let entries = Arc::make_mut(&mut self.leaves[leaf]);
        entries.insert(place, (key, value));
        if entries.len() > LEAF_MAX {
            // With ascending keys nothing is inserted into the left leaf again, so leave it full.
            let is_last = place + 1 == entries.len();
            let right = entries.split_off(if is_last { LEAF_MAX } else { LEAF_MAX / 2 });
            self.leaves.insert(leaf + 1, Arc::new(right));
        }
        None
    }

    /// Removes a key and returns its value.
    pub(super) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (leaf, place) = self.find(key).ok()?;
        let entries = Arc::make_mut(&mut self.leaves[leaf]);
        let (_, value) = entries.remove(place);
        if entries.is_empty() {
            self.leaves.remove(leaf);
        }
        self.count -= 1;
        Some(value)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.leaves.iter().flat_map(|leaf| leaf.iter().map(|(key, value)| (key, value)))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// Returns the leaf and slot of a key, or those at which it would be inserted.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<(usize, usize), (usize, usize)>
    where
        K: Borrow<Q>,
    {
        let order = |entry: &(K, V)| -> std::cmp::Ordering {
            let other: &Q = entry.0.borrow();
            other.cmp(key)
        };
        let behind = self.leaves.partition_point(|leaf| order(&leaf[0]).is_le());
        let leaf = behind.saturating_sub(1);
        let Some(entries) = self.leaves.get(leaf) else { return Err((0, 0)) };
        let found = entries.binary_search_by(order);
        found.map(|place| (leaf, place)).map_err(|place| (leaf, place))
    }
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> SharedMap<K, V> {
        SharedMap { leaves: Vec::new(), count: 0 }
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> SharedMap<K, V> {
        let mut map = SharedMap::default();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord + Clone, V: Clone + PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &SharedMap<K, V>) -> bool {
        self.count == other.count && self.iter().eq(other.iter())
    }
}

impl<K: Ord + Clone, V: Clone + Eq> Eq for SharedMap<K, V> {}

impl<K: Ord + Clone + fmt::Debug, V: Clone + fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Ord + Clone + Serialize, V: Clone + Serialize> Serialize for SharedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeMap as _;
        let mut map = serializer.serialize_map(Some(self.count))?;
        for (key, value) in self.iter() {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de, K, V> Deserialize<'de> for SharedMap<K, V>
where
    K: Ord + Clone + Deserialize<'de>,
    V: Clone + Deserialize<'de>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SharedMap<K, V>, D::Error> {
        Ok(BTreeMap::deserialize(deserializer)?.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_sorted_map_and_clones_are_unaffected(
            steps in proptest::collection::vec((any::<bool>(), 0u16..600, any::<u8>()), 0..2000),
        ) {
            let mut map = SharedMap::default();
            let mut model = BTreeMap::new();
            let mut kept = (map.clone(), model.clone());
            for (number, (is_insert, key, value)) in steps.into_iter().enumerate() {
                if is_insert {
                    prop_assert_eq!(map.insert(key, value), model.insert(key, value));
                } else {
                    prop_assert_eq!(map.remove(&key), model.remove(&key));
                }
                prop_assert_eq!(map.get(&key), model.get(&key));
                if let Some(value) = map.get_mut(&(key / 2)) {
                    *value = 7;
                    model.insert(key / 2, 7);
                }
                if number == 500 {
                    kept = (map.clone(), model.clone());
                }
            }

            for (map, model) in [(map, model), kept] {
                prop_assert_eq!(map.len(), model.len());
                prop_assert!(map.iter().eq(model.iter()));
                let bytes = postcard::to_stdvec(&map).unwrap();
                prop_assert_eq!(&bytes, &postcard::to_stdvec(&model).unwrap());
                prop_assert_eq!(postcard::from_bytes::<SharedMap<u16, u8>>(&bytes).unwrap(), map);
            }
        }
    }

    #[test]
    fn a_change_copies_one_leaf() {
        let mut map: SharedMap<u32, u32> = (0..10_000).map(|key| (key, key)).collect();
        let before = map.clone();

        map.insert(5000, 1);

        let shared = map.leaves.iter().zip(&before.leaves).filter(|(a, b)| Arc::ptr_eq(a, b));
        assert_eq!(shared.count() + 1, map.leaves.len());
        assert_eq!(before.get(&5000), Some(&5000));
    }
}
