//! Properties of the state machine: it is deterministic, ids are never reused, each epoch has one
//! owner, and terms only increase.

use std::collections::BTreeMap;

use palisade_engine::Epoch;
use palisade_engine::id::{NodeId, StorageId};
use proptest::prelude::*;
use uuid::Uuid;

use super::{
    Adopted, AlterStream, Command, CreateStream, Done, Duty, ElectOwner, GrowStream, Kept,
    OPERATIONS_MAX, OperationId, Outcome, PartitionId, Policy, Progress, Proposal, Reason,
    RecordOwner, Refusal, RegisterNode, ReplicaSet, StreamKind, StreamSettings, TOMBSTONES_MAX,
    View, Won, decode, encode,
};

pub(super) fn register(name: &str, incarnation: u64, storage: u128) -> Command {
    Command::RegisterNode(RegisterNode {
        name: name.into(),
        rack: "r1".into(),
        incarnation,
        storage: StorageId(storage),
        data_address: "127.0.0.1:1".into(),
        admin_address: "127.0.0.1:2".into(),
        known_as: None,
    })
}

pub(super) fn create(name: &str, partitions: u32) -> CreateStream {
    CreateStream {
        name: name.into(),
        kind: StreamKind::Log,
        partitions,
        replicas: 1,
        ack_quorum: 1,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    }
}

fn proposal(operation: u128, command: Command) -> Proposal {
    Proposal { operation: OperationId(Uuid::from_u128(operation)), command }
}

/// A view that assigns log indexes and operation ids itself.
#[derive(Default)]
pub(super) struct Log {
    pub(super) view: View,
    operation: u128,
}

impl Log {
    pub(super) fn formed() -> Log {
        let mut log = Log::default();
        let voters = vec![("v1".to_owned(), StorageId(1))];
        log.apply(Command::FormCluster { cluster: Uuid::from_u128(99), voters });
        log
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        self.operation += 1;
        let proposal = proposal(self.operation, command);
        self.view.apply(self.view.index + 1, &[proposal]).remove(0)
    }

    /// Returns the progress of the operation that was applied `ago` commands before the last.
    pub(super) fn progress(&self, ago: u128) -> Option<Progress> {
        let id = OperationId(Uuid::from_u128(self.operation - ago));
        self.view.progress(self.view.operation(id).expect("it was recorded"))
    }

    /// Returns the partitions that block the drain applied `ago` commands before the last.
    pub(super) fn kept(&self, ago: u128) -> Vec<Kept> {
        let id = OperationId(Uuid::from_u128(self.operation - ago));
        self.view.kept_in(self.view.operation(id).expect("it was recorded"))
    }

    pub(super) fn done(&mut self, command: Command) -> Done {
        match self.apply(command) {
            Outcome::Done(done) => done,
            Outcome::Refused(refusal) => panic!("{refusal}"),
        }
    }

    pub(super) fn refused(&mut self, command: Command) -> Refusal {
        match self.apply(command) {
            Outcome::Refused(refusal) => refusal,
            Outcome::Done(done) => panic!("{done:?}"),
        }
    }

