//! The disk read path: finds the segment, continues a sequential scan from its read-ahead if
//! possible, and otherwise reads through the shard's I/O gate.

use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::entries::EntryChunk;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::runs::BatchRuns;
use palisade_engine_format::{ClosedSegment, IndexEntry, LogPoint, StoredBatch};
use palisade_engine_io::arena::SharedExtent;
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};
use palisade_engine_io::{AnyDisk, AnyFile};

use super::journaled::read_journaled;
use super::open_segments::OpenSegment;
use super::scan_table::Scan;
use crate::error::ReadError;
use crate::limits::LIMIT_RETRY_AFTER;
use crate::log::StoredLog;
use crate::log::segment_set::open_segment::WritableSegment;
use crate::log::state::StoredState;
use crate::parts::device::gate::ReadPriority;
use crate::parts::files::resource_wait::DESCRIPTOR_RETRY_AFTER;
use crate::parts::segment::chunk::ChunkMemory;
use crate::parts::segment::lookup::Lookup;
use crate::parts::segment::pin::SegmentPin;
use crate::parts::segment::reader::SegmentRuns;
use crate::parts::segment::{
    PayloadCheck, READ_BYTES_MIN, ScanError, SegmentCursor, SegmentEnd, SegmentRead,
    SegmentReadError, SegmentReader, Sharing, SparseIndex, chunk_bytes_for, load_index,
    segment_path,
};

/// The bytes charged to the I/O gate for loading a segment's index.
pub(crate) const INDEX_READ_BYTES: usize = 1 << 20;

/// How often one read evicts cached data to get memory. The first chunk may only reveal how large
/// its group is.
pub(super) const MEMORY_ATTEMPTS_MAX: usize = 3;

/// An open segment to read from, and the end of its readable part.
pub(crate) struct SegmentSource {
    pub(crate) reader: SegmentReader<AnyDisk>,
    pub(crate) cursor: SegmentCursor,
    pub(crate) end: SegmentEnd,
    /// `None` for a segment that is still being written, whose writer holds the index.
    index: Option<Arc<SparseIndex>>,
    /// Prevents the file from being recycled during the read.
    pub(crate) pin: SegmentPin,
}

/// The segment that contains an offset.
pub(crate) enum SegmentLocation {
    Closed { closed: ClosedSegment, pin: SegmentPin },
    Written { source: Option<SegmentSource>, segment: SegmentId, pin: SegmentPin },
}

/// Whether one step of a read may wait for the disk. Steps wait until the read has a batch; later
/// steps use only data that was already read ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocking {
    MayWait,
    ReadyOnly,
}

/// The watermark that bounds a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadBound {
    /// Up to the first record of an open transaction.
    Stable,
    /// Up to the high watermark.
    Committed,
    /// Up to the durable end, for other replicas.
    Durable,
}

/// One step of a read, within one segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadStep {
    pub(crate) from: Offset,
    pub(crate) bytes_max: usize,
    pub(crate) payloads: PayloadCheck,
    pub(crate) blocking: Blocking,
    pub(crate) reach: ReadBound,
    /// The log's truncation count when the read began.
    pub(crate) truncations: u64,
}

/// The result of continuing a scan.
pub(crate) enum ScanStep {
    Answered(SegmentRuns),
    /// The next batch exceeds the read's remaining byte limit.
    OverLimit,
    /// No read-ahead is available, so the disk must be read. Holds the scan unless it was
    /// abandoned.
    NeedsDisk(Option<Scan>),
}

/// The batches that a read has found, without gaps.
#[derive(Debug)]
pub struct StoredRead {
    pub runs: BatchRuns,
    pub next_offset: Offset,
    /// The payloads of this many batches at the start have not been verified.
    pub unchecked: usize,
}

impl StoredRead {
    pub fn empty_at(next_offset: Offset) -> StoredRead {
        StoredRead { runs: BatchRuns::default(), next_offset, unchecked: 0 }
    }
}

impl StoredLog {
    /// Reads the batches of `offsets` from the tail cache, if it has the first one.
    pub fn read_cached(&self, offsets: Range<Offset>, bytes_max: usize) -> Option<StoredRead> {
        let state = self.state.borrow();
        let cache = state.cache(&self.store, self.offsets.end());
        cache.start().filter(|start| *start <= offsets.start)?;
        let sharing = |extent: &SharedExtent| self.store.memory.sharing_of(extent);
        Some(cache.read(offsets.start, offsets.end, bytes_max, sharing))
    }

