//! The handle through which a coordinator keeps owners from deleting by outdated retention limits.

use std::sync::Arc;

use palisade_engine_format::id::PartitionId;
use palisade_engine_store::RetentionLimits;

use super::Gate;
use crate::partition::GateState;

/// Makes retention delete only by limits that the coordinator has confirmed.
///
/// A node's stored limits are outdated if they were changed while it was down or cut off. With this
/// gate, an owner that finds expired records waits for a [`Lease`](super::Lease) that was requested
/// afterwards. It then deletes them only if its stored limits equal those that were
/// [set](Self::set) here. Retention therefore pauses while the node has no lease.
///
/// A coordinator that never changes limits does not need this. The handle does not keep the engine
/// open.
#[derive(Clone, Debug)]
pub struct RetentionGate(Arc<GateState>);

impl RetentionGate {
    /// Enables the gate until the engine closes, and returns a handle to it. Call this before the
    /// node owns a partition. Later calls only return another handle.
    pub fn enable(gate: &Gate) -> RetentionGate {
        gate.engine.gate.retention.require();
        RetentionGate(gate.engine.gate.clone())
    }

    /// Sets the committed limits of a partition. Call this before you report the index of their
    /// change as [applied](Gate::applied), and store them with
    /// [`Partition::alter`](super::Partition::alter).
    pub fn set(&self, partition: PartitionId, limits: RetentionLimits) {
        self.0.retention.set(partition, limits);
    }

    /// Forgets the limits of a partition whose changes this node no longer receives.
    pub fn clear(&self, partition: PartitionId) {
        self.set(partition, RetentionLimits::default());
    }
}
