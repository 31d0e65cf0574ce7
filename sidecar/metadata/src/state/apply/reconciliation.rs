//! The commands of metadata layout 8: a stream declares its replication, and the leader's
//! reconciler brings each partition there.

use std::sync::Arc;

use palisade_engine::id::NodeId;
use uuid::Uuid;

use super::elections::changed;
use super::streams::check_replica_count;
use crate::state::replication::{Declarations, majority_of};
use crate::state::{
    Done, OPEN_SETS_MAX, Partition, PartitionId, Reason, Refusal, ReplicaSet, ReplicationChange,
    SetChange, SetStep, View,
};

impl View {
    /// Puts layout 8 in force. Replica sets that an operator has resized keep their size.
    pub(in crate::state) fn begin_reconciling(&mut self) -> &mut Declarations {
        if !self.is_reconciled() {
            (self.declarations, self.log_layout) = (Some(Declarations::default()), None);
            let resized = self
                .partitions()
                .filter(|(_, stream, it)| it.target().len() != usize::from(stream.replicas));
            for id in resized.map(|(id, ..)| id).collect::<Vec<_>>() {
                self.keep_replica_count(id);
            }
        }
        self.declarations.get_or_insert_default()
    }

    /// Changes the declaration of a stream and of its groups. A refusal leaves it partly changed.
    pub(super) fn declare(&mut self, uuid: Uuid, change: ReplicationChange) -> Result<(), Refusal> {
        let stream = self.existing(uuid, None)?;
        let replicas = change.replicas.unwrap_or(stream.replicas);
        let kept =
            if stream.has_majority_quorum() { majority_of(replicas) } else { stream.ack_quorum };
        let ack_quorum = change.ack_quorum.unwrap_or(kept);
        check_replica_count(replicas)?;
        if !(1..=replicas).contains(&ack_quorum) {
            return Err(Refusal::BadAckQuorum { ack_quorum, replicas });
        }
        if replicas > stream.replicas {
            self.check_hosts(replicas)?;
        }
        let min_replicas = match change.min_replicas {
            Some(min) => Some(min).filter(|min| ![0, ack_quorum].contains(min)),
            None => self.min_replicas(uuid),
        };
        // Fewer replicas than a seal quorum may lack acknowledged records.
        let least = (replicas + 1 - ack_quorum).min(ack_quorum);
        if let Some(min_replicas) = min_replicas.filter(|min| !(least..=ack_quorum).contains(min)) {
            return Err(Refusal::BadMinReplicas { min_replicas, least, ack_quorum });
        }
        // A higher minimum would not be in force on a partition that has already fallen below it.
        let minimum = min_replicas.unwrap_or(ack_quorum);
        let has_fallen =
            |it: &Arc<Partition>| it.joining.is_some() && it.descriptor.ack_quorum < minimum;
        let is_raised = self.min_replicas(uuid).is_some_and(|before| before < minimum);
        if is_raised && stream.partitions.iter().any(has_fallen) {
            return Err(Refusal::ChangeUnderWay);
        }
        // The stream may declare a quorum that its partitions have not grown to yet. An operator who
        // names that quorum must not be told that it holds.
        let is_confirmed = self.has_defaults()
            && replicas == stream.replicas
            && (change.ack_quorum.is_some() || change.min_replicas.is_some_and(|min| min > 0));
        if is_raised || is_confirmed {
            self.check_reaches(uuid, minimum.min(stream.ack_quorum))?;
        }
        if change.replicas.is_none() && ack_quorum != stream.ack_quorum {
            self.set_ack_quorum(uuid, ack_quorum)?;
        }
        for uuid in [uuid].into_iter().chain(self.groups_of(&stream).map(|groups| groups.uuid)) {
            let declared = Arc::make_mut(self.streams.get_mut(&uuid).expect("looked up above"));
            (declared.replicas, declared.ack_quorum) = (replicas, ack_quorum);
            let partitions = declared.partitions.clone();
            self.set_min_replicas(uuid, min_replicas);
            for (index, partition) in (0..).zip(&partitions).filter(|_| change.replicas.is_some()) {
                let id = PartitionId { stream: uuid, index };
                self.begin_reconciling().counts.remove(&id);
                let is_outdated = |(set, quorum): &ReplicaSet| {
                    (set.len(), *quorum) != (replicas.into(), ack_quorum)
                };
                if partition.joining.as_ref().is_some_and(is_outdated) {
                    self.stop_joining(id);
                }
            }
        }
        Ok(())
    }

