//! Gets the index of the part of the active segment that an earlier incarnation wrote: from the
//! file that its close has left, or else by a scan.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::ClosedSegment;
use palisade_engine_format::id::SegmentId;
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::Disk;

use crate::log::StoredLog;
use crate::parts::device::gate::ReadPriority;
use crate::parts::segment::{ScanError, ScanRange, SparseIndex, saved_index, scan_segment};

/// The size of one step of a scan.
const STEP_BYTES: usize = 1 << 20;

/// The index of a smaller segment is not saved, because one read rebuilds it.
const SAVED_FROM_BYTES: u64 = 256 << 10;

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
        let file = file.clone();
        let log = self.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            log.load_saved_index(segment).await;
            match log.scan_for_index(&file, &unindexed).await {
                Ok(()) => log.files.read_segments.end_indexing(),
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

    /// Returns whether a read of `segment` should wait for its saved index.
    pub(crate) fn may_load_saved_index(&self, segment: SegmentId) -> bool {
        !self.files.read_segments.saved_index_sought.initialized()
            && self.unindexed(segment).is_some()
    }

    /// Completes the index of `segment` from the saved one, unless that was tried before.
    pub(crate) fn load_saved_index(&self, segment: SegmentId) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let load = async || {
                let is_saved = |part: &ClosedSegment| part.end_position.0 >= SAVED_FROM_BYTES;
                let Some(unindexed) = self.unindexed(segment).filter(is_saved) else { return };
                let io = &self.store.packs.reader.io;
                match saved_index::load(io, &self.directory, &unindexed).await {
                    Ok(Some(index)) => {
                        self.state.borrow_mut().segments.add_index(&unindexed, index)
                    }
                    Ok(None) => {}
                    Err(error) => tracing::warn!(%error, "cannot read a saved index; scanning"),
                }
            };
            self.files.read_segments.saved_index_sought.get_or_init(load).await;
        })
    }

    /// Leaves the index of a drained log's active segment for the next incarnation.
    pub(crate) fn save_index(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let large = self.state.borrow().segments.active().and_then(|active| {
                let writer = &active.writer;
                (writer.point().position.0 >= SAVED_FROM_BYTES).then(|| writer.segment())
            });
            let Some(segment) = large else { return };
            self.load_saved_index(segment).await;
            let footer = self.state.borrow().segments.find_written(segment).and_then(|written| {
                written.writer.unindexed().is_none().then(|| written.writer.footer())
            });
            let io = &self.store.packs.reader.io;
            if let Some(footer) = footer
                && let Err(error) = saved_index::save(io, &self.directory, &footer).await
            {
                tracing::warn!(%error, "cannot save an index; the next read will rebuild it");
            }
        })
    }

    /// Scans the segment in steps, so that other reads can interleave.
    async fn scan_for_index(
        &self,
        file: &AnyFile,
        unindexed: &ClosedSegment,
    ) -> Result<(), ScanError> {
        let env = &self.store.env;
        let mut index = SparseIndex::default();
        let mut range = ScanRange::of_closed(unindexed);
        while range.start.position < unindexed.end_position {
            if env.is_closing() || self.unindexed(unindexed.segment).is_none() {
                return Ok(());
            }
            let end = range.start.position.plus(STEP_BYTES as u64).min(unindexed.end_position);
            range.end = Some(end);
            let permit = env.gate.acquire(STEP_BYTES, ReadPriority::Background).await;
            let scanned = scan_segment(&env.disk, file, range, |_| {}).await;
            drop(permit);
            let report = match scanned {
                Err(ScanError::ArenaFull { bytes }) if env.disk.arena().could_lend(bytes) => {
                    self.store.memory.wait_for_memory(bytes).await;
                    continue;
                }
                scanned => scanned?,
            };
            index.extend(&report.index);
            // The file was cut short.
            if report.end.position < end {
                break;
            }
            range = ScanRange { start: report.end, is_chain_known: report.is_chain_known, ..range };
        }
        self.state.borrow_mut().segments.add_index(unindexed, index);
        Ok(())
    }
}
