//! Objects in memory, behind requests that are slow, fail, hang and lose their answers.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use crate::{Listed, Listing, ObjectStore, Request, StoreError};

/// What a [`SimulatedStore`] does to requests. Each share is from 0 to 1. The default is no fault.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Faults {
    /// The share of requests that fail without an effect.
    pub failures: f64,
    /// The share of requests that take effect, and then fail.
    pub lost_answers: f64,
    /// The share of requests that never end.
    pub hangs: f64,
    /// Each request takes a random time up to this.
    pub delay_max: Duration,
}

/// A store in memory. Its faults follow from a seed, and its clock is tokio's.
#[derive(Debug)]
pub struct SimulatedStore(Mutex<State>);

#[derive(Debug)]
struct State {
    objects: BTreeMap<String, (Bytes, SystemTime)>,
    faults: Faults,
    random: fastrand::Rng,
    created: Instant,
    requests: u64,
}

impl SimulatedStore {
    /// Creates an empty store without faults.
    #[must_use]
    pub fn new(seed: u64) -> SimulatedStore {
        SimulatedStore(Mutex::new(State {
            objects: BTreeMap::new(),
            faults: Faults::default(),
            random: fastrand::Rng::with_seed(seed),
            created: Instant::now(),
            requests: 0,
        }))
    }

    /// Sets the faults of later requests.
    pub fn set_faults(&self, faults: Faults) {
        self.state().faults = faults;
    }

    /// Returns the number of requests so far.
    #[must_use]
    pub fn requests(&self) -> u64 {
        self.state().requests
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request<'a, T: Send + 'a>(
        &'a self,
        verb: &'static str,
        name: &'a str,
        work: impl FnOnce(&mut State) -> T + Send + 'a,
    ) -> Request<'a, T> {
        Box::pin(async move {
            let (faults, delay, draw) = {
                let mut state = self.state();
                state.requests += 1;
                let delay = state.faults.delay_max.mul_f64(state.random.f64());
                (state.faults, delay, state.random.f64())
            };
            if !delay.is_zero() {
                sleep(delay).await;
            }
            if draw < faults.hangs {
                std::future::pending::<()>().await;
            }
            if draw < faults.hangs + faults.failures {
                return Err(StoreError::new(verb, name, "an injected failure"));
            }
            let answer = work(&mut self.state());
            if draw < faults.hangs + faults.failures + faults.lost_answers {
                return Err(StoreError::new(verb, name, "an injected loss of the answer"));
            }
            Ok(answer)
        })
    }
}

impl fmt::Display for SimulatedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a simulated store")
    }
}

impl ObjectStore for SimulatedStore {
    fn put<'a>(&'a self, name: &'a str, parts: Vec<Bytes>) -> Request<'a, ()> {
        self.request("write", name, move |state| {
            let modified = SystemTime::UNIX_EPOCH + state.created.elapsed();
            state.objects.insert(name.to_owned(), (parts.concat().into(), modified));
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Request<'a, Option<Bytes>> {
        self.request("read", name, move |state| state.objects.get(name).map(|it| it.0.clone()))
    }

    fn list<'a>(&'a self, folder: &'a str) -> Request<'a, Listing> {
        self.request("list", folder, move |state| {
            // The character after `/` is `0`.
            let objects = state.objects.range(format!("{folder}/")..format!("{folder}0"));
            let listed = objects.map(|(name, (content, modified))| {
                (name.clone(), Listed { bytes: content.len() as u64, modified: *modified })
            });
            listed.collect()
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Request<'a, ()> {
        self.request("delete", name, move |state| drop(state.objects.remove(name)))
    }

    fn exists(&self) -> Request<'_, bool> {
        self.request("list", "the store", |state| !state.objects.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_lost_answer_leaves_its_object() {
        let store = SimulatedStore::new(1);
        let none = Faults::default();
        let mut outcomes = Vec::new();

        for (name, faults) in [
            ("a/failed", Faults { failures: 1.0, ..none }),
            ("a/lost", Faults { lost_answers: 1.0, ..none }),
            ("a/hung", Faults { hangs: 1.0, ..none }),
        ] {
            store.set_faults(faults);
            let ended = timeout(Duration::from_secs(60), store.put(name, Vec::new())).await;
            outcomes.push(ended.ok().map(|answer| answer.is_ok()));
        }

        store.set_faults(none);
        assert_eq!(outcomes, [Some(false), Some(false), None]);
        assert_eq!(Vec::from_iter(store.list("a").await.unwrap().into_keys()), ["a/lost"]);
    }
}
