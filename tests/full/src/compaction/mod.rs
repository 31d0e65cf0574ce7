//! A compacted stream: a workload for the random seeds, and a script for each rule.

pub(crate) mod mutations;
mod replica;
mod scripted_stream;
pub(crate) mod workload;

use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::types::{CompactionConfig, OperationId, Policy};

const STREAM: &str = "compacted";

/// A record's offset and value. A tombstone has none.
type Version = (u64, Option<u8>);

fn creation() -> AdminChange {
    AdminChange::CreateStream(CreateStreamRequest {
        name: STREAM.to_owned(),
        replicas: 3,
        policy: Some(Policy::SelfElect),
        ..Default::default()
    })
}

/// Adds settings with which a pass is due in every round, or in none. Tombstones have no delay.
fn with_passes(change: AdminChange, has_passes: bool) -> ConfigureRequest {
    let mut request = ConfigureRequest::new(change);
    let mut config = CompactionConfig::default();
    config.lag_min_ms = Some(if has_passes { 0 } else { u32::MAX.into() });
    (config.lag_max_ms, config.tombstone_delay_ms) = (Some(has_passes.into()), Some(0));
    (request.compaction, request.operation_id) = (Some(config), Some(OperationId::random()));
    request
}
