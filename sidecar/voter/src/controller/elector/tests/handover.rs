//! Tests of graceful handovers from nodes that stop or are drained.

use super::*;

#[test]
fn gracefully_stopping_owner_is_replaced_at_once_and_not_reelected() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::FailClosed);
    let old = cluster.owner(0).unwrap();
    let epoch = cluster.partition(0).epoch;

    // The node's connection is still open.
    let run = Run { node: NodeId::of(old), incarnation: 1 };
    cluster.elector.tell(run, cluster.id(0), epoch, EpochEvent::Released);
    let elect = cluster.look().elect;
    assert_eq!((elect.len(), &elect[0].reason), (1, &Reason::OwnerGone));
    assert_eq!(cluster.look().ask.len(), 3);
    for node in 1..=3 {
        cluster.promise(node, 0, (1, 9));
    }
    cluster.look();

    let new = cluster.owner(0);
    assert!(new.is_some_and(|new| new != old), "no lease is waited for: {new:?} after {old}");
    assert!(cluster.look().elect.is_empty(), "the released epoch has ended");
}

#[test]
fn a_drained_node_hands_over_once_it_has_released() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();
    let duty = Duty::Drained;
    cluster.apply(Command::SetDuty { node: NodeId::of(old), duty, expected_version: None });

    assert_eq!(cluster.look().elect.len(), 1);
    assert!(cluster.look().ask.is_empty(), "a promise would abort the appends in flight");
    let run = Run { node: NodeId::of(old), incarnation: 1 };
    cluster.elector.tell(
        run,
        cluster.id(0),
        Epoch::named(1, NodeId::of(old)),
        EpochEvent::Released,
    );
    assert_eq!(cluster.look().ask.len(), 3);
    (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
    cluster.look();

    assert!(cluster.owner(0).is_some_and(|owner| owner != old));
    cluster.pass(60_000);
    assert_eq!(cluster.look(), Decisions::default(), "the new owner stays");
}

#[test]
fn drained_node_keeps_a_partition_without_a_better_candidate() {
    let drain = |cluster: &mut Cluster, node| {
        let duty = Duty::Drained;
        cluster.apply(Command::SetDuty { node: NodeId::of(node), duty, expected_version: None });
    };
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    (1..=3).for_each(|node| drain(&mut cluster, node));
    assert_eq!(cluster.look(), Decisions::default(), "all are drained");

    // One other replica is offline, and the other has failed in its node's current incarnation.
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let epoch = cluster.partition(0).epoch;
    let old = cluster.owner(0).unwrap();
    let away = 1 + old % 3;
    let failed = 1 + (old + 1) % 3;
    cluster.lose(away);
    let run = Run { node: NodeId::of(failed), incarnation: 1 };
    cluster.elector.tell(run, id, epoch, EpochEvent::Failed);
    drain(&mut cluster, old);
    assert_eq!(cluster.look(), Decisions::default());

    cluster.register(away, 2);
    assert_eq!(cluster.look().elect.len(), 1, "another replica is eligible now");
}

#[test]
fn replica_that_cannot_promise_causes_no_election_loop_in_a_drain() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();
    let drained = 1 + old % 3;
    let unable = 1 + (old + 1) % 3;
    for node in [old, drained] {
        let duty = Duty::Drained;
        cluster.apply(Command::SetDuty { node: NodeId::of(node), duty, expected_version: None });
    }
    assert_eq!(cluster.look().elect.len(), 1, "the third one serves");
    cluster.look();
    cluster.pass(1001);
    cluster.look();
    let id = cluster.id(0);
    let run = Run { node: NodeId::of(unable), incarnation: 1 };
    let now = cluster.now;
    cluster.elector.answer(run, id, 2, Promise::Unable, now);
    [old, drained].iter().for_each(|node| cluster.promise(*node, 0, (1, 3)));

    assert_eq!(cluster.look().record.len(), 1);
    cluster.pass(501);
    assert_eq!(cluster.look(), Decisions::default());
}

/// The node may have been busy creating thousands of partitions, for example.
#[test]
fn slow_replica_gets_one_more_try_when_the_others_are_drained() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let elect = |cluster: &mut Cluster, owners_begin| {
        cluster.owners_begin = owners_begin;
        assert_eq!(cluster.look().elect.len(), 1);
        cluster.look();
        cluster.pass(1001);
        cluster.look();
        (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
        cluster.look();
        cluster.pass(60_000);
        cluster.owner(0).unwrap()
    };
    let run = Run { node: NodeId::of(cluster.owner(0).unwrap()), incarnation: 1 };
    cluster.elector.tell(run, cluster.id(0), cluster.partition(0).epoch, EpochEvent::Fenced);
    let late = elect(&mut cluster, false);
    assert_ne!(elect(&mut cluster, true), late);

    for node in (1..=3).filter(|node| *node != late).map(NodeId::of) {
        cluster.apply(Command::SetDuty { node, duty: Duty::Drained, expected_version: None });
    }

    assert_eq!(elect(&mut cluster, false), late);
    assert_ne!(elect(&mut cluster, true), late, "it was late again");
    assert_eq!(cluster.look(), Decisions::default());
}
