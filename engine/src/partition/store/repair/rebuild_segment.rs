//! Writes a damaged segment anew: its whole batches from the old file, the lost ones from other copies.
//!
//! Logs that have a point in common are the same up to there (`PROTOCOL.md` 12), so whoever has the point behind the damage
//! has what stood there. Markers are left out: nothing reads those of a closed segment, the epoch history has them.

use std::ops::Range;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use super::schedule::RepairError;
use crate::format::{
    BATCH_BYTES_MAX, BatchHeader, BatchKind, Chain, ClosedSegment, GROUP_HEADER_BYTES,
    SegmentHeader, StoredBatch,
};
use crate::id::{BLOCK_BYTES, Epoch, NodeId, Offset, SegmentId};
use crate::io::disk::{Disk, OpenMode};
use crate::partition::log::PartitionLog;
use crate::partition::store::journal::backlog::STORE_BYTES;
use crate::partition::store::segments::closed_writer::ClosedWriter;
use crate::replica::LogPoint;
use crate::replica::message::{Body, Entries};
use crate::resources::{SegmentHold, Urgency};
use crate::segment::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadError, SegmentReader, Sharing,
    piece_bytes_for, segment_path,
};

/// How long one copy may take to answer, its connection included.
const ANSWER_WAIT: Duration = Duration::from_secs(1);

/// What a segment got back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mended {
    /// From the first record that was lost to the last; some between them may have been whole.
    pub(crate) offsets: Range<Offset>,
    pub(crate) records: u64,
    /// Who had them; `None` where only markers were damaged.
    pub(crate) from: Option<NodeId>,
}

/// A walk through the records of a damaged segment.
struct Walk<D: Disk> {
    /// `None`: the whole file is gone.
    reader: Option<SegmentReader<D>>,
    _hold: SegmentHold,
    cursor: SegmentCursor,
    end: SegmentEnd,
    /// What the checkpoint says is damaged: not to be believed, even where it reads well.
    quarantined: Vec<Range<Offset>>,
    /// Everything below is taken.
    next: Offset,
    /// The first batch may begin below the log start.
    is_first: bool,
    mended: Mended,
}

/// What the own disk says.
enum Found {
    Batches(Vec<StoredBatch>),
    LostUntil(Offset),
}

impl<D: Disk> PartitionLog<D> {
    /// Writes the records of `old` that are not trimmed into a new segment at `path`. Durable, but for its name.
    pub(super) async fn write_anew(
        self: &Rc<Self>,
        old: &ClosedSegment,
        segment: SegmentId,
        path: &Path,
    ) -> Result<(ClosedSegment, Mended), RepairError> {
        let (mut walk, before) = self.begin_walk(old).await?;
        let has_records = walk.next < walk.end.offset;
        let mut batches = if has_records { self.take_next(&mut walk).await? } else { Vec::new() };
        let base_offset = batches.first().map_or(old.base_offset, StoredBatch::base_offset);
        // Groups are cut anew, so it may become a little longer.
        let file_bytes = 2 * old.end_position.0 + BATCH_BYTES_MAX as u64;
        let header = SegmentHeader {
            partition: self.id,
            segment,
            file_bytes: file_bytes.next_multiple_of(BLOCK_BYTES as u64),
            created: self.context.clock.wall(),
        };
        let open = async || self.context.disk.open(path, OpenMode::CreateNew).await;
        let file = self.context.with_descriptor(open).await?;
        let mut writer =
            ClosedWriter::begin(&self.context, file, &header, base_offset, before).await?;
        let mut group = vec![0; GROUP_HEADER_BYTES];
        loop {
            for batch in &batches {
                let is_full = group.len() + batch.bytes().len() > STORE_BYTES;
                if is_full && group.len() > GROUP_HEADER_BYTES {
                    writer.push(&group).await?;
                    group.truncate(GROUP_HEADER_BYTES);
                }
                group.extend_from_slice(batch.bytes());
            }
            if walk.next >= walk.end.offset {
                break;
            }
            batches = self.take_next(&mut walk).await?;
        }
        if group.len() > GROUP_HEADER_BYTES {
            writer.push(&group).await?;
        }
        if walk.mended.records == 0 && walk.quarantined.is_empty() {
            return Err(RepairError::Whole);
        }
        // The segment behind it is chained to the old one.
        let (closed, _) = writer.close(Some(old.last_chain)).await?;
        Ok((closed, walk.mended))
    }

