//! A transaction that has filled the disks of all replicas can still end.

use std::time::Duration;

use palisade_engine::error::AppendError;
use palisade_engine::transactions::Decision::Abort;
use palisade_tests::Cluster;

use super::{ALL, append, check_all, end, id, on_both_layouts, submit, write, writer};

fn limit_disk(cluster: &Cluster, node: usize, free_bytes: u64) {
    let space = cluster.storage(node).space();
    cluster
        .storage(node)
        .set_capacity_bytes(space.total_bytes - space.available_bytes + free_bytes);
}

/// Leaves a transaction open that has filled the disks, with the record "behind" in its middle.
fn fill_disks(cluster: &Cluster, follower_bytes: u64) {
    for node in ALL {
        limit_disk(cluster, node, if node == 0 { 16 << 20 } else { follower_bytes });
    }
    cluster.run(async {
        write(cluster, 0, id(1, 1), "aborted").await;
        append(&cluster.replica(0), "behind").await;
        let writer = writer(&cluster.replica(0), id(1, 1)).await.expect("it is the owner");
        for value in ["x".repeat(16 << 10), "xx".into()] {
            loop {
                tokio::select! {
                    biased;
                    result = submit(&writer, id(1, 1), &value) => match result {
                        Ok(_) => {}
                        Err(AppendError::DiskFull { .. }) => break,
                        Err(error) => panic!("{error}"),
                    },
                    () = cluster.sleep(Duration::from_secs(2)) => break,
                }
            }
        }
    });
}

#[test]
fn abort_uses_the_reserve_of_the_owner_and_of_its_followers() {
    // In the second case, the followers refuse records that the owner has taken.
    for follower_bytes in [16 << 20, 14 << 20] {
        // With this seed the followers fill up together. One that is far behind cannot catch up.
        on_both_layouts(2, |cluster, _| {
            fill_disks(cluster, follower_bytes);

            cluster.run(end(cluster, 0, id(1, 1), Abort));

            cluster.run(check_all(cluster, 0, &["behind"]));
        });
    }
}

// The voters replace an owner whose disk is full, before they know that the others are full too.
#[test]
fn new_owner_aborts_although_its_followers_are_full() {
    on_both_layouts(1, |cluster, set| {
        fill_disks(cluster, 14 << 20);

        cluster.run(cluster.elect_and_wait(0, set));
        cluster.run(end(cluster, 0, id(1, 1), Abort));

        cluster.run(check_all(cluster, 0, &["behind"]));
    });
}
