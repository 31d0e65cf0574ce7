//! Tests the reconciler and the rules of metadata layout 8, with nodes that do all they are asked.

use palisade_sidecar_metadata::state::{
    AUTOMATIC_POLICY_LABEL, CopiesTold, DirectoryHistory, KAFKA_GROUPS_STREAM, LabelChange,
    LabelTarget, REPLICAS_TARGET_LABEL, Refusal, ReplicationChange, StreamChange,
};

use palisade_sidecar_metadata::wire::session::health::DiskUsage;

use super::*;

impl Cluster {
    /// Has one node for each word of `places`: a letter for its host, and one for its rack if any.
    fn located(places: &str) -> Cluster {
        let mut cluster = Cluster::new(2, 2, 2, 1, Policy::ServeSettled);
        cluster.apply(Command::DeleteStream { stream: cluster.stream, expected_version: None });
        (1..).zip(places.split(' ')).for_each(|(node, place)| cluster.start(node, place));
        cluster
    }

    fn start(&mut self, node: u32, place: &str) {
        self.start_with(node, place, storage(node));
    }

    fn start_with(&mut self, node: u32, place: &str, storage: StorageId) {
        let (host, rack) = place.split_at(1);
        let incarnation = self.view.node(NodeId::of(node)).map_or(1, |it| it.incarnation + 1);
        let register = RegisterNode {
            name: format!("n{node}"),
            rack: rack.into(),
            incarnation,
            storage,
            data_address: "127.0.0.1:1".into(),
            admin_address: "127.0.0.1:2".into(),
            known_as: None,
        };
        let history = DirectoryHistory::new(storage, 1);
        self.command(Command::StartNode { node: register, history, host: Some(host.into()) })
            .unwrap();
        self.elector.connect(Run { node: NodeId::of(node), incarnation }, self.now);
    }

    fn kill(&mut self, node: u32) {
        let incarnation = self.view.node(NodeId::of(node)).unwrap().incarnation;
        self.apply(Command::NodeGone { node: NodeId::of(node), incarnation });
    }

    fn command(&mut self, command: Command) -> Result<Done, Refusal> {
        match self.view.apply_next(command) {
            Outcome::Done(done) => Ok(done),
            Outcome::Refused(refusal) => Err(refusal),
        }
    }

    fn configure(&mut self, stream: StreamChange) -> Result<Done, Refusal> {
        self.command(Command::Configure { stream, labels: Vec::new() })
    }

    fn create(&mut self, partitions: u32, replicas: u8) -> Result<(), Refusal> {
        self.create_named("s", partitions, replicas)
    }

    fn create_named(&mut self, name: &str, partitions: u32, replicas: u8) -> Result<(), Refusal> {
        self.configure(StreamChange::Create(CreateStream {
            name: name.into(),
            kind: StreamKind::Log,
            partitions,
            replicas,
            ack_quorum: replicas / 2 + 1,
            policy: Policy::ServeSettled,
            settings: StreamSettings::default(),
        }))?;
        self.stream = self.view.stream_by_name(name).unwrap().uuid;
        self.settle();
        Ok(())
    }

    fn declare(&mut self, replicas: u8, ack_quorum: Option<u8>, min: u8) -> Result<Done, Refusal> {
        let alter = AlterStream {
            stream: self.stream,
            expected_version: None,
            policy: None,
            segment_bytes: None,
            retention_bytes: None,
            retention_ms: None,
        };
        let replication =
            ReplicationChange { replicas: Some(replicas), ack_quorum, min_replicas: Some(min) };
        self.configure(StreamChange::Declare { alter, replication })
    }

