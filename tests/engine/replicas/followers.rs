//! Followers that were down, are slow, have lost data, or have a new disk.

use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::join;
use palisade_engine::cluster::GateEvent;
use palisade_engine::error::ReadError;
use palisade_engine::status::ReplicaFault;
use palisade_engine::{
    AppendOptions, Durability, Offset, PartitionSettings, Read, RetentionLimits,
};
use palisade_engine_format::rules::Rules;
use palisade_tests::cluster::PARTITION;
use palisade_tests::world::small_segments;
use palisade_tests::{Cluster, batch};

use crate::{append, append_all, check_log};

/// The records that a follower missed have left the tail cache. It gets them from the segments
/// while appends continue.
#[test]
fn follower_that_was_down_catches_up_from_the_segments() {
    let cluster = Cluster::new(11, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..20).await;
    });
    cluster.lose_power(2);
    cluster.run(append_all(&cluster.replica(0), 20..1_500));
    // After a restart, the tail cache is empty.
    cluster.kill(0);
    cluster.start(0);
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1], 2)).await;
        append_all(&cluster.replica(0), 1_500..1_510).await;
    });
    cluster.start(2);

    cluster.run(async {
        cluster.elect_and_wait(1, &set).await;
        append_all(&cluster.replica(1), 1_510..1_600).await;
        cluster.committed_on(&[0, 1, 2], 1_600).await;
        for node in 0..3 {
            check_log(&cluster, node, 0..1_600).await;
        }
    });
}

/// The catch-up rate limits how fast a replica gains on the log. Otherwise it could never catch up
/// with a stream that grows faster than that rate.
#[test]
fn follower_catches_up_with_a_stream_faster_than_the_catch_up_rate() {
    let cluster = Cluster::new(21, 3);
    cluster.kill(0);
    cluster.start_as(0, |config| {
        config.limits.catch_up_bytes_per_second = 512 << 10;
        config.limits.tail_bytes_max = 64 << 10;
    });
    cluster.run(cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)));
    // Appends at twice that rate, for `count` periods of 20 ms.
    let produce = async |count| {
        for _ in 0..count {
            let records = batch(&[Bytes::from(vec![7; 20 << 10])]);
            let appended = cluster.replica(0).append(records, AppendOptions::default());
            join(appended, cluster.sleep(Duration::from_millis(20))).await.0.expect("two are up");
        }
    };
    let durable = |node| cluster.replica(node).watermarks().durable.0;
    cluster.kill(2);
    cluster.run(produce(100));
    cluster.start(2);

    cluster.run(produce(50));
    let behind_at_first = durable(0) - durable(2);
    cluster.run(produce(450));

    assert!(behind_at_first > 25, "it caught up too fast: {behind_at_first}");
    assert!(durable(0) - durable(2) < 5, "{} of {}", durable(2), durable(0));
}

/// A node that dies while partitioned does not close its connections, so they still look healthy to
/// its peers.
#[test]
fn follower_that_died_while_partitioned_reconnects() {
    let cluster = Cluster::new(15, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        cluster.committed_on(&[0, 1, 2], 5).await;
    });

    cluster.isolate(2, true);
    cluster.kill(2);
    cluster.isolate(2, false);
    cluster.start(2);

    cluster.run(async {
        append_all(&cluster.replica(0), 5..10).await;
        cluster.committed_on(&[0, 1, 2], 10).await;
        check_log(&cluster, 2, 0..10).await;
    });
}

/// The records that a follower missed have been trimmed, so it is reset to the owner's log start.
#[test]
fn follower_below_the_log_start_is_reset() {
    let cluster = Cluster::new(12, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..20).await;
    });
    cluster.kill(2);
    cluster.run(async {
        append_all(&cluster.replica(0), 20..300).await;
        cluster.replica(0).trim(Offset(250)).await.expect("it is committed");
        append_all(&cluster.replica(0), 300..310).await;
    });
    cluster.kill(0);
    cluster.start(0);
    cluster.start(2);

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 310..320).await;
        cluster.committed_on(&[0, 1, 2], 320).await;
        cluster
            .until(|| (0..3).all(|node| cluster.replica(node).watermarks().log_start.0 == 250))
            .await;
    });
}

/// A follower whose disk was replaced has a new storage id, so it does not count towards the
/// quorum.
#[test]
fn replaced_disk_does_not_count() {
    let mut cluster = Cluster::new(13, 3);
    let set = cluster.set(&[0, 1, 2], 3);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
    });
    cluster.wipe(2);
    cluster.start(2);

    cluster.run(async {
        let local = append(&cluster.replica(0), 5, Durability::Local).await;
        assert_eq!(local.expect("its own disk is fine"), 5);
        cluster.sleep(Duration::from_secs(2)).await;
        assert_eq!(cluster.replica(0).watermarks().committed, Offset(5));
    });
}

