//! Converts between the types of the metadata and the types on the wire.

use palisade_engine::Epoch;
use palisade_engine::id::PartitionId as EngineId;
use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::state::{GrantView, PartitionId, ReplicaSet, StreamSettings, View};
use palisade_sidecar_metadata::wire::session::{
    GrantFrame, LogPlace, MetadataPoint, Replica, Retention, SealSet, TermReport,
};

use crate::controller::{ReportedTerm, ReportedTerms};

/// Converts a grant from the metadata to its wire format.
pub(super) fn frame_of(grant: GrantView) -> GrantFrame {
    let descriptor = grant.descriptor;
    let replicas_of = |set: &[(NodeId, StorageId)]| -> Vec<Replica> {
        set.iter().map(|(node, storage)| Replica { node: *node, storage_id: storage.0 }).collect()
    };
    GrantFrame {
        partition: key_of(grant.partition),
        stream_name: grant.stream_name,
        epoch: grant.epoch.packed(),
        replicas: replicas_of(&descriptor.replica_set),
        ack_quorum: descriptor.ack_quorum,
        policy: grant.policy,
        loss_generation: descriptor.loss_generation,
        seal_sets: descriptor
            .seal_sets
            .iter()
            .map(|(set, ack_quorum)| SealSet {
                replicas: replicas_of(set),
                ack_quorum: *ack_quorum,
            })
            .collect(),
        successors: descriptor.successors,
        retention: retention_of(grant.settings),
        start: grant.start.map(|start| LogPlace { epoch: start.epoch.packed(), end: start.end.0 }),
        joining: grant.joining.map(|(set, _)| replicas_of(&set)).unwrap_or_default(),
    }
}

/// Returns the current terms of `partitions`, in the form that replicas are asked to promise.
pub(super) fn terms_of(view: &View, partitions: &[PartitionId]) -> Vec<GrantFrame> {
    let terms = partitions.iter().filter_map(|id| view.term(*id));
    let terms = terms.map(|term| {
        let epoch = Epoch::promise_of(term.descriptor.term);
        frame_of(GrantView { epoch, ..term })
    });
    terms.collect()
}

/// Converts a node's report of the terms that it has promised.
pub(super) fn reported_terms_of(report: TermReport) -> ReportedTerms {
    let set_of = |set: SealSet| -> ReplicaSet {
        let members = set.replicas.iter();
        let members = members.map(|member| (member.node, StorageId(member.storage_id)));
        (members.collect(), set.ack_quorum)
    };
    ReportedTerms {
        storage: StorageId(report.storage_id),
        promised: Epoch::from_packed(report.promised).term(),
        newest: report.term.map(|told| ReportedTerm {
            term: told.term,
            replica_set: set_of(told.set),
            seal_sets: told.seal_sets.into_iter().map(set_of).collect(),
            loss_generation: told.loss_generation,
        }),
    }
}

pub(super) fn point_of(view: &View) -> MetadataPoint {
    MetadataPoint { lineage: view.lineage, index: view.index }
}

/// Converts a partition's id in the metadata to the one that nodes use.
pub(super) fn key_of(id: PartitionId) -> EngineId {
    EngineId::new(id.stream.as_u128(), id.index)
}

/// Converts the id that nodes use to the one in the metadata.
pub(super) fn id_of(key: EngineId) -> PartitionId {
    PartitionId { stream: uuid::Uuid::from_u128(key.stream.0), index: key.index.0 }
}

fn retention_of(settings: StreamSettings) -> Retention {
    let unless_zero = |value: u64| (value != 0).then_some(value);
    Retention {
        bytes: unless_zero(settings.retention_bytes),
        age_ms: unless_zero(settings.retention_ms),
        segment_bytes: unless_zero(settings.segment_bytes),
    }
}
