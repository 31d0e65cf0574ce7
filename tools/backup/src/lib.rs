//! Incremental backups of a running cluster or standalone engine, to a directory or to S3.
//!
//! A backup has every record that was committed before it began. Calls must run on a tokio runtime.
//!
//! ```
//! # use palisade_engine::*;
//! use palisade_backup::{Archive, RestoreOptions, Site};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let at = |name| Engine::builder(directory.path().join(name)).shards(1).io(IoChoice::Auto);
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

mod archive;
mod cluster;
mod copy;
mod error;
mod log;
mod manifest;
mod object;
mod restore;
mod site;
mod standalone;
mod store;
#[cfg(test)]
mod tests;

pub use archive::{Archive, Pruned, Summary};
pub use error::BackupError;
pub use restore::RestoreOptions;
pub use site::Site;
pub use store::S3Options;

/// The number of partitions or objects in progress. Each holds up to two objects in memory.
const CONCURRENCY: usize = 4;

type Result<T, E = BackupError> = std::result::Result<T, E>;

/// Runs the futures a few at a time, and returns their results in order.
async fn run_all<T>(futures: Vec<impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    use futures_util::{StreamExt, TryStreamExt};

    futures_util::stream::iter(futures).buffered(CONCURRENCY).try_collect().await
}

#[expect(clippy::disallowed_methods, reason = "backups are not simulated")]
fn now() -> chrono::DateTime<chrono::Utc> {
    std::time::SystemTime::now().into()
}
