//! Deletion is final, and follows only current retention limits.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::cluster::{Lease, ReplicaSet, RetentionGate};
use palisade_engine::error::ChangeError;
use palisade_engine::{Offset, PartitionSettings, RetentionLimits};
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;
use palisade_tests::world::small_segments;

use crate::append_all;

const ONE_BYTE: RetentionLimits = RetentionLimits { bytes_max: Some(1), age_max: None };

fn start_of(cluster: &Cluster, node: usize) -> u64 {
    cluster.replica(node).watermarks().log_start.0
}

/// Node 0 owns 20 records, of which the first 10 have expired.
fn expired_log(cluster: &Cluster, set: &ReplicaSet) {
    cluster.run(async {
        cluster.elect_and_wait(0, set).await;
        let owner = cluster.replica(0);
        append_all(&owner, 0..10).await;
        owner.roll().await.expect("no fault occurs");
        append_all(&owner, 10..20).await;
        cluster.committed_on(&[0, 1, 2], 20).await;
        let settings = PartitionSettings { retention: ONE_BYTE, ..small_segments() };
        owner.alter(settings).await.expect("no fault occurs");
    });
}

/// The only follower that has trimmed loses power as soon as the owner shows the new start.
#[test]
fn owner_that_missed_a_deletion_adopts_it_before_it_serves() {
    for (by_retention, elects_itself) in
        [(false, false), (false, true), (true, false), (true, true)]
    {
        let cluster = Cluster::new(1, 3);
        let set = cluster.set(&[0, 1, 2], 2);
        expired_log(&cluster, &set);
        cluster.lose_power(2);
        if !by_retention {
            cluster.run(cluster.replica(0).trim(Offset(10))).expect("two of three are up");
        }
        cluster.run(cluster.until(|| start_of(&cluster, 0) == 10));
        cluster.lose_power(0);
        cluster.lose_power(1);
        cluster.start(1);
        cluster.start(2);

        cluster.run(async {
            let elected = if elects_itself {
                cluster.engine(2).gate().self_elect(PARTITION).await.expect("it seals")
            } else {
                cluster.elect(2, &set, &[1, 2]).await.expect("the grant is the newest")
            };
            cluster.ready(2, elected.epoch).await;
        });

        assert_eq!(start_of(&cluster, 2), 10, "{by_retention} {elects_itself}");
    }
}

#[test]
fn deletion_survives_although_no_member_of_the_new_quorum_had_it() {
    let changes: [(u8, &[usize], u8); 3] = [(1, &[0, 1, 2], 1), (2, &[2, 3], 2), (2, &[2], 1)];
    for (old_quorum, members, new_quorum) in changes {
        let cluster = Cluster::new(2, 4);
        expired_log(&cluster, &cluster.set(&[0, 1, 2], old_quorum));
        cluster.kill(2);
        cluster.run(cluster.replica(0).trim(Offset(15))).expect("an ack quorum is up");
        cluster.kill(0);
        cluster.start(0);
        cluster.start(2);

        cluster.run(cluster.elect_and_wait(2, &cluster.set(members, new_quorum)));

        assert_eq!(start_of(&cluster, 2), 15, "{members:?}");
        let trimmed = members.iter().filter(|node| start_of(&cluster, **node) == 15);
        assert!(trimmed.count() >= usize::from(new_quorum), "{members:?}");
    }
}

#[test]
fn owner_shows_no_trim_that_its_followers_lack() {
    let cluster = Cluster::new(3, 3);
    expired_log(&cluster, &cluster.set(&[0, 1, 2], 2));
    cluster.pause(1, true);
    cluster.pause(2, true);

    let trimmed = cluster.run(cluster.replica(0).trim(Offset(15)));

    assert!(matches!(trimmed, Err(ChangeError::Busy { .. })), "{trimmed:?}");
    assert_eq!(start_of(&cluster, 0), 0);
    cluster.pause(1, false);
    cluster.run(cluster.until(|| start_of(&cluster, 0) == 15));
}

#[test]
fn restarted_node_applies_overdue_retention_soon_after_its_grant() {
    let cluster = Cluster::new(5, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(cluster.elect_and_wait(0, &set));
    cluster.kill(0);
    cluster.start(0);
    cluster.run(cluster.sleep(Duration::from_millis(300)));

    expired_log(&cluster, &set);
    cluster.run(cluster.sleep(Duration::from_secs(3)));

    assert_eq!(start_of(&cluster, 0), 10);
}

#[test]
fn retention_waits_for_a_later_renewal_with_the_same_limits() {
    let cluster = Cluster::new(4, 3);
    let engine = cluster.engine(0);
    let gate = cluster.engine(0).gate();
    let retention = RetentionGate::enable(&gate);
    expired_log(&cluster, &cluster.set(&[0, 1, 2], 2));
    let renew = |index| {
        let sent = engine.clock().now();
        let duration = Duration::from_secs(4);
        gate.renew(Lease { sent, duration, lineage: 1, index });
    };
    // The pass begins under a valid lease and the limit, and `then` happens while it waits.
    let pass = |then: &dyn Fn()| {
        retention.set(PARTITION, ONE_BYTE);
        gate.applied(1, 1);
        renew(1);
        let later = async {
            cluster.sleep(Duration::from_millis(500)).await;
            then();
        };
        cluster.run(join(cluster.replica(0).apply_retention(), later)).0
    };

    let lifted = pass(&|| {
        retention.clear(PARTITION);
        renew(1);
    });
    let cut_off = pass(&|| {});
    let push_is_late = pass(&|| renew(2));

    assert!(matches!(lifted, Err(ChangeError::Busy { .. })), "{lifted:?}");
    assert!(matches!(cut_off, Err(ChangeError::LeaseExpired)), "{cut_off:?}");
    assert!(matches!(push_is_late, Err(ChangeError::LeaseExpired)), "{push_is_late:?}");
    assert_eq!(start_of(&cluster, 0), 0);
    assert_eq!(pass(&|| renew(1)).expect("the limit is confirmed"), Offset(10));
}
