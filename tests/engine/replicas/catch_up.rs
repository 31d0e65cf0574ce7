//! A node that lags on many partitions.

use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::cluster::{Descriptor, Grant, Policy, PromiseRequest, ReplicaSet};
use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::{Epoch, Partition, PartitionId, PartitionSettings};
use palisade_tests::Sweep;
use palisade_tests::{Cluster, SlowPartitions};

const PARTITIONS: u32 = 100;
const ROUNDS: u64 = 60;

/// Creates a partition on three nodes, and returns it once node 0 serves it.
async fn create(cluster: &Cluster, set: ReplicaSet, index: u32) -> Partition {
    let partition = PartitionId { stream: StreamId(9), index: PartitionIndex(index) };
    let epoch = Epoch::named(1, set.members[0].node);
    let policy = Policy::ServeSettled;
    let descriptor = Descriptor {
        term: 1,
        set,
        seal_sets: Vec::new(),
        policy,
        loss_generation: 0,
        successors: Vec::new(),
    };
    let request = PromiseRequest {
        partition,
        name: SlowPartitions::name(index as usize),
        epoch: Epoch::promise_of(1),
        descriptor: descriptor.clone(),
        settings: PartitionSettings::default(),
    };
    for node in 0..3 {
        cluster
            .engine(node)
            .gate()
            .promise(vec![request.clone()])
            .await
            .remove(0)
            .expect("it promises");
    }
    let grant = Grant { partition, epoch, policy, descriptor, lineage: 1, index: 1, start: None };
    cluster.engine(0).gate().grant(grant).await.expect("there is no other owner");
    let log = cluster.engine(0).partition(&partition).expect("it exists");
    cluster.until(|| log.serving_epoch().is_some()).await;
    log
}

/// Node 2 is down, and lacks 42 MB.
fn lagging(seed: u64) -> (Cluster, SlowPartitions, Vec<Partition>) {
    let cluster = Cluster::new(seed, 3);
    let slow = SlowPartitions::new(PARTITIONS as usize, 7_000);
    let set = cluster.set(&[0, 1, 2], 2);
    let logs =
        cluster.run(join_all((0..PARTITIONS).map(|index| create(&cluster, set.clone(), index))));
    cluster.run(cluster.sleep(Duration::from_secs(1)));
    cluster.kill(2);
    cluster.run(slow.append_rounds(&logs, ROUNDS));
    (cluster, slow, logs)
}

fn owner_reads(cluster: &Cluster) -> u64 {
    let metrics = cluster.engine(0).metrics().shards[0];
    metrics.cold_reads + metrics.ahead_reads
}

fn check_caught_up(cluster: &Cluster, slow: &SlowPartitions, logs: &[Partition]) {
    let engine = cluster.engine(2);
    let is_level = |log: &Partition| {
        let replica = engine.partition(&log.id()).expect("it exists");
        replica.watermarks().committed == log.watermarks().committed
    };
    cluster.run(cluster.until(|| logs.iter().all(is_level)));
    cluster.run(slow.check(&engine));
}

#[test]
fn partitions_share_the_disk_reads_of_their_catch_up() {
    let (cluster, slow, logs) = lagging(1);
    let before = cluster.storage(0).operations();

    cluster.start(2);

    check_caught_up(&cluster, &slow, &logs);
    let operations = cluster.storage(0).operations() - before;
    assert!(operations < u64::from(PARTITIONS) * ROUNDS / 2, "{operations} operations");
}

#[test]
fn node_that_cannot_write_is_sent_a_bounded_amount() {
    let (cluster, slow, logs) = lagging(2);
    cluster.start(2);
    let space = cluster.storage(2).space();
    cluster.storage(2).set_capacity_bytes(space.total_bytes - space.available_bytes);
    let before = owner_reads(&cluster);

    cluster.run(cluster.sleep(Duration::from_secs(5)));

    let while_full = owner_reads(&cluster) - before;
    cluster.storage(2).set_capacity_bytes(space.total_bytes);
    check_caught_up(&cluster, &slow, &logs);
    let total = owner_reads(&cluster) - before;
    assert!((1..total * 2 / 3).contains(&while_full), "{while_full} of {total} reads");
}

#[test]
fn catch_up_survives_trims_appends_and_a_second_crash() {
    for seed in Sweep::chosen().seeds(3..6) {
        let (cluster, slow, logs) = lagging(seed);
        cluster.start(2);
        let received_bytes = || cluster.engine(2).metrics().shards[0].journal_bytes;
        cluster.run(cluster.until(|| received_bytes() > seed << 22));

        cluster.run(join_all(logs.iter().step_by(7).map(|log| slow.trim(log, 50))));
        cluster.lose_power(2);
        cluster.start(2);
        cluster.run(slow.append_rounds(&logs, 3));

        check_caught_up(&cluster, &slow, &logs);
    }
}
