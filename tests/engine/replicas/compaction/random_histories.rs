//! Random histories of a compacted partition on three of four nodes. Passes meet crashes,
//! elections, changes of the set, trims and repairs.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures_util::FutureExt;
use palisade_engine::error::ReadError;
use palisade_engine::{AppendOptions, Offset};
use palisade_tests::Sweep;
use palisade_tests::cluster::PARTITION;
use palisade_tests::keyed_log::{Triples, compacted, draw_compaction};
use palisade_tests::simulated::seed_range;
use palisade_tests::{Cluster, FailureContext, KeyedLog};

use super::{SETTLE, VALUE_BYTES, damage};

struct History {
    cluster: Cluster,
    log: KeyedLog,
    random: Rng,
    keys: u8,
    /// The owner, two followers and the node outside the set. The second follower may be isolated.
    nodes: [usize; 4],
    is_isolated: bool,
}

impl History {
    fn new(seed: u64) -> History {
        let mut random = Rng::with_seed(seed);
        let cluster = if random.bool() { Cluster::new(seed, 4) } else { Cluster::packed(seed, 4) };
        (0..4).for_each(|node| cluster.engine(node).set_opaque_format(Arc::new(Triples)));
        let log = KeyedLog::new(VALUE_BYTES << random.u8(..7));
        let mut history = History {
            cluster,
            log,
            keys: random.u8(2..40),
            random,
            nodes: [0, 1, 2, 3],
            is_isolated: false,
        };
        history.elect();
        history
    }

    fn elect(&mut self) {
        let cluster = &self.cluster;
        let owner = self.nodes[0];
        let earlier = cluster.engine(owner).partition(&PARTITION).and_then(|it| it.serving_epoch());
        let asked: Vec<_> = (0..4).filter(|it| !self.is_isolated || *it != self.nodes[2]).collect();
        cluster.run(async {
            let outcome = cluster.elect(owner, &cluster.set(&self.nodes[..3], 2), &asked).await;
            cluster.ready(owner, outcome.expect("the term is the newest").epoch).await;
            cluster
                .replica(owner)
                .set(draw_compaction(&mut self.random))
                .await
                .expect("the settings are stored");
            if let Some(earlier) = earlier {
                let (log, batch) = (cluster.replica(owner), self.log.batch(&[(0, 255)]));
                let late = log.in_epoch(earlier).append(batch, AppendOptions::default()).await;
                assert!(late.is_err_and(|error| !error.may_be_in_log()));
            }
        });
    }

    fn isolate(&mut self, is_isolated: bool) {
        self.is_isolated = is_isolated;
        self.cluster.isolate(self.nodes[2], is_isolated);
    }

    fn pause(&mut self) {
        let micros = [100, 3_000, 50_000, 25_000_000][self.random.usize(..4)];
        self.cluster.run(self.cluster.sleep(Duration::from_micros(self.random.u64(..micros))));
    }

    fn step(&mut self) {
        let cluster = &self.cluster;
        let node = self.random.usize(..4);
        let owner = cluster.replica(self.nodes[0]);
        match self.random.u8(..20) {
            0 | 1 => {
                if self.random.bool() {
                    cluster.kill(node)
                } else {
                    cluster.lose_power(node)
                }
                cluster.start(node);
                cluster.engine(node).set_opaque_format(Arc::new(Triples));
                self.elect();
            }
            2 | 3 => self.isolate(!self.is_isolated),
            4 | 5 => {
                self.isolate(false);
                self.random.shuffle(&mut self.nodes);
                self.elect();
            }
            6 => {
                // The old owner keeps a record that it must truncate later.
                self.isolate(false);
                self.nodes.swap(0, 2);
                self.isolate(true);
                drop(owner.append(self.log.batch(&[(0, 255)]), AppendOptions::default()));
                self.elect();
            }
            7 if node == 0 => {
                let to = Offset(self.random.u64(..=owner.watermarks().committed.0));
                self.settle(Duration::from_secs(3));
                self.cluster.run(owner.trim(to)).expect("a quorum is up");
            }
            7 => self.damage_and_repair(self.nodes[node - 1]),
            // The pass goes on beside the next steps.
            8..12 => assert!(owner.compact().now_or_never().is_none()),
            13 => self.damage_a_former_member(),
            12 => _ = cluster.run(self.log.check(&owner)).expect("the log is readable"),
            14 => self.read_a_prefix(),
            _ => {
                for _ in 0..self.random.u8(1..12) {
                    cluster
                        .run(self.log.append_random(&owner, &mut self.random, self.keys))
                        .expect("a quorum is up");
                }
            }
        }
        self.pause();
    }

