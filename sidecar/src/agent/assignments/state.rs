//! [`Assignments`]: the partitions that the metadata leader has granted to this node, and the
//! results that must outlive a session. It does no I/O.

use palisade_engine::id::PartitionId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use palisade_sidecar_metadata::state::CompactionConfig;
use palisade_sidecar_metadata::wire::session::health::LearnerProgress;
use palisade_sidecar_metadata::wire::session::{
    GrantFrame, GrantReport, GrantReportOutcome, MetadataPoint, Push,
};
use tokio::sync::Notify;

use super::deletions::Deletions;
use super::inbox::{Effect, OutOfSequence, PushInbox};
use super::restoring::RestoringStreams;
use crate::agent::sync::lock;

/// The grants of one node. The applied metadata point never moves backwards.
#[derive(Debug, Default)]
pub(crate) struct Assignments {
    inbox: Mutex<PushInbox>,
    pub(crate) restoring: RestoringStreams,
    pub(crate) deletions: Deletions,
    /// The streams of this node's replicas that the metadata does not know.
    unclaimed: Mutex<BTreeSet<u128>>,
    /// The progress of the learners of this node's partitions.
    learners: Mutex<Vec<LearnerProgress>>,
    /// The point of the last push that has been applied to the engine.
    applied: Mutex<MetadataPoint>,
    /// The newest report of each partition. Every new session sends them again, because the
    /// previous leader may have failed before it acted on them.
    retained: Mutex<BTreeMap<PartitionId, GrantReport>>,
    /// The partitions whose retained report was made outside a session, and is not sent yet.
    queued: Mutex<BTreeSet<PartitionId>>,
    /// Partitions whose grant could not be applied because the disk is full.
    disk_full: Mutex<BTreeSet<PartitionId>>,
    revoked: Notify,
    change_granted: Notify,
    /// How many epochs were released because the node stopped or failed.
    released: AtomicUsize,
}

impl Assignments {
    pub(crate) fn new(restoring: RestoringStreams) -> Assignments {
        Assignments { restoring, ..Assignments::default() }
    }

    pub(crate) fn set_compactions(
        &self,
        at: MetadataPoint,
        streams: Vec<(u128, CompactionConfig)>,
    ) {
        for (stream, config) in streams {
            lock(&self.inbox).set_compaction(at, stream, config);
        }
    }

    pub(crate) fn set_learners(&self, learners: Vec<LearnerProgress>) {
        *lock(&self.learners) = learners;
    }

    pub(crate) fn learners(&self) -> Vec<LearnerProgress> {
        lock(&self.learners).clone()
    }

    pub(crate) fn set_unclaimed(&self, streams: Vec<u128>) {
        *lock(&self.unclaimed) = streams.into_iter().collect();
    }

    pub(crate) fn unclaimed(&self) -> BTreeSet<u128> {
        lock(&self.unclaimed).clone()
    }

