//! One script per rule: the steps by which the abstract protocol loses, forks or forgets data
//! without the rule.
//!
//! The nodes are A to D, numbered 1 to 4. With all rules enabled, the critical step is refused and
//! no invariant is violated.

use palisade_engine::id::Epoch;

use super::Rule;
use super::abstract_protocol::{Paper, Set, epoch};

const A: u32 = 1;
const B: u32 = 2;
const C: u32 = 3;
const D: u32 = 4;

/// Runs the script for `rule`. Returns `None` for a lease rule, which needs clocks.
pub(super) fn play(rule: Rule, left_out: Option<Rule>) -> Option<Paper> {
    let play = match rule {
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
    let mut paper = Paper::new(left_out, &set);
    play(&mut paper);
    Some(paper)
}

/// The initial epoch, which A owns.
fn first() -> Epoch {
    epoch(1, 0, A)
}

/// The owner appends a record and one follower syncs it, which makes two of three.
fn append_and_acknowledge(paper: &mut Paper, owned: Epoch, follower: u32) {
    paper.append(owned);
    paper.sync(owned);
    paper.send(owned, follower);
    paper.acknowledge(owned);
}

/// Starts a new term with the same set, collects promises from `answering`, and names the owner.
fn elect(paper: &mut Paper, answering: &[u32], named: u32) -> Epoch {
    let term = paper.new_term(None);
    name(paper, term, answering, named)
}

fn name(paper: &mut Paper, term: u32, answering: &[u32], named: u32) -> Epoch {
    let asked = Epoch::promise_of(term);
    answering.iter().for_each(|node| paper.promise(*node, asked));
    paper.own(asked, named)
}

fn promise_durable(paper: &mut Paper) {
    let asked = Epoch::promise_of(paper.new_term(None));
    paper.promise(B, asked);
    paper.promise(C, asked);
    paper.crash(C);
    append_and_acknowledge(paper, first(), C);
    paper.own(asked, B);
}

/// A record of the first epoch reaches `w` replicas in the third epoch, without the third's marker.
/// The fourth epoch then starts from the second's log.
fn marker_first(paper: &mut Paper) {
    paper.append(first());
    paper.sync(first());
    elect(paper, &[B, C], B);
    let third = elect(paper, &[A, C], A);
    paper.send_up_to(third, C, 2);
    paper.acknowledge(third);
    elect(paper, &[B, C], B);
}

fn seal_quorum(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), B);
    elect(paper, &[C], C);
}

fn storage_in_answers(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), B);
    paper.wipe(A);
    elect(paper, &[A, C], C);
}

fn one_change_at_a_time(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), C);
    paper.new_term(Some(Set::of(&[A, B, D], 2)));
    let term = paper.new_term(Some(Set::of(&[A, B], 2)));
    name(paper, term, &[B, D], A);
}

fn old_set_sealed(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), C);
    let term = paper.new_term(Some(Set::of(&[A, B], 2)));
    name(paper, term, &[B], B);
}

fn new_set_sealed(paper: &mut Paper) {
    let term = paper.new_term(Some(Set::of(&[A, B, D], 2)));
    let owned = name(paper, term, &[A, B], D);
    append_and_acknowledge(paper, owned, A);
    elect(paper, &[B, C], B);
}

fn settled_in_its_term(paper: &mut Paper) {
    let term = paper.new_term(Some(Set::of(&[A, B, D], 2)));
    let owned = name(paper, term, &[A, B], A);
    paper.send(owned, D);
    paper.acknowledge(owned);
    paper.withdraw();
    paper.report_settled(owned);
    append_and_acknowledge(paper, owned, D);
    elect(paper, &[B, C], B);
}

fn marker_on_new_set(paper: &mut Paper) {
    let term = paper.new_term(Some(Set::of(&[A, B, D], 2)));
    let owned = name(paper, term, &[A, B], A);
    append_and_acknowledge(paper, owned, C);
    paper.report_settled(owned);
    elect(paper, &[B, D], B);
}

