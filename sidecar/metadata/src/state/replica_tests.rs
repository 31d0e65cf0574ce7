//! Tests of replica set changes: which sets a term seals, when a change settles, and what the
//! history keeps.

use palisade_engine::cluster::LogPoint;
use palisade_engine::id::NodeId;
use palisade_engine::{Epoch, Offset};

use super::apply_tests::{Log, create, register};
use super::{
    AlterStream, Command, CopiesTold, CreateStream, Done, Duty, ElectOwner, HISTORY_MAX, Kept,
    KeptBecause, Moved, Partition, PartitionId, Policy, Progress, Reason, Refusal, Stage, Won,
};

fn with_nodes(nodes: u32) -> Log {
    let mut log = Log::formed();
    for node in 1..=nodes {
        log.done(register(&format!("n{node}"), 1, node.into()));
    }
    log
}

fn replicated(replicas: u8, ack_quorum: u8, policy: Policy) -> CreateStream {
    CreateStream { replicas, ack_quorum, policy, ..create("s", 1) }
}

/// Creates a stream with one partition, and returns the partition and its replicas.
fn one(log: &mut Log, replicas: u8, ack_quorum: u8) -> (PartitionId, Vec<NodeId>) {
    let create = Command::CreateStream(replicated(replicas, ack_quorum, Policy::ServeSettled));
    let Done::StreamCreated { stream } = log.done(create) else { panic!() };
    let id = PartitionId { stream, index: 0 };
    let set = nodes(log.view.partition(id).unwrap());
    win(log, id, set[0]);
    (id, set)
}

fn nodes(partition: &Partition) -> Vec<NodeId> {
    partition.descriptor.replica_set.iter().map(|(node, _)| *node).collect()
}

fn change(partition: PartitionId, replicas: &[NodeId]) -> Command {
    let replicas = replicas.to_vec();
    Command::ChangeReplicas { partition, expected_epoch: None, replicas }
}

/// Changes the replica set and reports the learners as caught up at once.
fn change_now(log: &mut Log, id: PartitionId, replicas: &[NodeId]) {
    let before = log.view.partition(id).unwrap().epoch;
    log.done(change(id, replicas));
    assert_eq!(
        log.view.partition(id).unwrap().epoch,
        before,
        "no new term before the learners catch up"
    );
    assert_eq!(log.done(Command::JoinReplicas(vec![(id, before)])), CHANGED);
}

const CHANGED: Done = Done::Changed { partitions: 1 };

fn win(log: &mut Log, id: PartitionId, node: NodeId) -> Epoch {
    let term = log.view.partition(id).unwrap().descriptor.term;
    let epoch = Epoch::named(term, node);
    let evidence = "told".to_owned();
    let won = Won { partition: id, epoch, incarnation: 1, start: None, evidence };
    assert_eq!(log.done(Command::RecordOwners(vec![won])), Done::Changed { partitions: 1 });
    epoch
}

#[test]
fn a_new_stream_names_replicas_and_successors_and_elects_its_first_owner() {
    let mut log = with_nodes(3);

    let few = log.refused(Command::CreateStream(replicated(4, 2, Policy::ServeSettled)));
    assert_eq!(few, Refusal::TooFewNodes { needed: 4, live: 3 });
    for (replicas, quorum) in [(2, 2), (3, 3), (2, 1), (255, 1)] {
        let refused =
            log.refused(Command::CreateStream(replicated(replicas, quorum, Policy::SelfElect)));
        assert!(matches!(refused, Refusal::SelfElectNotAllowed { .. }), "{refused}");
    }
    let create = Command::CreateStream(replicated(3, 2, Policy::SelfElect));
    let Done::StreamCreated { stream } = log.done(create) else { panic!() };

    let partition = log.view.partition(PartitionId { stream, index: 0 }).unwrap();
    assert_eq!((partition.owner(), partition.epoch), (None, Epoch::promise_of(1)));
    assert_eq!(partition.descriptor.successors, nodes(partition));
    assert!((1..=3).all(|node| log.view.replica_count(NodeId::of(node)) == 1));
    assert!(log.view.is_replicated());
}