    /// Gives read access to the grants. Holds a lock, so drop the result before awaiting.
    pub(crate) fn inbox(&self) -> impl Deref<Target = PushInbox> + '_ {
        lock(&self.inbox)
    }

    /// See [`PushInbox::begin_session`].
    pub(crate) fn begin_session(&self) {
        lock(&self.inbox).begin_session();
    }

    /// See [`PushInbox::take`].
    pub(crate) fn receive(&self, push: Push) -> Result<Option<Effect>, OutOfSequence> {
        let mut inbox = lock(&self.inbox);
        let effect = inbox.take(push)?;
        if effect.is_some() {
            // A grant that was never applied ends without a revocation.
            lock(&self.disk_full).retain(|partition| inbox.epoch_of(*partition).is_some());
        }
        if effect.iter().flat_map(|it| &it.granted).any(|grant| !grant.joining.is_empty()) {
            self.change_granted.notify_one();
        }
        Ok(effect)
    }

    /// Waits for a grant whose replica set is changing.
    pub(super) async fn change_granted(&self) {
        self.change_granted.notified().await;
    }

    /// See [`PushInbox::drop_stale`].
    pub(crate) fn drop_stale(&self, push: &Push) {
        lock(&self.inbox).drop_stale(push);
    }

    /// See [`PushInbox::mark_unapplied`].
    pub(crate) fn mark_unapplied(&self, partition: PartitionId) {
        lock(&self.inbox).mark_unapplied(partition);
    }

    /// See [`PushInbox::mark_unknown`].
    pub(crate) fn mark_unknown(&self, partition: PartitionId) {
        lock(&self.inbox).mark_unknown(partition);
    }

    pub(crate) fn applied(&self) -> MetadataPoint {
        *lock(&self.applied)
    }

    pub(crate) fn set_applied(&self, at: MetadataPoint) {
        let before = std::mem::replace(&mut *lock(&self.applied), at);
        assert!(before <= at, "the inbox drops pushes that are older than the applied point");
    }

    /// Retains reports for later sessions.
    ///
    /// A release is final for its epoch. An older event of that epoch may still be queued, and a
    /// leader that misses the release has to wait for a whole lease.
    pub(crate) fn retain_reports<'r>(&self, reports: impl IntoIterator<Item = &'r GrantReport>) {
        let mut retained = lock(&self.retained);
        for report in reports {
            let is_outdated = retained.get(&report.partition).is_some_and(|known| {
                match (is_release(known), is_release(report)) {
                    (true, _) => report.epoch <= known.epoch,
                    // This node may have elected itself since, and the leader must learn of that.
                    (false, true) => report.epoch < known.epoch,
                    (false, false) => false,
                }
            });
            // The push that revokes a deleted stream may come after its deletion.
            if !is_outdated && !self.deletions.is_deleted(report.partition.stream.0) {
                retained.insert(report.partition, report.clone());
            }
        }
    }

    /// Retains a report, and has the open session send it, if there is one.
    pub(super) fn queue_report(&self, report: GrantReport) {
        self.retain_reports([&report]);
        lock(&self.queued).insert(report.partition);
    }

    pub(super) fn take_queued_reports(&self) -> Vec<GrantReport> {
        let queued = std::mem::take(&mut *lock(&self.queued));
        queued.iter().filter_map(|partition| lock(&self.retained).get(partition).cloned()).collect()
    }

    /// Records the results of a push's revocations. A release is retained until its partition is
    /// granted again, because the leader may fail before it has named the next owner.
    pub(crate) fn record_revocations(&self, revoked: &[GrantReport], granted: &[GrantFrame]) {
        for report in revoked {
            self.clear_disk_full(report.partition);
        }
        self.retain_reports(revoked.iter().filter(|report| is_release(report)));
        let mut retained = lock(&self.retained);
        for grant in granted {
            if retained.get(&grant.partition).is_some_and(is_release) {
                retained.remove(&grant.partition);
            }
        }
    }

    /// Retains a `Ready` report, unless the engine has sent the more detailed `ReadyWith` for the
    /// same epoch.
    pub(crate) fn retain_ready(&self, report: &GrantReport) {
        assert_eq!(report.outcome, GrantReportOutcome::Ready);
        let is_more_detailed = |known: &GrantReport| {
            known.epoch == report.epoch
                && matches!(known.outcome, GrantReportOutcome::ReadyWith { .. })
        };
        let mut retained = lock(&self.retained);
        if !retained.get(&report.partition).is_some_and(is_more_detailed) {
            retained.insert(report.partition, report.clone());
        }
    }

    /// Returns the reports that a new session must send, releases first. The leader counts ready
    /// grants up and released ones down, and it never counted the grants that these releases end.
    pub(crate) fn retained_reports(&self) -> Vec<GrantReport> {
        let mut reports: Vec<_> = lock(&self.retained).values().cloned().collect();
        reports.sort_by_key(|report| !is_release(report));
        reports
    }

    /// Drops the retained reports and the compaction settings of deleted streams.
    pub(crate) fn forget_streams(&self, streams: &BTreeSet<u128>) {
        streams.iter().for_each(|stream| lock(&self.inbox).forget_compaction(*stream));
        lock(&self.retained).retain(|partition, _| !streams.contains(&partition.stream.0));
    }

    /// Records that a grant failed on a full disk. Returns whether that is new for this partition.
    pub(crate) fn mark_disk_full(&self, partition: PartitionId) -> bool {
        lock(&self.disk_full).insert(partition)
    }

    pub(crate) fn clear_disk_full(&self, partition: PartitionId) {
        lock(&self.disk_full).remove(&partition);
    }

    pub(crate) fn is_disk_full(&self, partition: PartitionId) -> bool {
        lock(&self.disk_full).contains(&partition)
    }

    pub(crate) fn disk_full_partitions(&self) -> BTreeSet<PartitionId> {
        lock(&self.disk_full).clone()
    }

    /// Signals that a grant was revoked, possibly because its stream was deleted.
    pub(crate) fn notify_revoked(&self) {
        self.revoked.notify_one();
    }

    /// Waits for [`notify_revoked`](Self::notify_revoked).
    pub(crate) async fn revoked(&self) {
        self.revoked.notified().await;
    }

    pub(crate) fn count_released(&self, epochs: usize) {
        self.released.fetch_add(epochs, Ordering::Relaxed);
    }

    pub(crate) fn released(&self) -> usize {
        self.released.load(Ordering::Relaxed)
    }
}

