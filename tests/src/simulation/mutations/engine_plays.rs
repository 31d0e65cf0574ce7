//! For each rule that the engine can be told to leave out, the few steps of real engines in which it is missed.
//!
//! Cuts and delays put the steps in order, so no play depends on its seed.

use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::simulated::{Fault, FaultKind};
use palisade_engine::replica::rules::{Rule, Rules};

use super::stage::{STEP, Stage};
use crate::cluster::PARTITION;
use crate::simulation::history::{History, ReadKind};

/// The first owner, the other two members, and a node outside the set.
const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
const D: usize = 3;

/// Plays what `rule` is there for, on engines that keep `rules`.
pub(super) fn play(rule: Rule, rules: Rules, seed: u64) -> History {
    let steps = match rule {
        Rule::PromiseDurable => power_fails_after_a_promise,
        Rule::MarkerFirst => marker_reaches_nobody,
        Rule::SealQuorum => successor_stands_alone,
        Rule::StorageMatched => wiped_member_is_asked,
        Rule::NeverResumed => grant_comes_again_after_a_restart,
        Rule::LateWritesIgnored => own_write_lands_after_a_promise,
        Rule::StartsFromWinner => owner_is_behind,
        Rule::CommittedOnlyMatched => follower_has_another_tail,
        Rule::CutAtDifference => old_append_comes_late,
        Rule::EpochBeforeLength => older_log_is_longer,
        Rule::LearnersIgnored => only_a_learner_follows,
        Rule::FreshReadAsksQuorum => deposed_owner_is_read,
        _ => panic!("{rule:?} needs a play"),
    };
    let mut stage = Stage::new(seed, rules);
    steps(&mut stage);
    stage.into_history()
}

fn power_fails_after_a_promise(stage: &mut Stage) {
    stage.seal(&[B, C]);
    stage.lose_power(B);
    stage.start(B);
}

/// A batch of the first term comes to lie on A and B in the third, and loses to the marker of the second, which only C has.
fn marker_reaches_nobody(stage: &mut Stage) {
    stage.isolate(A);
    stage.append(A);
    let start = stage.seal(&[B, C]);
    stage.rejoin(A);
    stage.isolate(C);
    stage.grant(C, start);
    let start = stage.seal(&[A, B]);
    stage.hang_disk(A);
    stage.grant(B, start);
    stage.read(B, ReadKind::Committed);
    stage.lose_power(B);
    stage.lose_power(A);
    stage.cluster.storage(A).clear_faults();
    stage.start(A);
    stage.rejoin(C);
    stage.elect(C, &[A, C]);
}

fn successor_stands_alone(stage: &mut Stage) {
    stage.isolate(C);
    stage.append(A);
    stage.self_elect(C);
    stage.rejoin(C);
}

fn wiped_member_is_asked(stage: &mut Stage) {
    leave_c_behind(stage);
    stage.wipe(B);
    stage.self_elect(C);
}

fn grant_comes_again_after_a_restart(stage: &mut Stage) {
    let start = stage.seal(&[A, B, C]);
    stage.grant(A, start);
    // Who still follows the epoch would take the new run's messages for late ones.
    for node in [A, B] {
        stage.lose_power(node);
        stage.start(node);
    }
    stage.grant(A, start);
}

/// B has the batch, and neither A nor C when they answer.
fn own_write_lands_after_a_promise(stage: &mut Stage) {
    stage.isolate(C);
    let slow = Fault::new(DiskOperation::Write, FaultKind::Delay(STEP / 2));
    stage.cluster.storage(A).inject(slow.with_extension("segment").for_ever());
    let sent = stage.send(A);
    stage.pass(STEP / 10);
    stage.seal(&[A, C]);
    stage.receive(sent);
}

fn owner_is_behind(stage: &mut Stage) {
    leave_c_behind(stage);
    stage.elect(C, &[B, C]);
}

/// A hears what is committed while its own batch is still there.
fn follower_has_another_tail(stage: &mut Stage) {
    stage.isolate(A);
    stage.append(A);
    let start = stage.seal(&[B, C]);
    stage.grant(B, start);
    stage.append(B);
    stage.rejoin(A);
    stage.read(A, ReadKind::Committed);
}

/// Who hears nothing for two seconds gives a connection up. A does so first, sends its batch again on a new one, and then the
/// next; B still has the old one when the first try arrives.
fn old_append_comes_late(stage: &mut Stage) {
    let (a, b) = (stage.cluster.host(A), stage.cluster.host(B));
    let network = stage.cluster.network().clone();
    let ms = Duration::from_millis;
    let delay = |time| network.set_delay(a, b, ms(time)..ms(time + 1));
    stage.isolate(C);
    network.cut(b, a);
    stage.pass(ms(1600));
    delay(1500);
    let first = stage.send(A);
    stage.pass(ms(10));
    delay(1);
    stage.pass(ms(500));
    // What waited in the cut is answered by a reset, which must not come with the batch.
    delay(1500);
    network.heal(b, a);
    delay(1);
    stage.receive(first);
    stage.append(A);
}

fn older_log_is_longer(stage: &mut Stage) {
    stage.isolate(A);
    // More records than any one batch has.
    (0..5).for_each(|_| stage.append(A));
    stage.elect(B, &[B, C]);
    stage.append(B);
    stage.lose_power(B);
    stage.rejoin(A);
    stage.self_elect(C);
}

fn only_a_learner_follows(stage: &mut Stage) {
    let cluster = &stage.cluster;
    let (gate, epoch) = (cluster.engine(A).gate(), cluster.copy(A).epoch().expect("it owns"));
    let named = cluster.run(gate.set_learners(PARTITION, epoch, cluster.set(&[D], 1).members));
    named.expect("it owns");
    stage.isolate(B);
    stage.isolate(C);
    stage.append(A);
    stage.seal(&[B, C]);
}

/// Where all three acknowledge, the owner alone is a seal quorum.
fn deposed_owner_is_read(stage: &mut Stage) {
    stage.set.ack_quorum = 3;
    stage.elect(A, &[A, B, C]);
    stage.isolate(A);
    stage.set = stage.cluster.set(&[B, C], 2);
    stage.elect(B, &[B, C]);
    stage.append(B);
    stage.read(A, ReadKind::Fresh);
}

/// A is gone, and of the others only B has the last batch that was acknowledged.
fn leave_c_behind(stage: &mut Stage) {
    stage.isolate(C);
    stage.append(A);
    stage.lose_power(A);
    stage.rejoin(C);
}
