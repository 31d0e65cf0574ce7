//! For each rule that the engine can disable, a short script that violates an invariant on real
//! engines without the rule.
//!
//! Network partitions and delays force the order of the steps, so no script depends on its seed.

use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine_format::rules::{Rule, Rules};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_full_simulation::invariants::history::{History, ReadKind};

use super::driver::{Driver, STEP};
use crate::cluster::PARTITION;

/// The first owner, the other two members, and a node outside the set.
const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
const D: usize = 3;

/// Runs the script for `rule` on engines that enforce `rules`.
pub(super) fn run_script(rule: Rule, rules: Rules, seed: u64) -> History {
    let steps = match rule {
        Rule::PromiseDurable => power_fails_after_a_promise,
        Rule::MarkerFirst => marker_reaches_nobody,
        Rule::SealQuorum => isolated_successor_self_elects,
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
    let mut driver = Driver::new(seed, rules);
    steps(&mut driver);
    driver.into_history()
}

fn power_fails_after_a_promise(driver: &mut Driver) {
    driver.seal(&[B, C]);
    driver.lose_power(B);
    driver.start(B);
}

/// A batch of the first term reaches A and B in the third term. It then loses to the second term's
/// marker, which only C has.
fn marker_reaches_nobody(driver: &mut Driver) {
    driver.isolate(A);
    driver.append(A);
    let start = driver.seal(&[B, C]);
    driver.rejoin(A);
    driver.isolate(C);
    driver.grant(C, start);
    let start = driver.seal(&[A, B]);
    driver.hang_disk(A);
    driver.grant(B, start);
    driver.read(B, ReadKind::Committed);
    driver.lose_power(B);
    driver.lose_power(A);
    driver.cluster.storage(A).clear_faults();
    driver.start(A);
    driver.rejoin(C);
    driver.elect(C, &[A, C]);
}

fn isolated_successor_self_elects(driver: &mut Driver) {
    driver.isolate(C);
    driver.append(A);
    driver.self_elect(C);
    driver.rejoin(C);
}

fn wiped_member_is_asked(driver: &mut Driver) {
    leave_c_behind(driver);
    driver.wipe(B);
    driver.self_elect(C);
}

fn grant_comes_again_after_a_restart(driver: &mut Driver) {
    let start = driver.seal(&[A, B, C]);
    driver.grant(A, start);
    // Restart B too: a follower still in the epoch would discard the restarted owner's messages as
    // late.
    for node in [A, B] {
        driver.lose_power(node);
        driver.start(node);
    }
    driver.grant(A, start);
}

/// B gets the second batch, but A and C do not have it when they promise. A's promise waits for the
/// running write of the first batch, and the second write starts only after that one.
fn own_write_lands_after_a_promise(driver: &mut Driver) {
    driver.isolate(C);
    let slow = Fault::new(DiskOperation::Write, FaultKind::Delay(STEP / 2));
    driver.cluster.storage(A).inject(slow.with_extension("segment").for_ever());
    let running = driver.send(A);
    driver.pass(STEP / 10);
    let buffered = driver.send(A);
    driver.pass(STEP / 10);
    driver.seal(&[A, C]);
    driver.receive(running);
    driver.receive(buffered);
}

fn owner_is_behind(driver: &mut Driver) {
    leave_c_behind(driver);
    driver.elect(C, &[B, C]);
}

/// A learns the new committed offset while it still has its own uncommitted batch.
fn follower_has_another_tail(driver: &mut Driver) {
    driver.isolate(A);
    driver.append(A);
    let start = driver.seal(&[B, C]);
    driver.grant(B, start);
    driver.append(B);
    driver.rejoin(A);
    driver.read(A, ReadKind::Committed);
}

/// A connection times out after two seconds of silence. A times out first, resends its batch on a
/// new connection, and then sends the next batch. B still has the old connection when the first
/// attempt arrives.
fn old_append_comes_late(driver: &mut Driver) {
    let a = driver.cluster.host(A);
    let b = driver.cluster.host(B);
    let network = driver.cluster.network().clone();
    let ms = Duration::from_millis;
    let delay = |time| network.set_delay(a, b, ms(time)..ms(time + 1));
    driver.isolate(C);
    network.cut(b, a);
    driver.pass(ms(1600));
    delay(1500);
    let first = driver.send(A);
    driver.pass(ms(10));
    delay(1);
    driver.pass(ms(500));
    // The frames held by the partition trigger a reset, which must not arrive together with the
    // batch.
    delay(1500);
    network.heal(b, a);
    delay(1);
    driver.receive(first);
    driver.append(A);
}

fn older_log_is_longer(driver: &mut Driver) {
    driver.isolate(A);
    // Append more records than any single batch has.
    (0..5).for_each(|_| driver.append(A));
    driver.elect(B, &[B, C]);
    driver.append(B);
    driver.lose_power(B);
    driver.rejoin(A);
    driver.self_elect(C);
}

fn only_a_learner_follows(driver: &mut Driver) {
    let cluster = &driver.cluster;
    let gate = cluster.engine(A).gate();
    let epoch = cluster.replica(A).epoch().expect("A is the owner");
    let named = cluster.run(gate.set_learners(PARTITION, epoch, cluster.set(&[D], 1).members));
    named.expect("A is the owner");
    driver.isolate(B);
    driver.isolate(C);
    driver.append(A);
    driver.seal(&[B, C]);
}

/// With an ack quorum of three, the owner alone is a seal quorum.
fn deposed_owner_is_read(driver: &mut Driver) {
    driver.set.ack_quorum = 3;
    driver.elect(A, &[A, B, C]);
    driver.isolate(A);
    driver.set = driver.cluster.set(&[B, C], 2);
    driver.elect(B, &[B, C]);
    driver.append(B);
    driver.read(A, ReadKind::Fresh);
}

/// Takes A down. Of the other replicas, only B has the last acknowledged batch.
fn leave_c_behind(driver: &mut Driver) {
    driver.isolate(C);
    driver.append(A);
    driver.lose_power(A);
    driver.rejoin(C);
}
