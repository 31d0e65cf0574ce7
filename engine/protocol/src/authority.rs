//! The fencing rule: decides from the promise, the owned epoch and the lease whether a replica may
//! append, acknowledge or serve reads.
//!
//! No I/O and no clock. The caller checks once before it assigns an offset, and again with a fresh
//! clock reading before it acknowledges. Source: docs/PROTOCOL.md.

use palisade_engine_format::Policy;
use palisade_engine_format::id::Epoch;

use crate::lease::LeaseState;

/// Whether an owner's authority depends on the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseRule {
    /// The lease is ignored. This applies to a standalone engine, which holds the directory lock,
    /// and to policies that fence by promises alone.
    Unbounded,
    /// The owner serves nothing after the lease's deadline.
    UntilDeadline,
}

impl LeaseRule {
    /// Returns the rule for a policy. Only `fail-closed` stops serving when the lease expires. The
    /// other policies are safe because a replaced owner can no longer reach an ack quorum.
    #[must_use]
    pub fn of(policy: Policy) -> LeaseRule {
        match policy {
            Policy::FailClosed => LeaseRule::UntilDeadline,
            Policy::ServeSettled | Policy::SelfElect => LeaseRule::Unbounded,
        }
    }
}

/// An epoch that this incarnation has activated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ownership {
    /// The epoch.
    pub epoch: Epoch,
    /// Whether the epoch depends on the lease.
    pub rule: LeaseRule,
}

/// A replica's promised epoch and owned epoch: the inputs of the gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The highest epoch durably promised.
    pub promised: Epoch,
    /// The epoch that this incarnation owns, if any.
    pub owned: Option<Ownership>,
}

/// Why the gate rejected an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateError {
    /// The replica owns no epoch.
    NotOwner,
    /// The request's epoch is stale: the replica has promised a higher one.
    Fenced {
        /// The promised epoch.
        promised: Epoch,
    },
    /// The lease has expired, or the lease clocks have diverged.
    LeaseExpired {
        /// The owned epoch.
        epoch: Epoch,
    },
}

impl Standing {
    /// Decides whether an append may be admitted, and returns the epoch to append in.
    ///
    /// `lease` is called only if the result depends on it.
    ///
    /// # Errors
    ///
    /// [`GateError`] if the replica is not the owner, has been fenced, or needs a lease and has
    /// none.
    pub fn admit(self, lease: impl FnOnce() -> LeaseState) -> Result<Epoch, GateError> {
        let owned = self.owned.ok_or(GateError::NotOwner)?;
        if self.promised > owned.epoch {
            return Err(GateError::Fenced { promised: self.promised });
        }
        check_rule(owned, lease)?;
        Ok(owned.epoch)
    }

    /// Decides whether a durable batch that was admitted in `epoch` may be acknowledged.
    ///
    /// # Errors
    ///
    /// [`GateError`] if the node has lost its authority since admission. The batch is in the local
    /// log, but its outcome is unknown.
    pub fn acknowledge(
        self,
        epoch: Epoch,
        lease: impl FnOnce() -> LeaseState,
    ) -> Result<(), GateError> {
        let owned = self.owned.filter(|owned| owned.epoch == epoch);
        let Some(owned) = owned else {
            return Err(GateError::Fenced { promised: self.promised });
        };
        if self.promised > epoch {
            return Err(GateError::Fenced { promised: self.promised });
        }
        check_rule(owned, lease)
    }

    /// Decides whether this replica may serve reads of committed records.
    ///
    /// A replica that owns no epoch may serve them, because committed records never change. Only a
    /// `fail-closed` owner stops when its lease expires.
    ///
    /// # Errors
    ///
    /// [`GateError::LeaseExpired`].
    pub fn read(self, lease: impl FnOnce() -> LeaseState) -> Result<(), GateError> {
        match self.owned {
            Some(owned) => check_rule(owned, lease),
            None => Ok(()),
        }
    }
}

fn check_rule(owned: Ownership, lease: impl FnOnce() -> LeaseState) -> Result<(), GateError> {
    if owned.rule == LeaseRule::Unbounded {
        return Ok(());
    }
    match lease() {
        LeaseState::Usable { .. } => Ok(()),
        LeaseState::Expired | LeaseState::ClocksParted => {
            Err(GateError::LeaseExpired { epoch: owned.epoch })
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use palisade_engine_format::id::NodeId;

    use super::*;

    fn epoch(term: u32) -> Epoch {
        Epoch::named(term, NodeId::STANDALONE)
    }

    fn standing(promised: u32, policy: Policy) -> Standing {
        let owned = Ownership { epoch: epoch(4), rule: LeaseRule::of(policy) };
        Standing { promised: epoch(promised), owned: Some(owned) }
    }

    const USABLE: LeaseState = LeaseState::Usable { left: Duration::from_secs(1) };

    #[test]
    fn fail_closed_serves_until_the_lease_ends() {
        let standing = standing(4, Policy::FailClosed);

        assert_eq!(standing.admit(|| USABLE), Ok(epoch(4)));
        assert_eq!(
            standing.admit(|| LeaseState::Expired),
            Err(GateError::LeaseExpired { epoch: epoch(4) })
        );
        assert_eq!(
            standing.read(|| LeaseState::ClocksParted),
            Err(GateError::LeaseExpired { epoch: epoch(4) })
        );
    }

    #[test]
    fn serve_settled_owner_continues_without_a_lease() {
        let standing = standing(4, Policy::ServeSettled);

        assert_eq!(standing.admit(|| LeaseState::Expired), Ok(epoch(4)));
        assert_eq!(standing.acknowledge(epoch(4), || LeaseState::Expired), Ok(()));
    }

    #[test]
    fn lease_that_ended_in_flight_withholds_the_acknowledgement() {
        let standing = standing(4, Policy::FailClosed);

        assert_eq!(
            standing.acknowledge(epoch(4), || LeaseState::Expired),
            Err(GateError::LeaseExpired { epoch: epoch(4) })
        );
    }

    #[test]
    fn higher_promise_fences_admission_and_acknowledgement() {
        let standing = standing(5, Policy::ServeSettled);
        let fenced = GateError::Fenced { promised: epoch(5) };

        assert_eq!(standing.admit(|| USABLE), Err(fenced));
        assert_eq!(standing.acknowledge(epoch(4), || USABLE), Err(fenced));
    }

    #[test]
    fn replica_without_an_epoch_only_serves_reads() {
        let standing = Standing { promised: epoch(4), owned: None };

        assert_eq!(standing.admit(|| USABLE), Err(GateError::NotOwner));
        assert_eq!(
            standing.acknowledge(epoch(4), || USABLE),
            Err(GateError::Fenced { promised: epoch(4) })
        );
        assert_eq!(standing.read(|| LeaseState::Expired), Ok(()));
    }

    #[test]
    fn write_of_an_earlier_epoch_is_not_acknowledged_in_the_next() {
        let standing = standing(4, Policy::ServeSettled);

        assert!(standing.acknowledge(epoch(3), || USABLE).is_err());
    }
}
