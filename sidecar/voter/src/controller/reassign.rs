//! Reassigns the replicas of nodes that are being emptied or have a new directory, a few at a time.
//!
//! This module has no state. The metadata holds the target set of each reassignment, so any leader
//! can continue it.

use std::collections::BTreeMap;

use palisade_sidecar_metadata::state::{
    Command, Duty, Moved, NodeId, ReplicaSet, View, replacement,
};

/// The number of partitions that may be reassigned at once.
const MOVING_MAX: usize = 64;
/// The number of new replicas that may catch up on one node at once.
const MOVING_TO_ONE_MAX: usize = 4;

/// Returns the next replicas to move, with their destinations. `is_live` says which nodes can
/// receive one.
pub(crate) fn next_moves(view: &View, is_live: impl Fn(NodeId) -> bool) -> Vec<Moved> {
    let is_emptied = |id: &NodeId| view.node(*id).is_some_and(|node| node.duty == Duty::Emptying);
    if !view.nodes().any(|node| node.duty == Duty::Emptying) {
        return Vec::new();
    }
    let is_gone = |id: &NodeId| view.node(*id).is_none_or(|node| node.gone);
    let mut coming: BTreeMap<NodeId, usize> = BTreeMap::new();
    let (mut moving, mut moves) = (0, Vec::new());
    for (id, _, partition) in view.partitions() {
        let Some((joining, _)) = &partition.joining else { continue };
        // Compare storage ids too, because a member that rejoins with a new directory is also a
        // learner.
        let members = &partition.descriptor.replica_set;
        let learners = joining.iter().filter(|it| !members.contains(it)).map(|(node, _)| node);
        let joining: Vec<NodeId> = joining.iter().map(|(node, _)| *node).collect();
        // A change without learners waits for every member instead.
        let awaited = match learners.clone().next() {
            Some(_) => learners.clone().copied().collect(),
            None => joining.clone(),
        };
        let leaving = partition.descriptor.replica_set.iter().map(|(node, _)| *node);
        let leaving = leaving.filter(|node| !joining.contains(node)).find(is_emptied);
        // A node that is gone and is being emptied will never catch up, even if an operator
        // requested it.
        let given_up = awaited.into_iter().find(|node| is_gone(node) && is_emptied(node));
        if let Some(from) = leaving.filter(|_| learners.clone().any(is_gone)).or(given_up) {
            // A move with `to == from` cancels the reassignment. A later pass picks another node.
            moves.push(Moved { partition: id, expected_epoch: partition.epoch, from, to: from });
            continue;
        }
        moving += 1;
        learners.for_each(|node| *coming.entry(*node).or_default() += 1);
    }
    for (id, _, partition) in view.partitions() {
        let capacity = MOVING_MAX.saturating_sub(moving + moves.len());
        let set = &partition.descriptor.replica_set;
        let from = set.iter().map(|(node, _)| *node).find(is_emptied);
        let is_busy = partition.joining.is_some()
            || partition.owner().is_none()
            || partition.open_sets().len() > 1;
        let Some(from) = from.filter(|_| capacity > 0 && !is_busy) else { continue };
        let has_capacity = |node: NodeId| {
            is_live(node) && coming.get(&node).is_none_or(|count| *count < MOVING_TO_ONE_MAX)
        };
        let staying: Vec<NodeId> =
            set.iter().map(|(node, _)| *node).filter(|node| *node != from).collect();
        let Some(to) = replacement(view, &staying, from, has_capacity) else { continue };
        *coming.entry(to).or_default() += 1;
        moves.push(Moved { partition: id, expected_epoch: partition.epoch, from, to });
    }
    moves
}

/// Returns the next partitions in which a node's new directory replaces its old one. The new
/// directory first catches up as a learner, like any new replica.
pub(crate) fn next_rejoins(view: &View, is_live: impl Fn(NodeId) -> bool) -> Vec<Moved> {
    if !view.has_replaced_directories() {
        return Vec::new();
    }
    let can_seal = |(set, ack_quorum): &ReplicaSet| {
        let answering = set.iter().filter(|member| view.is_present(**member) && is_live(member.0));
        answering.count() + usize::from(*ack_quorum) > set.len()
    };
    let stays = |node: NodeId| view.node(node).is_some_and(|node| node.duty != Duty::Emptying);
    let (mut in_progress, mut moves) = (0, Vec::new());
    for (id, _, partition) in view.partitions() {
        let mut members = partition.descriptor.replica_set.iter();
        let replaced = members.find(|it| !view.is_present(**it) && is_live(it.0) && stays(it.0));
        let Some(&(node, _)) = replaced else { continue };
        if partition.joining.is_some() {
            in_progress += 1;
        } else if partition.owner().is_some()
            && matches!(&partition.open_sets()[..], [set] if can_seal(set))
        {
            let expected_epoch = partition.epoch;
            moves.push(Moved { partition: id, expected_epoch, from: node, to: node });
        }
    }
    moves.truncate(MOVING_MAX.saturating_sub(in_progress));
    moves
}

