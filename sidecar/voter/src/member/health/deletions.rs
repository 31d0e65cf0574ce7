//! Waits until the nodes have carried out a deletion (`PROTOCOL.md` 38).
//!
//! A node confirms a deletion in its health reports, which every voter gets. While a caller waits,
//! the answers to those reports repeat the deletion, so it needs neither a session nor a leader.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use palisade_sidecar_metadata::state::{NodeId, OperationId};
use palisade_sidecar_metadata::wire::session::health::{HealthReport, ORDERED_DELETIONS_MAX};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::board::Received;
use crate::member::metadata_role::MetadataRole;
use crate::raft::{Deletion, LoggedDeletion};

/// The deletions for which callers wait on this voter.
#[derive(Debug, Default)]
pub(super) struct AwaitedDeletions {
    /// Each caller holds the only strong reference to its entry.
    awaited: Mutex<Vec<Weak<Deletion>>>,
    reported: Notify,
}

impl AwaitedDeletions {
    /// Wakes the callers if a stored report may confirm a deletion. Returns the streams that the
    /// node has yet to confirm.
    pub(super) fn answer(&self, node: NodeId, report: &HealthReport) -> Vec<Uuid> {
        let awaited: Vec<_> = self.lock().iter().filter_map(Weak::upgrade).collect();
        if report.deleted.as_ref().is_none_or(|deleted| !deleted.is_empty()) {
            self.reported.notify_waiters();
        }
        let Some(deleted) = &report.deleted else { return Vec::new() };
        let held = awaited.iter().filter(|deletion| deletion.holders.contains(&node));
        let streams = held.flat_map(|deletion| &deletion.streams);
        let unconfirmed = streams.filter(|stream| !deleted.contains(stream));
        unconfirmed.take(ORDERED_DELETIONS_MAX).copied().collect()
    }

    /// The deletion is awaited until the result is dropped.
    fn add(&self, deletion: Deletion) -> Arc<Deletion> {
        let deletion = Arc::new(deletion);
        self.lock().push(Arc::downgrade(&deletion));
        deletion
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Deletion>>> {
        // The list is valid at every step, so a poisoned lock is safe to use.
        let mut awaited = self.awaited.lock().unwrap_or_else(PoisonError::into_inner);
        awaited.retain(|deletion| deletion.strong_count() > 0);
        awaited
    }
}

impl MetadataRole {
    /// Returns the log index at which `operation` has deleted a stream of this name, if this voter
    /// remembers that.
    #[must_use]
    pub fn deletion_index(&self, operation: OperationId, name: &str) -> Option<u64> {
        let logged = self.logged_deletion(operation)?;
        let is_published = logged.index <= self.view().index;
        (logged.name == name && is_published).then_some(logged.index)
    }

    /// Waits until too few replicas are left to serve the stream that `operation` has deleted at
    /// the log index `index`, which this voter must have applied.
    ///
    /// # Errors
    ///
    /// The names of the nodes that could still serve the stream when `within` has passed.
    pub async fn confirm_deletion(
        &self,
        operation: OperationId,
        index: u64,
        within: Duration,
    ) -> Result<(), Vec<String>> {
        let began = Instant::now();
        let until = began + within;
        let deletion = match self.logged_deletion(operation) {
            Some(logged) => Deletion::clone(&logged.deletion),
            None => {
                // A repeated operation has a later index than its first attempt, which deleted.
                let view = self.view();
                let deleted_at = view.operation(operation).map_or(index, |first| first.index);
                Deletion::with_unknown_sets(deleted_at, &view)
            }
        };
        let board = &self.voter.health_reports;
        let deletion = board.deletions.add(deletion);
        // An owner that is not needed for the seal serves reads until it has deleted its replica
        // too, so the nodes that are up get a moment more.
        let stragglers_until = until.min(began + self.timings().renew);
        let mut unconfirmed = deletion.holders.clone();
        loop {
            let reported = board.deletions.reported.notified();
            let mut has_stragglers = false;
            unconfirmed.retain(|node| {
                let Some(received) = self.registered_report(*node) else { return true };
                let is_confirmed = confirms(&received, &deletion, began);
                let is_up = received.is_current(self.voter.report_fresh_for());
                has_stragglers |= is_up && !is_confirmed;
                !is_confirmed
            });
            let able = deletion.able_to_serve(&unconfirmed);
            let wait_until = if able.is_empty() { stragglers_until } else { until };
            if able.is_empty() && (!has_stragglers || Instant::now() >= wait_until) {
                return Ok(());
            }
            if Instant::now() >= wait_until {
                let view = self.view();
                let names: BTreeSet<_> = able.iter().map(|node| view.node_name(*node)).collect();
                return Err(names.into_iter().collect());
            }
            // The next round tells a timeout from a report.
            let _ = timeout_at(wait_until, reported).await;
        }
    }

    /// Returns the deletions that this voter has applied after the log index `index`.
    pub(crate) fn deletions_after(&self, index: u64) -> Vec<LoggedDeletion> {
        self.voter.node.machine().deletions().after(index).cloned().collect()
    }

    fn logged_deletion(&self, operation: OperationId) -> Option<LoggedDeletion> {
        self.voter.node.machine().deletions().of(operation).cloned()
    }

    /// Returns a node's last report, unless it is from another process, such as a clone.
    fn registered_report(&self, node: NodeId) -> Option<Received> {
        let received = self.voter.health_reports.latest(node)?;
        received.is_of(self.view().node(node)?).then_some(received)
    }
}

/// A node of release 0.4.0 cannot confirm a deletion. It carries out the leader's push, so it
/// counts once it has shown that it is up.
fn confirms(received: &Received, deletion: &Deletion, awaited_since: Instant) -> bool {
    match &received.report.deleted {
        Some(deleted) => deletion.streams.iter().all(|stream| deleted.contains(stream)),
        None => received.at > awaited_since,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holder_is_told_of_an_awaited_deletion_until_it_confirms_or_the_caller_leaves() {
        let stream = Uuid::from_u128(7);
        let mut deletion = Deletion::default();
        deletion.streams.push(stream);
        deletion.holders.insert(NodeId(1));
        let deletions = AwaitedDeletions::default();
        let answer = |node, deleted| {
            deletions.answer(NodeId(node), &HealthReport { deleted, ..HealthReport::default() })
        };

        let awaited = deletions.add(deletion);

        assert_eq!(answer(1, Some(Vec::new())), [stream]);
        assert!(answer(1, Some(vec![stream])).is_empty());
        assert!(answer(2, Some(Vec::new())).is_empty(), "this node has no replica");
        assert!(answer(1, None).is_empty(), "this node does not know such orders");
        drop(awaited);
        assert!(answer(1, Some(Vec::new())).is_empty());
    }
}
