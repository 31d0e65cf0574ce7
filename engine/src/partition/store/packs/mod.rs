//! The partitions' use of the shard's table and packs. Source: `docs/design/shared-storage.md`.

mod compaction;
mod flush;
mod promotion;
mod read;
pub(crate) mod shared_store;
pub(crate) mod write_space;

use crate::format::GROUP_HEADER_BYTES;
use crate::partition::store::write::route::DIRECT_BYTES_MIN;

/// The largest group of a packed partition. A larger batch needs a segment file.
pub(super) const PACKED_GROUP_BYTES_MAX: usize = DIRECT_BYTES_MIN;
pub(super) const PACKED_BATCH_BYTES_MAX: usize = PACKED_GROUP_BYTES_MAX - GROUP_HEADER_BYTES;
