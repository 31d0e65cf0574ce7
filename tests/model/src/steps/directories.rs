//! Steps that affect directories: crashes, empty disks, backups and clones (rules 8 and 28 to 33).
//!
//! Generations are not counted. A shelved directory is stale as soon as another directory with its
//! storage id has changed or started. The model assumes that a witness has seen a generation
//! between the copy and that change. An unwitnessed scope drops the assumption.

use super::Successors;
use crate::log::Epoch;
use crate::mutation::Mutation;
use crate::state::{Member, Ownership, Presence, Replica, Slot, State};
use crate::step::Step;

/// What becomes of a node's running process when a shelved directory of the node starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    /// It stops. Its directory is shelved intact, and may start again later.
    Restore,
    /// It keeps running, although the metadata may have declared it gone.
    Clone,
}

pub(super) fn steps(next: &mut Successors) {
    let from = next.from;
    let limits = next.scope.limits;
    for (slot, _) in from.running() {
        if from.used.crashes < limits.crashes {
            crash(next, slot);
        }
        if from.used.wipes < limits.wipes {
            wipe(next, slot);
        }
        if next.has(Mutation::RemovedCopyForgets) && from.used.deletions < limits.deletions {
            delete(next, slot);
        }
        if limits.starts > 0 && from.replicas.count() == next.scope.nodes {
            copy(next, slot);
        }
    }
    for (slot, replica) in from.slots() {
        if !replica.is_running() && from.used.starts < limits.starts {
            start(next, slot, Start::Restore);
            start(next, slot, Start::Clone);
        }
    }
}

/// Marks a shelved directory as stale if its running twin has changed in a step (rule 28).
pub(super) fn witness_changes(before: &State, after: &mut State) {
    for (slot, shelved) in before.slots().filter(|(_, it)| it.presence == Presence::Shelved) {
        let has_twin_changed = before.running().any(|(other, twin)| {
            let now = after.replica(other);
            twin.member == shelved.member && now.member == twin.member && now != twin
        });
        if has_twin_changed && !after.replica(slot).is_running() {
            after.replica_mut(slot).presence = Presence::Behind;
        }
    }
}

/// A storage id that the node has never had; `None` once the scope has run out of them.
fn new_storage(state: &State, old: Member) -> Option<Member> {
    let new = Member::second_of(old.node());
    state.replicas.iter().all(|replica| replica.member != new).then_some(new)
}

fn crash(next: &mut Successors, slot: Slot) {
    let from = next.from;
    // `committed` reaches the disk lazily, so a crash may lose it.
    for keeps_committed in [false, true] {
        let mut state = *from;
        let replica = state.replica_mut(slot);
        replica.lose_unsynced();
        if !keeps_committed {
            replica.committed = 0;
        }
        if next.has(Mutation::VolatilePromise) {
            replica.promised = replica.promised.min(Epoch::promise_of(1));
        }
        state.end_run(slot);
        if next.has(Mutation::ResumeEpoch) && state.ownerships.count() < next.scope.epochs_max {
            resume_epoch(from, &mut state, slot);
        }
        if state != *from {
            state.used.crashes += 1;
            next.add(Step::Crash(from.replica(slot).member), state);
        }
    }
}

fn resume_epoch(before: &State, state: &mut State, slot: Slot) {
    let Replica { member, log, .. } = *state.replica(slot);
    let mut served = before.ownerships.iter().filter(|it| before.is_serving(it));
    if let Some(old) = served.find(|it| it.owner == slot && log.count() > it.start) {
        let mut resumed = Ownership { log, acknowledged: 0, reported: Default::default(), ..*old };
        resumed.reported[member.index()] = log.count();
        state.add_ownership(resumed);
    }
}

/// The state in which the directory in `slot` is empty and belongs to `member`.
fn emptied(from: &State, slot: Slot, member: Member) -> State {
    let mut state = *from;
    let incarnation = from.replica(slot).incarnation;
    *state.replica_mut(slot) = Replica { member, incarnation, ..Replica::default() };
    state.end_run(slot);
    state
}

fn wipe(next: &mut Successors, slot: Slot) {
    let from = next.from;
    let before = from.replica(slot);
    let member = new_storage(from, before.member).filter(|_| before.promised != Epoch::NONE);
    if let Some(member) = member {
        let mut state = emptied(from, slot, member);
        state.used.wipes += 1;
        next.add(Step::Wipe(before.member), state);
    }
}

fn delete(next: &mut Successors, slot: Slot) {
    let from = next.from;
    let before = from.replica(slot);
    let is_removed = next.scope.members_of(&from.open_sets) & before.member.bit() == 0;
    if from.open_sets.len() == 1 && is_removed && before.promised != Epoch::NONE {
        let mut state = emptied(from, slot, before.member);
        state.used.deletions += 1;
        next.add(Step::Delete(before.member), state);
    }
}

/// Takes a snapshot of a running directory. It holds what a crash would leave.
fn copy(next: &mut Successors, slot: Slot) {
    let mut image = Replica { presence: Presence::Shelved, ..*next.from.replica(slot) };
    if next.scope.copied & image.member.bit() != 0 {
        image.lose_unsynced();
        let mut state = *next.from;
        state.replicas.push(image);
        next.add(Step::Copy(image.member), state);
    }
}

/// Starts a shelved directory. It keeps its log, its promise and its descriptor (rule 29).
fn start(next: &mut Successors, slot: Slot, kind: Start) {
    let from = next.from;
    let Replica { member: was, presence, .. } = *from.replica(slot);
    let is_behind = presence == Presence::Behind;
    let member = if is_behind && !next.has(Mutation::RestoreKeepsStorageId) {
        new_storage(from, was)
    } else {
        Some(was)
    };
    let Some(member) = member else { return };
    let twin = from.running().find(|(_, other)| other.member == member);
    let passes_for_twin = next.has(Mutation::CloneSharesIncarnation) && kind == Start::Clone;
    let shared = twin.filter(|_| passes_for_twin).map(|(_, twin)| twin.incarnation);

    let mut state = *from;
    state.used.starts += 1;
    for (other, replica) in from.slots().filter(|(_, it)| it.member.node() == was.node()) {
        // The start is a generation, which other directories with this storage id lack (rule 31).
        let is_superseded = replica.member == member && shared.is_none();
        let presence = match (is_superseded && !next.scope.is_unwitnessed, replica.presence) {
            (true, _) => Presence::Behind,
            (false, Presence::Running) if kind == Start::Restore => Presence::Shelved,
            (false, _) => continue,
        };
        state.end_run(other);
        state.replica_mut(other).lose_unsynced();
        state.replica_mut(other).presence = presence;
    }
    let incarnation = shared.unwrap_or(state.used.starts);
    *state.replica_mut(slot) =
        Replica { member, incarnation, presence: Presence::Running, ..*from.replica(slot) };
    let step = match kind {
        Start::Restore => Step::Restore { was, is: member },
        Start::Clone => Step::Clone { was, is: member },
    };
    next.add(step, state);
}
