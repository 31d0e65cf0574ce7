//! An operator who changes the cluster during faults. A change may be refused or go unanswered.

use std::time::Duration;

use palisade_sidecar::admin::{AdminChange, CreateStreamRequest};
use palisade_workload::clients::{PARTITIONS, QUEUE, STREAMS};

use crate::cluster::{NAMES, NODES};

/// A stream without clients, which may be deleted.
const SCRATCH: &str = "scratch";

/// Returns a change, and how long to wait before it.
pub(crate) fn next_change() -> (Duration, AdminChange) {
    let stream = STREAMS.get(fastrand::usize(..=STREAMS.len())).map_or(QUEUE, |(name, _)| name);
    let (name, expected_version) = (SCRATCH.to_owned(), None);
    let change = match fastrand::u8(..8) {
        0 => AdminChange::CreateStream(CreateStreamRequest {
            name,
            partitions: 1,
            replicas: 3,
            ..Default::default()
        }),
        1 => AdminChange::GrowStream { name, partitions: fastrand::u32(2..5), expected_version },
        2 => AdminChange::DeleteStream { name, expected_version },
        3 => AdminChange::AlterStream {
            name: stream.to_owned(),
            expected_version,
            policy: None,
            segment_bytes: Some(1 << fastrand::u32(20..24)),
            retention_bytes: None,
            retention_ms: None,
        },
        _ => AdminChange::MovePartition {
            partition: format!("{stream}/{}", fastrand::u32(..PARTITIONS)),
            to: NAMES[fastrand::usize(NODES)].to_owned(),
            expected_epoch: None,
        },
    };
    (Duration::from_millis(fastrand::u64(..1_000)), change)
}