    pub(super) fn create(&mut self, name: &str, partitions: u32) -> Uuid {
        match self.done(Command::CreateStream(create(name, partitions))) {
            Done::StreamCreated { stream } => stream,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn new_incarnation_gets_new_terms_and_same_incarnation_keeps_its_epochs() {
    let mut log = Log::formed();
    log.done(register("n1", 10, 1));
    let stream = log.create("s", 2);
    let id = PartitionId { stream, index: 1 };
    let node = NodeId::of(1);
    assert_eq!(log.view.partition(id).unwrap().epoch, Epoch::named(1, node));

    log.done(Command::NodeGone { node, incarnation: 10 });
    assert!(log.view.node(node).unwrap().gone);
    assert_eq!(log.view.partition(id).unwrap().owner(), Some(node), "it waits for its owner");
    log.done(register("n1", 10, 1));
    assert_eq!(log.view.partition(id).unwrap().epoch, Epoch::named(1, node));

    log.done(register("n1", 11, 1));
    let partition = log.view.partition(id).unwrap();
    assert_eq!(partition.epoch, Epoch::named(2, node));
    assert_eq!((partition.incarnation, partition.descriptor.term), (11, 2));
    assert_eq!(partition.history.back().unwrap().reason, Reason::NewIncarnation);
    assert_eq!(log.view.grants_for(node).len(), 2);
    assert_eq!(log.view.node(node).unwrap().grants_index, log.view.index);

    let stale = log.refused(register("n1", 10, 1));
    assert_eq!(stale, Refusal::StaleIncarnation { given: 10, found: 11 });
    let stale = log.refused(Command::NodeGone { node, incarnation: 10 });
    assert_eq!(stale, Refusal::StaleIncarnation { given: 10, found: 11 });
    let wiped = log.refused(register("n1", 12, 2));
    assert_eq!(wiped, Refusal::OtherStorage { name: "n1".into() });
}

#[test]
fn deleted_stream_leaves_a_tombstone_and_its_name_is_reused_with_a_new_uuid() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    let first = log.create("s", 3);
    let twice = log.refused(Command::CreateStream(create("s", 1)));
    assert_eq!(twice, Refusal::StreamExists { name: "s".into() });

    let mismatch =
        log.refused(Command::DeleteStream { stream: first, expected_version: Some(1000) });
    assert!(matches!(mismatch, Refusal::VersionMismatch { expected: 1000, .. }));
    log.done(Command::DeleteStream { stream: first, expected_version: None });
    let second = log.create("s", 3);

    assert_ne!(first, second);
    assert!(log.view.tombstone(first).is_some());
    assert_eq!(log.view.tombstone(second), None);
    assert_eq!(log.view.partition_count(), 3);
    assert!(
        log.view.grants_for(NodeId::of(1)).iter().all(|grant| grant.partition.stream == second)
    );
}

// A cluster that constantly creates and deletes streams must always be able to delete.
#[test]
fn oldest_tombstones_are_dropped_at_the_limit() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    log.view.index = TOMBSTONES_MAX;
    let old = |number: u64| (Uuid::from_u128(number.into()), number);
    log.view.deleted = (1..=TOMBSTONES_MAX).map(old).collect();
    let stream = log.create("orders", 1);

    log.done(Command::DeleteStream { stream, expected_version: None });

    assert!(log.view.tombstone(stream).is_some());
    assert_eq!(log.view.tombstone(old(1).0), None);
    assert!(log.view.tombstone(old(TOMBSTONES_MAX).0).is_some());
    let left = log.view.deleted.len() as u64;
    assert!((TOMBSTONES_MAX * 3 / 4..TOMBSTONES_MAX).contains(&left), "{left}");
}

#[test]
fn an_election_names_the_epoch_it_saw_and_a_term_has_one_owner_at_ballot_zero() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    log.done(register("n2", 1, 2));
    let partition = PartitionId { stream: log.create("s", 1), index: 0 };
    let owner = log.view.partition(partition).unwrap().owner().unwrap();
    let elect = |expected_epoch| {
        Command::ElectOwner(ElectOwner { partition, expected_epoch, reason: Reason::Requested })
    };

    log.done(elect(Epoch::named(1, owner)));
    let late = log.refused(elect(Epoch::named(1, owner)));
    let found = Epoch::named(2, owner);
    assert_eq!(late, Refusal::EpochMismatch { expected: Epoch::named(1, owner), found });

    let second = Command::RecordOwner(RecordOwner {
        partition,
        expected_epoch: found,
        epoch: Epoch::named(2, NodeId::of(3 - owner.get())),
        incarnation: 1,
        evidence: "none".into(),
    });
    assert!(matches!(log.refused(second), Refusal::EpochMismatch { .. }));
    assert_eq!(log.view.partition(partition).unwrap().epoch, found);

    log.done(Command::NodeGone { node: owner, incarnation: 1 });
    let nobody = log.refused(elect(found));
    assert_eq!(nobody, Refusal::TooFewNodes { needed: 1, live: 0 });
}

#[test]
fn retry_gets_the_original_outcome_and_stored_outcomes_are_bounded() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    let one = proposal(1 << 100, Command::CreateStream(create("s", 1)));
    let next = log.view.index + 1;
    let first = log.view.apply(next, &[one.clone(), one.clone()]);
    assert_eq!(first[0], first[1]);
    let other = proposal(1 << 100, Command::CreateStream(create("t", 1)));
    let reused = log.view.apply(next + 1, &[other]);
    assert_eq!(reused, [Outcome::Refused(Refusal::OperationReused)]);

    for _ in 0..OPERATIONS_MAX + 5 {
        log.refused(Command::CreateStream(create("s", 1)));
    }

    assert_eq!(log.view.operations.lengths(), [OPERATIONS_MAX; 2]);
    assert!(log.view.operation(one.operation).is_none(), "the oldest was dropped");
    let last = OperationId(Uuid::from_u128(log.operation));
    assert_eq!(log.view.operation(last).unwrap().id, last);
}