    /// Lets the stream `s` follow the hosts, as if it had named no count and no policy.
    fn leave_to_defaults(&mut self) {
        self.command(Command::BeginDefaults).unwrap();
        let changes = vec![
            (REPLICAS_TARGET_LABEL.to_owned(), Some("3".to_owned())),
            (AUTOMATIC_POLICY_LABEL.to_owned(), Some(String::new())),
        ];
        let target = LabelTarget::Stream("s".to_owned());
        let change = LabelChange { target, replaces_all: false, changes };
        self.command(Command::SetLabels(change)).unwrap();
    }

    fn empty(&mut self, node: u32) {
        self.apply(Command::SetDuty {
            node: NodeId::of(node),
            duty: Duty::Emptying,
            expected_version: None,
        });
    }

    /// Runs one pass. The nodes then promise, and their learners catch up.
    fn step(&mut self) {
        self.pass(1001);
        for (node, ids) in self.look().ask {
            ids.iter().for_each(|id| self.promise(node.get(), id.index, (1, 3)));
        }
        let changes = self.elector.take_set_changes();
        if !changes.is_empty() {
            self.command(Command::Reconcile(changes)).unwrap();
        }
        for (id, _, partition) in self.view.partitions() {
            let Some(owner) = partition.owner().filter(|it| !self.view.node(*it).unwrap().gone)
            else {
                continue;
            };
            let run = Run { node: owner, incarnation: partition.incarnation };
            self.elector.tell(run, id, partition.epoch, EpochEvent::Ready);
            let intact = partition
                .holders()
                .into_iter()
                .filter(|it| self.view.copy_fault(*it, id).is_none());
            self.elector.follow(id, partition.epoch, intact.collect());
        }
    }

    /// Runs until nothing more is proposed.
    fn settle(&mut self) {
        for _ in 0..40 {
            let before = self.view.index;
            (0..5).for_each(|_| self.step());
            if self.view.index == before {
                return;
            }
        }
        panic!("the elector keeps proposing: {:?}", self.partition(0));
    }

    /// Returns the distinct replica sets, each with its ack quorum.
    fn sets(&self) -> Vec<(Vec<u32>, u8)> {
        let sets = self.view.partitions().map(|(_, _, it)| {
            let nodes = BTreeSet::from_iter(it.descriptor.replica_set.iter().map(|it| it.0.get()));
            (Vec::from_iter(nodes), it.descriptor.ack_quorum)
        });
        Vec::from_iter(BTreeSet::from_iter(sets))
    }
}

#[test]
fn stream_gets_its_declared_replicas_and_a_majority_stays_one() {
    let mut cluster = Cluster::located("a b c d e");
    cluster.create(10, 1).unwrap();

    for (replicas, ack_quorum) in [(5, 3), (3, 2), (1, 1)] {
        cluster.declare(replicas, None, 0).unwrap();
        cluster.settle();

        let sets = cluster.sets();
        assert!(
            sets.iter().all(|it| (it.0.len(), it.1) == (replicas.into(), ack_quorum)),
            "{sets:?}"
        );
    }
}

#[test]
fn partitions_follow_the_hosts_and_elect_themselves_on_three() {
    let mut cluster = Cluster::located("a b");
    cluster.create(3, 1).unwrap();
    let settled = |cluster: &mut Cluster| {
        cluster.settle();
        (cluster.sets(), cluster.partition(0).descriptor.policy)
    };

    cluster.leave_to_defaults();
    assert_eq!(settled(&mut cluster), (vec![(vec![1, 2], 2)], Policy::ServeSettled));
    cluster.start(3, "c");
    assert_eq!(settled(&mut cluster), (vec![(vec![1, 2, 3], 2)], Policy::SelfElect));
    cluster.empty(1);
    assert_eq!(settled(&mut cluster), (vec![(vec![2, 3], 2)], Policy::ServeSettled));
}

