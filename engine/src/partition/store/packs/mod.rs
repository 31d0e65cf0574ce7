//! The partitions' use of the shard's table and packs. Source: `docs/STORAGE.md#shared-storage`.

mod bulk_files;
mod compaction;
mod flush;
mod flush_plan;
mod garbage;
mod promotion;
mod read;
pub(crate) mod shared_store;
pub(crate) mod write_space;

use crate::partition::store::write::route::DIRECT_BYTES_MIN;

/// A packed partition's group takes no more batches beyond this size.
pub(super) const PACKED_GROUP_BYTES_MAX: usize = DIRECT_BYTES_MIN;
