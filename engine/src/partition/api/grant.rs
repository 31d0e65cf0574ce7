//! What a coordinator says about ownership, and every answer it can get.

use std::sync::Arc;
use std::time::Duration;

use crate::format::{Descriptor, Policy};
use crate::id::{Epoch, NodeId, Offset, PartitionId, StorageId};
use crate::io::disk::DiskError;
use crate::partition::fencing::push_order::PushPoint;
use crate::replica::LogPoint;

/// An epoch of one partition, given to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch to take up.
    pub epoch: Epoch,
    /// The replica set and quorums of the epoch's term.
    pub descriptor: Descriptor,
    /// What happens when the metadata majority is lost.
    pub policy: Policy,
    /// The lineage of the metadata that decided it.
    pub lineage: u64,
    /// The metadata index that decided it.
    pub index: u64,
    /// The point that won when the sets before it were sealed: the owner starts from exactly there. `None` for the
    /// first term of a partition, and for a set of one, whose own log is all there is.
    pub start: Option<LogPoint>,
}

impl Grant {
    /// Where the grant stands among pushes.
    #[must_use]
    pub fn point(&self) -> PushPoint {
        PushPoint { lineage: self.lineage, index: self.index }
    }
}

/// A granted epoch that has been taken up: its promise is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrantOutcome {
    /// The epoch.
    pub epoch: Epoch,
    /// Where the epoch's records begin.
    pub start: Offset,
    /// Whether this run owned it already, so that nothing was done.
    pub repeated: bool,
    /// Whether its marker is durable on `w` members, so that it serves. If not yet, a
    /// [`GateEvent`](crate::partition::GateEvent) says when.
    pub ready: bool,
}

/// Why a grant or a revocation took no effect.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GrantError {
    /// A newer push about the partition has been applied; this one was dropped and counted.
    #[error("push {push:?} is older than {applied:?}, which has been applied")]
    Older {
        /// What was pushed.
        push: PushPoint,
        /// What had been applied.
        applied: PushPoint,
    },
    /// The promise is as high or higher; take a new term.
    #[error("fenced: epoch {promised} has been promised")]
    Fenced {
        /// The promise.
        promised: Epoch,
    },
    /// The partition is not on this node; create it first.
    #[error("partition {id} is not on this node")]
    UnknownPartition {
        /// Which.
        id: PartitionId,
    },
    /// The epoch names another node as its owner.
    #[error("epoch {epoch} belongs to another node than {node}")]
    OtherNode {
        /// The epoch.
        epoch: Epoch,
        /// This node.
        node: NodeId,
    },
    /// The replica set does not name this storage: the grant is meant for another copy.
    #[error("storage {storage} is no member of the replica set")]
    NotMember {
        /// This engine's storage.
        storage: StorageId,
    },
    /// The log has entries, and the grant does not say from where its epoch starts.
    #[error("the log ends at {last}, and the grant names no point to start from")]
    StartMissing {
        /// Where the log ends.
        last: LogPoint,
    },
    /// The copy was asked to give up what is committed, and has halted: another one must go on.
    #[error("the replica does not know what it holds, and has halted")]
    LogUnknown,
    /// The epoch to revoke is not owned here.
    #[error("this node does not own epoch {epoch}")]
    NotOwner {
        /// Which.
        epoch: Epoch,
    },
    /// The engine was opened without a coordinator and grants itself.
    #[error("the engine was opened without a coordinator")]
    Standalone,
    /// The mailbox is full.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The file system has no room for the promise; nothing was promised.
    #[error("the disk is full")]
    DiskFull,
    /// The device failed; the partition takes no epoch until it is closed and opened again.
    #[error("the partition has stopped: {error}")]
    Stopped {
        /// The first error.
        error: Arc<DiskError>,
    },
    /// The partition or the engine is closed, or its shard has ended.
    #[error("the partition is closed")]
    Closed,
}

/// Why a replica did not elect itself. Nothing was acknowledged.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SelfElectError {
    /// The policy of the partition leaves elections to the coordinator.
    #[error("the policy {policy:?} does not allow it")]
    NotAllowed {
        /// The policy.
        policy: Policy,
    },
    /// No term has been promised here: there is nothing to take over.
    #[error("the replica knows no term of the partition")]
    NoDescriptor,
    /// The set of the term does not name this storage.
    #[error("storage {storage} is no member of the replica set")]
    NotMember {
        /// This engine's storage.
        storage: StorageId,
    },
    /// No ballot is left in this term; the coordinator must take a new one.
    #[error("no ballot is left above {promised}")]
    BallotsExhausted {
        /// The promise.
        promised: Epoch,
    },
    /// The replica does not know what it holds, so it must not lead.
    #[error("the replica does not know what it holds")]
    LogUnknown,
    /// Too few members answered in time: with them missing nobody can be sure what was committed. Try again later.
    #[error("{answers} answers do not seal the replica set")]
    NotSealed {
        /// How many there were, its own included.
        answers: usize,
    },
    /// Somebody has been promised a higher epoch.
    #[error("fenced: epoch {promised} has been promised")]
    Fenced {
        /// The promise.
        promised: Epoch,
    },
    /// The partition is not on this node.
    #[error("partition {id} is not on this node")]
    UnknownPartition {
        /// Which.
        id: PartitionId,
    },
    /// The mailbox is full.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The file system has no room for the promise.
    #[error("the disk is full")]
    DiskFull,
    /// The device failed.
    #[error("the partition has stopped: {error}")]
    Stopped {
        /// The first error.
        error: Arc<DiskError>,
    },
    /// The partition or the engine is closed.
    #[error("the partition is closed")]
    Closed,
}

impl From<GrantError> for SelfElectError {
    fn from(error: GrantError) -> SelfElectError {
        match error {
            GrantError::DiskFull => SelfElectError::DiskFull,
            GrantError::Stopped { error } => SelfElectError::Stopped { error },
            GrantError::Fenced { promised } => SelfElectError::Fenced { promised },
            GrantError::LogUnknown => SelfElectError::LogUnknown,
            _ => SelfElectError::Closed,
        }
    }
}