#[test]
fn new_leader_waits_for_a_long_gone_node_only_if_it_reports() {
    for is_unheard in [true, false] {
        let mut cluster = Cluster::located("a b c d");
        cluster.create(4, 3).unwrap();
        let mut outage = crate::member::Outage::default();
        outage.down_for = Duration::from_hours(1);
        outage.is_unheard = is_unheard;
        cluster.conditions.outages.insert(NodeId::of(1), outage);

        cluster.kill(1);
        (0..6).for_each(|_| cluster.step());

        let has_left =
            |partition: &Partition| partition.target().iter().all(|(node, _)| node.get() != 1);
        assert_eq!(
            cluster.view.partitions().all(|(.., partition)| has_left(partition)),
            is_unheard
        );
    }
}

#[test]
fn new_leader_does_not_wait_again_for_an_impaired_node_or_an_offline_replica() {
    use crate::member::{Fault, FaultTimes};

    for is_impaired in [true, false] {
        let mut cluster = Cluster::located("a b c d");
        cluster.create(1, 3).unwrap();
        let id = cluster.id(0);
        let partition = cluster.partition(0);
        let mut members = partition.descriptor.replica_set.iter().map(|member| member.0);
        let node = members.find(|node| partition.owner() != Some(*node)).unwrap();
        let fault = if is_impaired {
            cluster.conditions.impaired.insert(node);
            Fault::Impaired(node)
        } else {
            let incarnation = cluster.view.node(node).unwrap().incarnation;
            let failed = vec![(id, ReplicaFault::Missing)];
            let told = CopiesTold { node, incarnation, failed, well: Vec::new() };
            cluster.apply(Command::NoteCopies(vec![told]));
            Fault::Offline(node, id)
        };
        cluster.settle();
        assert_eq!(cluster.view.replica_count(node), 1);
        let mut times = FaultTimes::default();
        let began = tokio::time::Instant::now();
        times.sample([fault], began);
        times.sample([fault], began + Duration::from_hours(1));

        cluster.conditions.fault_times = times.into();
        cluster.settle();

        assert_eq!(cluster.view.replica_count(node), 0, "{fault:?}");
    }
}

#[test]
fn partition_keeps_the_replicas_that_an_operator_has_named() {
    let mut cluster = Cluster::located("a b c d e");
    cluster.create(1, 3).unwrap();

    let partition = cluster.id(0);
    let replicas = (1..=5).map(NodeId::of).collect();
    cluster.apply(Command::ChangeReplicas { partition, expected_epoch: None, replicas });
    cluster.settle();

    assert_eq!(cluster.sets(), [(vec![1, 2, 3, 4, 5], 3)]);
}

#[test]
fn impossible_declarations_change_nothing() {
    let mut cluster = Cluster::located("a a b c");
    assert_eq!(cluster.create(1, 4), Err(Refusal::TooFewHosts { replicas: 4, hosts: 3 }));
    cluster.create(1, 3).unwrap();
    let before = cluster.view.stream(cluster.stream).cloned();

    let refused = [(4, None, 0), (0, None, 0), (3, Some(4), 0), (3, None, 1), (3, None, 3)]
        .map(|(replicas, quorum, min)| cluster.declare(replicas, quorum, min).unwrap_err().code());
    let on_one_host = cluster.view.check_target(cluster.id(0), &[1, 2, 3].map(NodeId::of));

    assert_eq!(
        refused,
        ["too_few_hosts", "bad_replicas", "bad_ack_quorum", "bad_min_replicas", "bad_min_replicas"]
    );
    assert_eq!(on_one_host, Err(Refusal::SharedHost { host: "a".into() }));
    assert_eq!(cluster.view.stream(cluster.stream).cloned(), before);
}

#[test]
fn stream_that_is_created_during_a_restart_has_all_its_replicas() {
    let mut cluster = Cluster::located("a b c");
    cluster.kill(3);

    cluster.create(6, 3).unwrap();

    assert_eq!((cluster.sets(), cluster.view.electing().count()), (vec![(vec![1, 2, 3], 2)], 0));
}