    /// Returns some entries after `point` for another replica, and none after `until`. Returns
    /// `None` if the tail cache does not reach back to `point`.
    pub fn cached_after(
        &self,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Option<EntryChunk> {
        self.state.borrow().cache(&self.store, self.offsets.end()).after(point, until, bytes_max)
    }

    /// Evicts the tail cache, which would keep serving the records that are about to be removed.
    pub(crate) fn evict_for_compaction(&self) {
        let end = LogPoint::new(self.offsets.durable().epoch, self.offsets.end());
        self.state.borrow_mut().evict_cache(end);
    }

    /// Empties the tail cache of a drained log.
    pub(crate) fn restart_cache(&self) {
        self.state.borrow_mut().restart_cache(self.offsets.durable());
    }

    /// Reads batches from the segments, and continues in the tail cache if the read reaches it.
    pub fn read_from_disk(
        self: &Rc<Self>,
        from: Offset,
        bytes_max: usize,
        payloads: PayloadCheck,
        reach: ReadBound,
    ) -> LocalBoxFuture<'_, Result<StoredRead, ReadError>> {
        Box::pin(async move {
            let mut runs = BatchRuns::default();
            let mut unchecked = 0;
            let truncations = self.offsets.truncations();
            let blocking = Blocking::MayWait;
            let mut step = ReadStep { from, bytes_max, payloads, blocking, reach, truncations };
            loop {
                if self.has_raced(&step) {
                    return Err(self.race_error(from));
                }
                let committed = self.readable_end(reach);
                if step.from >= committed {
                    break;
                }
                let in_memory = self.read_cached(step.from..committed, step.bytes_max);
                let has_cached = in_memory.is_some();
                let (found, after) = match in_memory {
                    Some(found) => (found.runs, found.next_offset),
                    None => match self.read_segment(step).await {
                        Ok(Some(answer)) => {
                            unchecked += answer.runs.len();
                            (answer.runs, answer.next_offset)
                        }
                        Ok(None) => break,
                        Err(_) if !runs.is_empty() => break,
                        // A concurrent truncation or trim may have deleted the file.
                        Err(_) if self.has_raced(&step) => return Err(self.race_error(from)),
                        Err(error) => return Err(error),
                    },
                };
                let bytes = found.bytes();
                let is_over = !runs.is_empty() && bytes > step.bytes_max;
                if is_over || (after == step.from && found.is_empty()) {
                    break;
                }
                if !found.is_empty() {
                    step.blocking = Blocking::ReadyOnly;
                }
                runs.append(found);
                step.from = after;
                step.bytes_max = step.bytes_max.saturating_sub(bytes);
                if step.bytes_max == 0 || has_cached {
                    break;
                }
            }
            // Submit the read-ahead before a caller on this thread starts verifying checksums.
            // Source: `docs/STORAGE.md#shard-scheduling`.
            self.store.env.runtime.busy_turn().await;
            if self.offsets.truncations() != truncations {
                return Err(self.race_error(from));
            }
            let unchecked = if payloads == PayloadCheck::Later { unchecked } else { 0 };
            Ok(StoredRead { runs, next_offset: step.from, unchecked })
        })
    }

    /// Returns whether the log was truncated, or trimmed past `step`, since the read began.
    fn has_raced(&self, step: &ReadStep) -> bool {
        self.offsets.truncations() != step.truncations || step.from < self.offsets.start()
    }

    /// The error for a read that raced with a trim or truncation. A retry sees the new state.
    pub(crate) fn race_error(&self, from: Offset) -> ReadError {
        let log_start = self.offsets.start();
        if from < log_start {
            return ReadError::BelowLogStart { from, log_start };
        }
        ReadError::Busy { retry_after: Duration::ZERO }
    }

    pub(crate) fn readable_end(&self, bound: ReadBound) -> Offset {
        match bound {
            ReadBound::Stable => self.listener().map_or(Offset::ZERO, |it| it.stable_offset()),
            ReadBound::Committed => self.demand().committed,
            ReadBound::Durable => self.offsets.durable().end,
        }
    }

