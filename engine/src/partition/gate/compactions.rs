//! What the compaction passes of all shards share with the engine's handle.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_engine_format::id::PartitionId;
use palisade_engine_store::{CompactionError, OpaqueFormat};

#[derive(Debug, Default)]
pub(crate) struct Compactions(Mutex<Shared>);

#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) opaque_format: Option<Arc<dyn OpaqueFormat>>,
    /// The partitions whose last pass has failed, with its time on CLOCK_BOOTTIME.
    pub(crate) failures: BTreeMap<PartitionId, (CompactionError, Duration)>,
}

impl Compactions {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
