//! A voter's current list of members, and the lock that allows one change of them at a time.

use std::sync::{Arc, Mutex, PoisonError};

use openraft::StoredMembership;

use super::members::Members;
use crate::raft::{RaftId, VoterNode};

/// Caches the [`Members`] of the newest membership entry in the log.
#[derive(Debug)]
pub(crate) struct Roster {
    /// The `--peers` list, which applies until the log has a membership entry.
    initial_peers: Vec<(String, String)>,
    cached: Mutex<Arc<Members>>,
    change_lock: tokio::sync::Mutex<()>,
}

impl Roster {
    pub(crate) fn new(initial_peers: Vec<(String, String)>) -> Roster {
        Roster { initial_peers, cached: Mutex::default(), change_lock: Default::default() }
    }

    /// Returns the members of `stored`.
    pub(crate) fn members(&self, stored: &StoredMembership<RaftId, VoterNode>) -> Arc<Members> {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        // Before the first entry there is nothing to compare. After it, compare the whole log id,
        // because an entry that replaced another one has the same index.
        if stored.log_id().is_none() || cached.log_id() != *stored.log_id() {
            *cached = Arc::new(Members::of(stored, &self.initial_peers));
        }
        Arc::clone(&cached)
    }

    /// Returns a guard for one membership change, or `None` while another is in progress.
    pub(crate) fn begin_change(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        self.change_lock.try_lock().ok()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use openraft::{CommittedLeaderId, LogId, Membership};

    use super::*;

    fn entry_at_index_7(term: u64, name: &str) -> StoredMembership<RaftId, VoterNode> {
        let nodes = BTreeMap::from([(1, VoterNode { name: name.into(), address: "a:1".into() })]);
        let log_id = LogId::new(CommittedLeaderId::new(term, 1), 7);
        StoredMembership::new(Some(log_id), Membership::new(vec![BTreeSet::from([1])], nodes))
    }

    #[test]
    fn entry_that_replaces_another_at_the_same_index_refreshes_the_members() {
        let roster = Roster::new(Vec::new());
        let first = roster.members(&entry_at_index_7(1, "old"));

        assert!(Arc::ptr_eq(&first, &roster.members(&entry_at_index_7(1, "old"))));
        assert!(roster.members(&entry_at_index_7(2, "new")).by_name("new").is_some());
    }

    #[test]
    fn only_one_change_runs_at_a_time() {
        let roster = Roster::new(Vec::new());

        let change = roster.begin_change().unwrap();
        assert!(roster.begin_change().is_none());
        drop(change);

        assert!(roster.begin_change().is_some());
    }
}
