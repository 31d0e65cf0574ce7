//! Chooses the faults of one seed. It stays within what Palisade promises to survive without loss.

use std::cell::Cell;
use std::time::Duration;

use crate::{Fault, Member};

/// A restore is detected only if a witness that the node reaches has seen a later generation.
/// Source: `docs/LIMITS.md`, "Restores that cannot be detected".
pub(crate) const WITNESSED_WITHIN: Duration = Duration::from_secs(3);

pub(crate) struct FaultMix {
    /// Each seed has a subset of the faults, so that none always masks another.
    enabled: Vec<Fault>,
    members: Vec<Member>,
    /// The only node that may lose data.
    victim: Member,
    needs_backup: Cell<bool>,
    is_first: Cell<bool>,
}

impl FaultMix {
    pub(crate) fn new(faults: &[Fault], members: &[Member], nodes: u8) -> FaultMix {
        let count = fastrand::usize(2..=6);
        let enabled = fastrand::choose_multiple(faults.iter().copied(), count);
        let needs_backup = Cell::new(enabled.contains(&Fault::Restore) && fastrand::u8(..4) > 0);
        FaultMix {
            enabled,
            needs_backup,
            is_first: Cell::new(true),
            members: members.into(),
            victim: Member::Node(fastrand::u8(1..=nodes)),
        }
    }

    pub(crate) fn enabled(&self) -> &[Fault] {
        &self.enabled
    }

    pub(crate) fn victim(&self) -> Member {
        self.victim
    }

    /// Is true at most once.
    pub(crate) fn needs_backup(&self) -> bool {
        self.needs_backup.take()
    }

    /// Chooses a fault for any member, and more often for the log's `owner`. A restore becomes a
    /// power cut unless the victim `has_witnesses`.
    pub(crate) fn choose(&self, owner: Member, has_witnesses: bool) -> Option<(Fault, Member)> {
        // The first fault lasts longest, so it has the best chance to leave a stale owner behind.
        let hits_owner = fastrand::u8(..3) <= u8::from(self.is_first.take());
        Some(match *fastrand::choice(&self.enabled)? {
            Fault::Restore if !has_witnesses => (Fault::PowerCut, self.victim),
            fault if fault.destroys_data() => (fault, self.victim),
            fault if hits_owner => (fault, owner),
            fault => (fault, *fastrand::choice(&self.members)?),
        })
    }
}

/// Short pauses hit a failover in progress, and long ones let it finish.
pub(crate) fn random_pause() -> Duration {
    Duration::from_millis(fastrand::u64(..[30, 1_000, 4_000][fastrand::usize(..3)]))
}
