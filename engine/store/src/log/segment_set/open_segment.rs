//! The segments that are not closed: those being written, and the preallocated one.

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position};
use palisade_engine_format::{
    ActiveSegment, Chain, ClosedSegment, NextSegment, SegmentPoint, SegmentState,
};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{DiskFile, WriteMode};

use crate::parts::segment::SegmentWriter;

/// Next segments up to this size are closed between preallocation and first use. 10,000 small
/// partitions then keep little more than 10,000 files open.
const CLOSED_NEXT_BYTES_MAX: u64 = 1 << 20;

/// An open segment: the active one, or a full one that is being closed.
#[derive(Debug)]
pub(crate) struct WritableSegment {
    /// `None` until the log needs the file open.
    pub(crate) file: Option<AnyFile>,
    pub(crate) writer: SegmentWriter,
    pub(crate) durable: SegmentPoint,
    /// The end of the space allocated on disk. It exceeds the planned size if the file was extended
    /// for a large first group.
    pub(crate) allocated_end: Position,
}

impl WritableSegment {
    pub(crate) fn resumed(active: &ActiveSegment) -> WritableSegment {
        WritableSegment {
            file: None,
            writer: SegmentWriter::resume(active),
            durable: active.durable,
            allocated_end: Position(active.file_bytes),
        }
    }

    /// Turns a preallocated segment into an empty active one that starts at `base_offset`.
    pub(crate) fn begun(
        prepared: PreallocatedSegment,
        base_offset: Offset,
        before: Chain,
    ) -> WritableSegment {
        let PreallocatedSegment { file, checkpoint_entry, allocated_end, .. } = prepared;
        let writer = SegmentWriter::begin(checkpoint_entry, base_offset, before);
        let durable = writer.point();
        WritableSegment { file, writer, durable, allocated_end }
    }

    /// The checkpoint's entry for this segment while it is active.
    pub(crate) fn as_active(&self) -> ActiveSegment {
        ActiveSegment {
            segment: self.writer.segment(),
            file_bytes: self.writer.file_bytes(),
            base_offset: self.writer.base_offset(),
            first_time: self.writer.first_time(),
            last_time: self.writer.last_time(),
            durable: self.durable,
        }
    }

    /// The segment as a checkpoint names it before it is active.
    pub(crate) fn as_next(&self) -> NextSegment {
        NextSegment { segment: self.writer.segment(), file_bytes: self.writer.file_bytes() }
    }

    /// Returns whether every group assigned to the segment is durable.
    pub(crate) fn is_durable(&self) -> bool {
        self.durable == self.writer.point()
    }

    /// The average size of the segment's groups.
    pub(crate) fn group_bytes(&self) -> u64 {
        let end = self.writer.point();
        end.position.0 / end.group.max(1)
    }

    /// Returns whether the file has blocks that are allocated but not zero-filled.
    pub(crate) fn is_allocated(&self) -> bool {
        self.file.as_ref().is_some_and(|file| !file.is_prewritten())
    }

    /// Returns whether the file is on a file system that can allocate without zeros.
    pub(crate) fn can_allocate(&self) -> bool {
        self.file.as_ref().is_some_and(DiskFile::can_allocate)
    }

    /// The checkpoint's entry for this segment once it is closed.
    pub(crate) fn as_closed(&self) -> ClosedSegment {
        assert!(self.is_durable(), "a segment is closed when all of it is durable");
        self.durable_part()
    }

    /// The durable groups, as if the segment were closed after them.
    pub(crate) fn durable_part(&self) -> ClosedSegment {
        ClosedSegment {
            segment: self.writer.segment(),
            base_offset: self.writer.base_offset(),
            end_offset: self.durable.offset,
            end_position: self.durable.position,
            last_chain: self.durable.chain,
            first_time: self.writer.first_time(),
            last_time: self.writer.last_time(),
            state: SegmentState::Healthy,
        }
    }

    /// How a group of `bytes` that may share a sync is written next. A write that extends the file,
    /// as the first group of a segment may, must be durable by itself.
    pub(crate) fn shared_sync_mode(&self, bytes: usize) -> WriteMode {
        let file = self.file.as_ref().expect("a running log has opened its segment");
        let end = self.writer.point().position.plus(bytes.next_multiple_of(BLOCK_BYTES) as u64);
        if end <= self.allocated_end && file.shares_syncs() {
            WriteMode::Written
        } else {
            WriteMode::Durable
        }
    }
}

/// The preallocated next segment.
#[derive(Debug)]
pub(crate) struct PreallocatedSegment {
    /// `None` until the log needs the file open.
    pub(crate) file: Option<AnyFile>,
    pub(crate) checkpoint_entry: NextSegment,
    /// Whether a checkpoint names the segment. No group may be written to it before that.
    pub(crate) is_checkpointed: bool,
    /// As in [`WritableSegment`].
    pub(crate) allocated_end: Position,
}

impl PreallocatedSegment {
    /// Creates a next segment that no checkpoint names yet.
    pub(crate) fn new(file: Option<AnyFile>, checkpoint_entry: NextSegment) -> PreallocatedSegment {
        PreallocatedSegment {
            file,
            checkpoint_entry,
            is_checkpointed: false,
            allocated_end: Position(checkpoint_entry.file_bytes),
        }
    }

    pub(crate) fn stored(checkpoint_entry: NextSegment) -> PreallocatedSegment {
        PreallocatedSegment {
            is_checkpointed: true,
            ..PreallocatedSegment::new(None, checkpoint_entry)
        }
    }

    /// Returns whether the file is closed between preallocation and first use.
    pub(crate) fn is_opened_late(&self) -> bool {
        self.checkpoint_entry.file_bytes <= CLOSED_NEXT_BYTES_MAX
    }

    /// Returns whether the segment is usable as soon as its file is opened.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_checkpointed && self.file.is_none()
    }

    /// Returns whether groups may be written to the segment.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_checkpointed && self.file.is_some()
    }
}