/// The connection breaks repeatedly, so messages in flight arrive twice, late or never.
#[test]
fn broken_connections_lose_and_duplicate_nothing() {
    let cluster = Cluster::new(14, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 3);
        cluster.elect_and_wait(0, &set).await;
        for round in 0..20_u64 {
            let owner = cluster.replica(0);
            let appends: Vec<_> = (round * 10..round * 10 + 10)
                .map(|name| Box::pin(append(&owner, name, Durability::Committed)))
                .collect();
            let appends = futures_util::future::join_all(appends);
            let breaks = async {
                cluster.sleep(Duration::from_micros(round * 97)).await;
                cluster
                    .network()
                    .reset(cluster.host(0), cluster.host(if round % 2 == 0 { 1 } else { 2 }));
            };
            let (answers, ()) = futures_util::future::join(appends, breaks).await;
            for (name, answer) in (round * 10..).zip(answers) {
                assert_eq!(answer.expect("all replicas are up"), name);
            }
        }
        cluster.committed_on(&[0, 1, 2], 200).await;
        for node in 0..3 {
            check_log(&cluster, node, 0..200).await;
        }
    });
}

/// A learner catches up without counting towards the quorum. Once it follows, a set change makes it
/// a member.
#[test]
fn learner_catches_up_and_becomes_a_member() {
    let cluster = Cluster::new(15, 4);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        let epoch = cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..200).await;
        let learner = cluster.set(&[3], 1).members[0];
        let gate = cluster.engine(0).gate();
        let is_ready = async || {
            let replicas = gate.set_learners(PARTITION, epoch, vec![learner]).await;
            let replicas = replicas.expect("it is the owner");
            let replica = replicas
                .iter()
                .find(|replica| replica.member == learner)
                .expect("it was just added");
            assert!(!replica.is_voter);
            replica.is_following && replica.matched.end.0 == 200
        };
        while !is_ready().await {
            cluster.sleep(Duration::from_millis(1)).await;
        }

        cluster.elect_and_wait(3, &cluster.set(&[0, 1, 3], 2)).await;
        append_all(&cluster.replica(3), 200..210).await;

        cluster.committed_on(&[0, 1, 3], 210).await;
        check_log(&cluster, 3, 0..210).await;
    });
}

/// A restored directory can hold a promise above the owner's epoch, such as the ballot of a failed
/// self-election. Only a new term lets that learner catch up.
#[test]
fn owner_reports_a_learner_that_refuses_it() {
    let cluster = Cluster::new(29, 4);
    cluster.run(async {
        let epoch = cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        let alone = cluster.set(&[3], 1);
        let higher = cluster.ask(3, &alone).await.expect("the term is new").epoch;
        let gate = cluster.engine(0).gate();

        gate.set_learners(PARTITION, epoch, alone.members).await.expect("it is the owner");
        cluster.sleep(Duration::from_secs(1)).await;

        let event = gate.events().next().now_or_never().flatten();
        let is_reported =
            matches!(event, Some(GateEvent::Refused { promised, .. }) if promised == higher);
        assert!(is_reported, "{event:?}");
        append_all(&cluster.replica(0), 0..10).await;
    });
}

/// A member's disk was replaced. The old member no longer counts, and the node is a learner under
/// its new storage id.
#[test]
fn member_with_a_replaced_disk_catches_up_as_a_learner() {
    let mut cluster = Cluster::new(16, 3);
    let epoch = cluster.run(async {
        let epoch = cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 0..50).await;
        epoch
    });
    cluster.wipe(2);
    cluster.start(2);

    cluster.run(async {
        let learner = cluster.set(&[2], 1).members[0];
        let gate = cluster.engine(0).gate();
        loop {
            let replicas = gate.set_learners(PARTITION, epoch, vec![learner]).await;
            let replicas = replicas.expect("it is the owner");
            let replica = replicas
                .iter()
                .find(|replica| replica.member == learner)
                .expect("it was just added");
            if replica.is_following && replica.matched.end.0 == 50 {
                break;
            }
            cluster.sleep(Duration::from_millis(1)).await;
        }

        cluster.elect_and_wait(2, &cluster.set(&[0, 1, 2], 2)).await;
        check_log(&cluster, 2, 0..50).await;
    });
}

