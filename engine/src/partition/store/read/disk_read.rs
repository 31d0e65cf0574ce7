//! Reads from the segments on disk: which segment, whether the read goes on with a scan, and in its turn on the lane.

use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::open_segments::OpenSegment;
use super::scan::ReadOn;
use super::scan_table::Scan;
use crate::format::{ClosedSegment, IndexEntry, StoredBatch};
use crate::id::{Offset, SegmentId};
use crate::io::disk::{Disk, DiskError, OpenMode};
use crate::partition::api::read::{Read, ReadAnswer, ReadError, UncheckedAnswer};
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::sequencing::watermarks::Watermarks;
use crate::partition::store::segments::open_segment::WrittenSegment;
use crate::resources::{DESCRIPTOR_RETRY_AFTER, LIMIT_RETRY_AFTER, SegmentHold, Urgency};
use crate::segment::{
    PayloadCheck, READ_BYTES_MIN, ScanError, SegmentCursor, SegmentEnd, SegmentRead,
    SegmentReadAnswer, SegmentReadError, SegmentReader, Sharing, SparseIndex, load_index,
    piece_bytes_for, segment_path,
};

/// What finding the index of a segment takes of the lane.
pub(crate) const INDEX_READ_BYTES: usize = 1 << 20;

/// How often room is made for one read: the first piece may only tell how long its group is.
const ROOM_ATTEMPTS_MAX: usize = 3;

/// A segment to read from, and where its readable part ends.
pub(crate) struct Source<D: Disk> {
    pub(crate) reader: SegmentReader<D>,
    pub(crate) cursor: SegmentCursor,
    pub(crate) end: SegmentEnd,
    /// `None` for a segment that is being written: its writer has it.
    index: Option<Arc<SparseIndex>>,
    /// Keeps the file from being recycled while it is read.
    pub(crate) hold: SegmentHold,
}

/// Which segment holds an offset.
pub(crate) enum Holder<D: Disk> {
    Closed { closed: ClosedSegment, hold: SegmentHold },
    Written { source: Option<Source<D>>, segment: SegmentId, hold: SegmentHold },
}

/// Whether a part of a read may wait for the disk: the first one may, further ones take what is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Patience {
    Waits,
    TakesWhatIsThere,
}

/// How far into the log a read may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// What everybody may read.
    Committed,
    /// What another replica may be sent.
    Durable,
}

impl Reach {
    pub(crate) fn end_in(self, watermarks: &Watermarks) -> Offset {
        match self {
            Reach::Committed => watermarks.committed,
            Reach::Durable => watermarks.durable,
        }
    }
}

/// One part of a read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Part {
    pub(crate) from: Offset,
    pub(crate) bytes_max: usize,
    pub(crate) payloads: PayloadCheck,
    pub(crate) patience: Patience,
    pub(crate) reach: Reach,
    /// How often the log had been cut when the read began.
    pub(crate) cuts: u64,
}

