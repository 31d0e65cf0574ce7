//! What a coordinator, or a successor, asks of a replica before an election, and what the replica says.

use std::sync::Arc;
use std::time::Duration;

use super::settings::{PartitionSettings, PartitionSpec};
use crate::format::Descriptor;
use crate::id::{Epoch, Offset, PartitionId, PartitionName, StorageId};
use crate::io::disk::DiskError;
use crate::replica::LogPoint;

/// The wish that a replica refuse every epoch below one, for ever (`PROTOCOL.md` 5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PromiseRequest {
    /// The partition; created with its promise where it is not there yet.
    pub partition: PartitionId,
    /// What people call it.
    pub name: PartitionName,
    /// `(t, 0, 0)` from the coordinator for term `t`, `(t, b, S)` from a successor.
    pub epoch: Epoch,
    /// The descriptor of the epoch's term; stored in the same write as the promise.
    pub descriptor: Descriptor,
    /// How it is stored from now on.
    pub settings: PartitionSettings,
}

impl PromiseRequest {
    /// What is created where the partition is not there yet.
    pub(crate) fn spec(&self) -> PartitionSpec {
        PartitionSpec { id: self.partition, name: self.name.clone(), settings: self.settings }
    }

    /// Refuses to remove a copy on the word of a term that counts on it.
    pub(crate) fn check_removal(&self, storage: StorageId) -> Result<(), PromiseError> {
        match self.descriptor.set.members.iter().any(|member| member.storage == storage) {
            true => Err(PromiseError::IsMember { epoch: self.epoch }),
            false => Ok(()),
        }
    }
}

/// What a partition has promised when it begins: durable with its first byte, so that no crash leaves one without.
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

/// A durable promise, and what the replica's durable log was when it was given (`PROTOCOL.md` 6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promised {
    /// The partition.
    pub partition: PartitionId,
    /// What is promised: the epoch asked for.
    pub epoch: Epoch,
    /// The storage that promised: the answer counts only for a member under this id.
    pub storage: StorageId,
    /// Behind the last durable entry.
    pub last: LogPoint,
    /// What the replica knows to be committed; never too high.
    pub committed: LogPoint,
    /// The first offset it still has.
    pub log_start: Offset,
    /// Records it had reported are missing: it can follow an owner, and its answer counts for no seal.
    pub(crate) has_lost_end: bool,
}

impl Promised {
    /// The answer for whoever seals: a log that may lack what it had reported says nothing.
    pub(crate) fn for_seal(self) -> Result<Promised, PromiseError> {
        match self.has_lost_end {
            true => Err(PromiseError::Unknown { reason: UnknownLog::EndLost }),
            false => Ok(self),
        }
    }
}

/// What a replica has promised, for a coordinator that may know less than it did once (`PROTOCOL.md` 27).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldTerm {
    /// The storage that speaks.
    pub storage: StorageId,
    /// The highest epoch promised; [`Epoch::NONE`] if there was none.
    pub promised: Epoch,
    /// The descriptor of its term.
    pub descriptor: Option<Descriptor>,
}

/// Why a replica promised nothing, or does not say what it has.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PromiseError {
    /// A higher epoch has been promised.
    #[error("epoch {promised} has been promised")]
    Refused {
        /// The promise.
        promised: Epoch,
        /// The descriptor of its term.
        descriptor: Option<Box<Descriptor>>,
    },
    /// The replica cannot say what its log holds: its answer must not count for a seal (SCENARIOS L25). It may have
    /// promised the epoch all the same.
    #[error("the replica does not know what it holds: {reason}")]
    Unknown {
        /// Why.
        reason: UnknownLog,
    },
    /// The descriptor is not of the epoch's term.
    #[error("a descriptor of term {descriptor} with epoch {epoch}")]
    OtherTerm {
        /// What was asked for.
        epoch: Epoch,
        /// The descriptor's term.
        descriptor: u32,
    },
    /// The copy is to be removed by a term that counts on it. Nothing was promised.
    #[error("epoch {epoch} counts on this copy")]
    IsMember {
        /// What was asked for.
        epoch: Epoch,
    },
    /// The engine was opened without a coordinator and promises nobody anything.
    #[error("the engine was opened without a coordinator")]
    Standalone,
    /// A limit is reached; ask again.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The file system has no room for the promise; nothing was promised.
    #[error("the disk is full")]
    DiskFull,
    /// The device failed; the partition promises nothing until it is closed and opened again.
    #[error("the partition has stopped: {error}")]
    Stopped {
        /// The first error.
        error: Arc<DiskError>,
    },
    /// The partition or the engine is closed.
    #[error("the partition is closed")]
    Closed,
}

/// Why a replica cannot say what its log holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnknownLog {
    /// The partition was set aside when the engine opened.
    #[error("the partition was set aside at open")]
    SetAside,
    /// The copy that was here is gone, with what it had promised.
    #[error("the copy that was here is gone")]
    Missing,
    /// It was asked to give up what is committed, and has halted.
    #[error("it was asked to cut below what is committed, and has halted")]
    Halted,
    /// Records that had been durable are missing at its end.
    #[error("records that had been durable are missing at its end")]
    EndLost,
}
