//! The log start of one epoch (`PROTOCOL.md` 35 and 36). It does no I/O.
//!
//! A trim is final once an ack quorum has it, so every seal quorum has a replica that knows of it.
//! A new owner therefore asks a seal quorum of each earlier set, and adopts the highest start.

use palisade_engine_format::id::Offset;
use palisade_engine_format::{Member, ReplicaSet};

use crate::seal::seal_quorum;

/// The offset at which an owner wants every replica's log to start.
#[derive(Debug)]
pub struct LogStart {
    target: Offset,
    /// For each set that may hide a higher start: the members that have not answered, and how many
    /// of them still must.
    unheard: Vec<(Vec<Member>, usize)>,
}

impl LogStart {
    /// Begins at the owner's own start. `sealed` are the sets that its election has sealed.
    pub fn new(own: Offset, sealed: Vec<ReplicaSet>) -> LogStart {
        let unheard = sealed.into_iter().map(|set| {
            let needed = seal_quorum(&set);
            (set.members, needed)
        });
        LogStart { target: own, unheard: unheard.collect() }
    }

    pub fn target(&self) -> Offset {
        self.target
    }

    /// Raises the target. A lower offset changes nothing.
    pub fn raise(&mut self, to: Offset) {
        self.target = self.target.max(to);
    }

    /// Records the log start of a replica that has promised this epoch's term.
    pub fn record_answer(&mut self, from: Member, start: Offset) {
        self.raise(start);
        self.unheard.retain_mut(|(members, needed)| {
            *needed = needed.saturating_sub(members.extract_if(.., |it| *it == from).count());
            *needed > 0
        });
    }

    /// Returns whether the target covers every final trim of the earlier epochs.
    pub fn is_known(&self) -> bool {
        self.unheard.is_empty()
    }

    /// The replicas whose answer would count.
    pub fn unheard(&self) -> impl Iterator<Item = Member> {
        self.unheard.iter().flat_map(|(members, _)| members).copied()
    }
}
