//! The state of an owner that has followers: the progress of each, and whether the epoch is ready.
//! It does no I/O.

use std::time::Duration;

use palisade_engine_format::entries::Entries;
use palisade_engine_format::id::{Epoch, NodeId, Offset, StorageId};
use palisade_engine_format::{LogPoint, Member};

use crate::lag_meter::{LagMeter, ReplicaLag};
use crate::log_match::Points;
use crate::log_start::LogStart;
use crate::message::{Append, Body, Unable};
use crate::progress::{ConfirmationRound, Progress, ReplicaProgress, Stage};

/// The owner's view of its followers in one epoch.
#[derive(Debug)]
pub struct Leader {
    /// The epoch, and the offset at which its records begin.
    start: LogPoint,
    elected_itself: bool,
    /// The marker of the epoch is durable on the ack quorum.
    is_ready: bool,
    /// A task is watching whether the ack quorum becomes reachable again.
    is_watched: bool,
    /// A task is bringing an ack quorum to the log start.
    is_trimming: bool,
    log_start: LogStart,
    progress: Progress,
    lag: LagMeter,
}

/// The result of applying a follower's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Received {
    /// The message is stale, or comes from a storage that is not a replica.
    Ignored,
    /// The follower's progress has changed.
    Progress,
    /// A member or a learner has promised this higher epoch.
    Refused(Epoch),
    /// The follower must be asked again to begin the epoch.
    Retry,
    /// The follower has gone offline.
    Offline,
}

impl Leader {
    pub fn new(
        start: LogPoint,
        elected_itself: bool,
        progress: Progress,
        log_start: LogStart,
        now: Duration,
    ) -> Leader {
        let lag = LagMeter::new(&progress, start, now);
        Leader {
            start,
            elected_itself,
            is_ready: false,
            is_watched: false,
            is_trimming: false,
            log_start,
            progress,
            lag,
        }
    }

    pub fn log_start(&self) -> &LogStart {
        &self.log_start
    }

    pub fn log_start_mut(&mut self) -> &mut LogStart {
        &mut self.log_start
    }

    /// The offset to which the owner may trim, because the rest of an ack quorum has done so.
    pub fn agreed_start(&self) -> Offset {
        self.progress.trimmed(self.log_start.target())
    }

    /// Returns whether an ack quorum has the epoch's log start, given that the owner has `own`.
    pub fn is_trimmed(&self, own: Offset) -> bool {
        self.progress.trimmed(own) >= self.log_start.target()
    }

    /// Records whether a task is trimming the replicas, and returns the previous value.
    pub fn set_trimming(&mut self, is_trimming: bool) -> bool {
        std::mem::replace(&mut self.is_trimming, is_trimming)
    }

    /// The followers that are not known to have the epoch's log start, and can be sent it.
    pub fn untrimmed(&mut self) -> impl Iterator<Item = &mut ReplicaProgress> {
        let target = self.log_start.target();
        self.progress
            .replicas
            .iter_mut()
            .filter(move |it| it.is_receiving() && it.log_start < target)
    }

    /// Records a replica's durable log start. A replica that has lost data may have lost a trim
    /// too, so its answer says nothing about earlier epochs.
    pub fn record_start(&mut self, mut from: Member, start: Offset, is_intact: bool) {
        match self.progress.replica_on(from.node, from.storage) {
            Some(replica) => (replica.log_start, from) = (start, replica.member),
            None if self.log_start.unheard().any(|member| member == from) => {}
            None => return,
        }
        if is_intact {
            self.log_start.record_answer(from, start);
        }
    }

    /// The promise with which this epoch's election sealed the earlier sets. Their former members
    /// are asked for no higher one, which would make them reject their removal.
    pub fn sealing_epoch(&self) -> Epoch {
        let epoch = self.epoch();
        if epoch.ballot() == 0 { Epoch::promise_of(epoch.term()) } else { epoch }
    }

    /// Returns whether `member` has left the replica set, and its log start is still needed.
    pub fn awaits_former(&self, member: Member) -> bool {
        self.log_start.unheard().any(|it| it == member)
            && self.progress.replicas.iter().all(|it| it.member != member)
    }

