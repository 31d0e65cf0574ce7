//! Finds the first record that was appended at or after a time.

use std::ops::Range;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::Offset;
use palisade_engine_format::{ClosedSegment, WallTime};

use super::disk_read::{INDEX_READ_BYTES, MEMORY_ATTEMPTS_MAX, SegmentSource};
use super::journaled::{TimeSearch, find_journaled_time};
use crate::error::ReadError;
use crate::log::StoredLog;
use crate::parts::device::gate::ReadPriority;
use crate::parts::segment::{SegmentCursor, SegmentReadError};

/// The last damaged records that a search has passed.
#[derive(Debug, Default)]
struct LastDamage(Option<Range<Offset>>);

impl LastDamage {
    fn note(&mut self, offsets: Range<Offset>) {
        let start = self.start_before(offsets.start).unwrap_or(offsets.start);
        self.0 = Some(start..offsets.end);
    }

    /// Returns the start of the damage, if no intact record lies between it and `offset`.
    fn start_before(&self, offset: Offset) -> Option<Offset> {
        let adjacent = self.0.as_ref().filter(|damaged| damaged.end >= offset);
        adjacent.map(|damaged| damaged.start.min(offset))
    }
}

impl StoredLog {
    /// Returns the offset of the first record appended at or after `time`, or the start of the
    /// damaged records just before it, whose times are unknown.
    pub fn offset_at(
        self: &Rc<Self>,
        time: WallTime,
    ) -> LocalBoxFuture<'_, Result<Offset, ReadError>> {
        Box::pin(async move {
            let mut damage = LastDamage::default();
            let found = self.find_intact_time(time, &mut damage).await?;
            Ok(damage.start_before(found).map_or(found, |start| self.clamp_found(start)))
        })
    }

    /// Returns the offset of the first intact record appended at or after `time`.
    async fn find_intact_time(
        self: &Rc<Self>,
        time: WallTime,
        damage: &mut LastDamage,
    ) -> Result<Offset, ReadError> {
        let mut offset = {
            let state = self.state.borrow();
            let is_before = |closed: &ClosedSegment| closed.last_time < time;
            let skipped = state.segments.closed().iter().rev().find(|closed| is_before(closed));
            let start = skipped.map_or(Offset::ZERO, |closed| closed.end_offset);
            start.max(self.offsets.start())
        };
        loop {
            {
                let state = self.state.borrow();
                let committed = self.demand().committed;
                // A trim may have passed this offset during the last disk read.
                offset = offset.max(self.offsets.start());
                if offset >= committed {
                    return Ok(committed);
                }
                let cache = state.cache(&self.store, self.offsets.end());
                if cache.start().is_some_and(|start| start <= offset) {
                    let found = cache.find_time(offset, time);
                    return Ok(found.map_or(committed, |found| found.max(offset).min(committed)));
                }
            }
            if self.state.borrow().is_read_from_journal(offset) {
                let offsets = offset..self.demand().committed;
                match Box::pin(find_journaled_time(self, offsets, time)).await? {
                    TimeSearch::Found(found) => return Ok(self.clamp_found(found.max(offset))),
                    TimeSearch::ContinueAt(next) => offset = next,
                    TimeSearch::Damaged(offsets) => {
                        offset = offsets.end;
                        damage.note(offsets);
                    }
                }
                continue;
            }
            let packed = self.state.borrow().segments.packed_at(offset);
            if let Some(segment) = packed {
                let skipped = |offsets| damage.note(offsets);
                match Box::pin(self.find_packed_time(&segment, offset, time, skipped)).await {
                    Ok(Some(found)) => return Ok(self.clamp_found(found.max(offset))),
                    Ok(None) => offset = segment.end_offset,
                    Err(ReadError::BelowLogStart { .. }) => {}
                    Err(error) => return Err(error),
                }
                continue;
            }
            let source = match self.source_of(offset).await {
                Ok(source) => source,
                Err(ReadError::Corrupt { offsets, .. }) if offsets.end > offset => {
                    offset = offsets.end;
                    damage.note(offsets);
                    continue;
                }
                Err(_) if offset < self.offsets.start() => continue,
                Err(error) => return Err(error),
            };
            match self.find_time(&source, time, damage).await? {
                // The search may have started at a group below the log start.
                Some(found) => return Ok(self.clamp_found(found.max(offset))),
                None => offset = source.end.offset.max(Offset(offset.0 + 1)),
            }
        }
    }

    /// Returns the first offsets from `from` on that may have a client timestamp of at least
    /// `time`. The range may be empty, but ends after `from`.
    pub async fn timestamp_candidates(
        self: &Rc<Self>,
        from: Offset,
        time: WallTime,
    ) -> Result<Option<Range<Offset>>, ReadError> {
        let found = self.timestamps.borrow().find(from, time);
        let Some((Range { start, end }, appended)) = found else { return Ok(None) };
        let first =
            if appended == WallTime::UNKNOWN { start } else { self.offset_at(appended).await? };
        Ok(Some(first.clamp(start, end)..end))
    }

    fn clamp_found(&self, found: Offset) -> Offset {
        found.max(self.offsets.start()).min(self.demand().committed)
    }

    /// Finds the first record of a segment that was appended at or after `time`.
    async fn find_time(
        &self,
        source: &SegmentSource,
        time: WallTime,
        damage: &mut LastDamage,
    ) -> Result<Option<Offset>, ReadError> {
        // Append times never decrease, so the last index entry before `time` precedes the target.
        let before = self.look_up(source, |index| index.locate_time(time));
        let before = before.map(SegmentCursor::from);
        let cursor = before.filter(|before| before.offset > source.cursor.offset);
        let store = &self.store;
        let mut attempts = 0;
        loop {
            let permit = store.env.gate.acquire(INDEX_READ_BYTES, ReadPriority::Demand).await;
            let from = cursor.unwrap_or(source.cursor);
            let skipped = |offsets| damage.note(offsets);
            let found = source.reader.offset_at(time, from, source.end, skipped).await;
            drop(permit);
            match found {
                Err(SegmentReadError::ArenaFull { bytes })
                    if attempts < MEMORY_ATTEMPTS_MAX
                        && store.wait_for_read_memory(bytes).await =>
                {
                    attempts += 1
                }
                found => return found.map_err(|error| self.read_failed(error)),
            }
        }
    }
}
