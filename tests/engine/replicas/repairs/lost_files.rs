//! A replica notices that it has lost a file, counts for no election, and is repaired.

use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine::cluster::{PromiseError, UnknownLog};
use palisade_engine::id::{Offset, Position};
use palisade_engine::status::ReplicaFault;
use palisade_engine_format::rules::Rules;
use palisade_tests::{Cluster, read_log};

use crate::journals::stored_checkpoint;
use crate::{append_all, check_log};

const RECORDS: u64 = 60;

fn fill(cluster: &Cluster) {
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 0..RECORDS).await;
        cluster.committed_on(&[0, 1, 2], RECORDS).await;
    });
}

/// The files of node 1 below a directory that hold a text.
fn files_with(cluster: &Cluster, directory: &str, text: &str) -> Vec<PathBuf> {
    let storage = cluster.storage(1);
    let mut files = storage.files(&Path::new("/data").join(directory));
    files.retain(|file| {
        let bytes = storage.read_file(file).expect("it exists");
        bytes.windows(text.len()).any(|found| found == text.as_bytes())
    });
    assert!(!files.is_empty(), "nothing in {directory} holds {text}");
    files
}

/// Why node 1 does not count for an election, if it does not.
fn abstention(cluster: &Cluster) -> Option<UnknownLog> {
    match cluster.run(cluster.ask(1, &cluster.set(&[0, 1, 2], 2))) {
        Ok(_) => None,
        Err(PromiseError::Unknown { reason }) => Some(reason),
        Err(error) => panic!("{error}"),
    }
}

/// Node 1 gets its records back without a read or a scrub, and then counts again.
fn check_repair(cluster: &Cluster) {
    cluster.isolate(1, false);
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        cluster.sleep(Duration::from_secs(15)).await;
        check_log(cluster, 1, 0..RECORDS).await;
    });
    assert_eq!(cluster.engine(1).failed_copies(), []);
    assert_eq!(abstention(cluster), None);
}

#[test]
fn journals_that_are_gone_with_their_markers_are_a_loss() {
    for cluster in [Cluster::packed(1, 3), Cluster::crowded(2, 3, Rules::default())] {
        fill(&cluster);
        cluster.kill(1);
        cluster.isolate(1, true);

        cluster.storage(1).move_away(Path::new("/data/journals"), Path::new("/gone")).unwrap();
        cluster.start(1);

        assert_eq!(abstention(&cluster), Some(UnknownLog::EndLost));
    }
}

#[test]
fn replica_that_falls_back_into_a_trimmed_epoch_rejoins() {
    for cluster in [Cluster::packed(1, 3), Cluster::crowded(2, 3, Rules::default())] {
        let set = cluster.set(&[0, 1, 2], 2);
        let start = RECORDS + 7;
        let end = RECORDS + 10;
        fill(&cluster);
        // Recovery moves these records out of the journal.
        cluster.kill(1);
        cluster.start(1);
        cluster.run(async {
            cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), RECORDS..RECORDS + 5).await;
            cluster.elect_and_wait(1, &set).await;
            append_all(&cluster.replica(1), RECORDS + 5..end).await;
            cluster.replica(1).trim(Offset(start)).await.expect("no fault occurs");
        });
        cluster.kill(1);

        cluster.storage(1).move_away(Path::new("/data/journals"), Path::new("/gone")).unwrap();
        cluster.start(1);

        let row = stored_checkpoint(&cluster, 1);
        assert!(row.next_offset == Offset::ZERO || !row.epochs.is_empty(), "{row:?}");
        cluster.run(async {
            let elected = cluster.elect(0, &set, &[0, 2]).await.expect("the grant is the newest");
            cluster.ready(0, elected.epoch).await;
            cluster.committed_on(&[0, 1, 2], end).await;
        });
        assert_eq!(cluster.engine(1).failed_copies(), []);
    }
}

#[test]
fn zeroed_frames_below_the_saved_end_are_a_loss() {
    let cluster = Cluster::packed(3, 3);
    fill(&cluster);
    cluster.run(cluster.sleep(Duration::from_secs(3)));
    cluster.lose_power(1);
    cluster.isolate(1, true);
    let journal = files_with(&cluster, "journals", "record 59").remove(0);
    let length = cluster.storage(1).read_file(&journal).unwrap().len();

    cluster.storage(1).corrupt(&journal, Position(4096), &vec![0; length - 4096]).unwrap();
    cluster.start(1);

    assert_eq!(abstention(&cluster), Some(UnknownLog::EndLost));
    check_repair(&cluster);
}

