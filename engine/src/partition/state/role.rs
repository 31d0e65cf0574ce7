//! The role of a replica: candidate, reconciling, owner, leader or follower. [`Role::step_down`] is
//! the only way a role ends.
//!
//! The roles overlap, so they are not one enum. A sole replica owns its epoch without followers, a
//! reconciling replica appends as a follower, and a fenced owner keeps its epoch so that its errors
//! can name the higher promise.

use std::sync::Arc;

use palisade_engine_format::id::Epoch;
use palisade_engine_io::disk::DiskError;
use palisade_engine_protocol::{Leader, Ownership, Reconciliation, SelfElection};

use super::follower::Follower;

/// The roles that one replica has now. A leader always owns an epoch.
#[derive(Debug, Default)]
pub(crate) struct Role {
    owned: Option<Ownership>,
    /// The replica set of the last owned epoch has no other member.
    is_sole: bool,
    leader: Option<Box<Leader>>,
    follower: Option<Box<Follower>>,
    reconciliation: Option<Box<Reconciliation>>,
    election: Option<Box<SelfElection>>,
}

/// Why roles end.
#[derive(Clone, Debug)]
pub(crate) enum StepDown {
    /// The disk has failed.
    Failed(Arc<DiskError>),
    /// The partition is closing.
    Closed,
    /// The owner gives up its epoch, or learns that a quorum has promised `promised`.
    Resigned { promised: Epoch },
    /// This replica has promised a higher epoch. Only a simulation that disables a rule sets
    /// `keeps_leader`.
    Promised { epoch: Epoch, keeps_leader: bool },
    /// The replica has halted, or lacks the memory for the owner's batches.
    CannotFollow,
    /// The reconciliation for `epoch` has ended. If it failed, the follower role in which it
    /// appended fetched entries ends too.
    Reconciled { epoch: Epoch, has_failed: bool },
    /// The self-election for `epoch` is decided.
    ElectionOver { epoch: Epoch },
}

/// The roles that ended, whose callers and peers must be notified.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct SteppedDown {
    pub(crate) was_leader: bool,
    pub(crate) follower: Option<Box<Follower>>,
}

impl Role {
    pub(crate) fn owned(&self) -> Option<Ownership> {
        self.owned
    }

    pub(crate) fn owns(&self, epoch: Epoch) -> bool {
        self.owned.is_some_and(|owned| owned.epoch == epoch)
    }

    /// Returns whether this replica owns an epoch without other members, so that durable means
    /// committed.
    pub(crate) fn is_sole(&self) -> bool {
        self.owned.is_some() && self.is_sole
    }

    pub(crate) fn leader(&self) -> Option<&Leader> {
        self.leader.as_deref()
    }

    pub(crate) fn leader_mut(&mut self) -> Option<&mut Leader> {
        self.leader.as_deref_mut()
    }

    /// The leader state, if this replica leads `epoch`.
    pub(crate) fn leader_in(&mut self, epoch: Epoch) -> Option<&mut Leader> {
        self.leader_mut().filter(|leader| leader.epoch() == epoch)
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader.is_some()
    }

    pub(crate) fn follower(&self) -> Option<&Follower> {
        self.follower.as_deref()
    }

    pub(crate) fn follower_mut(&mut self) -> Option<&mut Follower> {
        self.follower.as_deref_mut()
    }

    /// The follower state, if this replica follows `epoch`.
    pub(crate) fn follower_in(&mut self, epoch: Epoch) -> Option<&mut Follower> {
        self.follower_mut().filter(|follower| follower.epoch() == epoch)
    }

    pub(crate) fn reconciliation(&self) -> Option<&Reconciliation> {
        self.reconciliation.as_deref()
    }

    pub(crate) fn reconciliation_mut(&mut self) -> Option<&mut Reconciliation> {
        self.reconciliation.as_deref_mut()
    }

    pub(crate) fn is_reconciling(&self, epoch: Epoch) -> bool {
        self.reconciliation().is_some_and(|own| own.epoch() == epoch)
    }

    pub(crate) fn election(&self) -> Option<&SelfElection> {
        self.election.as_deref()
    }

    /// The election state, if this replica is a candidate for `epoch`.
    pub(crate) fn election_in(&mut self, epoch: Epoch) -> Option<&mut SelfElection> {
        self.election.as_deref_mut().filter(|election| election.epoch() == epoch)
    }

    /// Returns whether the replica leads an epoch whose marker is not on the ack quorum yet.
    pub(crate) fn awaits_quorum(&self) -> bool {
        self.leader().is_some_and(|leader| !leader.is_ready())
    }

    /// Returns whether the replica owns an epoch whose marker is committed. `durable` is the epoch
    /// of the log's last durable entry.
    pub(crate) fn is_serving(&self, durable: Epoch) -> bool {
        let is_sole_and_ready = self.is_sole() && self.owns(durable);
        self.reconciliation.is_none() && self.leader().map_or(is_sole_and_ready, Leader::is_ready)
    }

    /// Returns whether the replica must receive messages from the shard's connections.
    pub(crate) fn needs_connections(&self) -> bool {
        self.leader.is_some() || self.reconciliation.is_some() || self.election.is_some()
    }

    pub(crate) fn begin_election(&mut self, election: SelfElection) {
        self.assert_not_stale(election.epoch());
        self.election = Some(Box::new(election));
    }

    pub(crate) fn begin_reconciliation(&mut self, reconciliation: Reconciliation) {
        self.assert_not_stale(reconciliation.epoch());
        self.reconciliation = Some(Box::new(reconciliation));
    }

