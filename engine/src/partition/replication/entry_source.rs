//! The entries of a log behind a point, for another replica: from memory where they are there, else from its segments.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};

use crate::format::{BATCH_HEADER_BYTES, BatchHeader, BatchStamp, StoredBatch};
use crate::id::Offset;
use crate::io::disk::Disk;
use crate::partition::api::read::ReadError;
use crate::partition::log::PartitionLog;
use crate::partition::store::read::disk_read::{Part, Patience, Reach};
use crate::partition::write::admission::LIMIT_RETRY_AFTER;
use crate::replica::LogPoint;
use crate::replica::message::Entries;
use crate::segment::{PayloadCheck, SegmentReadAnswer};

/// Entries that follow each other, and the point behind them.
#[derive(Debug)]
pub(crate) struct Piece {
    pub(crate) entries: Entries,
    pub(crate) after: LogPoint,
}

/// Why there are no entries behind a point.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoEntries {
    /// They were trimmed: a log that ends there begins anew at `first`, in front of what is left.
    #[error("they were trimmed up to {first}")]
    Trimmed { first: LogPoint },
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Finds where in `bytes`, whole batches that follow each other, the first one begins that ends behind `point`.
pub(crate) fn position_behind(bytes: &[u8], point: LogPoint) -> usize {
    let mut at = 0;
    while at < bytes.len() {
        let header = BatchHeader::decode(&bytes[at..]).expect("we wrote these batches");
        if LogPoint::new(header.stamp.epoch, header.next_offset()) > point {
            break;
        }
        at += header.total_bytes();
    }
    at
}

impl<D: Disk> PartitionLog<D> {
    /// Returns some of the entries that follow `point`, none behind `until`. An empty piece when there are no more.
    ///
    /// A point of another log may lie inside a batch of this one; then they begin with that batch, and the piece says
    /// from where.
    ///
    /// Markers of epochs that have ended come without their descriptor: nothing reads it any more, and it may not be in
    /// the segments, because an epoch is durable with the checkpoint that names it, too.
    pub(crate) async fn entries_after(
        self: &Rc<Self>,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Result<Piece, NoEntries> {
        let first = {
            let state = self.state.borrow();
            if let Some(piece) = state.tail.after(point, until, bytes_max) {
                return Ok(piece);
            }
            (point.end < state.watermarks.log_start).then(|| state.points().first())
        };
        let Some(first) = first else {
            return Ok(self.stored_entries(point, until, bytes_max).await?);
        };
        let in_memory = self.state.borrow().tail.after(first, until, bytes_max);
        let piece = match in_memory {
            Some(piece) => piece,
            None => self.stored_entries(first, until, bytes_max).await?,
        };
        if piece.entries.parts.is_empty() && self.state.borrow().points().last() != first {
            // On their way from memory to a segment: where the first of them begins is seen there.
            return Ok(Piece {
                entries: Entries { before: point, parts: Vec::new() },
                after: point,
            });
        }
        // The log start may lie inside a batch: who ends in front of that one lacks nothing, or only markers. Those are
        // kept at offset 0 alone.
        match piece.entries.before {
            before if before.end <= point.end && before.epoch <= point.epoch => Ok(piece),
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
    ) -> Result<Piece, ReadError> {
        let (marker, records_end) = {
            let state = self.state.borrow();
            let points = state.points();
            (points.marker_after(point), points.records_end(point))
        };
        let is_wanted = |after: &LogPoint| until.is_none_or(|until| *after <= until);
        if let Some(after) = marker.filter(is_wanted) {
            let parts = vec![bare_marker(after)];
            return Ok(Piece { entries: Entries { before: point, parts }, after });
        }
        let end = until.map_or(records_end, |until| until.end.min(records_end));
        let mut piece =
            Piece { entries: Entries { before: point, parts: Vec::new() }, after: point };
        if marker.is_some() || point.end >= end {
            return Ok(piece);
        }
        let batches = self.read_for_replica(point.end, bytes_max).await?;
        if let Some(first) = batches.first() {
            piece.entries.before.end = first.base_offset();
        }
        for batch in batches.iter().take_while(|batch| batch.next_offset() <= end) {
            piece.after = LogPoint::new(batch.epoch(), batch.next_offset());
            piece.entries.parts.push(StoredBatch::bytes(batch).clone());
        }
        Ok(piece)
    }

    /// Reads batches from a segment for another replica: above `committed`, too, and never damaged ones.
    pub(crate) async fn read_for_replica(
        self: &Rc<Self>,
        from: Offset,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let cuts = self.state.borrow().cuts;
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
        if self.state.borrow().cuts != cuts {
            return Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER });
        }
        Ok(answer.map(|found| found.batches).unwrap_or_default())
    }
}

fn bare_marker(point: LogPoint) -> Bytes {
    let mut bytes = BytesMut::zeroed(BATCH_HEADER_BYTES);
    let stamp = BatchStamp { base_offset: point.end, epoch: point.epoch, ..BatchStamp::default() };
    BatchHeader::write_marker(&mut bytes, &[], &stamp);
    bytes.freeze()
}
