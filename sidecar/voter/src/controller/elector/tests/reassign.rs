//! Tests of reassignment and preferred-owner elections: new members, nodes that are emptied, and
//! preferred owners that come back.

use super::*;

#[test]
fn learners_become_members_only_once_all_follow_the_owner() {
    let mut cluster = Cluster::new(4, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let epoch = cluster.partition(0).epoch;
    let old: Vec<NodeId> =
        cluster.partition(0).descriptor.replica_set.iter().map(|(node, _)| *node).collect();
    let new_node = (1..=4).map(NodeId::of).find(|node| !old.contains(node)).unwrap();
    let replicas = vec![old[0], old[1], new_node];
    cluster.apply(Command::ChangeReplicas { partition: id, expected_epoch: None, replicas });
    let follow = |cluster: &mut Cluster, epoch, nodes: &[NodeId]| {
        cluster.elector.follow(id, epoch, nodes.iter().copied().collect());
        cluster.look().join
    };

    assert!(follow(&mut cluster, epoch, &old).is_empty());
    assert!(follow(&mut cluster, Epoch::NONE, &[old[1], new_node]).is_empty(), "an older epoch");
    assert_eq!(follow(&mut cluster, epoch, &[old[1], new_node]), [(id, epoch)]);

    assert!(cluster.partition(0).has_replica(new_node) && cluster.owner(0).is_none());
}

// The offline member may be the very reason why a replica is added.
#[test]
fn offline_old_member_does_not_block_a_learner() {
    let mut cluster = Cluster::new(4, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let epoch = cluster.partition(0).epoch;
    let old: Vec<NodeId> =
        cluster.partition(0).descriptor.replica_set.iter().map(|(node, _)| *node).collect();
    let new_node = (1..=4).map(NodeId::of).find(|node| !old.contains(node)).unwrap();
    let owner = cluster.partition(0).owner().unwrap();
    let others: Vec<NodeId> = old.iter().copied().filter(|node| *node != owner).collect();
    let replicas = vec![owner, others[0], new_node];
    cluster.apply(Command::ChangeReplicas { partition: id, expected_epoch: None, replicas });

    cluster.elector.follow(id, epoch, BTreeSet::from([others[0]]));
    assert!(cluster.look().join.is_empty(), "the new one is not there");
    cluster.elector.follow(id, epoch, BTreeSet::from([new_node]));

    assert_eq!(cluster.look().join, [(id, epoch)]);
}

#[test]
fn node_is_emptied_a_few_replicas_at_a_time() {
    let mut cluster = Cluster::new(4, 3, 2, 80, Policy::ServeSettled);
    let duty = Duty::Emptying;
    cluster.apply(Command::SetDuty { node: NodeId::of(1), duty, expected_version: None });

    let mut rounds = 0;
    while cluster.view.replica_count(NodeId::of(1)) > 0 {
        cluster.pass(1001);
        let decisions = cluster.look();
        assert!(decisions.moved.len() <= 24, "eight for each of three");
        for (node, ids) in decisions.ask {
            ids.iter().for_each(|id| cluster.promise(node.get(), id.index, (1, 3)));
        }
        let joining: Vec<_> = cluster
            .view
            .partitions()
            .filter_map(|(id, _, found)| Some((id, found.epoch, found.joining.clone()?.0)))
            .collect();
        for (id, epoch, members) in joining {
            let members = members.iter().map(|(node, _)| *node).collect();
            cluster.elector.follow(id, epoch, members);
        }
        rounds += 1;
        assert!(rounds < 200, "{} are left", cluster.view.replica_count(NodeId::of(1)));
    }

    assert!(cluster.view.partitions().all(|(_, _, found)| found.descriptor.replica_set.len() == 3));
    let duty = Duty::Retired;
    cluster.apply(Command::SetDuty { node: NodeId::of(1), duty, expected_version: None });
}

#[test]
fn moves_to_a_gone_node_are_redirected() {
    let mut cluster = Cluster::new(5, 3, 2, 20, Policy::ServeSettled);
    let duty = Duty::Emptying;
    cluster.apply(Command::SetDuty { node: NodeId::of(1), duty, expected_version: None });
    cluster.pass(501);
    let lost = cluster.look().moved[0].to;
    let bound_for_lost = |cluster: &Cluster| {
        let joins = |partition: &Partition| {
            let joining = partition.joining.iter().flat_map(|(set, _)| set);
            joining.into_iter().any(|(node, _)| *node == lost) && !partition.has_replica(lost)
        };
        cluster.view.partitions().filter(|(_, _, partition)| joins(partition)).count()
    };
    assert!(bound_for_lost(&cluster) > 0);

    cluster.apply(Command::NodeGone { node: lost, incarnation: 1 });
    for _ in 0..3 {
        cluster.pass(501);
        cluster.look();
    }

    assert_eq!(bound_for_lost(&cluster), 0);
    assert!(cluster.view.partitions().any(|(_, _, partition)| partition.joining.is_some()));
}

#[test]
fn emptying_a_gone_node_cancels_its_learner() {
    let mut cluster = Cluster::new(3, 2, 2, 1, Policy::ServeSettled);
    let replicas: Vec<_> = (1..=3).map(NodeId::of).collect();
    let node = *replicas.iter().find(|node| !cluster.partition(0).has_replica(**node)).unwrap();
    let partition = cluster.id(0);
    cluster.apply(Command::ChangeReplicas { partition, expected_epoch: None, replicas });
    cluster.apply(Command::NodeGone { node, incarnation: 1 });
    cluster.pass(501);
    assert!(cluster.look().moved.is_empty(), "it may come back");

    cluster.apply(Command::SetDuty { node, duty: Duty::Emptying, expected_version: None });
    cluster.pass(501);
    cluster.look();

    assert_eq!(cluster.partition(0).joining, None);
    assert_eq!(cluster.view.replica_count(node), 0);
}

#[test]
fn partitions_return_to_their_preferred_owners_sixteen_at_a_time() {
    let mut cluster = Cluster::new(3, 3, 2, 60, Policy::ServeSettled);
    let set = |cluster: &mut Cluster, value: &str| {
        let key = "owners.return".to_owned();
        let value = value.to_owned();
        cluster.apply(Command::SetConfig { key, value, expected_version: None });
    };
    let hold = |cluster: &mut Cluster| {
        let taken = cluster.look().elect;
        // From here the old owner has one second to complete the appends that it has admitted.
        cluster.look();
        cluster.pass(1001);
        for (node, ids) in cluster.look().ask {
            ids.iter().for_each(|id| cluster.promise(node.get(), id.index, (1, 3)));
        }
        cluster.look();
        taken
    };
    cluster.lose(1);
    let lost = hold(&mut cluster).len();
    assert!(lost > 16 && cluster.view.away().count() == lost);
    cluster.register(1, 2);
    assert!(cluster.look().elect.is_empty(), "it is told about its replicas first");
    cluster.pass(30_001);
    assert_eq!(cluster.look(), Decisions::default(), "never");

    set(&mut cluster, "60s");
    assert!(cluster.look().elect.is_empty(), "it has not been back for long enough");
    cluster.pass(30_000);
    let first = hold(&mut cluster);

    assert_eq!(first.len(), 16);
    assert!(first.iter().all(|elect| cluster.owner(elect.partition.index) == Some(1)));
    let moved = first[0].partition;
    cluster.apply(Command::HandOver { partition: moved, expected_epoch: None, to: NodeId::of(2) });
    (0..4).for_each(|_| drop(hold(&mut cluster)));
    assert_eq!(cluster.view.electing().count() + cluster.view.away().count(), 0);
    assert_eq!(cluster.owner(moved.index), Some(2), "the operator's choice stays");
}

/// Builds two nodes and one partition with a single replica. Returns the cluster, the owner and the
/// other node.
fn with_a_sole_replica() -> (Cluster, u32, u32) {
    let mut cluster = Cluster::new(2, 2, 1, 1, Policy::ServeSettled);
    cluster.apply(Command::DeleteStream { stream: cluster.stream, expected_version: None });
    let created = cluster.apply(Command::CreateStream(CreateStream {
        name: "alone".into(),
        kind: StreamKind::Log,
        partitions: 1,
        replicas: 1,
        ack_quorum: 1,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    }));
    let Done::StreamCreated { stream } = created else { panic!("{created:?}") };
    cluster.stream = stream;
    let owner = cluster.owner(0).unwrap();
    (cluster, owner, 3 - owner)
}

/// Completes an election. `ends` gives each node and the end offset of its log.
fn decide(cluster: &mut Cluster, ends: [(u32, u64); 2]) {
    cluster.look();
    cluster.look();
    // Give the old owner time to complete the appends that it has admitted.
    cluster.pass(1001);
    cluster.look();
    ends.iter().for_each(|(node, end)| cluster.promise(*node, 0, (u32::from(*end > 0), *end)));
    // The new owner is recorded and serves, and its term is settled.
    (0..2).for_each(|_| drop(cluster.look()));
}

#[test]
fn sole_replica_serves_until_another_has_caught_up() {
    for duty in [Duty::Emptying, Duty::Drained] {
        let (mut cluster, old, new) = with_a_sole_replica();
        let id = cluster.id(0);
        cluster.apply(Command::SetDuty { node: NodeId::of(old), duty, expected_version: None });
        if duty == Duty::Drained {
            let replicas = vec![NodeId::of(old), NodeId::of(new)];
            let change = Command::ChangeReplicas { partition: id, expected_epoch: None, replicas };
            cluster.apply(change);
        }
        cluster.pass(501);

        decide(&mut cluster, [(old, 5), (new, 0)]);
        assert_eq!(cluster.owner(0), Some(old), "the new replica of a {duty:?} node is empty");
        let epoch = cluster.partition(0).epoch;
        cluster.elector.follow(id, epoch, BTreeSet::new());
        cluster.pass(60_000);
        assert_eq!(cluster.look(), Decisions::default(), "{duty:?}");
        cluster.elector.follow(id, epoch, BTreeSet::from([NodeId::of(new)]));
        assert_eq!(cluster.look().join, [(id, epoch)]);
        cluster.pass(501);
        decide(&mut cluster, [(old, 5), (new, 5)]);

        assert_eq!(cluster.owner(0), Some(new), "{duty:?}");
    }
}

// A refused proposal is repeated indefinitely, and a partition has only one proposal at a time.
#[test]
fn stuck_reassignment_does_not_block_an_election() {
    let mut cluster = Cluster::new(4, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let epoch = cluster.partition(0).epoch;
    let owner = cluster.partition(0).owner().unwrap();
    let set = cluster.partition(0).descriptor.replica_set.clone();
    let other = set.iter().map(|(node, _)| *node).find(|node| *node != owner).unwrap();
    let new_node = (1..=4).map(NodeId::of).find(|n| !cluster.partition(0).has_replica(*n)).unwrap();
    let replicas = vec![owner, other, new_node];
    cluster.apply(Command::ChangeReplicas { partition: id, expected_epoch: None, replicas });
    cluster.elector.follow(id, epoch, BTreeSet::from([other, new_node]));

    for node in [owner, new_node] {
        cluster.apply(Command::NodeGone { node, incarnation: 1 });
    }

    assert_eq!(cluster.look().elect.len(), 1);
}

#[test]
fn a_node_that_failed_once_as_owner_gets_its_partition_back() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let key = "owners.return".to_owned();
    let value = "60s".to_owned();
    cluster.apply(Command::SetConfig { key, value, expected_version: None });
    let id = cluster.id(0);
    let first = cluster.owner(0).unwrap();
    let run = Run { node: NodeId::of(first), incarnation: 1 };
    cluster.elector.tell(run, id, Epoch::named(1, NodeId::of(first)), EpochEvent::Failed);
    let elect = |cluster: &mut Cluster| {
        cluster.look();
        cluster.look();
        cluster.pass(1001);
        cluster.look();
        (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
        cluster.look();
        cluster.owner(0)
    };
    assert_ne!(elect(&mut cluster), Some(first), "another replica is eligible");

    cluster.pass(60_001);

    assert_eq!(elect(&mut cluster), Some(first));
}

// The only other replicas of these partitions are on a node that is offline indefinitely.
#[test]
fn stranded_partitions_do_not_block_a_drain() {
    let mut cluster = Cluster::new(3, 2, 1, 1800, Policy::ServeSettled);
    cluster.lose(3);
    cluster.look();
    cluster.register(2, 2);
    cluster.look();
    cluster.pass(501);
    let stranded = cluster.look().stranded;
    assert!(stranded >= HANDED_OVER_MAX, "{stranded}");

    let duty = Duty::Drained;
    cluster.apply(Command::SetDuty { node: NodeId::of(1), duty, expected_version: None });

    assert_eq!(cluster.look().elect.len(), HANDED_OVER_MAX);
}

#[test]
fn rejoin_is_cancelled_when_its_node_is_gone_and_emptied() {
    use palisade_sidecar_metadata::state::DirectoryHistory;

    let mut cluster = Cluster::new(4, 3, 2, 1, Policy::ServeSettled);
    let owner = cluster.partition(0).owner();
    let holders = cluster.partition(0).holders();
    let node = holders.into_iter().find(|node| Some(*node) != owner).unwrap();
    cluster.apply(Command::NodeGone { node, incarnation: 1 });
    let register = RegisterNode {
        name: cluster.view.node_name(node),
        rack: String::new(),
        incarnation: 2,
        storage: storage(9),
        data_address: "127.0.0.1:1".into(),
        admin_address: "127.0.0.1:2".into(),
        known_as: None,
    };
    let new_disk = Command::StartNode {
        node: register,
        history: DirectoryHistory::new(storage(9), 9),
        host: None,
    };
    cluster.view.apply_next(new_disk);
    cluster.elector.connect(Run { node, incarnation: 2 }, cluster.now);
    cluster.pass(501);
    cluster.look();
    assert!(cluster.partition(0).joining.as_ref().unwrap().0.contains(&(node, storage(9))));

    cluster.apply(Command::NodeGone { node, incarnation: 2 });
    cluster.apply(Command::SetDuty { node, duty: Duty::Emptying, expected_version: None });
    for _ in 0..2 {
        cluster.pass(501);
        cluster.look();
    }

    let (joining, _) = cluster.partition(0).joining.as_ref().unwrap();
    assert!(joining.iter().all(|(member, _)| *member != node), "{joining:?}");
}
