//! The information about a partition that any thread can read without asking its shard.

use std::sync::{Arc, OnceLock};

use palisade_engine_format::id::{PartitionId, PartitionName};
use tokio::sync::Mutex;

use crate::partition::{SharedStatus, TimestampIndex};

/// A partition's index on its shard. It is never reused while the engine is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Slot(pub(crate) usize);

/// A partition that has been opened on a shard.
#[derive(Debug)]
pub(crate) struct PartitionRecord {
    pub(crate) id: PartitionId,
    pub(crate) name: PartitionName,
    pub(crate) slot: Slot,
    pub(crate) status: Arc<SharedStatus>,
    /// Created by the first search for a timestamp.
    pub(crate) timestamps: OnceLock<Box<Mutex<TimestampIndex>>>,
}
