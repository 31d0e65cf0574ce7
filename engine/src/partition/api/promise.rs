//! The promise request that a coordinator or a successor sends to replicas before an election, and
//! its results.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::id::{Epoch, Offset, PartitionId, PartitionName, StorageId};
use palisade_engine_format::{Descriptor, LogPoint};
use palisade_engine_io::disk::DiskError;
use palisade_engine_store::{PartitionSettings, PartitionSpec};

/// A request that a replica permanently reject every epoch below `epoch` (`PROTOCOL.md` 5).
///
/// This is how a previous owner is fenced. It corresponds to a Paxos prepare or to fencing a
/// BookKeeper ledger. Promises from enough members seal a replica set, so that no lower epoch can
/// commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PromiseRequest {
    /// The partition. If the node does not have it, it is created together with the promise.
    pub partition: PartitionId,
    /// The partition's human-readable name.
    pub name: PartitionName,
    /// The epoch to promise, as (term, ballot, node): `(t, 0, 0)` from the coordinator for term
    /// `t`, or `(t, b, S)` from a successor `S`.
    pub epoch: Epoch,
    /// The descriptor of the epoch's term. It is stored in the same write as the promise.
    pub descriptor: Descriptor,
    /// The partition's settings. They replace the current ones if the promise is raised.
    pub settings: PartitionSettings,
}

impl PromiseRequest {
    /// The partition to create if the node does not have it.
    pub(crate) fn spec(&self) -> PartitionSpec {
        PartitionSpec { id: self.partition, name: self.name.clone(), settings: self.settings }
    }

    /// Rejects the removal of a replica that is a member of the request's replica set.
    pub(crate) fn check_removal(&self, storage: StorageId) -> Result<(), PromiseError> {
        if self.descriptor.set.members.iter().any(|member| member.storage == storage) {
            Err(PromiseError::IsMember { epoch: self.epoch })
        } else {
            Ok(())
        }
    }
}

/// A new partition's first promise. It is part of the first checkpoint, so that no crash leaves the
/// partition without it.
#[derive(Clone, Debug)]
pub(crate) struct FirstPromise {
    pub(crate) epoch: Epoch,
    pub(crate) descriptor: Descriptor,
}

impl FirstPromise {
    pub(crate) fn of(request: &PromiseRequest) -> FirstPromise {
        FirstPromise { epoch: request.epoch, descriptor: request.descriptor.clone() }
    }
}

/// A durable promise, with the state of the replica's durable log when it was made (`PROTOCOL.md`
/// 6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promised {
    /// The partition.
    pub partition: PartitionId,
    /// The promised epoch, which is the requested one.
    pub epoch: Epoch,
    /// The storage that made the promise. It counts towards a seal only for the member with this
    /// storage id.
    pub storage: StorageId,
    /// The point after the last durable entry.
    pub last: LogPoint,
    /// The committed point that the replica knows of. It may lag, but is never too high.
    pub committed: LogPoint,
    /// The first offset that the replica has not trimmed.
    pub log_start: Offset,
    /// Whether the replica has lost records that it had reported. It can follow an owner, but does
    /// not count towards a seal.
    pub(crate) has_lost_end: bool,
    /// Whether those records were in a file that is gone, and may lie anywhere in the log.
    pub(crate) has_lost_files: bool,
}

impl Promised {
    /// Converts the promise into a vote for a seal. Fails if the replica has lost records.
    pub(crate) fn for_seal(self) -> Result<Promised, PromiseError> {
        match self.has_lost_end {
            true if self.has_lost_files => {
                Err(PromiseError::Unknown { reason: UnknownLog::FilesLost })
            }
            true => Err(PromiseError::Unknown { reason: UnknownLog::EndLost }),
            false => Ok(self),
        }
    }
}

/// A replica's current promise, for a coordinator that may have lost metadata in a recovery
/// (`PROTOCOL.md` 27).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldTerm {
    /// The storage id of the replica.
    pub storage: StorageId,
    /// The highest promised epoch, or [`Epoch::NONE`] if the replica has never promised.
    pub promised: Epoch,
    /// The descriptor of the promised epoch's term.
    pub descriptor: Option<Descriptor>,
}

/// Why a replica did not promise, or why its promise does not count towards a seal.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PromiseError {
    /// The request's epoch is stale: the replica has promised a higher one.
    #[error("epoch {promised} has been promised")]
    Refused {
        /// The highest epoch that has been promised.
        promised: Epoch,
        /// The descriptor of the promised epoch's term.
        descriptor: Option<Box<Descriptor>>,
    },
    /// The replica cannot vouch for its log, so it must not count towards a seal (scenario L25). It
    /// may still have promised the epoch.
    #[error("the replica cannot vouch for its log: {reason}")]
    Unknown {
        /// The cause.
        reason: UnknownLog,
    },
    /// The descriptor's term differs from the epoch's term.
    #[error("the descriptor's term {descriptor} does not match epoch {epoch}")]
    OtherTerm {
        /// The value that the caller requested.
        epoch: Epoch,
        /// The descriptor's term.
        descriptor: u32,
    },
    /// The replica cannot be removed, because it is a member of the term's replica set. Nothing was
    /// promised.
    #[error("this replica is a member of the replica set of epoch {epoch}")]
    IsMember {
        /// The value that the caller requested.
        epoch: Epoch,
    },
    /// The engine was opened without a coordinator, and makes no promises.
    #[error("the engine was opened without a coordinator")]
    Standalone,
    /// The shard is at a limit, or another change to the partition is in progress. Retry after
    /// `retry_after`.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The file system has no space to store the promise. Nothing was promised.
    #[error("the disk is full")]
    DiskFull,
    /// A write or fsync failed. The partition makes no promise until it is reopened.
    #[error("the partition has stopped: {error}")]
    Stopped {
        /// The I/O error that stopped the partition.
        error: Arc<DiskError>,
    },
    /// The partition or the engine is closed.
    #[error("the partition is closed")]
    Closed,
}

/// Why a replica cannot vouch for its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnknownLog {
    /// The partition is offline, because the engine could not open it.
    #[error("the partition is offline because it failed to open")]
    SetAside,
    /// The replica's files are missing, and its promise with them.
    #[error("the replica's files are missing")]
    Missing,
    /// The replica has halted, because it was asked to truncate committed records.
    #[error("it has halted because it was asked to truncate committed records")]
    Halted,
    /// The replica has lost durable records at the end of its log.
    #[error("durable records are missing at the end of its log")]
    EndLost,
    /// A file with some of the replica's records is missing or too short, and is not repaired yet.
    #[error("a file with some of its records is missing or too short")]
    FilesLost,
}
