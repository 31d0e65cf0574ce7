//! Tests the commands and the rules of layouts 9 and 10, and that no rule applies before them.

use palisade_engine::id::NodeId;
use uuid::Uuid;

use super::apply_tests::{Log, alter, create, register};
use super::{
    Adoption, AlterStream, Command, CompactionConfig, CreateStream, DirectoryHistory, Labelled,
    OperationId, Outcome, PartitionId, PausedRetention, Policy, Proposal, QueueConfig, Recovery,
    ReplicationChange, SetChange, SetStep, StreamChange, StreamSettings, View,
};

/// A cluster with the nodes `a`, `b` and `c`, in layout 8 or 9.
struct Cluster(Log);

impl Cluster {
    fn new(has_safeguards: bool) -> Cluster {
        let mut cluster = Cluster(Log::formed());
        for (storage, name) in (0..).zip(["a", "b", "c"]) {
            let Command::RegisterNode(node) = register(name, 1, storage) else { unreachable!() };
            let history = DirectoryHistory::new(node.storage, 1);
            cluster.apply(Command::StartNode { node, history, host: Some(String::new()) });
        }
        if has_safeguards {
            cluster.apply(Command::BeginSafeguards);
        }
        cluster
    }

    fn apply(&mut self, command: Command) -> &'static str {
        code_of(self.0.view.apply_next(command))
    }

    fn configure(&mut self, stream: StreamChange, is_compacted: bool) -> &'static str {
        let labels = CompactionConfig::default().to_labels().filter(|_| is_compacted).collect();
        self.apply(Command::Configure { stream, labels })
    }

    fn create_queue(&mut self, name: &str, letters: &str) -> &'static str {
        let config = QueueConfig { dead_letter: Some(letters.to_owned()), ..Default::default() };
        self.apply(Command::CreateUnlabelledQueue(create(name, 1), config))
    }

    fn first_partition(&self, stream: &str) -> PartitionId {
        PartitionId { stream: self.0.view.stream_by_name(stream).unwrap().uuid, index: 0 }
    }

    /// Creates the pair `s`, and lets its first member continue alone. Returns the other.
    fn fall_back_to_one(&mut self) -> (PartitionId, NodeId) {
        let create = CreateStream { replicas: 2, ack_quorum: 2, ..create("s", 1) };
        self.configure(StreamChange::CreateDeclared { create, min_replicas: 1 }, false);
        let id = self.first_partition("s");
        let pair = self.0.view.partition(id).unwrap().clone();
        let [first, second] = pair.descriptor.replica_set[..] else { unreachable!() };
        let step = SetStep::FallBack((vec![first], 1));
        let change = SetChange { partition: id, expected_epoch: pair.epoch, step };
        self.apply(Command::Reconcile(vec![change]));
        (id, second.0)
    }
}

fn code_of(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Done(_) => "done",
        Outcome::Refused(refusal) => refusal.code(),
    }
}

#[test]
fn view_takes_layout_9_and_keeps_the_time_of_the_last_backup() {
    let mut cluster = Cluster::new(false);

    cluster.apply(Command::RecordBackup { began_ms: 7 });

    let encoded = cluster.0.view.encode();
    assert_eq!((encoded[0], &encoded[encoded.len() - 2..]), (9, &[1, 7][..]));
    assert_eq!(View::decode(&encoded).unwrap(), cluster.0.view);
    let command = Command::RecordBackup { began_ms: 7 };
    let bytes =
        postcard::to_allocvec(&Proposal { operation: OperationId(Uuid::nil()), command }).unwrap();
    assert_eq!(bytes, [&[0, 8, 16][..], &[0; 16], &[1, 7]].concat());
}

