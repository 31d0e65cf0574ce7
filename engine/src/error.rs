//! The errors of the engine, one enum for each kind of operation. Each converts into
//! [`Error`](crate::Error).
//!
//! | operation | error |
//! |---|---|
//! | open or close the engine | [`OpenError`], [`CloseError`] |
//! | open or create a partition | [`CreateError`], [`NameError`] |
//! | build a batch | [`BatchError`] |
//! | append, reserve | [`AppendError`] |
//! | read, seek by time | [`ReadError`] |
//! | trim, truncate, roll, alter, close or delete a partition | [`ChangeError`] |
//! | run a task on a shard | [`SpawnError`] |
//!
//! After a `Busy` variant, the call can be repeated after `retry_after`.
//! [`AppendError::Unknown`] means that the batch may or may not be in the log.
//! [`cluster`](crate::cluster), [`compaction`](crate::compaction) and [`offline`](crate::offline)
//! have their own errors.

pub(crate) mod any;

#[doc(inline)]
pub use crate::handles::{CloseError, CreateError, OpenError, SpawnError};
#[doc(inline)]
pub use crate::partition::{AppendError, UnknownReason};
#[doc(inline)]
pub use palisade_engine_format::id::NameError;
#[doc(inline)]
pub use palisade_engine_format::{BatchError, FormatError};
#[doc(inline)]
pub use palisade_engine_io::disk::DiskError;
#[doc(inline)]
pub use palisade_engine_store::{ChangeError, ReadError};
