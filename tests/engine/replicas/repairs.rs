//! Damaged records are repaired from another replica.

mod lost_files;

use std::path::Path;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine::cluster::GateEvent;
use palisade_engine::id::Position;
use palisade_tests::{Cluster, read_log};

use crate::{append_all, check_log};

/// Overwrites a record in every segment of a node that holds it.
fn damage(cluster: &Cluster, node: usize, name: u64) {
    let record = format!("record {name}");
    // In a batch, each record is preceded by its length.
    let length = u32::try_from(record.len()).expect("it is short").to_le_bytes();
    let wanted = [&length[..], record.as_bytes()].concat();
    let storage = cluster.storage(node);
    let mut places = 0;
    for path in storage.files(Path::new("/data/streams")) {
        let bytes = storage.read_file(&path).expect("the read succeeds");
        let found = bytes.windows(wanted.len()).enumerate().filter(|(_, found)| *found == wanted);
        for (at, _) in found {
            storage.corrupt(&path, Position(at as u64 + 4), b"lost it").expect("it exists");
            places += 1;
        }
    }
    assert!(places > 0, "{record} is on the disk of node {node}");
}

fn damaged_segments(cluster: &Cluster, node: usize) -> u64 {
    cluster.engine(node).partitions()[0].damaged_segments
}

/// The number of records that the node has repaired since it started.
fn repaired_records(cluster: &Cluster, node: usize) -> u64 {
    cluster.engine(node).metrics().shards[0].repaired_records
}

/// Kills all nodes, damages some, and restarts them, so that nothing is cached.
fn restart_with(cluster: &Cluster, damaged: &[(usize, u64)]) {
    (0..3).for_each(|node| cluster.kill(node));
    damaged.iter().for_each(|(node, name)| damage(cluster, *node, *name));
    (0..3).for_each(|node| cluster.start(node));
}

/// The owner and one follower have lost the same record. A read reveals the damage to the owner,
/// which fetches the record from the third replica.
#[test]
fn damaged_record_is_repaired_from_the_replica_that_has_it() {
    let cluster = Cluster::new(61, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..200).await;
        cluster.committed_on(&[0, 1, 2], 200).await;
    });
    restart_with(&cluster, &[(0, 3), (1, 3)]);

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        let events = cluster.engine(0).gate().events();
        let log = read_log(&cluster.replica(0)).await.expect("the read completes");
        assert_eq!(log.damage.len(), 1, "the read reports the damage");
        assert!(log.damage[0].offsets.contains(&3));
        for node in [0, 1] {
            // The follower discovers its own damage when the owner asks it for the record.
            cluster.until(|| repaired_records(&cluster, node) > 0).await;
            cluster.until(|| damaged_segments(&cluster, node) == 0).await;
            assert_eq!(repaired_records(&cluster, node), 1, "only the lost record was fetched");
            check_log(&cluster, node, 0..200).await;
        }
        loop {
            let event = events.next().await.expect("the engine is open");
            if let GateEvent::Repaired { offsets, records, .. } = event {
                assert_eq!((offsets.start.0..offsets.end.0, records), (3..4, 1));
                break;
            }
        }
        append_all(&cluster.replica(0), 200..210).await;
    });
    // The repair survives a restart, and its chain matches the following groups.
    restart_with(&cluster, &[]);
    cluster.run(async {
        cluster.elect_and_wait(1, &set).await;
        for node in [0, 1, 2] {
            cluster.committed_on(&[node], 210).await;
            check_log(&cluster, node, 0..210).await;
        }
    });
}

/// Recovery quarantines a damaged record in the newest segment. It is repaired without any read.
#[test]
fn quarantined_records_are_repaired_automatically() {
    let cluster = Cluster::new(62, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        // Wait for the checkpoints of the start and of the next segment, or one would vouch for the
        // later records.
        cluster.sleep(Duration::from_secs(5)).await;
        for name in 5..10 {
            append_all(&cluster.replica(0), name..name + 1).await;
            cluster.committed_on(&[0, 1, 2], name + 1).await;
        }
    });
    restart_with(&cluster, &[(2, 5), (2, 7)]);
    assert_eq!(damaged_segments(&cluster, 2), 1, "recovery has found it");

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        cluster.until(|| damaged_segments(&cluster, 2) == 0).await;
        cluster.committed_on(&[2], 10).await;
        check_log(&cluster, 2, 0..10).await;
        cluster.elect_and_wait(2, &set).await;
        append_all(&cluster.replica(2), 10..20).await;
        check_log(&cluster, 2, 0..20).await;
    });
}

/// A follower's old records are never read. Scrubbing finds damaged or missing ones, within its
/// rate limit.
#[test]
fn scrubbing_finds_damage_that_no_read_has_hit() {
    let cluster = Cluster::new(63, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..200).await;
        cluster.committed_on(&[0, 1, 2], 200).await;
    });
    cluster.kill(2);
    damage(&cluster, 2, 3);
    cluster.start_as(2, |config| {
        config.limits.scrub_bytes_per_second = 256 << 10;
        config.limits.scrub_every = Duration::from_secs(5);
    });

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        cluster.until(|| repaired_records(&cluster, 2) == 1).await;
        check_log(&cluster, 2, 0..200).await;
        let scrubbed = || cluster.engine(2).metrics().shards[0].scrubbed_bytes;
        let before = scrubbed();
        cluster.sleep(Duration::from_secs(10)).await;
        let rate = (scrubbed() - before) / 10;
        assert!((1..=256 << 10).contains(&rate), "{rate} bytes a second");
    });
}

/// Power fails at each operation of a repair in turn. Afterwards the damage is still known or the
/// record is repaired.
#[test]
fn power_cut_during_a_repair_loses_nothing() {
    let cluster = Cluster::new(64, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..60).await;
        cluster.committed_on(&[0, 1, 2], 60).await;
    });
    for operation in 1.. {
        restart_with(&cluster, &[(2, 3)]);
        cluster.run(cluster.elect_and_wait(0, &set));
        let storage = cluster.storage(2);
        storage.crash_at(storage.operations() + operation);
        let has_crashed = cluster.run(async {
            let repairing = async {
                // This read finds the damage, unless recovery already has.
                drop(read_log(&cluster.replica(2)).await);
                cluster.until(|| repaired_records(&cluster, 2) > 0).await;
            };
            matches!(select(storage.crashed(), std::pin::pin!(repairing)).await, Either::Left(_))
        });
        if has_crashed {
            cluster.lose_power(2);
            cluster.start(2);
            cluster.run(cluster.elect_and_wait(0, &set));
        } else {
            storage.cancel_crash();
        }
        cluster.run(async {
            while !read_log(&cluster.replica(2))
                .await
                .expect("the read completes")
                .damage
                .is_empty()
            {
                cluster.sleep(Duration::from_millis(100)).await;
            }
            cluster.committed_on(&[2], 60).await;
            check_log(&cluster, 2, 0..60).await;
        });
        if !has_crashed {
            assert!(operation > 5, "a repair writes a file");
            return;
        }
    }
}
