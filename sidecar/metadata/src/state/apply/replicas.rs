//! Operator commands for one partition: ownership transfer, replica set change, unclean election.

use std::collections::BTreeSet;

use palisade_engine::Epoch;
use palisade_engine::id::{NodeId, StorageId};

use super::elections::changed;
use crate::state::command::Moved;
use crate::state::id::PartitionId;
use crate::state::node::Duty;
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::stream::{Partition, Policy, Reason, ReplicaSet};
use crate::state::view::View;

/// The maximum number of replicas of a partition, which is what the engine's descriptors hold.
pub const REPLICAS_MAX: u8 = 16;

impl View {
    pub(super) fn hand_over(
        &mut self,
        id: PartitionId,
        expected: Option<Epoch>,
        to: NodeId,
    ) -> Result<Done, Refusal> {
        let partition = self.expect_epoch(id, expected)?;
        if partition.owner() == Some(to) {
            let epoch = partition.epoch;
            self.prefer(id, Some(to));
            return Ok(Done::OwnerElected { epoch });
        }
        let can_own = partition.has_replica(to) && self.node(to).is_some_and(|node| !node.gone);
        if !can_own {
            return Err(Refusal::NotAReplica { node: self.node_name(to) });
        }
        self.check_can_elect(partition, None)?;
        let mut next = self.next_term(id)?;
        next.wanted = Some(to);
        // Otherwise the partition would automatically return to the previous preferred owner.
        next.preferred = Some(to);
        let epoch = self.begin_term(id, next, Reason::Requested, None);
        Ok(Done::OwnerElected { epoch })
    }

    /// Sets the preferred owner. `None` selects the first replica of the set.
    fn prefer(&mut self, id: PartitionId, preferred: Option<NodeId>) {
        let partition = self.partition(id).expect("callers looked it up");
        if partition.preferred != preferred {
            let next = Partition { preferred, version: self.index, ..partition.clone() };
            self.put_partition(id, next);
        }
    }

    /// Changes the replica set for an operator. The new set's first replica becomes the preferred
    /// owner.
    pub(super) fn change_replicas(
        &mut self,
        id: PartitionId,
        expected: Option<Epoch>,
        replicas: &[NodeId],
    ) -> Result<Done, Refusal> {
        let done = self.change_set(id, expected, replicas)?;
        self.prefer(id, None);
        self.keep_replica_count(id);
        Ok(done)
    }

    fn change_set(
        &mut self,
        id: PartitionId,
        expected: Option<Epoch>,
        replicas: &[NodeId],
    ) -> Result<Done, Refusal> {
        let partition = self.expect_epoch(id, expected)?;
        if partition.must_ask.is_some() {
            // The current set is unknown until the replicas have reported it.
            return Err(Refusal::ChangeUnderWay);
        }
        let is_named = |(set, _): &ReplicaSet| set.iter().map(|(node, _)| node).eq(replicas);
        let open = partition.open_sets();
        if let Some(joining) = &partition.joining {
            if open.last().is_some_and(is_named) {
                return Ok(self.stop_joining(id));
            }
            if is_named(joining) {
                return Ok(Done::OwnerElected { epoch: partition.epoch });
            }
            // The move of a sole replica passes through a pair, and can be cancelled there too.
            let is_member = |node: &NodeId| partition.has_replica(*node);
            if !self.is_reconciled() || !replicas.iter().all(is_member) {
                return Err(Refusal::ChangeUnderWay);
            }
        }
        let before = &open[..open.len() - 1];
        // Reverting the last change is always allowed (`PROTOCOL.md` 20).
        let old = before.iter().find(|set| is_named(set));
        let set = match old {
            Some(old) => old.clone(),
            None if !before.is_empty() => return Err(Refusal::ChangeUnderWay),
            None => {
                let set = self.new_set(id, partition, replicas)?;
                self.check_can_elect(partition, Some(&set))?;
                let is_new = |member| !partition.descriptor.replica_set.contains(member);
                if partition.owner().is_some() && set.0.iter().any(is_new) {
                    return self.begin_joining(id, set);
                }
                set
            }
        };
        let mut next = self.next_term(id)?;
        next.joining = None;
        (next.descriptor.replica_set, next.descriptor.ack_quorum) = set;
        let epoch = self.begin_term(id, next, Reason::ReplicasChanged, None);
        Ok(Done::OwnerElected { epoch })
    }

