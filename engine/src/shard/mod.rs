//! A shard: one thread with its mailbox, its event loop and its partitions. It dispatches requests,
//! and knows nothing about a log's contents.

mod call_order;
mod claims;
mod counters;
mod create;
mod feed;
pub(crate) mod feed_link;
mod intake;
mod local;
mod mailbox;
mod promise;
mod query;
mod record;
mod replicate;
mod report;
mod request;
#[expect(clippy::module_inception, reason = "the folder's main type is its namesake")]
mod shard;
mod watchdog;

pub(crate) use counters::ShardCounters;
pub use local::as_other_thread;
pub(crate) use local::{
    ShardKey, find as find_local, run_inline as run_local_inline, set_paused as set_local_paused,
};
pub(crate) use mailbox::{EndOnDrop, Mailbox, Sent};
pub(crate) use query::Query;
pub(crate) use record::{PartitionRecord, Slot};
pub(crate) use report::ShardReport;
pub use report::{CloseError, CreateError, PartitionOpened};
pub(crate) use request::{Caller, Change, OnOpened, PromiseAnswer, Request, Task};
pub(crate) use shard::{Shard, ShardOpened, ShardSetup, shard_of};
