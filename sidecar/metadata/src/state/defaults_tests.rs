//! Tests how streams without a named count or policy follow the hosts (layout 11).

use palisade_engine::id::NodeId;
use uuid::Uuid;

use super::apply_tests::{Log, create, register};
use super::{
    AUTOMATIC_POLICY_LABEL, AlterStream, Command, CreateStream, DirectoryHistory, Duty, Outcome,
    Policy, REPLICAS_TARGET_LABEL, RESTORING_LABEL, ReplicationChange, StreamChange,
    StreamDefaults, TRANSACTIONS_STREAM, View,
};
use crate::status::PolicyShape;
use crate::wire::OLDEST_VERSION;

const SINGLE: (u8, u8, Policy) = (1, 1, Policy::ServeSettled);
const PAIR: (u8, u8, Policy) = (2, 2, Policy::ServeSettled);
const TRIPLE: (u8, u8, Policy) = (3, 2, Policy::SelfElect);

struct Cluster(Log);

impl Cluster {
    /// Has the node `n1` on the host `a`, and the stream `s` with both labels, in layout 8.
    fn before_layout() -> Cluster {
        let mut cluster = Cluster(Log::formed());
        cluster.start(1, "a");
        let labels = [(REPLICAS_TARGET_LABEL, Some("3")), (AUTOMATIC_POLICY_LABEL, Some(""))];
        cluster.configure(StreamChange::Create(create("s", 2)), &labels);
        cluster
    }

    fn new() -> Cluster {
        let mut cluster = Cluster::before_layout();
        cluster.apply(Command::BeginDefaults);
        cluster
    }

    fn apply(&mut self, command: Command) {
        let outcome = self.0.view.apply_next(command);
        assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
        assert_eq!(View::decode(&self.0.view.encode()).unwrap(), self.0.view);
    }

    fn start(&mut self, number: u32, host: &str) {
        let Command::RegisterNode(node) = register(&format!("n{number}"), 1, number.into()) else {
            unreachable!()
        };
        let history = DirectoryHistory::new(node.storage, 1);
        self.apply(Command::StartNode { node, history, host: Some(host.to_owned()) });
    }

    fn empty(&mut self, number: u32) {
        let node = NodeId::of(number);
        self.0.done(Command::SetDuty { node, duty: Duty::Emptying, expected_version: None });
    }

    fn configure(&mut self, stream: StreamChange, labels: &[(&str, Option<&str>)]) {
        let labels = labels.iter().map(|(key, value)| ((*key).into(), value.map(Into::into)));
        self.apply(Command::Configure { stream, labels: labels.collect() });
    }

    fn change(&self, replicas: Option<u8>, policy: Option<Policy>) -> StreamChange {
        let alter = AlterStream {
            stream: self.uuid("s"),
            expected_version: None,
            policy,
            segment_bytes: None,
            retention_bytes: None,
            retention_ms: None,
        };
        let replication = ReplicationChange { replicas, ..Default::default() };
        StreamChange::Declare { alter, replication }
    }

    fn uuid(&self, name: &str) -> Uuid {
        self.0.view.stream_by_name(name).unwrap().uuid
    }

    fn shape(&self, name: &str) -> (u8, u8, Policy) {
        let stream = self.0.view.stream_by_name(name).unwrap();
        (stream.replicas, stream.ack_quorum, stream.policy)
    }
}

#[test]
fn stream_gains_a_replica_for_each_host_up_to_its_target() {
    let mut cluster = Cluster::new();
    cluster.configure(StreamChange::Create(create("fixed", 1)), &[]);

    let shapes = [(2, "a"), (3, "b"), (4, "c"), (5, "d")].map(|(node, host)| {
        cluster.start(node, host);
        cluster.shape("s")
    });

    assert_eq!(shapes, [SINGLE, PAIR, TRIPLE, TRIPLE]);
    assert_eq!(cluster.shape("fixed"), SINGLE);
}

