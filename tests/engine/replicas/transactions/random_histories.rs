//! Random histories of transactions on three of four nodes. They meet crashes, elections, changes
//! of the set, trims, compaction, repairs, and late batches and ends.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use futures_util::FutureExt;
use palisade_engine::error::ReadError;
use palisade_engine::transactions::{Decision, TransactionId};
use palisade_engine::{Offset, Partition};
use palisade_tests::keyed_log::compacted;
use palisade_tests::simulated::seed_range;
use palisade_tests::{Cluster, FailureContext, Sweep};

use super::{SETTLE, abort_many, append, damage, end, id, read, start, submit, write, writer};

const PRODUCERS: usize = 3;

struct History {
    cluster: Cluster,
    random: Rng,
    /// The owner, two followers and the node outside the set. The second follower may be isolated.
    nodes: [usize; 4],
    is_isolated: bool,
    is_compacted: bool,
    /// The transaction of each producer whose end has not been acknowledged.
    current: [TransactionId; PRODUCERS],
    decisions: BTreeMap<TransactionId, Decision>,
    /// The acknowledged records, each with its transaction unless it has none.
    records: BTreeMap<Offset, (String, Option<TransactionId>)>,
    /// Handles whose tickets the coordinator had confirmed.
    writers: Vec<(Partition, TransactionId)>,
    /// The number of times that `abort_many` may still run.
    bursts: u32,
}

impl History {
    fn new(seed: u64) -> History {
        let mut random = Rng::with_seed(seed);
        let cluster =
            if random.u8(..3) > 0 { Cluster::new(seed, 4) } else { Cluster::packed(seed, 4) };
        let mut history = History {
            cluster,
            nodes: [0, 1, 2, 3],
            is_isolated: false,
            is_compacted: random.u8(..3) > 0,
            current: std::array::from_fn(|at| id(at as u64 + 1, 1)),
            decisions: BTreeMap::new(),
            records: BTreeMap::new(),
            writers: Vec::new(),
            bursts: random.u32(..5).saturating_sub(2),
            random,
        };
        history.elect();
        history
    }

    fn owner(&self) -> Partition {
        self.cluster.replica(self.nodes[0])
    }

    fn elect(&mut self) {
        let cluster = &self.cluster;
        let owner = self.nodes[0];
        let asked: Vec<_> = (0..4).filter(|it| !self.is_isolated || *it != self.nodes[2]).collect();
        cluster.run(async {
            let outcome = cluster.elect(owner, &cluster.set(&self.nodes[..3], 2), &asked).await;
            cluster.ready(owner, outcome.expect("the term is the newest").epoch).await;
            if self.is_compacted {
                let setting = compacted(Duration::from_secs(self.random.u64(..2)));
                cluster.replica(owner).set(setting).await.expect("the settings are stored");
            }
        });
    }

    fn isolate(&mut self, is_isolated: bool) {
        self.is_isolated = is_isolated;
        self.cluster.isolate(self.nodes[2], is_isolated);
    }

    fn settle(&mut self, pause: Duration) {
        self.isolate(false);
        let cluster = &self.cluster;
        cluster.run(cluster.sleep(pause));
        cluster.run(cluster.committed_on(&self.nodes[..3], self.owner().watermarks().log_end.0));
    }

    fn step(&mut self) {
        let cluster = &self.cluster;
        let node = self.random.usize(..4);
        let producer = self.random.usize(..PRODUCERS);
        match self.random.u8(..32) {
            0 | 1 => {
                if self.random.bool() {
                    cluster.kill(node)
                } else {
                    cluster.lose_power(node)
                }
                start(cluster, node);
                self.elect();
            }
            2 | 3 => self.isolate(!self.is_isolated),
            4 | 5 => {
                self.isolate(false);
                self.random.shuffle(&mut self.nodes);
                self.elect();
            }
            6 | 7 => self.replace_owner_that_is_still_writing(producer),
            8 => self.trim(),
            9 if node < 3 => self.damage_and_repair(self.nodes[node]),
            // The pass goes on beside the next steps.
            10..13 => drop(self.owner().compact().now_or_never()),
            13 if self.bursts > 0 => {
                self.bursts -= 1;
                cluster.run(abort_many(cluster, self.nodes[0], 1_000 - 100 * self.bursts));
            }
            14 | 15 => self.send_late_requests(),
            16..22 => self.decide(producer),
            22 => {
                let value = self.new_value();
                let offset = self.cluster.run(append(&self.owner(), &value));
                self.records.insert(offset, (value, None));
            }
            _ => self.write(producer),
        }
        let micros = [100, 3_000, 3_000, 50_000, 50_000, 15_000_000][self.random.usize(..6)];
        self.cluster.run(self.cluster.sleep(Duration::from_micros(self.random.u64(..micros))));
        self.check(self.nodes[node % 3]).expect("the log is readable");
    }

    fn trim(&mut self) {
        let to = Offset(self.random.u64(..=self.owner().watermarks().committed.0));
        let stable = self.owner().stable_offset();
        let mut transactions = self.records.range(..to).filter_map(|(_, (_, id))| *id);
        let has_open = transactions.any(|id| !self.decisions.contains_key(&id));

        match self.cluster.run(self.owner().trim(to)) {
            Ok(_) => assert!(!has_open, "the trim to {to} has cut an open transaction"),
            Err(error) => assert!(to > stable, "a quorum is up: {error}"),
        }
    }

    fn new_value(&mut self) -> String {
        let padding = " ".repeat([0, 0, 3_000][self.random.usize(..3)]);
        format!("{:02} {}{padding}", self.random.u8(..8), self.records.len())
    }