impl<D: Disk> PartitionLog<D> {
    /// Collects batches from disk, going over to memory where that begins.
    pub(crate) async fn read_cold(
        self: &Rc<Self>,
        read: &Read,
        payloads: PayloadCheck,
    ) -> Result<UncheckedAnswer, ReadError> {
        let mut batches: Vec<StoredBatch> = Vec::new();
        let mut unchecked = 0;
        let cuts = self.state.borrow().sequencer.truncations();
        let (patience, reach) = (Patience::Waits, Reach::Committed);
        let mut part =
            Part { from: read.from, bytes_max: read.bytes_max, payloads, patience, reach, cuts };
        loop {
            let in_memory = {
                let state = self.state.borrow();
                if state.sequencer.truncations() != cuts
                    || part.from < state.sequencer.watermarks().log_start
                {
                    return overtaken(&state, read);
                }
                if part.from >= state.sequencer.watermarks().committed {
                    break;
                }
                self.read_memory(&state, &part)
            };
            let has_cached = in_memory.is_some();
            let (found, after) = match in_memory {
                Some(found) => {
                    let after = found.last().map_or(part.from, StoredBatch::next_offset);
                    (found, after)
                }
                None => match self.read_segment(part).await {
                    Ok(Some(answer)) => {
                        unchecked += answer.batches.len();
                        (answer.batches, answer.next_offset)
                    }
                    Ok(None) => break,
                    Err(_) if !batches.is_empty() => break,
                    Err(error) => {
                        let state = self.state.borrow();
                        // The file may have gone with what was cut or trimmed meanwhile.
                        let is_overtaken = state.sequencer.truncations() != cuts
                            || part.from < state.sequencer.watermarks().log_start;
                        return if is_overtaken { overtaken(&state, read) } else { Err(error) };
                    }
                },
            };
            let bytes = bytes_of(&found);
            let is_over = !batches.is_empty() && bytes > part.bytes_max;
            if is_over || (after == part.from && found.is_empty()) {
                break;
            }
            if !found.is_empty() {
                part.patience = Patience::TakesWhatIsThere;
            }
            batches.extend(found);
            part.from = after;
            part.bytes_max = part.bytes_max.saturating_sub(bytes);
            if part.bytes_max == 0 || has_cached {
                break;
            }
        }
        // What is read ahead goes to the device before a caller on this thread checks the answer (ADR-0036).
        self.context.runtime.busy_turn().await;
        let state = self.state.borrow();
        if state.sequencer.truncations() != cuts {
            return overtaken(&state, read);
        }
        // A fresh look at the lease: the read may have taken long (I5).
        self.check_read(&state, read.from)?;
        let unchecked = if payloads == PayloadCheck::Later { unchecked } else { 0 };
        let watermarks = state.sequencer.watermarks();
        let answer = ReadAnswer { batches, next_offset: part.from, watermarks };
        Ok(UncheckedAnswer { answer, unchecked })
    }

    /// Answers from the groups in memory, if they reach back that far.
    fn read_memory(&self, state: &LogState<D>, part: &Part) -> Option<Vec<StoredBatch>> {
        let is_cached = state.store.tail.start().is_some_and(|start| start <= part.from);
        is_cached.then(|| {
            let committed = state.sequencer.watermarks().committed;
            let sharing = |bytes| self.context.memory.sharing(bytes);
            state.store.tail.read(part.from, committed, part.bytes_max, sharing).batches
        })
    }

