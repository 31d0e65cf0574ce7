//! One script per rule: the steps by which the abstract protocol loses, forks or forgets data
//! without the rule.
//!
//! The nodes are A to D, numbered 1 to 4. With all rules enabled, the critical step is refused and
//! no invariant is violated.

use palisade_engine::Epoch;

use super::Rule;
use super::abstract_protocol::{AbstractProtocol, Set, epoch};

const A: u32 = 1;
const B: u32 = 2;
const C: u32 = 3;
const D: u32 = 4;

/// Runs the script for `rule`. Returns `None` for a lease rule, which needs clocks.
pub(super) fn run_script(rule: Rule, disabled: Option<Rule>) -> Option<AbstractProtocol> {
    let script = match rule {
        Rule::PromiseDurable => promise_durable,
        Rule::MarkerFirst => marker_first,
        Rule::SealQuorum => seal_quorum,
        Rule::StorageInAnswers => storage_in_answers,
        Rule::OneChangeAtATime => one_change_at_a_time,
        Rule::OldSetSealed => old_set_sealed,
        Rule::NewSetSealed => new_set_sealed,
        Rule::SettledInItsTerm => settled_in_its_term,
        Rule::MarkerOnNewSet => marker_on_new_set,
        Rule::DescriptorWithPromise => descriptor_with_promise,
        Rule::OneOwnerInATerm => one_owner_in_a_term,
        Rule::NoResuming => no_resuming,
        Rule::LateOwnWrites => late_own_writes,
        Rule::WinnersLog => winners_log,
        Rule::PromiseOutlivesCopy => promise_outlives_copy,
        Rule::CommittedIsMatched => committed_is_matched,
        Rule::CutAtDifference => cut_at_difference,
        Rule::EpochBeforeEnd => epoch_before_end,
        Rule::LearnersDoNotCount => learners_do_not_count,
        Rule::FreshByAckQuorum => fresh_by_ack_quorum,
        Rule::FreshWhenReady => fresh_when_ready,
        _ => return None,
    };
    let set = match rule {
        Rule::FreshByAckQuorum => Set::of(&[A, B, C], 3),
        _ => Set::of(&[A, B, C], 2),
    };
    let mut protocol = AbstractProtocol::new(disabled, &set);
    script(&mut protocol);
    Some(protocol)
}

/// The initial epoch, which A owns.
fn first() -> Epoch {
    epoch(1, 0, A)
}

/// The owner appends a record and one follower syncs it, which makes two of three.
fn append_and_acknowledge(protocol: &mut AbstractProtocol, owned: Epoch, follower: u32) {
    protocol.append(owned);
    protocol.sync(owned);
    protocol.send(owned, follower);
    protocol.acknowledge(owned);
}

/// Starts a new term with the same set, collects promises from `answering`, and names the owner.
fn elect(protocol: &mut AbstractProtocol, answering: &[u32], named: u32) -> Epoch {
    let term = protocol.new_term(None);
    name(protocol, term, answering, named)
}

fn name(protocol: &mut AbstractProtocol, term: u32, answering: &[u32], named: u32) -> Epoch {
    let asked = Epoch::promise_of(term);
    answering.iter().for_each(|node| protocol.promise(*node, asked));
    protocol.own(asked, named)
}

fn promise_durable(protocol: &mut AbstractProtocol) {
    let asked = Epoch::promise_of(protocol.new_term(None));
    protocol.promise(B, asked);
    protocol.promise(C, asked);
    protocol.crash(C);
    append_and_acknowledge(protocol, first(), C);
    protocol.own(asked, B);
}

/// A record of the first epoch reaches `w` replicas in the third epoch, without the third's marker.
/// The fourth epoch then starts from the second's log.
fn marker_first(protocol: &mut AbstractProtocol) {
    protocol.append(first());
    protocol.sync(first());
    elect(protocol, &[B, C], B);
    let third = elect(protocol, &[A, C], A);
    protocol.send_up_to(third, C, 2);
    protocol.acknowledge(third);
    elect(protocol, &[B, C], B);
}

fn seal_quorum(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), B);
    elect(protocol, &[C], C);
}

fn storage_in_answers(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), B);
    protocol.wipe(A);
    elect(protocol, &[A, C], C);
}

fn one_change_at_a_time(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), C);
    protocol.new_term(Some(Set::of(&[A, B, D], 2)));
    let term = protocol.new_term(Some(Set::of(&[A, B], 2)));
    name(protocol, term, &[B, D], A);
}

fn old_set_sealed(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), C);
    let term = protocol.new_term(Some(Set::of(&[A, B], 2)));
    name(protocol, term, &[B], B);
}

fn new_set_sealed(protocol: &mut AbstractProtocol) {
    let term = protocol.new_term(Some(Set::of(&[A, B, D], 2)));
    let owned = name(protocol, term, &[A, B], D);
    append_and_acknowledge(protocol, owned, A);
    elect(protocol, &[B, C], B);
}