    fn write(&mut self, producer: usize) {
        if self.decisions.contains_key(&self.current[producer]) {
            self.decide(producer);
        }
        let id = self.current[producer];
        let value = self.new_value();
        let offset = self.cluster.run(write(&self.cluster, self.nodes[0], id, &value));
        self.records.insert(offset, (value, Some(id)));
        let writer = self.cluster.run(writer(&self.owner(), id)).expect("it is the owner");
        self.writers.push((writer, id));
    }

    fn decide(&mut self, producer: usize) {
        let id = self.current[producer];
        let random = if self.random.bool() { Decision::Commit } else { Decision::Abort };
        let decision = *self.decisions.entry(id).or_insert(random);
        self.cluster.run(end(&self.cluster, self.nodes[0], id, decision));
        self.current[producer].number += 1;
    }

    /// The old owner keeps a batch and an end that it must truncate later.
    fn replace_owner_that_is_still_writing(&mut self, producer: usize) {
        let old = self.owner();
        let id = self.current[producer];
        if self.decisions.contains_key(&id) {
            return self.decide(producer);
        }
        let writer = self.cluster.run(writer(&old, id)).expect("it is the owner");
        self.isolate(false);
        self.nodes.swap(0, 2);
        self.isolate(true);
        drop(submit(&writer, id, "00 unacknowledged"));
        if self.random.bool() {
            // An abort would first ask the shard for a list, and this call is polled only once.
            self.decisions.insert(id, Decision::Commit);
            assert!(old.end_transaction(id, Decision::Commit).now_or_never().is_none());
        }
        self.elect();
    }

    fn send_late_requests(&mut self) {
        let Some((writer, id)) = self.random.choice(&self.writers) else { return };
        let is_delivered = !self.current.contains(id);
        let Some(decision) = self.decisions.get(id).filter(|_| is_delivered) else { return };
        let cluster = &self.cluster;
        let late = submit(writer, *id, "00 late");
        // The handle of a killed or isolated node may never answer.
        cluster.run(cluster.sleep(Duration::from_millis(50)));
        assert!(!matches!(late.now_or_never(), Some(Ok(_))), "a late batch was appended");
        cluster.run(end(cluster, self.nodes[0], *id, *decision));
    }

    fn damage_and_repair(&mut self, node: usize) {
        self.settle(Duration::from_secs(1));
        self.cluster.kill(node);
        damage(&self.cluster, node, self.random.u8(1..=4), self.random.usize(..3));
        start(&self.cluster, node);
        self.elect();
        self.settle(Duration::ZERO);
        let raw = self.cluster.replica(node).with_isolation(palisade_engine::Isolation::Raw);
        self.cluster.run(async {
            while let Err(error) = read(&raw).await {
                assert!(matches!(error, ReadError::Corrupt { .. }), "{error}");
                self.cluster.sleep(Duration::from_secs(1)).await;
            }
        });
    }

    fn is_committed(&self, id: Option<TransactionId>) -> bool {
        id.is_none_or(|id| self.decisions.get(&id) == Some(&Decision::Commit))
    }

    /// Checks that a replica shows the committed records up to its stable offset, and no others.
    fn check(&self, node: usize) -> Result<Vec<(Offset, String)>, ReadError> {
        let replica = self.cluster.replica(node);
        let (found, end) = match self.cluster.run(read(&replica)) {
            // The replica is following a trim or an election.
            Err(ReadError::BelowLogStart { .. } | ReadError::BeyondEnd { .. }) => {
                return Ok(vec![]);
            }
            result => result?,
        };
        for (offset, value) in &found {
            let (written, id) = self.records.get(offset).expect("the record was acknowledged");
            assert!(
                written == value && self.is_committed(*id),
                "node {node} shows {offset}: {id:?}"
            );
        }
        let mut later_keys = Vec::new();
        let start = replica.watermarks().log_start;
        let records = self.records.range(start..).rev();
        for (offset, (value, _)) in records.filter(|(_, (_, id))| self.is_committed(*id)) {
            let is_replaced = self.is_compacted && later_keys.contains(&&value[..2]);
            let is_found = found.binary_search_by_key(offset, |(at, _)| *at).is_ok();
            assert!(is_found || is_replaced || *offset >= end, "node {node} hides {offset}");
            later_keys.push(&value[..2]);
        }
        Ok(found)
    }

    /// Ends all transactions, after which the members must agree and hold nothing back.
    fn finish(&mut self) {
        (0..PRODUCERS).for_each(|producer| self.decide(producer));
        self.settle(Duration::from_secs(3));
        let end = self.owner().watermarks().log_end;
        if self.is_compacted {
            self.cluster.run(self.owner().compact()).expect("the pass ends");
            self.settle(3 * SETTLE);
        }
        let found = self.check(self.nodes[0]).expect("the log is readable");
        for node in &self.nodes[..3] {
            let replica = self.cluster.replica(*node);
            assert_eq!(replica.stable_offset(), end, "on node {node}");
            assert!(self.check(*node).expect("it is readable") == found, "node {node} differs");
            if self.is_compacted {
                let raw = replica.with_isolation(palisade_engine::Isolation::Raw);
                let (raw, _) = self.cluster.run(read(&raw)).expect("the log is readable");
                assert!(raw == found, "node {node} has kept an aborted record");
            }
        }
    }
}

#[test]
fn every_replica_shows_exactly_the_committed_records() {
    for seed in seed_range(Sweep::chosen().seeds(0..40)) {
        let _name = FailureContext::new(format!("PALISADE_SIMULATION_SEED={seed}"));
        let mut history = History::new(seed);
        (0..80).for_each(|_| history.step());
        history.finish();
        (0..4).for_each(|node| history.cluster.kill(node));
    }
}
