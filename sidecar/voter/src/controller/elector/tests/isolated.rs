//! Tests of isolated owners, which reach too few of their replicas.

use super::*;

#[test]
fn isolated_owner_is_replaced_without_its_promise() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let old = cluster.owner(0).unwrap();
    let run = Run { node: NodeId::of(old), incarnation: 1 };
    let others: Vec<u32> = (1..=3).filter(|node| *node != old).collect();

    cluster.elector.tell(run, id, Epoch::named(1, NodeId::of(old)), EpochEvent::CutOff);
    assert_eq!(cluster.look(), Decisions::default(), "it may be about to reach them again");
    cluster.pass(501);
    assert_eq!(cluster.look().elect.len(), 1);
    // The old owner is not asked, because the others could not fetch records that only it has.
    let asked: Vec<_> = cluster.look().ask.into_keys().map(NodeId::get).collect();
    assert_eq!(asked, others);
    others.iter().for_each(|node| cluster.promise(*node, 0, (1, 3)));
    cluster.look();

    assert!(cluster.owner(0).is_some_and(|owner| owner != old));
}

#[test]
fn isolated_owner_stays_while_the_others_cannot_continue() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let old = cluster.owner(0).unwrap();
    let run = Run { node: NodeId::of(old), incarnation: 1 };
    let epoch = Epoch::named(1, NodeId::of(old));
    let gone = 1 + old % 3;
    cluster.elector.disconnect(Run { node: NodeId::of(gone), incarnation: 1 }, cluster.now);

    cluster.elector.tell(run, id, epoch, EpochEvent::CutOff);
    cluster.look();
    cluster.pass(501);
    assert_eq!(cluster.look(), Decisions::default());

    // The owner reconnects to its replicas before all of them are back.
    cluster.elector.tell(run, id, epoch, EpochEvent::Ready);
    cluster.register(gone, 2);
    cluster.look();
    cluster.pass(501);
    assert_eq!(cluster.look(), Decisions::default());
}

#[test]
fn isolated_owner_is_asked_once_the_others_cannot_promise() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let old = cluster.owner(0).unwrap();
    let run = |node| Run { node, incarnation: 1 };
    cluster.elector.tell(
        run(NodeId::of(old)),
        id,
        Epoch::named(1, NodeId::of(old)),
        EpochEvent::CutOff,
    );
    cluster.look();
    cluster.pass(501);
    cluster.look();
    cluster.look();

    cluster.elector.answer(run(NodeId::of(1 + old % 3)), id, 2, Promise::Unable, cluster.now);

    assert!(cluster.look().ask.contains_key(&NodeId::of(old)));
}

#[test]
fn where_no_node_reaches_another_every_owner_stays() {
    let mut cluster = Cluster::new(3, 3, 2, 3, Policy::ServeSettled);
    for index in 0..3 {
        let id = cluster.id(index);
        let owner = cluster.owner(index).unwrap();
        let run = Run { node: NodeId::of(owner), incarnation: 1 };
        cluster.elector.tell(run, id, Epoch::named(1, NodeId::of(owner)), EpochEvent::CutOff);
    }

    cluster.look();
    cluster.pass(501);

    assert_eq!(cluster.look(), Decisions::default());
}

#[test]
fn partition_does_not_return_at_once_to_an_owner_that_was_isolated() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let key = "owners.return".to_owned();
    let value = "60s".to_owned();
    cluster.apply(Command::SetConfig { key, value, expected_version: None });
    cluster.pass(60_001);
    let id = cluster.id(0);
    let old = cluster.owner(0).unwrap();
    let run = Run { node: NodeId::of(old), incarnation: 1 };
    cluster.elector.tell(run, id, Epoch::named(1, NodeId::of(old)), EpochEvent::CutOff);
    cluster.look();
    cluster.pass(501);
    cluster.look();
    cluster.look();
    (1..=3).filter(|node| *node != old).for_each(|node| cluster.promise(node, 0, (1, 3)));
    cluster.look();
    assert!(cluster.owner(0).is_some_and(|owner| owner != old));

    cluster.pass(59_000);
    assert!(cluster.look().elect.is_empty());
    cluster.pass(1_001);

    assert_eq!(cluster.look().elect.len(), 1);
}

/// The other owners need all replicas, and the only one that they cannot reach is the isolated
/// owner.
#[test]
fn node_that_misses_only_the_isolated_owner_can_replace_it() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let old = cluster.owner(0).unwrap();
    let created = cluster.apply(Command::CreateStream(CreateStream {
        name: "all".into(),
        kind: StreamKind::Log,
        partitions: 3,
        replicas: 3,
        ack_quorum: 3,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    }));
    let Done::StreamCreated { stream } = created else { panic!("{created:?}") };
    let first = std::mem::replace(&mut cluster.stream, stream);
    for (node, ids) in cluster.look().ask {
        ids.iter().for_each(|id| cluster.promise(node.get(), id.index, (0, 0)));
    }
    assert_eq!(cluster.look().record.len(), 3);
    let mut tell = |id, owner| {
        let run = Run { node: owner, incarnation: 1 };
        cluster.elector.tell(run, id, Epoch::named(1, owner), EpochEvent::CutOff);
    };
    tell(id, NodeId::of(old));
    for index in 0..3 {
        let all = PartitionId { stream, index };
        let owner = cluster.view.partition(all).unwrap().owner().unwrap();
        tell(all, owner);
    }
    cluster.stream = first;

    cluster.look();
    cluster.pass(501);

    let elected = cluster.look().elect;
    assert_eq!(elected.iter().map(|elect| elect.partition).collect::<Vec<_>>(), [id]);
}

/// A node keeps only its newest event for a partition, so the leader may never receive `Ready`.
#[test]
fn a_successor_that_a_member_refuses_before_it_is_recorded_gets_a_new_term() {
    for told in [&[EpochEvent::Ready, EpochEvent::Fenced][..], &[EpochEvent::Fenced]] {
        let mut cluster = Cluster::new(3, 3, 2, 1, Policy::SelfElect);
        let id = cluster.id(0);
        let node = 1 + cluster.owner(0).unwrap() % 3;
        let epoch = Epoch::from_packed(Epoch::named(1, NodeId::of(node)).packed() | 1 << 24);

        for event in told {
            cluster.elector.tell(Run { node: NodeId::of(node), incarnation: 1 }, id, epoch, *event);
        }
        cluster.look();
        cluster.look();

        assert_eq!(cluster.partition(0).descriptor.term, 2, "{told:?}");
    }
}
