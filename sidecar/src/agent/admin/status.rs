//! What a node says of itself: who it is, its session and lease, and its partitions.

use std::sync::atomic::Ordering;

use palisade_engine::engine::{PartitionStatus, ShardMetrics};
use palisade_engine::partition::LeaseState;

use crate::agent::context::{NodeState, Phase};
use crate::status::node::{LeaseStatus, NodePartition, NodeStatus, ShardCounters};

pub(crate) fn node_status(state: &NodeState) -> NodeStatus {
    let identity = state.identity();
    let membership = identity.membership;
    let phase = state.phase().borrow().clone();
    let (is_serving, reason) = match phase {
        Phase::Serving => (true, None),
        Phase::Waiting { reason } => (false, Some(reason)),
        Phase::Failed(error) => (false, Some(error.to_string())),
    };
    let voter = state.target.borrow().as_ref().map(|target| target.voter.clone());
    // Taken out on its own: a guard inside the literal below would live to its end.
    let pushes_dropped = state.inbox().dropped();
    let report = state.engine().map(palisade_engine::engine::Engine::report);
    NodeStatus {
        name: identity.name,
        node: membership.map(|membership| membership.node),
        cluster: membership.map(|membership| format!("{:032x}", membership.cluster)),
        incarnation: identity.incarnation,
        data_address: state.data_address().map(|_open| state.advertised_address()),
        admin_address: state.advertised_admin_address(),
        is_serving,
        reason,
        voter,
        sessions: state.sessions.load(Ordering::Relaxed),
        lease: lease_of(state),
        metadata_age_ms: state.metadata_age().map(milliseconds),
        applied: state.applied(),
        pushes_dropped,
        is_ring: report.is_some_and(|report| report.is_ring),
        partitions: partitions_of(state),
        set_aside: report.map_or_else(Vec::new, |report| {
            report.set_aside.iter().map(|found| found.path.display().to_string()).collect()
        }),
        missing: state.engine().map_or_else(Vec::new, |engine| {
            engine.missing_copies().iter().map(ToString::to_string).collect()
        }),
        shards: state.engine().map_or_else(Vec::new, |engine| {
            engine.metrics().shards.iter().map(counters_of).collect()
        }),
    }
}

fn lease_of(state: &NodeState) -> LeaseStatus {
    let timings = state.timings();
    let known = LeaseStatus {
        lasts_ms: milliseconds(timings.lease),
        renewed_every_ms: milliseconds(timings.renew),
        renewals: state.renewals.load(Ordering::Relaxed),
        ..LeaseStatus::default()
    };
    let Some(engine) = state.engine() else { return known };
    let gate = engine.gate().status();
    let (is_usable, left_ms) = match gate.lease {
        LeaseState::Usable { left } => (true, milliseconds(left)),
        LeaseState::Expired | LeaseState::ClocksParted => (false, 0),
    };
    LeaseStatus { is_usable, left_ms, dropped: gate.dropped, ..known }
}

fn partitions_of(state: &NodeState) -> Vec<NodePartition> {
    let Some(engine) = state.engine() else { return Vec::new() };
    let granted: std::collections::HashSet<_> = state
        .inbox()
        .held()
        .map(|grant| crate::agent::assignments::apply::partition_id(grant.partition))
        .collect();
    let partitions = engine.partitions();
    partitions.iter().map(|status| partition_of(status, granted.contains(&status.id))).collect()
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

fn counters_of(shard: &ShardMetrics) -> ShardCounters {
    ShardCounters {
        appends: shard.appends,
        records: shard.records,
        append_bytes: shard.append_bytes,
        groups: shard.groups,
        group_bytes: shard.group_bytes,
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

fn milliseconds(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