#[test]
fn groups_of_an_unreplicated_stream_have_three_replicas() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(1, 1).unwrap();

    cluster.command(Command::CreateGroups { of: "s".into() }).unwrap();

    assert_eq!(cluster.sets(), [(vec![1], 1), (vec![1, 2, 3], 2)]);
}

#[test]
fn drain_keeps_one_replica_in_each_rack() {
    let mut cluster = Cluster::located("ax by cz dx ey fz");
    cluster.create(24, 3).unwrap();

    cluster.empty(1);
    cluster.settle();

    assert_eq!([1, 4].map(|node| cluster.view.replica_count(NodeId::of(node))), [0, 24]);
}

#[test]
fn missing_replica_leaves_the_set_after_the_delay_and_joins_again() {
    for ack_quorum in [2, 3] {
        let mut cluster = Cluster::located("a b c");
        cluster.create(1, 3).unwrap();
        let id = cluster.id(0);
        let node = NodeId::of(3);
        let report = |failed, well| {
            Command::NoteCopies(vec![CopiesTold { node, incarnation: 1, failed, well }])
        };

        cluster.apply(report(vec![(id, ReplicaFault::Missing)], Vec::new()));
        cluster.declare(3, Some(ack_quorum), 0).unwrap();
        cluster.settle();
        assert_eq!(cluster.sets(), [(vec![1, 2, 3], 2)]);
        cluster.pass(15 * 60_000);
        cluster.settle();
        assert_eq!(cluster.view.replica_count(node), 0);
        cluster.apply(report(Vec::new(), vec![id]));
        cluster.settle();
        assert_eq!(cluster.sets(), [(vec![1, 2, 3], ack_quorum)]);
    }
}

#[test]
fn growing_set_does_not_wait_for_a_new_directory_that_has_lost_the_replica() {
    let mut cluster = Cluster::located("a b");
    cluster.create(1, 2).unwrap();
    cluster.start(3, "c");
    cluster.kill(2);
    cluster.start_with(2, "b", storage(9));
    let node = NodeId::of(2);
    let failed = vec![(cluster.id(0), ReplicaFault::Missing)];
    let incarnation = cluster.view.node(node).unwrap().incarnation;
    cluster.apply(Command::NoteCopies(vec![CopiesTold {
        node,
        incarnation,
        failed,
        well: Vec::new(),
    }]));

    cluster.declare(3, Some(2), 0).unwrap();
    cluster.settle();
    cluster.pass(15 * 60_000);
    cluster.settle();

    assert_eq!(cluster.sets(), [(vec![1, 3], 2)]);
}

#[test]
fn change_is_cancelled_if_its_quorum_needs_a_member_that_was_given_up() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(1, 3).unwrap();
    cluster.start(4, "d");
    let partition = cluster.id(0);
    let node = NodeId::of(3);
    let replicas = vec![node, NodeId::of(4)];
    let failed = vec![(partition, ReplicaFault::Missing)];

    cluster.apply(Command::ChangeReplicas { partition, expected_epoch: None, replicas });
    cluster.apply(Command::NoteCopies(vec![CopiesTold {
        node,
        incarnation: 1,
        failed,
        well: Vec::new(),
    }]));
    cluster.settle();
    cluster.pass(15 * 60_000);
    cluster.settle();

    assert_eq!((cluster.view.replica_count(node), &cluster.partition(0).joining), (0, &None));
}

#[test]
fn gone_node_is_rebuilt_after_the_delay_unless_many_are_gone_or_space_is_short() {
    let mut cluster = Cluster::located("a b c d e");
    cluster.create(20, 3).unwrap();
    let held = cluster.view.replica_count(NodeId::of(1));
    let left_after = |cluster: &mut Cluster, minutes: u64| {
        cluster.settle();
        cluster.pass(minutes * 60_000);
        cluster.settle();
        cluster.view.replica_count(NodeId::of(1))
    };

    cluster.kill(1);
    assert_eq!(left_after(&mut cluster, 14), held);
    cluster.kill(2);
    assert_eq!(left_after(&mut cluster, 20), held);
    cluster.conditions.short_of_space.extend((2..=5).map(NodeId::of));
    cluster.start(2, "b");
    assert_eq!(left_after(&mut cluster, 20), held);
    cluster.conditions.short_of_space.clear();
    assert_eq!(left_after(&mut cluster, 0), 0);
}

