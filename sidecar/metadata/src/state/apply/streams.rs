//! Creation and deletion of streams.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use uuid::Uuid;

use super::{
    PARTITIONS_MAX, REPLICAS_MAX, STREAMS_MAX, TOMBSTONES_MAX, check_limit, check_version,
};
use crate::state::command::{CreateStream, STREAM_PARTITIONS_MAX};
use crate::state::id::PartitionId;
use crate::state::labels::Labelled;
use crate::state::node::Duty;
use crate::state::outcome::Done;
use crate::state::placement::{Candidate, mix64};
use crate::state::queues::StreamRole;
use crate::state::refusal::Refusal;
use crate::state::stream::{
    Descriptor, Election, FIRST_EVIDENCE, Partition, Policy, Reason, Stream, StreamKind,
};
use crate::state::view::View;
use crate::state::{Node, name, placement};

impl View {
    pub(super) fn create_stream(&mut self, create: &CreateStream) -> Result<Done, Refusal> {
        self.check_create(create)?;
        let partitions = self.first_terms(create)?;
        Ok(Done::StreamCreated { stream: self.insert_stream(create, partitions, StreamRole::Log) })
    }

    pub(super) fn insert_stream(
        &mut self,
        create: &CreateStream,
        partitions: Vec<Arc<Partition>>,
        role: StreamRole,
    ) -> Uuid {
        self.stream_count += 1;
        let uuid = role.mark(derive_uuid(self.cluster.unwrap_or_default(), self.stream_count));
        self.insert_stream_as(uuid, create, partitions);
        uuid
    }

    pub(super) fn insert_stream_as(
        &mut self,
        uuid: Uuid,
        create: &CreateStream,
        partitions: Vec<Arc<Partition>>,
    ) {
        for (index, partition) in (0u32..).zip(&partitions) {
            self.derived.add(PartitionId { stream: uuid, index }, partition);
            partition.owner().into_iter().for_each(|owner| self.touch_grants(owner));
        }
        let stream = Stream {
            uuid,
            name: create.name.clone(),
            kind: create.kind,
            replicas: create.replicas,
            ack_quorum: create.ack_quorum,
            policy: create.policy,
            settings: create.settings,
            version: self.index,
            created_index: self.index,
            partitions: partitions.into(),
        };
        self.derived.partition_count += stream.partitions.len() as u64;
        self.derived.stream_by_name.insert(stream.name.clone(), uuid);
        self.streams.insert(uuid, Arc::new(stream));
    }

    /// Places new partitions and creates their first terms.
    pub(super) fn first_terms(
        &self,
        create: &CreateStream,
    ) -> Result<Vec<Arc<Partition>>, Refusal> {
        let sets = self.place(create)?;
        Ok(sets.iter().map(|set| Arc::new(self.first_term(set, create))).collect())
    }

    pub(super) fn check_create(&self, create: &CreateStream) -> Result<(), Refusal> {
        self.check_insert(create)?;
        self.unclaimed.check_free(self, &create.name)
    }

    /// Checks that the metadata has room for a new or an adopted stream.
    pub(super) fn check_insert(&self, create: &CreateStream) -> Result<(), Refusal> {
        check_shape(create)?;
        if self.stream_by_name(&create.name).is_some() {
            return Err(Refusal::StreamExists { name: create.name.clone() });
        }
        check_limit("streams", self.streams.len(), STREAMS_MAX)?;
        let partitions = self.derived.partition_count + u64::from(create.partitions);
        if partitions > PARTITIONS_MAX {
            return Err(Refusal::LimitReached {
                limit: "partitions".into(),
                value: PARTITIONS_MAX,
            });
        }
        Ok(())
    }