#[test]
fn policy_that_was_named_before_the_layout_stays() {
    let mut cluster = Cluster::before_layout();
    cluster.start(2, "b");
    cluster.start(3, "c");
    cluster.configure(cluster.change(Some(3), Some(Policy::ServeSettled)), &[]);

    cluster.apply(Command::BeginDefaults);

    assert_eq!(cluster.shape("s"), (3, 2, Policy::ServeSettled));
}

#[test]
fn no_rule_or_setting_applies_before_the_layout() {
    let mut cluster = Cluster::before_layout();
    let key = StreamDefaults::REPLICAS.to_owned();
    let set = Command::SetConfig { key, value: "5".to_owned(), expected_version: None };

    cluster.start(2, "b");
    assert_eq!(cluster.shape("s"), SINGLE);
    assert_eq!(cluster.0.refused(set.clone()).code(), "bad_config");

    cluster.apply(Command::BeginDefaults);
    cluster.0.done(set);
    assert_eq!(cluster.shape("s"), PAIR);
    assert_eq!(cluster.0.view.stream_defaults().replicas_target, 5);
}

#[test]
fn stream_shrinks_for_an_emptied_host_but_not_for_a_dead_one_nor_to_one_copy() {
    let mut cluster = Cluster::new();
    cluster.start(2, "b");
    cluster.start(3, "c");

    cluster.0.done(Command::NodeGone { node: NodeId::of(3), incarnation: 1 });
    cluster.start(4, "b");
    assert_eq!(cluster.shape("s"), TRIPLE);

    [3, 2, 4].into_iter().for_each(|node| cluster.empty(node));
    assert_eq!(cluster.shape("s"), PAIR);
}

#[test]
fn stream_does_not_shrink_while_a_wiped_member_waits_to_be_admitted() {
    let mut cluster = Cluster::new();
    cluster.start(2, "b");
    cluster.start(3, "c");
    let triple = CreateStream { replicas: 3, ack_quorum: 2, ..create("t", 1) };
    let labels = [(REPLICAS_TARGET_LABEL, Some("3")), (AUTOMATIC_POLICY_LABEL, Some(""))];
    cluster.configure(StreamChange::Create(triple), &labels);
    let key = "admission".to_owned();
    cluster.0.done(Command::SetConfig { key, value: "manual".to_owned(), expected_version: None });
    cluster.0.done(Command::NodeGone { node: NodeId::of(3), incarnation: 1 });

    let Command::RegisterNode(wiped) = register("n3", 1, 33) else { unreachable!() };
    let history = DirectoryHistory::new(wiped.storage, 1);
    cluster.apply(Command::StartNode { node: wiped, history, host: Some("c".to_owned()) });
    cluster.start(4, "d");

    assert_eq!(cluster.0.view.node(NodeId::of(3)).unwrap().duty, Duty::Waiting);
    assert_eq!(cluster.shape("t"), TRIPLE);
    assert_eq!(cluster.0.view.lasting_hosts(5), 3, "a node that was never admitted is no host");
}

#[test]
fn quorum_cannot_be_named_before_the_partitions_have_grown_to_it() {
    let mut cluster = Cluster::new();
    cluster.start(2, "b");
    assert_eq!(cluster.shape("s"), PAIR);

    for (replicas, ack_quorum, min_replicas, is_refused) in [
        (None, Some(2), None, true),
        (Some(2), Some(2), None, true),
        (None, None, Some(2), true),
        (None, Some(2), Some(1), false),
        (Some(2), None, None, false),
    ] {
        let StreamChange::Declare { alter, .. } = cluster.change(None, None) else {
            unreachable!()
        };
        let replication = ReplicationChange { replicas, ack_quorum, min_replicas };
        let stream = StreamChange::Declare { alter, replication };
        let change = Command::Configure { stream, labels: Vec::new() };

        let outcome = cluster.0.view.dry_run(&change);

        assert_eq!(matches!(outcome, Outcome::Refused(_)), is_refused, "{replication:?}");
    }
}

#[test]
fn status_promises_no_successor_before_the_partitions_have_grown() {
    let mut cluster = Cluster::new();
    cluster.start(2, "b");
    cluster.start(3, "c");

    let shapes = PolicyShape::all(&cluster.0.view, None);

    assert_eq!(cluster.shape("s"), TRIPLE);
    assert_eq!(Vec::from_iter(shapes.iter().map(|shape| shape.policy)), [Policy::ServeSettled]);
}