// PROTOCOL 18 to 20.
#[test]
fn a_change_of_replicas_is_sealed_with_the_old_set_until_it_has_settled() {
    let mut log = with_nodes(4);
    let (id, old) = one(&mut log, 3, 2);
    let outsider = NodeId::of((1..=4).find(|node| !old.contains(&NodeId::of(*node))).unwrap());
    let new = vec![old[1], old[2], outsider];

    change_now(&mut log, id, &new);
    let partition = log.view.partition(id).unwrap();
    assert_eq!((partition.owner(), partition.descriptor.seal_sets.len()), (None, 1));
    assert!(partition.descriptor.seal_sets[0].0.iter().map(|(node, _)| node).eq(&old));
    assert_eq!(log.refused(change(id, &[old[1], old[2]])), Refusal::ChangeUnderWay);

    let first = win(&mut log, id, old[1]);
    let elect = ElectOwner { partition: id, expected_epoch: first, reason: Reason::OwnerGone };
    log.done(Command::ElectOwners(vec![elect.clone(), elect]));
    assert_eq!(log.view.partition(id).unwrap().descriptor.seal_sets.len(), 2, "both may commit");
    win(&mut log, id, old[2]);
    let late = log.done(Command::SettleTerms(vec![(id, first.term())]));
    assert_eq!(late, Done::Changed { partitions: 0 });
    assert_eq!(log.refused(change(id, &[old[1], old[2]])), Refusal::ChangeUnderWay);

    log.done(Command::SettleTerms(vec![(id, first.term() + 1)]));
    log.done(change(id, &[old[1], old[2]]));
    let partition = log.view.partition(id).unwrap();
    assert!(partition.descriptor.seal_sets[0].0.iter().map(|(node, _)| node).eq(&new));
    assert_eq!(log.view.replica_count(outsider), 1, "its promise is still needed");
    let last = win(&mut log, id, old[1]);
    log.done(Command::SettleTerms(vec![(id, last.term())]));
    assert_eq!(log.view.replica_count(outsider), 0);
}

#[test]
fn a_change_that_cannot_settle_is_withdrawn_and_seals_both_sets() {
    let mut log = with_nodes(4);
    let (id, old) = one(&mut log, 3, 2);
    let outsider = NodeId::of((1..=4).find(|node| !old.contains(&NodeId::of(*node))).unwrap());
    change_now(&mut log, id, &[old[0], old[1], outsider]);

    log.done(change(id, &old));

    let partition = log.view.partition(id).unwrap();
    assert_eq!(nodes(partition), old);
    assert_eq!(partition.descriptor.seal_sets.len(), 2);
}

#[test]
fn new_set_keeps_enough_old_members_and_names_only_serving_nodes() {
    let mut log = with_nodes(5);
    let (id, old) = one(&mut log, 3, 2);
    let outsiders: Vec<_> = (1..=5).map(NodeId::of).filter(|node| !old.contains(node)).collect();

    let expected_epoch = log.view.partition(id).unwrap().epoch;
    let reason = Reason::OwnerGone;
    log.done(Command::ElectOwner(ElectOwner { partition: id, expected_epoch, reason }));
    // There is no owner to catch the new replicas up.
    let too_new = log.refused(change(id, &[old[0], outsiders[0], outsiders[1]]));
    assert_eq!(too_new, Refusal::TooFewNodes { needed: 2, live: 1 });
    let twice = log.refused(change(id, &[old[0], old[0], old[1]]));
    assert_eq!(twice, Refusal::BadReplicas { replicas: 2, least: 2, most: 16 });
    log.done(Command::NodeGone { node: outsiders[0], incarnation: 1 });
    let gone = log.refused(change(id, &[old[0], old[1], outsiders[0]]));
    assert!(matches!(gone, Refusal::NotAReplica { .. }));
}

