//! Limits how many partitions of the process keep a segment open, so that descriptors remain for
//! rolls, checkpoints and reads.

use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

/// The descriptors that started partitions leave free for rolls, checkpoints, reads and the host
/// program.
const RESERVED_FILES: u64 = 24;

/// The additional reserve per shard, for its ring, its journal and its runtime.
const RESERVED_FILES_PER_SHARD: u64 = 8;

/// The number of partitions, across all engines in this process, that keep a segment open for
/// appends.
static STARTED: AtomicU64 = AtomicU64::new(0);

/// Limits how many partitions keep a segment open. If they used every descriptor, none of them
/// could roll.
#[derive(Clone, Copy, Debug)]
pub struct FileBudget {
    reserved_files: u64,
}

/// One partition's slot in the budget, released on drop.
#[derive(Debug)]
pub(crate) struct FilePermit(());

impl FileBudget {
    pub fn for_shards(shards: usize) -> FileBudget {
        FileBudget { reserved_files: RESERVED_FILES + RESERVED_FILES_PER_SHARD * shards as u64 }
    }

    /// Takes a slot if one is free. Reads the process limit each time, because the host program or
    /// an operator may change it.
    pub(crate) fn take_permit(self) -> Option<FilePermit> {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let permits_max = limit - self.reserved_files.min(limit / 2);
        let started = STARTED.fetch_add(1, Ordering::Relaxed);
        let permit = FilePermit(());
        (started < permits_max).then_some(permit)
    }
}

impl Drop for FilePermit {
    fn drop(&mut self) {
        STARTED.fetch_sub(1, Ordering::Relaxed);
    }
}