#[test]
fn dead_letters_are_not_compacted_in_any_order() {
    let outcomes = [false, true].map(|has_safeguards| {
        let mut cluster = Cluster::new(has_safeguards);
        cluster.configure(StreamChange::Create(create("keyed", 1)), true);
        cluster.configure(StreamChange::Create(create("dead", 1)), false);
        assert_eq!(cluster.create_queue("jobs", "dead"), "done");
        let stream = cluster.first_partition("dead").stream;
        let queue = cluster.create_queue("other", "keyed");
        let altered =
            cluster.configure(StreamChange::Alter { alter: alter(stream), ack_quorum: None }, true);
        cluster.0.done(Command::DeleteStream { stream, expected_version: None });
        [queue, altered, cluster.configure(StreamChange::Create(create("dead", 1)), true)]
    });

    assert_eq!(outcomes, [["done"; 3], ["bad_queue", "bad_compaction", "bad_compaction"]]);
}

#[test]
fn minimum_is_not_raised_above_a_partition_that_has_lost_replicas() {
    let outcomes = [false, true].map(|has_safeguards| {
        let mut cluster = Cluster::new(has_safeguards);
        let (partition, _) = cluster.fall_back_to_one();
        let replicas =
            vec![cluster.0.view.partition(partition).unwrap().descriptor.replica_set[0].0];
        cluster.0.done(Command::ChangeReplicas { partition, replicas, expected_epoch: None });
        let replication = ReplicationChange { min_replicas: Some(2), ..Default::default() };
        cluster
            .configure(StreamChange::Declare { alter: alter(partition.stream), replication }, false)
    });

    assert_eq!(outcomes, ["done", "bad_change"]);
}

#[test]
fn partition_continues_from_a_former_member() {
    let outcomes = [false, true].map(|has_safeguards| {
        let mut cluster = Cluster::new(has_safeguards);
        let (partition, replica) = cluster.fall_back_to_one();
        let expected_epoch = cluster.0.view.partition(partition).unwrap().epoch;
        code_of(cluster.0.apply(Command::AcceptLoss { partition, replica, expected_epoch }))
    });

    assert_eq!(outcomes, ["not_a_replica", "done"]);
}

#[test]
fn recovery_pauses_retention_until_a_limit_is_set() {
    let mut cluster = Cluster::new(true);
    let settings = StreamSettings { retention_ms: 5, ..Default::default() };
    cluster.0.done(Command::CreateStream(CreateStream { settings, ..create("s", 1) }));
    let id = cluster.first_partition("s");
    let paused =
        |view: &View| PausedRetention::of(view.labels(Labelled::Stream(id.stream))?, [0, 0]);

    for lineage in [2, 3] {
        let index = cluster.0.view.index + 1;
        cluster.0.view.begin_lineage(Recovery { lineage, index, ..Recovery::default() });
    }
    cluster
        .0
        .done(Command::AlterStream(AlterStream { retention_bytes: Some(9), ..alter(id.stream) }));

    assert_eq!(cluster.0.view.term(id).unwrap().settings.retention_ms, 0);
    assert_eq!(paused(&cluster.0.view), Some(PausedRetention { bytes: 0, ms: 5 }));
    cluster.0.done(Command::AlterStream(AlterStream { retention_ms: Some(0), ..alter(id.stream) }));
    assert_eq!(paused(&cluster.0.view), None);
}

#[test]
fn adopted_stream_has_no_owner_until_its_replicas_have_reported() {
    let mut cluster = Cluster::new(true);
    let mut adopt = |uuid, name: &str, replicas| {
        let adoption = Adoption {
            uuid: Uuid::from_u128(uuid),
            name: name.to_owned(),
            replicas,
            is_restoring: false,
        };
        cluster.apply(Command::Adopt(adoption))
    };

    assert_eq!(adopt(7, "s", vec![(NodeId::of(1), vec![1])]), "bad_change");
    assert_eq!(adopt(7, "s", vec![(NodeId::of(9), vec![0])]), "node_not_found");
    assert_eq!(adopt(7, "s", Vec::new()), "bad_partition_count");
    assert_eq!(adopt(7, "s", vec![(NodeId::of(1), vec![0]), (NodeId::of(2), vec![1])]), "done");
    assert_eq!(adopt(7, "t", vec![(NodeId::of(1), vec![0])]), "bad_change");
    assert_eq!(adopt(8, "s", vec![(NodeId::of(1), vec![0])]), "stream_exists");

    let view = &cluster.0.view;
    assert!(view.partitions().all(|(.., it)| it.owner().is_none() && it.must_ask.is_some()));
    assert_eq!(View::decode(&view.encode()).unwrap(), *view);
}

