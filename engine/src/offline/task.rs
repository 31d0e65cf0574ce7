//! Runs one offline task on a data directory: takes the shared lock and starts a thread with a
//! blocking disk. Also defines the errors of offline tasks.

use std::cell::RefCell;
use std::future::Future;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use palisade_engine_format::FormatError;
use palisade_engine_format::id::{PartitionName, Position};
use palisade_engine_io::blocking::BlockingRuntime;
use palisade_engine_io::disk::{Disk, DiskError};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::transport::Transport;
use palisade_engine_io::{
    AnyDisk, Environment, ShardMain, StartError, ThreadOptions, open_regular,
};
use palisade_engine_store::{OpenSegmentError, ReplayError, ScanError, SegmentReadError};
use rustix::fs::OFlags;

use crate::handles::LockedFile;

/// Enough for two groups of the maximum size, and for the chunks that a scan reads.
const ARENA_BYTES: usize = 64 << 20;

/// An error from inspecting, verifying or reading a data directory.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OfflineError {
    /// No engine has ever opened this directory.
    #[error("{} is not a data directory: it has no identity file", path.display())]
    NotADataDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// An engine has the directory open; stop it first.
    #[error("{} is in use by a running engine; stop it first", path.display())]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// The identity file cannot be decoded.
    #[error("{}: {source}", path.display())]
    Identity {
        /// The identity file.
        path: PathBuf,
        /// What is wrong with the file.
        source: FormatError,
    },
    /// No such partition.
    #[error("{} holds no partition {name}", path.display())]
    UnknownPartition {
        /// The directory.
        path: PathBuf,
        /// The requested name.
        name: PartitionName,
    },
    /// Several partitions of a standalone directory have the name.
    #[error(
        "{} partitions are named {name}: {}; name one as STREAM-ID/INDEX, \
         or move all but one out of streams/",
        paths.len(),
        paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
    )]
    AmbiguousName {
        /// The requested name.
        name: PartitionName,
        /// Their directories.
        paths: Vec<PathBuf>,
    },
    /// The checkpoint of the requested partition cannot be decoded.
    #[error("{}: {reason}", path.display())]
    Checkpoint {
        /// The checkpoint file.
        path: PathBuf,
        /// What is wrong with the file.
        reason: String,
    },
    /// The offset is below the first one the partition still holds.
    #[error("{name} starts at offset {log_start}; {from} was asked for")]
    BelowLogStart {
        /// The partition.
        name: PartitionName,
        /// The requested offset.
        from: u64,
        /// The first offset that can be read.
        log_start: u64,
    },
    /// The offset is above the log end.
    #[error("{name} ends at offset {end}; {from} was asked for")]
    BeyondEnd {
        /// The partition.
        name: PartitionName,
        /// The requested offset.
        from: u64,
        /// The log end.
        end: u64,
    },
    /// All records below `end` have been visited. A damaged journal may have held more.
    #[error(
        "{name} ends at offset {end}, but {} is damaged at bytes {} to {}: \
         later records may be lost",
        path.display(), positions.start, positions.end
    )]
    EndInDoubt {
        /// The partition.
        name: PartitionName,
        /// The log end.
        end: u64,
        /// The journal.
        path: PathBuf,
        /// The damaged bytes; empty if the file is missing.
        positions: Range<Position>,
    },
    /// A newer release wrote a file; use that release.
    #[error("{}: {source}", path.display())]
    NewerVersion {
        /// The file.
        path: PathBuf,
        /// The version that was found and the newest supported one.
        source: FormatError,
    },
    /// A segment file is missing, or its header does not match its name.
    #[error(transparent)]
    Segment(#[from] OpenSegmentError),
    /// A segment could not be scanned.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// A segment could not be read. The error for a damaged range says where to continue.
    #[error(transparent)]
    Read(#[from] SegmentReadError),
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The directory could not be opened or locked.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The helper thread's runtime could not be set up.
    #[error(transparent)]
    Start(#[from] StartError),
}

impl OfflineError {
    /// Returns whether the error affects only one file (an I/O error or an invalid segment), so
    /// that verification can continue with the others.
    pub(super) fn is_limited_to_one_file(&self) -> bool {
        let is_other = matches!(self, OfflineError::Segment(OpenSegmentError::ArenaFull { .. }));
        self.disk_error().is_some() || (matches!(self, OfflineError::Segment(_)) && !is_other)
    }

    /// Returns the underlying disk error, if there is one.
    pub(super) fn disk_error(&self) -> Option<&DiskError> {
        match self {
            OfflineError::Disk(error)
            | OfflineError::Scan(ScanError::Disk(error))
            | OfflineError::Segment(OpenSegmentError::Disk(error)) => Some(error),
            _ => None,
        }
    }
}

impl From<ReplayError> for OfflineError {
    fn from(error: ReplayError) -> OfflineError {
        match error {
            ReplayError::Disk(error) => OfflineError::Disk(error),
            ReplayError::Newer { path, source } => OfflineError::NewerVersion { path, source },
        }
    }
}

/// The work to do on a directory once it is locked.
pub(super) trait Task {
    type Output;

    fn run(
        self,
        disk: AnyDisk,
        runtime: Rc<dyn Runtime>,
        directory: &Path,
    ) -> impl Future<Output = Result<Self::Output, OfflineError>>;
}

/// Locks the directory against engines and runs the task on a separate thread, because the caller's
/// runtime may forbid blocking.
///
/// Its callers are `#[inline]`, so that only a program that uses a task compiles it.
pub(super) fn run<T>(directory: &Path, task: T) -> Result<T::Output, OfflineError>
where
    T: Task + Send + 'static,
    T::Output: Send,
{
    let _lock = lock(directory)?;
    let ended = std::thread::scope(|scope| scope.spawn(|| run_here(directory, task)).join());
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn run_here<T: Task + 'static>(directory: &Path, task: T) -> Result<T::Output, OfflineError> {
    let outcome: Outcome<T::Output> = Rc::default();
    let main = TaskMain { directory: directory.to_owned(), task, outcome: outcome.clone() };
    let options = ThreadOptions::new(ARENA_BYTES);
    BlockingRuntime::run(options, main)?;
    outcome.take().expect("the runtime ran the task to its end")
}

/// The slot in which the task stores its result.
type Outcome<T> = Rc<RefCell<Option<Result<T, OfflineError>>>>;

struct TaskMain<T: Task> {
    directory: PathBuf,
    task: T,
    outcome: Outcome<T::Output>,
}

impl<T: Task> ShardMain for TaskMain<T> {
    async fn run<D: Disk, S: Transport>(self, environment: Environment<D, S>) {
        let outcome = self
            .task
            .run(AnyDisk::new(environment.disk), environment.runtime, &self.directory)
            .await;
        self.outcome.replace(Some(outcome));
    }
}

/// Takes a shared lock. Several offline tasks can hold it at once, but not while an engine has the
/// directory open.
fn lock(directory: &Path) -> Result<LockedFile, OfflineError> {
    let path = directory.join(palisade_engine_format::IDENTITY);
    let file = open_regular(&path, OFlags::RDONLY).map_err(|source| match source.kind() {
        std::io::ErrorKind::NotFound | std::io::ErrorKind::NotADirectory => {
            OfflineError::NotADataDirectory { path: directory.to_owned() }
        }
        _ => OfflineError::Io { path: path.clone(), source },
    })?;
    match rustix::fs::flock(&file, rustix::fs::FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(LockedFile(file)),
        Err(rustix::io::Errno::WOULDBLOCK) => {
            Err(OfflineError::Locked { path: directory.to_owned() })
        }
        Err(error) => Err(OfflineError::Io { path, source: error.into() }),
    }
}
