//! The error that the errors of all calls convert into, and the kind of each.

use std::time::Duration;

use super::{
    AppendError, BatchError, ChangeError, CloseError, CreateError, NameError, OpenError, ReadError,
    SpawnError,
};
use crate::compaction::CompactionError;
use crate::groups::GroupError;
use crate::keyed::StateError;
use crate::queue::QueueError;
use crate::transactions::TransactionError;

/// An error of any call on an engine, its partitions, its state or its queues.
///
/// It prints as the [detailed error](crate::error), which is also its `source`.
///
/// ```
/// use palisade_engine::{AppendOptions, Error, ErrorKind, Offset, RecordBatch, blocking};
///
/// fn repeat_last(log: &blocking::Partition) -> Result<(), Error> {
///     if let Some(last) = log.last()? {
///         log.append(RecordBatch::single(last.value())?, AppendOptions::default())?;
///     }
///     Ok(())
/// }
///
/// # let directory = tempfile::tempdir_in(".").unwrap();
/// let log = blocking::Engine::open(directory.path())?.open_partition(&"orders/0".parse()?)?;
/// repeat_last(&log)?;
///
/// let error = Error::from(log.trim(Offset(7)).unwrap_err());
/// assert_eq!(error.kind(), ErrorKind::OutOfRange);
/// assert!(!error.may_have_happened());
/// # Ok::<(), Error>(())
/// ```
#[derive(Debug, thiserror::Error)]
#[error("{source}")]
pub struct Error {
    class: Class,
    source: Box<dyn std::error::Error + Send + Sync>,
}

/// What a caller can do about an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The call is wrong, and would fail again: a bad name, too large a batch, a change that would
    /// damage state.
    Invalid,
    /// The directory, partition or group does not exist.
    NotFound,
    /// The offset is outside the log, or its records are gone.
    OutOfRange,
    /// Another writer was first, or a condition does not hold. Read again, and decide again.
    Conflict,
    /// The batch is already in the log.
    Duplicate,
    /// This node, producer or consumer was replaced. Stop, or find the successor.
    Fenced,
    /// The call may succeed later: a limit was reached, or the replicas or the lease are missing.
    Unavailable,
    /// The disk, the memory or the file descriptors are used up. Free some, and try again.
    Exhausted,
    /// Stored data is damaged, or needs a newer release or a codec.
    Unreadable,
    /// The device or the operating system has failed.
    Io,
    /// The engine, the partition or the state is closed.
    Closed,
    /// The call was interrupted, and its outcome is unknown.
    Interrupted,
}

impl Error {
    /// Returns what a caller can do about the error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.class.kind
    }

    /// Returns how long to wait, if the same call is likely to succeed soon.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.class.retry_after
    }

    /// Returns whether the call has taken effect or still may. Tell a client that its request was
    /// refused only if this is false.
    #[must_use]
    pub fn may_have_happened(&self) -> bool {
        self.class.may_have_happened
    }
}

#[derive(Clone, Copy, Debug)]
struct Class {
    kind: ErrorKind,
    retry_after: Option<Duration>,
    may_have_happened: bool,
}

impl Class {
    fn of(kind: ErrorKind) -> Class {
        Class { kind, retry_after: None, may_have_happened: false }
    }

    fn retry(after: Duration) -> Class {
        Class { retry_after: Some(after), ..Class::of(ErrorKind::Unavailable) }
    }

    fn in_doubt_if(self, may_have_happened: bool) -> Class {
        Class { may_have_happened, ..self }
    }
}

macro_rules! convert {
    ($($error:ty => $classify:expr),* $(,)?) => {$(
        impl From<$error> for Error {
            fn from(error: $error) -> Error {
                Error { class: $classify(&error), source: Box::new(error) }
            }
        }
    )*};
}

convert!(
    AppendError => of_append,
    ReadError => of_read,
    ChangeError => of_change,
    CreateError => of_create,
    OpenError => of_open,
    CloseError => of_close,
    SpawnError => of_spawn,
    StateError => of_state,
    GroupError => of_group,
    QueueError => of_queue,
    TransactionError => of_transaction,
    CompactionError => of_compaction,
    BatchError => |_| Class::of(ErrorKind::Invalid),
    NameError => |_| Class::of(ErrorKind::Invalid),
);