    /// Opens the damaged file; returns also what the segment in front of it ends with.
    async fn begin_walk(&self, old: &ClosedSegment) -> Result<(Walk<D>, Chain), RepairError> {
        let (hold, before, next, quarantined) = {
            let state = self.state.borrow();
            let place = state.store.segments.closed().iter().position(|closed| closed == old);
            let place = place.ok_or(RepairError::Gone)?;
            let earlier = place
                .checked_sub(1)
                .map(|earlier| state.store.segments.closed()[earlier].last_chain);
            let of_this = state
                .store
                .segments
                .quarantined()
                .iter()
                .filter(|range| range.segment == old.segment);
            let quarantined = of_this.map(|range| range.offsets.clone()).collect();
            let next = old.base_offset.max(state.sequencer.watermarks().log_start);
            let hold = self.files.read_segments.hold(old.segment);
            (hold, earlier.unwrap_or_default(), next, quarantined)
        };
        let path = segment_path(&self.directory, old.segment);
        let open = async || self.context.disk.open(&path, OpenMode::Read).await;
        let reader = match self.context.with_descriptor(open).await {
            Ok(file) => Some(SegmentReader::new(self.context.disk.clone(), file, old.segment)),
            Err(error) if error.is_missing() => None,
            Err(error) => return Err(error.into()),
        };
        let walk = Walk {
            reader,
            _hold: hold,
            cursor: SegmentCursor::first(old.base_offset),
            end: SegmentEnd { position: old.end_position, offset: old.end_offset },
            quarantined,
            next,
            is_first: true,
            mended: Mended { offsets: next..next, records: 0, from: None },
        };
        Ok((walk, before))
    }

    /// Takes the batches that follow, at least one.
    async fn take_next(
        self: &Rc<Self>,
        walk: &mut Walk<D>,
    ) -> Result<Vec<StoredBatch>, RepairError> {
        if self.state.borrow().lifecycle.is_closed() {
            return Err(RepairError::Gone);
        }
        let batches = match self.read_own(walk).await? {
            Found::Batches(batches) => batches,
            Found::LostUntil(until) => self.fetch_lost(walk, until).await?,
        };
        let mut expected = walk.next;
        for batch in &batches {
            let is_next = batch.base_offset() == expected
                || (walk.is_first && batch.base_offset() < expected);
            if !is_next || batch.next_offset() <= expected {
                return Err(RepairError::Misfit { at: expected });
            }
            walk.is_first = false;
            expected = batch.next_offset();
        }
        walk.next = expected;
        self.rest_after(batches.iter().map(|batch| batch.bytes().len()).sum()).await;
        Ok(batches)
    }

    /// Reads what is whole of the old file.
    async fn read_own(&self, walk: &mut Walk<D>) -> Result<Found, RepairError> {
        let known = walk.quarantined.iter().find(|range| range.contains(&walk.next));
        if let Some(known) = known {
            return Ok(Found::LostUntil(known.end.min(walk.end.offset)));
        }
        let Some(reader) = &walk.reader else { return Ok(Found::LostUntil(walk.end.offset)) };
        let behind = walk.quarantined.iter().map(|range| range.start);
        let until = behind.filter(|start| *start > walk.next).min();
        let read = SegmentRead {
            from: walk.next,
            cursor: walk.cursor,
            end: SegmentEnd { offset: until.unwrap_or(walk.end.offset), ..walk.end },
            bytes_max: STORE_BYTES,
            markers: false,
            payloads: PayloadCheck::Now,
            sharing: Sharing::Copy,
        };
        loop {
            let passage =
                self.context.cold_lane.enter(piece_bytes_for(&read), Urgency::Ahead).await;
            let answer = reader.read(read).await;
            drop(passage);
            return match answer {
                Ok(answer) if !answer.batches.is_empty() => {
                    walk.cursor = answer.cursor;
                    Ok(Found::Batches(answer.batches))
                }
                Err(SegmentReadError::ArenaFull { bytes })
                    if self.context.disk.arena().could_lend(bytes) =>
                {
                    self.context.memory.wait_for_memory().await;
                    continue;
                }
                Err(SegmentReadError::Corrupt { offsets, .. }) if offsets.end > walk.next => {
                    Ok(Found::LostUntil(offsets.end))
                }
                Err(error @ SegmentReadError::NewerVersion { .. }) => Err(error.into()),
                // No records where there were some, or the device does not give them back.
                Ok(_) | Err(_) => Ok(Found::LostUntil(read.end.offset)),
            };
        }
    }

