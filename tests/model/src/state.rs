//! Everything that a step can read or change. Holds no rule of the protocol.

use std::fmt;

use crate::list::List;
use crate::log::{Entry, Epoch, Log, Point};
use crate::scope::Scope;

/// The most nodes of a scope. Each has at most two storage ids.
pub(crate) const NODES_MAX: u8 = 4;
/// The most terms, and the most epochs that get an owner.
pub(crate) const TERMS_MAX: usize = 5;
pub(crate) const EPOCHS_MAX: usize = 6;
const MEMBERS_MAX: usize = 2 * NODES_MAX as usize;

/// The index of a directory in [`State::replicas`].
pub(crate) type Slot = u8;
/// The index of a replica set in its scope.
pub(crate) type SetId = u8;

/// A node together with a storage id. `A` is the first storage of node A, `A'` the second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Member(u8);

impl Member {
    pub(crate) fn all() -> impl Iterator<Item = Member> {
        (0..2 * NODES_MAX).map(Member)
    }

    pub(crate) fn first_of(node: u8) -> Member {
        Member(node)
    }

    pub(crate) fn second_of(node: u8) -> Member {
        Member(node + NODES_MAX)
    }

    pub(crate) fn node(self) -> u8 {
        self.0 % NODES_MAX
    }

    pub(crate) fn index(self) -> usize {
        usize::from(self.0)
    }

    /// Its bit in a set of members.
    pub(crate) fn bit(self) -> u8 {
        1 << self.0
    }

    /// The bits of both storages of its node.
    pub(crate) fn node_bits(self) -> u8 {
        Member::first_of(self.node()).bit() | Member::second_of(self.node()).bit()
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = if self.0 < NODES_MAX { "" } else { "'" };
        write!(f, "{}{mark}", char::from(b'A' + self.node()))
    }
}

/// Whether a process runs on a directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Presence {
    #[default]
    Running,
    /// A backup, or a disk that was taken out. It has every generation that others remember.
    Shelved,
    /// Shelved and stale: a witness remembers a generation of its storage id that it lacks.
    Behind,
}

/// One directory, and the process on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Replica {
    pub(crate) member: Member,
    pub(crate) presence: Presence,
    /// Changes only when a shelved directory starts. A plain restart keeps it, which allows more
    /// than the real system does: a grant may then reach a later run.
    pub(crate) incarnation: u8,
    pub(crate) log: Log,
    pub(crate) durable: u8,
    pub(crate) committed: u8,
    pub(crate) promised: Epoch,
    /// The term of its stored descriptor; 0 for none.
    pub(crate) described: u8,
}

impl Replica {
    pub(crate) fn is_running(&self) -> bool {
        self.presence == Presence::Running
    }

    /// Makes a promise durable together with the descriptor of its term (rule 2).
    pub(crate) fn promise(&mut self, epoch: Epoch) {
        self.promised = epoch;
        self.described = self.described.max(epoch.term());
    }

    /// Tells whether a grant is addressed to this process and lies above its promise (rule 3).
    pub(crate) fn may_take(&self, grant: &Grant) -> bool {
        grant.epoch.node() == Some(self.member.node())
            && grant.incarnation == self.incarnation
            && grant.epoch > self.promised
    }

    pub(crate) fn lose_unsynced(&mut self) {
        self.log.truncate(self.durable);
        self.committed = self.committed.min(self.durable);
    }
}

/// An epoch that has had an owner, with every message of it that may still arrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Ownership {
    pub(crate) epoch: Epoch,
    pub(crate) owner: Slot,
    /// Whether the process that activated the epoch is still running.
    pub(crate) is_live: bool,
    pub(crate) set: SetId,
    /// The length of the log before the epoch's marker.
    pub(crate) start: u8,
    pub(crate) acknowledged: u8,
    /// The owner's log. Any entry of it may reach any replica.
    pub(crate) log: Log,
    /// How much each member has reported as synced.
    pub(crate) reported: [u8; MEMBERS_MAX],
    /// The members that no longer hear the owner.
    pub(crate) missed_by: u8,
}

/// A request for promises, and the answers to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Election {
    pub(crate) epoch: Epoch,
    /// The successor that elects itself; `None` for an election of the metadata.
    pub(crate) candidate: Option<Slot>,
    pub(crate) set: SetId,
    pub(crate) seal_sets: List<SetId, 4>,
    pub(crate) answers: [Option<Point>; MEMBERS_MAX],
}

/// The metadata's assignment of an epoch to one incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Grant {
    pub(crate) epoch: Epoch,
    pub(crate) incarnation: u8,
    pub(crate) start: Point,
}

/// A term's descriptor and its grant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Term {
    pub(crate) set: SetId,
    pub(crate) seal_sets: List<SetId, 3>,
    pub(crate) grant: Option<Grant>,
}

/// A linearizable read in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Read {
    pub(crate) epoch: Epoch,
    /// The records that were acknowledged when it began.
    pub(crate) records_due: u8,
    /// The members that have confirmed the epoch.
    pub(crate) confirmed: u8,
}

