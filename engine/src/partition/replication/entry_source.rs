//! The entries of a log behind a point, for another replica: from memory where they are there, else from its segments.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};

use super::entries::Piece;
use crate::format::{BATCH_HEADER_BYTES, BatchHeader, BatchStamp, StoredBatch};
use crate::id::Offset;
use crate::io::disk::Disk;
use crate::partition::api::read::ReadError;
use crate::partition::log::PartitionLog;
use crate::replica::LogPoint;
use crate::replica::message::Entries;

/// Why there are no entries behind a point.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoEntries {
    /// They were trimmed: a log that ends there begins anew at `first`, in front of what is left.
    #[error("they were trimmed up to {first}")]
    Trimmed { first: LogPoint },
    #[error(transparent)]
    Read(#[from] ReadError),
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
            if let Some(piece) = state.store.cache().after(point, until, bytes_max) {
                return Ok(piece);
            }
            (point.end < state.sequencer.watermarks().log_start)
                .then(|| state.sequencer.points().first())
        };
        let Some(first) = first else {
            return Ok(self.stored_entries(point, until, bytes_max).await?);
        };
        let in_memory = self.state.borrow().store.cache().after(first, until, bytes_max);
        let piece = match in_memory {
            Some(piece) => piece,
            None => self.stored_entries(first, until, bytes_max).await?,
        };
        if piece.entries.parts.is_empty() && self.state.borrow().sequencer.points().last() != first
        {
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
            let points = state.sequencer.points();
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
}

fn bare_marker(point: LogPoint) -> Bytes {
    let mut bytes = BytesMut::zeroed(BATCH_HEADER_BYTES);
    let stamp = BatchStamp { base_offset: point.end, epoch: point.epoch, ..BatchStamp::default() };
    BatchHeader::write_marker(&mut bytes, &[], &stamp);
    bytes.freeze()
}
