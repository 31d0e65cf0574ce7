//! Replicas promise, self-elect and become owners (rules 3, 5 to 9, 11 and 22).

use super::{Successors, pre_votes};
use crate::invariants::Violation;
use crate::list::List;
use crate::log::{BALLOT_LAST, Entry, Epoch, Log, Point};
use crate::mutation::Mutation;
use crate::state::{Election, Member, Ownership, SetId, Slot};
use crate::step::Step;

pub(super) fn steps(next: &mut Successors) {
    let from = next.from;
    let has_room = from.ownerships.count() < next.scope.epochs_max;
    for (slot, _) in from.running() {
        (0..from.elections.len()).for_each(|place| promise(next, place, slot));
        if has_room {
            stand(next, slot);
            take_grants(next, slot);
        }
    }
    for election in from.elections.iter().filter(|_| has_room) {
        let Some(slot) = election.candidate else { continue };
        let candidate = from.replica(slot);
        if candidate.promised == election.epoch {
            let step = Step::WinSelfElection(candidate.member, election.epoch);
            for start in winning_points(next, election) {
                become_owner(next, step, slot, election.epoch, election.set, start);
            }
        }
    }
}

/// The members that an answer counts for.
fn counts_for(next: &Successors, member: Member) -> u8 {
    if next.has(Mutation::AnswerByNode) { member.node_bits() } else { member.bit() }
}

fn promise(next: &mut Successors, place: usize, slot: Slot) {
    let from = next.from;
    let election = &from.elections[place];
    let before = from.replica(slot);
    let asked = next.scope.members_of(&election.seal_sets);
    if before.promised >= election.epoch || asked & counts_for(next, before.member) == 0 {
        return;
    }
    let mut state = *from;
    state.elections[place].answers[before.member.index()] = Some(before.log.point(before.durable));
    if next.has(Mutation::PromiseWithoutDescriptor) {
        state.replica_mut(slot).promised = election.epoch
    } else {
        state.replica_mut(slot).promise(election.epoch)
    }
    next.add(Step::Promise(before.member, election.epoch), state);
}

/// The point that wins, for each subset of the answers that seals every set: the others may be
/// lost.
pub(super) fn winning_points(next: &Successors, election: &Election) -> Vec<Point> {
    let answer = |member: Member| Some((member, election.answers[member.index()]?));
    let answers: Vec<_> = Member::all().filter_map(answer).collect();
    let mut winners = Vec::new();
    for subset in 0..1_u32 << answers.len() {
        let heard = answers.iter().enumerate().filter(|(place, _)| subset >> place & 1 == 1);
        let heard = heard.map(|(_, answer)| *answer);
        let members = heard.clone().fold(0, |all, (member, _)| all | counts_for(next, member));
        let is_sealed = |set: &SetId| {
            let set = next.scope.set(*set);
            let quorum = set.seal_quorum() - u32::from(next.has(Mutation::SmallSealQuorum));
            (members & set.members).count_ones() >= quorum
        };
        if !election.seal_sets.iter().all(is_sealed) {
            continue;
        }
        let points = heard.map(|(_, point)| point);
        if next.has(Mutation::CompareEndOnly) {
            let end = points.clone().map(|point| point.end).max();
            winners.extend(points.filter(|point| Some(point.end) == end));
        } else {
            winners.push(points.max().unwrap_or_default())
        }
    }
    winners.sort_unstable();
    winners.dedup();
    winners
}

