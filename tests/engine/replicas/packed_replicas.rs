//! Replicas whose records are in packs catch up, are repaired and are scrubbed like any other.

use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine::id::Position;
use palisade_engine::{AppendOptions, Offset};
use palisade_tests::{Cluster, batch, read_log};

use crate::{append_all, check_log};

fn packs(cluster: &Cluster, node: usize) -> Vec<PathBuf> {
    let files = cluster.storage(node).files(Path::new("/data/shared")).into_iter();
    files.filter(|path| path.extension().is_some_and(|it| it == "pack")).collect()
}

/// Three replicas with 200 records, which the restart has moved to packs.
fn restarted(seed: u64) -> Cluster {
    let cluster = Cluster::packed(seed, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..200).await;
        cluster.committed_on(&[0, 1, 2], 200).await;
    });
    (0..3).for_each(|node| cluster.kill(node));
    (0..3).for_each(|node| cluster.start(node));
    cluster
}

#[test]
fn follower_catches_up_from_the_packs_of_a_new_owner() {
    let cluster = Cluster::packed(81, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(cluster.elect_and_wait(0, &set));
    cluster.kill(2);
    for (owner, records) in [(0, 0..100), (1, 100..200)] {
        cluster.run(async {
            cluster.elect_and_wait(owner, &set).await;
            append_all(&cluster.replica(owner), records).await;
        });
    }
    cluster.lose_power(1);
    [1, 2].into_iter().for_each(|node| cluster.start(node));

    cluster.run(async {
        cluster.elect_and_wait(1, &set).await;
        cluster.committed_on(&[2], 200).await;
        check_log(&cluster, 2, 0..200).await;
    });

    assert_eq!(cluster.storage(1).files(Path::new("/data/streams")), Vec::<PathBuf>::new());
}

#[test]
fn missing_pack_is_repaired_from_another_replica() {
    let cluster = restarted(82);
    let pack = packs(&cluster, 0).remove(0);
    cluster.storage(0).move_away(&pack, Path::new("/elsewhere")).unwrap();

    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        let log = read_log(&cluster.replica(0)).await.expect("the read completes");
        assert_eq!((&log.damage[0].path, &log.damage[0].offsets), (&pack, &(0..200)));
        cluster.until(|| cluster.engine(0).metrics().shards[0].repaired_records == 200).await;
        append_all(&cluster.replica(0), 200..210).await;
        check_log(&cluster, 0, 0..210).await;
    });
}

#[test]
fn scrubber_finds_a_flipped_bit_in_a_pack_and_only_its_batch_is_fetched() {
    let cluster = restarted(83);
    cluster.kill(2);
    cluster.storage(2).flip_bit(&packs(&cluster, 2)[0], Position(4 * 4096)).unwrap();
    cluster.start_as(2, |config| {
        config.limits.scrub_bytes_per_second = 1 << 20;
        config.limits.scrub_every = Duration::from_secs(1);
    });

    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        let repaired = || cluster.engine(2).metrics().shards[0].repaired_records;
        cluster.until(|| repaired() > 0).await;
        assert_eq!(repaired(), 1);
        check_log(&cluster, 2, 0..200).await;
    });
}

/// The files of trimmed segments are kept for reuse, and must not keep the table from growing.
#[test]
fn full_follower_resumes_once_its_owner_trims() {
    for (seed, record_bytes) in (82..98).zip([60_000, 60_000, 60_000, 6_000].into_iter().cycle()) {
        let cluster = Cluster::packed(seed, 3);
        cluster.run(async {
            cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
            append_all(&cluster.replica(0), 0..5).await;
            cluster.committed_on(&[2], 5).await;
            let space = cluster.storage(2).space();
            let used_bytes = space.total_bytes - space.available_bytes;
            cluster.storage(2).set_capacity_bytes(used_bytes + (3 << 20));
            let append = async || {
                let record = batch(&[vec![7; record_bytes].into()]);
                let appended = cluster.replica(0).append(record, AppendOptions::default()).await;
                appended.expect("two have space").base_offset.0 + 1
            };
            let mut end = 5;
            while end < (6 << 20) / record_bytes as u64 {
                end = append().await;
            }
            cluster.sleep(Duration::from_secs(5)).await;
            assert!(cluster.replica(2).watermarks().log_end.0 < end, "it is not full");

            cluster.replica(0).trim(Offset(end - 3)).await.expect("it is committed");

            cluster.committed_on(&[0, 1, 2], append().await).await;
        });
    }
}