#[test]
fn hole_that_hides_the_start_of_an_epoch_is_repaired_with_its_history() {
    for (cluster, directory) in
        [(Cluster::packed(4, 3), "journals"), (Cluster::new(5, 3), "streams")]
    {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.run(async {
            for (owner, records) in [(0, 0..20), (2, 20..25), (0, 25..RECORDS)] {
                cluster.elect_and_wait(owner, &set).await;
                for record in records {
                    append_all(&cluster.replica(owner), record..record + 1).await;
                    cluster.committed_on(&[0, 1, 2], record + 1).await;
                }
            }
        });
        cluster.kill(1);
        let file = files_with(&cluster, directory, "record 24").remove(0);
        let bytes = cluster.storage(1).read_file(&file).unwrap();
        let [from, to] = [b"record 24", b"record 30"]
            .map(|text| bytes.windows(text.len()).position(|found| found == text).unwrap());

        cluster.storage(1).corrupt(&file, Position(from as u64), &vec![7; to - from]).unwrap();
        cluster.start(1);
        // Recovery does not read what a checkpoint covers.
        cluster.run(read_log(&cluster.replica(1))).expect("the read completes");

        check_repair(&cluster);
        let [repaired, intact] = [1, 2].map(|node| {
            cluster.kill(node);
            cluster.start(node);
            stored_checkpoint(&cluster, node).epochs
        });
        assert_eq!(repaired, intact, "{directory}");
    }
}

#[test]
fn replica_without_all_of_a_pack_or_segment_abstains_until_it_is_repaired() {
    for variant in 0..8 {
        let [is_packed, is_truncated, is_running] = [1, 2, 4].map(|bit| variant & bit != 0);
        let cluster =
            if is_packed { Cluster::packed(variant, 3) } else { Cluster::new(variant, 3) };
        fill(&cluster);
        cluster.isolate(1, true);
        // Recovery moves the records to packs, or closes their segments.
        cluster.kill(1);
        cluster.start(1);
        if !is_running {
            cluster.kill(1);
        }
        let file = files_with(&cluster, if is_packed { "shared" } else { "streams" }, "record 10")
            .remove(0);

        if is_truncated {
            cluster.storage(1).cut(&file, 8192).unwrap()
        } else {
            cluster.storage(1).move_away(&file, Path::new("/gone")).unwrap()
        }
        if is_running {
            cluster.run(cluster.sleep(Duration::from_secs(6)))
        } else {
            cluster.start(1)
        }

        assert_eq!(abstention(&cluster), Some(UnknownLog::FilesLost), "variant {variant}");
        assert_eq!(cluster.engine(1).failed_copies()[0].1, ReplicaFault::FilesLost);
        check_repair(&cluster);
    }
}

#[test]
fn replica_stops_when_its_open_segment_is_deleted_and_is_repaired_after_a_restart() {
    let cluster = Cluster::new(4, 3);
    fill(&cluster);
    cluster.isolate(1, true);
    let file = files_with(&cluster, "streams", "record 59").remove(0);

    cluster.storage(1).move_away(&file, Path::new("/gone")).unwrap();
    cluster.run(cluster.sleep(Duration::from_secs(6)));

    assert_eq!(cluster.engine(1).failed_copies()[0].1, ReplicaFault::FilesLost);
    cluster.kill(1);
    cluster.start(1);
    assert_eq!(abstention(&cluster), Some(UnknownLog::EndLost));
    check_repair(&cluster);
}

#[test]
fn replica_that_is_reopened_without_its_open_segment_catches_up_in_the_same_epoch() {
    let cluster = Cluster::new(6, 3);
    fill(&cluster);
    let file = files_with(&cluster, "streams", "record 59").remove(0);
    cluster.storage(1).move_away(&file, Path::new("/gone")).unwrap();

    cluster.run(async {
        cluster.sleep(Duration::from_secs(6)).await;
        let (id, _) = cluster.engine(1).failed_copies()[0];
        cluster.engine(1).reopen_partition(id).await.unwrap();
        cluster.sleep(Duration::from_secs(15)).await;
        check_log(&cluster, 1, 0..RECORDS).await;
    });

    assert_eq!(abstention(&cluster), None);
}

#[test]
fn scrubber_reads_the_open_segment() {
    let cluster = Cluster::new(5, 3);
    cluster.kill(1);
    cluster.start_as(1, |config| {
        config.limits.scrub_bytes_per_second = 1 << 20;
        config.limits.scrub_every = Duration::from_secs(5);
    });
    fill(&cluster);

    super::damage(&cluster, 1, RECORDS - 1);

    cluster.run(cluster.until(|| super::repaired_records(&cluster, 1) == 1));
    check_repair(&cluster);
}
