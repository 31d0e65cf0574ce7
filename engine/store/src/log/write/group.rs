//! A group of batches that is being written to a segment.

use std::time::Duration;

use palisade_engine_format::SegmentPoint;
use palisade_engine_format::id::{Epoch, Position, SegmentId};
use palisade_engine_io::AnyFile;
use palisade_engine_io::arena::SharedExtent;
use palisade_engine_io::disk::WriteMode;

use super::in_flight::GroupNumber;

/// A framed group, ready to be written to its segment.
pub(crate) struct GroupWrite {
    pub(crate) file: AnyFile,
    pub(crate) extent: SharedExtent,
    pub(crate) position: Position,
    pub(crate) number: GroupNumber,
    pub(crate) kind: GroupKind,
}

/// How a group is written, and how the shard accounts for it while it is in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupKind {
    pub(crate) mode: WriteMode,
    pub(crate) is_small: bool,
    pub(crate) was_journaled: bool,
    /// Whether the group goes through the shard's write-back queue. It then completes only when it
    /// is durable, by its own write or by a shared fsync.
    pub(crate) may_share_sync: bool,
    /// The epoch of the group's last entry.
    pub(crate) epoch: Epoch,
}

/// The state of the log once a group and all earlier ones are durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupEnd {
    pub(crate) segment: SegmentId,
    pub(crate) after: SegmentPoint,
    pub(crate) epoch: Epoch,
    pub(crate) submitted: Duration,
    /// The group's size in memory.
    pub(crate) bytes: usize,
    /// Whether the group is small enough for the journal route.
    pub(crate) is_small: bool,
}
