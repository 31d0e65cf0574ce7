//! Positions in the metadata and in a partition. Both `wire` and `status` use them, and they are
//! part of the wire format.

use serde::{Deserialize, Serialize};

/// A position in the history of the metadata, ordered by lineage and then by index.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct MetadataPoint {
    /// The lineage, which increases only when an operator recovers from a permanent majority loss.
    pub lineage: u64,
    /// The index of the last applied log entry.
    pub index: u64,
}

/// The four watermarks of a partition. The ends are exclusive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermarks {
    /// The first offset that is still retained.
    pub log_start: u64,
    /// The end of the records that the owner has synced.
    pub durable: u64,
    /// The end of the records that readers can see: the high watermark.
    pub committed: u64,
    /// The end of the records that the owner has accepted.
    pub log_end: u64,
}