    /// Makes the owner catch new members up before a term depends on them.
    pub(super) fn begin_joining(
        &mut self,
        id: PartitionId,
        target: ReplicaSet,
    ) -> Result<Done, Refusal> {
        let partition = self.partition(id).expect("callers looked it up");
        let members = &partition.descriptor.replica_set[..];
        let Some(&alone) =
            members.first().filter(|it| members.len() == 1 && self.host(it.0).is_none())
        else {
            let owner = partition.owner();
            let joining = Some(target);
            let version = self.index;
            let next = Partition { joining, version, ..partition.clone() };
            let epoch = next.epoch;
            self.put_partition(id, next);
            owner.into_iter().for_each(|owner| self.touch_grants(owner));
            return Ok(Done::OwnerElected { epoch });
        };
        // A sole replica of an earlier release takes no learners, so add one follower first. The
        // ack quorum stays 1, because the follower has no records yet.
        let first = target.0.iter().copied().find(|member| *member != alone);
        let mut next = self.next_term(id)?;
        next.descriptor.replica_set = std::iter::once(alone).chain(first).collect();
        next.descriptor.ack_quorum = 1;
        next.wanted = Some(alone.0);
        next.joining = Some(target);
        let epoch = self.begin_term(id, next, Reason::ReplicasChanged, None);
        Ok(Done::OwnerElected { epoch })
    }

    pub(super) fn stop_joining(&mut self, id: PartitionId) -> Done {
        let partition = self.partition(id).expect("callers looked it up");
        let next = Partition { joining: None, version: self.index, ..partition.clone() };
        let epoch = next.epoch;
        self.put_partition(id, next);
        epoch.node().into_iter().for_each(|owner| self.touch_grants(owner));
        Done::OwnerElected { epoch }
    }

    /// Moves replicas off nodes that are being emptied.
    pub(super) fn move_replicas(&mut self, moves: &[Moved]) -> Done {
        changed(moves.iter().map(|moved| {
            let expected = Some(moved.expected_epoch);
            let partition = self.expect_epoch(moved.partition, expected)?;
            let set = partition.descriptor.replica_set.iter().map(|(node, _)| *node);
            let instead = |node| if node == moved.from { moved.to } else { node };
            let replicas: Vec<NodeId> = set.map(instead).collect();
            self.change_set(moved.partition, expected, &replicas)
        }))
    }

    /// Starts the term in which the caught-up learners become members.
    pub(super) fn join_replicas(&mut self, ready: &[(PartitionId, Epoch)]) -> Done {
        changed(ready.iter().map(|(id, epoch)| {
            let partition = self.expect_epoch(*id, Some(*epoch))?;
            let joining = partition.joining.clone().ok_or(Refusal::ChangeUnderWay)?;
            if partition.open_sets().len() > 1 {
                return Err(Refusal::ChangeUnderWay);
            }
            if partition.open_sets() == [joining.clone()] {
                // The learners are already members, and have now caught up.
                return Ok(self.stop_joining(*id));
            }
            self.check_can_elect(partition, Some(&joining))?;
            let mut next = self.next_term(*id)?;
            let set = match (&partition.descriptor.replica_set[..], &joining.0[..]) {
                // A direct change would need both nodes until it has settled. Either seals a pair.
                (&[old], &[new]) if self.is_reconciled() && old.0 != new.0 => (vec![old, new], 2),
                _ => {
                    next.joining = None;
                    joining
                }
            };
            (next.descriptor.replica_set, next.descriptor.ack_quorum) = set;
            let epoch = self.begin_term(*id, next, Reason::ReplicasChanged, None);
            Ok(Done::OwnerElected { epoch })
        }))
    }