#[test]
fn dry_run_changes_nothing_and_has_the_same_outcome() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    let before = log.view.clone();

    let tried = log.view.dry_run(&Command::CreateStream(create("s", 4)));

    assert_eq!(log.view, before);
    assert_eq!(tried, log.apply(Command::CreateStream(create("s", 4))));
}

#[test]
fn unknown_version_or_truncated_bytes_are_rejected() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    let mut bytes = log.view.encode();

    for cut in 0..bytes.len() {
        assert!(View::decode(&bytes[..cut]).is_err(), "cut at {cut}");
    }
    bytes[0] += 1;
    assert!(View::decode(&bytes).is_err());
    let command = encode(&proposal(7, Command::Noop));
    assert_eq!(decode::<Proposal>(&command).unwrap(), proposal(7, Command::Noop));
}

/// Generates any command. The arguments come from small ranges so that commands interact.
pub(super) fn command() -> impl Strategy<Value = Command> {
    let partition = || {
        (0u64..6, 0u32..4).prop_map(|(counter, index)| PartitionId {
            stream: super::apply::derive_uuid(Uuid::from_u128(99), counter),
            index,
        })
    };
    let epoch = || {
        (1u32..4, 0u32..4).prop_map(|(term, node)| {
            NodeId::new(node).map_or(Epoch::promise_of(term), |owner| Epoch::named(term, owner))
        })
    };
    prop_oneof![
        (1u64..5, 0usize..4).prop_map(|(run, n)| register(["a", "b", "c", "d"][n], run, n as u128)),
        (1u32..6, 1u64..5).prop_map(|(node, incarnation)| Command::NodeGone {
            node: NodeId::of(node),
            incarnation
        }),
        (0usize..3, 0u32..5, 1u8..4, 1u8..4).prop_map(|(n, count, replicas, ack_quorum)| {
            let create = create(["s", "t", "u/"][n], count);
            Command::CreateStream(CreateStream { replicas, ack_quorum, ..create })
        }),
        (partition(), prop::collection::vec(1u32..5, 1..4)).prop_map(|(partition, nodes)| {
            let replicas = nodes.into_iter().map(NodeId::of).collect();
            Command::ChangeReplicas { partition, expected_epoch: None, replicas }
        }),
        (partition(), epoch())
            .prop_map(|(partition, epoch)| Command::JoinReplicas(vec![(partition, epoch)])),
        (partition(), 1u32..5).prop_map(|(partition, node)| {
            Command::HandOver { partition, expected_epoch: None, to: NodeId::of(node) }
        }),
        (partition(), epoch(), 1u32..5).prop_map(|(partition, expected_epoch, node)| {
            Command::AcceptLoss { partition, expected_epoch, replica: NodeId::of(node) }
        }),
        (partition(), 1u32..6, 1u32..5).prop_map(|(partition, term, node)| {
            let epoch = Epoch::named(term, NodeId::of(node));
            let evidence = "told".to_owned();
            Command::RecordOwners(vec![Won {
                partition,
                epoch,
                incarnation: 1,
                start: None,
                evidence,
            }])
        }),
        (partition(), 1u32..6).prop_map(|id| Command::SettleTerms(vec![id])),
        (1u32..5, 0usize..4).prop_map(|(node, duty)| {
            let duty = [Duty::Serving, Duty::Drained, Duty::Retired, Duty::Emptying][duty];
            Command::SetDuty { node: NodeId::of(node), duty, expected_version: None }
        }),
        partition()
            .prop_map(|id| Command::DeleteStream { stream: id.stream, expected_version: None }),
        (partition(), epoch()).prop_map(|(partition, expected_epoch)| {
            let reason = Reason::OwnerGone;
            Command::ElectOwner(ElectOwner { partition, expected_epoch, reason })
        }),
        (partition(), epoch(), epoch(), 1u64..5).prop_map(|(partition, expected, won, run)| {
            Command::RecordOwner(RecordOwner {
                partition,
                expected_epoch: expected,
                epoch: Epoch::from_packed(won.packed() | u64::from(run % 2 == 0) << 24),
                incarnation: run,
                evidence: "told".into(),
            })
        }),
        Just(Command::Noop),
    ]
}