    /// A bounded stream must end, whichever records a pass removes meanwhile.
    fn read_a_prefix(&mut self) {
        let owner = self.cluster.replica(self.nodes[0]);
        let watermarks = owner.watermarks();
        let end = Offset(self.random.u64(watermarks.log_start.0..=watermarks.committed.0));
        let reader = owner.reader(watermarks.log_start).tailing().checking_tombstones();
        let mut records = reader.until(end).into_records();
        while let Some(record) = self.cluster.run(records.next()) {
            match record {
                Ok(record) => assert!(record.offset() < end),
                Err(ReadError::TombstonesPurged { from, purged }) => return assert!(from < purged),
                Err(error) => panic!("the log is unreadable: {error}"),
            }
        }
        assert_eq!(records.next_offset(), end);
    }

    fn settle(&mut self, pause: Duration) {
        self.isolate(false);
        let cluster = &self.cluster;
        let end = self.cluster.replica(self.nodes[0]).watermarks().log_end;
        cluster.run(cluster.sleep(pause));
        cluster.run(cluster.committed_on(&self.nodes[..3], end.0));
    }

    fn damage_and_repair(&mut self, node: usize) {
        self.settle(SETTLE);
        let cluster = &self.cluster;
        let owner = self.cluster.replica(self.nodes[0]);
        // The value's segment is closed and out of the cache everywhere, so that a read finds it.
        cluster.run(async {
            self.log.append(&owner, [(200, 200)]).await;
            owner.set(compacted(Duration::ZERO)).await.expect("the settings are stored");
            owner.compact().await.expect("the pass ends");
            cluster.sleep(SETTLE).await;
        });
        damage(cluster, node, 200);
        cluster.run(async {
            self.log
                .append_random(&owner, &mut self.random, self.keys)
                .await
                .expect("a quorum is up");
            drop(owner.compact().now_or_never());
            cluster.sleep(Duration::from_millis(self.random.u64(10..50))).await;
        });
        self.read_until_repaired(node);
    }

    /// A follower leaves the set with records that it has not cleaned, and returns after a purge.
    fn damage_a_former_member(&mut self) {
        let owner = self.cluster.replica(self.nodes[0]);
        let node = self.nodes[2];
        self.settle(SETTLE);
        let key = self.random.u8(..self.keys);
        self.cluster.run(self.log.append(&owner, [(201, 201), (key, 0)]));
        self.settle(Duration::ZERO);
        self.nodes.swap(2, 3);
        self.elect();
        let cluster = &self.cluster;
        cluster.run(async {
            cluster.engine(node).close().await.expect("the disk works");
            owner.set(compacted(Duration::ZERO)).await.expect("the settings are stored");
            owner.compact().await.expect("the pass ends");
            cluster.sleep(SETTLE).await;
        });
        cluster.kill(node);
        damage(cluster, node, 201);
        cluster.start(node);
        cluster.engine(node).set_opaque_format(Arc::new(Triples));
        self.nodes.swap(2, 3);
        self.elect();
        self.settle(Duration::from_secs(1));
        self.read_until_repaired(node);
    }

    fn read_until_repaired(&self, node: usize) {
        let cluster = &self.cluster;
        cluster.run(async {
            while let Err(error) = self.log.check(&cluster.replica(node)).await {
                assert!(matches!(error, ReadError::Corrupt { .. }), "{error}");
                cluster.sleep(Duration::from_secs(1)).await;
            }
        });
    }

    /// Checks that all members end with the same records, and have removed every tombstone.
    fn finish(&mut self) {
        self.settle(Duration::from_secs(3));
        let cluster = &self.cluster;
        let members = [0, 1, 2].map(|at| cluster.replica(self.nodes[at]));
        let check = || {
            members
                .each_ref()
                .map(|it| cluster.run(self.log.check(it)).expect("the log is readable"))
        };
        check();
        cluster.run(members[0].set(compacted(Duration::ZERO))).expect("the settings are stored");
        cluster.run(members[0].compact()).expect("the pass ends");
        cluster.run(cluster.sleep(3 * SETTLE));
        let live = self.log.live_offsets(members[0].watermarks().log_start);
        assert_eq!(check(), [(); 3].map(|()| live.clone()));
    }
}

#[test]
fn every_history_ends_with_only_the_live_records() {
    for seed in seed_range(Sweep::chosen().seeds(0..16)) {
        let _name = FailureContext::new(format!("PALISADE_SIMULATION_SEED={seed}"));
        let mut history = History::new(seed);
        (0..50).for_each(|_| history.step());
        history.finish();
        (0..4).for_each(|node| history.cluster.kill(node));
    }
}
