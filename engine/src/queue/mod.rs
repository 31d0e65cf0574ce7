//! A work queue on one partition: each record goes to one consumer at a time, until it is
//! acknowledged.
//!
//! The records and the queue's [keyed state](crate::keyed) share the partition's log, so
//! acknowledgements are as durable, replicated and fenced as the records. Locks are stored only
//! for a planned handover. Delivery is at least once, and roughly in order.
//!
//! ```
//! use std::time::Duration;
//!
//! use palisade_engine::queue::{Queue, QueueSettings, Settlement};
//! # use palisade_engine::*;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let engine = Engine::open(directory.path())?;
//! let partition = engine.open_partition(&"jobs/0".parse()?).await?;
//! let jobs = Queue::open(partition, QueueSettings::default()).await?;
//! jobs.send(RecordBatch::single(b"resize cat.jpg")?).await?;
//!
//! for job in jobs.receive(10, Duration::from_secs(5)).await? {
//!     assert_eq!(job.record.value(), "resize cat.jpg");
//!     jobs.settle(vec![job.receipt], Settlement::Acknowledge).await?;
//! }
//! assert_eq!(jobs.stats().await?.ready, 0);
//! # engine.close().await?;
//! # Ok(())
//! # }
//! ```

mod compaction;
mod error;
mod handle;
mod handouts;
mod headers;
mod intake;
mod lock_note;
mod machine;
#[cfg(test)]
mod machine_tests;
mod progress;
mod receipt;
mod records;
mod request;
mod run;
mod run_table;
mod scanner;
mod settings;
mod survey;
mod task;
pub(crate) mod unfinished;
mod waiters;

pub use error::QueueError;
pub use handle::Queue;
pub use headers::{
    DELAY_HEADER, DELIVERIES_HEADER, ORIGIN_HEADER, ORIGIN_ID_HEADER, REASON_HEADER, delayed,
    revived,
};
pub use machine::{QueueStats, RUNS_MAX, Settlement};
pub use receipt::Receipt;
pub use request::{DeadLetters, Delivery, RECEIVE_RECORDS_MAX};
pub use settings::{BACKOFF_MAX, LOCK_MAX, QueueSettings};