#[test]
fn named_count_and_named_policy_stay() {
    let mut cluster = Cluster::new();
    cluster.configure(cluster.change(Some(1), None), &[]);
    cluster.start(2, "b");
    cluster.start(3, "c");
    assert_eq!(cluster.shape("s"), SINGLE);

    for (replicas, policy, expected) in [
        (Some(3), None, TRIPLE),
        (Some(2), None, PAIR),
        (None, Some(Policy::ServeSettled), PAIR),
        (Some(3), None, (3, 2, Policy::ServeSettled)),
    ] {
        cluster.configure(cluster.change(replicas, policy), &[]);
        assert_eq!(cluster.shape("s"), expected);
    }
}

#[test]
fn restored_stream_is_fitted_only_once_it_is_open() {
    let mut cluster = Cluster::new();
    cluster.configure(cluster.change(None, None), &[(RESTORING_LABEL, Some("1 2"))]);

    cluster.start(2, "b");
    assert_eq!(cluster.shape("s"), SINGLE);
    assert_eq!(Vec::from_iter(cluster.0.view.closed_for_restore()), [cluster.uuid("s")]);

    cluster.configure(cluster.change(None, None), &[(RESTORING_LABEL, None)]);
    assert_eq!(cluster.shape("s"), PAIR);
    assert_eq!(cluster.0.view.closed_for_restore().count(), 0);
}

#[test]
fn restored_stream_takes_limits_compaction_and_policy_only_as_it_opens() {
    let mut cluster = Cluster::new();
    let nothing = cluster.change(None, None);
    cluster.configure(nothing.clone(), &[(RESTORING_LABEL, Some("1 2"))]);
    let mut limit = nothing.clone();
    let StreamChange::Declare { alter, .. } = &mut limit else { unreachable!() };
    alter.retention_ms = Some(15_000);
    let policy = cluster.change(None, Some(Policy::FailClosed));
    let compact = vec![("palisade.compact".to_owned(), Some(String::new()))];

    for (stream, labels) in [(limit.clone(), vec![]), (policy, vec![]), (nothing, compact)] {
        let configuration = Command::Configure { stream, labels };
        let outcome = cluster.0.view.dry_run(&configuration);
        assert!(format!("{outcome:?}").contains("being restored"), "{outcome:?}");
    }

    cluster.configure(limit, &[(RESTORING_LABEL, None), ("palisade.compact", Some(""))]);
}

#[test]
fn partitions_that_have_their_replicas_get_a_term_with_the_new_policy() {
    let mut cluster = Cluster::new();
    cluster.start(2, "b");
    cluster.start(3, "c");
    let triple = CreateStream { replicas: 3, ack_quorum: 2, ..create("t", 1) };

    cluster.configure(StreamChange::Create(triple), &[(AUTOMATIC_POLICY_LABEL, Some(""))]);

    let partition = &cluster.0.view.stream_by_name("t").unwrap().partitions[0];
    assert_eq!(partition.descriptor.policy, Policy::SelfElect);
}

#[test]
fn coordinators_follow_the_hosts_and_either_of_a_pair_continues_alone() {
    for mut cluster in [Cluster::new(), Cluster::before_layout()] {
        let node = NodeId::of(1);
        cluster.apply(Command::NoteVersion { node, incarnation: 1, version: OLDEST_VERSION });
        cluster.apply(Command::CreateCoordinators);
        cluster.apply(Command::BeginDefaults);
        let replication = |cluster: &Cluster| {
            let minimum = cluster.0.view.min_replicas(cluster.uuid(TRANSACTIONS_STREAM));
            (cluster.shape(TRANSACTIONS_STREAM), minimum)
        };

        cluster.start(2, "b");
        assert_eq!(replication(&cluster), (PAIR, Some(1)));
        cluster.start(3, "c");
        assert_eq!(replication(&cluster), (TRIPLE, None));
        cluster.empty(1);
        assert_eq!(replication(&cluster), (PAIR, Some(1)));
    }
}
