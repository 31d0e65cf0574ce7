//! Sorting for code that is not hot.
//!
//! The standard library compiles its sort, about 8 KB of machine code, for every element type and
//! comparison. Every `collect` into a B-tree includes one too. These methods share a single sort.

use std::cmp::Ordering;

/// Stable sorts that order a list of indexes, and then move each element once. They allocate.
pub trait IndirectSort<T> {
    /// Like [`slice::sort_by`].
    fn sort_indirect_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn sort_indirect_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.sort_indirect_by(|one, other| key(one).cmp(&key(other)));
    }

    /// Like [`slice::sort`].
    fn sort_indirect(&mut self)
    where
        T: Ord,
    {
        self.sort_indirect_by(T::cmp);
    }
}

impl<T> IndirectSort<T> for [T] {
    fn sort_indirect_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let sources = sort_indexes(self.len(), &mut |one, other| compare(&self[one], &self[other]));
        permute(sources, &mut |one, other| self.swap(one, other));
    }
}

fn sort_indexes(count: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..count).collect();
    indexes.sort_by(|one, other| compare(*one, *other));
    indexes
}

/// Moves the element at `sources[i]` to `i`, one cycle of the permutation at a time.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut at = start;
        loop {
            let source = std::mem::replace(&mut sources[at], at);
            if source == start {
                break;
            }
            swap(at, source);
            at = source;
        }
    }
}

/// Builds a B-tree without sorting its items first.
pub trait CollectTree: Iterator + Sized {
    /// Like [`Iterator::collect`], but inserts the items one by one.
    fn collect_tree<C: Default + Extend<Self::Item> + FromIterator<Self::Item>>(self) -> C {
        let mut tree = C::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::{prop, proptest};

    use super::*;

    proptest! {
            #[test]
            fn order_is_that_of_the_standard_library(keys in prop::collection::vec(0u8..20, 0..100)) {
                let pairs: Vec<(u8, usize)> = keys.into_iter().zip(0..).collect();
                let mut sorted = pairs.clone();
    let mut expected = pairs.clone();

                sorted.sort_indirect_by_key(|pair| pair.0);
                expected.sort_by_key(|pair| pair.0);

                assert_eq!(sorted, expected);
                let tree: BTreeMap<_, _> = pairs.iter().copied().collect_tree();
                assert_eq!(tree, BTreeMap::from_iter(pairs));
            }
        }
}
