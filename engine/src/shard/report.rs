//! The reports and errors of opening, creating and closing.

use std::sync::Arc;

use palisade_engine_format::id::{Offset, PartitionId, PartitionName};
use palisade_engine_io::disk::DiskError;
use palisade_engine_store::{ChangeError, OpenLogError, Recovery, SetAsideReason};

/// The state of one partition when the engine opened it.
#[derive(Clone, Debug)]
pub struct PartitionOpened {
    /// The partition.
    pub id: PartitionId,
    /// The partition's name.
    pub name: PartitionName,
    /// The offset that the next record will get.
    pub log_end: Offset,
    /// What recovery did, or `None` if the partition had been closed cleanly.
    pub recovery: Option<Recovery>,
}

/// The result of closing one shard.
#[derive(Clone, Debug, Default)]
pub(crate) struct ShardReport {
    /// The number of partitions that were closed cleanly.
    pub(crate) clean: usize,
    /// The partitions that could not be marked clean. The next open recovers them.
    pub(crate) unclean: Vec<PartitionId>,
}

/// Why a partition could not be created or opened.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CreateError {
    /// Another partition already has this name.
    #[error("the name {name} belongs to partition {id}")]
    NameTaken {
        /// The requested name.
        name: PartitionName,
        /// The partition that has the name.
        id: PartitionId,
    },
    /// Several partitions of a standalone directory have the name, for example after a stream was
    /// restored from a backup. Each can still be read and deleted by its id.
    #[error(
        "{} partitions are named {name}: {}; delete all but one, or move their directories out of \
         streams/",
        ids.len(), ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    NameAmbiguous {
        /// The requested name.
        name: PartitionName,
        /// The partitions that have the name.
        ids: Vec<PartitionId>,
    },
    /// The id and the name have different indexes.
    #[error("partition {id} cannot be named {name}: the id and the name must have the same index")]
    IndexMismatch {
        /// The requested name.
        name: PartitionName,
        /// The requested id.
        id: PartitionId,
    },
    /// The id is in use under another name, or its stream id belongs to another stream.
    #[error("the stream id of {id} belongs to {name}; give each stream an id of its own")]
    IdTaken {
        /// The requested id.
        id: PartitionId,
        /// The name of a partition that has the stream id.
        name: PartitionName,
    },
    /// No partition has the id; it may have been deleted.
    #[error("there is no partition {id}")]
    UnknownId {
        /// The requested id.
        id: PartitionId,
    },
    /// A closed or stopped partition could not be reopened, because its files are invalid. They
    /// were left untouched.
    #[error("partition {id} cannot be opened again: {reason}")]
    NotReopened {
        /// The partition.
        id: PartitionId,
        /// What is wrong with its files.
        reason: SetAsideReason,
    },
    /// The process has no free file descriptors. Retry once it has some.
    #[error("{error}; raise the limit on open files, or close partitions that are not in use")]
    TooFewFiles {
        /// The error from the operating system.
        error: Arc<DiskError>,
    },
    /// The partition is not on this node. In a cluster, only the coordinator creates partitions.
    #[error("there is no partition {name} on this node")]
    Unknown {
        /// The requested name.
        name: PartitionName,
    },
    /// The partition exists, but is offline because the engine could not open it. The open report
    /// has the reason.
    #[error("partition {id} is offline because it failed to open; see the engine's open report")]
    SetAside {
        /// The partition.
        id: PartitionId,
    },
    /// This storage had a replica of the partition, but its files are missing. An empty replacement
    /// is refused, because other nodes would mistake it for the original.
    ///
    /// Restore the directory and open the engine again, or remove the replica from its replica set
    /// ([`Gate::remove_copy`](crate::handles::Gate::remove_copy)).
    #[error("this node's replica of partition {id} is missing")]
    Missing {
        /// The partition.
        id: PartitionId,
    },
    /// An offline partition has this name, or may have it. A new partition would hide its records.
    #[error(
        "{name} may be the offline partition at {}; open the engine again once that is readable, \
         or give it up: move away what is left of it, and delete {name} if it is still there",
        path.display()
    )]
    NameSetAside {
        /// The requested name.
        name: PartitionName,
        /// The directory of the offline partition.
        path: std::path::PathBuf,
    },
    /// The partition's shard has as many partitions as one may have. Delete some, or open the
    /// engine with more shards.
    #[error("the shard already has {partitions_max} partitions, which is the limit")]
    TooManyPartitions {
        /// The limit.
        partitions_max: usize,
    },
    /// An I/O operation failed, or the disk is full.
    #[error("{0}")]
    Disk(Arc<DiskError>),
    /// The engine is a `LocalEngine` of another thread. Nothing was done.
    #[error("a `LocalEngine` takes calls only from the thread that opened it")]
    OtherThread,
    /// The partition exists, but did not take the settings that were passed.
    #[error("the partition did not take the new settings: {0}")]
    Settings(#[source] ChangeError),
    /// The engine is closed.
    #[error("the engine is closed")]
    Closed,
    /// A restore from a backup is writing the stream, or was interrupted.
    #[error("the restore of {name} has not ended; run it again, or delete the stream")]
    Restoring {
        /// The requested name.
        name: PartitionName,
    },
}

impl CreateError {
    pub(super) fn of_disk(error: Arc<DiskError>) -> CreateError {
        if error.is_out_of_files() {
            CreateError::TooFewFiles { error }
        } else {
            CreateError::Disk(error)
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
            | OpenLogError::Shared { source, .. }
            | OpenLogError::ReplicaList { source, .. } => {
                CreateError::NotReopened { id, reason: SetAsideReason::NewerVersion(source) }
            }
        }
    }
}

/// Why an engine did not close cleanly. Records that were acknowledged as durable are still safe.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CloseError {
    /// A shard's thread had already exited because of a panic.
    #[error("a shard's thread had already exited")]
    ShardEnded,
    /// The engine is a [`LocalEngine`](crate::blocking::LocalEngine) of another thread.
    #[error("a `LocalEngine` takes calls only from the thread that opened it")]
    OtherThread,
}