fn settled_in_its_term(protocol: &mut AbstractProtocol) {
    let term = protocol.new_term(Some(Set::of(&[A, B, D], 2)));
    let owned = name(protocol, term, &[A, B], A);
    protocol.send(owned, D);
    protocol.acknowledge(owned);
    protocol.withdraw();
    protocol.report_settled(owned);
    append_and_acknowledge(protocol, owned, D);
    elect(protocol, &[B, C], B);
}

fn marker_on_new_set(protocol: &mut AbstractProtocol) {
    let term = protocol.new_term(Some(Set::of(&[A, B, D], 2)));
    let owned = name(protocol, term, &[A, B], A);
    append_and_acknowledge(protocol, owned, C);
    protocol.report_settled(owned);
    elect(protocol, &[B, D], B);
}

fn descriptor_with_promise(protocol: &mut AbstractProtocol) {
    let asked = Epoch::promise_of(protocol.new_term(Some(Set::of(&[A, B, D], 2))));
    protocol.promise(A, asked);
    protocol.promise(B, asked);
    let own = protocol.start_self_election(A);
    protocol.promise(C, own);
    protocol.own(own, A);
    let named = protocol.own(asked, D);
    append_and_acknowledge(protocol, named, B);
    append_if_owned(protocol, own, C);
}

fn append_if_owned(protocol: &mut AbstractProtocol, owned: Epoch, follower: u32) {
    if protocol.is_owned(owned) {
        append_and_acknowledge(protocol, owned, follower);
    }
}

fn one_owner_in_a_term(protocol: &mut AbstractProtocol) {
    let owned = elect(protocol, &[A, B], A);
    append_and_acknowledge(protocol, owned, B);
    protocol.own(Epoch::promise_of(owned.term()), B);
}

fn no_resuming(protocol: &mut AbstractProtocol) {
    protocol.append(first());
    protocol.send(first(), B);
    protocol.send(first(), C);
    protocol.acknowledge(first());
    protocol.crash(A);
    protocol.resume(first());
}

fn late_own_writes(protocol: &mut AbstractProtocol) {
    protocol.append(first());
    protocol.send(first(), B);
    let asked = Epoch::promise_of(protocol.new_term(None));
    protocol.promise(A, asked);
    protocol.promise(C, asked);
    protocol.sync(first());
    protocol.acknowledge(first());
    protocol.own(asked, C);
}

fn winners_log(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), B);
    elect(protocol, &[A, C], C);
}

/// C leaves the set and deletes its replica. The first owner, unaware of the changes, then reaches
/// C again.
fn promise_outlives_copy(protocol: &mut AbstractProtocol) {
    let term = protocol.new_term(Some(Set::of(&[B, C], 2)));
    let owned = name(protocol, term, &[B, C], B);
    protocol.send(owned, C);
    protocol.acknowledge(owned);
    protocol.report_settled(owned);
    let term = protocol.new_term(Some(Set::of(&[B, D], 2)));
    let owned = name(protocol, term, &[B], B);
    protocol.send(owned, D);
    protocol.acknowledge(owned);
    protocol.report_settled(owned);
    protocol.delete_replica(C);
    append_and_acknowledge(protocol, first(), C);
    elect(protocol, &[B], B);
}

fn committed_is_matched(protocol: &mut AbstractProtocol) {
    protocol.append(first());
    protocol.sync(first());
    let asked = Epoch::promise_of(protocol.new_term(None));
    protocol.promise(B, asked);
    protocol.promise(C, asked);
    let owned = protocol.own(asked, B);
    append_and_acknowledge(protocol, owned, C);
    protocol.promise(A, owned);
    protocol.tell_committed(owned, A);
    protocol.read(A);
}

fn cut_at_difference(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), B);
    protocol.send_up_to(first(), B, 1);
    elect(protocol, &[B, C], B);
}

/// A's log is longer, but C's has a higher epoch.
fn epoch_before_end(protocol: &mut AbstractProtocol) {
    protocol.append(first());
    protocol.append(first());
    protocol.sync(first());
    let owned = elect(protocol, &[B, C], B);
    append_and_acknowledge(protocol, owned, C);
    elect(protocol, &[A, C], A);
}

fn learners_do_not_count(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), D);
    elect(protocol, &[B, C], B);
}

/// With three members and `w` 3, one answer seals. The first owner is not in the new set, but would
/// be a seal quorum by itself for its own read.
fn fresh_by_ack_quorum(protocol: &mut AbstractProtocol) {
    let term = protocol.new_term(Some(Set::of(&[B, C], 2)));
    let owned = name(protocol, term, &[B], B);
    append_and_acknowledge(protocol, owned, C);
    protocol.read_fresh(first(), &[A]);
}

fn fresh_when_ready(protocol: &mut AbstractProtocol) {
    append_and_acknowledge(protocol, first(), B);
    let owned = elect(protocol, &[B, C], B);
    // C has promised the epoch, but does not have the marker yet.
    protocol.promise(C, owned);
    protocol.read_fresh(owned, &[B, C]);
}