    /// Reads batches from a segment for another replica. Includes uncommitted batches, and verifies
    /// every checksum.
    pub fn read_for_replica(
        self: &Rc<Self>,
        from: Offset,
        bytes_max: usize,
    ) -> LocalBoxFuture<'_, Result<Vec<StoredBatch>, ReadError>> {
        Box::pin(async move {
            let truncations = self.offsets.truncations();
            let payloads = PayloadCheck::Later;
            let blocking = Blocking::MayWait;
            let reach = ReadBound::Durable;
            let step = ReadStep { from, bytes_max, payloads, blocking, reach, truncations };
            let runs = self.read_segment(step).await?.map(|it| it.runs).unwrap_or_default();
            let (mut batches, damaged) = runs.decode_intact(usize::MAX);
            if damaged.is_some() {
                // Read from the disk again, to confirm and locate the damage.
                let step = ReadStep { payloads: PayloadCheck::Now, ..step };
                batches = self.read_segment(step).await?.map_or(Vec::new(), |it| it.runs.decode());
            }
            if self.offsets.truncations() != truncations {
                return Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER });
            }
            Ok(batches)
        })
    }

    /// Reads from one segment, or from the journal. Returns `None` if a non-blocking step would
    /// have to wait for the disk.
    async fn read_segment(
        self: &Rc<Self>,
        step: ReadStep,
    ) -> Result<Option<SegmentRuns>, ReadError> {
        if self.state.borrow().is_read_from_journal(step.from) {
            if step.blocking == Blocking::ReadyOnly {
                return Ok(None);
            }
            let offsets = step.from..self.readable_end(step.reach);
            if let Some((runs, next_offset)) =
                Box::pin(read_journaled(self, offsets, step.bytes_max)).await?
            {
                let cursor = SegmentCursor::first(next_offset);
                return Ok(Some(SegmentRuns { runs, next_offset, cursor }));
            }
        }
        let packed = self.state.borrow().segments.packed_at(step.from);
        if let Some(segment) = packed {
            return match step.blocking {
                Blocking::MayWait => {
                    Box::pin(self.read_packed_step(&segment, &step)).await.map(Some)
                }
                Blocking::ReadyOnly => Ok(None),
            };
        }
        let scans = &self.files.read_segments.scans;
        let mut scan = match step.payloads {
            PayloadCheck::Later => scans.take(step.from),
            // This is a retry after a checksum failure, so bypass the read-ahead and read the disk.
            PayloadCheck::Now => None,
        };
        let is_there = scan.as_ref().is_some_and(Scan::is_ready);
        if step.blocking == Blocking::ReadyOnly && !is_there {
            scan.into_iter().for_each(|scan| scans.put(scan));
            return Ok(None);
        }
        let source = self.source_within(step.from, step.reach).await?;
        self.index_if_missing(source.reader.segment(), source.reader.file());
        let mut read = SegmentRead {
            from: step.from,
            cursor: source.cursor,
            end: source.end,
            bytes_max: step.bytes_max,
            markers: false,
            payloads: step.payloads,
            sharing: Sharing::Lend,
        };
        if let Some(following) = scan.take() {
            match self.continue_scan(following, &source, read, &step).await {
                ScanStep::Answered(answer) => return Ok(Some(answer)),
                ScanStep::OverLimit => return Ok(None),
                ScanStep::NeedsDisk(followed) => scan = followed,
            }
        }
        if step.blocking == Blocking::ReadyOnly {
            return Ok(None);
        }
        // The scan's cursor is exact, and may be closer than the sparse index entry.
        if let Some(scan) = scan.as_ref().filter(|scan| scan.segment == source.reader.segment())
            && scan.cursor.offset > read.cursor.offset
        {
            read.cursor = scan.cursor;
        }
        let answer = self.read_direct(&source, read).await;
        if let Err(ReadError::Corrupt { .. }) = answer {
            self.report_damage(source.reader.segment());
        }
        let mut answer = answer?;
        if answer.runs.is_empty() {
            // The rest of the segment held only markers. Continue with the next segment.
            answer.next_offset = answer.next_offset.max(source.end.offset);
        }
        if step.payloads == PayloadCheck::Later {
            let segment = source.reader.segment();
            let mut scan =
                scan.unwrap_or_else(|| Scan::new(segment, answer.cursor, answer.next_offset));
            scan.advance(answer.cursor, answer.next_offset);
            self.track_scan(scan, step.truncations);
        }
        Ok(Some(answer))
    }

    /// Runs a lookup on a segment's index. Also returns `None` if the index is not in memory.
    pub(super) fn look_up<T>(
        &self,
        source: &SegmentSource,
        ask: impl FnOnce(&SparseIndex) -> Option<T>,
    ) -> Option<T> {
        if let Some(index) = &source.index {
            return ask(index);
        }
        let state = self.state.borrow();
        let segment = source.reader.segment();
        let written = state.segments.find_written(segment)?;
        ask(written.writer.index())
    }

    async fn read_direct(
        &self,
        source: &SegmentSource,
        mut read: SegmentRead,
    ) -> Result<SegmentRuns, ReadError> {
        let gate = &self.store.env.gate;
        read.bytes_max = read.bytes_max.min(gate.window_bytes().unwrap_or(usize::MAX));
        if let Some(lookup) = self.look_up(source, |index| Lookup::plan(&index.batches, &read)) {
            let _permit = gate.acquire(lookup.bytes(), ReadPriority::Demand).await;
            read.sharing = self.store.memory.sharing(lookup.bytes());
            if let Some(answer) = source.reader.look_up(&read, &lookup).await.map_err(disk_error)? {
                return Ok(answer);
            }
        }
        let first_bytes = chunk_bytes_for(&read).max(self.group_bytes_at(source, read.cursor));
        let _permit = gate.acquire(first_bytes, ReadPriority::Demand).await;
        read.sharing = self.store.memory.sharing(first_bytes);
        let mut answer = source.reader.read_in_chunks(read, first_bytes, ChunkMemory::Arena).await;
        for _ in 0..MEMORY_ATTEMPTS_MAX {
            let Err(SegmentReadError::ArenaFull { mut bytes }) = answer else { break };
            // Evict cached data to get memory for this read, or failing that for a single batch.
            if self.store.memory.allocate(bytes).is_none() {
                read.bytes_max = 0;
                bytes = chunk_bytes_for(&read);
                drop(self.store.memory.allocate(bytes));
            }
            // Take the whole freed block, a power of two. Appends would fragment any remainder
            // during the read.
            let bytes = bytes.next_power_of_two();
            answer = source.reader.read_in_chunks(read, bytes, ChunkMemory::Arena).await;
        }
        if let Err(SegmentReadError::ArenaFull { bytes }) = answer
            && self.store.env.disk.arena().could_lend(bytes)
        {
            answer = source.reader.read_in_chunks(read, bytes, ChunkMemory::ArenaOrHeap).await;
        }
        self.store.defragment_arena();
        answer.map_err(|error| self.read_failed(error))
    }

    /// The bytes from `cursor` to the next index entry, which bound the size of the group there.
    /// Returns 0 if the index has no such entry.
    fn group_bytes_at(&self, source: &SegmentSource, cursor: SegmentCursor) -> usize {
        let next = self.look_up(source, |index| {
            let is_before = |entry: &IndexEntry| entry.position <= cursor.position;
            let found_index = index.entries().partition_point(is_before);
            index.entries().get(found_index).map(|entry| entry.position)
        });
        let bytes = next.map_or(0, |next| next.0 - cursor.position.0);
        usize::try_from(bytes).unwrap_or(usize::MAX).min(INDEX_READ_BYTES)
    }

    /// Opens the segment that contains `offset`, for reading committed records.
    pub(super) async fn source_of(
        self: &Rc<Self>,
        offset: Offset,
    ) -> Result<SegmentSource, ReadError> {
        self.source_within(offset, ReadBound::Committed).await
    }

    async fn source_within(
        self: &Rc<Self>,
        offset: Offset,
        reach: ReadBound,
    ) -> Result<SegmentSource, ReadError> {
        loop {
            let holder = {
                let state = self.state.borrow();
                self.check_quarantine(&state, offset)?;
                self.locate_segment(&state, offset, reach).ok_or_else(|| self.race_error(offset))?
            };
            let (SegmentLocation::Closed { closed: ClosedSegment { segment, .. }, .. }
            | SegmentLocation::Written { segment, .. }) = holder;
            if self.may_load_saved_index(segment) {
                self.load_saved_index(segment).await;
                continue;
            }
            let is_in_log =
                || self.state.borrow().segments.durable_parts().any(|it| it.segment == segment);
            match self.open_located(holder, offset, reach).await {
                Ok(Some(source)) => return Ok(source),
                Err(error) if is_in_log() => return Err(error),
                // The segment was closed, or a repair or an erasure has replaced its file.
                Ok(None) | Err(_) => {}
            }
        }
    }

    /// Returns `None` if an open segment was closed while its file was being opened.
    async fn open_located(
        &self,
        holder: SegmentLocation,
        offset: Offset,
        reach: ReadBound,
    ) -> Result<Option<SegmentSource>, ReadError> {
        match holder {
            SegmentLocation::Closed { closed, pin } => {
                let open = self.open_closed(closed, offset, pin).await?;
                let readable_end = self.readable_end(reach);
                Ok(Some(closed_source(&open, offset, readable_end)))
            }
            SegmentLocation::Written { source: Some(source), .. } => {
                self.files.read_segments.close_idle();
                Ok(Some(source))
            }
            SegmentLocation::Written { source: None, segment, pin } => {
                // The log is idle, so this incarnation has not opened the file yet.
                let file = self.open_idle(segment).await?;
                let reader = SegmentReader::new(self.store.env.disk.clone(), file, segment);
                let state = self.state.borrow();
                let written = state.segments.find_written(segment);
                let end = self.readable_end(reach);
                Ok(written.map(|written| written_source(written, reader, offset, end, pin)))
            }
        }
    }

    /// Fails if recovery has found `offset` to be lost.
    pub(crate) fn check_quarantine(
        &self,
        state: &StoredState,
        offset: Offset,
    ) -> Result<(), ReadError> {
        let segments = &state.segments;
        let found = segments.quarantined().iter().find(|range| range.offsets.contains(&offset));
        let Some(range) = found else { return Ok(()) };
        let path = match segments.packed_at(offset) {
            Some(_) => self.packs_path(),
            None => segment_path(&self.directory, range.segment),
        };
        let positions = range.positions.clone();
        let offsets = range.offsets.clone();
        Err(ReadError::Corrupt { path, positions, offsets })
    }

    /// Finds the segment file that contains `offset`. Returns `None` if the offset is packed, or if
    /// a trim or truncation has dropped it, which can happen at any await after the caller chose
    /// it.
    pub(super) fn locate_segment(
        &self,
        state: &StoredState,
        offset: Offset,
        reach: ReadBound,
    ) -> Option<SegmentLocation> {
        // The log start may fall inside a batch, and replicas receive that whole batch, so compare
        // with the segment's base offset too.
        let is_dropped = |base_offset: Offset| offset < base_offset.min(self.offsets.start());
        let found_index =
            state.segments.closed().partition_point(|closed| closed.end_offset <= offset);
        if let Some(closed) = state.segments.closed().get(found_index) {
            if is_dropped(closed.base_offset) || closed.is_packed() {
                return None;
            }
            let pin = self.files.read_segments.pin(closed.segment);
            return Some(SegmentLocation::Closed { closed: *closed, pin });
        }
        let holds = |written: &&WritableSegment| written.writer.point().offset > offset;
        let written = state.segments.full_segment().filter(holds).or(state.segments.active());
        let written = written.filter(|written| !is_dropped(written.writer.base_offset()))?;
        let segment = written.writer.segment();
        let pin = self.files.read_segments.pin(segment);
        let source = written.file.clone().map(|file| {
            let reader = SegmentReader::new(self.store.env.disk.clone(), file, segment);
            let end = self.readable_end(reach);
            written_source(written, reader, offset, end, pin.clone())
        });
        Some(SegmentLocation::Written { source, segment, pin })
    }

    /// Opens a closed segment and loads its index, for reading from `offset`.
    pub(super) async fn open_closed(
        &self,
        closed: ClosedSegment,
        offset: Offset,
        pin: SegmentPin,
    ) -> Result<Rc<OpenSegment>, ReadError> {
        if let Some(open) = self.files.read_segments.find(&closed, offset) {
            return Ok(open);
        }
        let path = segment_path(&self.directory, closed.segment);
        let file = self.open_for_reading(&path).await?;
        let index = {
            let load = async || {
                let _permit =
                    self.store.env.gate.acquire(INDEX_READ_BYTES, ReadPriority::Demand).await;
                load_index(&self.store.env.disk, &file, &closed, offset).await
            };
            let mut index = load().await;
            for _ in 0..MEMORY_ATTEMPTS_MAX {
                let Err(ScanError::ArenaFull { bytes }) = index else { break };
                if !self.store.wait_for_read_memory(bytes.max(READ_BYTES_MIN)).await {
                    break;
                }
                index = load().await;
            }
            Arc::new(index.map_err(|error| match error {
                ScanError::ArenaFull { bytes } => {
                    self.read_failed(SegmentReadError::ArenaFull { bytes })
                }
                error => scan_error(error, path),
            })?)
        };
        let reader = SegmentReader::new(self.store.env.disk.clone(), file, closed.segment);
        let open = Rc::new(OpenSegment { pin, closed, reader, index });
        // Do not cache a segment that was dropped meanwhile, because nothing would evict it.
        if self.state.borrow().segments.closed().contains(&closed) {
            self.files.read_segments.keep(open.clone(), self.store.env.limits.open_segments_max);
        }
        Ok(open)
    }

    /// Converts a segment read error. A lack of memory is `Busy` only if a retry can succeed.
    pub(super) fn read_failed(&self, error: SegmentReadError) -> ReadError {
        match error {
            SegmentReadError::ArenaFull { bytes }
                if !self.store.env.disk.arena().could_lend(bytes) =>
            {
                ReadError::TooLittleMemory { bytes }
            }
            error => segment_read_error(error),
        }
    }

    /// Opens the active segment of an idle log for reading, and caches the file.
    async fn open_idle(&self, segment: SegmentId) -> Result<AnyFile, ReadError> {
        if let Some(file) = self.files.read_segments.find_idle(segment) {
            return Ok(file);
        }
        let file = self.open_for_reading(&segment_path(&self.directory, segment)).await?;
        self.files.read_segments.keep_idle(segment, file.clone());
        Ok(file)
    }

    async fn open_for_reading(&self, path: &std::path::Path) -> Result<AnyFile, ReadError> {
        let opened = match self.store.env.disk.open(path, OpenMode::Read).await {
            Err(error) if error.is_out_of_files() => {
                self.store.close_idle_files();
                self.store.env.disk.open(path, OpenMode::Read).await
            }
            opened => opened,
        };
        match opened {
            Err(error) if error.is_out_of_files() => {
                Err(ReadError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER })
            }
            opened => {
                self.store.env.note_descriptor_free();
                opened.map_err(disk_error)
            }
        }
    }
}