#[test]
fn replica_is_rebuilt_only_on_a_node_with_room_for_it() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(1, 3).unwrap();
    cluster.settle();
    cluster.start(4, "d");
    cluster.start(5, "e");
    let rebuild = |cluster: &mut Cluster, rooms_bytes: [u64; 2]| {
        let usage =
            |room_bytes| DiskUsage { room_bytes, unlisted_bytes_max: 400, ..DiskUsage::default() };
        let rooms = [(2, 0), (4, rooms_bytes[0]), (5, rooms_bytes[1])];
        cluster.conditions.capacity =
            rooms.into_iter().map(|(node, room)| (NodeId::of(node), usage(room))).collect();
        cluster.settle();
        cluster.pass(20 * 60_000);
        cluster.settle();
        [1, 4, 5].map(|node| cluster.view.replica_count(NodeId::of(node)))
    };

    cluster.kill(1);

    assert_eq!(rebuild(&mut cluster, [221, 399]), [1, 0, 0]);
    assert_eq!(rebuild(&mut cluster, [221, 400]), [0, 0, 1]);
}

#[test]
fn finished_copies_count_against_a_report_that_may_be_older() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(10, 3).unwrap();
    cluster.settle();
    cluster.start(4, "d");
    let usage = DiskUsage { room_bytes: 800, unlisted_bytes_max: 100, ..DiskUsage::default() };
    cluster.conditions.capacity =
        [2, 4].map(|it| (NodeId::of(it), usage.clone())).into_iter().collect();

    cluster.empty(1);

    let counts = [(); 15].map(|()| {
        cluster.step();
        cluster.view.replica_count(NodeId::of(4))
    });

    // Each copy takes two steps of a second, but the next ones wait for a report that has it.
    assert!(counts[4] > 0 && counts[5] <= 3, "{counts:?}");
    assert!(counts[14] > 3, "{counts:?}");
}

#[test]
fn move_of_a_sole_replica_goes_elsewhere_if_its_target_dies_before_it_owns() {
    for steps in 1.. {
        let mut cluster = Cluster::located("a b c");
        cluster.create(1, 1).unwrap();
        cluster.empty(1);
        (0..steps).for_each(|_| cluster.step());
        if cluster.sets() == [(vec![2], 1)] {
            return assert!(steps > 3);
        }

        cluster.kill(2);
        cluster.settle();

        assert_eq!((cluster.sets(), cluster.owner(0)), (vec![(vec![3], 1)], Some(3)), "{steps}");
    }
}

#[test]
fn pair_continues_on_either_member_only_if_its_stream_allows_that() {
    let mut cluster = Cluster::located("a b");
    cluster.create(2, 2).unwrap();

    cluster.kill(1);
    cluster.settle();
    assert_eq!(cluster.sets(), [(vec![1, 2], 2)]);
    cluster.declare(2, None, 1).unwrap();
    cluster.settle();
    assert_eq!((cluster.sets(), cluster.view.owned_count(NodeId::of(2))), (vec![(vec![2], 1)], 2));
    assert_eq!(cluster.declare(2, None, 0), Err(Refusal::ChangeUnderWay));
    cluster.start(1, "a");
    cluster.settle();
    assert_eq!(cluster.sets(), [(vec![1, 2], 2)]);
}

