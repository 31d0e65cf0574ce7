//! Replicas that compact their logs give the same map, and a deleted key never returns.

mod random_histories;

use std::path::Path;
use std::time::Duration;

use palisade_engine::cluster::ReplicaSet;
use palisade_engine::error::AppendError;
use palisade_engine::id::Position;
use palisade_engine::{AppendOptions, Producer};
use palisade_tests::keyed_log::compacted;
use palisade_tests::{Cluster, KeyedLog};

const VALUE_BYTES: usize = 200;
/// Time for three rounds of the owner's duty.
const SETTLE: Duration = Duration::from_secs(35);

/// Node 0 owns the keys 1 to 3 at the offsets 0 to 2. Tombstones have no delay.
fn start(cluster: &Cluster) -> (ReplicaSet, KeyedLog) {
    let set = cluster.set(&[0, 1, 2], 2);
    let log = KeyedLog::new(VALUE_BYTES);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        cluster.replica(0).set(compacted(Duration::ZERO)).await.expect("the settings are stored");
        log.append(&cluster.replica(0), [(1, 11), (2, 12), (3, 13)]).await;
        cluster.committed_on(&[0, 1, 2], 3).await;
    });
    (set, log)
}

async fn delete_and_compact(cluster: &Cluster, log: &KeyedLog) {
    log.append(&cluster.replica(0), [(3, 0), (2, 22)]).await;
    cluster.replica(0).compact().await.expect("the pass ends");
    cluster.sleep(SETTLE).await;
}

/// Damages the copies of a value in a node's segment files.
fn damage(cluster: &Cluster, node: usize, value: u8) {
    let storage = cluster.storage(node);
    for path in storage.files(Path::new("/data/streams")) {
        let bytes = storage.read_file(&path).expect("the file exists");
        if let Some(at) =
            bytes.chunks(VALUE_BYTES / 2).position(|it| it == [value; VALUE_BYTES / 2])
        {
            storage
                .corrupt(&path, Position((at * VALUE_BYTES / 2) as u64), b"lost")
                .expect("the file exists");
        }
    }
}

#[test]
fn tombstone_waits_for_an_absent_member_which_then_becomes_the_owner() {
    for cluster in [Cluster::new(1, 3), Cluster::packed(1, 3)] {
        let (set, log) = start(&cluster);
        cluster.kill(2);
        cluster.run(async {
            delete_and_compact(&cluster, &log).await;
            assert_eq!(log.check(&cluster.replica(1)).await.unwrap(), [0, 3, 4]);
            assert_eq!(
                cluster.replica(0).compaction().await.unwrap().waits_for,
                [set.members[2].node]
            );
        });

        cluster.start(2);
        cluster.run(async {
            cluster.elect_and_wait(2, &set).await;
            log.check(&cluster.replica(2)).await.unwrap();
            cluster.sleep(2 * SETTLE).await;
            for node in 0..3 {
                assert_eq!(log.check(&cluster.replica(node)).await.unwrap(), [0, 4]);
            }
        });
    }
}

#[test]
fn former_member_that_has_missed_a_tombstone_is_copied_again() {
    for owner in [0, 2] {
        let cluster = Cluster::new(2, 3);
        let (set, log) = start(&cluster);
        cluster.kill(2);
        cluster.run(async {
            cluster.elect_and_wait(0, &cluster.set(&[0, 1], 2)).await;
            delete_and_compact(&cluster, &log).await;
        });

        cluster.start(2);
        cluster.run(async {
            cluster.elect_and_wait(owner, &set).await;
            cluster.committed_on(&[2], 5).await;
            assert_eq!(log.check(&cluster.replica(2)).await.unwrap(), [0, 4]);
        });
    }
}

