//! Owners that die, are partitioned, or come back.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::cluster::GateEvent;
use palisade_engine::error::{AppendError, ChangeError, ReadError, UnknownReason};
use palisade_engine::{Durability, Offset, Read, Wait};
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use crate::{append, append_all, check_log};

#[test]
fn committed_records_are_the_same_on_every_replica() {
    let cluster = Cluster::new(1, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;

        append_all(&cluster.replica(0), 0..100).await;

        cluster.committed_on(&[0, 1, 2], 100).await;
        for node in 0..3 {
            check_log(&cluster, node, 0..100).await;
        }
    });
}

/// The owner is killed repeatedly. Each new owner has all acknowledged records, and the old one
/// follows it.
#[test]
fn killed_owners_lose_nothing_acknowledged() {
    let cluster = Cluster::new(2, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    for round in 0..6 {
        let owner = round % 3;
        let records = round as u64 * 20;
        cluster.run(async {
            cluster.elect_and_wait(owner, &set).await;
            append_all(&cluster.replica(owner), records..records + 20).await;
        });
        match round % 2 {
            0 => cluster.kill(owner),
            _ => cluster.lose_power(owner),
        }
        cluster.start(owner);
    }
    cluster.run(async {
        cluster.elect_and_wait(1, &set).await;
        cluster.committed_on(&[0, 1, 2], 120).await;
        for node in 0..3 {
            check_log(&cluster, node, 0..120).await;
        }
    });
}

/// A partitioned owner keeps appending, but none of those records commit. Another owner replaces
/// it, and it truncates them when it rejoins.
#[test]
fn uncommitted_records_of_a_partitioned_owner_are_truncated() {
    let cluster = Cluster::new(3, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[1, 2], 10).await;

        cluster.isolate(0, true);
        let late = cluster.replica(0);
        for name in 1_000..1_040 {
            append(&late, name, Durability::Local).await.expect("its own disk is fine");
        }
        let unanswered = append(&late, 1_040, Durability::Committed);
        let outcome = cluster.elect(1, &set, &[1, 2]).await.expect("the grant is the newest");
        cluster.ready(1, outcome.epoch).await;
        append_all(&cluster.replica(1), 10..30).await;
        cluster.isolate(0, false);

        let answer = unanswered.await;
        let is_ended = |reason: &UnknownReason| matches!(reason, UnknownReason::EpochEnded { .. });
        assert!(
            matches!(&answer, Err(AppendError::Unknown { reason, .. }) if is_ended(reason))
                || matches!(answer, Err(AppendError::Fenced { .. })),
            "{answer:?}"
        );
        cluster.committed_on(&[0, 1, 2], 30).await;
        for node in 0..3 {
            check_log(&cluster, node, 0..30).await;
        }
        // The deposed owner's other operations are refused too (M17).
        let deposed = cluster.replica(0);
        for refused in [deposed.trim(Offset(5)).await, deposed.apply_retention().await] {
            let is_over =
                matches!(refused, Err(ChangeError::Fenced { .. } | ChangeError::NotOwner));
            assert!(is_over, "{refused:?}");
        }
    });
}

/// An owner that reaches too few replicas reports that. It does not trim, because another owner may
/// have been named.
#[test]
fn owner_without_a_quorum_reports_it_and_trims_nothing() {
    let cluster = Cluster::new(6, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        let owned = cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[0, 1, 2], 10).await;
        let events = cluster.engine(0).gate().events();

        cluster.isolate(1, true);
        cluster.sleep(Duration::from_secs(10)).await;
        assert_eq!(cluster.replica(0).trim(Offset(3)).await.expect("two of three are up").0, 3);
        cluster.isolate(2, true);

        let event = events.next().await.expect("the engine is open");
        assert!(matches!(event, GateEvent::CutOff { epoch, .. } if epoch == owned), "{event:?}");
        let refused = cluster.replica(0).trim(Offset(5)).await;
        assert!(matches!(refused, Err(ChangeError::Busy { .. })), "{refused:?}");
        cluster.isolate(2, false);
        cluster.ready(0, owned).await;
        assert_eq!(cluster.replica(0).trim(Offset(5)).await.expect("two of three are up").0, 5);
    });
}

