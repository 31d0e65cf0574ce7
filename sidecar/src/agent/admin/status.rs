//! Builds a [`NodeStatus`] from the node's components.

use std::collections::HashSet;

use palisade_engine::cluster::LeaseState;
use palisade_engine::status::{PartitionCounts, PartitionStatus, ShardMetrics};
use palisade_engine::{Engine, PartitionId};
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::status::node::{
    LeaseStatus, NodePartition, NodeStatus, ShardCounters,
};

use crate::agent::lifecycle::Phase;
use crate::agent::wiring::Components;

pub(crate) fn node_status(node: &Components) -> NodeStatus {
    NodeStatus { partitions: partitions_of(node), ..status_without_partitions(node) }
}

pub(super) fn status_without_partitions(node: &Components) -> NodeStatus {
    let identity = node.context.directory().identity();
    let membership = identity.membership;
    let phase = node.context.lifecycle().phase();
    let (is_serving, reason) = match phase {
        Phase::Serving => (true, None),
        Phase::Waiting { reason } => (false, Some(reason)),
        Phase::Failed(error) => (false, Some(error.to_string())),
    };
    let voter = node.session.voter();
    // A lock guard inside the struct literal below would be held until the literal's end.
    let pushes_dropped = node.assignments.inbox().dropped();
    let report = node.context.engine().map(Engine::report);
    NodeStatus {
        name: identity.name,
        node: membership.map(|membership| membership.node.get()),
        cluster: membership.map(|membership| format!("{:032x}", membership.cluster)),
        incarnation: identity.incarnation,
        data_address: node.context.addresses().advertised_data_if_open(),
        admin_address: node.context.addresses().advertised_admin(),
        is_serving,
        reason,
        voter,
        sessions: node.session.sessions(),
        lease: lease_of(node),
        metadata_age_ms: node.session.metadata_age(node.context.now()).map(millis),
        applied: node.assignments.applied(),
        pushes_dropped,
        is_ring: report.is_some_and(|report| report.is_ring),
        partitions: Vec::new(),
        set_aside: report.map_or_else(Vec::new, |report| {
            report.set_aside.iter().map(|found| found.path.display().to_string()).collect()
        }),
        missing: node.context.engine().map_or_else(Vec::new, |engine| {
            engine.missing_copies().iter().map(ToString::to_string).collect()
        }),
        shards: node.context.engine().map_or_else(Vec::new, |engine| {
            engine.metrics().shards.iter().map(counters_of).collect()
        }),
    }
}

fn lease_of(node: &Components) -> LeaseStatus {
    let timings = node.context.timings();
    let known = LeaseStatus {
        lasts_ms: millis(timings.lease),
        renewed_every_ms: millis(timings.renew),
        renewals: node.session.renewals(),
        ..LeaseStatus::default()
    };
    let Some(engine) = node.context.engine() else { return known };
    let gate = engine.gate().status();
    let (is_usable, left_ms) = match gate.lease {
        LeaseState::Usable { left } => (true, millis(left)),
        LeaseState::Expired | LeaseState::ClocksParted => (false, 0),
    };
    LeaseStatus { is_usable, left_ms, dropped: gate.dropped, ..known }
}

fn granted_partitions(node: &Components) -> HashSet<PartitionId> {
    node.assignments.inbox().held().map(|grant| grant.partition).collect()
}

fn partitions_of(node: &Components) -> Vec<NodePartition> {
    let Some(engine) = node.context.engine() else { return Vec::new() };
    let granted = granted_partitions(node);
    let partitions = engine.partitions();
    partitions.iter().map(|status| partition_of(status, granted.contains(&status.id))).collect()
}

/// Counts the node's partitions, and selects those that are not granted.
pub(super) fn count_partitions(node: &Components) -> PartitionCounts {
    let granted = granted_partitions(node);
    let count = |engine: &Engine| engine.count_partitions(|id| !granted.contains(&id));
    node.context.engine().map(count).unwrap_or_default()
}

fn partition_of(status: &PartitionStatus, is_granted: bool) -> NodePartition {
    NodePartition {
        name: status.name.to_string(),
        stream: status.id.stream.to_string(),
        epoch: status.owned.map(|epoch| epoch.to_string()),
        is_granted,
        watermarks: crate::agent::data::convert::watermarks(status.watermarks),
        segments: status.segments,
        segment_bytes: status.segment_bytes,
        damaged_segments: status.damaged_segments,
        is_disk_full: status.is_disk_full,
        is_cut_off: status.is_cut_off,
        stopped: status.stopped.as_ref().map(ToString::to_string),
    }
}

/// Counts the writes that have made appends durable, whether to a segment or to the journal.
pub(super) fn group_commits(shard: &ShardMetrics) -> u64 {
    shard.groups + shard.journal_frames
}

/// Returns the size of the writes that [`group_commits`] counts.
pub(super) fn group_commit_bytes(shard: &ShardMetrics) -> u64 {
    shard.group_bytes + shard.journal_bytes
}

fn counters_of(shard: &ShardMetrics) -> ShardCounters {
    ShardCounters {
        appends: shard.appends,
        records: shard.records,
        append_bytes: shard.append_bytes,
        groups: group_commits(shard),
        group_bytes: group_commit_bytes(shard),
        busy: shard.busy,
        refused: shard.refused,
        acknowledged: shard.acknowledged,
        withheld: shard.withheld,
        repaired_segments: shard.repaired_segments,
        turns: shard.turns,
        appends_in_flight: shard.appends_in_flight,
        preallocated_bytes: shard.preallocated_bytes(),
        recycled_bytes: shard.recycled_bytes,
    }
}
