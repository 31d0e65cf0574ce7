//! L25 with the damage in a replica's last write, which no later header proves to have been
//! durable.

use std::path::Path;
use std::time::Duration;

use palisade_engine::cluster::{PromiseError, UnknownLog};
use palisade_engine::id::{BLOCK_BYTES, Position};
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Durability};
use palisade_engine_format::rules::Rules;
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::Sweep;
use palisade_tests::{Cluster, Workload, batch};

use crate::journals::stored_checkpoint;
use crate::{append, append_all, check_log};

/// Node 0 owns twenty records. Node 2 lacks the last one and stays partitioned.
fn last_record_on_two(cluster: &Cluster) {
    last_record_on_two_after(cluster, None);
}

/// The same, with a pause before the last record.
fn last_record_on_two_after(cluster: &Cluster, pause: Option<Duration>) {
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 0..19).await;
        cluster.committed_on(&[0, 1, 2], 19).await;
        if let Some(pause) = pause {
            cluster.sleep(pause).await;
        }
        cluster.isolate(2, true);
        append_all(&cluster.replica(0), 19..20).await;
    });
}

/// Damages every copy of the last record on node 1, by flipping a bit in each of twelve bytes.
/// `place` maps the record's position to the first of them. Returns the extensions of the damaged
/// files.
fn damage_last(cluster: &Cluster, place: impl Fn(usize) -> usize) -> Vec<String> {
    let storage = cluster.storage(1);
    let record = b"record 19";
    let mut kinds = Vec::new();
    for path in storage.files(Path::new("/data")) {
        let bytes = storage.read_file(&path).expect("the read succeeds");
        if let Some(at) = bytes.windows(record.len()).position(|found| found == record) {
            for byte in place(at)..place(at) + 12 {
                storage.flip_bit(&path, Position(byte as u64)).expect("the file is long enough");
            }
            kinds.extend(path.extension().map(|kind| kind.to_string_lossy().into_owned()));
        }
    }
    assert!(!kinds.is_empty(), "the record was synced");
    kinds
}

/// The log end that node 1 reports when it promises a new term, or `None` if it is suspect.
fn answer(cluster: &Cluster) -> Option<u64> {
    match cluster.run(cluster.ask(1, &cluster.set(&[0, 1, 2], 2))) {
        Ok(promised) => Some(promised.last.end.0),
        Err(PromiseError::Unknown { reason: UnknownLog::EndLost }) => None,
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn killed_replica_is_suspect_wherever_its_last_group_is_damaged() {
    // Cover every field of the group and batch headers, and the record.
    for byte in Sweep::chosen().cases((0..200).step_by(2)) {
        // A checkpoint after the last record would vouch for it, and recovery would rightly start
        // after the damage. A roll writes one, so a few seeds do not qualify.
        let killed = |seed| {
            let cluster = Cluster::new(seed, 3);
            last_record_on_two_after(&cluster, Some(Duration::from_millis(100)));
            cluster.kill(1);
            // The killed process's writes may still arrive.
            cluster.run(cluster.sleep(Duration::from_secs(1)));
            (stored_checkpoint(&cluster, 1).next_offset.0 < 20).then_some(cluster)
        };
        let cluster = (byte as u64..).step_by(1_000).take(5).find_map(killed).expect("a seed fits");
        cluster.isolate(1, true);

        damage_last(&cluster, |at| at.min(at - at % BLOCK_BYTES + byte));
        cluster.start(1);

        assert_eq!(answer(&cluster), None, "byte {byte}");
    }
}

#[test]
fn killed_replica_is_suspect_when_its_last_journal_frame_is_damaged() {
    let mut in_journal_alone = 0;
    for seed in 0..24 {
        let cluster = Cluster::crowded(seed, 3, Rules::default());
        last_record_on_two(&cluster);
        cluster.kill(1);
        cluster.isolate(1, true);

        in_journal_alone += usize::from(damage_last(&cluster, |at| at) == ["journal"]);
        cluster.start(1);

        assert_eq!(answer(&cluster), None, "seed {seed}");
    }
    assert!(in_journal_alone > 0, "no run damaged only the journal");
}

/// If the replica became suspect, a power cut and one node that stays down would leave no seal
/// quorum.
#[test]
fn write_torn_by_a_power_cut_is_dropped_without_suspicion() {
    let cluster = Cluster::new(1, 3);
    last_record_on_two(&cluster);
    cluster.lose_power(1);
    cluster.isolate(1, true);

    damage_last(&cluster, |at| at);
    cluster.start(1);

    assert_eq!(answer(&cluster), Some(19));
}

/// If the replica became suspect, a device error on one node and the loss of another would leave no
/// seal quorum.
#[test]
fn partially_failed_write_is_dropped_without_suspicion() {
    let mut torn = 0;
    for seed in 0..16 {
        let cluster = Cluster::new(seed, 3);
        cluster.run(cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)));
        cluster.run(cluster.sleep(Duration::from_secs(1)));
        cluster.storage(1).inject(Fault::new(DiskOperation::Write, FaultKind::Io));
        let records = batch(&[Workload::new(seed).record(7_000)]);
        cluster
            .run(cluster.replica(0).append(records, AppendOptions::default()))
            .expect("two have it");
        cluster.run(cluster.sleep(Duration::from_secs(1)));
        cluster.kill(1);
        cluster.isolate(1, true);

        cluster.start(1);

        assert!(answer(&cluster).is_some(), "seed {seed}");
        let recovery = cluster.engine(1).report().partitions[0].recovery.clone();
        torn += recovery.expect("it was killed").torn_bytes;
        cluster.run(cluster.sleep(Duration::from_secs(1)));
        assert!(cluster.storage(1).files(Path::new("/data/journals")).is_empty());
    }
    assert!(torn > 0, "no write was torn");
}

