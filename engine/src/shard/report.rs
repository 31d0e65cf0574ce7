//! What shards report of opening, creating and closing.

use std::sync::Arc;

use crate::id::{Offset, PartitionId, PartitionName};
use crate::io::disk::DiskError;
use crate::partition::{OpenLogError, Recovery, SetAsideReason};

/// What one partition looked like when it had been opened.
#[derive(Clone, Debug)]
pub struct PartitionOpened {
    /// The partition.
    pub id: PartitionId,
    /// Its name.
    pub name: PartitionName,
    /// Where it ends.
    pub log_end: Offset,
    /// What had to be recovered; `None` after a clean close.
    pub recovery: Option<Recovery>,
}

/// What one shard did when it closed.
#[derive(Clone, Debug, Default)]
pub(crate) struct ShardReport {
    /// Partitions marked clean.
    pub(crate) clean: usize,
    /// Partitions that could not be marked clean; the next open walks them.
    pub(crate) unclean: Vec<PartitionId>,
}

/// Why a partition could not be created or opened.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CreateError {
    /// Another partition has the name.
    #[error("the name {name} belongs to partition {id}")]
    NameTaken {
        /// The name.
        name: PartitionName,
        /// Who has it.
        id: PartitionId,
    },
    /// Several partitions of a standalone directory have the name, for example after a stream was
    /// restored from a backup. Each can still be read and deleted by its id.
    #[error(
        "{} partitions are named {name}: {}; delete all but one, or move their directories out of streams/",
        ids.len(), ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    NameAmbiguous {
        /// The name.
        name: PartitionName,
        /// The partitions that have it.
        ids: Vec<PartitionId>,
    },
    /// The id and the name have different indexes.
    #[error("partition {id} cannot be named {name}: the id and the name must have the same index")]
    IndexMismatch {
        /// The name.
        name: PartitionName,
        /// The id.
        id: PartitionId,
    },
    /// The id belongs to another name, or its stream id to another stream.
    #[error("the stream id of {id} belongs to {name}; give each stream an id of its own")]
    IdTaken {
        /// The id that was asked for.
        id: PartitionId,
        /// A partition that has the stream id.
        name: PartitionName,
    },
    /// No partition has the id; it may have been deleted.
    #[error("there is no partition {id}")]
    UnknownId {
        /// The id.
        id: PartitionId,
    },
    /// The files of a closed or stopped partition cannot be understood. They were left where they
    /// are.
    #[error("partition {id} cannot be opened again: {reason}")]
    NotReopened {
        /// The partition.
        id: PartitionId,
        /// What is wrong with its files.
        reason: SetAsideReason,
    },
    /// The process has no file descriptors left. Try again once it has.
    #[error("{error}; raise the limit on open files, or close partitions that are not in use")]
    TooFewFiles {
        /// What the system said.
        error: Arc<DiskError>,
    },
    /// There is no such partition, and under a coordinator only it creates them.
    #[error("there is no partition {name} on this node")]
    Unknown {
        /// The name.
        name: PartitionName,
    },
    /// The partition exists but was set aside at open.
    #[error("partition {id} was set aside; see the report of the open")]
    SetAside {
        /// The partition.
        id: PartitionId,
    },
    /// This storage had a copy whose files are gone, and an empty one in its place would be taken for it. Bring its
    /// directory back and open the engine again, or have the others do without it
    /// ([`Gate::remove_copy`](crate::engine::Gate::remove_copy)).
    #[error("the copy of partition {id} that was here is gone")]
    Missing {
        /// The partition.
        id: PartitionId,
    },
    /// A partition was set aside at open that has the name, or had it as far as can be told: a new one would hide its
    /// records.
    #[error(
        "{name} may be what was set aside at {}; open the engine again once that can be read, restore it from a \
         copy, or move it away to start {name} anew", path.display()
    )]
    NameSetAside {
        /// The name.
        name: PartitionName,
        /// Where the partition lies.
        path: std::path::PathBuf,
    },
    /// The mailbox is full.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: std::time::Duration,
    },
    /// The device failed or is full.
    #[error("{0}")]
    Disk(Arc<DiskError>),
    /// The engine is closed.
    #[error("the engine is closed")]
    Closed,
}

impl CreateError {
    pub(super) fn of_disk(error: Arc<DiskError>) -> CreateError {
        match error.is_out_of_files() {
            true => CreateError::TooFewFiles { error },
            false => CreateError::Disk(error),
        }
    }

    pub(super) fn of_reopening(id: PartitionId, error: OpenLogError) -> CreateError {
        match error {
            OpenLogError::Disk(error) => CreateError::of_disk(Arc::new(error)),
            OpenLogError::SetAside(set_aside) => match set_aside.reason {
                SetAsideReason::Disk(error) => CreateError::of_disk(error),
                reason => CreateError::NotReopened { id, reason },
            },
            OpenLogError::Newer { source, .. }
            | OpenLogError::NewerData { source, .. }
            | OpenLogError::Promises { source, .. }
            | OpenLogError::Copies { source, .. } => {
                CreateError::NotReopened { id, reason: SetAsideReason::NewerVersion(source) }
            }
        }
    }
}

/// Why an engine did not close in order. Acknowledged data is safe all the same.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CloseError {
    /// A shard's thread ended before, by a panic.
    #[error("a shard had ended before")]
    ShardEnded,
    /// Somebody else is closing it.
    #[error("the engine is being closed already")]
    AlreadyClosing,
}
