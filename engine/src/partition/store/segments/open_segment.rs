//! The segments that are not closed: those being written, and the preallocated one.

use crate::format::{ActiveSegment, Chain, ClosedSegment, NextSegment, SegmentPoint, SegmentState};
use crate::id::{BLOCK_BYTES, Offset, Position};
use crate::io::disk::DiskFile;
use crate::io::disk::{Disk, WriteMode};
use crate::segment::SegmentWriter;

/// The longest segment whose file is closed between being made and being needed. Ten thousand small partitions
/// then hold little more than ten thousand files open.
const CLOSED_NEXT_BYTES_MAX: u64 = 1 << 20;

/// A segment that has groups in it, written or on their way.
#[derive(Debug)]
pub(crate) struct WrittenSegment<D: Disk> {
    /// Opened by the first change of the run.
    pub(crate) file: Option<D::File>,
    pub(crate) writer: SegmentWriter,
    pub(crate) durable: SegmentPoint,
    /// How far its file has room on the disk for its first group, which may be longer than the segment was made.
    pub(crate) room_end: Position,
}

impl<D: Disk> WrittenSegment<D> {
    pub(crate) fn resumed(active: &ActiveSegment) -> WrittenSegment<D> {
        WrittenSegment {
            file: None,
            writer: SegmentWriter::resume(active),
            durable: active.durable,
            room_end: Position(active.file_bytes),
        }
    }

    /// One that begins where the log ends.
    pub(crate) fn begun(
        prepared: PreparedSegment<D>,
        base_offset: Offset,
        before: Chain,
    ) -> WrittenSegment<D> {
        let PreparedSegment { file, made, room_end, .. } = prepared;
        let writer = SegmentWriter::begin(made, base_offset, before);
        let durable = writer.point();
        WrittenSegment { file, writer, durable, room_end }
    }

    /// The segment as a checkpoint names it while it is written.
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

    /// Tells whether every group framed for it is durable.
    pub(crate) fn is_durable(&self) -> bool {
        self.durable == self.writer.point()
    }

    /// How long its groups are on average.
    pub(crate) fn group_bytes(&self) -> u64 {
        let end = self.writer.point();
        end.position.0 / end.group.max(1)
    }

    /// Tells whether its file has blocks that are only allocated.
    pub(crate) fn is_allocated(&self) -> bool {
        self.file.as_ref().is_some_and(|file| !file.is_prewritten())
    }

    /// The segment as a checkpoint names it once it is written no more.
    pub(crate) fn as_closed(&self) -> ClosedSegment {
        assert!(self.is_durable(), "a segment is closed when all of it is durable");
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

    /// How a group of `bytes` that may share a sync is written next. A write that extends the file, as the first group of a segment may, must be durable by itself.
    pub(crate) fn shared_sync_mode(&self, bytes: usize) -> WriteMode {
        let file = self.file.as_ref().expect("a running log has opened its segment");
        let end = self.writer.point().position.plus(bytes.next_multiple_of(BLOCK_BYTES) as u64);
        match end <= self.room_end && file.shares_syncs() {
            true => WriteMode::Written,
            false => WriteMode::Durable,
        }
    }
}

/// The segment made in advance.
#[derive(Debug)]
pub(crate) struct PreparedSegment<D: Disk> {
    /// Opened by the first change of the run.
    pub(crate) file: Option<D::File>,
    pub(crate) made: NextSegment,
    /// Whether a checkpoint names it: only then may a group go there.
    pub(crate) is_checkpointed: bool,
    /// As in [`WrittenSegment`].
    pub(crate) room_end: Position,
}

impl<D: Disk> PreparedSegment<D> {
    /// One that no checkpoint names yet.
    pub(crate) fn new(file: Option<D::File>, made: NextSegment) -> PreparedSegment<D> {
        PreparedSegment { file, made, is_checkpointed: false, room_end: Position(made.file_bytes) }
    }

    pub(crate) fn stored(made: NextSegment) -> PreparedSegment<D> {
        PreparedSegment { is_checkpointed: true, ..PreparedSegment::new(None, made) }
    }

    /// Tells whether its file is closed between being made and being needed.
    pub(crate) fn is_opened_late(&self) -> bool {
        self.made.file_bytes <= CLOSED_NEXT_BYTES_MAX
    }

    /// Tells whether groups may go there once its file is open.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_checkpointed && self.file.is_none()
    }

    /// Tells whether groups may go there.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_checkpointed && self.file.is_some()
    }
}
