//! An embeddable, durable partition log for Linux, built on io_uring with one thread per core.
//!
//! An [`Engine`] owns a data directory of [`Partition`]s. Each partition is an ordered log of byte
//! records, like a Kafka partition: you append records in batches, and read them by offset, by time
//! or at the tail. By default an append is acknowledged only after it has been synced to disk.
//!
//! ```
//! use palisade_engine::{AppendOptions, Engine, Offset, RecordBatch};
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let directory = tempfile::tempdir_in(".")?;
//!     let engine = Engine::open(directory.path())?;
//!     let orders = engine.open_partition(&"orders/0".parse()?).await?;
//!
//!     // A batch is appended atomically, and is durable when the future resolves.
//!     let mut batch = RecordBatch::builder();
//!     batch.push(b"one cup of tea")?;
//!     batch.push(b"one slice of cake")?;
//!     let appended = orders.append(batch.finish(), AppendOptions::default()).await?;
//!     assert_eq!(appended.base_offset, Offset(0));
//!
//!     // Read up to the end of the log. With `.tailing()` the reader would wait for more.
//!     let mut reader = orders.reader(Offset(0));
//!     while let Some(batch) = reader.next().await {
//!         for (offset, record) in &batch? {
//!             println!("{offset}: {}", String::from_utf8_lossy(record));
//!         }
//!     }
//!
//!     // Delete the records that have been consumed.
//!     orders.trim(reader.next_offset()).await?;
//!     engine.close().await?;
//!     Ok(())
//! }
//! ```
//!
//! The engine's futures run on any executor. This example also needs the crates `tempfile` and
//! `tokio` (with the features `rt` and `macros`).
//!
//! # Where to look
//!
//! | task | start at |
//! |---|---|
//! | open and configure an engine | [`Engine`], [`EngineBuilder`], [`ShardLimits`] |
//! | open, list or delete partitions | [`Engine::open_partition`], [`Engine::streams`] |
//! | append | [`Appender`], [`Partition::append`], [`RecordBatch`], [`Durability`] |
//! | add keys, headers and timestamps | [`Record`] |
//! | compress batches (features `lz4`, `zstd`) | [`RecordBatch::compressed`] |
//! | retry without duplicates | [`Partition::append`] with a [`Producer`] |
//! | append without a copy | [`Partition::reserve`] |
//! | look up one record | [`Partition::get`], [`Partition::last`] |
//! | read a range, or follow the tail | [`Partition::records`], [`Reader`], [`Partition::read`] |
//! | read or follow many partitions | [`Subscription`] |
//! | seek by time | [`Partition::offset_at`], [`Partition::offset_at_timestamp`] |
//! | delete old records | [`Partition::trim`], [`Partition::set`] |
//! | keep small keyed state, or consumer positions | [`Engine::state`], [`Engine::groups`] |
//! | append to several partitions, all or nothing | [`Engine::producer`], [`transactions`] |
//! | hand records to competing consumers | [`queue`] |
//! | work without an async runtime | [`blocking`] |
//! | serve another protocol | [`RecordBatch::opaque`], [`Sequences`], [`io::ByteStream`] |
//! | follow changes of ownership | [`Engine::ownership_events`], [`Partition::in_epoch`] |
//! | handle errors | [`Error`], [`error`] |
//! | export metrics | [`status`] |
//! | replicate and fence partitions under a coordinator | [`cluster`] |
//! | verify or read a directory without an engine | [`offline`] |
//! | supply a custom disk or transport (advanced) | [`Engine::open_on`], [`io`] |
//!
//! `docs/EMBEDDING.md` in the repository is the guide to durability, producers, errors and limits.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

// The supported API: these modules and the names that are re-exported below.
pub mod blocking;
pub mod cluster;
pub mod compaction;
pub mod error;
pub mod groups;

pub mod io;
pub mod keyed;
pub mod offline;
pub mod queue;
pub mod status;
pub mod transactions;
pub mod transfer;

// The implementation. Imports point down: handles > shard > partition > replica > the inner crates.
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod handles;
mod partition;
mod replica;
mod shard;

#[doc(inline)]
pub use crate::error::any::{Error, ErrorKind};
#[doc(inline)]
pub use crate::handles::{
    ARENA_BYTES_MIN, Append, AppendMany, AppendQueue, Appender, Delivery, Engine, EngineBuilder,
    EngineConfig, IoChoice, MappedSegment, Offsets, OwnershipEvent, OwnershipEvents, Partition,
    Reader, RecordStream, Reservation, SHARDS_MAX, ShardIndex, Subscription, shard_of,
};
#[doc(inline)]
pub use crate::partition::{
    Appended, EpochEnd, Freshness, Isolation, LogBounds, Read, ReadAnswer, Verification, Wait,
};
#[doc(no_inline)]
pub use bytes::Bytes;
#[doc(inline)]
pub use palisade_engine_format::WallTime;
#[doc(inline)]
pub use palisade_engine_format::Watermarks;
#[doc(inline)]
pub use palisade_engine_format::id;
#[doc(inline)]
pub use palisade_engine_format::id::{Epoch, Offset, PartitionId, PartitionName};
#[doc(inline)]
pub use palisade_engine_format::producers::BATCHES_KEPT;
#[doc(inline)]
pub use palisade_engine_format::record_batch::RECORD_PREFIX_BYTES;
#[doc(inline)]
pub use palisade_engine_format::{
    BATCH_BYTES_MAX, Compression, Encoding, FullRecords, HEADERS_BYTES_MAX, Headers, KEY_BYTES_MAX,
    PayloadRecords, Producer, RECORDS_PER_BATCH_MAX, Record, RecordBatch, RecordBatchBuilder,
    RecordLayout, Records, StoredBatch, StoredRecord,
};
#[doc(inline)]
pub use palisade_engine_protocol::{AppendOptions, Durability, Sequences};
#[doc(inline)]
pub use palisade_engine_store::{
    PartitionSettings, PartitionSpec, RetentionLimits, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN,
    Setting, ShardLimits,
};

// The examples in the README and in the embedding guide are doctests of this crate.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
#[derive(Debug)]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../../docs/EMBEDDING.md")]
#[derive(Debug)]
struct Embedding;
