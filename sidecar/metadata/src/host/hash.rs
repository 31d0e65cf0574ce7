//! Hash tables whose order repeats in a simulation. Even dropping a table can wake tasks in its
//! order.

use std::hash::{BuildHasher, DefaultHasher, RandomState};

pub type HashMap<K, V> = std::collections::HashMap<K, V, HashState>;
pub type HashSet<T> = std::collections::HashSet<T, HashState>;

/// Random keys on a real host, and fixed ones on a simulated host.
#[derive(Clone, Debug)]
pub struct HashState(Option<RandomState>);

impl Default for HashState {
    fn default() -> HashState {
        HashState(super::simulated().is_none().then(RandomState::new))
    }
}

impl BuildHasher for HashState {
    type Hasher = DefaultHasher;

    #[inline]
    fn build_hasher(&self) -> DefaultHasher {
        self.0.as_ref().map_or_else(DefaultHasher::new, RandomState::build_hasher)
    }
}
