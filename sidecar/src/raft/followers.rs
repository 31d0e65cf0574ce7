//! What each follower has acknowledged to this voter while it leads, and which of them has lost
//! some of that since.
//!
//! openraft assumes that an acknowledged entry stays: a follower that was restored from a backup
//! breaks the leader's own bookkeeping. So the leader keeps such an answer from openraft, and tells
//! the follower to halt.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::Vote;
use uuid::Uuid;

use super::types::RaftId;

/// A handle of the table; clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Followers(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
struct Table {
    /// The leadership that the entries belong to.
    vote: Vote<RaftId>,
    by_id: BTreeMap<RaftId, Follower>,
}

#[derive(Clone, Copy, Debug)]
struct Follower {
    /// The highest index that it has acknowledged.
    acknowledged: u64,
    /// Set if a process has shown that it lacks that entry: its run, if it told one.
    lost_by: Option<Option<Uuid>>,
}

impl Followers {
    /// The highest index that a follower has acknowledged under `vote`.
    pub(super) fn acknowledged(&self, vote: Vote<RaftId>, id: RaftId) -> Option<u64> {
        let table = self.lock();
        table.by_id.get(&id).filter(|_| table.vote == vote).map(|follower| follower.acknowledged)
    }

    pub(super) fn note_acknowledged(&self, vote: Vote<RaftId>, id: RaftId, index: u64) {
        let mut table = self.lock();
        if vote > table.vote {
            *table = Table { vote, by_id: BTreeMap::new() };
        }
        let is_news = table.by_id.get(&id).is_none_or(|known| known.acknowledged <= index);
        if vote == table.vote && is_news {
            table.by_id.insert(id, Follower { acknowledged: index, lost_by: None });
        }
    }

    /// Notes that the process `run` lacks entries that this follower has acknowledged.
    pub(super) fn note_lost(&self, id: RaftId, run: Option<Uuid>) {
        if let Some(follower) = self.lock().by_id.get_mut(&id) {
            follower.lost_by = Some(run);
        }
    }

    /// The index that a follower acknowledged under `vote`, if its process `run` no longer has it.
    pub(crate) fn lost(&self, vote: Vote<RaftId>, id: RaftId, run: Option<Uuid>) -> Option<u64> {
        let table = self.lock();
        let follower = table.by_id.get(&id).filter(|_| table.vote == vote)?;
        (follower.lost_by == Some(run)).then_some(follower.acknowledged)
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
