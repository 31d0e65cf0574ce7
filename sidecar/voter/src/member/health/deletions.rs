//! Waits until the nodes have carried out a deletion (`PROTOCOL.md` 38).
//!
//! A node confirms a deletion in its health reports, which every voter gets. While a caller waits,
//! the answers to those reports repeat the deletion, so it needs neither a session nor a leader.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::OperationId;
use palisade_sidecar_metadata::wire::session::health::{HealthReport, ORDERED_DELETIONS_MAX};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::board::Received;
use crate::member::metadata_role::MetadataRole;
use crate::raft::{Deletion, LoggedDeletion};

/// The leader's push usually arrives within this time, so a deletion is repeated only after it.
const REPEAT_AFTER: Duration = Duration::from_millis(50);

#[derive(Debug)]
struct Awaited {
    deletion: Deletion,
    since: Instant,
}

/// The deletions for which callers wait on this voter.
#[derive(Debug, Default)]
pub(super) struct AwaitedDeletions {
    /// Each caller holds the only strong reference to its entry.
    awaited: Mutex<Vec<Weak<Awaited>>>,
    reported: Notify,
}

impl AwaitedDeletions {
    /// Lets the callers examine the stored reports again.
    pub(super) fn wake(&self) {
        self.reported.notify_waiters();
    }

    /// Takes note of a stored report. Returns the streams that the node should have confirmed by
    /// now.
    pub(super) fn answer(&self, node: NodeId, report: &HealthReport) -> Vec<Uuid> {
        let mut held: Vec<_> = self.lock().iter().filter_map(Weak::upgrade).collect();
        held.retain(|awaited| awaited.deletion.holders.contains(&node));
        if !held.is_empty() {
            self.wake();
        }
        let Some(deleted) = &report.deleted else { return Vec::new() };
        let overdue = held.iter().filter(|awaited| awaited.since.elapsed() >= REPEAT_AFTER);
        let streams = overdue.flat_map(|awaited| &awaited.deletion.streams);
        let unconfirmed = streams.filter(|stream| !deleted.contains(stream));
        unconfirmed.take(ORDERED_DELETIONS_MAX).copied().collect()
    }

    /// The deletion is awaited until the result is dropped.
    fn add(&self, deletion: Deletion) -> Arc<Awaited> {
        let awaited = Arc::new(Awaited { deletion, since: Instant::now() });
        self.lock().push(Arc::downgrade(&awaited));
        awaited
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Awaited>>> {
        // The list is valid at every step, so a poisoned lock is safe to use.
        let mut all = self.awaited.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|awaited| awaited.strong_count() > 0);
        all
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
        let until = Instant::now() + within;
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
        let awaited = board.deletions.add(deletion);
        let deletion = &awaited.deletion;
        let mut with_replicas = deletion.holders.clone();
        let mut serving = deletion.settled_owners.clone();
        loop {
            let reported = board.deletions.reported.notified();
            let progress_of = |node: &NodeId| {
                let received = self.registered_report(*node);
                received.map_or(Progress::Unknown, |last| Progress::of(&last, &awaited))
            };
            with_replicas.retain(|node| progress_of(node) != Progress::Deleted);
            serving.retain(|node| progress_of(node) == Progress::Unknown);
            let mut able = deletion.able_to_serve(&with_replicas);
            able.extend(&serving);
            if able.is_empty() {
                return Ok(());
            }
            if Instant::now() >= until {
                let view = self.view();
                let names: BTreeSet<_> = able.iter().map(|node| view.node_name(*node)).collect();
                return Err(names.into_iter().collect());
            }
            // The next round tells a timeout from a report.
            let _ = timeout_at(until, reported).await;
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

/// How far a node has carried out a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Unknown,
    /// The node serves the stream no more. Its replicas could still elect an owner after a restart.
    Fenced,
    Deleted,
}

impl Progress {
    fn of(received: &Received, awaited: &Awaited) -> Progress {
        let HealthReport { deleted, fenced, .. } = &*received.report;
        let mut left = awaited.deletion.streams.clone();
        match deleted {
            Some(deleted) => left.retain(|stream| !deleted.contains(stream)),
            // A node of release 0.4.0 cannot confirm a deletion. It carries out the leader's push,
            // so it counts once it has shown that it is up.
            None if received.at > awaited.since => left.clear(),
            None => {}
        }
        if left.is_empty() {
            Progress::Deleted
        } else if received.is_closed || left.iter().all(|stream| fenced.contains(stream)) {
            // The epochs of a process end with it.
            Progress::Fenced
        } else {
            Progress::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn holder_is_told_of_an_awaited_deletion_until_it_confirms_or_the_caller_leaves() {
        let stream = Uuid::from_u128(7);
        let mut deletion = Deletion::default();
        deletion.streams.push(stream);
        deletion.holders.insert(NodeId::of(1));
        let deletions = AwaitedDeletions::default();
        let answer = |node, deleted| {
            deletions.answer(NodeId::of(node), &HealthReport { deleted, ..HealthReport::default() })
        };

        let awaited = deletions.add(deletion);
        assert!(answer(1, Some(Vec::new())).is_empty(), "the leader's push is on its way");
        tokio::time::advance(REPEAT_AFTER).await;

        assert_eq!(answer(1, Some(Vec::new())), [stream]);
        assert!(answer(1, Some(vec![stream])).is_empty());
        assert!(answer(2, Some(Vec::new())).is_empty(), "this node has no replica");
        assert!(answer(1, None).is_empty(), "this node does not know such orders");
        drop(awaited);
        assert!(answer(1, Some(Vec::new())).is_empty());
    }
}
