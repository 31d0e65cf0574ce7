//! Records that may have been acknowledged are never dropped silently. A replica saves them after
//! an unclean election, and halts if there was none.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::offline::{KeptError, KeptFile};
use palisade_engine::status::ReplicaFault;
use palisade_engine::{Durability, Offset};
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use crate::{append, append_all, check_log};

/// All three nodes get the records 0..80, then only nodes 0 and 1 get 80..100.
fn cluster_with_a_replica_behind(seed: u64) -> Cluster {
    let cluster = Cluster::new(seed, 3);
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 0..80).await;
        cluster.committed_on(&[2], 80).await;
        cluster.isolate(2, true);
        append_all(&cluster.replica(0), 80..100).await;
        cluster.committed_on(&[0, 1], 100).await;
    });
    cluster
}

/// Nodes 0 and 1 are down during an unclean election of node 2, and then restart.
fn accept_loss(cluster: &Cluster) {
    cluster.lose_power(0);
    cluster.lose_power(1);
    cluster.run(async {
        cluster.isolate(2, false);
        cluster.start_from(2, true);
        cluster.elect_and_wait(2, &cluster.set(&[2], 1)).await;
        for name in 1_080..1_110 {
            append(&cluster.replica(2), name, Durability::Committed)
                .await
                .expect("it is the sole replica");
        }
    });
    cluster.start(0);
    cluster.start(1);
}

fn files_aside(cluster: &Cluster, node: usize) -> Vec<PathBuf> {
    cluster.storage(node).files(Path::new("/data/set-aside"))
}

/// Reads a node's only file of kept records as an operator would, after `change` has modified its
/// bytes.
fn read_kept(
    cluster: &Cluster,
    node: usize,
    change: impl FnOnce(&mut Vec<u8>),
) -> (Vec<(u64, Bytes)>, Option<KeptError>) {
    let [path] = &files_aside(cluster, node)[..] else {
        panic!("node {node} has {:?}", files_aside(cluster, node));
    };
    let mut bytes = cluster.storage(node).read_file(path).expect("the read succeeds");
    change(&mut bytes);
    let scratch = tempfile::tempdir().expect("the disk has space");
    let real = scratch.path().join(path.file_name().expect("it is a file"));
    std::fs::write(&real, bytes).expect("the disk has space");
    let mut records = Vec::new();
    for batch in
        KeptFile::at(&real).expect("the file name is valid").batches().expect("the open succeeds")
    {
        match batch {
            Ok(batch) => {
                records.extend(batch.iter().map(|(at, it)| (at.0, Bytes::copy_from_slice(it))));
            }
            Err(error) => return (records, Some(error)),
        }
    }
    (records, None)
}

fn records(names: Range<u64>) -> Vec<(u64, Bytes)> {
    names.map(|name| (name, Bytes::from(format!("record {name}")))).collect()
}

fn assert_kept(cluster: &Cluster, node: usize, names: Range<u64>) {
    let (kept, error) = read_kept(cluster, node, |_| {});
    assert!(error.is_none(), "{error:?}");
    assert_eq!(kept, records(names), "node {node}");
}

#[test]
fn records_truncated_after_an_unclean_election_are_kept_durably() {
    let cluster = cluster_with_a_replica_behind(71);
    accept_loss(&cluster);

    cluster.run(async {
        cluster.elect_and_wait(2, &cluster.set(&[0, 1, 2], 2)).await;
        cluster.committed_on(&[0, 1, 2], 110).await;
        check_log(&cluster, 0, (0..80).chain(1_080..1_110)).await;
    });
    cluster.lose_power(0);

    assert_kept(&cluster, 0, 80..100);
    assert_kept(&cluster, 1, 80..100);
    assert_eq!(files_aside(&cluster, 2), [] as [PathBuf; 0]);
}

