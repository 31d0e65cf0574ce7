//! Incremental backups of a running cluster or standalone engine, to a directory or to S3.
//!
//! A backup is one cut through all logs, with every record that was committed before it began.
//! It has each transaction whole, with its positions, or not at all.
//! Calls must run on a tokio runtime. They use its timers to wait for a busy engine or a `prune`.
//! Without the default feature `cluster`, the crate does not depend on `palisade-sidecar`.
//!
//! ```
//! # use palisade_engine::*;
//! use palisade_backup::{Archive, RestoreOptions, Site};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let at = |name| Engine::builder(directory.path().join(name));
//! # let engine = at("old").open()?;
//! # let new_engine = at("new").open()?;
//! let orders = engine.open_partition(&"orders/0".parse()?).await?;
//! orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
//!
//! let archive = Archive::in_directory(directory.path().join("backups"));
//! archive.create(&Site::engine(engine.clone()), &[]).await?;
//! archive.restore(&Site::engine(new_engine.clone()), &RestoreOptions::default()).await?;
//!
//! let restored = new_engine.find(orders.name()).ok_or("it is missing")?;
//! assert_eq!(restored.watermarks().committed, Offset(1));
//! # Ok(())
//! # }
//! ```

#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(
    not(feature = "cluster"),
    allow(
        dead_code,
        irrefutable_let_patterns,
        reason = "some code and variants serve only clusters"
    )
)]

mod archive;
mod backup;
#[cfg(feature = "cluster")]
mod cluster;
mod copy;
mod error;
mod lock;
mod log;
mod manifest;
mod object;
mod object_sizes;
mod progress;
mod prune;
mod repository;
mod restore;
mod site;
mod standalone;
mod tail;
#[cfg(test)]
mod tests;

use futures_util::{StreamExt, TryStreamExt, stream};
use palisade_engine::io::clock::Clock;
use palisade_sidecar_metadata::host::clock::HostClock;

pub use archive::{Archive, Summary};
pub use error::BackupError;
pub use palisade_object_store::S3Options;
pub use progress::Progress;
pub use prune::{PruneOptions, Pruned};
pub use restore::{RestoreOptions, RestorePlan};
pub use site::Site;

/// The number of logs or small requests in progress.
const LOGS_AT_ONCE: usize = 32;
/// The number of logs in progress that may hold two whole objects in memory.
const LARGE_COPIES_MAX: usize = 4;

type Result<T, E = BackupError> = std::result::Result<T, E>;

/// Runs `at_once` of the futures at a time, and returns their results in order.
async fn run_all<T>(
    futures: Vec<impl Future<Output = Result<T>>>,
    at_once: usize,
) -> Result<Vec<T>> {
    let mut numbered = Vec::new();
    for (at, future) in futures.into_iter().enumerate() {
        numbered.push(async move { Ok::<_, BackupError>((at, future.await?)) });
    }
    let mut results: Vec<_> =
        stream::iter(numbered).buffer_unordered(at_once).try_collect().await?;
    results.sort_unstable_by_key(|it| it.0);
    Ok(results.into_iter().map(|it| it.1).collect())
}

fn now() -> chrono::DateTime<chrono::Utc> {
    (std::time::UNIX_EPOCH + std::time::Duration::from_micros(HostClock.wall().0)).into()
}