#[test]
fn unclean_election_raises_the_loss_generation_and_stays_in_the_history() {
    let mut log = with_nodes(3);
    let (id, set) = one(&mut log, 3, 2);
    let epoch = log.view.partition(id).unwrap().epoch;
    let accept =
        |expected_epoch| Command::AcceptLoss { partition: id, expected_epoch, replica: set[2] };
    assert!(matches!(log.refused(accept(Epoch::NONE)), Refusal::EpochMismatch { .. }));
    assert!(matches!(log.refused(accept(epoch)), Refusal::NothingLost { .. }));
    log.done(Command::NodeGone { node: set[0], incarnation: 1 });
    assert!(matches!(log.refused(accept(epoch)), Refusal::NothingLost { .. }), "two are enough");
    log.done(Command::NodeGone { node: set[1], incarnation: 1 });

    log.done(accept(epoch));
    for _ in 0..2 * HISTORY_MAX {
        let expected_epoch = log.view.partition(id).unwrap().epoch;
        let reason = Reason::Requested;
        log.done(Command::ElectOwner(ElectOwner { partition: id, expected_epoch, reason }));
    }

    let partition = log.view.partition(id).unwrap();
    assert_eq!((partition.owner(), partition.descriptor.loss_generation), (Some(set[2]), 1));
    assert!(partition.history.iter().any(|past| past.reason == Reason::LossAccepted));
    assert!(partition.history.len() <= HISTORY_MAX);
    for node in [set[0], set[1]] {
        log.done(register(&format!("n{}", node.get()), 2, node.get().into()));
    }
    // The survivor acknowledges alone until both other replicas have its records.
    log.done(change(id, &[set[2], set[0], set[1]]));
    let partition = log.view.partition(id).unwrap();
    assert_eq!((nodes(partition), partition.descriptor.ack_quorum), (vec![set[2], set[0]], 1));
    let epoch = win(&mut log, id, set[2]);
    let join = Command::JoinReplicas(vec![(id, epoch)]);
    assert_eq!(log.done(join.clone()), Done::Changed { partitions: 0 }, "one at a time");
    log.done(Command::SettleTerms(vec![(id, epoch.term())]));
    assert_eq!(log.done(join), CHANGED);
    let partition = log.view.partition(id).unwrap();
    assert_eq!((partition.descriptor.ack_quorum, partition.descriptor.loss_generation), (2, 1));
}

#[test]
fn change_with_learners_is_exclusive_and_can_be_cancelled() {
    let mut log = with_nodes(4);
    let (id, old) = one(&mut log, 3, 2);
    let outsider = NodeId::of((1..=4).find(|node| !old.contains(&NodeId::of(*node))).unwrap());
    let new = [old[0], old[1], outsider];

    log.done(change(id, &new));
    log.done(change(id, &new));
    assert_eq!(log.refused(change(id, &[old[0], outsider])), Refusal::ChangeUnderWay);
    let grant = log.view.grant(id).unwrap();
    assert!(grant.joining.unwrap().0.iter().map(|(node, _)| node).eq(&new));
    assert_eq!(log.view.replica_count(outsider), 1);

    log.done(change(id, &old));

    let partition = log.view.partition(id).unwrap();
    assert_eq!((partition.epoch.term(), &partition.joining), (1, &None));
    assert_eq!(log.view.replica_count(outsider), 0);
}

#[test]
fn no_command_deposes_an_owner_if_no_successor_can_be_elected() {
    let mut log = with_nodes(4);
    // With an ack quorum of 1, all three replicas must promise the next term.
    let (id, set) = one(&mut log, 3, 1);
    let outsider = NodeId::of((1..=4).find(|node| !set.contains(&NodeId::of(*node))).unwrap());
    log.done(Command::NodeGone { node: set[2], incarnation: 1 });
    let few = Refusal::TooFewNodes { needed: 3, live: 2 };

    let to = Command::HandOver { partition: id, expected_epoch: None, to: set[1] };
    assert_eq!(log.refused(to.clone()), few);
    assert_eq!(log.refused(change(id, &[set[0], set[1], outsider])), few);
    let alter = Command::AlterStream(AlterStream {
        stream: id.stream,
        expected_version: None,
        policy: Some(Policy::FailClosed),
        segment_bytes: None,
        retention_bytes: None,
        retention_ms: None,
    });
    assert_eq!(log.refused(alter), few);

    assert_eq!(log.view.partition(id).unwrap().owner(), Some(set[0]));
    log.done(register(&format!("n{}", set[2].get()), 2, set[2].get().into()));
    log.done(to);
}

#[test]
fn a_drained_node_gets_nothing_new_and_only_an_empty_one_is_retired() {
    let mut log = with_nodes(3);
    let (id, set) = one(&mut log, 2, 1);
    let duty = |node, duty| Command::SetDuty { node, duty, expected_version: None };

    let busy = log.refused(duty(set[1], Duty::Retired));
    assert!(matches!(busy, Refusal::NodeInUse { replicas: 1, .. }));
    log.done(duty(set[1], Duty::Drained));
    log.refused(duty(set[1], Duty::Retired));
    log.done(Command::CreateStream(CreateStream { partitions: 6, ..create("t", 1) }));
    assert_eq!(log.view.replica_count(set[1]), 1);

    log.done(change(id, &[set[0]]));
    assert!(matches!(log.refused(duty(set[1], Duty::Retired)), Refusal::NodeInUse { .. }));
    let last = win(&mut log, id, set[0]);
    log.done(Command::SettleTerms(vec![(id, last.term())]));
    log.done(duty(set[1], Duty::Retired));
    let name = format!("n{}", set[1].get());
    let back = log.refused(register(&name, 2, set[1].get().into()));
    assert_eq!(back, Refusal::NodeRetired { name: name.clone() });
    assert_eq!(log.refused(duty(set[1], Duty::Serving)), Refusal::NodeRetired { name });
}

