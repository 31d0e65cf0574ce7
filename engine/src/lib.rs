//! Palisade's engine: the partition logs of one machine, on io_uring, written only by their rightful owner.
//!
//! Opened on a directory, it hands out partitions: ordered logs of records, appended in batches, durable when
//! acknowledged, read by offset, by time and at the tail. Used alone it owns every partition it creates; under a
//! coordinator it serves only what it has been granted ([`engine::Gate`]).
//!
//! ```
//! use palisade_engine::engine::{Engine, IoChoice};
//! use palisade_engine::format::RecordBatch;
//! use palisade_engine::id::Offset;
//! use palisade_engine::partition::AppendOptions;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let scratch = tempfile::tempdir_in(".")?;
//! # let directory = scratch.path().join("data");
//! // One pinned thread; the ring where the kernel has it, blocking calls elsewhere.
//! let engine = Engine::builder(directory).shards(1).io(IoChoice::Auto).open()?;
//!
//! // Any executor will do: the engine's futures need none of their own.
//! let runtime = tokio::runtime::Builder::new_current_thread().build()?;
//! runtime.block_on(async {
//!     let orders = engine.open_partition(&"orders/0".parse()?).await?;
//!
//!     // A batch is appended whole or not at all. By default it is synced when this resolves.
//!     let mut batch = RecordBatch::builder();
//!     batch.push(b"one cup of tea")?;
//!     batch.push(b"one slice of cake")?;
//!     let appended = orders.append(batch.finish(), AppendOptions::default()).await?;
//!     assert_eq!(appended.base_offset, Offset(0));
//!
//!     // Records come back as they went in, sharing the log's memory.
//!     let mut reader = orders.reader(Offset(0));
//!     while let Some(batch) = reader.next().await {
//!         for (offset, record) in &batch? {
//!             println!("{offset}: {}", String::from_utf8_lossy(record));
//!         }
//!     }
//!     engine.close().await?;
//!     Ok(())
//! })
//! # }
//! ```
//!
//! A program that embeds the log needs what is exported here, and for the rest [`engine`],
//! [`partition`] and [`id`]. [`offline`] reads a directory that no engine has open. The other
//! modules serve coordinators, tools and simulations. The futures run on any executor; this example
//! also uses the crates `tokio` and `tempfile`.
//!
//! Imports point down: `engine > shard > partition > replica, segment > format, io`. All `unsafe` lives in `io`.
#![deny(unsafe_code)]
#![warn(missing_docs)]

// The supported API: these modules and the names that are re-exported below.
pub mod cluster;
pub mod error;
pub mod id;
pub mod io;
pub mod offline;
pub mod status;

// The implementation. Imports point down: engine > shard > partition > replica, segment > format,
// io. Most of these modules are public because the sidecar, the tools and the tests use them, and
// because every released path must keep compiling.
#[doc(hidden)]
pub mod engine;
#[doc(hidden)]
pub mod format;
mod journal;
#[doc(hidden)]
pub mod partition;
#[doc(hidden)]
pub mod replica;
#[doc(hidden)]
pub mod segment;
#[doc(hidden)]
pub mod shard;

#[doc(inline)]
pub use engine::{
    ARENA_BYTES_MIN, Append, Engine, EngineBuilder, EngineConfig, IoChoice, MappedSegment,
    Partition, Reader, Reservation, SHARDS_MAX, ShardIndex,
};
#[doc(inline)]
pub use format::{
    BATCH_BYTES_MAX, Producer, RECORDS_PER_BATCH_MAX, RecordBatch, RecordBatchBuilder, Records,
    StoredBatch,
};
#[doc(inline)]
pub use id::{Epoch, Offset, PartitionId, PartitionName};
#[doc(inline)]
pub use io::clock::WallTime;
#[doc(inline)]
pub use partition::producers::BATCHES_KEPT;
// Released at the root, and documented in `error`.
#[doc(hidden)]
pub use partition::{AppendError, ReadError};
#[doc(inline)]
pub use partition::{
    AppendOptions, Appended, Durability, Freshness, PartitionSettings, PartitionSpec, Read,
    ReadAnswer, RetentionLimits, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, ShardLimits, Verification,
    Wait, Watermarks,
};

// The README's example is a doc test of this crate.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
#[derive(Debug)]
struct Readme;
