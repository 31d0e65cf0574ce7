//! The leader's record of what each follower has acknowledged, and of the followers that have since
//! lost acknowledged entries.
//!
//! openraft assumes that an acknowledged entry is never lost, so a follower that was restored from
//! a backup would break its bookkeeping. The leader hides such a response from openraft, and tells
//! the follower to halt.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::Vote;
use palisade_sidecar_metadata::host::HashMap;
use uuid::Uuid;

use super::types::RaftId;

/// A handle to the table. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Followers(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
struct Table {
    /// The leader's vote, to which the entries belong.
    vote: Vote<RaftId>,
    by_id: HashMap<RaftId, Follower>,
}

#[derive(Clone, Copy, Debug)]
struct Follower {
    /// The highest index that the follower has acknowledged.
    acknowledged: u64,
    /// Set if a process has shown that it lacks that entry. It holds the process's run id.
    lost_by: Option<Uuid>,
}

impl Followers {
    /// Returns the highest index that a follower has acknowledged under `vote`.
    pub(super) fn acknowledged(&self, vote: Vote<RaftId>, id: RaftId) -> Option<u64> {
        let table = self.lock();
        table.by_id.get(&id).filter(|_| table.vote == vote).map(|follower| follower.acknowledged)
    }

    pub(super) fn note_acknowledged(&self, vote: Vote<RaftId>, id: RaftId, index: u64) {
        let mut table = self.lock();
        if vote > table.vote {
            *table = Table { vote, by_id: HashMap::default() };
        }
        let is_newer = table.by_id.get(&id).is_none_or(|known| known.acknowledged <= index);
        if vote == table.vote && is_newer {
            table.by_id.insert(id, Follower { acknowledged: index, lost_by: None });
        }
    }

    /// Records that the process `run` lacks entries that this follower has acknowledged.
    pub(super) fn note_lost(&self, id: RaftId, run: Uuid) {
        if let Some(follower) = self.lock().by_id.get_mut(&id) {
            follower.lost_by = Some(run);
        }
    }

    /// Returns the index that a follower acknowledged under `vote`, if its process `run` has lost
    /// it.
    pub(crate) fn lost(&self, vote: Vote<RaftId>, id: RaftId, run: Uuid) -> Option<u64> {
        let table = self.lock();
        let follower = table.by_id.get(&id).filter(|_| table.vote == vote)?;
        (follower.lost_by == Some(run)).then_some(follower.acknowledged)
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