#[test]
fn hand_over_target_must_be_a_replica() {
    let mut log = with_nodes(4);
    let (partition, set) = one(&mut log, 3, 2);
    let outsider = NodeId::of((1..=4).find(|node| !set.contains(&NodeId::of(*node))).unwrap());
    let to = |to| Command::HandOver { partition, expected_epoch: None, to };

    assert!(matches!(log.refused(to(outsider)), Refusal::NotAReplica { .. }));
    log.done(to(set[0]));
    assert_eq!(log.view.partition(partition).unwrap().epoch.term(), 1, "it owns it already");
    log.done(to(set[2]));

    let found = log.view.partition(partition).unwrap();
    assert_eq!((found.owner(), found.wanted), (None, Some(set[2])));
    assert_eq!(found.deposed.map(|before| (before.node, before.incarnation)), Some((set[0], 1)));
    assert!(log.view.electing().eq([partition]));
}

#[test]
fn background_work_reports_its_progress() {
    let mut log = with_nodes(4);
    let (id, set) = one(&mut log, 3, 2);
    let outsider = NodeId::of((1..=4).find(|node| !set.contains(&NodeId::of(*node))).unwrap());
    let epoch = log.view.partition(id).unwrap().epoch;
    let under_way = |left, all| Some(Progress { stage: Stage::UnderWay, left, all });
    let finished = |all| Some(Progress { stage: Stage::Finished, left: 0, all });

    log.done(change(id, &[outsider, set[1], set[2]]));
    assert_eq!(log.progress(0), under_way(1, 1));
    log.done(Command::JoinReplicas(vec![(id, epoch)]));
    assert_eq!(log.progress(1), under_way(1, 1), "no owner is elected yet");
    let won = win(&mut log, id, outsider);
    log.done(Command::SettleTerms(vec![(id, won.term())]));
    assert_eq!(log.progress(3), finished(1));

    let duty = |duty| Command::SetDuty { node: outsider, duty, expected_version: None };
    log.done(duty(Duty::Emptying));
    assert_eq!(log.progress(0), under_way(1, 1));
    log.done(duty(Duty::Serving));
    assert_eq!(log.progress(1).map(|progress| progress.stage), Some(Stage::Replaced));
    assert_eq!(log.progress(0), None, "the command starts no background work");

    log.done(Command::HandOver { partition: id, expected_epoch: None, to: set[1] });
    assert_eq!(log.progress(0), under_way(1, 1));
    win(&mut log, id, set[1]);
    assert_eq!(log.progress(1), finished(1));
}

#[test]
fn preferred_owner_follows_the_last_operator_command() {
    let mut log = with_nodes(4);
    let (partition, set) = one(&mut log, 3, 2);
    let outsider = NodeId::of((1..=4).find(|node| !set.contains(&NodeId::of(*node))).unwrap());
    let preferred = |log: &Log| log.view.partition(partition).unwrap().preferred_owner();
    let to = |to| Command::HandOver { partition, expected_epoch: None, to };
    let expected_epoch = log.view.partition(partition).unwrap().epoch;
    let reason = Reason::OwnerGone;
    log.done(Command::ElectOwner(ElectOwner { partition, expected_epoch, reason }));
    let epoch = win(&mut log, partition, set[1]);
    assert!(log.view.is_away(partition));

    log.done(to(set[1]));
    assert_eq!(log.view.partition(partition).unwrap().epoch, epoch, "it owns it already");
    assert_eq!(preferred(&log), Some(set[1]));
    assert!(!log.view.is_away(partition), "the owner is now the preferred one");

    change_now(&mut log, partition, &[set[2], set[1], outsider]);
    assert_eq!(preferred(&log), Some(set[2]), "the first that was named");
    let epoch = win(&mut log, partition, set[2]);
    log.done(Command::SettleTerms(vec![(partition, epoch.term())]));

    // An automatic reassignment does not change the operator's preference.
    log.done(to(outsider));
    let expected_epoch = win(&mut log, partition, outsider);
    let moved = Moved { partition, expected_epoch, from: set[1], to: set[0] };
    log.done(Command::SettleTerms(vec![(partition, expected_epoch.term())]));
    assert_eq!(log.done(Command::MoveReplicas(vec![moved])), CHANGED);
    assert_eq!(log.done(Command::JoinReplicas(vec![(partition, expected_epoch)])), CHANGED);
    assert_eq!(preferred(&log), Some(outsider));
}