/// A successor promises the next ballot itself, and asks the others.
fn stand(next: &mut Successors, slot: Slot) {
    let from = next.from;
    let before = from.replica(slot);
    let standing = from.elections.iter().filter(|election| election.candidate.is_some()).count();
    let is_owner = from.ownerships.iter().any(|own| own.owner == slot && from.is_serving(own));
    let may_stand = from.used.self_elections < next.scope.limits.self_elections && standing < 2;
    if !may_stand || is_owner || before.described == 0 {
        return;
    }
    let descriptor = from.term(before.described);
    let mixes_terms = next.has(Mutation::PromiseWithoutDescriptor);
    let term = before.described.max(if mixes_terms { before.promised.term() } else { 0 });
    let ballot = if before.promised.term() == term { before.promised.ballot() + 1 } else { 1 };
    let is_member = next.scope.set(descriptor.set).has(before.member);
    if !is_member || before.promised.term() > term || ballot > BALLOT_LAST {
        return;
    }
    if !pre_votes::is_won(next, before, descriptor.set) {
        return;
    }

    let mut committed = before.log.iter().take(usize::from(before.committed));
    let is_settled = committed.any(|entry| entry.epoch.term() == before.described);
    let mut seal_sets = List::of(&descriptor.seal_sets);
    if is_settled || mixes_terms || next.has(Mutation::SuccessorSealsNewOnly) {
        seal_sets = List::of(&[descriptor.set]);
    } else if !seal_sets.contains(&descriptor.set) && !next.has(Mutation::SuccessorSealsOldOnly) {
        seal_sets.push(descriptor.set);
    }
    let epoch = Epoch::new(term, ballot, before.member.node());
    let candidate = Some(slot);
    let set = descriptor.set;
    let mut election = Election { epoch, candidate, set, seal_sets, ..Election::default() };
    if next.scope.members_of(&seal_sets) & before.member.bit() != 0 {
        election.answers[before.member.index()] = Some(before.log.point(before.durable));
    }
    let mut state = *from;
    state.used.self_elections += 1;
    state.replica_mut(slot).promised = epoch;
    state.add_election(election);
    next.add_checked(Step::Stand(before.member, epoch), state, pre_votes::check(next, term));
}

fn take_grants(next: &mut Successors, slot: Slot) {
    let from = next.from;
    let replica = from.replica(slot);
    for term in from.terms.iter() {
        let Some(grant) = term.grant.filter(|grant| replica.may_take(grant)) else { continue };
        if next.scope.set(term.set).has(replica.member) {
            let set = if next.has(Mutation::CountOnOldSet) { term.seal_sets[0] } else { term.set };
            let step = Step::TakeGrant(replica.member, grant.epoch);
            become_owner(next, step, slot, grant.epoch, set, grant.start);
        }
    }
}

/// The logs that end at `start` and that some replica can supply, member or not.
fn supplied_logs(next: &Successors, start: Point) -> Vec<Log> {
    let mut logs = Vec::new();
    for (_, source) in next.from.running() {
        if let Some(length) = (0..=source.durable).rfind(|at| source.log.point(*at) == start) {
            let log = Log::of(source.log.prefix(length));
            if !logs.contains(&log) {
                logs.push(log);
            }
        }
    }
    logs
}

/// Brings the replica's log to `start` and writes the marker.
fn become_owner(
    next: &mut Successors,
    step: Step,
    slot: Slot,
    epoch: Epoch,
    set: SetId,
    start: Point,
) {
    let from = next.from;
    let before = from.replica(slot);
    let logs = if next.has(Mutation::StartFromOwnLog) {
        vec![before.log]
    } else {
        supplied_logs(next, start)
    };
    for mut log in logs {
        let violation = if from.has_had_owner(epoch) && !next.has(Mutation::ResumeEpoch) {
            Some(Violation::TwoOwners)
        } else {
            let cuts_committed = before.log.count().min(before.committed) > before.log.common(&log);
            cuts_committed.then_some(Violation::CutBelowCommitted)
        };
        let start = log.count();
        log.push(Entry::marker(epoch));
        let mut ownership =
            Ownership { epoch, owner: slot, is_live: true, set, start, log, ..Default::default() };
        let mut state = *from;
        let owner = state.replica_mut(slot);
        owner.promise(epoch);
        (owner.log, owner.durable, owner.committed) = (log, start, before.committed.min(start));
        if next.scope.syncs_at_once {
            owner.durable = log.count();
            ownership.reported[owner.member.index()] = log.count();
        }
        state.add_ownership(ownership);
        state.elections.retain(|it| (it.candidate, it.epoch) != (Some(slot), epoch));
        next.add_checked(step, state, violation);
    }
}
