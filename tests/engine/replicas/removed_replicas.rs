//! Replicas that were reassigned to other nodes. Their records are removed, their promises stay,
//! and a late removal request is harmless.

use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine::cluster::PromiseError;
use palisade_engine::id::Epoch;
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use crate::{append_all, check_log};

/// Starts with three replicas, and replaces the first follower with a fourth.
async fn move_a_replica(cluster: &Cluster) {
    cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
    append_all(&cluster.replica(0), 0..300).await;
    cluster.elect_and_wait(0, &cluster.set(&[0, 2, 3], 2)).await;
    append_all(&cluster.replica(0), 300..310).await;
    cluster.committed_on(&[0, 2, 3], 310).await;
}

fn segments(cluster: &Cluster, node: usize) -> u64 {
    let partitions = cluster.engine(node).partitions();
    partitions.iter().find(|replica| replica.id == PARTITION).expect("its promise remains").segments
}

#[test]
fn removed_replica_frees_its_space_and_keeps_its_promise() {
    let cluster = Cluster::new(31, 4);
    cluster.run(async {
        move_a_replica(&cluster).await;
        assert!(segments(&cluster, 1) > 1);
        let term = cluster.last_term();

        let member = cluster.remove_copy(0, &term).await;
        assert!(matches!(member, Err(PromiseError::IsMember { .. })), "{member:?}");
        cluster.remove_copy(1, &term).await.expect("no set includes it");
        cluster.remove_copy(1, &term).await.expect("removal is idempotent");
    });
    let is_of_segment =
        |path: &&PathBuf| path.extension().is_some_and(|extension| extension == "segment");
    let files = cluster.storage(1).files(Path::new("/data"));
    assert_eq!(files.iter().filter(is_of_segment).count(), 0, "{files:?}");
    let promised = cluster.last_term().term;

    cluster.lose_power(1);
    cluster.start(1);

    assert_eq!(segments(&cluster, 1), 0);
    let replicas = cluster.engine(1).partitions();
    assert_eq!(replicas[0].promised.term(), promised);
    cluster.run(check_log(&cluster, 3, 0..310));
}

/// Makes node 3 a learner, and waits until it has the records below `end`.
async fn catch_up_learner(cluster: &Cluster, epoch: Epoch, end: u64) {
    let gate = cluster.engine(0).gate();
    let learner = cluster.set(&[3], 1).members[0];
    loop {
        let replicas = gate.set_learners(PARTITION, epoch, vec![learner]).await.expect("it owns");
        let mut following = replicas.iter().filter(|it| it.member == learner && it.is_following);
        if following.any(|it| it.matched.end.0 == end) {
            return;
        }
        cluster.sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn withdrawn_learner_frees_its_space_within_the_same_term() {
    let cluster = Cluster::new(33, 4);
    cluster.run(async {
        let epoch = cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 0..300).await;
        catch_up_learner(&cluster, epoch, 300).await;
        let gate = cluster.engine(0).gate();
        gate.set_learners(PARTITION, epoch, Vec::new()).await.expect("it owns");

        cluster.remove_copy(3, &cluster.last_term()).await.expect("no set includes it");

        assert_eq!(segments(&cluster, 3), 0);
    });
}

#[test]
fn learner_catches_up_again_after_a_late_removal() {
    let cluster = Cluster::new(34, 4);
    cluster.run(async {
        let epoch = cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 0..300).await;
        catch_up_learner(&cluster, epoch, 300).await;

        cluster.remove_copy(3, &cluster.last_term()).await.expect("no set includes it");

        append_all(&cluster.replica(0), 300..310).await;
        catch_up_learner(&cluster, epoch, 310).await;
        cluster.elect_and_wait(3, &cluster.set(&[0, 1, 3], 2)).await;
        check_log(&cluster, 3, 0..310).await;
    });
}

#[test]
fn late_removal_of_a_replica_that_is_a_member_again_is_refused() {
    let cluster = Cluster::new(32, 4);
    cluster.run(async {
        move_a_replica(&cluster).await;
        let late = cluster.last_term();
        cluster.remove_copy(1, &late).await.expect("no set includes it");
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 310..320).await;
        cluster.committed_on(&[0, 1, 2], 320).await;

        let refused = cluster.remove_copy(1, &late).await;

        assert!(matches!(refused, Err(PromiseError::Refused { .. })), "{refused:?}");
        cluster.elect_and_wait(1, &cluster.set(&[0, 1, 2], 2)).await;
        check_log(&cluster, 1, 0..320).await;
    });
}
