//! The resources that the partitions of one shard share: memory, the run queue, connections, the
//! journal, the disk read queue and their limits.
//!
//! Each resource owns its state. Those that refer to logs are generic over their type, so nothing
//! here depends on `partition`.

mod connections;
mod counters;
mod environment;
mod file_budget;
mod file_cleaner;
mod gauge;
mod journal_writer;
pub(crate) mod limits;
mod linger;
mod members;
mod memory;
mod pin_budget;
mod read_ahead;
mod read_queue;
mod resource_wait;
mod run_queue;
mod segment_pin;
mod shared_sync;
mod signal;
mod task_pool;
mod watch_lists;

pub(crate) use connections::Connections;
pub(crate) use counters::{Counter, LogCounters};
pub(crate) use environment::ShardEnvironment;
pub(crate) use file_budget::{FileBudget, FilePermit};
pub(crate) use file_cleaner::FileCleaner;
pub(crate) use gauge::Gauge;
pub(crate) use journal_writer::JournalWriter;
pub(crate) use limits::{LIMIT_RETRY_AFTER, SEQUENTIAL_READERS_MAX, ShardLimits};
pub(crate) use linger::Linger;
pub(crate) use members::{Members, ShardMember};
pub(crate) use memory::{Claim, MemoryBudget};
pub(crate) use read_ahead::{ChunkSource, ReadAheadChunk};
pub(crate) use read_queue::{ReadPriority, ReadQueue, ReadQueueLimits};
pub(crate) use resource_wait::{DESCRIPTOR_RETRY_AFTER, DescriptorWait, ResourceWaits};
pub(crate) use run_queue::RunQueue;
pub(crate) use segment_pin::SegmentPin;
pub(crate) use shared_sync::SharedSyncs;
pub(crate) use signal::Signal;
pub(crate) use task_pool::TaskPool;
pub(crate) use watch_lists::{Duty, Listing, WatchLists};