/// How often each bounded step has been taken, or may be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Counts {
    pub(crate) appends: u8,
    pub(crate) crashes: u8,
    pub(crate) wipes: u8,
    pub(crate) self_elections: u8,
    pub(crate) reads: u8,
    pub(crate) deletions: u8,
    /// Starts of shelved directories.
    pub(crate) starts: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// One directory for each node, then the copy, once it has been made.
    pub(crate) replicas: List<Replica, { NODES_MAX as usize + 1 }>,
    /// In the order of their epochs.
    pub(crate) ownerships: List<Ownership, EPOCHS_MAX>,
    /// From term 1 on.
    pub(crate) terms: List<Term, TERMS_MAX>,
    /// The metadata's election first, then self-elections in the order of their epochs.
    pub(crate) elections: List<Election, 3>,
    /// The sets that could still commit. The last one is the current set.
    pub(crate) open_sets: List<SetId, 3>,
    /// One bit for each term that has had a marker on `w` members.
    pub(crate) settled_terms: u8,
    pub(crate) read: Option<Read>,
    pub(crate) used: Counts,
}

impl State {
    /// Node A owns term 1, and every member of the first set has its marker.
    pub(crate) fn initial(scope: &Scope) -> State {
        let epoch = Epoch::new(1, 0, 0);
        let log = Log::of(&[Entry::marker(epoch)]);
        let mut first =
            Ownership { epoch, is_live: true, acknowledged: 1, log, ..Ownership::default() };
        let mut state = State { open_sets: List::of(&[0]), settled_terms: 2, ..State::default() };
        for member in (0..scope.nodes).map(Member::first_of) {
            let mut replica = Replica { member, ..Replica::default() };
            if scope.set(0).has(member) {
                let committed = u8::from(member.node() == 0);
                replica = Replica { log, durable: 1, committed, ..replica };
                replica.promise(epoch);
                first.reported[member.index()] = 1;
            }
            state.replicas.push(replica);
        }
        state.ownerships.push(first);
        state.terms.push(Term { set: 0, seal_sets: List::of(&[0]), grant: None });
        state
    }

    pub(crate) fn replica(&self, slot: Slot) -> &Replica {
        &self.replicas[usize::from(slot)]
    }

    pub(crate) fn replica_mut(&mut self, slot: Slot) -> &mut Replica {
        &mut self.replicas[usize::from(slot)]
    }

    pub(crate) fn slots(&self) -> impl Iterator<Item = (Slot, &Replica)> {
        (0..).zip(self.replicas.iter())
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = (Slot, &Replica)> {
        self.slots().filter(|(_, replica)| replica.is_running())
    }

    pub(crate) fn current_term(&self) -> u8 {
        self.terms.count()
    }

    pub(crate) fn current_set(&self) -> SetId {
        self.open_sets[self.open_sets.len() - 1]
    }

    pub(crate) fn term(&self, term: u8) -> &Term {
        &self.terms[usize::from(term - 1)]
    }

    pub(crate) fn term_mut(&mut self, term: u8) -> &mut Term {
        &mut self.terms[usize::from(term - 1)]
    }

    pub(crate) fn has_had_owner(&self, epoch: Epoch) -> bool {
        self.ownerships.iter().any(|ownership| ownership.epoch == epoch)
    }

    /// Tells whether the owner runs and has promised nothing higher.
    pub(crate) fn is_serving(&self, ownership: &Ownership) -> bool {
        ownership.is_live && self.replica(ownership.owner).promised == ownership.epoch
    }

    /// The epoch that has acknowledged most.
    pub(crate) fn furthest(&self) -> &Ownership {
        let furthest = self.ownerships.iter().max_by_key(|ownership| ownership.acknowledged);
        furthest.expect("the first epoch is never forgotten")
    }

    pub(crate) fn add_ownership(&mut self, ownership: Ownership) {
        self.ownerships.push(ownership);
        self.ownerships.sort_by_key(|ownership| ownership.epoch);
    }

    pub(crate) fn add_election(&mut self, election: Election) {
        self.elections.push(election);
        self.elections.sort_by_key(|election| (election.candidate.is_some(), election.epoch));
    }

    /// Ends what the process on a directory held only in memory: its epochs and its elections.
    pub(crate) fn end_run(&mut self, slot: Slot) {
        let owned = self.ownerships.iter_mut().filter(|ownership| ownership.owner == slot);
        owned.for_each(|ownership| ownership.is_live = false);
        self.elections.retain(|election| election.candidate != Some(slot));
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for replica in self.replicas.iter() {
            let Replica { member, presence, promised, log, durable, committed, .. } = replica;
            write!(f, "{member} ({presence:?}): promised {promised}, ")?;
            writeln!(f, "durable {durable}, committed {committed} of {log}")?;
        }
        for Ownership { epoch, set, acknowledged, log, .. } in self.ownerships.iter() {
            writeln!(f, "epoch {epoch} on set {set}: acknowledged {acknowledged} of {log}")?;
        }
        Ok(())
    }
}