    pub(super) fn set_min_replicas(&mut self, stream: Uuid, min_replicas: Option<u8>) {
        let Some(declarations) = &mut self.declarations else { return };
        match min_replicas {
            Some(min_replicas) => declarations.min_replicas.insert(stream, min_replicas),
            None => declarations.min_replicas.remove(&stream),
        };
    }

    pub(super) fn reconcile(&mut self, changes: &[SetChange]) -> Done {
        self.begin_reconciling();
        changed(changes.iter().map(|SetChange { partition: id, expected_epoch, step }| {
            let partition = self.expect_epoch(*id, Some(*expected_epoch))?;
            match step {
                _ if partition.must_ask.is_some() => Err(Refusal::ChangeUnderWay),
                SetStep::Target(nodes) => self.begin_joining(*id, self.check_target(*id, nodes)?),
                SetStep::FallBack(set) => self.fall_back(*id, set),
            }
        }))
    }

    /// Returns the set that these nodes would form if they became a partition's target now.
    ///
    /// # Errors
    ///
    /// Another change is in progress, the nodes are unfit, or too few replicas are up.
    #[doc(hidden)]
    pub fn check_target(&self, id: PartitionId, nodes: &[NodeId]) -> Result<ReplicaSet, Refusal> {
        let partition = self.expect_epoch(id, None)?;
        if partition.owner().is_none()
            || partition.joining.is_some()
            || partition.open_sets().len() > 1
        {
            return Err(Refusal::ChangeUnderWay);
        }
        let set = self.new_set(id, partition, nodes)?;
        self.check_can_elect(partition, Some(&set))?;
        Ok(set)
    }

    /// Starts a term on `set` that seals every open set (`PROTOCOL.md` 20). The members that are
    /// left out stay learners, so they keep their records and return once they have caught up.
    fn fall_back(&mut self, id: PartitionId, set: &ReplicaSet) -> Result<Done, Refusal> {
        let stream = self.existing(id.stream, None)?;
        let partition = self.expect_epoch(id, None)?;
        let open = partition.open_sets();
        let ack_quorum = set.1;
        if !open.contains(set) {
            // The operator may have raised the minimum since the reconciler has read it.
            let least = self.replication(id, &stream).map_or(u8::MAX, |it| it.min_replicas);
            if ack_quorum < least || open.len() >= OPEN_SETS_MAX {
                return Err(Refusal::ChangeUnderWay);
            }
        }
        let is_replacement = set.0.iter().any(|(node, _)| !partition.holders().contains(node));
        let target = Some(self.current_target(partition)).filter(|it| it != set && !is_replacement);
        let mut next = self.next_term(id)?;
        next.joining = target;
        (next.descriptor.replica_set, next.descriptor.ack_quorum) = set.clone();
        let evidence = "too few members of the last set could acknowledge".to_owned();
        Ok(Done::OwnerElected {
            epoch: self.begin_term(id, next, Reason::ReplicasChanged, Some(evidence)),
        })
    }

    /// Returns a partition's target with the storage ids that its nodes have now.
    fn current_target(&self, partition: &Partition) -> ReplicaSet {
        let nodes = partition.target().iter().filter_map(|(node, _)| self.node(*node));
        let ack_quorum =
            partition.joining.as_ref().map_or(partition.descriptor.ack_quorum, |it| it.1);
        (nodes.map(|node| (node.id, node.storage)).collect(), ack_quorum)
    }
}
