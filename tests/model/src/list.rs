//! A short list without a heap allocation, so that copying a state is one `memcpy`.

use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut};

/// At most `N` items.
#[derive(Clone, Copy, Debug)]
pub(crate) struct List<T, const N: usize> {
    count: u8,
    items: [T; N],
}

impl<T: Copy + Default, const N: usize> List<T, N> {
    pub(crate) fn of(items: &[T]) -> Self {
        let mut list = Self::default();
        items.iter().for_each(|item| list.push(*item));
        list
    }

    pub(crate) fn count(&self) -> u8 {
        self.count
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() == N
    }

    pub(crate) fn push(&mut self, item: T) {
        assert!(!self.is_full(), "the limits of a scope keep every list short enough");
        self.items[usize::from(self.count)] = item;
        self.count += 1;
    }

    pub(crate) fn truncate(&mut self, count: u8) {
        self.count = self.count.min(count);
    }

    pub(crate) fn retain(&mut self, keeps: impl Fn(&T) -> bool) {
        let before = *self;
        self.count = 0;
        before.iter().filter(|item| keeps(item)).for_each(|item| self.push(*item));
    }
}

impl<T: Copy + Default, const N: usize> Default for List<T, N> {
    fn default() -> Self {
        List { count: 0, items: [T::default(); N] }
    }
}

impl<T, const N: usize> Deref for List<T, N> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items[..usize::from(self.count)]
    }
}

impl<T, const N: usize> DerefMut for List<T, N> {
    fn deref_mut(&mut self) -> &mut [T] {
        &mut self.items[..usize::from(self.count)]
    }
}

impl<T: PartialEq, const N: usize> PartialEq for List<T, N> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Eq, const N: usize> Eq for List<T, N> {}

impl<T: Hash, const N: usize> Hash for List<T, N> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (**self).hash(hasher);
    }
}