    pub fn epoch(&self) -> Epoch {
        self.start.epoch
    }

    pub fn start(&self) -> Offset {
        self.start.end
    }

    pub fn elected_itself(&self) -> bool {
        self.elected_itself
    }

    pub fn is_ready(&self) -> bool {
        self.is_ready
    }

    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    pub fn replica(&mut self, member: Member) -> Option<&mut ReplicaProgress> {
        self.progress.replica(member)
    }

    /// The followers that receive new entries as they are appended.
    pub fn streaming(&mut self) -> impl Iterator<Item = &mut ReplicaProgress> {
        self.progress.replicas.iter_mut().filter(|replica| replica.stage == Stage::Following)
    }

    /// The followers that have not been asked to begin the epoch.
    pub fn unreached(&self) -> Vec<Member> {
        let unreached =
            self.progress.replicas.iter().filter(|replica| replica.stage == Stage::Unreachable);
        unreached.map(|replica| replica.member).collect()
    }

    pub fn set_learners(&mut self, learners: &[Member]) {
        self.progress.set_learners(learners);
    }

    /// Starts a round in which every follower confirms the epoch.
    pub fn begin_confirmation(&mut self) -> ConfirmationRound {
        self.progress.begin_confirmation()
    }

    /// Returns the followers that are not in sync. The previous sample was due at `before`.
    pub fn sample_lag(
        &mut self,
        durable: LogPoint,
        before: Duration,
        now: Duration,
    ) -> Vec<ReplicaLag> {
        self.lag.skip_to(before);
        self.lag.sample(&self.progress, durable, now)
    }

    /// Returns whether every follower had the whole log at the last sample. No sample is needed
    /// until the partition changes.
    pub fn is_at_rest(&self) -> bool {
        self.lag.is_at_rest()
    }

    /// Records that the marker is on the ack quorum. Returns `true` the first time.
    pub fn mark_ready(&mut self) -> bool {
        !std::mem::replace(&mut self.is_ready, true)
    }

    /// Records that a node is connected. Returns `false` if its storage is not a replica.
    pub fn connect(&mut self, node: NodeId, storage: StorageId) -> bool {
        let Some(replica) = self.progress.replica_on(node, storage) else { return false };
        replica.stage = Stage::Beginning;
        replica.compaction = None;
        true
    }

    pub fn disconnect(&mut self, node: NodeId) {
        // A node whose disk was replaced appears twice: as the old member and as a learner.
        for replica in
            self.progress.replicas.iter_mut().filter(|replica| replica.member.node == node)
        {
            if !matches!(replica.stage, Stage::Refused(_)) {
                replica.stage = Stage::Unreachable;
            }
        }
    }

    /// Returns `true` if the ack quorum is unreachable, and the caller must start watching it.
    pub fn begin_watch(&mut self) -> bool {
        self.is_ready
            && !self.progress.reaches_quorum()
            && !std::mem::replace(&mut self.is_watched, true)
    }

    pub fn end_watch(&mut self) {
        self.is_watched = false;
    }

    /// Applies a message from a follower. `points` are those of the owner's log.
    pub fn receive(&mut self, from: Member, body: &Body, points: Points<'_>) -> Received {
        let Some(replica) = self.progress.replica_on(from.node, from.storage) else {
            return Received::Ignored;
        };
        match *body {
            Body::Begun { last, has_lost_end, .. }
                if matches!(replica.stage, Stage::Beginning | Stage::Offline) =>
            {
                if has_lost_end {
                    // Forget its progress, so that it counts for nothing beyond the current
                    // committed point, which it is sent next.
                    replica.matched = LogPoint::START;
                }
                replica.stage = Stage::Following;
                replica.send_from(points.floor(last));
            }
            Body::Missing { number, has } if replica.is_current(number) => {
                replica.send_from(points.floor(has))
            }
            Body::Refused { promised, .. } => {
                replica.stage = Stage::Refused(promised);
                return Received::Refused(promised);
            }
            // This answers a repeated `Begin`, which is sent again if it is still needed.
            Body::Unable(Unable::Busy) if replica.is_receiving() => return Received::Ignored,
            Body::Unable(Unable::NotBegun | Unable::Busy) => {
                replica.stage = Stage::Unreachable;
                return Received::Retry;
            }
            Body::Unable(Unable::Offline) if replica.stage != Stage::Offline => {
                replica.stage = Stage::Offline;
                return Received::Offline;
            }
            Body::Report { number, durable } => replica.apply_report(number, durable),
            Body::Compaction(ref state) => replica.compaction = Some(state.clone()),
            // This includes late replies to requests sent before this node became the owner.
            _ => return Received::Ignored,
        }
        Received::Progress
    }
}

