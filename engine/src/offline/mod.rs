//! Inspects, verifies and reads a data directory that no engine has open.
//!
//! These functions block, need no asynchronous runtime, and never modify the directory. In
//! particular they do not run recovery; only opening an engine does.
//!
//! # Examples
//!
//! ```
//! # use palisade_engine::*;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let engine = Engine::open(directory.path())?;
//! # let orders = engine.open_partition(&"orders/0".parse()?).await?;
//! # orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
//! # engine.close().await?;
//! # let directory = directory.path();
//! use std::ops::ControlFlow;
//!
//! use palisade_engine::offline;
//!
//! // The directory holds one record in orders/0, and its engine is closed.
//! let name = "orders/0".parse()?;
//! assert_eq!(offline::inspect(directory)?.partitions.len(), 1);
//! assert!(!offline::verify(directory, None)?.has_damage());
//!
//! let outcome = offline::read(directory, &name, None, |batch| {
//!     for (offset, record) in batch {
//!         println!("{offset}: {}", String::from_utf8_lossy(record));
//!     }
//!     ControlFlow::Continue(())
//! })?;
//! assert_eq!(outcome.end, Offset(1));
//! # Ok(())
//! # }
//! ```

mod contents;
mod fault;
mod kept;
mod read;
mod segments;
mod tables;
mod task;
#[cfg(test)]
mod tests;
mod verify;
mod visibility;

// The type of a hidden field.
#[doc(hidden)]
pub use contents::CheckpointError;
pub use contents::{DirectoryContents, PartitionContents};
pub use fault::{Fault, FaultKind};
pub use kept::{KeptBatches, KeptError, KeptFile, kept_files};
pub use read::{ReadOutcome, read, read_raw};
pub use task::OfflineError;
pub use verify::{PartitionReport, VerifyReport, verify};
pub use visibility::{BatchStatus, Visibility};

#[doc(inline)]
pub use palisade_engine_format::{DirectoryMode, Identity};
#[doc(inline)]
pub use palisade_engine_store::{OpenSegmentError, SegmentReadError};

use std::path::Path;

/// Reads the identity of a data directory and the checkpoints of its partitions, but no log data.
///
/// # Errors
///
/// Returns an [`OfflineError`] if `directory` is not a data directory, is in use, or cannot be
/// read.
#[inline]
pub fn inspect(directory: &Path) -> Result<DirectoryContents, OfflineError> {
    task::run(directory, contents::Inspect)
}

/// Returns the number of shards among which a data directory's packs are divided, or `None` if it
/// has no packs. Opening the directory with another number copies them.
///
/// # Errors
///
/// Returns an [`OfflineError`] if `directory` is not a data directory, is in use, or cannot be
/// read.
#[inline]
pub fn shard_count(directory: &Path) -> Result<Option<usize>, OfflineError> {
    task::run(directory, tables::CountShards)
}