    pub(crate) fn own(&mut self, ownership: Ownership, is_sole: bool) {
        self.assert_not_stale(ownership.epoch);
        (self.owned, self.is_sole) = (Some(ownership), is_sole);
    }

    /// Starts leading the owned epoch. The replica stops following, because its log is complete.
    pub(crate) fn lead(&mut self, leader: Leader) {
        assert!(self.owns(leader.epoch()), "a leader owns its epoch");
        self.leader = Some(Box::new(leader));
        self.follower = None;
    }

    /// Returns the follower state for `epoch`. The first message of an epoch creates it with `new`.
    pub(crate) fn follow(&mut self, epoch: Epoch, new: impl FnOnce() -> Follower) -> &mut Follower {
        self.follower.take_if(|follower| follower.epoch() != epoch);
        self.follower.get_or_insert_with(|| Box::new(new()))
    }

    /// Ends the roles that `cause` makes impossible.
    pub(crate) fn step_down(&mut self, cause: &StepDown) -> SteppedDown {
        let was_leader = self.is_leader();
        let mut follower = None;
        match *cause {
            StepDown::Failed(_) => {
                // A failed leader can promise nothing, so it would never learn of its successor. A
                // sole replica has no successor.
                if self.leader.take().is_some() {
                    self.owned = None;
                }
                follower = self.follower.take();
            }
            StepDown::Closed => {
                (self.owned, self.leader, self.reconciliation) = (None, None, None);
                follower = self.follower.take();
            }
            StepDown::Resigned { .. } => (self.owned, self.leader) = (None, None),
            StepDown::Promised { epoch, keeps_leader } => {
                self.leader.take_if(|own| own.epoch() < epoch && !keeps_leader);
                self.reconciliation.take_if(|own| own.epoch() < epoch);
                self.election.take_if(|own| own.epoch() < epoch);
                follower = self.follower.take_if(|own| own.epoch() < epoch);
            }
            StepDown::CannotFollow => follower = self.follower.take(),
            StepDown::Reconciled { epoch, has_failed } => {
                self.reconciliation.take_if(|own| own.epoch() == epoch);
                self.follower.take_if(|own| has_failed && own.epoch() == epoch);
            }
            StepDown::ElectionOver { epoch } => {
                drop(self.election.take_if(|own| own.epoch() == epoch))
            }
        }
        assert!(self.leader.is_none() || self.owned.is_some(), "a leader owns an epoch");
        SteppedDown { was_leader: was_leader && !self.is_leader(), follower }
    }

    fn assert_not_stale(&self, epoch: Epoch) {
        assert!(self.owned.is_none_or(|owned| owned.epoch <= epoch), "epochs never decrease");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use palisade_engine_format::id::{NodeId, Offset, StorageId};
    use palisade_engine_format::rules::Rules;
    use palisade_engine_format::{LogPoint, ReplicaSet};
    use palisade_engine_io::disk::DiskOperation;
    use palisade_engine_protocol::{LeaseRule, LogStart, Progress};

    use super::*;

    fn epoch(term: u32) -> Epoch {
        Epoch::named(term, NodeId::STANDALONE)
    }

    fn owner(term: u32) -> Role {
        let mut role = Role::default();
        role.own(Ownership { epoch: epoch(term), rule: LeaseRule::Unbounded }, false);
        role
    }

    fn leader_of(term: u32) -> Leader {
        let set = ReplicaSet { members: Vec::new(), ack_quorum: 1 };
        let progress = Progress::new(epoch(term), &set, StorageId(1), Rules::default());
        Leader::new(
            LogPoint::new(epoch(term), Offset::ZERO),
            false,
            progress,
            LogStart::new(Offset::ZERO, Vec::new()),
            Duration::ZERO,
        )
    }

    fn leader(term: u32) -> Role {
        let mut role = owner(term);
        role.lead(leader_of(term));
        role
    }

    #[test]
    fn higher_promise_ends_leading_but_leaves_the_fenced_epoch() {
        let mut role = leader(1);
        let promised = |term| StepDown::Promised { epoch: epoch(term), keeps_leader: false };

        assert!(!role.step_down(&promised(1)).was_leader);
        assert!(role.step_down(&promised(2)).was_leader);
        assert!(role.owns(epoch(1)));
        assert!(!role.needs_connections());
    }

    #[test]
    fn disk_failure_takes_the_epoch_from_a_leader_but_not_from_a_sole_replica() {
        let source = std::io::ErrorKind::Other.into();
        let error = DiskError::new(DiskOperation::Sync, Path::new("segment"), None, source);
        let failed = StepDown::Failed(Arc::new(error));
        let mut leader = leader(1);
        let mut sole = owner(1);

        assert!(leader.step_down(&failed).was_leader);
        assert!(!sole.step_down(&failed).was_leader);
        assert_eq!((leader.owns(epoch(1)), sole.owns(epoch(1))), (false, true));
    }

    #[test]
    fn follower_is_handed_out_once_so_that_its_owner_is_told() {
        let mut role = Role::default();
        role.follow(epoch(1), || Follower::new(epoch(1), LogPoint::START, Arc::default()));

        assert!(role.step_down(&StepDown::Resigned { promised: epoch(1) }).follower.is_none());
        assert!(role.step_down(&StepDown::Closed).follower.is_some());
        assert!(role.step_down(&StepDown::Closed).follower.is_none());
    }

    #[test]
    #[should_panic(expected = "a leader owns its epoch")]
    fn replica_cannot_lead_an_epoch_that_it_does_not_own() {
        owner(1).lead(leader_of(2));
    }
}