#[test]
fn owner_that_never_reached_a_quorum_shows_as_cut_off() {
    let cluster = Cluster::new(6, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 3);
        let is_cut_off = || cluster.engine(0).partitions()[0].is_cut_off;
        cluster.isolate(2, true);

        let owned = cluster.elect(0, &set, &[0, 1, 2]).await.expect("the grant is the newest");
        cluster.sleep(Duration::from_secs(10)).await;

        assert!(is_cut_off());
        cluster.isolate(2, false);
        cluster.ready(0, owned.epoch).await;
        assert!(!is_cut_off());
    });
}

/// The new owner's appends do not reach the old one. A reader waiting at the old owner gets an
/// error, whether the coordinator revokes the epoch or asks for a higher promise.
#[test]
fn reader_waiting_at_an_owner_gets_an_error_when_the_epoch_ends() {
    for asked in [&[1, 2][..], &[0, 1, 2][..]] {
        let cluster = Cluster::new(7, 3);
        cluster.run(async {
            let set = cluster.set(&[0, 1, 2], 2);
            let owned = cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), 0..10).await;
            cluster.committed_on(&[0, 1, 2], 10).await;
            cluster.isolate(0, true);
            let old = cluster.replica(0);
            let replaced = async {
                cluster.sleep(Duration::from_millis(1)).await;
                cluster.elect(1, &set, asked).await.expect("the grant is the newest");
                if !asked.contains(&0) {
                    let revoked = cluster.engine(0).gate().revoke(PARTITION, owned).await;
                    assert_eq!(revoked.expect("it owned that epoch"), Offset(10));
                }
            };

            let tail = Read { wait: Wait::Forever, ..Read::from(Offset(10)) };
            let (read, ()) = join(old.read(tail), replaced).await;

            assert!(matches!(read, Err(ReadError::NotOwner)), "{read:?}");
        });
    }
}

/// The named owner has a shorter log than another replica that promised, so it fetches the rest
/// first.
#[test]
fn owner_fetches_what_it_lacks_before_it_begins() {
    let cluster = Cluster::new(4, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.isolate(2, true);
        append_all(&cluster.replica(0), 10..400).await;
        cluster.isolate(2, false);
        cluster.network().reset(cluster.host(0), cluster.host(2));
    });
    cluster.kill(0);
    cluster.run(async {
        let set = cluster.set(&[1, 2], 2);
        let outcome = cluster.elect(2, &set, &[1, 2]).await.expect("the grant is the newest");
        let early = append(&cluster.replica(2), 0, Durability::Committed).await;
        assert!(outcome.ready || matches!(early, Err(AppendError::NotReady { .. })), "{early:?}");
        cluster.ready(2, outcome.epoch).await;

        append_all(&cluster.replica(2), 400..410).await;

        cluster.committed_on(&[1, 2], 410).await;
        check_log(&cluster, 1, 0..410).await;
        check_log(&cluster, 2, 0..410).await;
    });
}

/// With one of three replicas down and `w` 2, every append needs both others. A temporary partition
/// of one only delays appends.
#[test]
fn dead_follower_does_not_block_appends_while_a_quorum_answers() {
    let cluster = Cluster::new(5, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(cluster.elect_and_wait(0, &set));
    cluster.kill(2);

    cluster.run(async {
        append_all(&cluster.replica(0), 0..50).await;
        cluster.isolate(1, true);
        let waiting = append(&cluster.replica(0), 50, Durability::Committed);
        let local = append(&cluster.replica(0), 51, Durability::Local);
        assert_eq!(local.await.expect("its own disk is fine"), 51);
        cluster.sleep(Duration::from_secs(1)).await;
        assert_eq!(cluster.replica(0).watermarks().committed.0, 50);
        cluster.isolate(1, false);
        assert_eq!(waiting.await.expect("the other is back"), 50);
    });
}
