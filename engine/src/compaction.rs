//! Compaction by key: a partition keeps the latest record of each key, at its original offset.
//!
//! A batch that has lost records still covers all its offsets, and a read may return a batch
//! without any record. [`Partition::records`](crate::Partition::records) hides both.
//!
//! ```
//! # use palisade_engine::*;
//! use palisade_engine::compaction::Compaction;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let engine = Engine::open(directory.path())?;
//! let prices = engine.open_partition(&"prices/0".parse()?).await?;
//! prices.set(Setting::Compaction(Some(Compaction::default()))).await?;
//! let mut batch = RecordBatch::builder();
//! batch.push_record(&Record::new(b"3").with_key(b"tea"))?;
//! batch.push_record(&Record::new(b"5").with_key(b"cake"))?;
//! batch.push_record(&Record::new(b"4").with_key(b"tea"))?;
//! batch.push_record(&Record::tombstone(b"cake"))?;
//! prices.append(batch.finish(), AppendOptions::default()).await?;
//!
//! // Passes run in the background when they are due. This runs one now.
//! prices.compact().await?;
//!
//! let first = prices.records(Offset(0)).next().await.ok_or("the partition is closed")??;
//! assert_eq!((first.offset(), &first.value()[..]), (Offset(2), &b"4"[..]));
//! # Ok(())
//! # }
//! ```

#[doc(inline)]
pub use palisade_engine_format::{Compaction, TOMBSTONE_HEADER};
#[doc(inline)]
pub use palisade_engine_store::{CompactionError, OpaqueFormat, RecordKey};

#[doc(inline)]
pub use crate::partition::CompactionStatus;
