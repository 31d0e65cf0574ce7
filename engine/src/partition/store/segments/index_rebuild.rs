//! Finds the index of what an earlier run wrote to the segment that this one goes on with. That run had it in memory; a closed segment
//! has it in its footer.

use std::rc::Rc;

use crate::format::{ClosedSegment, IndexEntry};
use crate::id::SegmentId;
use crate::io::disk::Disk;
use crate::partition::log::PartitionLog;
use crate::partition::store::write::buffer::GATHER_BYTES_MAX;
use crate::resources::Urgency;
use crate::segment::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadError, SegmentReader, Sharing,
    SparseIndex, piece_bytes_for,
};

/// What is read at a time, and the least distance between two entries found so.
const PIECE_BYTES: usize = 256 << 10;

// A piece holds the first batch of a group and what is gathered with it: so each read comes to another group.
const _: () = assert!(PIECE_BYTES >= GATHER_BYTES_MAX);

/// Segments of a shard whose index is found at a time: each keeps a file open.
const INDEXED_AT_ONCE: usize = 4;

/// The share of a segment that is filled before its index is found for its footer: one in this many. Most of what a restart goes on
/// with is never filled.
const INDEX_AT: u64 = 2;

impl<D: Disk> PartitionLog<D> {
    /// Has the index of the active segment found if it lacks some and will soon be closed.
    pub(super) fn index_if_due(self: &Rc<Self>) {
        let file = {
            let state = self.state.borrow();
            let Some(active) = state.store.segments.active() else { return };
            let is_due = active.writer.unindexed().is_some()
                && state.store.filled_bytes(active) >= active.writer.file_bytes() / INDEX_AT;
            if !is_due {
                return;
            }
            active.file.clone().map(|file| (active.writer.segment(), file))
        };
        if let Some((segment, file)) = file {
            self.index_if_missing(segment, &file);
        }
    }

    /// Has the index found in the background if a segment that is being written lacks it. Until then readers walk from its first group;
    /// if it is closed before, its footer leads only to what this run wrote.
    ///
    /// What cannot be read is not tried again in this run.
    pub(in crate::partition::store) fn index_if_missing(
        self: &Rc<Self>,
        segment: SegmentId,
        file: &D::File,
    ) {
        let Some(unindexed) = self.unindexed(segment) else { return };
        let indexing = &self.context.store.index_rebuilds;
        if indexing.get() == INDEXED_AT_ONCE || !self.files.read_segments.begin_indexing() {
            return;
        }
        indexing.add(1);
        let hold = self.files.read_segments.hold(segment);
        let reader = SegmentReader::new(self.context.disk.clone(), file.clone(), segment);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            match log.find_index(&reader, &unindexed).await {
                Ok(index) => {
                    log.add_index(&unindexed, &index);
                    log.files.read_segments.end_indexing();
                }
                Err(error) => {
                    tracing::warn!(partition = %log.id, %segment, %error, "a segment stays without its index");
                }
            }
            drop(hold);
            log.context.store.index_rebuilds.subtract(1);
        }));
    }

    /// What the index of a segment that is being written does not cover.
    fn unindexed(&self, segment: SegmentId) -> Option<ClosedSegment> {
        let state = self.state.borrow();
        state.store.segments.find_written(segment)?.writer.unindexed().copied()
    }

    /// Notes where groups start, a piece at a time so that other readers have their turn.
    async fn find_index(
        &self,
        reader: &SegmentReader<D>,
        unindexed: &ClosedSegment,
    ) -> Result<SparseIndex, SegmentReadError> {
        let mut index = SparseIndex::default();
        let mut read = SegmentRead {
            from: unindexed.base_offset,
            cursor: SegmentCursor::first(unindexed.base_offset),
            end: SegmentEnd { position: unindexed.end_position, offset: unindexed.end_offset },
            bytes_max: PIECE_BYTES,
            markers: true,
            payloads: PayloadCheck::Later,
            sharing: Sharing::Lend,
        };
        while read.from < unindexed.end_offset && !self.context.is_closing() {
            let passage =
                self.context.cold_lane.enter(piece_bytes_for(&read), Urgency::Ahead).await;
            let answer = reader.read(read).await;
            drop(passage);
            let answer = match answer {
                Err(SegmentReadError::ArenaFull { bytes })
                    if self.context.disk.arena().could_lend(bytes) =>
                {
                    self.context.memory.wait_for_memory().await;
                    continue;
                }
                answer => answer?,
            };
            let Some(first) = answer.batches.first() else { break };
            let SegmentCursor { position, offset } = read.cursor;
            if read.from == offset {
                index.note(IndexEntry { offset, position, time: first.append_time() });
            }
            // The next piece begins with a group, too, unless this one is longer than a piece.
            read.from = match answer.cursor.position > position {
                true => answer.cursor.offset,
                false => answer.next_offset,
            };
            read.cursor = answer.cursor;
        }
        Ok(index)
    }

    fn add_index(&self, unindexed: &ClosedSegment, index: &SparseIndex) {
        if !self.context.is_closing() {
            self.state.borrow_mut().store.segments.add_index(unindexed, index);
        }
    }
}