pub(crate) fn bytes_of(batches: &[StoredBatch]) -> usize {
    batches.iter().map(|batch| batch.bytes().len()).sum()
}

/// The part of a closed segment below `readable_end`.
pub(crate) fn closed_source(
    open: &OpenSegment,
    offset: Offset,
    readable_end: Offset,
) -> SegmentSource {
    let closed = &open.closed;
    let cursor = match open.index.locate(offset) {
        Some(entry) => SegmentCursor::from(entry),
        None => SegmentCursor::first(closed.base_offset),
    };
    let end =
        SegmentEnd { position: closed.end_position, offset: closed.end_offset.min(readable_end) };
    let reader = open.reader.clone();
    let pin = open.pin.clone();
    SegmentSource { reader, cursor, end, index: Some(open.index.clone()), pin }
}

/// The durable part of an open segment, below `readable_end`.
fn written_source(
    written: &WritableSegment,
    reader: SegmentReader<AnyDisk>,
    offset: Offset,
    readable_end: Offset,
    pin: SegmentPin,
) -> SegmentSource {
    let cursor = match written.writer.index().locate(offset) {
        Some(entry) => SegmentCursor::from(entry),
        None => SegmentCursor::first(written.writer.base_offset()),
    };
    let end = SegmentEnd {
        position: written.durable.position,
        offset: written.durable.offset.min(readable_end),
    };
    SegmentSource { reader, cursor, end, index: None, pin }
}

fn disk_error(error: DiskError) -> ReadError {
    ReadError::Disk(Arc::new(error))
}

fn scan_error(error: ScanError, path: PathBuf) -> ReadError {
    match error {
        ScanError::Disk(error) => disk_error(error),
        ScanError::NewerVersion { position, source } => {
            ReadError::NewerVersion { path, position, source }
        }
        ScanError::ArenaFull { .. } => ReadError::Busy { retry_after: LIMIT_RETRY_AFTER },
    }
}

pub fn segment_read_error(error: SegmentReadError) -> ReadError {
    match error {
        SegmentReadError::Corrupt { path, positions, offsets } => {
            ReadError::Corrupt { path, positions, offsets }
        }
        SegmentReadError::Disk(error) => disk_error(error),
        SegmentReadError::NewerVersion { path, position, source } => {
            ReadError::NewerVersion { path, position, source }
        }
        _ => ReadError::Busy { retry_after: LIMIT_RETRY_AFTER },
    }
}
