//! Reads the replica lists, in which a node of release 0.1.0 recorded the replicas that it has.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use palisade_engine_format::{CopyList, FormatError, decode_copy_list};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode};

use crate::jobs::recovery::error::OpenLogError;

/// The subdirectory of the data directory that holds the replica lists.
const REPLICA_LISTS_DIRECTORY: &str = "copies";
const LIST_EXTENSION: &str = "list";

/// Why a replica list could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaListError {
    /// The file is damaged, or a newer release wrote it.
    #[error("{}: {source}", path.display())]
    Unreadable { path: PathBuf, source: FormatError },
    /// An I/O error.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl From<ReplicaListError> for OpenLogError {
    fn from(error: ReplicaListError) -> OpenLogError {
        match error {
            ReplicaListError::Unreadable { path, source } => {
                OpenLogError::ReplicaList { path, source }
            }
            ReplicaListError::Disk(error) => OpenLogError::Disk(error),
        }
    }
}

/// Returns every replica in a data directory's replica lists.
pub async fn listed_replicas(
    disk: &AnyDisk,
    data_directory: &Path,
) -> Result<CopyList, ReplicaListError> {
    let mut replicas = BTreeMap::new();
    for list in replica_lists(disk, data_directory).await? {
        replicas.extend(read_list(disk, &list).await?);
    }
    Ok(replicas)
}

/// Returns the paths of a data directory's replica lists.
pub async fn replica_lists(
    disk: &AnyDisk,
    data_directory: &Path,
) -> Result<Vec<PathBuf>, DiskError> {
    let directory = &data_directory.join(REPLICA_LISTS_DIRECTORY);
    let entries = match disk.list(directory).await {
        Err(error) if error.is_missing() => return Ok(Vec::new()),
        entries => entries?,
    };
    let paths = entries.iter().map(|entry| directory.join(&entry.name));
    Ok(paths.filter(|path| path.extension().is_some_and(|found| found == LIST_EXTENSION)).collect())
}

/// Makes one replica list durable and decodes it.
async fn read_list(disk: &AnyDisk, path: &Path) -> Result<CopyList, ReplicaListError> {
    // A killed process may not have fsynced the file, and an entry that has been acted on must
    // never be lost.
    disk.open(path, OpenMode::Read).await?.sync().await?;
    let bytes = disk.read_file(path).await?;
    decode_copy_list(&bytes)
        .map_err(|source| ReplicaListError::Unreadable { path: path.to_owned(), source })
}
