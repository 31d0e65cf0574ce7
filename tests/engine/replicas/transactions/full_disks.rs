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

#[test]
fn abort_uses_the_reserve_of_the_owner_and_of_its_followers() {
    // In the second case, the followers refuse records that the owner has taken.
    for follower_bytes in [16 << 20, 14 << 20] {
        on_both_layouts(1, |cluster, _| {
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

                end(cluster, 0, id(1, 1), Abort).await;

                check_all(cluster, 0, &["behind"]).await;
            });
        });
    }
}