/// An owner that elected itself during a majority loss appears in the history, even if it was gone
/// before the majority returned.
#[test]
fn history_lists_a_self_elected_owner_that_the_voters_never_saw() {
    let mut log = with_nodes(3);
    let (id, set) = one(&mut log, 3, 2);
    let unseen = Epoch::from_packed(Epoch::named(1, set[1]).packed() | 1 << 24);
    let elect = |expected_epoch| {
        Command::ElectOwner(ElectOwner {
            partition: id,
            expected_epoch,
            reason: Reason::NewIncarnation,
        })
    };

    for term in [2, 3] {
        log.done(elect(log.view.partition(id).unwrap().epoch));
        let start = Some(LogPoint { epoch: unseen, end: Offset(9) });
        let epoch = Epoch::named(term, set[2]);
        let evidence = "told".to_owned();
        let won = Won { partition: id, epoch, incarnation: 1, start, evidence };
        assert_eq!(log.done(Command::RecordOwners(vec![won])), CHANGED);
    }

    let history = &log.view.partition(id).unwrap().history;
    assert!(history.iter().map(|past| past.epoch).is_sorted(), "{history:?}");
    let seen: Vec<_> = history.iter().filter(|past| past.epoch == unseen).collect();
    assert_eq!(seen.len(), 1, "once: {history:?}");
    assert_eq!(seen[0].reason, Reason::SelfElected);
}

// With two replicas and an ack quorum of 1, no fail-over would be possible without both.
#[test]
fn set_grown_from_a_sole_replica_acknowledges_by_majority() {
    let mut log = with_nodes(3);
    let create = Command::CreateStream(replicated(1, 1, Policy::ServeSettled));
    let Done::StreamCreated { stream } = log.done(create) else { panic!() };
    let id = PartitionId { stream, index: 0 };
    let set = nodes(log.view.partition(id).unwrap());
    let others: Vec<_> = (1..=3).map(NodeId::of).filter(|node| *node != set[0]).collect();

    log.done(change(id, &[set[0], others[0], others[1]]));

    let joining = log.view.partition(id).unwrap().joining.as_ref().unwrap();
    assert_eq!((joining.0.len(), joining.1), (3, 2));
}

#[test]
fn emptying_node_lists_replicas_without_a_destination() {
    let mut log = with_nodes(3);
    let (_, set) = one(&mut log, 3, 2);
    let node = set[0];
    log.done(Command::SetDuty { node, duty: Duty::Emptying, expected_version: None });
    let kept = |log: &Log| log.view.kept_by(log.view.node(node).unwrap());

    assert!(
        kept(&log).iter().any(|kept| kept.reason == KeptBecause::NoOtherNode),
        "{:?}",
        kept(&log)
    );
    log.done(register("n4", 1, 4));

    assert!(
        kept(&log).iter().all(|kept| kept.reason != KeptBecause::NoOtherNode),
        "{:?}",
        kept(&log)
    );
}

#[test]
fn drain_operation_lists_the_partitions_that_block_it() {
    let mut log = with_nodes(3);
    let (_, set) = one(&mut log, 3, 2);
    let duty = |duty| Command::SetDuty { node: set[0], duty, expected_version: None };

    log.done(duty(Duty::Drained));

    let kept = log.kept(0);
    // The other nodes have not yet reported that their replicas are open.
    assert!(matches!(&kept[..], [Kept { reason: KeptBecause::NodeAway { .. }, .. }]), "{kept:?}");
    let opened = |node| CopiesTold { node, incarnation: 1, failed: Vec::new(), well: Vec::new() };
    log.done(Command::NoteCopies(vec![opened(set[1]), opened(set[2])]));
    assert_eq!(log.kept(1), []);
}