/// Returns whether a report says that its epoch no longer acknowledges appends or serves reads.
pub(crate) fn is_release(report: &GrantReport) -> bool {
    report.outcome == GrantReportOutcome::Released
}

#[cfg(test)]
mod tests {
    use GrantReportOutcome::{Fenced, Ready, ReadyWith, Released};
    use palisade_sidecar_metadata::wire::session::GrantChange;

    use super::*;

    fn report(index: u32, epoch: u64, outcome: GrantReportOutcome) -> GrantReport {
        GrantReport { partition: PartitionId::new(1, index), epoch, outcome }
    }

    #[test]
    fn release_is_retained_until_a_later_epoch_reports() {
        let assignments = Assignments::default();
        let after = |epoch, outcome| {
            assignments.retain_reports([&report(0, epoch, outcome)]);
            let retained = assignments.retained_reports().remove(0);
            (retained.epoch, retained.outcome)
        };

        assert_eq!(after(5, Ready), (5, Ready));
        assert_eq!(after(5, Released), (5, Released));
        assert_eq!(after(5, Fenced { promised: 6 }), (5, Released));
        assert_eq!(after(7, Ready), (7, Ready));
        assert_eq!(after(5, Released), (7, Ready));
    }

    #[test]
    fn revocation_clears_a_full_disk_and_is_resent_first() {
        let assignments = Assignments::default();
        let released = [report(1, 5, Released)];
        assignments.retain_ready(&report(0, 5, Ready));
        assert!(assignments.mark_disk_full(released[0].partition));

        assignments.record_revocations(&released, &[]);

        assert!(!assignments.is_disk_full(released[0].partition));
        assert_eq!(assignments.retained_reports(), [report(1, 5, Released), report(0, 5, Ready)]);
    }

    #[test]
    fn plain_ready_report_does_not_replace_a_detailed_one() {
        let assignments = Assignments::default();
        let detailed = [report(0, 5, ReadyWith { self_elected: vec![4] })];
        assignments.retain_reports(&detailed);

        assignments.retain_ready(&report(0, 5, Ready));
        assert_eq!(assignments.retained_reports(), detailed);

        assignments.forget_streams(&BTreeSet::from([1]));
        assert!(assignments.retained_reports().is_empty());
    }

    #[test]
    #[should_panic(expected = "older than the applied point")]
    fn applied_point_never_moves_backwards() {
        let assignments = Assignments::default();
        assignments.set_applied(MetadataPoint { lineage: 1, index: 9 });

        assignments.set_applied(MetadataPoint { lineage: 1, index: 8 });
    }

    #[test]
    fn full_disk_is_forgotten_with_a_grant_that_was_never_applied() {
        let assignments = Assignments::default();
        assignments.mark_disk_full(PartitionId::new(1, 0));

        let change = GrantChange::Full(Vec::new());
        assignments.receive(Push { at: MetadataPoint::default(), change, more: false }).unwrap();

        assert!(assignments.disk_full_partitions().is_empty());
    }
}