fn descriptor_with_promise(paper: &mut Paper) {
    let asked = Epoch::promise_of(paper.new_term(Some(Set::of(&[A, B, D], 2))));
    paper.promise(A, asked);
    paper.promise(B, asked);
    let own = paper.stand_itself(A);
    paper.promise(C, own);
    paper.own(own, A);
    let named = paper.own(asked, D);
    append_and_acknowledge(paper, named, B);
    append_if_owned(paper, own, C);
}

fn append_if_owned(paper: &mut Paper, owned: Epoch, follower: u32) {
    if paper.is_owned(owned) {
        append_and_acknowledge(paper, owned, follower);
    }
}

fn one_owner_in_a_term(paper: &mut Paper) {
    let owned = elect(paper, &[A, B], A);
    append_and_acknowledge(paper, owned, B);
    paper.own(Epoch::promise_of(owned.term()), B);
}

fn no_resuming(paper: &mut Paper) {
    paper.append(first());
    paper.send(first(), B);
    paper.send(first(), C);
    paper.acknowledge(first());
    paper.crash(A);
    paper.resume(first());
}

fn late_own_writes(paper: &mut Paper) {
    paper.append(first());
    paper.send(first(), B);
    let asked = Epoch::promise_of(paper.new_term(None));
    paper.promise(A, asked);
    paper.promise(C, asked);
    paper.sync(first());
    paper.acknowledge(first());
    paper.own(asked, C);
}

fn winners_log(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), B);
    elect(paper, &[A, C], C);
}

/// C leaves the set and deletes its replica. The first owner, unaware of the changes, then reaches
/// C again.
fn promise_outlives_copy(paper: &mut Paper) {
    let term = paper.new_term(Some(Set::of(&[B, C], 2)));
    let owned = name(paper, term, &[B, C], B);
    paper.send(owned, C);
    paper.acknowledge(owned);
    paper.report_settled(owned);
    let term = paper.new_term(Some(Set::of(&[B, D], 2)));
    let owned = name(paper, term, &[B], B);
    paper.send(owned, D);
    paper.acknowledge(owned);
    paper.report_settled(owned);
    paper.delete_copy(C);
    append_and_acknowledge(paper, first(), C);
    elect(paper, &[B], B);
}

fn committed_is_matched(paper: &mut Paper) {
    paper.append(first());
    paper.sync(first());
    let asked = Epoch::promise_of(paper.new_term(None));
    paper.promise(B, asked);
    paper.promise(C, asked);
    let owned = paper.own(asked, B);
    append_and_acknowledge(paper, owned, C);
    paper.promise(A, owned);
    paper.tell_committed(owned, A);
    paper.read(A);
}

fn cut_at_difference(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), B);
    paper.send_up_to(first(), B, 1);
    elect(paper, &[B, C], B);
}

/// A's log is longer, but C's has a higher epoch.
fn epoch_before_end(paper: &mut Paper) {
    paper.append(first());
    paper.append(first());
    paper.sync(first());
    let owned = elect(paper, &[B, C], B);
    append_and_acknowledge(paper, owned, C);
    elect(paper, &[A, C], A);
}

fn learners_do_not_count(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), D);
    elect(paper, &[B, C], B);
}

/// With three members and `w` 3, one answer seals. The first owner is not in the new set, but would
/// be a seal quorum by itself for its own read.
fn fresh_by_ack_quorum(paper: &mut Paper) {
    let term = paper.new_term(Some(Set::of(&[B, C], 2)));
    let owned = name(paper, term, &[B], B);
    append_and_acknowledge(paper, owned, C);
    paper.read_fresh(first(), &[A]);
}

fn fresh_when_ready(paper: &mut Paper) {
    append_and_acknowledge(paper, first(), B);
    let owned = elect(paper, &[B, C], B);
    // C has promised the epoch, but does not have the marker yet.
    paper.promise(C, owned);
    paper.read_fresh(owned, &[B, C]);
}
