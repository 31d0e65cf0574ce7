//! For each rule that the engine can disable, a short script that violates an invariant on real
//! engines without the rule.
//!
//! Network partitions and delays force the order of the steps, so no script depends on its seed.

use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::simulated::{Fault, FaultKind};
use palisade_engine::replica::rules::{Rule, Rules};

use super::driver::{STEP, Stage};
use crate::cluster::PARTITION;
use crate::simulation::history::{History, ReadKind};

/// The first owner, the other two members, and a node outside the set.
const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
const D: usize = 3;

/// Runs the script for `rule` on engines that enforce `rules`.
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
        _ => panic!("{rule:?} has no script"),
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

/// A batch of the first term reaches A and B in the third term. It then loses to the second term's
/// marker, which only C has.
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
    // Restart B too: a follower still in the epoch would discard the restarted owner's messages as
    // late.
    for node in [A, B] {
        stage.lose_power(node);
        stage.start(node);
    }
    stage.grant(A, start);
}

/// B has the batch, but A and C do not have it yet when they promise.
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

/// A learns the new committed offset while it still has its own uncommitted batch.
fn follower_has_another_tail(stage: &mut Stage) {
    stage.isolate(A);
    stage.append(A);
    let start = stage.seal(&[B, C]);
    stage.grant(B, start);
    stage.append(B);
    stage.rejoin(A);
    stage.read(A, ReadKind::Committed);
}

/// A connection times out after two seconds of silence. A times out first, resends its batch on a
/// new connection, and then sends the next batch. B still has the old connection when the first
/// attempt arrives.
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
    // The frames held by the partition trigger a reset, which must not arrive together with the
    // batch.
    delay(1500);
    network.heal(b, a);
    delay(1);
    stage.receive(first);
    stage.append(A);
}

fn older_log_is_longer(stage: &mut Stage) {
    stage.isolate(A);
    // Append more records than any single batch has.
    (0..5).for_each(|_| stage.append(A));
    stage.elect(B, &[B, C]);
    stage.append(B);
    stage.lose_power(B);
    stage.rejoin(A);
    stage.self_elect(C);
}

fn only_a_learner_follows(stage: &mut Stage) {
    let cluster = &stage.cluster;
    let (gate, epoch) =
        (cluster.engine(A).gate(), cluster.copy(A).epoch().expect("A is the owner"));
    let named = cluster.run(gate.set_learners(PARTITION, epoch, cluster.set(&[D], 1).members));
    named.expect("A is the owner");
    stage.isolate(B);
    stage.isolate(C);
    stage.append(A);
    stage.seal(&[B, C]);
}

/// With an ack quorum of three, the owner alone is a seal quorum.
fn deposed_owner_is_read(stage: &mut Stage) {
    stage.set.ack_quorum = 3;
    stage.elect(A, &[A, B, C]);
    stage.isolate(A);
    stage.set = stage.cluster.set(&[B, C], 2);
    stage.elect(B, &[B, C]);
    stage.append(B);
    stage.read(A, ReadKind::Fresh);
}

/// Takes A down. Of the other replicas, only B has the last acknowledged batch.
fn leave_c_behind(stage: &mut Stage) {
    stage.isolate(C);
    stage.append(A);
    stage.lose_power(A);
    stage.rejoin(C);
}