#[test]
fn impaired_owner_gives_way_only_to_healthy_replicas() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(3, 3).unwrap();
    let before = cluster.view.index;

    cluster.conditions.impaired.extend([1, 2].map(NodeId::of));
    cluster.settle();
    assert_eq!(cluster.view.index, before);
    cluster.conditions.impaired.remove(&NodeId::of(2));
    cluster.settle();
    assert_eq!((cluster.view.owned_count(NodeId::of(1)), cluster.view.electing().count()), (0, 0));
}

#[test]
fn only_groups_leave_the_ends_of_a_broken_link() {
    for (name, expected) in [("s", [1, 1, 1]), (KAFKA_GROUPS_STREAM, [0, 0, 3])] {
        let mut cluster = Cluster::located("a b c");
        cluster.create_named(name, 3, 3).unwrap();

        cluster
            .conditions
            .broken_links
            .extend([(NodeId::of(1), NodeId::of(2)), (NodeId::of(2), NodeId::of(1))]);
        cluster.settle();
        cluster.pass(1_000_000);
        cluster.settle();

        assert_eq!([1, 2, 3].map(|node| cluster.view.owned_count(NodeId::of(node))), expected);
    }
}

#[test]
fn replica_that_failed_with_its_node_takes_over_once_the_node_works() {
    let mut cluster = Cluster::located("a b c");
    cluster.create_named(KAFKA_GROUPS_STREAM, 1, 3).unwrap();
    let id = cluster.id(0);
    let epoch = cluster.partition(0).epoch;
    cluster
        .conditions
        .broken_links
        .extend([(NodeId::of(1), NodeId::of(2)), (NodeId::of(2), NodeId::of(1))]);
    cluster.conditions.impaired.insert(NodeId::of(3));
    cluster.elector.tell(
        Run { node: NodeId::of(3), incarnation: 1 },
        id,
        epoch,
        EpochEvent::Failed,
    );
    cluster.settle();
    assert_eq!(cluster.owner(0), Some(1));

    cluster.conditions.impaired.clear();
    cluster.settle();

    assert_eq!(cluster.owner(0), Some(3));
}

#[test]
fn former_member_that_the_new_set_cannot_reach_is_not_asked() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(1, 3).unwrap();
    cluster.conditions.broken_links.insert((NodeId::of(1), NodeId::of(3)));
    let partition = cluster.id(0);
    let replicas = vec![NodeId::of(1), NodeId::of(2)];
    let run = Run { node: NodeId::of(1), incarnation: 2 };
    let epoch = cluster.partition(0).epoch;

    cluster.apply(Command::ChangeReplicas { partition, expected_epoch: None, replicas });
    cluster.elector.tell(run, partition, epoch, EpochEvent::Released);

    assert_eq!(Vec::from_iter(cluster.look().ask.into_keys()), [NodeId::of(1), NodeId::of(2)]);
}

#[test]
fn status_names_a_failed_learner() {
    let mut cluster = Cluster::located("a b");
    cluster.create(1, 2).unwrap();
    cluster.start(3, "c");
    let partition = cluster.id(0);
    let replicas = [1, 2, 3].map(NodeId::of).into();
    let failed = vec![(partition, ReplicaFault::Missing)];
    let told = CopiesTold { node: NodeId::of(3), incarnation: 1, failed, well: Vec::new() };
    cluster.apply(Command::NoteCopies(vec![told]));
    assert_eq!(cluster.view.name_failed_copies().count, 0);

    cluster.apply(Command::ChangeReplicas { partition, expected_epoch: None, replicas });

    assert_eq!(cluster.view.name_failed_copies().count, 1);
}

