//! Without a coordinator, a successor elects itself, and linearizable reads ask the replicas.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::cluster::{GateEvent, GrantOutcome, SelfElectError};
use palisade_engine::error::{AppendError, ReadError};
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{Durability, Freshness, Offset, Read};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use crate::{append, append_all, check_log};

async fn self_elect(cluster: &Cluster, node: usize) -> Result<GrantOutcome, SelfElectError> {
    cluster.engine(node).gate().self_elect(PARTITION).await
}

#[test]
fn successor_takes_over_and_the_old_owner_follows_it() {
    let cluster = Cluster::new(21, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..40).await;
    });
    cluster.kill(0);

    cluster.run(async {
        let outcome = self_elect(&cluster, 1).await.expect("two of three are up");
        assert_eq!((outcome.epoch.term(), outcome.epoch.ballot()), (1, 1));
        cluster.ready(1, outcome.epoch).await;
        append_all(&cluster.replica(1), 40..60).await;
    });
    cluster.start(0);

    cluster.run(async {
        append_all(&cluster.replica(1), 60..70).await;
        cluster.committed_on(&[0, 1, 2], 70).await;
        for node in 0..3 {
            check_log(&cluster, node, 0..70).await;
        }
    });
}

#[test]
fn handle_of_an_epoch_is_fenced_after_the_partition_has_come_back() {
    let cluster = Cluster::new(23, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        let first = cluster.replica(0).serving_epoch().unwrap();
        let log = cluster.replica(0).in_epoch(first);
        append_all(&log, 0..5).await;
        cluster.elect_and_wait(1, &set).await;
        cluster.elect_and_wait(0, &set).await;

        let error = append(&log, 99, Durability::Committed).await.unwrap_err();

        assert!(matches!(error, AppendError::Fenced { .. }) && !error.may_be_in_log(), "{error}");
        append_all(&cluster.replica(0), 5..6).await;
        check_log(&cluster, 0, 0..6).await;
    });
}

#[test]
fn owner_that_is_cut_off_refuses_a_confirmed_read_and_cannot_tell_the_outcome_of_an_append() {
    let cluster = Cluster::new(24, 3);
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        let (old, from) = (cluster.replica(0), Read::from(Offset(0)));
        let epoch = old.serving_epoch().unwrap();
        append_all(&old, 0..5).await;
        assert_eq!(old.read_confirmed(epoch, from).await.unwrap().next_offset, Offset(5));
        cluster.isolate(0, true);
        let waiting = append(&old, 99, Durability::Committed);
        cluster.ready(1, self_elect(&cluster, 1).await.unwrap().epoch).await;
        append_all(&cluster.replica(1), 5..10).await;

        assert_eq!(old.read(from).await.unwrap().next_offset, Offset(5));
        let confirmed = old.read_confirmed(epoch, from).await;
        assert!(matches!(confirmed, Err(ReadError::NotConfirmed { .. })), "{confirmed:?}");
        cluster.isolate(0, false);
        assert!(waiting.await.unwrap_err().may_be_in_log());
    });
}

/// An isolated replica cannot seal. Two concurrent candidates never win the same epoch.
#[test]
fn successors_need_a_seal_and_do_not_share_an_epoch() {
    let cluster = Cluster::new(22, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.isolate(2, true);
        let alone = self_elect(&cluster, 2).await;
        assert!(matches!(alone, Err(SelfElectError::NotSealed { answers: 1 })), "{alone:?}");
        cluster.isolate(2, false);
    });
    cluster.kill(0);

    cluster.run(async {
        let mut owner = None;
        while owner.is_none() {
            let (one, other) = join(self_elect(&cluster, 1), self_elect(&cluster, 2)).await;
            owner = match (&one, &other) {
                (_, Ok(outcome)) if one.is_err() => Some((2, outcome.epoch)),
                (Ok(outcome), Err(_)) => Some((1, outcome.epoch)),
                (Ok(lower), Ok(higher)) => {
                    assert_ne!(lower.epoch, higher.epoch);
                    let is_second = higher.epoch > lower.epoch;
                    Some(if is_second { (2, higher.epoch) } else { (1, lower.epoch) })
                }
                _ => None,
            };
        }
        let (owner, epoch) = owner.expect("the loop found an owner");
        cluster.ready(owner, epoch).await;
        append_all(&cluster.replica(owner), 10..20).await;
        cluster.committed_on(&[1, 2], 20).await;
        check_log(&cluster, 1, 0..20).await;
        check_log(&cluster, 2, 0..20).await;
    });
}

/// After a failed self-election, a successor refuses its owner. The owner continues with the other
/// follower and reports the refusal. Only a new term brings the third replica back.
#[test]
fn owner_reports_a_member_that_refuses_it() {
    let cluster = Cluster::new(24, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        let epoch = cluster.elect_and_wait(0, &set).await;
        cluster.isolate(2, true);
        let alone = self_elect(&cluster, 2).await;
        assert!(matches!(alone, Err(SelfElectError::NotSealed { .. })), "{alone:?}");
        cluster.isolate(2, false);

        let events = cluster.engine(0).gate().events();
        let refused = loop {
            match events.next().await.expect("the engine is open") {
                GateEvent::Refused { epoch, promised, .. } => break (epoch, promised.ballot()),
                GateEvent::Fenced { .. } => panic!("two of three are enough"),
                _ => {}
            }
        };
        assert_eq!(refused, (epoch, 1));
        append_all(&cluster.replica(0), 0..10).await;
        assert_eq!(cluster.replica(2).watermarks().log_end, Offset(0));

        cluster.elect_and_wait(0, &set).await;
        cluster.committed_on(&[0, 1, 2], 10).await;
    });
}

