//! The counters behind the status: the load of both jobs, and a cache of the streams by policy.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::status::{DataLoad, LeaderLoad, MetadataLoad, PolicyShape};
use tokio::time::Instant;

/// Counting streams uses at most 1 / `COUNTING_SHARE` of a core, regardless of the number of
/// streams and the rate of status requests.
const COUNTING_SHARE: u32 = 50;

/// The partitions by policy, and by policy and state.
pub(crate) type Policies = (Vec<PolicyShape>, Vec<PolicyShape>);

/// The statistics of one voter.
#[derive(Debug, Default)]
pub(crate) struct Stats {
    /// The number of changes that this process has committed as the leader, without canaries.
    changes: AtomicU64,
    load: Mutex<LeaderLoad>,
    counted: Mutex<Option<Counted>>,
}

/// The cached counts for one metadata index.
#[derive(Debug)]
struct Counted {
    index: u64,
    /// The live nodes, if the metadata was not current about them.
    heard: Option<BTreeMap<NodeId, u64>>,
    policies: Policies,
    metadata: MetadataLoad,
    /// The counts are not refreshed before this time.
    next: Instant,
    /// The counts expire at this time, because the nodes' health changes without the metadata.
    expires: Instant,
}

impl Stats {
    pub(crate) fn note_changes(&self, count: usize) {
        self.changes.fetch_add(count as u64, Ordering::Relaxed);
    }

    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    pub(crate) fn load(&self) -> LeaderLoad {
        lock(&self.load).clone()
    }

    /// Adopts the load that the leader reported.
    pub(crate) fn set_load(&self, load: LeaderLoad) {
        *lock(&self.load) = load;
    }

    /// Stores the load that the nodes reported to this leader.
    pub(crate) fn set_data(&self, data: Option<DataLoad>) {
        lock(&self.load).data = data;
    }

    /// Stores the leader's rate of changes and the fill level of its proposal queue.
    pub(crate) fn set_rates(&self, changes_per_s: u64, queue_percent: u8) {
        let mut load = lock(&self.load);
        (load.changes_per_s, load.queue_percent) = (changes_per_s, queue_percent);
    }

    /// Returns the counts for the metadata at `index` and the nodes in `heard`. Calls `count` only
    /// if the cached counts are outdated and counting stays within its share of the CPU.
    pub(crate) fn counts(
        &self,
        index: u64,
        heard: Option<&BTreeMap<NodeId, u64>>,
        age_max: Duration,
        count: impl FnOnce() -> (Policies, MetadataLoad),
    ) -> (Policies, MetadataLoad) {
        let mut counted = lock(&self.counted);
        let began = Instant::now();
        if let Some(last) = &*counted {
            let is_same_input = (last.index, last.heard.as_ref()) == (index, heard);
            if began < last.next || (is_same_input && began < last.expires) {
                return (last.policies.clone(), last.metadata.clone());
            }
        }
        let (policies, metadata) = count();
        *counted = Some(Counted {
            index,
            heard: heard.cloned(),
            policies: policies.clone(),
            metadata: metadata.clone(),
            next: Instant::now() + began.elapsed() * COUNTING_SHARE,
            expires: began + age_max,
        });
        (policies, metadata)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every critical section keeps its value consistent, so a poisoned lock is safe to use.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_metadata_is_counted_once() {
        let stats = Stats::default();
        let age_max = Duration::from_secs(3600);
        let load = MetadataLoad { streams: 4, ..MetadataLoad::default() };
        stats.counts(7, None, age_max, || (Policies::default(), load.clone()));

        let (_, cached) = stats.counts(7, None, age_max, || panic!("counted again"));

        assert_eq!(cached, load);
    }

    #[test]
    fn rates_and_data_load_are_set_independently() {
        let stats = Stats::default();
        let data = Some(DataLoad { nodes: 3, ..DataLoad::default() });

        stats.set_data(data.clone());
        stats.set_rates(20, 5);

        assert_eq!(stats.load(), LeaderLoad { changes_per_s: 20, queue_percent: 5, data });
    }
}
