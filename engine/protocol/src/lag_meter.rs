//! Measures each follower's lag by sampling, so that appends do no extra work.
//!
//! No I/O and no clock. The results are for monitoring: no safety decision depends on them.

use std::time::Duration;

use palisade_engine_format::LogPoint;
use palisade_engine_format::id::NodeId;

use crate::progress::{Progress, ReplicaProgress, Stage};

/// A replica is in sync if it has everything that its owner had this long ago.
const IN_SYNC_WITHIN: Duration = Duration::from_secs(2);

/// The lag of a replica that is not in sync: it is unreachable, or lacks records that its owner had
/// two seconds ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaLag {
    /// The node of the replica.
    pub node: NodeId,
    /// Whether the replica is connected and accepts the owner's entries.
    pub is_reached: bool,
    /// The number of the owner's durable records that the replica has not confirmed. `None` until
    /// the replica's first confirmation in this epoch.
    pub records: Option<u64>,
    /// The time since the replica was last known to be caught up, or since the epoch began.
    pub duration: Duration,
}

/// The sampling state of one follower.
#[derive(Clone, Copy, Debug)]
struct FollowerSample {
    /// The owner's durable end at an earlier sample, which the replica has not reached yet.
    target: LogPoint,
    target_sampled_at: Duration,
    /// The replica has everything that the owner had at this time.
    caught_up_at: Option<Duration>,
}

/// The lag of the replicas in one epoch.
#[derive(Debug)]
pub(crate) struct LagMeter {
    /// The point after the epoch's marker.
    marker: LogPoint,
    began_at: Duration,
    /// In the order of the members in [`Progress`], which is fixed for an epoch.
    followers: Vec<FollowerSample>,
    /// Every follower had the whole log at the last sample.
    is_at_rest: bool,
}

impl LagMeter {
    pub(crate) fn new(progress: &Progress, marker: LogPoint, now: Duration) -> LagMeter {
        let follower =
            FollowerSample { target: marker, target_sampled_at: now, caught_up_at: None };
        let followers = vec![follower; members(progress).count()];
        LagMeter { marker, began_at: now, followers, is_at_rest: false }
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        self.is_at_rest
    }

    /// Accounts for the samples up to `time` that were skipped because the meter was at rest.
    pub(crate) fn skip_to(&mut self, time: Duration) {
        for follower in self.followers.iter_mut().filter(|_| self.is_at_rest) {
            follower.target_sampled_at = follower.target_sampled_at.max(time);
            follower.caught_up_at = Some(follower.target_sampled_at);
        }
    }

    /// Takes a sample against the owner's durable point, and returns the replicas that are not in
    /// sync.
    pub(crate) fn sample(
        &mut self,
        progress: &Progress,
        durable: LogPoint,
        now: Duration,
    ) -> Vec<ReplicaLag> {
        let durable = durable.max(self.marker);
        let mut lagging = Vec::new();
        self.is_at_rest = true;
        for (follower, replica) in self.followers.iter_mut().zip(members(progress)) {
            let is_reached =
                matches!(replica.stage, Stage::Following | Stage::CatchingUp | Stage::Resetting);
            self.is_at_rest &= is_reached && replica.matched >= durable;
            if is_reached && replica.matched >= follower.target.min(durable) {
                let at = if replica.matched >= durable { now } else { follower.target_sampled_at };
                *follower = FollowerSample {
                    target: durable,
                    target_sampled_at: now,
                    caught_up_at: Some(at),
                };
            }
            let duration = now.saturating_sub(follower.caught_up_at.unwrap_or(self.began_at));
            if !is_reached || follower.caught_up_at.is_none() || duration > IN_SYNC_WITHIN {
                let records = (replica.matched != LogPoint::START)
                    .then(|| durable.end.0.saturating_sub(replica.matched.end.0));
                lagging.push(ReplicaLag {
                    node: replica.member.node,
                    is_reached,
                    records,
                    duration,
                });
            }
        }
        lagging
    }
}

/// The other members of the replica set, without learners.
fn members(progress: &Progress) -> impl Iterator<Item = &ReplicaProgress> {
    progress.replicas.iter().filter(|replica| replica.is_voter)
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{Epoch, Offset, StorageId};
    use palisade_engine_format::rules::Rules;
    use palisade_engine_format::{Member, ReplicaSet};

    use super::*;

    fn at(end: u64) -> LogPoint {
        LogPoint::new(Epoch::named(1, NodeId::STANDALONE), Offset(end))
    }

    fn with_one_follower() -> (Progress, LagMeter) {
        let member = |id| Member { node: NodeId::new(id).unwrap(), storage: StorageId(id.into()) };
        let set = ReplicaSet { members: vec![member(1), member(2)], ack_quorum: 1 };
        let mut progress = Progress::new(at(0).epoch, &set, StorageId(1), Rules::default());
        progress.replicas[0].stage = Stage::Following;
        let meter = LagMeter::new(&progress, at(0), Duration::ZERO);
        (progress, meter)
    }

    /// Samples once a second, with (the replica's end, the owner's end); returns the lag in
    /// seconds at each sample.
    fn lags(samples: &[(Option<u64>, u64)]) -> Vec<Option<u64>> {
        let (mut progress, mut meter) = with_one_follower();
        let sample = |(second, &(matched, durable)): (u64, &(Option<u64>, u64))| {
            progress.replicas[0].matched = matched.map_or(LogPoint::START, at);
            let lagging = meter.sample(&progress, at(durable), Duration::from_secs(second));
            lagging.first().map(|lag| lag.duration.as_secs())
        };
        (1..).zip(samples).map(sample).collect()
    }

    #[test]
    fn replica_that_is_always_a_moment_behind_is_in_sync() {
        let samples = [(Some(9), 10), (Some(19), 20), (Some(29), 30), (Some(39), 40)];

        assert_eq!(lags(&samples), [None; 4]);
    }

    #[test]
    fn replica_that_is_slower_than_its_owner_lags_although_it_makes_progress() {
        let samples = [10, 13, 16, 19, 22, 25].map(Some).into_iter().zip([10, 20, 30, 40, 50, 60]);

        let lags = lags(&samples.collect::<Vec<_>>());

        assert_eq!(lags, [None, None, None, Some(3), Some(3), Some(4)]);
    }

    #[test]
    fn time_at_rest_does_not_count_as_lag() {
        let (mut progress, mut meter) = with_one_follower();
        let mut sample = |matched, durable, second| {
            progress.replicas[0].matched = at(matched);
            meter.skip_to(Duration::from_secs(second - 1));
            let lagging = meter.sample(&progress, at(durable), Duration::from_secs(second));
            (lagging.first().map(|lag| lag.duration.as_secs()), meter.is_at_rest())
        };

        let samples = [sample(5, 5, 1), sample(5, 9, 100), sample(5, 9, 104), sample(9, 9, 105)];

        assert_eq!(samples, [(None, true), (None, false), (Some(5), false), (None, true)]);
    }

    #[test]
    fn replica_is_not_in_sync_before_it_has_the_marker() {
        assert_eq!(lags(&[(None, 0), (Some(0), 0)]), [Some(1), None]);
    }
}
