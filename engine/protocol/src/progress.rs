//! The owner's view of each replica in an epoch: how much it was sent and has synced, and hence the
//! committed point. It does no I/O.
//!
//! By `PROTOCOL.md` 10 and 13, a replica counts only through its own reports in this epoch, under
//! the storage id in the set. Nothing is committed before the epoch's marker is durable on `w`
//! members.

use std::collections::VecDeque;

use palisade_engine_format::compaction::CompactionState;
use palisade_engine_format::id::{Epoch, NodeId, Offset, StorageId};
use palisade_engine_format::rules::{Rule, Rules};
use palisade_engine_format::{LogPoint, Member, ReplicaSet};

/// The maximum size of the unacknowledged entries sent to one replica, unless a single group is
/// larger.
const IN_FLIGHT_BYTES_MAX: usize = 4 << 20;

/// The maximum number of unacknowledged messages with entries sent to one replica.
const IN_FLIGHT_MAX: usize = 256;

/// The replication state of one replica, as its owner sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The replica is unreachable, or its node answers with another storage id.
    Unreachable,
    /// The replica has been asked to begin the epoch.
    Beginning,
    /// The replica is sent new entries as they are appended.
    Following,
    /// A catch-up task sends the replica entries from disk.
    CatchingUp,
    /// The replica is being reset to the start of the owner's log.
    Resetting,
    /// The replica has promised a higher epoch.
    Refused(Epoch),
    /// The replica is offline until it is contacted again.
    Offline,
}

/// The replication progress of one replica, as its owner knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyStatus {
    /// The replica.
    pub member: Member,
    /// Whether the replica is a member of the epoch's set. If not, it is a learner and does not
    /// count towards the quorum.
    pub is_voter: bool,
    /// The point up to which the replica has matched and synced the log in this epoch.
    pub matched: LogPoint,
    /// Whether the replica is caught up and receives entries as they are appended. A learner is
    /// then ready to become a member.
    pub is_following: bool,
}

/// The owner's state for one remote replica.
#[derive(Clone, Debug)]
pub struct ReplicaProgress {
    pub member: Member,
    /// Whether the replica is a member of the epoch's set. A learner receives every entry but does
    /// not count towards the quorum.
    pub is_voter: bool,
    pub stage: Stage,
    /// The point after the last entry sent.
    pub sent: LogPoint,
    /// The point up to which the replica has matched and synced the log in this epoch.
    pub(crate) matched: LogPoint,
    /// The durable log start that the replica last reported.
    pub(crate) log_start: Offset,
    /// The compaction state that the replica has reported since it last connected.
    pub compaction: Option<Box<CompactionState>>,
    /// The committed point and log start that were last sent to the replica.
    pub(crate) announced: (LogPoint, Offset),
    /// Whether to request a report even if there is nothing to send, because the last reports may
    /// have been lost.
    pub needs_report: bool,
    /// The number of the last message sent.
    pub number: u64,
    /// The number of the last message that the replica answered, with any result.
    pub(crate) answered: u64,
    /// Rejections of messages numbered below this are stale.
    attempt: u64,
    in_flight: VecDeque<(LogPoint, usize)>,
    in_flight_bytes: usize,
}

impl ReplicaProgress {
    /// Creates the state for a replica whose next message is numbered `number + 1`.
    fn new(member: Member, is_voter: bool, number: u64) -> ReplicaProgress {
        ReplicaProgress {
            member,
            is_voter,
            stage: Stage::Unreachable,
            sent: LogPoint::START,
            matched: LogPoint::START,
            log_start: Offset::ZERO,
            compaction: None,
            announced: (LogPoint::START, Offset::ZERO),
            needs_report: false,
            number,
            answered: 0,
            attempt: 0,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
        }
    }

    /// Restarts sending from `point`, which the replica is believed to have, and forgets the
    /// messages in flight.
    pub(crate) fn send_from(&mut self, point: LogPoint) {
        self.sent = point;
        self.attempt = self.number + 1;
        self.needs_report = true;
        self.in_flight.clear();
        self.in_flight_bytes = 0;
    }

    pub fn status(&self) -> CopyStatus {
        CopyStatus {
            member: self.member,
            is_voter: self.is_voter,
            matched: self.matched,
            is_following: self.stage == Stage::Following && self.has_window(),
        }
    }

    /// The offset up to which the replica is known to have cleaned its log.
    pub fn cleaned(&self) -> Offset {
        self.compaction.as_ref().map_or(Offset::ZERO, |it| it.marks.cleaned)
    }

