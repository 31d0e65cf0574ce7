//! Random histories of three replicas: appends while nodes are killed, lose power or are
//! partitioned, and owners change. At the end, every replica has each acknowledged record at its
//! offset.

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, join_all, select};
use palisade_engine::Durability;
use palisade_engine::cluster::ReplicaSet;
use palisade_engine_format::rules::{Rule, Rules};
use palisade_tests::{Cluster, FailureContext, read_log};

use crate::append;

const STEPS: usize = 25;

/// One cluster and its acknowledged records.
struct History {
    cluster: Cluster,
    set: ReplicaSet,
    random: fastrand::Rng,
    owner: usize,
    /// Records by offset, as acknowledged.
    acknowledged: BTreeMap<u64, u64>,
    next_name: u64,
}

impl History {
    fn new(seed: u64, rules: Rules) -> History {
        // With even seeds, most appends go through the journals.
        let cluster = match seed.is_multiple_of(2) {
            _ if seed % 4 == 1 && rules == Rules::default() => Cluster::packed(seed, 3),
            true => Cluster::crowded(seed, 3, rules),
            false => Cluster::with_rules(seed, 3, rules),
        };
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.run(cluster.elect_and_wait(0, &set));
        let random = fastrand::Rng::with_seed(seed);
        History { cluster, set, random, owner: 0, acknowledged: BTreeMap::new(), next_name: 0 }
    }

    /// Appends records concurrently, with a timeout. Returns the offset and name of each
    /// acknowledged one.
    async fn append_all(&self, names: Range<u64>) -> Vec<(u64, u64)> {
        let replica = self.cluster.replica(self.owner);
        let appends = names.map(|name| {
            let appended = append(&replica, name, Durability::Committed);
            let timeout = self.cluster.sleep(Duration::from_millis(200));
            async move {
                match select(pin!(appended), pin!(timeout)).await {
                    Either::Left((Ok(offset), _)) => Some((offset, name)),
                    _ => None,
                }
            }
        });
        join_all(appends).await.into_iter().flatten().collect()
    }

    fn append_some(&mut self) {
        let names = self.next_name..self.next_name + self.random.u64(1..12);
        self.next_name = names.end;
        for (offset, name) in self.cluster.run(self.append_all(names)) {
            assert_eq!(self.acknowledged.insert(offset, name), None, "{offset} was assigned twice");
        }
    }

    fn step(&mut self) {
        let node = self.random.usize(..3);
        match self.random.u8(..10) {
            0 => {
                self.cluster.kill(node);
                self.cluster.start(node);
                self.replace_owner(node);
            }
            1 => {
                self.cluster.lose_power(node);
                self.cluster.start(node);
                self.replace_owner(node);
            }
            2 => {
                // The old owner is partitioned and keeps appending while another one is elected.
                let old = self.owner;
                let new = (self.owner + 1 + node % 2) % 3;
                self.cluster.isolate(old, true);
                let late = self.cluster.replica(old);
                let name = self.next_name;
                self.next_name += 1;
                drop(append(&late, name, Durability::Committed));
                let others: Vec<usize> = (0..3).filter(|other| *other != old).collect();
                let cluster = &self.cluster;
                let set = &self.set;
                cluster.run(async {
                    let outcome = cluster.elect(new, set, &others).await.expect("it is the newest");
                    cluster.ready(new, outcome.epoch).await;
                });
                self.owner = new;
                self.cluster.run(self.cluster.sleep(Duration::from_millis(20)));
                self.cluster.isolate(old, false);
            }
            3 => {
                let other = (node + 1) % 3;
                self.cluster.network().reset(self.cluster.host(node), self.cluster.host(other));
            }
            _ => self.append_some(),
        }
    }

    fn replace_owner(&mut self, gone: usize) {
        if gone == self.owner {
            self.owner = self.random.usize(..3);
            self.cluster.run(self.cluster.elect_and_wait(self.owner, &self.set));
        }
    }

    /// Checks that the last owner has every acknowledged record, and that all logs are equal.
    fn check(&mut self) {
        self.owner = self.random.usize(..3);
        let cluster = &self.cluster;
        let owner = self.owner;
        cluster.run(async {
            cluster.elect_and_wait(owner, &self.set).await;
            let last = append(&cluster.replica(owner), u64::MAX, Durability::Committed).await;
            cluster.committed_on(&[0, 1, 2], last.expect("all replicas are up") + 1).await;
            let mut logs = Vec::new();
            for node in 0..3 {
                logs.push(
                    read_log(&cluster.replica(node)).await.expect("the read succeeds").whole(),
                );
            }
            assert!(logs[0] == logs[1] && logs[1] == logs[2], "the replicas differ");
            for (offset, name) in &self.acknowledged {
                let found = &logs[0][usize::try_from(*offset).expect("the log is short")];
                assert_eq!(*found, Bytes::from(format!("record {name}")), "at {offset}");
            }
        });
    }
}

#[test]
fn acknowledged_records_survive_any_history() {
    for seed in seeds() {
        let _name = FailureContext::new(format!("PALISADE_SIMULATION_SEED={seed}"));
        live(seed, Rules::default());
    }
}

fn live(seed: u64, rules: Rules) {
    let mut history = History::new(seed, rules);
    for _ in 0..STEPS {
        history.step();
    }
    history.check();
}

/// Shows that the check can fail: it detects owners that start from their own log instead of the
/// winning one.
#[test]
fn owners_that_do_not_start_from_the_winning_log_are_detected() {
    let is_noticed = |seed: &u64| {
        let rules = Rules::without(Rule::StartsFromWinner);
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| live(*seed, rules))).is_err()
    };

    // Odd seeds have no busy neighbours. With neighbours, a cluster wedged by the disabled rule
    // would simulate two minutes of their writes before it times out.
    assert!((101..141).step_by(2).any(|seed| is_noticed(&seed)));
}

fn seeds() -> std::ops::Range<u64> {
    palisade_tests::simulated::seed_range(100..130)
}