/// Withdraws the changes whose new set can never settle, because too many of its directories have
/// been replaced. No other change, not even a rejoin, is allowed until then (`PROTOCOL.md` 20).
pub(crate) fn next_withdrawals(view: &View) -> Vec<Command> {
    if !view.has_replaced_directories() {
        return Vec::new();
    }
    let can_settle = |(set, ack_quorum): &ReplicaSet| {
        set.iter().filter(|member| view.is_present(**member)).count() >= usize::from(*ack_quorum)
    };
    let changing = view
        .partitions()
        .filter(|(_, _, it)| !it.is_settled && it.joining.is_none() && it.must_ask.is_none());
    let withdrawals = changing.filter_map(|(id, _, partition)| {
        let [old, new] = &partition.open_sets()[..] else { return None };
        (can_settle(old) && !can_settle(new)).then(|| Command::ChangeReplicas {
            partition: id,
            replicas: old.0.iter().map(|(node, _)| *node).collect(),
            expected_epoch: Some(partition.epoch),
        })
    });
    withdrawals.take(MOVING_MAX).collect()
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::{
        CreateStream, DirectoryCommand, DirectoryHistory, Epoch, OperationId, Outcome, PartitionId,
        Policy, Proposal, RegisterNode, StorageId, StreamKind, StreamSettings, Won,
    };
    use uuid::Uuid;

    use super::*;

    const N1: NodeId = NodeId(1);

    fn apply(view: &mut View, command: Command) {
        let proposal = Proposal { operation: OperationId::random(), command };
        let outcome = view.apply(view.index + 1, &[proposal]).remove(0);
        assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
    }

    fn registration(name: &str, storage: u128) -> RegisterNode {
        RegisterNode {
            name: name.into(),
            rack: "r1".into(),
            incarnation: 1,
            storage: StorageId(Uuid::from_u128(storage)),
            data_address: "127.0.0.1:1".into(),
            admin_address: "127.0.0.1:2".into(),
            known_as: None,
        }
    }

    fn directory(storage: u128) -> DirectoryHistory {
        DirectoryHistory::new(StorageId(Uuid::from_u128(storage)), storage << 64)
    }

    fn start_n1(view: &mut View, incarnation: u64, known_as: Option<NodeId>, on: DirectoryHistory) {
        let node = RegisterNode { incarnation, known_as, ..registration("n1", 0) };
        let outcome = view.apply_directory(view.index + 1, &DirectoryCommand::Register(node, on));
        assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
    }

    fn declare_n1_gone(view: &mut View) {
        let incarnation = view.node(N1).unwrap().incarnation;
        apply(view, Command::NodeGone { node: N1, incarnation });
    }

    /// Creates a partition on n1, n2 and n3 that n2 owns, and a spare node.
    fn owned_partition(view: &mut View) -> (PartitionId, Epoch) {
        let voters = vec![("v1".to_owned(), StorageId(Uuid::from_u128(1)))];
        apply(view, Command::FormCluster { cluster: Uuid::from_u128(99), voters });
        start_n1(view, 1, Some(N1), directory(1));
        apply(view, Command::RegisterNode(registration("n2", 20)));
        apply(view, Command::RegisterNode(registration("n3", 30)));
        let create = CreateStream {
            name: "s".into(),
            kind: StreamKind::Log,
            partitions: 1,
            replicas: 3,
            ack_quorum: 2,
            policy: Policy::ServeSettled,
            settings: StreamSettings::default(),
        };
        apply(view, Command::CreateStream(create));
        let id = view.partitions().next().unwrap().0;
        apply(view, Command::RegisterNode(registration("n4", 40)));
        let (epoch, evidence) = (Epoch::named(1, NodeId(2)), "told".to_owned());
        let won = Won { partition: id, epoch, incarnation: 1, start: None, evidence };
        apply(view, Command::RecordOwners(vec![won]));
        (id, epoch)
    }

    #[test]
    fn change_is_withdrawn_once_its_quorum_needs_a_replaced_directory() {
        let view = &mut View::default();
        let (partition, _) = owned_partition(view);
        let replicas = vec![N1, NodeId(2)];
        apply(view, Command::ChangeReplicas { partition, replicas, expected_epoch: None });
        declare_n1_gone(view);
        assert_eq!(next_withdrawals(view), []);
        start_n1(view, 1, None, directory(2));

        next_withdrawals(view).into_iter().for_each(|command| apply(view, command));

        assert_eq!(view.partition(partition).unwrap().descriptor.replica_set.len(), 3);
        assert_eq!(next_withdrawals(view), []);
    }

    #[test]
    fn rejoin_is_cancelled_when_the_old_directory_returns_and_is_then_given_up() {
        let view = &mut View::default();
        let (id, epoch) = owned_partition(view);
        declare_n1_gone(view);
        start_n1(view, 1, None, directory(2));
        let moved = Moved { partition: id, expected_epoch: epoch, from: N1, to: N1 };
        apply(view, Command::MoveReplicas(vec![moved]));
        declare_n1_gone(view);
        let mut restarted = directory(1);
        restarted.begin(2);
        start_n1(view, 2, Some(N1), restarted);
        declare_n1_gone(view);
        apply(view, Command::SetDuty { node: N1, duty: Duty::Emptying, expected_version: None });

        for _ in ["cancel", "move"] {
            let moves = next_moves(view, |node| node != N1);
            apply(view, Command::MoveReplicas(moves));
        }

        let (target, _) = view.partition(id).unwrap().joining.clone().unwrap();
        assert!(target.iter().all(|(node, _)| *node != N1), "{target:?}");
    }
}
