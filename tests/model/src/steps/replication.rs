//! Owners append, sync and acknowledge; followers receive and report (rules 4 and 10 to 15).

use super::Successors;
use crate::invariants::Violation;
use crate::log::Entry;
use crate::mutation::Mutation;
use crate::state::{Member, Ownership, Slot, State};
use crate::step::Step;

pub(super) fn steps(next: &mut Successors) {
    let from = next.from;
    for (place, ownership) in from.ownerships.iter().enumerate() {
        if ownership.is_live {
            write(next, place);
            acknowledge(next, place);
        }
        let may_follow_itself = next.has(Mutation::ResumeEpoch) && !ownership.is_live;
        for (slot, replica) in from.running() {
            let is_follower = slot != ownership.owner || may_follow_itself;
            if is_follower && replica.promised <= ownership.epoch {
                receive(next, place, slot);
                receive_duplicate(next, ownership, slot);
                learn_committed(next, ownership, slot);
            }
        }
    }
}

/// The length of the log that `w` members have reported.
pub(crate) fn quorum_length(ack_quorum: u32, reports: impl Fn(Member) -> u8) -> u8 {
    let has_quorum = |length: &u8| {
        Member::all().map(|member| u32::from(reports(member) >= *length)).sum::<u32>() >= ack_quorum
    };
    (1..).take_while(has_quorum).last().unwrap_or(0)
}

/// What the owner of an epoch may count as being on `w` members.
fn counted_length(next: &Successors, state: &State, ownership: &Ownership) -> u8 {
    let owner = state.replica(ownership.owner);
    let set = next.scope.set(if next.has(Mutation::CountOnLatestSet) && owner.described > 0 {
        state.term(owner.described).set
    } else {
        ownership.set
    });
    let skips_sync = next.has(Mutation::CountUnsyncedOwner) && owner.promised == ownership.epoch;
    quorum_length(set.ack_quorum, |member| {
        if !set.has(member) && !next.has(Mutation::CountLearner) {
            0
        } else if skips_sync && member == owner.member {
            ownership.log.count()
        } else {
            ownership.reported[member.index()]
        }
    })
}

/// Syncs a replica, which reports `length` entries in the epoch at `place`. Checks I3.
fn sync_and_report(
    next: &Successors,
    state: &mut State,
    place: usize,
    slot: Slot,
    length: u8,
) -> Option<Violation> {
    let before = counted_length(next, state, &state.ownerships[place]);
    let replica = state.replica_mut(slot);
    replica.durable = replica.log.count();
    let member = replica.member;
    let reported = &mut state.ownerships[place].reported[member.index()];
    *reported = length.max(*reported);

    let ownership = &state.ownerships[place];
    let after = counted_length(next, state, ownership);
    let sealed = state.running().map(|(_, replica)| replica).filter(|replica| {
        replica.promised > ownership.epoch && ownership.reported[replica.member.index()] < after
    });
    let set = next.scope.set(ownership.set);
    let sealed = sealed.fold(0, |members, replica| members | replica.member.bit()) & set.members;
    let is_violated =
        after > before.max(ownership.start) && sealed.count_ones() >= set.seal_quorum();
    is_violated.then_some(Violation::CommitBehindSeal)
}

fn write(next: &mut Successors, place: usize) {
    let from = next.from;
    let Ownership { epoch, owner: slot, log, .. } = from.ownerships[place];
    let owner = from.replica(slot);
    if owner.log != log {
        return;
    }
    let is_serving = owner.promised == epoch;
    if is_serving && from.used.appends < next.scope.limits.appends {
        let mut state = *from;
        state.used.appends += 1;
        let entry = Entry { epoch, record: state.used.appends };
        state.ownerships[place].log.push(entry);
        state.replica_mut(slot).log.push(entry);
        let violation = if next.scope.syncs_at_once {
            sync_and_report(next, &mut state, place, slot, log.count() + 1)
        } else {
            None
        };
        next.add_checked(Step::Append(owner.member, epoch), state, violation);
    }
    if (is_serving || next.has(Mutation::CountLateSync)) && owner.durable < log.count() {
        let mut state = *from;
        let violation = sync_and_report(next, &mut state, place, slot, log.count());
        next.add_checked(Step::Sync(owner.member, epoch), state, violation);
    }
}

fn acknowledge(next: &mut Successors, place: usize) {
    let from = next.from;
    let ownership = &from.ownerships[place];
    let length = counted_length(next, from, ownership);
    let has_marker = length > ownership.start;
    if length <= ownership.acknowledged || !(has_marker || next.has(Mutation::CommitBeforeMarker)) {
        return;
    }
    let mut state = *from;
    state.ownerships[place].acknowledged = length;
    state.settled_terms |= u8::from(has_marker) << ownership.epoch.term();
    let owner = state.replica_mut(ownership.owner);
    if owner.promised == ownership.epoch {
        owner.committed = owner.committed.max(length);
    }
    next.add(Step::Acknowledge(owner.member, ownership.epoch, length), state);
}

/// A follower takes the first entry that it lacks, or reports that it lacks none.
fn receive(next: &mut Successors, place: usize, slot: Slot) {
    let from = next.from;
    let Ownership { epoch, log, reported, .. } = &from.ownerships[place];
    let before = from.replica(slot);
    let common = before.log.common(log);
    let entry = log.get(usize::from(common));
    if entry.is_none() && before.promised == *epoch && reported[before.member.index()] >= common {
        return;
    }
    let mut state = *from;
    let replica = state.replica_mut(slot);
    replica.promise(*epoch);
    let Some(entry) = entry else {
        let violation = sync_and_report(next, &mut state, place, slot, common);
        return next.add_checked(Step::Confirm(before.member, *epoch, common), state, violation);
    };
    replica.log.truncate(common);
    replica.log.push(*entry);
    let cuts_committed = before.log.count().min(before.committed) > common;
    let violation = sync_and_report(next, &mut state, place, slot, common + 1);
    let violation = cuts_committed.then_some(Violation::CutBelowCommitted).or(violation);
    next.add_checked(Step::Receive(before.member, *epoch, common + 1), state, violation);
}

/// Under the rules a duplicate changes nothing, so it is a step only with the mutation.
fn receive_duplicate(next: &mut Successors, ownership: &Ownership, slot: Slot) {
    if !next.has(Mutation::CutBehindDuplicate) {
        return;
    }
    let before = *next.from.replica(slot);
    let lengths = before.committed + 1..=before.log.common(&ownership.log);
    for length in lengths.filter(|length| *length < before.log.count()) {
        let mut state = *next.from;
        let replica = state.replica_mut(slot);
        replica.log.truncate(length);
        (replica.durable, replica.promised) = (length, ownership.epoch);
        next.add(Step::CutBehindDuplicate(before.member, ownership.epoch, length), state);
    }
}

fn learn_committed(next: &mut Successors, ownership: &Ownership, slot: Slot) {
    let before = *next.from.replica(slot);
    let matched = if next.has(Mutation::CommitUnmatched) {
        before.log.count()
    } else if before.promised == ownership.epoch {
        ownership.reported[before.member.index()].min(before.log.common(&ownership.log))
    } else {
        0
    };
    let length = ownership.acknowledged.min(matched);
    if length > before.committed {
        let mut state = *next.from;
        let replica = state.replica_mut(slot);
        (replica.committed, replica.promised) = (length, ownership.epoch);
        next.add(Step::LearnCommitted(before.member, ownership.epoch, length), state);
    }
}
