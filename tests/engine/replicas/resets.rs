//! Trimmed logs: followers trim when their owner does, and a replica that ends below the log start
//! is reset.

use std::time::Duration;

use bytes::Bytes;
use palisade_engine::{AppendOptions, Durability, Offset, Partition, Producer};
use palisade_tests::{Cluster, batch, read_log};

use crate::append_all;

/// Appends batches of three records until the log ends at `end`.
async fn append_threes(partition: &Partition, end: u64) {
    for first in (partition.watermarks().log_end.0..end).step_by(3) {
        let records: Vec<_> =
            (first..first + 3).map(|name| Bytes::from(name.to_string())).collect();
        let appended = partition.append(batch(&records), AppendOptions::default()).await;
        assert_eq!(appended.expect("an ack quorum is up").base_offset.0, first);
    }
}

/// Waits until the logs of all `nodes` start at `start`, and checks that they are equal.
async fn expect_same_logs(cluster: &Cluster, nodes: &[usize], start: u64) {
    let begins_there = |node: &usize| cluster.replica(*node).watermarks().log_start.0 == start;
    cluster.until(|| nodes.iter().all(begins_there)).await;
    let mut logs = Vec::new();
    for node in nodes {
        logs.push(read_log(&cluster.replica(*node)).await.expect("the read succeeds").records());
    }
    assert!(!logs[0].is_empty());
    assert!(logs.windows(2).all(|pair| pair[0] == pair[1]), "{logs:?}");
}

/// There are no more appends, so no append message carries the new log start to the followers.
#[test]
fn idle_followers_trim_when_their_owner_trims() {
    let cluster = Cluster::new(31, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..60).await;
        cluster.committed_on(&[0, 1, 2], 60).await;

        cluster.replica(0).trim(Offset(50)).await.expect("it is committed");

        expect_same_logs(&cluster, &[0, 1, 2], 50).await;
    });
}

/// The log start may lie inside a batch. A follower that lacks the batch receives all of it.
#[test]
fn follower_is_reset_to_the_batch_that_holds_the_log_start() {
    let cluster = Cluster::new(32, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_threes(&cluster.replica(0), 30).await;
    });
    cluster.kill(2);
    cluster.run(async {
        append_threes(&cluster.replica(0), 300).await;
        cluster.replica(0).trim(Offset(250)).await.expect("it is committed");
        append_threes(&cluster.replica(0), 330).await;
    });
    // After a restart, the tail cache is empty.
    cluster.kill(0);
    cluster.start(0);
    cluster.start(2);

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_threes(&cluster.replica(0), 360).await;
        cluster.committed_on(&[0, 1, 2], 360).await;
        expect_same_logs(&cluster, &[0, 1, 2], 250).await;
        // After a reconnect, the follower lacks nothing.
        cluster.network().reset(cluster.host(0), cluster.host(2));
        append_threes(&cluster.replica(0), 390).await;
        cluster.committed_on(&[0, 1, 2], 390).await;
    });
}

/// A replica ends at the offset where that batch begins, and lacks the markers before it. It then
/// follows or is elected.
#[test]
fn replica_catches_up_when_the_log_starts_inside_the_first_batch_of_an_epoch() {
    for (end, owner) in [(0, 0), (30, 0), (0, 2), (30, 2)] {
        let cluster = Cluster::new(38, 3);
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.run(async {
            cluster.elect_and_wait(0, &set).await;
            append_threes(&cluster.replica(0), end).await;
            cluster.sleep(Duration::from_secs(1)).await;
            cluster.kill(2);
            cluster.elect_and_wait(0, &set).await;
            cluster.elect_and_wait(0, &set).await;
            append_threes(&cluster.replica(0), 60).await;
            cluster.replica(0).trim(Offset(end + 1)).await.expect("it is committed");
            cluster.sleep(Duration::from_secs(1)).await;
        });
        // After a restart, the tail cache is empty.
        (0..2).for_each(|node| cluster.kill(node));
        (0..3).for_each(|node| cluster.start(node));

        cluster.run(async {
            cluster.elect_and_wait(owner, &set).await;
            append_threes(&cluster.replica(owner), 90).await;
            cluster.committed_on(&[0, 1, 2], 90).await;
            cluster.replica(owner).trim(Offset(end + 2)).await.expect("it is committed");
            expect_same_logs(&cluster, &[0, 1, 2], end + 2).await;
        });
    }
}