    /// Chooses the replicas of every partition. The first replica of each is its owner.
    fn place(&self, create: &CreateStream) -> Result<Vec<Vec<NodeId>>, Refusal> {
        check_replica_count(create.replicas)?;
        let ceiling = self.config.get("node.replicas").and_then(|entry| entry.value.parse().ok());
        if create.replicas == 1 && ceiling.is_none() && !self.derived.by_load.is_empty() {
            // Only the least loaded `partitions` nodes can be chosen, and there may be thousands of
            // nodes.
            let least = self.derived.by_load.keys().take(create.partitions as usize);
            let owners =
                placement::spread(create.partitions, least.map(|(owned, id)| (*id, *owned)));
            return Ok(owners.into_iter().map(|owner| vec![owner]).collect());
        }
        let is_away = |node: &Node| node.gone || node.duty != Duty::Serving;
        let eligible = self.lasting_nodes().filter(|node| self.is_reconciled() || !is_away(node));
        let candidates: Vec<_> = eligible
            .map(|node| Candidate {
                node: node.id,
                location: self.location(node.id),
                is_away: is_away(node),
                owned: self.owned_count(node.id),
                replicas: self.replica_count(node.id),
            })
            .collect();
        let present = candidates.iter().filter(|it| !it.is_away).map(|it| it.location);
        let live = placement::count_hosts(present, create.replicas);
        let too_few =
            |needed: u8| Refusal::TooFewNodes { needed: needed.into(), live: live.into() };
        if candidates.len() < usize::from(create.replicas) {
            return Err(too_few(create.replicas));
        }
        self.check_hosts(create.replicas)?;
        // The other members catch up when they return.
        let needed = create.ack_quorum.max(create.replicas + 1 - create.ack_quorum);
        if live < needed {
            return Err(too_few(needed));
        }
        let sets = placement::place(create.partitions, create.replicas, &candidates);
        if let Some(value) = ceiling {
            let mut load: BTreeMap<NodeId, u64> = candidates
                .iter()
                .map(|eligible| (eligible.node, eligible.replicas.into()))
                .collect();
            for node in sets.iter().flatten() {
                *load.entry(*node).or_default() += 1;
            }
            if load.values().any(|replicas| *replicas > value) {
                return Err(Refusal::LimitReached { limit: "node.replicas".into(), value });
            }
        }
        Ok(sets)
    }

    pub(super) fn check_hosts(&self, replicas: u8) -> Result<(), Refusal> {
        let hosts = self.lasting_hosts(replicas);
        if hosts < replicas { Err(Refusal::TooFewHosts { replicas, hosts }) } else { Ok(()) }
    }

    pub(super) fn first_term(&self, set: &[NodeId], create: &CreateStream) -> Partition {
        let known = |id: &NodeId| self.node(*id).expect("placement chooses among the nodes");
        let owner = known(&set[0]);
        // A promise request creates the replicas on other nodes, so only a sole replica is owner at
        // once.
        let (epoch, incarnation) = match set.len() {
            1 => (Epoch::named(1, owner.id), owner.incarnation),
            _ => (Epoch::promise_of(1), 0),
        };
        let mut descriptor = Descriptor {
            term: 1,
            replica_set: set.iter().map(|id| (*id, known(id).storage)).collect(),
            ack_quorum: create.ack_quorum,
            seal_sets: Vec::new(),
            policy: create.policy,
            loss_generation: 0,
            successors: Vec::new(),
        };
        descriptor.follow(create.policy);
        Partition {
            descriptor,
            epoch,
            incarnation,
            version: self.index,
            history: VecDeque::from([Election {
                epoch,
                reason: Reason::Created,
                evidence: FIRST_EVIDENCE.into(),
                index: self.index,
            }]),
            is_settled: false,
            start: None,
            deposed: None,
            wanted: None,
            must_ask: None,
            preferred: None,
            joining: None,
        }
    }