    /// Reads batches from a segment for another replica: above `committed`, too, and never damaged ones.
    pub(crate) async fn read_for_replica(
        self: &Rc<Self>,
        from: Offset,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let cuts = self.state.borrow().sequencer.truncations();
        let (payloads, patience, reach) = (PayloadCheck::Later, Patience::Waits, Reach::Durable);
        let part = Part { from, bytes_max, payloads, patience, reach, cuts };
        let mut answer = self.read_segment(part).await?;
        let is_whole = |found: &SegmentReadAnswer| {
            found.batches.iter().all(|batch| batch.check_payload().is_ok())
        };
        if !answer.as_ref().is_none_or(is_whole) {
            // The disk is to say once more what is there, and where the damage is.
            let part = Part { payloads: PayloadCheck::Now, ..part };
            answer = self.read_segment(part).await?;
        }
        if self.state.borrow().sequencer.truncations() != cuts {
            return Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER });
        }
        Ok(answer.map(|found| found.batches).unwrap_or_default())
    }

    /// Reads from one segment. `None` when that takes more patience than there is.
    async fn read_segment(
        self: &Rc<Self>,
        part: Part,
    ) -> Result<Option<SegmentReadAnswer>, ReadError> {
        let scans = &self.files.read_segments.scans;
        let mut scan = match part.payloads {
            PayloadCheck::Later => scans.take(part.from),
            // Asked again because of damage: the disk is to say what is there.
            PayloadCheck::Now => None,
        };
        let is_there = scan.as_ref().is_some_and(Scan::is_ready);
        if part.patience == Patience::TakesWhatIsThere && !is_there {
            scan.into_iter().for_each(|scan| scans.put(scan));
            return Ok(None);
        }
        let source = self.source_within(part.from, part.reach).await?;
        self.index_if_missing(source.reader.segment(), source.reader.file());
        let mut read = SegmentRead {
            from: part.from,
            cursor: source.cursor,
            end: source.end,
            bytes_max: part.bytes_max,
            markers: false,
            payloads: part.payloads,
            sharing: Sharing::Lend,
        };
        if let Some(following) = scan.take() {
            match self.read_on(following, &source, read, &part).await {
                ReadOn::Answered(answer) => return Ok(Some(answer)),
                ReadOn::NotNow => return Ok(None),
                ReadOn::AsksDisk(followed) => scan = followed,
            }
        }
        if part.patience == Patience::TakesWhatIsThere {
            return Ok(None);
        }
        // It knows where it is, whatever the index covers.
        if let Some(scan) = scan.as_ref().filter(|scan| scan.segment == source.reader.segment())
            && scan.cursor.offset > read.cursor.offset
        {
            read.cursor = scan.cursor;
        }
        let answer = self.read_direct(&source, read).await;
        if let Err(ReadError::Corrupt { .. }) = answer {
            self.note_damage(source.reader.segment());
        }
        let mut answer = answer?;
        if answer.batches.is_empty() {
            // Only markers were left: the next segment goes on from here.
            answer.next_offset = answer.next_offset.max(source.end.offset);
        }
        if part.payloads == PayloadCheck::Later {
            let segment = source.reader.segment();
            let mut scan =
                scan.unwrap_or_else(|| Scan::new(segment, answer.cursor, answer.next_offset));
            scan.advance(answer.cursor, answer.next_offset);
            self.follow(scan, part.cuts);
        }
        Ok(Some(answer))
    }

    /// Asks the index of a segment; `None` also when it is not at hand.
    pub(super) fn look_up<T>(
        &self,
        source: &Source<D>,
        ask: impl FnOnce(&SparseIndex) -> Option<T>,
    ) -> Option<T> {
        if let Some(index) = &source.index {
            return ask(index);
        }
        let state = self.state.borrow();
        let segment = source.reader.segment();
        let written = state.store.segments.find_written(segment)?;
        ask(written.writer.index())
    }

    async fn read_direct(
        &self,
        source: &Source<D>,
        mut read: SegmentRead,
    ) -> Result<SegmentReadAnswer, ReadError> {
        let lane = &self.context.cold_lane;
        if lane.is_beside_appends() {
            read.bytes_max = read.bytes_max.min(self.context.limits.cold_bytes_beside_appends_max);
        }
        let first_bytes = piece_bytes_for(&read).max(self.group_bytes_at(source, read.cursor));
        let _passage = lane.enter(first_bytes, Urgency::Demanded).await;
        read.sharing = self.context.memory.sharing(first_bytes);
        let mut answer = source.reader.read_in_pieces(read, first_bytes).await;
        for _ in 0..ROOM_ATTEMPTS_MAX {
            let Err(SegmentReadError::ArenaFull { mut bytes }) = answer else { break };
            // What serves other readers makes room for what is asked now; for one batch, if not for more.
            if self.context.memory.allocate(bytes).is_none() {
                read.bytes_max = 0;
                bytes = piece_bytes_for(&read);
                drop(self.context.memory.allocate(bytes));
            }
            // All of that room is taken, a power of two: appends would cut up the rest while the piece is read.
            answer = source.reader.read_in_pieces(read, bytes.next_power_of_two()).await;
        }
        answer.map_err(|error| self.read_failed(error))
    }

    /// The most that the groups from `cursor` to the next one in the index take; 0 when the index does not tell.
    fn group_bytes_at(&self, source: &Source<D>, cursor: SegmentCursor) -> usize {
        let next = self.look_up(source, |index| {
            let is_before = |entry: &IndexEntry| entry.position <= cursor.position;
            let place = index.entries().partition_point(is_before);
            index.entries().get(place).map(|entry| entry.position)
        });
        let bytes = next.map_or(0, |next| next.0 - cursor.position.0);
        usize::try_from(bytes).unwrap_or(usize::MAX).min(INDEX_READ_BYTES)
    }

    /// Opens the segment that holds `offset`, to read what is committed.
    pub(super) async fn source_of(self: &Rc<Self>, offset: Offset) -> Result<Source<D>, ReadError> {
        self.source_within(offset, Reach::Committed).await
    }

    async fn source_within(
        self: &Rc<Self>,
        offset: Offset,
        reach: Reach,
    ) -> Result<Source<D>, ReadError> {
        let holder = {
            let state = self.state.borrow();
            if let Some(range) = state
                .store
                .segments
                .quarantined()
                .iter()
                .find(|range| range.offsets.contains(&offset))
            {
                return Err(ReadError::Corrupt {
                    path: segment_path(&self.directory, range.segment),
                    positions: range.positions.clone(),
                    offsets: range.offsets.clone(),
                });
            }
            self.holder_of(&state, offset, reach).ok_or_else(|| overtaken_at(&state, offset))?
        };
        match holder {
            Holder::Closed { closed, hold } => {
                let open = self.open_closed(closed, offset, hold).await?;
                let readable_end = reach.end_in(&self.state.borrow().sequencer.watermarks());
                Ok(closed_source(&open, offset, readable_end))
            }
            Holder::Written { source: Some(source), .. } => {
                self.files.read_segments.let_go_of_idle();
                Ok(source)
            }
            Holder::Written { source: None, segment, hold } => {
                // Opened by nobody in this run so far: the log is idle.
                let file = self.open_idle(segment).await?;
                let reader = SegmentReader::new(self.context.disk.clone(), file, segment);
                let state = self.state.borrow();
                let written = state.store.segments.find_written(segment);
                let end = reach.end_in(&state.sequencer.watermarks());
                let source =
                    written.map(|written| written_source(written, reader, offset, end, hold));
                source.ok_or(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })
            }
        }
    }

    /// Finds the segment that holds `offset`. `None` if a trim or a cut has dropped it, which may
    /// happen whenever the caller has waited since it chose the offset.
    pub(super) fn holder_of(
        &self,
        state: &LogState<D>,
        offset: Offset,
        reach: Reach,
    ) -> Option<Holder<D>> {
        // The log may start inside a batch, and replicas are sent that batch whole: the segment's
        // base decides.
        let is_dropped =
            |base_offset: Offset| offset < base_offset.min(state.sequencer.watermarks().log_start);
        let place =
            state.store.segments.closed().partition_point(|closed| closed.end_offset <= offset);
        if let Some(closed) = state.store.segments.closed().get(place) {
            if is_dropped(closed.base_offset) {
                return None;
            }
            let hold = self.files.read_segments.hold(closed.segment);
            return Some(Holder::Closed { closed: *closed, hold });
        }
        let holds = |written: &&WrittenSegment<D>| written.writer.point().offset > offset;
        let written =
            state.store.segments.retiring().filter(holds).or(state.store.segments.active());
        let written = written.filter(|written| !is_dropped(written.writer.base_offset()))?;
        let segment = written.writer.segment();
        let hold = self.files.read_segments.hold(segment);
        let source = written.file.clone().map(|file| {
            let reader = SegmentReader::new(self.context.disk.clone(), file, segment);
            let end = reach.end_in(&state.sequencer.watermarks());
            written_source(written, reader, offset, end, hold.clone())
        });
        Some(Holder::Written { source, segment, hold })
    }

    /// Opens a closed segment, to read from `offset` on.
    pub(super) async fn open_closed(
        &self,
        closed: ClosedSegment,
        offset: Offset,
        hold: SegmentHold,
    ) -> Result<Rc<OpenSegment<D>>, ReadError> {
        if let Some(open) = self.files.read_segments.find(&closed, offset) {
            return Ok(open);
        }
        let path = segment_path(&self.directory, closed.segment);
        let file = self.open_for_reading(&path).await?;
        let index = {
            let lane = &self.context.cold_lane;
            let _passage = lane.enter(INDEX_READ_BYTES, Urgency::Demanded).await;
            let load = async || load_index(&self.context.disk, &file, &closed, offset).await;
            let mut index = load().await;
            if let Err(ScanError::ArenaFull { bytes }) = index {
                drop(self.context.memory.allocate(bytes.max(READ_BYTES_MIN)));
                index = load().await;
            }
            Arc::new(index.map_err(|error| match error {
                ScanError::ArenaFull { bytes } => {
                    self.read_failed(SegmentReadError::ArenaFull { bytes })
                }
                error => scan_error(error, path),
            })?)
        };
        let reader = SegmentReader::new(self.context.disk.clone(), file, closed.segment);
        let open = Rc::new(OpenSegment { hold, closed, reader, index });
        // A segment that was dropped meanwhile is not kept open: nobody would forget it again.
        if self.state.borrow().store.segments.closed().contains(&closed) {
            self.files.read_segments.keep(open.clone());
        }
        Ok(open)
    }

    /// What a reader is told, who is to come again only where that can help.
    pub(super) fn read_failed(&self, error: SegmentReadError) -> ReadError {
        match error {
            SegmentReadError::ArenaFull { bytes }
                if !self.context.disk.arena().could_lend(bytes) =>
            {
                ReadError::TooLittleMemory { bytes }
            }
            error => segment_read_error(error),
        }
    }

    /// The file of the segment that an idle log would go on with, kept open for the next read.
    async fn open_idle(&self, segment: SegmentId) -> Result<D::File, ReadError> {
        if let Some(file) = self.files.read_segments.find_idle(segment) {
            return Ok(file);
        }
        let file = self.open_for_reading(&segment_path(&self.directory, segment)).await?;
        self.files.read_segments.keep_idle(segment, file.clone());
        Ok(file)
    }

    async fn open_for_reading(&self, path: &std::path::Path) -> Result<D::File, ReadError> {
        let opened = match self.context.disk.open(path, OpenMode::Read).await {
            Err(error) if error.is_out_of_files() => {
                self.context.close_idle_files();
                self.context.disk.open(path, OpenMode::Read).await
            }
            opened => opened,
        };
        match opened {
            Err(error) if error.is_out_of_files() => {
                Err(ReadError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER })
            }
            opened => opened.map_err(disk_error),
        }
    }
}