    /// Returns whether the replica has begun the epoch and is being sent entries.
    pub fn is_receiving(&self) -> bool {
        matches!(self.stage, Stage::Following | Stage::CatchingUp)
    }

    /// Returns whether a reply to message `number` belongs to the current attempt.
    pub(crate) fn is_current(&self, number: u64) -> bool {
        number >= self.attempt
    }

    /// Returns whether the flow-control window allows more entries to be sent.
    pub fn has_window(&self) -> bool {
        self.in_flight.len() < IN_FLIGHT_MAX && self.in_flight_bytes < IN_FLIGHT_BYTES_MAX
    }

    pub fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes
    }

    /// Returns whether the message that ends at `after` still waits for the replica's report.
    pub fn is_in_flight(&self, after: LogPoint) -> bool {
        self.is_receiving() && self.in_flight.iter().any(|(sent, _)| *sent == after)
    }

    /// Returns whether the committed point or the log start has advanced since it was last sent to
    /// the replica.
    pub fn needs_update(&self, committed: LogPoint, log_start: Offset) -> bool {
        self.announced.0 < committed || self.announced.1 < log_start
    }

    /// Records a sent message with entries up to `after`, and returns its number.
    pub(crate) fn note_sent(&mut self, after: LogPoint, bytes: usize) -> u64 {
        self.number += 1;
        if bytes > 0 {
            self.sent = after;
            self.in_flight.push_back((after, bytes));
            self.in_flight_bytes += bytes;
        }
        self.number
    }

    /// Applies a report of what the replica has matched and synced in this epoch. A reply to a
    /// reset completes the reset, but a reply to an earlier message does not.
    pub(crate) fn apply_report(&mut self, number: u64, durable: LogPoint) {
        if self.stage == Stage::Resetting && self.is_current(number) {
            self.stage = Stage::Following;
        }
        self.answered = self.answered.max(number);
        self.matched = self.matched.max(durable);
        while let Some((_, bytes)) = self.in_flight.pop_front_if(|(after, _)| *after <= durable) {
            self.in_flight_bytes -= bytes;
        }
    }
}

/// A round of leadership confirmation. For each replica, it holds the first message number whose
/// reply counts.
#[derive(Clone, Debug)]
pub struct ConfirmationRound(Vec<(Member, u64)>);

/// The progress of all remote replicas in one epoch.
#[derive(Clone, Debug)]
pub struct Progress {
    epoch: Epoch,
    ack_quorum: usize,
    /// Whether the owner's own storage is in the set.
    is_member: bool,
    rules: Rules,
    pub replicas: Vec<ReplicaProgress>,
    /// The highest message number of any removed learner. A learner that is added again would
    /// ignore lower numbers as stale.
    dropped: u64,
}

impl Progress {
    /// Creates the progress of a new epoch, in which no replica has replied yet.
    pub fn new(epoch: Epoch, set: &ReplicaSet, own: StorageId, rules: Rules) -> Progress {
        let others = set.members.iter().filter(|member| member.storage != own);
        Progress {
            epoch,
            ack_quorum: usize::from(set.ack_quorum),
            is_member: set.members.iter().any(|member| member.storage == own),
            rules,
            replicas: others.map(|member| ReplicaProgress::new(*member, true, 0)).collect(),
            dropped: 0,
        }
    }

    /// Replaces the set of learners. They receive entries, but do not count towards the quorum
    /// until a term makes them members.
    pub(crate) fn set_learners(&mut self, learners: &[Member]) {
        let is_kept =
            |replica: &ReplicaProgress| replica.is_voter || learners.contains(&replica.member);
        let dropped =
            self.replicas.iter().filter(|replica| !is_kept(replica)).map(|replica| replica.number);
        self.dropped = dropped.max().unwrap_or(0).max(self.dropped);
        self.replicas.retain(is_kept);
        for learner in learners {
            if self.replicas.iter().all(|replica| replica.member != *learner) {
                self.replicas.push(ReplicaProgress::new(*learner, false, self.dropped));
            }
        }
    }

    /// Returns the replica on `node`, if `storage` matches its storage id.
    pub(crate) fn replica_on(
        &mut self,
        node: NodeId,
        storage: StorageId,
    ) -> Option<&mut ReplicaProgress> {
        let is_matched = self.rules.keeps(Rule::StorageMatched);
        self.replicas.iter_mut().find(|replica| {
            replica.member.node == node && (replica.member.storage == storage || !is_matched)
        })
    }

    /// Returns the state of the given member.
    pub(crate) fn replica(&mut self, member: Member) -> Option<&mut ReplicaProgress> {
        self.replicas.iter_mut().find(|replica| replica.member == member)
    }

