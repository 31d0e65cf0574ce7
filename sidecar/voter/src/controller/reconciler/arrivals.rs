//! The disk space that new replicas take on each node, and that its last report may not show.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::PartitionId;

use crate::controller::clock_reading::Reading;

/// A node measures its disk every two seconds, and the result then has to reach the leader.
const REPORT_AGE_MAX: Duration = Duration::from_secs(5);

/// A growing replica preallocates up to twice its size, but never more than two segments.
const PREALLOCATED_BYTES_MAX: u64 = 128 << 20;

/// The size of each recent learner, and when it was last seen to be one.
#[derive(Debug, Default)]
pub(super) struct Arrivals(BTreeMap<(NodeId, PartitionId), (u64, Reading)>);

impl Arrivals {
    /// Forgets the copies that ended so long ago that the reports include them.
    pub(super) fn forget_reported(&mut self, now: Reading) {
        self.0.retain(|_, (_, seen)| now.since(*seen) < REPORT_AGE_MAX);
    }

    /// Records a learner with its full size. Returns the bytes that this adds to its node.
    pub(super) fn note(&mut self, node: NodeId, id: PartitionId, bytes: u64, now: Reading) -> u64 {
        let bytes = bytes.saturating_add(bytes.saturating_mul(2).min(PREALLOCATED_BYTES_MAX));
        let (known_bytes, seen) = self.0.entry((node, id)).or_insert((0, now));
        let added_bytes = bytes.saturating_sub(*known_bytes);
        (*known_bytes, *seen) = (*known_bytes + added_bytes, now);
        added_bytes
    }

    pub(super) fn bytes_on(&self, node: NodeId) -> u64 {
        let on_node = self.0.iter().filter(|((it, _), _)| *it == node);
        on_node.fold(0, |sum, (_, (bytes, _))| sum.saturating_add(*bytes))
    }
}