/// The remaining log does not contain the producer table, so the reset carries it.
#[test]
fn reset_replica_knows_the_producers_of_trimmed_batches() {
    let cluster = Cluster::new(33, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    let producer = Producer { id: 9, epoch: 1, sequence: 0 };
    let send = async |node: usize| {
        let options = AppendOptions { producer, ..AppendOptions::default() };
        let record = batch(&[Bytes::from_static(b"once")]);
        cluster.replica(node).append(record, options).await.expect("an ack quorum is up")
    };
    cluster.run(cluster.elect_and_wait(0, &set));
    cluster.kill(2);
    cluster.run(async {
        assert_eq!(send(0).await.base_offset, Offset(0));
        append_all(&cluster.replica(0), 1..300).await;
        cluster.replica(0).trim(Offset(250)).await.expect("it is committed");
    });
    cluster.kill(0);
    cluster.start(0);
    cluster.start(2);

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 300..310).await;
        cluster.committed_on(&[2], 310).await;
        cluster.elect_and_wait(2, &set).await;

        assert_eq!(send(2).await.base_offset, Offset(0));
    });
}

/// The new owner lacks records that the others have trimmed. It is reset too, and fetches the rest.
#[test]
fn owner_that_ends_below_the_log_start_is_reset() {
    let cluster = Cluster::new(34, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..20).await;
    });
    cluster.kill(2);
    cluster.run(async {
        append_all(&cluster.replica(0), 20..300).await;
        cluster.replica(0).trim(Offset(250)).await.expect("it is committed");
        cluster.until(|| cluster.replica(1).watermarks().log_start.0 == 250).await;
    });
    cluster.kill(0);
    cluster.kill(1);
    cluster.start(1);
    cluster.start(2);

    cluster.run(async {
        cluster.elect_and_wait(2, &set).await;
        append_all(&cluster.replica(2), 300..310).await;
        cluster.committed_on(&[1, 2], 310).await;
        expect_same_logs(&cluster, &[1, 2], 250).await;
    });
}

/// A follower's disk is full. The owner's trim frees the space that the follower waits for.
#[test]
fn full_follower_resumes_once_its_owner_trims() {
    let cluster = Cluster::new(35, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        cluster.committed_on(&[2], 5).await;
        cluster.storage(2).set_capacity_bytes(2 << 20);
        let large = async || {
            let record = batch(&[Bytes::from(vec![7; 60_000])]);
            let appended = cluster.replica(0).append(record, AppendOptions::default()).await;
            appended.expect("two have space").base_offset.0 + 1
        };
        let mut end = 5;
        while end < 100 {
            end = large().await;
        }
        assert!(cluster.replica(2).watermarks().log_end.0 < end, "it is not full");

        cluster.replica(0).trim(Offset(end - 3)).await.expect("it is committed");
        end = large().await;

        cluster.committed_on(&[0, 1, 2], end).await;
        expect_same_logs(&cluster, &[0, 1, 2], end - 4).await;
    });
}

/// While all followers are full, nothing new commits, and only the owner's trims can free space.
#[test]
fn owner_trims_although_all_its_followers_are_full() {
    let cluster = Cluster::new(36, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        cluster.committed_on(&[1, 2], 5).await;
        for follower in [1, 2] {
            cluster.storage(follower).set_capacity_bytes(2 << 20);
        }
        let options = AppendOptions { durability: Durability::Local, ..AppendOptions::default() };
        let owner = cluster.replica(0);
        for _ in 5..100 {
            let record = batch(&[Bytes::from(vec![7; 60_000])]);
            owner.append(record, options).await.expect("its own disk has space");
        }
        cluster.sleep(Duration::from_secs(5)).await;
        assert!(owner.watermarks().committed.0 < 100, "they are not full");

        for _ in 0..20 {
            let committed = owner.watermarks().committed;
            owner.trim(committed).await.expect("it is committed");
            cluster.sleep(Duration::from_secs(5)).await;
        }

        cluster.committed_on(&[0, 1, 2], 100).await;
    });
}