proptest! {
    #[test]
    fn views_are_deterministic_survive_a_snapshot_and_keep_one_owner_an_epoch(
        commands in prop::collection::vec(command(), 1..120),
        snapshot_at in 0usize..120,
    ) {
        let mut log = Log::formed();
        let mut other = Log::formed();
        // The incarnation that owned each epoch of each partition, over the whole test (I1).
        let mut owners: BTreeMap<(PartitionId, Epoch), u64> = BTreeMap::new();
        let mut last: BTreeMap<PartitionId, Epoch> = BTreeMap::new();

        for (place, command) in commands.into_iter().enumerate() {
            if place == snapshot_at {
                other.view = View::decode(&other.view.encode()).unwrap();
            }
            let outcome = log.apply(command.clone());
            prop_assert_eq!(&outcome, &other.apply(command));
            prop_assert_eq!(&log.view, &other.view);
            for (id, _, partition) in log.view.partitions() {
                let before = last.insert(id, partition.epoch).unwrap_or(Epoch::NONE);
                prop_assert!(partition.epoch >= before, "an epoch decreased");
                prop_assert_eq!(partition.epoch.term(), partition.descriptor.term);
                if partition.owner().is_some() {
                    let run = *owners.entry((id, partition.epoch)).or_insert(partition.incarnation);
                    prop_assert_eq!(run, partition.incarnation, "an epoch changed its incarnation");
                }
                let set = &partition.descriptor.replica_set;
                prop_assert!((1..=set.len()).contains(&partition.descriptor.ack_quorum.into()));
                let sealed = partition.descriptor.seal_sets.len();
                prop_assert!(sealed <= 2, "{sealed} sets wait to be sealed");
                prop_assert!(log.view.tombstone(id.stream).is_none(), "a deleted uuid is in use");
            }
        }
        let mut rebuilt = log.view.clone();
        rebuilt.derive();
        prop_assert_eq!(rebuilt, log.view, "the indexes differ from the stored state");
    }
}

pub(super) fn alter(stream: Uuid) -> AlterStream {
    AlterStream {
        stream,
        expected_version: None,
        policy: None,
        segment_bytes: None,
        retention_bytes: None,
        retention_ms: None,
    }
}

#[test]
fn policy_change_starts_new_terms_and_settings_change_keeps_epochs() {
    let mut log = Log::formed();
    log.done(register("n1", 10, 1));
    let stream = log.create("s", 2);
    let node = NodeId::of(1);
    let kept = AlterStream { retention_ms: Some(5), ..alter(stream) };

    log.done(Command::AlterStream(AlterStream { retention_bytes: Some(7), ..alter(stream) }));
    log.done(Command::AlterStream(kept));

    let grants = log.view.grants_for(node);
    assert_eq!(log.view.node(node).unwrap().grants_index, log.view.index, "they are pushed");
    assert_eq!((grants[1].settings.retention_bytes, grants[1].settings.retention_ms), (7, 5));
    assert_eq!(grants[1].epoch, Epoch::named(1, node));

    let policy = Some(Policy::FailClosed);
    log.done(Command::AlterStream(AlterStream { policy, ..alter(stream) }));

    let grants = log.view.grants_for(node);
    assert_eq!((grants.len(), grants[1].policy), (2, Policy::FailClosed));
    assert_eq!(grants[1].descriptor.policy, Policy::FailClosed, "replicas promise it");
    assert_eq!(grants[1].epoch, Epoch::named(2, node));
    let refused = AlterStream { policy: Some(Policy::SelfElect), ..alter(stream) };
    let refused = log.refused(Command::AlterStream(refused));
    assert_eq!(refused, Refusal::SelfElectNotAllowed { replicas: 1, ack_quorum: 1 });
}

#[test]
fn stream_grows_by_appending_partitions_and_never_shrinks() {
    let mut log = Log::formed();
    log.done(register("n1", 10, 1));
    log.done(register("n2", 10, 2));
    let stream = log.create("s", 2);
    let version = log.view.stream(stream).unwrap().version;
    let grow = |partitions, expected_version| {
        Command::GrowStream(GrowStream { stream, partitions, expected_version })
    };
    let first = log.view.partition(PartitionId { stream, index: 0 }).cloned();

    log.done(grow(5, Some(version)));

    assert_eq!(log.view.partition(PartitionId { stream, index: 0 }).cloned(), first);
    assert_eq!(
        (log.view.partition_count(), log.view.stream(stream).unwrap().partitions.len()),
        (5, 5)
    );
    let owned = (log.view.owned_count(NodeId::of(1)), log.view.owned_count(NodeId::of(2)));
    assert!(owned == (2, 3) || owned == (3, 2), "{owned:?}");
    let found = log.view.index;
    let stale = log.refused(grow(6, Some(version)));
    assert_eq!(stale, Refusal::VersionMismatch { expected: version, found });
    for partitions in [0, 4, 5] {
        let refused = log.refused(grow(partitions, None));
        assert_eq!(refused, Refusal::OnlyGrows { partitions, found: 5 });
    }
    assert!(matches!(log.refused(grow(u32::MAX, None)), Refusal::BadPartitionCount { .. }));
}

