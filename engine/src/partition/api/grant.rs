//! A coordinator's grant of ownership, its outcome, and the errors of grants and self-elections.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::id::{Epoch, NodeId, Offset, PartitionId, StorageId};
use palisade_engine_format::{Descriptor, LogPoint, Policy};
use palisade_engine_io::disk::DiskError;
use palisade_engine_protocol::{BallotError, PushPoint};

/// A coordinator's decision that this node owns one epoch of a partition.
///
/// An epoch is the fencing token of an owner, like Kafka's leader epoch. The node accepts a grant
/// only if the epoch is higher than any it has promised, and never resumes an epoch after a
/// restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch to own. It must name this node.
    pub epoch: Epoch,
    /// The replica set and the ack quorum of the epoch's term. The set must include this node's
    /// storage.
    pub descriptor: Descriptor,
    /// How the partition behaves when the metadata majority is lost.
    pub policy: Policy,
    /// The lineage of the metadata that made the decision. Together with `index`, it orders grants.
    pub lineage: u64,
    /// The metadata log index of the decision. A grant older than the last one applied to the
    /// partition is rejected with [`GrantError::Older`].
    pub index: u64,
    /// The winning point of the election: the highest log end among the replicas that sealed the
    /// previous sets. The new owner fetches or truncates entries until its log ends exactly there.
    ///
    /// `None` for a partition's first term, and for a single replica, whose own log is
    /// authoritative.
    pub start: Option<LogPoint>,
}

impl Grant {
    /// Returns the grant's position in the metadata history.
    #[must_use]
    pub fn point(&self) -> PushPoint {
        PushPoint { lineage: self.lineage, index: self.index }
    }
}

/// The result of an accepted grant or self-election. The epoch's promise is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrantOutcome {
    /// The epoch.
    pub epoch: Epoch,
    /// The offset of the epoch's first record.
    pub start: Offset,
    /// Whether this incarnation already owned the epoch, so that nothing changed.
    pub repeated: bool,
    /// Whether the epoch's marker is durable on an ack quorum, so that the node serves the
    /// partition. If not, a [`GateEvent`](crate::partition::gate::events::GateEvent) reports when
    /// it is.
    pub ready: bool,
}

/// Why a grant or a revocation failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GrantError {
    /// A newer grant for the partition has already been applied. This one was dropped and counted.
    #[error("push {push:?} is older than {applied:?}, which has been applied")]
    Older {
        /// The position of the rejected grant.
        push: PushPoint,
        /// The position of the newest applied grant.
        applied: PushPoint,
    },
    /// The replica has already promised this epoch or a higher one. Start a new term.
    #[error("fenced: epoch {promised} has been promised")]
    Fenced {
        /// The highest epoch that has been promised.
        promised: Epoch,
    },
    /// The partition is not on this node; create it first.
    #[error("partition {id} is not on this node")]
    UnknownPartition {
        /// The value that the request named.
        id: PartitionId,
    },
    /// The epoch names a different node as its owner.
    #[error("epoch {epoch} does not belong to node {node}")]
    OtherNode {
        /// The epoch.
        epoch: Epoch,
        /// This node's id.
        node: NodeId,
    },
    /// The replica set does not include this storage, so the grant is for a different replica.
    #[error("storage {storage} is not a member of the replica set")]
    NotMember {
        /// This engine's storage id.
        storage: StorageId,
    },
    /// The log has entries, but the grant has no [`start`](Grant::start) point.
    #[error("the log ends at {last}, but the grant has no start point")]
    StartMissing {
        /// The end of the log.
        last: LogPoint,
    },
    /// The replica has halted because it was asked to truncate committed records. Grant the
    /// partition to another replica.
    #[error("the replica has halted and cannot vouch for its log")]
    LogUnknown,
    /// This node does not own the epoch that the request named.
    #[error("this node does not own epoch {epoch}")]
    NotOwner {
        /// The value that the request named.
        epoch: Epoch,
    },
    /// The engine was opened without a coordinator, and grants its own epochs.
    #[error("the engine was opened without a coordinator")]
    Standalone,
    /// The shard's mailbox is full, or the shard is at another limit. Retry after `retry_after`.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The file system has no space to store the promise. Nothing was promised.
    #[error("the disk is full")]
    DiskFull,
    /// A write or fsync failed. The partition accepts no grant until it is reopened.
    #[error("the partition has stopped: {error}")]
    Stopped {
        /// The I/O error that stopped the partition.
        error: Arc<DiskError>,
    },
    /// The partition or the engine is closed, or its shard has exited.
    #[error("the partition is closed")]
    Closed,
}

/// Why a self-election failed. The replica did not become the owner.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SelfElectError {
    /// The partition's policy allows only the coordinator to elect owners.
    #[error("the policy {policy:?} does not allow self-election")]
    NotAllowed {
        /// The partition's policy.
        policy: Policy,
    },
    /// The replica has never promised a term, so it does not know the replica set.
    #[error("the replica has never promised a term of the partition")]
    NoDescriptor,
    /// The term's replica set does not include this storage.
    #[error("storage {storage} is not a member of the replica set")]
    NotMember {
        /// This engine's storage id.
        storage: StorageId,
    },
    /// The term has no ballots left. The coordinator must start a new term.
    #[error("no ballot is left above {promised}")]
    BallotsExhausted {
        /// The highest epoch that has been promised.
        promised: Epoch,
    },
    /// The replica is suspect: it has lost its tail or halted, so it must not become the owner.
    #[error("the replica cannot vouch for its log")]
    LogUnknown,
    /// Too few members responded in time to seal the replica set, so the committed prefix is
    /// unknown. Retry later.
    #[error("{answers} promises are too few to seal the replica set")]
    NotSealed {
        /// The number of responses, including this replica's own.
        answers: usize,
    },
    /// This replica or another member has promised a higher epoch.
    #[error("fenced: epoch {promised} has been promised")]
    Fenced {
        /// The highest epoch that has been promised.
        promised: Epoch,
    },
    /// The partition is not on this node.
    #[error("partition {id} is not on this node")]
    UnknownPartition {
        /// The value that the request named.
        id: PartitionId,
    },
    /// The shard's mailbox is full, or the shard is at another limit. Retry after `retry_after`.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The file system has no space to store the promise.
    #[error("the disk is full")]
    DiskFull,
    /// An I/O operation on the device failed.
    #[error("the partition has stopped: {error}")]
    Stopped {
        /// The I/O error that stopped the partition.
        error: Arc<DiskError>,
    },
    /// The partition or the engine is closed.
    #[error("the partition is closed")]
    Closed,
}

#[doc(hidden)]
impl From<BallotError> for SelfElectError {
    fn from(error: BallotError) -> SelfElectError {
        match error {
            BallotError::NotAllowed { policy } => Self::NotAllowed { policy },
            BallotError::NotMember { storage } => Self::NotMember { storage },
            BallotError::BallotsExhausted { promised } => Self::BallotsExhausted { promised },
            BallotError::Fenced { promised } => Self::Fenced { promised },
        }
    }
}

impl From<GrantError> for SelfElectError {
    fn from(error: GrantError) -> SelfElectError {
        match error {
            GrantError::DiskFull => SelfElectError::DiskFull,
            GrantError::Stopped { error } => SelfElectError::Stopped { error },
            GrantError::Fenced { promised } => SelfElectError::Fenced { promised },
            GrantError::LogUnknown => SelfElectError::LogUnknown,
            GrantError::Busy { retry_after } => SelfElectError::Busy { retry_after },
            _ => SelfElectError::Closed,
        }
    }
}