#[test]
fn replica_removed_after_an_unclean_election_keeps_its_whole_log() {
    let cluster = cluster_with_a_replica_behind(72);
    cluster.run(async {
        cluster.replica(0).trim(Offset(30)).await.expect("it is committed");
    });
    accept_loss(&cluster);

    cluster.run(async {
        // The unclean election's term still lists the old set as one to seal.
        cluster.elect_and_wait(2, &cluster.set(&[2], 1)).await;
        cluster.remove_copy(0, &cluster.last_term()).await.expect("no set includes it");
    });

    assert_eq!(cluster.replica(0).watermarks().log_end, Offset::ZERO);
    assert_kept(&cluster, 0, 30..100);
}

#[test]
fn damage_in_kept_records_is_reported_after_the_intact_ones() {
    let cluster = cluster_with_a_replica_behind(73);
    accept_loss(&cluster);
    cluster.run(async {
        cluster.elect_and_wait(2, &cluster.set(&[0, 1, 2], 2)).await;
        cluster.committed_on(&[0], 110).await;
    });

    // Each batch has 93 bytes, and the third ends at byte 279.
    let flipped = read_kept(&cluster, 0, |bytes| bytes[278] ^= 1);
    let cut = read_kept(&cluster, 0, |bytes| bytes.truncate(278));

    for (kept, error) in [flipped, cut] {
        assert_eq!(kept, records(80..82));
        assert!(matches!(error, Some(KeptError::Damaged { .. })), "{error:?}");
    }
}

#[test]
fn replica_without_space_to_keep_records_drops_none_until_it_has_space() {
    let cluster = cluster_with_a_replica_behind(74);
    accept_loss(&cluster);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.ask(0, &set).await.expect("it has space for a promise");
    });
    let space = cluster.storage(0).space();
    cluster.storage(0).set_capacity_bytes(space.total_bytes - space.available_bytes + (16 << 10));

    cluster.run(async {
        cluster.elect_and_wait(2, &set).await;
        cluster.sleep(Duration::from_secs(5)).await;
    });
    assert_eq!(cluster.replica(0).watermarks().log_end, Offset(100));
    assert_eq!(files_aside(&cluster, 0), [] as [PathBuf; 0]);

    cluster.storage(0).set_capacity_bytes(space.total_bytes);
    cluster.run(cluster.committed_on(&[0], 110));
    assert_kept(&cluster, 0, 80..100);
}

#[test]
fn ordinary_failover_saves_no_records() {
    let cluster = Cluster::new(75, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[1, 2], 10).await;
        cluster.isolate(0, true);
        append(&cluster.replica(0), 999, Durability::Local).await.expect("its own disk is fine");
    });
    cluster.kill(0);

    cluster.run(async {
        cluster.elect_and_wait(1, &set).await;
        append_all(&cluster.replica(1), 10..20).await;
    });
    cluster.isolate(0, false);
    cluster.start(0);
    cluster.run(async {
        cluster.committed_on(&[0], 20).await;
        check_log(&cluster, 0, 0..20).await;
    });

    assert_eq!(files_aside(&cluster, 0), [] as [PathBuf; 0]);
}

/// An election that starts below the acknowledged offset models an undetected rollback.
#[test]
fn restarted_idle_replicas_halt_instead_of_truncating_acknowledged_records() {
    let cluster = cluster_with_a_replica_behind(76);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(cluster.sleep(Duration::from_secs(2)));
    for node in [0, 1] {
        cluster.kill(node);
        cluster.start(node);
    }

    cluster.run(async {
        cluster.start_from(2, false);
        cluster.elect(2, &set, &[0, 1, 2]).await.expect("the grant is the newest");
        cluster.isolate(2, false);
        cluster.sleep(Duration::from_secs(5)).await;
    });

    for node in [0, 1] {
        assert_eq!(cluster.engine(node).failed_copies(), [(PARTITION, ReplicaFault::Halted)]);
        assert_eq!(cluster.replica(node).watermarks().log_end, Offset(100));
    }
}
