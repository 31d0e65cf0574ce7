//! Works through the lists in a request.

use std::collections::{BTreeSet, HashSet};
use std::hash::Hash;

use futures_util::stream::{FuturesOrdered, StreamExt};

use crate::wire::{ErrorCode, Failure};

pub(crate) fn each<T, U>(
    items: impl IntoIterator<Item = T>,
    convert: impl FnMut(T) -> U,
) -> Vec<U> {
    items.into_iter().map(convert).collect()
}

/// Runs `work` on up to `at_once` items at a time. The results keep the order of the items.
pub(crate) async fn in_parallel<'a, T, F: Future>(
    items: &'a [T],
    at_once: usize,
    work: impl Fn(&'a T) -> F,
) -> Vec<F::Output> {
    let mut running = FuturesOrdered::new();
    let mut results = Vec::new();
    for item in items {
        if running.len() == at_once {
            results.extend(running.next().await);
        }
        running.push_back(work(item));
    }
    while let Some(result) = running.next().await {
        results.push(result);
    }
    results
}

/// Drops repeats, with which a small request could ask for a huge response.
pub(crate) fn distinct<T: Clone + Eq + Hash>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.into_iter().filter(|item| seen.insert(item.clone())).collect()
}

/// The items that one request names more than once, perhaps with different settings.
pub(crate) struct Repeats<T>(BTreeSet<T>);

impl<T: Copy + Ord> Repeats<T> {
    pub(crate) fn among(items: impl Iterator<Item = T>) -> Repeats<T> {
        let mut seen = BTreeSet::new();
        Repeats(items.filter(|item| !seen.insert(*item)).collect())
    }

    pub(crate) fn check(&self, item: T) -> Result<(), Failure> {
        if self.0.contains(&item) {
            Err(ErrorCode::INVALID_REQUEST.because("the request names this twice"))
        } else {
            Ok(())
        }
    }
}