#[test]
fn repair_refuses_a_source_that_still_has_a_deleted_key() {
    let cluster = Cluster::new(3, 3);
    let (_, log) = start(&cluster);
    cluster.run(async {
        log.append(&cluster.replica(0), [(3, 0)]).await;
        cluster.committed_on(&[1, 2], 4).await;
        // A repair still asks node 1 as a former member, but that no longer compacts.
        cluster.elect_and_wait(0, &cluster.set(&[0, 2], 2)).await;
        cluster.replica(0).compact().await.unwrap();
        cluster.sleep(SETTLE).await;
    });
    cluster.kill(2);
    damage(&cluster, 0, 12);

    for _ in 0..2 {
        cluster.run(log.check(&cluster.replica(0))).unwrap_err();
        cluster.run(cluster.sleep(SETTLE));
    }
    cluster.start(2);
    cluster.run(cluster.sleep(SETTLE));
    assert_eq!(cluster.run(log.check(&cluster.replica(0))).unwrap(), [0, 1]);
}

#[test]
fn damaged_replica_that_has_missed_a_purge_is_repaired_without_the_deleted_key() {
    for owner in [0, 2] {
        let cluster = Cluster::new(6, 3);
        let (set, log) = start(&cluster);
        cluster.run(async {
            // The deleted value and its tombstone are in different segments.
            cluster.replica(0).compact().await.unwrap();
            cluster.sleep(SETTLE).await;
            log.append(&cluster.replica(0), [(4, 14), (3, 0), (5, 15)]).await;
            cluster.committed_on(&[1, 2], 6).await;
            cluster.engine(2).close().await.unwrap();
        });
        cluster.kill(2);
        damage(&cluster, 2, 14);
        cluster.run(async {
            cluster.elect_and_wait(0, &cluster.set(&[0, 1], 2)).await;
            cluster.replica(0).compact().await.unwrap();
            cluster.sleep(SETTLE).await;
        });

        cluster.start(2);
        cluster.run(async {
            cluster.elect_and_wait(owner, &set).await;
            log.check(&cluster.replica(2)).await.unwrap_err();
            cluster.sleep(SETTLE).await;
            assert_eq!(log.check(&cluster.replica(2)).await.unwrap(), [0, 1, 3, 5]);
            assert!(cluster.engine(2).compaction_errors().is_empty());
        });
    }
}

#[test]
fn unclean_election_brings_back_the_values_that_lost_records_had_replaced() {
    let cluster = Cluster::new(4, 3);
    let (set, log) = start(&cluster);
    cluster.kill(2);
    cluster.run(delete_and_compact(&cluster, &log));

    cluster.start(2);
    cluster.start_from(2, true);
    cluster.run(async {
        cluster.elect_and_wait(2, &set).await;
        cluster.sleep(Duration::from_secs(1)).await;
        for node in 0..3 {
            assert_eq!(log.check(&cluster.replica(node)).await.unwrap(), [0, 1, 2]);
        }
    });
}

#[test]
fn new_replica_knows_the_producers_of_removed_batches() {
    let cluster = Cluster::new(5, 4);
    for node in 0..4 {
        cluster.kill(node);
        cluster.start_as(node, |config| config.limits.producers_max = 2);
    }
    let (_, log) = start(&cluster);
    let append = |node, id, is_first_try| {
        let producer = Producer { id, ..Producer::default() };
        cluster.replica(node).append(
            log.batch(&[(9, 9)]),
            AppendOptions { producer, is_first_try, ..AppendOptions::default() },
        )
    };

    cluster.run(async {
        for id in [1, 2, 3, 4, 0] {
            append(0, id, true).await.unwrap();
            cluster.skip_wall_time(Duration::from_mins(16));
        }
        cluster.replica(0).compact().await.unwrap();
        cluster.sleep(SETTLE).await;
        cluster.elect_and_wait(3, &cluster.set(&[1, 2, 3], 2)).await;

        assert_eq!(append(3, 3, false).await.unwrap().base_offset.0, 5);
        assert!(matches!(append(3, 1, false).await, Err(AppendError::ProducerForgotten { .. })));
    });
}