    /// Validates the nodes of a new replica set and pairs each with its storage id.
    pub(super) fn new_set(
        &self,
        partition_id: PartitionId,
        partition: &Partition,
        replicas: &[NodeId],
    ) -> Result<ReplicaSet, Refusal> {
        let (created_with, chosen, policy) = self
            .stream(partition_id.stream)
            .map_or((1, 1, Policy::ServeSettled), |s| (s.replicas, s.ack_quorum, s.policy));
        let distinct = replicas.iter().collect::<BTreeSet<_>>().len();
        let copies = u8::try_from(distinct).unwrap_or(REPLICAS_MAX);
        let mut dropped =
            partition.descriptor.replica_set.iter().filter(|it| !replicas.contains(&it.0));
        let is_repair =
            self.is_reconciled() && dropped.any(|it| self.copy_fault(it.0, partition_id).is_some());
        let ack_quorum = match self.stream(partition_id.stream) {
            // A raised quorum that the partition has not reached yet must not prevent its repair.
            Some(stream) if is_repair && copies >= partition.descriptor.ack_quorum => {
                stream.ack_quorum_for(copies).min(copies)
            }
            Some(stream) if self.is_reconciled() => stream.ack_quorum_for(copies),
            // A single-replica stream had no choice of ack quorum, so use the default: a majority.
            _ if created_with == 1 => copies / 2 + 1,
            _ => chosen,
        };
        let allowed = usize::from(ack_quorum.max(1))..=usize::from(REPLICAS_MAX);
        if distinct != replicas.len() || !allowed.contains(&distinct) {
            return Err(Refusal::BadReplicas {
                replicas: u32::try_from(distinct).unwrap_or(u32::MAX),
                least: ack_quorum.into(),
                most: REPLICAS_MAX.into(),
            });
        }
        // Dropping a failed member takes away no successor.
        let is_automatic = || {
            self.stream(partition_id.stream).is_some_and(|stream| self.has_automatic_policy(stream))
        };
        if policy == Policy::SelfElect
            && !Policy::SelfElect.is_possible_with(copies, ack_quorum)
            && !is_repair
            && !is_automatic()
        {
            return Err(Refusal::SelfElectNotAllowed { replicas: copies, ack_quorum });
        }
        let mut set = Vec::with_capacity(replicas.len());
        let mut staying = 0;
        for id in replicas {
            let node = self.node(*id);
            let node = node.ok_or_else(|| Refusal::NodeNotFound { name: id.to_string() })?;
            match partition.has_replica(*id) {
                true => staying += u32::from(!self.is_replaced(*id, partition_id)),
                false if node.gone || node.duty != Duty::Serving => {
                    return Err(Refusal::NotAReplica { node: node.name.clone() });
                }
                false => {}
            }
            set.push((*id, node.storage));
        }
        if self.is_reconciled() {
            self.check_members(partition_id, partition, &set)?;
        }
        // Only an owner can catch new members up. Without one, enough of the old set must stay.
        let needed = ack_quorum.min(partition.descriptor.ack_quorum);
        if partition.owner().is_none() && staying < u32::from(needed) {
            return Err(Refusal::TooFewNodes { needed: needed.into(), live: staying });
        }
        Ok((set, ack_quorum))
    }

    /// Refuses a newcomer on the host of another member, and a set of failed members only.
    fn check_members(
        &self,
        id: PartitionId,
        partition: &Partition,
        set: &[(NodeId, StorageId)],
    ) -> Result<(), Refusal> {
        for (node, _) in set.iter().filter(|(node, _)| !partition.has_replica(*node)) {
            let others = set.iter().filter(|it| it.0 != *node).map(|it| self.location(it.0));
            if self.location(*node).crowding(others).is_none() {
                return Err(Refusal::SharedHost { host: self.location(*node).host.to_owned() });
            }
        }
        let has_failed = |member: &(NodeId, StorageId)| {
            partition.descriptor.replica_set.contains(member)
                && self.copy_fault(member.0, id).is_some_and(|fault| !fault.may_promise())
        };
        if set.iter().all(has_failed) { Err(Refusal::NoIntactReplica) } else { Ok(()) }
    }

