//! Converts ownership information between the metadata's types and the engine's.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use palisade_engine::cluster::{
    Descriptor, Grant, LogPoint, Member, PromiseRequest, Promised, ReplicaSet,
};
use palisade_engine::id::{NodeId, PartitionIndex, StorageId, StreamId, StreamName};
use palisade_engine::{
    Epoch, Offset, PartitionId, PartitionName, PartitionSettings, PartitionSpec, RetentionLimits,
};
use palisade_sidecar_metadata::state;
use palisade_sidecar_metadata::state::GrantView;
use palisade_sidecar_voter::controller::Promise;
use uuid::Uuid;

use super::metadata::Push;

/// Converts a pushed grant.
pub(super) fn grant_of(view: &GrantView, point: (u64, u64)) -> Grant {
    let start = |start: state::LogPoint| {
        LogPoint::new(Epoch::from_packed(start.epoch.packed()), Offset(start.end))
    };
    Grant {
        partition: id_of(view.partition),
        epoch: Epoch::from_packed(view.epoch.packed()),
        descriptor: descriptor_of(view),
        policy: view.policy,
        start: view.start.map(start),
        lineage: point.0,
        index: point.1,
    }
}

fn descriptor_of(view: &GrantView) -> Descriptor {
    let descriptor = &view.descriptor;
    Descriptor {
        term: descriptor.term,
        set: set_of(&descriptor.replica_set, descriptor.ack_quorum),
        seal_sets: descriptor.seal_sets.iter().map(|(set, w)| set_of(set, *w)).collect(),
        policy: view.policy,
        loss_generation: u64::from(descriptor.loss_generation),
        successors: descriptor.successors.iter().map(|node| node_of(*node)).collect(),
    }
}

/// Builds the promise request for a partition's term.
pub(super) fn request_of(view: &GrantView, defaults: PartitionSettings) -> PromiseRequest {
    let partition = id_of(view.partition);
    PromiseRequest {
        partition,
        name: name_of(view),
        epoch: Epoch::promise_of(view.descriptor.term),
        descriptor: descriptor_of(view),
        settings: settings_of(view, defaults),
    }
}

/// The stream's settings, with a node's defaults for those that it does not set.
pub(super) fn settings_of(view: &GrantView, defaults: PartitionSettings) -> PartitionSettings {
    let set = |value: u64| (value > 0).then_some(value);
    PartitionSettings {
        segment_bytes: set(view.settings.segment_bytes).unwrap_or(defaults.segment_bytes),
        retention: RetentionLimits {
            bytes_max: set(view.settings.retention_bytes),
            age_max: set(view.settings.retention_ms).map(Duration::from_millis),
        },
        ..defaults
    }
}

/// Converts a promise to the metadata's type.
pub(super) fn given(promised: &Promised) -> Promise {
    let Promised { storage, last, .. } = *promised;
    Promise::Given {
        storage: state::StorageId(Uuid::from_u128(storage.0)),
        last: state::LogPoint { epoch: state::Epoch(last.epoch.packed()), end: last.end.0 },
    }
}

fn name_of(view: &GrantView) -> PartitionName {
    let stream = StreamName::new(view.stream_name.clone()).expect("the metadata checks names");
    PartitionName { stream, index: id_of(view.partition).index }
}

/// The held epochs that the push no longer grants.
pub(super) fn revoked(
    held: &BTreeMap<PartitionId, Epoch>,
    push: &Push,
) -> Vec<(PartitionId, Epoch)> {
    let granted = |id: &PartitionId| push.grants.iter().any(|grant| id_of(grant.partition) == *id);
    held.iter().filter(|(id, _)| !granted(id)).map(|(id, epoch)| (*id, *epoch)).collect()
}

/// The partition and epoch of a grant.
pub(super) fn id_and_epoch(view: &GrantView) -> (PartitionId, Epoch) {
    (id_of(view.partition), Epoch::from_packed(view.epoch.packed()))
}

/// The joining replicas that are not members yet.
pub(super) fn learners(view: &GrantView) -> Vec<Member> {
    let (mut joining, ack_quorum) = view.joining.clone().unwrap_or_default();
    joining.retain(|member| !view.descriptor.replica_set.contains(member));
    set_of(&joining, ack_quorum).members
}

/// The replica address of each node. A wiped node keeps its entry, although a different node now
/// answers at that address.
pub(super) fn peers_of(view: &state::View) -> BTreeMap<NodeId, SocketAddr> {
    let address = |node: &state::Node| node.data_address.parse().expect("addresses are numeric");
    view.nodes().map(|node| (node_of(node.id), address(node))).collect()
}

/// The spec with which a node creates a granted partition.
pub(super) fn spec_of(push: &Push, id: PartitionId, settings: PartitionSettings) -> PartitionSpec {
    let grant = push.grants.iter().find(|grant| id_of(grant.partition) == id);
    PartitionSpec { id, name: name_of(grant.expect("the push grants the partition")), settings }
}

/// The engine's id of a partition.
pub(super) fn id_of(id: state::PartitionId) -> PartitionId {
    PartitionId { stream: StreamId(id.stream.as_u128()), index: PartitionIndex(id.index) }
}

/// The metadata's id of a partition.
pub(super) fn listed(id: PartitionId) -> state::PartitionId {
    state::PartitionId { stream: Uuid::from_u128(id.stream.0), index: id.index.0 }
}

fn set_of(set: &[(state::NodeId, state::StorageId)], ack_quorum: u8) -> ReplicaSet {
    let member = |(node, storage): &(state::NodeId, state::StorageId)| Member {
        node: node_of(*node),
        storage: StorageId(storage.0.as_u128()),
    };
    ReplicaSet { members: set.iter().map(member).collect(), ack_quorum }
}

fn node_of(node: state::NodeId) -> NodeId {
    NodeId::new(node.0).expect("the metadata counts nodes from 1")
}