/// The next term may only come when the owner has died, and will then need this replica's promise.
#[test]
fn replica_with_a_loss_of_unknown_size_is_trusted_again_in_the_same_term() {
    let cluster = Cluster::new(2, 3);
    last_record_on_two(&cluster);
    cluster.kill(1);
    damage_last(&cluster, |at| at);

    cluster.start(1);
    cluster.run(cluster.committed_on(&[1], 20));
    cluster.run(cluster.sleep(Duration::from_secs(1)));

    assert_eq!(answer(&cluster), Some(20));
    cluster.run(check_log(&cluster, 1, 0..20));
}

/// All three replicas must sync. One follower syncs, loses that write, and is unable to write again
/// when the other follower syncs.
#[test]
fn owner_forgets_the_reports_of_a_replica_that_lost_its_tail() {
    let cluster = Cluster::new(3, 3);
    let _waiting = cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 3)).await;
        append_all(&cluster.replica(0), 0..19).await;
        // Wait for the next segment's checkpoint, which would otherwise vouch for the last record.
        cluster.sleep(Duration::from_secs(1)).await;
        cluster.isolate(2, true);
        let waiting = append(&cluster.replica(0), 19, Durability::Committed);
        cluster.until(|| cluster.replica(1).watermarks().durable.0 == 20).await;
        Some(waiting)
    });
    cluster.kill(1);
    cluster.isolate(1, true);
    damage_last(&cluster, |at| at);
    cluster.start(1);
    assert_eq!(cluster.replica(1).watermarks().durable.0, 19);
    // Let it start its new segment first. It would promise nothing while that write hangs.
    cluster.run(cluster.sleep(Duration::from_secs(5)));
    let hung = Fault::new(DiskOperation::Write, FaultKind::Hang).with_extension("segment");
    cluster.storage(1).inject(hung.for_ever());

    for other in [1, 2] {
        cluster.isolate(other, false);
        cluster.run(cluster.sleep(Duration::from_secs(5)));
    }

    assert_eq!(cluster.replica(2).watermarks().durable.0, 20);
    assert_eq!(cluster.replica(0).watermarks().committed.0, 19);
}