fn of_append(error: &AppendError) -> Class {
    use AppendError as E;
    let kind = match error {
        E::Busy { retry_after } | E::NotReady { retry_after } => return Class::retry(*retry_after),
        E::LeaseExpired { .. } | E::TooManyProducers => ErrorKind::Unavailable,
        E::NotOwner | E::Fenced { .. } | E::ProducerFenced { .. } => ErrorKind::Fenced,
        E::OffsetMismatch { .. }
        | E::OutOfOrder { .. }
        | E::SequenceReused { .. }
        | E::TransactionEnded
        | E::EarlierFailed => ErrorKind::Conflict,
        E::AlreadyAppended { .. } => ErrorKind::Duplicate,
        E::Unknown { .. } | E::ProducerForgotten { .. } => ErrorKind::Interrupted,
        E::DiskFull { .. } | E::TooFewFiles { .. } | E::OffsetsExhausted { .. } => {
            ErrorKind::Exhausted
        }
        E::Stopped { .. } => ErrorKind::Io,
        E::Closed => ErrorKind::Closed,
        E::BatchTooLarge { .. }
        | E::EmptyBatch
        | E::MissingKey
        | E::NoTransactionalProducer
        | E::HoldsState
        | E::OtherThread => ErrorKind::Invalid,
    };
    Class::of(kind).in_doubt_if(error.may_be_in_log())
}

fn of_read(error: &ReadError) -> Class {
    use ReadError as E;
    Class::of(match error {
        E::Busy { retry_after } | E::NotConfirmed { retry_after } => {
            return Class::retry(*retry_after);
        }
        E::BelowLogStart { .. }
        | E::BeyondEnd { .. }
        | E::Truncated { .. }
        | E::TombstonesPurged { .. } => ErrorKind::OutOfRange,
        E::Corrupt { .. } | E::Undecodable { .. } | E::NewerVersion { .. } => ErrorKind::Unreadable,
        E::LeaseExpired => ErrorKind::Unavailable,
        E::NotOwner => ErrorKind::Fenced,
        E::TooLittleMemory { .. } => ErrorKind::Exhausted,
        E::Disk(_) => ErrorKind::Io,
        E::Closed => ErrorKind::Closed,
        _ => ErrorKind::Invalid,
    })
}

fn of_change(error: &ChangeError) -> Class {
    use ChangeError as E;
    let class = match error {
        E::Busy { retry_after } => Class::retry(*retry_after),
        E::OutOfRange { .. } | E::Compacted { .. } | E::HasTransactions { .. } => {
            Class::of(ErrorKind::OutOfRange)
        }
        E::OpenTransaction { .. } | E::NotEmpty { .. } => Class::of(ErrorKind::Conflict),
        E::NotOwner | E::Fenced { .. } => Class::of(ErrorKind::Fenced),
        E::LeaseExpired => Class::of(ErrorKind::Unavailable),
        E::DiskFull { .. } | E::TooFewFiles { .. } => Class::of(ErrorKind::Exhausted),
        E::Stopped { .. } => Class::of(ErrorKind::Io),
        E::Closed => Class::of(ErrorKind::Closed),
        _ => Class::of(ErrorKind::Invalid),
    };
    // Followers may complete a trim, and a checkpoint may be on the disk that has failed.
    class.in_doubt_if(matches!(error, E::Busy { .. } | E::NotOwner | E::Stopped { .. }))
}

fn of_create(error: &CreateError) -> Class {
    use CreateError as E;
    Class::of(match error {
        E::Settings(error) => return of_change(error),
        E::NameTaken { .. } | E::IdTaken { .. } | E::NameAmbiguous { .. } => ErrorKind::Conflict,
        E::IndexMismatch { .. } | E::OtherThread => ErrorKind::Invalid,
        E::UnknownId { .. } | E::Unknown { .. } => ErrorKind::NotFound,
        E::NotReopened { .. } | E::SetAside { .. } | E::NameSetAside { .. } | E::Missing { .. } => {
            ErrorKind::Unreadable
        }
        E::TooFewFiles { .. } | E::TooManyPartitions { .. } => ErrorKind::Exhausted,
        E::Disk(error) if error.is_full() => ErrorKind::Exhausted,
        E::Disk(_) => return Class::of(ErrorKind::Io).in_doubt_if(true),
        E::Restoring { .. } => ErrorKind::Unavailable,
        E::Closed => ErrorKind::Closed,
    })
}

fn of_open(error: &OpenError) -> Class {
    use OpenError as E;
    Class::of(match error {
        E::Missing { .. } => ErrorKind::NotFound,
        E::Locked { .. } => ErrorKind::Unavailable,
        E::ProbeFailed { .. }
        | E::UnflushedSyncs(_)
        | E::NotADirectory { .. }
        | E::OtherMode { .. }
        | E::OtherCluster { .. }
        | E::OtherStorage { .. } => ErrorKind::Invalid,
        E::NewerVersion { .. }
        | E::BadIdentity { .. }
        | E::BadPromises { .. }
        | E::BadCopyList { .. }
        | E::BadSharedFile { .. }
        | E::SetAside { .. } => ErrorKind::Unreadable,
        E::DiskFull { .. } | E::TooFewFiles { .. } => ErrorKind::Exhausted,
        E::NotWritable { .. }
        | E::Disk(_)
        | E::Start { .. }
        | E::Thread { .. }
        | E::ShardEnded { .. } => ErrorKind::Io,
    })
}