/// A batch may fit in the owner's arena but not in a follower's. That follower reports it without
/// blocking the others, and accepts the batch once it has more memory.
#[test]
fn batch_too_large_for_a_follower_is_accepted_once_it_has_more_memory() {
    const LITTLE: usize = 1 << 20;
    let cluster = Cluster::new(17, 3);
    cluster.kill(2);
    cluster.set_arena(2, LITTLE);
    cluster.start(2);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..5).await;
        cluster.committed_on(&[0, 1, 2], 5).await;
    });

    let refused = cluster.run(async {
        let long = batch(&[Bytes::from(vec![7; LITTLE])]);
        let appended = cluster.replica(0).append(long, AppendOptions::default()).await;
        assert_eq!(appended.expect("two have enough memory").base_offset, Offset(5));
        let events = cluster.engine(2).gate().events();
        loop {
            if let Some(GateEvent::TooLittleMemory { bytes, .. }) = events.next().await {
                return bytes;
            }
        }
    });
    assert!(refused > LITTLE, "{refused}");
    assert_eq!(cluster.engine(2).failed_copies(), [(PARTITION, ReplicaFault::TooLittleMemory)]);
    cluster.run(append_all(&cluster.replica(0), 6..10));
    assert_eq!(cluster.replica(2).watermarks().durable, Offset(5));

    cluster.kill(2);
    cluster.set_arena(2, 8 * LITTLE);
    cluster.start(2);

    cluster.run(cluster.committed_on(&[0, 1, 2], 10));
}

/// The follower has no segment yet, and cannot create one while free space is below the reserve.
/// The owner's messages must not make it retry in a tight loop.
#[test]
fn follower_without_space_to_start_retries_at_intervals() {
    let cluster = Cluster::new(49, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[0, 1, 2], 10).await;
    });
    cluster.kill(2);
    cluster.storage(2).set_capacity_bytes(64 << 10);
    cluster.start(2);
    cluster.run(append_all(&cluster.replica(0), 10..20));
    let before = cluster.storage(2).operations();

    cluster.run(cluster.sleep(Duration::from_secs(10)));

    let operations = cluster.storage(2).operations() - before;
    assert!(operations < 1_000, "{operations} operations in ten seconds");
    cluster.storage(2).set_capacity_bytes(1 << 30);
    cluster.run(cluster.committed_on(&[2], 20));
}

/// A close and the owner's trim may arrive together. A trim after the close would leave the log
/// unclean.
#[test]
fn follower_that_closes_while_its_owner_trims_closes_cleanly() {
    for seed in 50..80 {
        let cluster = Cluster::crowded(seed, 3, Rules::default());
        let set = cluster.set(&[0, 1, 2], 2);
        let closed = cluster.run(async {
            cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), 0..20).await;
            cluster.committed_on(&[0, 1, 2], 20).await;
            let engine = cluster.engine(2);
            cluster.pause(2, true);
            cluster.replica(0).trim(Offset(10)).await.expect("it owns the log");
            let resume = async {
                cluster.sleep(Duration::from_millis(50)).await;
                cluster.pause(2, false);
            };
            join(engine.close(), resume).await.0.expect("no fault occurs")
        });
        assert!(closed.unclean.is_empty(), "seed {seed}: {closed:?}");

        cluster.kill(2);
        cluster.start(2);

        for opened in &cluster.engine(2).report().partitions {
            assert_eq!(opened.recovery, None, "seed {seed}: {}", opened.name);
        }
    }
}

/// The owner no longer knows when an old marker was written, and sends it without a time.
#[test]
fn records_of_a_replica_that_caught_up_from_disk_expire_by_age() {
    let cluster = Cluster::new(51, 3);
    let age = Duration::from_secs(30);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(cluster.elect_and_wait(0, &set));
    cluster.kill(2);
    cluster.run(async {
        append_all(&cluster.replica(0), 0..5).await;
        cluster.elect_and_wait(0, &set).await;
        cluster.elect_and_wait(1, &set).await;
    });
    // After a restart, the tail cache is empty.
    cluster.kill(1);
    cluster.start(1);
    cluster.start(2);
    cluster.run(async {
        cluster.elect_and_wait(1, &set).await;
        cluster.committed_on(&[2], 5).await;
        cluster.elect_and_wait(2, &set).await;
        let replica = cluster.replica(2);
        replica.roll().await.expect("no fault occurs");
        let retention = RetentionLimits { age_max: Some(age), ..RetentionLimits::default() };
        replica
            .alter(PartitionSettings { retention, ..small_segments() })
            .await
            .expect("it succeeds");
        cluster.sleep(2 * age).await;

        assert_eq!(replica.apply_retention().await.expect("it succeeds"), Offset(5));
    });
}

/// The new owner has the records that the old one acknowledged, but only learns that they are
/// committed when its own marker commits.
#[test]
fn read_at_the_end_of_an_owner_that_is_not_ready_returns_busy() {
    let cluster = Cluster::new(52, 3);
    let set = cluster.set(&[0, 1, 2], 2);
    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.isolate(0, true);
        let end = cluster.replica(0).watermarks().committed;
        cluster.elect(1, &set, &[1, 2]).await.expect("the grant is the newest");
        cluster.isolate(1, true);
        let known = cluster.replica(1).watermarks();
        assert!(known.committed < end && end <= known.log_end, "{known:?}");

        let early = cluster.replica(1).try_read(Read::from(end)).await;

        assert!(matches!(early, Err(ReadError::Busy { .. })), "{early:?}");
    });
}