    /// Returns the highest point that `w` members have synced, given that the owner's log is
    /// durable up to `own`.
    ///
    /// Returns `None` until the epoch's marker is on `w` members. Before that, this epoch commits
    /// nothing, not even entries of earlier epochs.
    pub fn committed(&self, own: LogPoint) -> Option<LogPoint> {
        let counts = |replica: &&ReplicaProgress| {
            replica.is_voter || !self.rules.keeps(Rule::LearnersIgnored)
        };
        let others = self.replicas.iter().filter(counts).map(|replica| replica.matched);
        let mut matched: Vec<LogPoint> = others.chain(self.is_member.then_some(own)).collect();
        matched.sort_unstable_by(|one, other| other.cmp(one));
        let point = matched.get(self.ack_quorum.checked_sub(1)?).copied()?;
        let is_of_epoch = point.epoch == self.epoch || !self.rules.keeps(Rule::MarkerFirst);
        is_of_epoch.then_some(point)
    }

    /// Returns the highest log start, up to `own`, that `w` members have once the owner has trimmed
    /// to `own`.
    pub(crate) fn trimmed(&self, own: Offset) -> Offset {
        let others = self.replicas.iter().filter(|it| it.is_voter).map(|it| it.log_start.min(own));
        let mut starts: Vec<Offset> = others.chain(self.is_member.then_some(own)).collect();
        starts.sort_unstable_by(|one, other| other.cmp(one));
        starts.get(self.ack_quorum.saturating_sub(1)).copied().unwrap_or(Offset::ZERO)
    }

    /// Returns whether enough members are reachable to commit.
    pub fn reaches_quorum(&self) -> bool {
        let is_there = |replica: &&ReplicaProgress| {
            replica.is_voter
                && !matches!(replica.stage, Stage::Unreachable | Stage::Offline | Stage::Refused(_))
        };
        let there = self.replicas.iter().filter(is_there).count() + usize::from(self.is_member);
        there >= self.ack_quorum
    }

    /// Returns the higher epoch that a replica has promised, if any rejected this epoch. Learners
    /// count too: without a new term, such a learner can never catch up and join.
    pub fn refused_by(&self) -> Option<Epoch> {
        self.replicas.iter().find_map(|replica| match replica.stage {
            Stage::Refused(promised) => Some(promised),
            _ => None,
        })
    }

    /// Returns the highest self-elected epoch that a member has promised in place of this one.
    pub fn successor(&self) -> Option<Epoch> {
        let promises = self.replicas.iter().filter_map(|replica| match replica.stage {
            Stage::Refused(promised) if replica.is_voter && promised.ballot() > 0 => Some(promised),
            _ => None,
        });
        promises.max()
    }

    /// Starts a confirmation round: the next message to each replica asks whether it is still in
    /// this epoch.
    pub(crate) fn begin_confirmation(&mut self) -> ConfirmationRound {
        let ask = |replica: &mut ReplicaProgress| {
            replica.needs_report = true;
            (replica.member, replica.number + 1)
        };
        ConfirmationRound(self.replicas.iter_mut().map(ask).collect())
    }

    /// Returns whether `w` members have answered a round. A seal quorum is not enough, and is used
    /// only if a test clears `needs_quorum`: the other members may already be committing under a
    /// higher epoch.
    pub fn is_answered(&self, ask: &ConfirmationRound, needs_quorum: bool) -> bool {
        let has_answered = |replica: &&ReplicaProgress| {
            let asked = ask.0.iter().find(|(member, _)| *member == replica.member);
            replica.is_voter && asked.is_some_and(|(_, number)| replica.answered >= *number)
        };
        let answered =
            self.replicas.iter().filter(has_answered).count() + usize::from(self.is_member);
        let voters = self.replicas.iter().filter(|replica| replica.is_voter).count();
        let seal_quorum = voters + usize::from(self.is_member) + 1 - self.ack_quorum;
        answered >= if needs_quorum { self.ack_quorum } else { seal_quorum }
    }