    /// Asks the other copies for the records up to `until`; whoever answers first supplies some of them.
    async fn fetch_lost(
        self: &Rc<Self>,
        walk: &mut Walk<D>,
        until: Offset,
    ) -> Result<Vec<StoredBatch>, RepairError> {
        let (at, end, sources) = {
            let state = self.state.borrow();
            let at = match walk.next <= state.sequencer.watermarks().log_start {
                true => state.sequencer.points().first(),
                false => LogPoint::new(state.sequencer.epochs().epoch_below(walk.next), walk.next),
            };
            let end = LogPoint::new(state.sequencer.epochs().epoch_below(until), until);
            (at, end, self.sources(&state))
        };
        for node in sources {
            let mut after = at;
            while let Some(entries) = self.ask_for_lost(node, after, end).await {
                let (batches, last) = records_of(&entries);
                if !batches.is_empty() {
                    walk.mended.note(node, &batches);
                    return Ok(batches);
                }
                // Markers lie between the records, and come by themselves.
                if last <= after {
                    break;
                }
                after = last;
            }
        }
        Err(RepairError::NoSource { offsets: walk.next..until })
    }

    /// Asks one copy for the entries between two points. `None` if it has none of them, or does not answer.
    async fn ask_for_lost(
        self: &Rc<Self>,
        node: NodeId,
        after: LogPoint,
        until: LogPoint,
    ) -> Option<Entries> {
        let link = self.context.link(node);
        self.context.connections.subscribe(self.id, self);
        self.files.repairs.ask(Some(node));
        let answered = async {
            let mut is_sent = false;
            loop {
                let progress = self.progress.notified();
                let answer = self.files.repairs.take_answer();
                if answer.is_some() {
                    return answer;
                }
                let is_there = link.storage().is_some();
                if self.state.borrow().lifecycle.is_closed() || (is_sent && !is_there) {
                    return None;
                }
                if is_there && !is_sent {
                    link.send(self.message(Epoch::NONE, Body::Fetch { after, until }));
                    is_sent = true;
                }
                progress.await;
            }
        };
        let answer = match select(pin!(answered), self.context.runtime.sleep(ANSWER_WAIT)).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => None,
        };
        self.files.repairs.ask(None);
        if !self.state.borrow().role.needs_links() {
            self.context.connections.unsubscribe(self.id);
        }
        match answer {
            Some(Body::Fetched(entries)) => Some(entries),
            _ => None,
        }
    }

    /// Takes what a copy answers to [`ask_for_lost`](Self::ask_for_lost), which speaks in no epoch.
    pub(crate) fn hear_to_mend(&self, node: NodeId, body: Body) {
        self.files.repairs.receive(node, body);
        self.progress.notify_waiters();
    }
}

impl Mended {
    fn note(&mut self, node: NodeId, batches: &[StoredBatch]) {
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return };
        if self.records == 0 {
            self.offsets.start = first.base_offset();
        }
        self.offsets.end = last.next_offset();
        self.records += last.next_offset().0 - first.base_offset().0;
        self.from = Some(node);
    }
}

/// The batches with records among entries, and the point behind the last entry.
fn records_of(entries: &Entries) -> (Vec<StoredBatch>, LogPoint) {
    let (mut batches, mut last) = (Vec::new(), entries.before);
    for part in &entries.parts {
        let mut at = 0;
        while at < part.len() {
            let header = BatchHeader::decode(&part[at..]).expect("checked when it was received");
            let bytes = part.slice(at..at + header.total_bytes());
            at += bytes.len();
            last = LogPoint::new(header.stamp.epoch, header.next_offset());
            if header.kind == BatchKind::Records {
                batches.push(StoredBatch::from_checked(bytes, header));
            }
        }
    }
    (batches, last)
}
