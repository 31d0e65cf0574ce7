//! Why an engine does not open, with what to do about it.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use crate::format::FormatError;
use crate::id::StorageId;
use crate::io::StartError;
use crate::io::disk::DiskError;
use crate::partition::OpenLogError;

/// Why an engine did not open. What it had recovered before that stays recovered; nothing is lost.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The kernel lacks something the ring needs.
    #[error("io_uring cannot be used here: {}; or choose blocking I/O", missing.join("; "))]
    ProbeFailed {
        /// Each missing thing, with what to do.
        missing: Vec<String>,
    },
    /// Another engine has the directory open.
    #[error("{} is in use by another process or engine; stop it or choose another directory", path.display())]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// A file, or nothing that could be made, stands where a directory should be.
    #[error("{} is not a directory: {source}", path.display())]
    NotADirectory {
        /// The path.
        path: PathBuf,
        /// What the system said.
        source: Arc<std::io::Error>,
    },
    /// The directory is a standalone engine's and a coordinator was given, or the other way round.
    #[error(
        "{} belongs to {}; open it that way or choose another directory",
        path.display(),
        if *is_cluster { "a cluster" } else { "a standalone engine" }
    )]
    OtherMode {
        /// The data directory.
        path: PathBuf,
        /// Whether the directory is a cluster's.
        is_cluster: bool,
    },
    /// The directory belongs to another cluster or node.
    #[error(
        "{} belongs to node {found_node} of cluster {found_cluster:032x}, not to node {node} of {cluster:032x}",
        path.display()
    )]
    OtherCluster {
        /// The data directory.
        path: PathBuf,
        /// Whose it is.
        found_cluster: u128,
        /// Whose it is.
        found_node: u32,
        /// Who asked.
        cluster: u128,
        /// Who asked.
        node: u32,
    },
    /// The directory has another id than its coordinator knows: it was exchanged or restored.
    #[error("{} is storage {found}, not {expected}; bring the right directory back", path.display())]
    OtherStorage {
        /// The data directory.
        path: PathBuf,
        /// Its id.
        found: StorageId,
        /// The id that was asked for.
        expected: StorageId,
    },
    /// A newer release wrote the directory.
    #[error("{}: {source}", path.display())]
    NewerVersion {
        /// The file.
        path: PathBuf,
        /// Found and supported version.
        source: FormatError,
    },
    /// The block that says whose directory it is cannot be believed.
    #[error("{}: {source}; restore it from a copy, the data beside it is untouched", path.display())]
    BadIdentity {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: FormatError,
    },
    /// The directory's file system is read-only, or this user may not write there.
    #[error("{source}; make the file system of {} writable, give this user the rights, or choose another directory", path.display())]
    NotWritable {
        /// The file or directory.
        path: PathBuf,
        /// What the system said.
        source: Arc<DiskError>,
    },
    /// What partitions have promised cannot be read, so none of them may be believed.
    #[error("{}: {source}; restore it from a copy, or give the node an empty directory", path.display())]
    BadPromises {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: FormatError,
    },
    /// Which copies the directory had cannot be read, so nobody would miss one.
    #[error("{}: {source}; restore it from a copy, or give the node an empty directory", path.display())]
    BadCopyList {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: FormatError,
    },
    /// The file system has no room for what an open must write.
    #[error("{source}; make room beside {} or choose another directory", path.display())]
    DiskFull {
        /// The file or directory.
        path: PathBuf,
        /// What the system said.
        source: Arc<DiskError>,
    },
    /// The process has no file descriptors left for what an open needs.
    #[error("{source}; raise the limit on open files, or have this process keep fewer open")]
    TooFewFiles {
        /// What the system said.
        source: Arc<DiskError>,
    },
    /// The disk failed.
    #[error("{0}")]
    Disk(#[from] Arc<DiskError>),
    /// A partition had to be set aside.
    #[error("{}: set aside", path.display())]
    SetAside {
        /// Where it lies.
        path: PathBuf,
    },
    /// The system has no memory for the arena or no threads.
    #[error("starting shard {shard}: {source}")]
    Start {
        /// Which shard.
        shard: usize,
        /// What the system said.
        source: Arc<StartError>,
    },
    /// The system gives no thread.
    #[error("no thread for shard {shard}: {source}")]
    Thread {
        /// Which shard.
        shard: usize,
        /// What the system said.
        source: Arc<std::io::Error>,
    },
    /// A shard ended while it was opening.
    #[error("shard {shard} ended while it was opening; see the log of the process")]
    ShardEnded {
        /// Which shard.
        shard: usize,
    },
}

impl From<DiskError> for OpenError {
    fn from(error: DiskError) -> OpenError {
        let (path, is_full, kind) = (error.path.clone(), error.is_full(), error.source.kind());
        let has_no_files = error.is_out_of_files();
        let source = Arc::new(error);
        match kind {
            _ if is_full => OpenError::DiskFull { path, source },
            _ if has_no_files => OpenError::TooFewFiles { source },
            ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied => {
                OpenError::NotWritable { path, source }
            }
            _ => OpenError::Disk(source),
        }
    }
}

impl OpenError {
    pub(super) fn start(shard: usize, source: StartError) -> OpenError {
        OpenError::Start { shard, source: Arc::new(source) }
    }
}

impl From<OpenLogError> for OpenError {
    fn from(error: OpenLogError) -> OpenError {
        match error {
            OpenLogError::Newer { path, source } | OpenLogError::NewerData { path, source } => {
                OpenError::NewerVersion { path, source }
            }
            OpenLogError::Promises { path, source } => match source {
                source @ FormatError::NewerVersion { .. } => {
                    OpenError::NewerVersion { path, source }
                }
                source => OpenError::BadPromises { path, source },
            },
            OpenLogError::Copies { path, source } => match source {
                source @ FormatError::NewerVersion { .. } => {
                    OpenError::NewerVersion { path, source }
                }
                source => OpenError::BadCopyList { path, source },
            },
            OpenLogError::Disk(error) => error.into(),
            OpenLogError::SetAside(set_aside) => OpenError::SetAside { path: set_aside.path },
        }
    }
}