    /// Returns the highest promised epoch, if so many members have rejected this epoch that it can
    /// no longer commit.
    pub fn ended_by(&self) -> Option<Epoch> {
        let refused = |replica: &ReplicaProgress| match replica.stage {
            Stage::Refused(promised) if replica.is_voter => Some(promised),
            _ => None,
        };
        let voters = self.replicas.iter().filter(|replica| replica.is_voter).count();
        let left =
            voters + usize::from(self.is_member) - self.replicas.iter().filter_map(refused).count();
        let highest = self.replicas.iter().filter_map(refused).max();
        highest.filter(|_| left < self.ack_quorum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(node: u32) -> Member {
        Member { node: NodeId::new(node).unwrap(), storage: StorageId(u128::from(node) * 11) }
    }

    fn epoch(term: u32) -> Epoch {
        Epoch::named(term, member(1).node)
    }

    fn at(term: u32, end: u64) -> LogPoint {
        LogPoint::new(epoch(term), Offset(end))
    }

    fn progress(members: u32, ack_quorum: u8, rules: Rules) -> Progress {
        let set = ReplicaSet { members: (1..=members).map(member).collect(), ack_quorum };
        Progress::new(epoch(5), &set, member(1).storage, rules)
    }

    fn report(progress: &mut Progress, node: u32, number: u64, durable: LogPoint) {
        progress.replica(member(node)).unwrap().apply_report(number, durable);
    }

    #[test]
    fn point_of_the_slowest_of_a_quorum_is_committed() {
        let mut progress = progress(3, 2, Rules::default());

        report(&mut progress, 2, 1, at(5, 7));
        report(&mut progress, 3, 1, at(5, 3));

        assert_eq!(progress.committed(at(5, 9)), Some(at(5, 7)));
        // The owner counts only what it has synced itself.
        assert_eq!(progress.committed(at(4, 2)), Some(at(5, 3)));
    }

    #[test]
    fn nothing_is_committed_before_the_marker_is_on_a_quorum() {
        let with = |rules| {
            let mut progress = progress(3, 2, rules);
            report(&mut progress, 2, 1, at(4, 7));
            progress.committed(at(5, 7))
        };

        assert_eq!(with(Rules::default()), None);
        assert_eq!(with(Rules::without(Rule::MarkerFirst)), Some(at(4, 7)));
    }

    #[test]
    fn learner_does_not_count_towards_the_quorum() {
        let with = |rules| {
            let mut progress = progress(2, 2, rules);
            progress.replicas.push(ReplicaProgress::new(member(9), false, 0));
            report(&mut progress, 9, 1, at(5, 7));
            progress.committed(at(5, 9))
        };

        assert_eq!(with(Rules::default()), None);
        assert_eq!(with(Rules::without(Rule::LearnersIgnored)), Some(at(5, 7)));
    }

    #[test]
    fn node_with_other_storage_is_not_a_replica() {
        let mut progress = progress(3, 2, Rules::default());

        assert!(progress.replica_on(member(2).node, member(2).storage).is_some());
        assert!(progress.replica_on(member(2).node, StorageId(1)).is_none());
    }

    #[test]
    fn epoch_ends_when_too_few_are_left_to_commit() {
        let mut progress = progress(3, 2, Rules::default());

        progress.replica(member(2)).unwrap().stage = Stage::Refused(epoch(6));
        assert_eq!(progress.ended_by(), None);
        progress.replica(member(3)).unwrap().stage = Stage::Refused(epoch(7));

        assert_eq!(progress.ended_by(), Some(epoch(7)));
    }

    #[test]
    fn round_counts_only_answers_to_what_was_sent_after_it_began() {
        let mut progress = progress(3, 2, Rules::default());
        let before = progress.replica(member(2)).unwrap().note_sent(at(5, 7), 100);

        let ask = progress.begin_confirmation();
        report(&mut progress, 2, before, at(5, 7));
        assert!(!progress.is_answered(&ask, true));
        let after = progress.replica(member(2)).unwrap().note_sent(at(5, 7), 0);
        report(&mut progress, 2, after, at(5, 7));

        assert!(progress.is_answered(&ask, true));
    }

    #[test]
    fn late_report_does_not_end_a_reset() {
        let mut progress = progress(2, 2, Rules::default());
        let replica = progress.replica(member(2)).unwrap();
        let before = replica.note_sent(at(5, 7), 100);
        replica.stage = Stage::Resetting;
        replica.send_from(at(3, 2));
        let reset = replica.note_sent(at(3, 2), 0);

        replica.apply_report(before, at(5, 7));
        assert_eq!(replica.stage, Stage::Resetting);
        replica.apply_report(reset, at(3, 2));

        assert_eq!(replica.stage, Stage::Following);
    }

    #[test]
    fn rejections_of_an_earlier_attempt_are_stale() {
        let mut progress = progress(2, 2, Rules::default());
        let replica = progress.replica(member(2)).unwrap();
        let first = replica.note_sent(at(5, 7), 100);

        replica.send_from(at(3, 2));
        let second = replica.note_sent(at(5, 7), 100);

        assert!(!replica.is_current(first));
        assert!(replica.is_current(second));
        assert!(replica.has_window());
    }
}
