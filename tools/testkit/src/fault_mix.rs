//! Chooses the faults of one seed. It stays within what Palisade promises to survive without loss.
//!
//! The choices have a generator of their own, and each chosen fault has a number. A run can thus
//! leave some faults out, and still make the same choices for the others.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;

use crate::member::VOTERS;
use crate::{Fault, Member};

/// A restore is detected only if a witness that the node reaches has seen a later generation.
/// Source: `docs/LIMITS.md`, "Restores that cannot be detected".
pub(crate) const WITNESSED_WITHIN: Duration = Duration::from_secs(3);

/// The numbers of some faults of a seed.
pub(crate) type FaultNumbers = BTreeSet<usize>;

pub(crate) struct FaultMix {
    random: RefCell<Rng>,
    /// Each seed has a subset of the faults, so that none always masks another.
    enabled: Vec<Fault>,
    /// Planned moves mask nothing, so every seed has them.
    has_moves: bool,
    members: Vec<Member>,
    nodes: u8,
    /// The only node that may lose data.
    victim: Member,
    needs_backup: Cell<bool>,
    next_number: Cell<usize>,
    /// `None` keeps all faults.
    kept: Option<FaultNumbers>,
}

/// One step of a round of overlapping faults.
pub(crate) enum Step {
    LoseMajority,
    BlackOut,
    Single,
}

impl FaultMix {
    pub(crate) fn new(
        faults: &[Fault],
        members: &[Member],
        nodes: u8,
        kept: Option<FaultNumbers>,
    ) -> FaultMix {
        let mut random = Rng::new();
        let count = random.usize(2..=6);
        let lasting = faults.iter().copied().filter(|fault| *fault != Fault::PlannedMove);
        let enabled = random.choose_multiple(lasting, count);
        FaultMix {
            needs_backup: Cell::new(enabled.contains(&Fault::Restore) && random.u8(..4) > 0),
            victim: Member::Node(random.u8(1..=nodes)),
            random: RefCell::new(random),
            enabled,
            has_moves: faults.contains(&Fault::PlannedMove),
            members: members.into(),
            nodes,
            next_number: Cell::new(0),
            kept,
        }
    }

    pub(crate) fn enabled(&self) -> &[Fault] {
        &self.enabled
    }

    pub(crate) fn has_moves(&self) -> bool {
        self.has_moves
    }

    pub(crate) fn victim(&self) -> Member {
        self.victim
    }

    /// Is true at most once.
    pub(crate) fn needs_backup(&self) -> bool {
        self.needs_backup.take()
    }

    /// Returns the number of the next fault, unless this run leaves that fault out.
    pub(crate) fn take_number(&self) -> Option<usize> {
        let number = self.next_number.replace(self.next_number.get() + 1);
        self.kept.as_ref().is_none_or(|kept| kept.contains(&number)).then_some(number)
    }

    /// Chooses a fault for any member, and more often for the log's `owner`. A restore becomes a
    /// power cut unless the victim `has_witnesses`.
    pub(crate) fn choose(&self, owner: Member, has_witnesses: bool) -> Option<(Fault, Member)> {
        let mut random = self.random.borrow_mut();
        // The first fault lasts longest, so it has the best chance to leave a stale owner behind.
        let is_first = self.next_number.get() <= VOTERS.len();
        let hits_owner = random.u8(..3) <= u8::from(is_first);
        Some(match *random.choice(&self.enabled)? {
            Fault::Restore if !has_witnesses => (Fault::PowerCut, self.victim),
            fault if fault.destroys_data() => (fault, self.victim),
            fault if hits_owner => (fault, owner),
            fault => (fault, *random.choice(&self.members)?),
        })
    }

    pub(crate) fn choose_round(&self) -> Vec<Step> {
        let mut random = self.random.borrow_mut();
        let is_enabled = |fault| self.enabled.contains(&fault);
        let has_voters = self.members.contains(&VOTERS[0]);
        let step = |_| match random.u8(..8) {
            0 | 1 if is_enabled(Fault::Kill) && has_voters => Step::LoseMajority,
            2 if is_enabled(Fault::PowerCut) => Step::BlackOut,
            _ => Step::Single,
        };
        let steps: Vec<_> = (0..3).map(step).collect();
        steps.into_iter().take(random.usize(1..=3)).collect()
    }

    /// Chooses the node to which a round moves the partitions, if it does.
    pub(crate) fn choose_move(&self) -> Option<Member> {
        let mut random = self.random.borrow_mut();
        (self.has_moves && random.bool()).then(|| Member::Node(random.u8(1..=self.nodes)))
    }

    pub(crate) fn choose_majority(&self) -> Vec<Member> {
        self.random.borrow_mut().choose_multiple(VOTERS, 2)
    }

    pub(crate) fn toss_coin(&self) -> bool {
        self.random.borrow_mut().bool()
    }

    /// Short pauses hit a failover in progress, and long ones let it finish.
    pub(crate) fn choose_pause(&self) -> Duration {
        let mut random = self.random.borrow_mut();
        let ms_max = [30, 1_000, 4_000][random.usize(..3)];
        Duration::from_millis(random.u64(..ms_max))
    }
}