pub(crate) fn bytes_of(batches: &[StoredBatch]) -> usize {
    batches.iter().map(|batch| batch.bytes().len()).sum()
}

/// The readable part of a closed segment: what of it lies below `readable_end`.
pub(crate) fn closed_source<D: Disk>(
    open: &OpenSegment<D>,
    offset: Offset,
    readable_end: Offset,
) -> Source<D> {
    let closed = &open.closed;
    let cursor = match open.index.locate(offset) {
        Some(entry) => SegmentCursor::from(entry),
        None => SegmentCursor::first(closed.base_offset),
    };
    let end =
        SegmentEnd { position: closed.end_position, offset: closed.end_offset.min(readable_end) };
    let (reader, hold) = (open.reader.clone(), open.hold.clone());
    Source { reader, cursor, end, index: Some(open.index.clone()), hold }
}

/// The readable part of a segment that is being written: what is durable of it and below `readable_end`.
fn written_source<D: Disk>(
    written: &WrittenSegment<D>,
    reader: SegmentReader<D>,
    offset: Offset,
    readable_end: Offset,
    hold: SegmentHold,
) -> Source<D> {
    let cursor = match written.writer.index().locate(offset) {
        Some(entry) => SegmentCursor::from(entry),
        None => SegmentCursor::first(written.writer.base_offset()),
    };
    let end = SegmentEnd {
        position: written.durable.position,
        offset: written.durable.offset.min(readable_end),
    };
    Source { reader, cursor, end, index: None, hold }
}

/// The log was trimmed or cut under a read: the caller asks again and meets what is there now.
fn overtaken<D: Disk>(state: &LogState<D>, read: &Read) -> Result<UncheckedAnswer, ReadError> {
    Err(overtaken_at(state, read.from))
}

fn overtaken_at<D: Disk>(state: &LogState<D>, from: Offset) -> ReadError {
    let log_start = state.sequencer.watermarks().log_start;
    if from < log_start {
        return ReadError::BelowLogStart { from, log_start };
    }
    ReadError::Busy { retry_after: Duration::ZERO }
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

pub(crate) fn segment_read_error(error: SegmentReadError) -> ReadError {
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
