//! A group of batches on its way to a segment.

use std::time::Duration;

use super::in_flight::GroupNumber;
use crate::format::SegmentPoint;
use crate::id::{Epoch, Position, SegmentId};
use crate::io::arena::SharedExtent;
use crate::io::disk::{Disk, WriteMode};

/// A framed group on its way to the device.
pub(crate) struct GroupWrite<D: Disk> {
    pub(crate) file: D::File,
    pub(crate) extent: SharedExtent,
    pub(crate) position: Position,
    pub(crate) number: GroupNumber,
    pub(crate) kind: GroupKind,
}

/// How a group is written, and what the shard counts it as while it is on its way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupKind {
    pub(crate) mode: WriteMode,
    pub(crate) is_small: bool,
    pub(crate) was_journaled: bool,
    /// Whether it goes the way of `storing.rs`: it completes when it is durable, by whichever sync.
    pub(crate) may_share_sync: bool,
    /// Of its last entry.
    pub(crate) epoch: Epoch,
}

/// What is true once a group and all before it are durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupEnd {
    pub(crate) segment: SegmentId,
    pub(crate) after: SegmentPoint,
    pub(crate) epoch: Epoch,
    pub(crate) submitted: Duration,
    /// What the group takes in memory.
    pub(crate) bytes: usize,
    /// Whether it is smaller than what is worth a write of its own.
    pub(crate) is_small: bool,
}