    /// Seals only the named replica's log. Records that only other replicas have are discarded,
    /// which the loss generation records permanently.
    pub(super) fn accept_loss(
        &mut self,
        id: PartitionId,
        expected: Epoch,
        replica: NodeId,
    ) -> Result<Done, Refusal> {
        let partition = self.check_lost(id, expected)?;
        // A member that was left out of a smaller set still has its records.
        let is_former = self.has_safeguards() && partition.holders().contains(&replica);
        if !partition.has_replica(replica) && !is_former {
            return Err(Refusal::NotAReplica { node: self.node_name(replica) });
        }
        self.continue_from(id, expected, replica)
    }

    /// Returns the partition, unless it can go on without a loss.
    fn check_lost(&self, id: PartitionId, expected: Epoch) -> Result<&Partition, Refusal> {
        let partition = self.expect_epoch(id, Some(expected))?;
        // A sole replica stays the owner while its node is gone, or its files are.
        let is_gone = |owner| {
            self.node(owner).is_some_and(|it| it.gone)
                || self.copy_fault(owner, id).is_some_and(|fault| !fault.may_promise())
        };
        let is_sole_owner_gone = partition.open_sets().iter().all(|(set, _)| set.len() == 1)
            && partition.owner().is_some_and(is_gone);
        if partition.owner().is_some()
            && self.check_can_elect(partition, None).is_ok()
            && !(is_sole_owner_gone && self.has_safeguards())
        {
            return Err(Refusal::NothingLost { partition: self.partition_name(id) });
        }
        Ok(partition)
    }

    /// Like [`accept_loss`](Self::accept_loss), for any live node.
    pub(super) fn continue_from(
        &mut self,
        id: PartitionId,
        expected: Epoch,
        replica: NodeId,
    ) -> Result<Done, Refusal> {
        self.check_lost(id, expected)?;
        // Use the current storage id: a restored directory holds what is left of the replica.
        let survivor = self.node(replica).filter(|node| !node.gone);
        let survivor = survivor.map(|node| (replica, node.storage));
        let name = self.node_name(replica);
        let survivor = survivor.ok_or_else(|| Refusal::NotAReplica { node: name.clone() })?;
        let mut next = self.next_term(id)?;
        (next.must_ask, next.joining) = (None, None);
        let descriptor = &mut next.descriptor;
        descriptor.replica_set = vec![survivor];
        descriptor.ack_quorum = 1;
        descriptor.seal_sets = vec![(vec![survivor], 1)];
        descriptor.loss_generation = descriptor.loss_generation.saturating_add(1);
        let evidence = format!("an operator went on from {name}; what only others had is given up");
        let epoch = self.begin_term(id, next, Reason::LossAccepted, Some(evidence));
        // A returning replica would drop the records that the operator may want to salvage.
        self.keep_replica_count(id);
        Ok(Done::OwnerElected { epoch })
    }

    /// Rejects a new term while too few members are up to seal the open sets and then acknowledge.
    /// The term would depose the owner without electing another. `next` is the new replica set, if
    /// the set changes.
    pub(super) fn check_can_elect(
        &self,
        partition: &Partition,
        next: Option<&ReplicaSet>,
    ) -> Result<(), Refusal> {
        let open = partition.open_sets();
        if partition.owner().is_none() || open.iter().all(|(set, _)| set.len() == 1) {
            return Ok(());
        }
        let is_up = |(node, storage): &&(NodeId, StorageId)| {
            self.node(*node).is_some_and(|known| !known.gone && known.storage == *storage)
        };
        let check = |set: &[(NodeId, StorageId)], needed: usize| {
            let live = set.iter().filter(is_up).count();
            let count = |count| u32::try_from(count).unwrap_or(u32::MAX);
            let refusal = Refusal::TooFewNodes { needed: count(needed), live: count(live) };
            if live >= needed { Ok(()) } else { Err(refusal) }
        };
        for (set, ack_quorum) in &open {
            check(set, (set.len() + 1).saturating_sub(usize::from(*ack_quorum)))?;
        }
        let (set, ack_quorum) = next.or(open.last()).expect("its own set is always open");
        check(set, usize::from(*ack_quorum))
    }
}
