//! The highest epoch that a replica has promised, and whether its log may be trusted.
//!
//! A replica rejects every epoch below its promise. The caller makes a promise durable before it
//! records the promise here.

use palisade_engine_format::id::Epoch;
use palisade_engine_format::{Descriptor, SuspectFlags};

use crate::message::{Body, Unable};
use crate::push_order::{PushOrder, PushPoint};

/// The fencing state of one replica.
#[derive(Debug)]
pub struct Fence {
    promised: Epoch,
    /// The replica set and policy of the promised term.
    descriptor: Option<Box<Descriptor>>,
    /// The number of unclean elections.
    loss_generation: u64,
    /// The loss generation in which the committed offset was learned.
    committed_generation: u64,
    /// The flags that tell other replicas not to rely on this log.
    suspect_flags: SuspectFlags,
    pushes: PushOrder,
}

impl Fence {
    pub fn new(
        promised: Epoch,
        descriptor: Option<Descriptor>,
        loss_generation: u64,
        committed_generation: u64,
        suspect_flags: SuspectFlags,
    ) -> Fence {
        Fence {
            promised,
            descriptor: descriptor.map(Box::new),
            loss_generation,
            committed_generation,
            suspect_flags,
            pushes: PushOrder::default(),
        }
    }

    pub fn promised(&self) -> Epoch {
        self.promised
    }

    pub fn descriptor(&self) -> Option<&Descriptor> {
        self.descriptor.as_deref()
    }

    pub fn loss_generation(&self) -> u64 {
        self.loss_generation
    }

    pub fn committed_generation(&self) -> u64 {
        self.committed_generation
    }

    pub fn suspect_flags(&self) -> SuspectFlags {
        self.suspect_flags
    }

    /// The suspect flags that remain after a promise in `loss_generation`. A higher generation
    /// clears them, because an operator has chosen the log that continues.
    pub fn suspect_flags_in(&self, loss_generation: u64) -> SuspectFlags {
        if loss_generation > self.loss_generation {
            SuspectFlags::default()
        } else {
            self.suspect_flags
        }
    }

    /// Returns whether the sets that precede the promised term can be sealed without one member.
    pub fn can_abstain(&self) -> bool {
        self.descriptor().is_some_and(|known| match known.seal_sets.as_slice() {
            [] => known.set.ack_quorum > 1,
            sets => sets.iter().all(|set| set.ack_quorum > 1),
        })
    }

    /// Returns whether the committed prefix is the same on every replica. After an unclean election
    /// that is unknown until this log has matched the new owner's.
    pub fn is_confirmed(&self) -> bool {
        self.committed_generation == self.loss_generation
    }

    /// Returns whether the promise on disk already rejects every epoch that `epoch` rejects. No
    /// owner can hold an epoch between `(t, 0, 0)` and the one that the coordinator names for term
    /// `t`.
    pub fn is_durable_already(&self, epoch: Epoch) -> bool {
        epoch.ballot() == 0 && self.promised == Epoch::promise_of(epoch.term())
    }

    /// Rejects a replication message unless it carries the promised epoch. This is where a follower
    /// fences a stale owner.
    pub fn check_message(&self, epoch: Epoch) -> Result<(), Body> {
        if self.suspect_flags.is_halted {
            return Err(Body::Unable(Unable::Offline));
        }
        match epoch.cmp(&self.promised) {
            std::cmp::Ordering::Less => Err(self.refusal()),
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Greater => Err(Body::Unable(Unable::NotBegun)),
        }
    }

    /// The reply to the owner of a lower epoch.
    pub fn refusal(&self) -> Body {
        Body::Refused { promised: self.promised, descriptor: self.descriptor.clone() }
    }

    /// Records a promise that is durable.
    pub fn record_promise(&mut self, epoch: Epoch, descriptor: Descriptor) {
        assert!(epoch >= self.promised, "a promise never decreases");
        self.promised = epoch;
        self.suspect_flags = self.suspect_flags_in(descriptor.loss_generation);
        self.loss_generation = self.loss_generation.max(descriptor.loss_generation);
        self.descriptor = Some(Box::new(descriptor));
    }

    /// Rejects a grant that the coordinator decided before one that was already applied, and
    /// returns the point of that one.
    pub fn accept_push(&mut self, push: PushPoint) -> Result<(), PushPoint> {
        let applied = self.pushes.applied();
        if self.pushes.accept(push) { Ok(()) } else { Err(applied) }
    }

    /// Records that everything committed here is also in the log of the current owner.
    pub fn confirm_committed(&mut self) {
        self.committed_generation = self.loss_generation;
    }

    /// Takes the replica offline: it was asked to truncate committed records.
    pub fn halt(&mut self) {
        self.suspect_flags.is_halted = true;
    }

    /// Records that the replica has caught up on the tail that it had lost.
    pub fn clear_lost_tail(&mut self) {
        self.suspect_flags.lost_end = None;
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::NodeId;
    use palisade_engine_format::{Policy, ReplicaSet};

    use super::*;

    fn epoch(term: u32) -> Epoch {
        Epoch::named(term, NodeId::STANDALONE)
    }

    fn promise(fence: &mut Fence, term: u32, loss_generation: u64) {
        let set = ReplicaSet { members: Vec::new(), ack_quorum: 1 };
        let descriptor = Descriptor {
            term,
            set,
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation,
            successors: Vec::new(),
        };
        fence.record_promise(epoch(term), descriptor);
    }

    fn promised(term: u32) -> Fence {
        Fence::new(epoch(term), None, 0, 0, SuspectFlags::default())
    }

    #[test]
    fn only_messages_of_the_promised_epoch_pass() {
        let fence = promised(2);

        let stale = fence.check_message(epoch(1));
        assert!(matches!(stale, Err(Body::Refused { promised, .. }) if promised == epoch(2)));
        assert!(fence.check_message(epoch(2)).is_ok());
        assert!(matches!(fence.check_message(epoch(3)), Err(Body::Unable(Unable::NotBegun))));
    }

    #[test]
    #[should_panic(expected = "a promise never decreases")]
    fn lower_promise_is_a_bug() {
        promise(&mut promised(2), 1, 0);
    }

    #[test]
    fn halt_lasts_until_an_unclean_election() {
        let mut fence = promised(1);
        fence.halt();

        promise(&mut fence, 2, 0);
        assert!(fence.check_message(epoch(2)).is_err());
        promise(&mut fence, 3, 1);

        assert!(fence.check_message(epoch(3)).is_ok());
        assert!(!fence.is_confirmed());
    }

    #[test]
    fn older_grant_is_rejected() {
        let mut fence = promised(1);

        assert!(fence.accept_push(PushPoint { lineage: 1, index: 1 }).is_ok());
        assert!(fence.accept_push(PushPoint { lineage: 0, index: 9 }).is_err());
    }
}
