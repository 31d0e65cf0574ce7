//! Linearizable reads without a lease (rule 25).

use super::Successors;
use crate::invariants::Violation;
use crate::mutation::Mutation;
use crate::state::{Read, State};
use crate::step::Step;

pub(super) fn steps(next: &mut Successors) {
    match next.from.read {
        None if next.from.used.reads < next.scope.limits.reads => begin(next),
        None => {}
        Some(read) => continue_read(next, read),
    }
}

fn begin(next: &mut Successors) {
    let from = next.from;
    let records_due = from.furthest().log.records(from.furthest().acknowledged);
    for ownership in from.ownerships.iter().filter(|ownership| from.is_serving(ownership)) {
        if ownership.acknowledged > ownership.start || next.has(Mutation::ReadBeforeReady) {
            let mut state = *from;
            state.used.reads += 1;
            state.read = Some(Read { epoch: ownership.epoch, records_due, confirmed: 0 });
            next.add(Step::BeginRead(ownership.epoch), state);
        }
    }
}

fn continue_read(next: &mut Successors, read: Read) {
    let from = next.from;
    let ownership = from.ownerships.iter().find(|ownership| ownership.epoch == read.epoch);
    let ownership = ownership.expect("a read begins in an epoch that has an owner");
    let set = next.scope.set(ownership.set);
    for (_, replica) in from.running().filter(|(_, replica)| replica.promised == read.epoch) {
        if set.members & !read.confirmed & replica.member.bit() != 0 {
            let read = Some(Read { confirmed: read.confirmed | replica.member.bit(), ..read });
            next.add(Step::ConfirmRead(replica.member), State { read, ..*from });
        }
    }
    let quorum =
        if next.has(Mutation::ReadBySealQuorum) { set.seal_quorum() } else { set.ack_quorum };
    if ownership.is_live && read.confirmed.count_ones() >= quorum {
        let owner = from.replica(ownership.owner);
        let records = ownership.log.records(ownership.acknowledged);
        let records = records.max(owner.log.records(owner.committed));
        let violation = (records < read.records_due).then_some(Violation::StaleRead);
        next.add_checked(Step::AnswerRead { records }, State { read: None, ..*from }, violation);
    }
}
