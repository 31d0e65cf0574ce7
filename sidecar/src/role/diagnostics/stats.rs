//! What a voter counts beside its work, for the status: the load of both jobs, and the streams by policy.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::role::context::Voter;
use crate::state::NodeId;
use crate::status::{DataLoad, LeaderLoad, MetadataLoad, PolicyShape, percent};

/// Over how long rates are taken.
const WINDOW: Duration = Duration::from_secs(2);
/// Counting streams takes at most one part in so many of a core's time, however many there are and however often the
/// status is asked for.
const COUNTING_SHARE: u32 = 50;

/// The figures of one voter.
#[derive(Debug, Default)]
pub(crate) struct Figures {
    /// Changes this process has seen admitted as the leader; canaries do not count.
    changes: AtomicU64,
    load: Mutex<LeaderLoad>,
    counted: Mutex<Option<Counted>>,
}

/// The streams by policy as of one index.
#[derive(Debug)]
struct Counted {
    index: u64,
    /// The nodes that were there, where the metadata alone did not say.
    heard: Option<BTreeMap<NodeId, u64>>,
    policies: Arc<Vec<PolicyShape>>,
    metadata: MetadataLoad,
    /// Not counted again before.
    next: Instant,
    /// Counted again after this, because the nodes' health changes without the metadata.
    expires: Instant,
}

impl Figures {
    pub(crate) fn note_changes(&self, count: usize) {
        self.changes.fetch_add(count as u64, Ordering::Relaxed);
    }

    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    pub(crate) fn load(&self) -> LeaderLoad {
        lock(&self.load).clone()
    }

    /// Takes over what the leader told.
    pub(crate) fn take_load(&self, load: LeaderLoad) {
        *lock(&self.load) = load;
    }

    /// As the leader: what the nodes told.
    pub(crate) fn set_data(&self, data: Option<DataLoad>) {
        lock(&self.load).data = data;
    }
}

impl Voter {
    /// The streams by policy, and how many of what there are; a moment old when there are very many.
    pub(crate) fn counted(
        &self,
        heard: Option<BTreeMap<NodeId, u64>>,
    ) -> (Arc<Vec<PolicyShape>>, MetadataLoad) {
        let mut counted = lock(&self.figures.counted);
        let view = self.machine.view();
        let began = Instant::now();
        if let Some(last) = &*counted
            && (began < last.next
                || ((last.index, &last.heard) == (view.index, &heard) && began < last.expires))
        {
            return (Arc::clone(&last.policies), last.metadata.clone());
        }
        let policies = Arc::new(self.health().policies(heard.as_ref()));
        let metadata = MetadataLoad::counted(&view);
        let next = Instant::now() + began.elapsed() * COUNTING_SHARE;
        *counted = Some(Counted {
            index: view.index,
            heard,
            policies: Arc::clone(&policies),
            metadata: metadata.clone(),
            next,
            expires: began + self.config.timings.renew,
        });
        (policies, metadata)
    }
}

/// As the leader, keeps the rate of changes and the fill of the queue.
pub(crate) async fn run_figures(voter: Arc<Voter>) {
    let mut before = 0;
    loop {
        sleep(WINDOW).await;
        let now = voter.figures.changes();
        if voter.leading_term().is_some() {
            let (free, all) = (voter.proposals.capacity(), voter.proposals.max_capacity());
            let mut load = lock(&voter.figures.load);
            load.changes_per_s = (now - before).div_ceil(WINDOW.as_secs());
            load.queue_percent = percent((all - free) as u64, all as u64);
        }
        before = now;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each critical section leaves its value whole at every step, so a panic elsewhere harms nothing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