// PROTOCOL 27: a sole replica becomes owner again only after it reports that it is still the only
// one.
#[test]
fn lost_terms_reported_by_replicas_are_adopted_once() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    log.done(register("n2", 1, 2));
    let stream = log.create("s", 1);
    let partition = PartitionId { stream, index: 0 };
    let index = log.view.index + 1;
    let recovery = super::Recovery { lineage: 2, index, voter: "v1".into(), ..Default::default() };
    log.view.begin_lineage(recovery);
    let found = log.view.partition(partition).unwrap().clone();
    let alone = found.descriptor.seal_sets[0].clone();
    let adopted = |replica_set: &ReplicaSet, seal_sets: &[ReplicaSet]| {
        Command::AdoptTerms(vec![Adopted {
            partition,
            expected_epoch: found.epoch,
            replica_set: replica_set.clone(),
            loss_generation: 3,
            seal_sets: seal_sets.to_vec(),
            promised: found.epoch.term() + 10,
        }])
    };
    let change = Command::ChangeReplicas {
        partition,
        expected_epoch: None,
        replicas: vec![NodeId::of(1), NodeId::of(2)],
    };
    assert_eq!(log.refused(change), Refusal::ChangeUnderWay);
    let mut other = log.view.clone();

    assert_eq!(
        log.done(adopted(&alone, std::slice::from_ref(&alone))),
        Done::Changed { partitions: 1 }
    );
    let taken = log.view.partition(partition).unwrap();
    assert_eq!((taken.owner(), taken.must_ask), (Some(alone.0[0].0), None));
    assert_eq!(taken.epoch.term(), found.epoch.term() + 11);
    assert_eq!(taken.descriptor.loss_generation, 3);
    assert_eq!(
        log.done(adopted(&alone, std::slice::from_ref(&alone))),
        Done::Changed { partitions: 0 }
    );

    // A second replica was added in a lost term and may hold newer records.
    let storage = |node: u32| StorageId(node.into());
    let both = ([1, 2].map(|node| (NodeId::of(node), storage(node))).to_vec(), 1);
    let operation = OperationId(Uuid::from_u128(99));
    let command = adopted(&both, &[alone, both.clone()]);
    other.apply(other.index + 1, &[Proposal { operation, command }]);
    let taken = other.partition(partition).unwrap();
    assert_eq!((taken.owner(), taken.descriptor.seal_sets.len()), (None, 2));
}

// The lost voters may have assigned terms and ids that the survivor never saw.
#[test]
fn new_lineage_skips_the_ids_and_terms_that_lost_voters_may_have_assigned() {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    log.create("s", 3);
    let before = log.view.clone();

    let index = before.index + 5;
    let recovery = super::Recovery { lineage: 2, index, voter: "v1".into(), ..Default::default() };
    log.view.begin_lineage(recovery.clone());

    for (id, _, partition) in log.view.partitions() {
        let old = before.partition(id).unwrap();
        assert!(partition.epoch.term() > old.epoch.term() + 1000, "{}", partition.epoch);
        assert_eq!(partition.descriptor.replica_set, old.descriptor.replica_set);
        assert_eq!(
            (partition.owner(), partition.must_ask),
            (None, Some(1)),
            "a sole replica waits too"
        );
    }
    assert_eq!(log.view.recoveries().collect::<Vec<_>>(), [&recovery]);
    assert_eq!(View::decode(&log.view.encode()).unwrap(), log.view);
    log.done(register("n2", 1, 2));
    assert!(log.view.node_by_name("n2").unwrap().id.get() > 1000);
    // n3 and n4 registered with the lost voters. n5 claims an id that is already in use again.
    for (name, known_as, expected) in [("n3", 7, Some(7)), ("n4", 8, Some(8)), ("n5", 7, None)] {
        let Command::RegisterNode(register) = register(name, 1, 2) else { panic!() };
        let known_as = Some(NodeId::of(known_as));
        log.done(Command::RegisterNode(RegisterNode { known_as, ..register }));
        let found = log.view.node_by_name(name).unwrap().id.get();
        assert!(expected.map_or(found > 1000, |expected| found == expected), "{name}: {found}");
    }
    log.view.unclaimed = super::Unclaimed::default();
    log.create("t", 1);
    let uuids: std::collections::BTreeSet<_> = log.view.streams().map(|s| s.uuid).collect();
    assert_eq!(uuids.len(), 2);
}
