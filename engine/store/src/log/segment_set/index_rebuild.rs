//! Rebuilds the index of the part of the active segment that an earlier incarnation wrote. That
//! index existed only in memory; only closed segments store theirs, in the footer.

use std::rc::Rc;

use palisade_engine_format::id::SegmentId;
use palisade_engine_format::{ClosedSegment, IndexEntry};
use palisade_engine_io::{AnyDisk, AnyFile};

use crate::log::StoredLog;
use crate::log::read::background::read_in_background;
use crate::log::write::buffer::GROUP_BUFFER_BYTES_MAX;
use crate::parts::segment::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadError, SegmentReader, Sharing,
    SparseIndex,
};

/// The size of one read, and the minimum distance between two rebuilt index entries.
const CHUNK_BYTES: usize = 256 << 10;

// A chunk holds a group's first batch and everything buffered with it, so each read reaches a new
// group.
const _: () = assert!(CHUNK_BYTES >= GROUP_BUFFER_BYTES_MAX);

/// The most indexes that a shard rebuilds at once. Each rebuild keeps a file open.
const INDEXED_AT_ONCE: usize = 4;

/// The fraction (1/n) of a segment that must be full before its index is rebuilt for the footer.
/// Most segments that are resumed after a restart never fill up.
const INDEX_AT: u64 = 2;

impl StoredLog {
    /// Starts an index rebuild if the active segment's index is incomplete and the segment is half
    /// full.
    pub(super) fn index_if_due(self: &Rc<Self>) {
        let file = {
            let state = self.state.borrow();
            let Some(active) = state.segments.active() else { return };
            let is_due = active.writer.unindexed().is_some()
                && state.filled_bytes(active) >= active.writer.file_bytes() / INDEX_AT;
            if !is_due {
                return;
            }
            active.file.clone().map(|file| (active.writer.segment(), file))
        };
        if let Some((segment, file)) = file {
            self.index_if_missing(segment, &file);
        }
    }

    /// Starts a background rebuild if the index of an open segment is incomplete. Until it
    /// finishes, readers scan from the first group. If the segment is closed first, its footer
    /// indexes only this incarnation's writes.
    ///
    /// A failed rebuild is not retried until the partition is reopened.
    pub(crate) fn index_if_missing(self: &Rc<Self>, segment: SegmentId, file: &AnyFile) {
        let Some(unindexed) = self.unindexed(segment) else { return };
        let indexing = &self.store.index_rebuilds;
        if indexing.get() == INDEXED_AT_ONCE || !self.files.read_segments.begin_indexing() {
            return;
        }
        indexing.add(1);
        let pin = self.files.read_segments.pin(segment);
        let reader = SegmentReader::new(self.store.env.disk.clone(), file.clone(), segment);
        let log = self.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            match log.find_index(&reader, &unindexed).await {
                Ok(index) => {
                    log.add_index(&unindexed, &index);
                    log.files.read_segments.end_indexing();
                }
                Err(error) => {
                    tracing::warn!(partition = %log.id, %segment, %error,
                        "cannot rebuild the index of a segment");
                }
            }
            drop(pin);
            log.store.index_rebuilds.subtract(1);
        }));
    }

    /// The part of an open segment that its index does not cover.
    fn unindexed(&self, segment: SegmentId) -> Option<ClosedSegment> {
        let state = self.state.borrow();
        state.segments.find_written(segment)?.writer.unindexed().copied()
    }

    /// Scans the segment for group starts, one chunk at a time so that other reads can interleave.
    async fn find_index(
        &self,
        reader: &SegmentReader<AnyDisk>,
        unindexed: &ClosedSegment,
    ) -> Result<SparseIndex, SegmentReadError> {
        let mut index = SparseIndex::default();
        let mut read = SegmentRead {
            from: unindexed.base_offset,
            cursor: SegmentCursor::first(unindexed.base_offset),
            end: SegmentEnd { position: unindexed.end_position, offset: unindexed.end_offset },
            bytes_max: CHUNK_BYTES,
            markers: true,
            payloads: PayloadCheck::Later,
            sharing: Sharing::Lend,
        };
        while read.from < unindexed.end_offset && !self.store.env.is_closing() {
            let answer = read_in_background(&self.store, reader, read).await?;
            let Some(first) = answer.batches.first() else { break };
            let SegmentCursor { position, offset } = read.cursor;
            if read.from == offset && index.entries().last().is_none_or(|it| it.position < position)
            {
                index.note(IndexEntry { offset, position, time: first.append_time() });
            }
            // Fields that contradict each other despite their checksums can stall the scan.
            if answer.cursor.position <= position && answer.next_offset <= read.from {
                break;
            }
            // The next chunk also starts at a group, unless this group is larger than a chunk.
            read.from = if answer.cursor.position > position {
                answer.cursor.offset
            } else {
                answer.next_offset
            };
            read.cursor = answer.cursor;
        }
        Ok(index)
    }

    fn add_index(&self, unindexed: &ClosedSegment, index: &SparseIndex) {
        if !self.store.env.is_closing() {
            self.state.borrow_mut().segments.add_index(unindexed, index);
        }
    }
}
