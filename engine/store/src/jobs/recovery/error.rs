//! Why a partition or a shard could not be opened.

use std::path::{Path, PathBuf};

use palisade_engine_format::FormatError;
use palisade_engine_format::id::PartitionName;
use palisade_engine_io::disk::DiskError;

use crate::log::recovery_report::{SetAside, SetAsideReason};
use crate::parts::files::error::SharedError;
use crate::parts::journal::ReplayError;

/// Why a partition could not be opened.
#[derive(Debug, thiserror::Error)]

pub enum OpenLogError {
    /// The partition stays offline and its files are left untouched. The rest of the engine opens.
    #[error("{}: the partition is offline", .0.path.display())]
    SetAside(SetAside),
    /// A newer release wrote the checkpoint. The engine does not open.
    #[error("{}: {source}", path.display())]
    Newer { path: PathBuf, source: FormatError },
    /// A newer release wrote to the segments or the journal. The engine does not open.
    #[error("{}: {source}", path.display())]
    NewerData { path: PathBuf, source: FormatError },
    /// A promise batch is unreadable, so promises may be lost. The engine does not open.
    #[error("{}: {source}", path.display())]
    Promises { path: PathBuf, source: FormatError },
    /// A replica list is unreadable, so a missing replica could go unnoticed. The engine does not
    /// open.
    #[error("{}: {source}", path.display())]
    ReplicaList { path: PathBuf, source: FormatError },
    /// A table is unreadable, or a pack that must be copied. The engine does not open.
    #[error("{}: {source}", path.display())]
    Shared { path: PathBuf, source: FormatError },
    /// An I/O error that affects all partitions. The engine does not open.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl From<ReplayError> for OpenLogError {
    fn from(error: ReplayError) -> OpenLogError {
        match error {
            ReplayError::Disk(error) => OpenLogError::Disk(error),
            ReplayError::Newer { path, source } => OpenLogError::NewerData { path, source },
        }
    }
}

impl From<SharedError> for OpenLogError {
    fn from(error: SharedError) -> OpenLogError {
        match error {
            SharedError::Disk(error) => OpenLogError::Disk(error),
            SharedError::Invalid { path, source, .. } => OpenLogError::Shared { path, source },
        }
    }
}

impl OpenLogError {
    pub(crate) fn set_aside(path: &Path, reason: SetAsideReason) -> OpenLogError {
        OpenLogError::SetAside(SetAside { path: path.to_owned(), partition: None, reason })
    }

    /// Adds the partition's name to the error.
    pub(crate) fn of(self, name: PartitionName) -> OpenLogError {
        match self {
            OpenLogError::SetAside(set_aside) => {
                OpenLogError::SetAside(SetAside { partition: Some(name), ..set_aside })
            }
            error => error,
        }
    }
}

/// Converts an I/O error on one partition: that partition goes offline and the others open. A lack
/// of file descriptors fails the whole open.
pub(crate) fn failed(directory: &Path, error: DiskError) -> OpenLogError {
    if error.is_out_of_files() {
        return OpenLogError::Disk(error);
    }
    OpenLogError::set_aside(directory, SetAsideReason::Disk(std::sync::Arc::new(error)))
}
