//! The invariants of every state, numbered as in `docs/PROTOCOL.md`.

use std::fmt;

use crate::state::State;

/// A broken invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// I1: two processes activated the same epoch.
    TwoOwners,
    /// I1: an entry follows one of a higher epoch.
    EpochsFall,
    /// I2: a later owner lacks an acknowledged entry, or has another in its place.
    AcknowledgedLost,
    /// I3: an entry that a seal quorum lacks has reached `w` members.
    CommitBehindSeal,
    /// I5: a linearizable read lacks a record that was acknowledged before it began.
    StaleRead,
    /// I6: a replica shows an unacknowledged entry as committed.
    CommittedDiffers,
    /// I10: a replica is asked to truncate below its committed offset.
    CutBelowCommitted,
    /// I13: a successor raises its promise although `w` members still hear the owner.
    HealthyOwnerChallenged,
}

/// Checks the invariants that a state shows by itself. The others are checked by the steps.
pub(crate) fn check(state: &State) -> Option<Violation> {
    for (place, earlier) in state.ownerships.iter().enumerate() {
        let acknowledged = earlier.acknowledged;
        for later in &state.ownerships[place + 1..] {
            let starts_below = acknowledged > later.start && earlier.epoch != later.epoch;
            if starts_below || !later.log.agrees(&earlier.log, acknowledged) {
                return Some(Violation::AcknowledgedLost);
            }
        }
    }
    let furthest = state.furthest();
    for replica in state.replicas.iter() {
        let committed = replica.committed;
        if committed > furthest.acknowledged || !replica.log.agrees(&furthest.log, committed) {
            return Some(Violation::CommittedDiffers);
        }
        if !replica.log.is_sorted_by_key(|entry| entry.epoch) {
            return Some(Violation::EpochsFall);
        }
    }
    None
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Violation::TwoOwners => "I1: an epoch has two owners",
            Violation::EpochsFall => "I1: epochs decrease along a log",
            Violation::AcknowledgedLost => "I2: a later owner lacks an acknowledged entry",
            Violation::CommitBehindSeal => "I3: an entry that a seal quorum lacks has reached w",
            Violation::StaleRead => "I5: a linearizable read is stale",
            Violation::CommittedDiffers => "I6: a committed prefix differs",
            Violation::CutBelowCommitted => "I10: a truncation removes committed entries",
            Violation::HealthyOwnerChallenged => "I13: a successor stands against a healthy owner",
        })
    }
}
