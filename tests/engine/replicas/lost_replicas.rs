//! Replicas whose files are gone. An empty replacement must not promise on their behalf.

use std::path::Path;
use std::time::Duration;

use palisade_engine::Offset;
use palisade_engine::cluster::{PromiseError, ReplicaSet, SelfElectError, UnknownLog};
use palisade_engine_format::rules::Rules;
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use crate::{append_all, check_log};

/// Sets up three replicas with an ack quorum of two, and returns their set. The second follower is
/// down and has 10 of 100 records. The first has all of them and loses its files.
fn lose_a_replica(cluster: &Cluster) -> ReplicaSet {
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[0, 1, 2], 10).await;
        cluster.kill(2);
        append_all(&cluster.replica(0), 10..100).await;
        cluster.committed_on(&[0, 1], 100).await;
    });
    cluster.kill(1);
    move_replica_away(cluster, 1);
    cluster.start(1);
    set
}

/// Moves the directory of a node's replica away.
fn move_replica_away(cluster: &Cluster, node: usize) {
    let replica = format!("/data/streams/{}/{}", PARTITION.stream, PARTITION.index);
    let moved = cluster.storage(node).move_away(Path::new(&replica), Path::new("/moved"));
    moved.expect("the replica existed");
}

fn bring_back(cluster: &Cluster, node: usize) {
    let replica = format!("/data/streams/{}/{}", PARTITION.stream, PARTITION.index);
    let moved = cluster.storage(node).move_away(Path::new("/moved"), Path::new(&replica));
    moved.expect("the path is free");
}

async fn assert_missing(cluster: &Cluster, node: usize, set: &ReplicaSet) {
    let answer = cluster.ask(node, set).await;
    let missing = PromiseError::Unknown { reason: UnknownLog::Missing };
    assert_eq!(format!("{:?}", answer.expect_err("it has lost its state")), format!("{missing:?}"));
    assert_eq!(cluster.engine(node).missing_copies(), [PARTITION]);
}

#[test]
fn lost_replica_does_not_vote_as_an_empty_one() {
    let cluster = Cluster::new(41, 3);
    let set = lose_a_replica(&cluster);
    cluster.kill(0);
    cluster.start(2);
    cluster.run(async {
        assert_missing(&cluster, 1, &set).await;
        // It does not count in a self-election either.
        let alone = cluster.engine(2).gate().self_elect(PARTITION).await;
        assert!(matches!(alone, Err(SelfElectError::NotSealed { .. })), "{alone:?}");
    });

    cluster.start(0);

    cluster.run(async {
        cluster.elect_and_wait(2, &set).await;
        check_log(&cluster, 2, 0..100).await;
    });
}

#[test]
fn lost_replica_is_missing_until_its_files_are_back() {
    let cluster = Cluster::new(42, 3);
    let set = lose_a_replica(&cluster);
    cluster.run(assert_missing(&cluster, 1, &set));
    cluster.lose_power(1);
    cluster.start(1);
    cluster.run(assert_missing(&cluster, 1, &set));

    cluster.kill(1);
    bring_back(&cluster, 1);
    cluster.start(1);

    assert!(cluster.engine(1).missing_copies().is_empty());
    cluster.run(async {
        cluster.elect_and_wait(1, &set).await;
        check_log(&cluster, 1, 0..100).await;
    });
}

#[test]
fn lost_replica_is_reset_once_it_has_left_the_set() {
    let cluster = Cluster::new(43, 3);
    lose_a_replica(&cluster);
    cluster.start(2);
    cluster.run(async {
        let member = cluster.remove_copy(1, &cluster.last_term()).await;
        assert!(matches!(member, Err(PromiseError::IsMember { .. })), "{member:?}");
        cluster.elect_and_wait(0, &cluster.set(&[0, 2], 2)).await;
        let term = cluster.last_term();

        cluster.remove_copy(1, &term).await.expect("no set includes it");

        assert!(cluster.engine(1).missing_copies().is_empty());
        assert_eq!(cluster.engine(1).partitions()[0].promised.term(), term.term);
    });
    cluster.lose_power(1);
    cluster.start(1);
    assert!(cluster.engine(1).missing_copies().is_empty());
    cluster.run(async {
        cluster.elect_and_wait(1, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(1), 100..110).await;
        cluster.committed_on(&[0, 1, 2], 110).await;
        check_log(&cluster, 1, 0..110).await;
    });
}

#[test]
fn unclean_election_lets_an_empty_replica_replace_a_lost_one() {
    let cluster = Cluster::new(44, 3);
    let set = lose_a_replica(&cluster);
    cluster.kill(0);
    cluster.start(2);
    cluster.start_from(2, true);

    cluster.run(async {
        cluster.elect_and_wait(2, &set).await;
        append_all(&cluster.replica(2), 10..20).await;
        cluster.committed_on(&[1, 2], 20).await;
    });

    // The unclean election does not cover this second loss.
    cluster.kill(1);
    let elsewhere = cluster.storage(1).move_away(Path::new("/moved"), Path::new("/elsewhere"));
    elsewhere.expect("the directory was moved there");
    move_replica_away(&cluster, 1);
    cluster.start(1);
    cluster.run(assert_missing(&cluster, 1, &set));
}

#[test]
fn deleted_replicas_are_not_missing() {
    let cluster = Cluster::new(45, 3);
    lose_a_replica(&cluster);
    for node in [0, 1] {
        cluster.run(cluster.engine(node).delete_partition(PARTITION)).expect("no fault occurs");
        assert!(cluster.engine(node).missing_copies().is_empty());
        cluster.lose_power(node);
        cluster.start(node);
        assert!(cluster.engine(node).missing_copies().is_empty());
    }
}

#[test]
fn journals_are_retained_for_a_replica_until_its_files_are_back() {
    let cluster = Cluster::crowded(45, 3, Rules::default());
    lose_a_replica(&cluster);
    cluster.kill(0);
    // Give the open's background work time to finish.
    cluster.run(cluster.sleep(Duration::from_secs(1)));

    cluster.kill(1);
    bring_back(&cluster, 1);
    cluster.start(1);

    assert!(cluster.engine(1).missing_copies().is_empty());
    assert_eq!(cluster.replica(1).watermarks().log_end, Offset(100));
}