    pub(super) fn delete_stream(
        &mut self,
        uuid: Uuid,
        expected: Option<u64>,
    ) -> Result<Done, Refusal> {
        let Some(stream) = self.streams.get(&uuid).cloned() else {
            return Err(Refusal::StreamNotFound { name: uuid.to_string() });
        };
        check_version(expected, stream.version)?;
        if stream.stores_transactions() {
            let rule =
                "this stream stores the transactions, and open ones would never end without it";
            return Err(Refusal::BadChange { rule: rule.to_owned() });
        }
        self.unclaimed.check_deletion(self, &stream)?;
        if let Some(groups) = self.groups_of(&stream).map(|groups| groups.uuid) {
            self.delete_stream(groups, None)?;
        }
        if let Some(queues) = &mut self.queues {
            queues.remove(&uuid);
        }
        if self.deleted.len() as u64 >= TOMBSTONES_MAX {
            self.drop_oldest_tombstones();
        }
        for (index, partition) in (0u32..).zip(&stream.partitions) {
            let id = PartitionId { stream: uuid, index };
            self.derived.remove(id, partition);
            if let Some(declarations) = &mut self.declarations {
                declarations.counts.remove(&id);
            }
            for node in partition.holders() {
                self.failed_copies.remove(&(node, id));
            }
            partition.owner().into_iter().for_each(|owner| self.touch_grants(owner));
        }
        self.derived.partition_count -= stream.partitions.len() as u64;
        self.derived.stream_by_name.remove(&stream.name);
        self.streams.remove(&uuid);
        self.set_min_replicas(uuid, None);
        if let Some(labels) = &mut self.labels {
            labels.set(Labelled::Stream(uuid), BTreeMap::new());
        }
        self.deleted.insert(uuid, self.index);
        Ok(Done::Nothing)
    }

    /// Drops the oldest eighth of the tombstones. A node that has been down since then keeps its
    /// replicas of those streams, as it does for any unknown stream. That wastes space, but is
    /// better than rejecting deletions.
    fn drop_oldest_tombstones(&mut self) {
        let mut indexes: Vec<u64> = self.deleted.values().copied().collect();
        let place = indexes.len() / 8;
        let (_, last, _) = indexes.select_nth_unstable(place);
        let last = *last;
        let kept = self.deleted.iter().filter(|(_, index)| **index > last);
        self.deleted = kept.map(|(uuid, index)| (*uuid, *index)).collect();
    }
}

impl Descriptor {
    /// Applies the stream's policy as far as the replica set allows, and lists the successors in
    /// order.
    pub(super) fn follow(&mut self, policy: Policy) {
        let replicas = u8::try_from(self.replica_set.len()).unwrap_or(u8::MAX);
        let may_self_elect = Policy::SelfElect.is_possible_with(replicas, self.ack_quorum);
        self.policy = match policy {
            Policy::SelfElect if !may_self_elect => Policy::ServeSettled,
            policy => policy,
        };
        self.successors = match self.policy {
            Policy::SelfElect => self.replica_set.iter().map(|(node, _)| *node).collect(),
            Policy::FailClosed | Policy::ServeSettled => Vec::new(),
        };
    }
}

/// Validates the parameters of a new stream that do not depend on the cluster's state.
pub(super) fn check_shape(create: &CreateStream) -> Result<(), Refusal> {
    name::check_stream_name(&create.name)?;
    if create.kind == StreamKind::Queue {
        return Err(Refusal::QueueNotServed);
    }
    if !(1..=STREAM_PARTITIONS_MAX).contains(&create.partitions) {
        return Err(Refusal::BadPartitionCount {
            partitions: create.partitions,
            partitions_max: STREAM_PARTITIONS_MAX,
        });
    }
    let replicas = create.replicas;
    let ack_quorum = create.ack_quorum;
    if !(1..=replicas.max(1)).contains(&ack_quorum) {
        return Err(Refusal::BadAckQuorum { ack_quorum, replicas });
    }
    if !create.policy.is_possible_with(replicas, ack_quorum) {
        return Err(Refusal::SelfElectNotAllowed { replicas, ack_quorum });
    }
    Ok(())
}

pub(super) fn check_replica_count(replicas: u8) -> Result<(), Refusal> {
    if (1..=REPLICAS_MAX).contains(&replicas) {
        return Ok(());
    }
    Err(Refusal::BadReplicas { replicas: replicas.into(), least: 1, most: REPLICAS_MAX.into() })
}

/// Derives a uuid from the cluster id and a counter that never decreases.
pub(in crate::state) fn derive_uuid(cluster: Uuid, counter: u64) -> Uuid {
    let (high, low) = cluster.as_u64_pair();
    let first = mix64(high ^ mix64(counter));
    let second = mix64(low ^ mix64(first ^ counter));
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&first.to_be_bytes());
    bytes[8..].copy_from_slice(&second.to_be_bytes());
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}