/// Only the newest event of an epoch is kept, and the listener may not poll for a long time.
#[test]
fn refusal_before_the_owner_was_ready_is_still_reported() {
    let cluster = Cluster::new(28, 3);
    cluster.run(async {
        (1..3).for_each(|node| cluster.isolate(node, true));
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect(0, &set, &[0, 1, 2]).await.expect("the grant is the newest");
        assert!(self_elect(&cluster, 2).await.is_err());

        for node in [2, 1] {
            cluster.isolate(node, false);
            cluster.sleep(Duration::from_secs(5)).await;
        }

        append_all(&cluster.replica(0), 0..10).await;
        let event = cluster.engine(0).gate().events().next().await;
        assert!(matches!(event, Some(GateEvent::Refused { .. })), "{event:?}");
    });
}

/// An owner that does not know that it was deposed still serves committed reads, but not
/// linearizable ones.
#[test]
fn deposed_owner_refuses_linearizable_reads() {
    let cluster = Cluster::new(23, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        let latest = Read { freshness: Freshness::Latest, ..Read::from(Offset(0)) };
        let answer = cluster.replica(0).read(latest).await.expect("it is the owner");
        assert_eq!(answer.next_offset, Offset(5));
        let follower = cluster.replica(1).read(latest).await;
        assert!(matches!(follower, Err(ReadError::NotOwner)), "{follower:?}");

        cluster.isolate(0, true);
        let outcome = cluster.elect(1, &set, &[1, 2]).await.expect("the grant is the newest");
        cluster.ready(1, outcome.epoch).await;
        append(&cluster.replica(1), 5, Durability::Committed).await.expect("two of three are up");

        let stale = cluster.replica(0).read(latest).await;
        assert!(matches!(stale, Err(ReadError::NotConfirmed { .. })), "{stale:?}");
        let known =
            cluster.replica(0).read(Read::from(Offset(0))).await.expect("committed data is served");
        assert_eq!(known.next_offset, Offset(5));
        let fresh = cluster.replica(1).read(latest).await.expect("it is the owner");
        assert_eq!(fresh.next_offset, Offset(6));
    });
}

/// After a device failure, an owner gives no more promises, so it never learns of its successor. It
/// must stop presenting itself as the owner, both to readers and to successors.
#[test]
fn owner_stopped_by_a_device_error_owns_nothing() {
    let cluster = Cluster::new(25, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        let broken = Fault::new(DiskOperation::Write, FaultKind::Io).with_extension("segment");
        cluster.storage(0).inject(broken);
        let unknown = append(&cluster.replica(0), 5, Durability::Committed).await;
        assert!(unknown.is_err(), "{unknown:?}");

        let outcome = cluster.elect(1, &set, &[1, 2]).await.expect("the grant is the newest");
        cluster.ready(1, outcome.epoch).await;
        append(&cluster.replica(1), 6, Durability::Committed).await.expect("two of three are up");

        assert_eq!(cluster.engine(0).partitions()[0].owned, None);
        let latest = Read { freshness: Freshness::Latest, ..Read::from(Offset(0)) };
        let stale = cluster.replica(0).read(latest).await;
        assert!(matches!(stale, Err(ReadError::NotOwner)), "{stale:?}");
    });
}

/// Without a majority, no coordinator revokes its epoch, and the other successors ask it whether it
/// still serves.
#[test]
fn owner_that_follows_a_successor_owns_nothing() {
    let cluster = Cluster::new(26, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        cluster.isolate(0, true);
        let outcome = self_elect(&cluster, 1).await.expect("two of three are up");
        cluster.ready(1, outcome.epoch).await;
        cluster.isolate(0, false);

        append_all(&cluster.replica(1), 5..10).await;
        cluster.committed_on(&[0, 1, 2], 10).await;

        assert_eq!(cluster.engine(0).partitions()[0].owned, None);
    });
}

/// A partition with a hung disk must not keep the node from releasing a revoked epoch.
#[test]
fn epoch_is_released_although_the_disk_hangs() {
    let cluster = Cluster::new(27, 1);
    cluster.run(async {
        let epoch = cluster.elect_and_wait(0, &cluster.set(&[0], 1)).await;
        append_all(&cluster.replica(0), 0..5).await;
        let hangs = FaultKind::Delay(Duration::from_secs(60));
        let hangs = Fault::new(DiskOperation::Write, hangs).with_extension("segment");
        cluster.storage(0).inject(hangs);
        let began = cluster.now();
        let engine = cluster.engine(0);
        let released = async {
            cluster.sleep(Duration::from_millis(1)).await;
            engine.gate().revoke(PARTITION, epoch).await.expect("it owns the epoch");
            cluster.now() - began
        };

        let replica = cluster.replica(0);
        let (appended, took) = join(append(&replica, 5, Durability::Committed), released).await;

        assert!(took < Duration::from_secs(5), "{took:?}");
        assert!(appended.is_err(), "a released epoch must not acknowledge: {appended:?}");
    });
}