#[test]
fn replicas_of_a_node_that_stays_impaired_are_rebuilt() {
    for (replicas, min, impaired, is_rebuilt) in
        [(3, 0, &[1][..], true), (2, 1, &[1], true), (3, 0, &[1, 2], false)]
    {
        let mut cluster = Cluster::located("a b c d e");
        cluster.create(5, replicas).unwrap();
        cluster.declare(replicas, None, min).unwrap();
        let before = cluster.view.replica_count(NodeId::of(1));
        cluster.conditions.impaired.extend(impaired.iter().copied().map(NodeId::of));
        cluster.settle();
        assert_eq!(cluster.view.replica_count(NodeId::of(1)), before);

        cluster.pass(1_000_000);
        cluster.settle();

        assert_eq!(cluster.view.replica_count(NodeId::of(1)), if is_rebuilt { 0 } else { before });
        assert!(cluster.sets().iter().all(|(nodes, _)| nodes.len() == usize::from(replicas)));
    }
}

proptest! {
    #[test]
    fn any_history_ends_in_the_declared_replicas_on_distinct_hosts(
        events in prop::collection::vec((0u8..7, 1u32..=5, 1u8..=4, 0u8..3, 0u8..5), 1..25),
        has_defaults: bool,
    ) {
        let host = |node: u32| ["a", "a", "b", "c", "d"][node as usize - 1];
        let mut cluster = Cluster::located("a a b c d");
        cluster.create(3, 2).unwrap();
        if has_defaults {
            cluster.leave_to_defaults();
        }

        for (event, node, replicas, min, steps) in events {
            match event {
                0 => cluster.kill(node),
                1 => cluster.start(node, host(node)),
                2 => cluster.pass(1_000_000),
                3 => cluster.empty(1),
                4 => drop(cluster.declare(replicas, Some(replicas), min)),
                5 => cluster.conditions.impaired = [NodeId::of(node)].into(),
                _ => drop(cluster.declare(replicas, None, min)),
            }
            (0..steps).for_each(|_| cluster.step());
        }
        cluster.conditions.impaired.clear();
        (1..=5).for_each(|node| cluster.start(node, host(node)));
        cluster.settle();

        let stream = cluster.view.stream(cluster.stream).unwrap();
        for (nodes, ack_quorum) in cluster.sets() {
            prop_assert_eq!((nodes.len(), ack_quorum), (stream.replicas.into(), stream.ack_quorum));
            prop_assert!(!nodes.starts_with(&[1, 2]));
        }
        prop_assert_eq!(cluster.view.electing().count(), 0);
        prop_assert_eq!(View::decode(&cluster.view.encode()).unwrap(), cluster.view);
    }
}

#[test]
fn change_to_a_pair_with_a_missing_replica_falls_back_and_can_be_corrected() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(1, 3).unwrap();
    let partition = cluster.id(0);
    let change = |nodes: [u32; 2]| Command::ChangeReplicas {
        partition,
        expected_epoch: None,
        replicas: nodes.map(NodeId::of).into(),
    };
    let node = NodeId::of(3);
    let failed = vec![(partition, ReplicaFault::Missing)];
    cluster.apply(Command::NoteCopies(vec![CopiesTold {
        node,
        incarnation: 1,
        failed,
        well: Vec::new(),
    }]));

    cluster.apply(change([1, 3]));
    cluster.settle();
    assert_eq!(cluster.sets(), [(vec![1, 2, 3], 2)]);

    cluster.apply(change([1, 2]));
    cluster.settle();
    assert_eq!(cluster.sets(), [(vec![1, 2], 2)]);
}

#[test]
fn set_does_not_shrink_while_it_cannot_be_sealed() {
    let mut cluster = Cluster::located("a b c");
    cluster.create(1, 3).unwrap();
    let before = cluster.partition(0).clone();
    for node in (1..=3).filter(|node| before.owner() != Some(NodeId::of(*node))) {
        let incarnation = cluster.view.node(NodeId::of(node)).unwrap().incarnation;
        cluster.elector.disconnect(Run { node: NodeId::of(node), incarnation }, cluster.now);
    }
    cluster.pass(10_000);

    cluster.declare(1, None, 0).unwrap();
    cluster.settle();

    assert_eq!(cluster.partition(0).epoch, before.epoch);
}