fn of_close(error: &CloseError) -> Class {
    match error {
        CloseError::ShardEnded => Class::of(ErrorKind::Interrupted).in_doubt_if(true),
        CloseError::OtherThread => Class::of(ErrorKind::Invalid),
    }
}

fn of_spawn(error: &SpawnError) -> Class {
    Class::of(match error {
        SpawnError::Closed => ErrorKind::Closed,
        SpawnError::NoSuchShard { .. } | SpawnError::OtherEnvironment => ErrorKind::Invalid,
    })
}

/// An error that closes the state says nothing about the write that has met it.
fn of_state(error: &StateError) -> Class {
    use StateError as E;
    let closing = |class: Class| class.in_doubt_if(true);
    Class::of(match error {
        E::Append(refused) if error.is_disk_full() => return of_append(refused),
        E::Read(refused @ (ReadError::NotConfirmed { .. } | ReadError::OtherThread)) => {
            return of_read(refused);
        }
        E::Append(error) => return closing(of_append(error)),
        E::Read(error) => return closing(of_read(error)),
        E::NotOwner => return closing(Class::of(ErrorKind::Fenced)),
        E::Closed => return closing(Class::of(ErrorKind::Closed)),
        E::Open(error) => return of_create(error),
        E::Mismatch { .. } | E::Locked { .. } | E::InUse => ErrorKind::Conflict,
        E::Full { .. } => ErrorKind::Exhausted,
        E::Undecodable { .. } | E::UndecodableTransaction { .. } | E::SnapshotMissing { .. } => {
            ErrorKind::Unreadable
        }
        E::TooLarge { .. }
        | E::HasRetention
        | E::HasTransactions
        | E::Foreign { .. }
        | E::Name(_) => ErrorKind::Invalid,
    })
}

fn of_group(error: &GroupError) -> Class {
    Class::of(match error {
        GroupError::State(error) => return of_state(error),
        GroupError::BadName => ErrorKind::Invalid,
        GroupError::Fenced { .. } => ErrorKind::Fenced,
        GroupError::NotFound => ErrorKind::NotFound,
        GroupError::TransactionEnded => ErrorKind::Conflict,
    })
}

fn of_queue(error: &QueueError) -> Class {
    use QueueError as E;
    Class::of(match error {
        E::State(error) => return of_state(error),
        E::Send(error) => return of_append(error),
        // The other receipts of the call were settled.
        E::Stale { .. } => return Class::of(ErrorKind::Conflict).in_doubt_if(true),
        E::NoSettings => ErrorKind::NotFound,
        E::TooManyDelayed { .. } => ErrorKind::Exhausted,
        E::ForeignReceipt { .. }
        | E::MalformedReceipt { .. }
        | E::OutOfRange { .. }
        | E::OpaqueBatch
        | E::Batch(_) => ErrorKind::Invalid,
    })
}

/// Only a commit makes anything of a transaction happen.
fn of_transaction(error: &TransactionError) -> Class {
    use TransactionError as E;
    let class = match error {
        E::Append(error) => of_append(error),
        E::Group(error) => of_group(error),
        E::State(error) | E::Write(error) => of_state(error),
        E::Fenced => Class::of(ErrorKind::Fenced),
        E::Expired | E::NotOpen | E::EarlierFailed => Class::of(ErrorKind::Conflict),
        E::Unknown(_) => Class::of(ErrorKind::Interrupted),
        E::Unfinished { .. } | E::PreviousUnfinished { .. } => Class::of(ErrorKind::Unavailable),
        E::BadId
        | E::BadTimeout
        | E::OtherUser
        | E::TooLarge
        | E::Foreign { .. }
        | E::StandaloneOnly => Class::of(ErrorKind::Invalid),
    };
    class.in_doubt_if(error.may_have_committed())
}

/// A pass that has stopped may have removed some records.
fn of_compaction(error: &CompactionError) -> Class {
    use CompactionError as E;
    let class = match error {
        E::Read(error) => of_read(error),
        E::Change(error) => of_change(error),
        E::Undecodable { .. } | E::Damaged { .. } => Class::of(ErrorKind::Unreadable),
        E::Interrupted => Class::of(ErrorKind::Interrupted),
        E::Disk(_) => Class::of(ErrorKind::Io),
        _ => Class::of(ErrorKind::Invalid),
    };
    class.in_doubt_if(!matches!(error, E::NotEnabled))
}