impl ReplicaProgress {
    /// Builds the next append message for this replica, and records it as sent.
    pub fn append(
        &mut self,
        entries: Entries,
        after: LogPoint,
        committed: LogPoint,
        log_start: Offset,
    ) -> Append {
        self.announced = (committed, log_start);
        let wants_report = std::mem::take(&mut self.needs_report);
        let number = self.note_sent(after, entries.bytes());
        Append { number, entries, committed, log_start, wants_report }
    }

    /// Builds an append message without entries.
    pub fn watermarks(&mut self, committed: LogPoint, log_start: Offset) -> Append {
        let entries = Entries::new(self.sent, Vec::new());
        self.append(entries, self.sent, committed, log_start)
    }

    /// Switches to catch-up: the next entries are no longer in memory.
    pub fn fall_behind(&mut self) {
        self.stage = Stage::CatchingUp;
    }

    /// Ends the catch-up: the next entries are in memory.
    pub fn resume_streaming(&mut self) {
        assert!(self.stage == Stage::CatchingUp, "only a replica in catch-up resumes");
        self.stage = Stage::Following;
    }

    /// Starts a reset of the follower's log to `to`. Returns the number of the message.
    pub fn begin_reset(&mut self, to: LogPoint) -> u64 {
        self.stage = Stage::Resetting;
        self.send_from(to);
        self.note_sent(to, 0)
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::ReplicaSet;
    use palisade_engine_format::epoch_history::EpochHistory;
    use palisade_engine_format::rules::Rules;

    use super::*;

    fn member(id: u8) -> Member {
        Member { node: NodeId::new(id.into()).unwrap(), storage: StorageId(id.into()) }
    }

    /// Member 1 leads the members 1 and 2, both of which are needed.
    fn leader() -> Leader {
        let epoch = Epoch::named(1, member(1).node);
        let set = ReplicaSet { members: vec![member(1), member(2)], ack_quorum: 2 };
        let progress = Progress::new(epoch, &set, member(1).storage, Rules::default());
        Leader::new(
            LogPoint::new(epoch, Offset::ZERO),
            false,
            progress,
            LogStart::new(Offset::ZERO, Vec::new()),
            Duration::ZERO,
        )
    }

    #[test]
    fn report_counts_only_from_the_storage_in_the_replica_set() {
        let mut leader = leader();
        let epochs = EpochHistory::default();
        let points = Points::new(&epochs, Offset::ZERO, Offset::ZERO);
        let durable = LogPoint::new(leader.epoch(), Offset(5));
        let report = Body::Report { number: 1, durable };
        let new_disk = Member { storage: member(9).storage, ..member(2) };

        assert_eq!(leader.receive(new_disk, &report, points), Received::Ignored);
        assert_eq!(leader.progress().committed(durable), None);
        assert_eq!(leader.receive(member(2), &report, points), Received::Progress);
        assert_eq!(leader.progress().committed(durable), Some(durable));
    }

    #[test]
    fn lost_quorum_is_watched_once() {
        let mut leader = leader();
        assert!(leader.connect(member(2).node, member(2).storage));
        leader.mark_ready();

        leader.disconnect(member(2).node);
        assert!(leader.begin_watch());
        assert!(!leader.begin_watch());
    }
}