#[test]
fn adopted_stream_gets_the_default_replicas_and_policy_once_that_layout_is_in_force() {
    let mut cluster = Cluster::new(true);
    let adopt = |cluster: &mut Cluster, uuid, is_restoring| {
        let uuid = Uuid::from_u128(uuid);
        let replicas = vec![(NodeId::of(1), vec![0])];
        let adoption = Adoption { uuid, name: uuid.to_string(), replicas, is_restoring };
        assert_eq!(cluster.apply(Command::Adopt(adoption)), "done");
        let stream = cluster.0.view.stream(uuid).unwrap();
        (stream.replicas, stream.ack_quorum, stream.policy)
    };

    assert_eq!(adopt(&mut cluster, 7, false), (1, 1, Policy::ServeSettled));
    cluster.apply(Command::BeginDefaults);

    assert_eq!(adopt(&mut cluster, 8, false), (3, 2, Policy::SelfElect));
    assert_eq!(adopt(&mut cluster, 9, true), (1, 1, Policy::ServeSettled));
}

#[test]
fn coordinators_need_the_current_incarnation_of_every_node_to_be_new() {
    let mut cluster = Cluster::new(true);
    let nodes = Vec::from_iter(cluster.0.view.nodes().map(|node| (node.id, node.incarnation)));
    let note = |cluster: &mut Cluster, (node, incarnation)| {
        cluster.apply(Command::NoteVersion { node, incarnation, version: 17 })
    };
    nodes.iter().for_each(|run| _ = note(&mut cluster, *run));
    let Command::RegisterNode(restarted) = register("c", 2, 2) else { unreachable!() };
    cluster.0.done(Command::RegisterNode(restarted));

    note(&mut cluster, nodes[2]);
    assert_eq!(cluster.apply(Command::CreateCoordinators), "node_too_old");
    note(&mut cluster, (nodes[2].0, 2));
    assert_eq!([(); 2].map(|()| cluster.apply(Command::CreateCoordinators)), ["done"; 2]);

    let view = &cluster.0.view;
    let stream = view.stream_by_name(super::TRANSACTIONS_STREAM).unwrap();
    assert_eq!((stream.partitions.len(), stream.replicas), (8, 3));
    assert_eq!((stream.policy, view.streams().count()), (super::Policy::SelfElect, 1));
    let encoded = view.encode();
    assert_eq!((encoded[0], View::decode(&encoded).unwrap()), (10, view.clone()));
    let ids = nodes.iter().map(|(node, _)| u8::try_from(node.get()).unwrap());
    let table = ids.zip([1, 1, 2]).flat_map(|(node, incarnation)| [node, incarnation, 17]);
    assert!(encoded.ends_with(&Vec::from_iter([3].into_iter().chain(table))));
}

#[test]
fn ordinary_stream_with_the_name_of_the_coordinators_stays_what_it_is() {
    let mut cluster = Cluster::new(true);
    for (node, incarnation) in
        Vec::from_iter(cluster.0.view.nodes().map(|it| (it.id, it.incarnation)))
    {
        cluster.apply(Command::NoteVersion { node, incarnation, version: 17 });
    }
    cluster.0.done(Command::CreateStream(create(super::TRANSACTIONS_STREAM, 1)));

    assert_eq!(cluster.apply(Command::CreateCoordinators), "stream_exists");

    let stream = cluster.first_partition(super::TRANSACTIONS_STREAM).stream;
    cluster.0.done(Command::DeleteStream { stream, expected_version: None });
    assert_eq!(cluster.apply(Command::CreateCoordinators), "done");
}
