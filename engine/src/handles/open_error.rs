//! The errors of opening an engine, each with its remedy.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use palisade_engine_format::FormatError;
use palisade_engine_format::id::StorageId;
use palisade_engine_io::disk::DiskError;
use palisade_engine_io::{StartError, UnflushedSyncs};
use palisade_engine_store::OpenLogError;

/// An error from opening an engine. Partitions that were already recovered stay recovered, and no
/// data is lost.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// io_uring is unavailable, or lacks a feature that the engine needs.
    #[error("`IoChoice::Uring` was chosen, but io_uring cannot be used here: {}", missing.join("; "))]
    ProbeFailed {
        /// Each unmet requirement, with its remedy.
        missing: Vec<String>,
    },
    /// The directory [must exist](super::EngineBuilder::must_exist), but no engine has used it.
    /// Nothing was created.
    #[error("{} is not a data directory; check the path", path.display())]
    Missing {
        /// The requested directory.
        path: PathBuf,
    },
    /// The disk's syncs are known not to flush. Nothing was written.
    #[error("{0}; or accept that risk with `EngineBuilder::allow_unflushed_syncs`")]
    UnflushedSyncs(UnflushedSyncs),
    /// Another engine has the directory open.
    #[error(
        "{} is in use by another process or engine; stop it or choose another directory",
        path.display()
    )]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// The path, or one of its ancestors, exists and is not a directory.
    #[error("{} is not a directory: {source}", path.display())]
    NotADirectory {
        /// The path.
        path: PathBuf,
        /// The underlying error.
        source: Arc<std::io::Error>,
    },
    /// The directory belongs to a standalone engine but a coordinator was configured, or the
    /// reverse.
    #[error(
        "{} belongs to {}; open it that way or choose another directory",
        path.display(),
        if *is_cluster { "a cluster" } else { "a standalone engine" }
    )]
    OtherMode {
        /// The data directory.
        path: PathBuf,
        /// Whether the directory belongs to a cluster.
        is_cluster: bool,
    },
    /// The directory belongs to another cluster or node.
    #[error(
        "{} belongs to node {found_node} of cluster {found_cluster:032x}, \
         not to node {node} of {cluster:032x}",
        path.display()
    )]
    OtherCluster {
        /// The data directory.
        path: PathBuf,
        /// The cluster that the directory belongs to.
        found_cluster: u128,
        /// The node that the directory belongs to.
        found_node: u32,
        /// The configured cluster.
        cluster: u128,
        /// The configured node.
        node: u32,
    },
    /// The directory's storage id is not the expected one: it was swapped or restored.
    #[error(
        "{} is storage {found}, not {expected}; put the original data directory back",
        path.display()
    )]
    OtherStorage {
        /// The data directory.
        path: PathBuf,
        /// The directory's storage id.
        found: StorageId,
        /// The configured storage id.
        expected: StorageId,
    },
    /// A newer release wrote the directory.
    #[error("{}: {source}", path.display())]
    NewerVersion {
        /// The file.
        path: PathBuf,
        /// The version that was found and the newest supported one.
        source: FormatError,
    },
    /// The directory's identity file is damaged.
    #[error("{}: {source}; restore it from a backup; the log data is untouched", path.display())]
    BadIdentity {
        /// The file.
        path: PathBuf,
        /// The decoding error.
        source: FormatError,
    },
    /// The directory's file system is read-only, or this user may not write there.
    #[error(
        "{source}; make the file system of {} writable, give this user write permission, \
         or choose another directory",
        path.display()
    )]
    NotWritable {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: Arc<DiskError>,
    },
    /// A file of promises is damaged, so no partition's promise can be trusted.
    #[error(
        "{}: {source}; restore it from a backup, or give the node an empty directory",
        path.display()
    )]
    BadPromises {
        /// The file.
        path: PathBuf,
        /// The decoding error.
        source: FormatError,
    },
    /// The directory's list of replicas is damaged, so a missing replica would go unnoticed.
    #[error(
        "{}: {source}; restore it from a backup, or give the node an empty directory",
        path.display()
    )]
    BadCopyList {
        /// The file.
        path: PathBuf,
        /// The decoding error.
        source: FormatError,
    },
    /// Both copies of a shard's table are unreadable, or the number of shards has changed and a
    /// damaged pack cannot be copied.
    #[error(
        "{}: {source}; restore it from a backup, or give the node an empty directory; if the \
         file is a pack, you can instead start with the previous number of shards",
        path.display()
    )]
    BadSharedFile {
        /// The file.
        path: PathBuf,
        /// The decoding error.
        source: FormatError,
    },
    /// The file system has no space for the writes that opening needs.
    #[error(
        "{source}; free some space on the file system of {} or choose another directory",
        path.display()
    )]
    DiskFull {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: Arc<DiskError>,
    },
    /// The process has too few file descriptors left to open the engine.
    #[error("{source}; raise the limit on open files, or close other files in this process")]
    TooFewFiles {
        /// The underlying error.
        source: Arc<DiskError>,
    },
    /// A disk operation failed.
    #[error("{0}")]
    Disk(#[from] Arc<DiskError>),
    /// A partition could not be opened and was taken offline.
    #[error("{}: the partition cannot be opened and is offline", path.display())]
    SetAside {
        /// The path of its files.
        path: PathBuf,
    },
    /// A shard could not get its arena, ring or runtime from the system.
    #[error("starting shard {shard}: {source}")]
    Start {
        /// The shard's index.
        shard: usize,
        /// The underlying error.
        source: Arc<StartError>,
    },
    /// A shard's thread could not be started.
    #[error("cannot start the thread of shard {shard}: {source}")]
    Thread {
        /// The shard's index.
        shard: usize,
        /// The underlying error.
        source: Arc<std::io::Error>,
    },
    /// A shard ended while it was opening.
    #[error("shard {shard} ended while it was opening; see the process's log")]
    ShardEnded {
        /// The shard's index.
        shard: usize,
    },
}

impl From<DiskError> for OpenError {
    fn from(error: DiskError) -> OpenError {
        let path = error.path.clone();
        let is_full = error.is_full();
        let kind = error.source.kind();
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
    pub(crate) fn start(shard: usize, source: StartError) -> OpenError {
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
            OpenLogError::ReplicaList { path, source } => match source {
                source @ FormatError::NewerVersion { .. } => {
                    OpenError::NewerVersion { path, source }
                }
                source => OpenError::BadCopyList { path, source },
            },
            OpenLogError::Shared { path, source } => match source {
                source @ FormatError::NewerVersion { .. } => {
                    OpenError::NewerVersion { path, source }
                }
                source => OpenError::BadSharedFile { path, source },
            },
            OpenLogError::Disk(error) => error.into(),
            OpenLogError::SetAside(set_aside) => OpenError::SetAside { path: set_aside.path },
        }
    }
}
