//! Replicas that lost records that they had reported, and unclean elections.

use std::path::Path;

use palisade_engine::Durability;
use palisade_engine::cluster::{GateEvent, PromiseError, UnknownLog};
use palisade_engine::status::ReplicaFault;
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use crate::journals::stored_checkpoint;
use crate::{append, append_all, check_log};

/// Truncates the last groups off the active segment of a closed log.
fn truncate_last_groups(cluster: &Cluster, node: usize) {
    let storage = cluster.storage(node);
    let files = storage.files(Path::new("/data/streams"));
    let active = stored_checkpoint(cluster, node).active.expect("it was not full");
    let name = active.segment.to_string();
    let is_active = |path: &&std::path::PathBuf| path.to_string_lossy().contains(&name);
    let segment = files.iter().find(is_active).expect("the checkpoint references it");
    storage.cut(segment, active.durable.position.0 - 3 * 4096).expect("it is longer");
}

fn is_unknown<T>(answer: &Result<T, PromiseError>, expected: UnknownLog) -> bool {
    matches!(answer, Err(PromiseError::Unknown { reason }) if *reason == expected)
}

/// The second start finds an intact log, and must still remember the loss that the first one found.
#[test]
fn replica_that_lost_its_tail_counts_only_after_it_has_caught_up() {
    let cluster = Cluster::new(51, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.isolate(2, true);
        append_all(&cluster.replica(0), 10..60).await;
        cluster.committed_on(&[0, 1], 60).await;
        cluster.engine(1).close().await.expect("it closes");
    });
    cluster.kill(1);
    truncate_last_groups(&cluster, 1);

    for _ in 0..2 {
        cluster.start(1);
        let answer = cluster.run(cluster.ask(1, &set));
        assert!(is_unknown(&answer, UnknownLog::EndLost), "{answer:?}");
        cluster.kill(1);
    }
    cluster.start(1);

    cluster.run(async {
        cluster.isolate(2, false);
        cluster.elect_and_wait(0, &set).await;
        cluster.committed_on(&[0, 1, 2], 60).await;
        while let Err(error) = cluster.ask(1, &set).await {
            assert!(is_unknown(&Err::<(), _>(error), UnknownLog::EndLost));
            cluster.elect_and_wait(0, &set).await;
        }
        check_log(&cluster, 1, 0..60).await;
    });
}

/// A faulty coordinator ignores records that two of three replicas had committed. Those replicas
/// halt, even across a restart, until an operator accepts the loss.
#[test]
fn replicas_asked_to_truncate_committed_records_halt_until_an_unclean_election() {
    let cluster = Cluster::new(52, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[2], 10).await;
        cluster.isolate(2, true);
        append_all(&cluster.replica(0), 10..20).await;
        cluster.committed_on(&[0, 1], 20).await;

        cluster.start_from(2, false);
        cluster.elect(2, &set, &[0, 1, 2]).await.expect("the grant is the newest");
        cluster.isolate(2, false);
        for node in [0, 1] {
            let events = cluster.engine(node).gate().events();
            while !matches!(events.next().await, Some(GateEvent::Halted { .. })) {}
        }
        // The event is raised immediately, and the halt is persisted soon after.
        cluster.sleep(std::time::Duration::from_secs(1)).await;
    });
    assert_eq!(cluster.engine(1).failed_copies(), [(PARTITION, ReplicaFault::Halted)]);
    assert_eq!(cluster.engine(2).failed_copies(), []);
    cluster.kill(0);
    cluster.start(0);
    assert_eq!(cluster.engine(0).failed_copies(), [(PARTITION, ReplicaFault::Halted)]);
    let halted = cluster.run(cluster.ask(0, &set));
    assert!(is_unknown(&halted, UnknownLog::Halted), "{halted:?}");

    cluster.start_from(2, true);
    cluster.run(async {
        cluster.elect_and_wait(2, &set).await;
        for name in 1_010..1_030 {
            let appended = append(&cluster.replica(2), name, Durability::Committed).await;
            appended.expect("all replicas are up");
        }
        cluster.committed_on(&[0, 1, 2], 30).await;
        for node in 0..3 {
            check_log(&cluster, node, (0..10).chain(1_010..1_030)).await;
            assert_eq!(cluster.engine(node).failed_copies(), []);
        }
    });
}

/// Two of three replicas seem lost with their committed records, and the third is elected
/// uncleanly. The two then return with longer logs, and may have trimmed the entries needed for log
/// matching.
#[test]
fn replicas_that_return_after_an_unclean_election_adopt_the_new_log() {
    for trimmed in [0, 95] {
        let cluster = Cluster::new(53 + trimmed, 3);
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.run(async {
            cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), 0..80).await;
            cluster.committed_on(&[2], 80).await;
            cluster.isolate(2, true);
            append_all(&cluster.replica(0), 80..100).await;
            cluster.replica(0).trim(palisade_engine::Offset(trimmed)).await.expect("committed");
            cluster.committed_on(&[0, 1], 100).await;
            cluster.until(|| cluster.replica(1).watermarks().log_start.0 == trimmed).await;
        });
        cluster.lose_power(0);
        cluster.lose_power(1);
        let append_some = async |names: std::ops::Range<u64>| {
            for name in names {
                let appended = append(&cluster.replica(2), name, Durability::Committed).await;
                assert_eq!(appended.expect("an ack quorum is up"), name - 1_000);
            }
        };
        cluster.run(async {
            cluster.isolate(2, false);
            cluster.start_from(2, true);
            cluster.elect_and_wait(2, &cluster.set(&[2], 1)).await;
            append_some(1_080..1_110).await;
        });
        cluster.start(0);
        cluster.start(1);

        cluster.run(async {
            cluster.elect_and_wait(2, &set).await;
            append_some(1_110..1_120).await;
            cluster.committed_on(&[0, 1, 2], 120).await;
            // One of them may own the partition, too.
            cluster.elect_and_wait(0, &set).await;
            for node in 0..3 {
                check_log(&cluster, node, (0..80).chain(1_080..1_120)).await;
            }
        });
    }
}
