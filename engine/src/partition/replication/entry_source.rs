//! Reads the entries after a log point for another replica, from the tail cache or else from the
//! segments.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};

use super::entries::EntryChunk;
use crate::format::{BATCH_HEADER_BYTES, BatchHeader, BatchStamp, StoredBatch};
use crate::id::Offset;
use crate::partition::api::read::ReadError;
use crate::partition::log::PartitionLog;
use crate::replica::LogPoint;
use crate::replica::message::Entries;

/// Why the entries after a point are unavailable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoEntries {
    /// The entries were trimmed. The other replica must reset its log to `first`, the start of the
    /// remaining entries.
    #[error("the entries were trimmed up to {first}")]
    Trimmed { first: LogPoint },
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl PartitionLog {
    /// Returns a chunk of the entries after `point` and up to `until`. The chunk is empty if there
    /// are none.
    ///
    /// Another log's point may fall inside one of this log's batches. The chunk then starts with
    /// that batch, and its start point says so.
    ///
    /// Markers of past epochs are rebuilt from the epoch history, without their descriptor. Nothing
    /// reads that descriptor any more, and the segments may lack the marker, because a checkpoint
    /// also makes an epoch durable.
    pub(crate) async fn entries_after(
        self: &Rc<Self>,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Result<EntryChunk, NoEntries> {
        let first = {
            let state = self.state.borrow();
            if let Some(chunk) = self.stored.cached_after(point, until, bytes_max) {
                return Ok(chunk);
            }
            (point.end < state.sequencer.watermarks().log_start)
                .then(|| state.sequencer.points().first())
        };
        let Some(first) = first else {
            return Ok(self.stored_entries(point, until, bytes_max).await?);
        };
        let in_memory = self.stored.cached_after(first, until, bytes_max);
        let chunk = match in_memory {
            Some(chunk) => chunk,
            None => self.stored_entries(first, until, bytes_max).await?,
        };
        if chunk.entries.parts.is_empty() && self.state.borrow().sequencer.points().last() != first
        {
            // The entries are moving from memory to a segment. A later read finds where the first
            // one starts.
            return Ok(EntryChunk {
                entries: Entries { before: point, parts: Vec::new() },
                after: point,
            });
        }
        // The log start may fall inside a batch. A replica that ends just before that batch lacks
        // nothing, or only markers, and those are kept only at offset 0.
        match chunk.entries.before {
            before if before.end <= point.end && before.epoch <= point.epoch => Ok(chunk),
            before if before.end == Offset::ZERO => {
                Ok(self.stored_entries(point, until, bytes_max).await?)
            }
            first => Err(NoEntries::Trimmed { first }),
        }
    }

    async fn stored_entries(
        self: &Rc<Self>,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Result<EntryChunk, ReadError> {
        let (marker, records_end) = {
            let state = self.state.borrow();
            let points = state.sequencer.points();
            (points.marker_after(point), points.records_end(point))
        };
        let is_wanted = |after: &LogPoint| until.is_none_or(|until| *after <= until);
        if let Some(after) = marker.filter(is_wanted) {
            let parts = vec![bare_marker(after)];
            return Ok(EntryChunk { entries: Entries { before: point, parts }, after });
        }
        let end = until.map_or(records_end, |until| until.end.min(records_end));
        let mut chunk =
            EntryChunk { entries: Entries { before: point, parts: Vec::new() }, after: point };
        if marker.is_some() || point.end >= end {
            return Ok(chunk);
        }
        let batches = self.stored.read_for_replica(point.end, bytes_max).await?;
        if let Some(first) = batches.first() {
            chunk.entries.before.end = first.base_offset();
        }
        for batch in batches.iter().take_while(|batch| batch.next_offset() <= end) {
            chunk.after = LogPoint::new(batch.epoch(), batch.next_offset());
            chunk.entries.parts.push(StoredBatch::bytes(batch).clone());
        }
        Ok(chunk)
    }
}

fn bare_marker(point: LogPoint) -> Bytes {
    let mut bytes = BytesMut::zeroed(BATCH_HEADER_BYTES);
    let stamp = BatchStamp { base_offset: point.end, epoch: point.epoch, ..BatchStamp::default() };
    BatchHeader::write_marker(&mut bytes, &[], &stamp);
    bytes.freeze()
}
