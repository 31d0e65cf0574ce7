//! What the caller knows about the stream that the groups read. No I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::partition::LogBounds;

/// The state of a stream, for [`Groups::against`](super::Groups::against). Any part may be missing
/// or out of date, but no view may be older than one that was used before.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StreamView {
    /// The number of partitions.
    pub partitions: Option<u32>,
    /// The bounds of the partitions' logs, by index, as their owners have reported them.
    pub logs: BTreeMap<u32, Arc<LogBounds>>,
}
