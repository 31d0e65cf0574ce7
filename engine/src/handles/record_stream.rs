//! A stream of single records from an exact offset.

use std::ops::{Range, RangeInclusive};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use palisade_engine_format::id::Offset;
use palisade_engine_format::{OwnedRecords, RecordLayout, StoredBatch, StoredRecord};
use palisade_engine_store::ReadError;

use super::reader::Reader;

/// The records that [`Partition::records`](super::Partition::records) reads. An [`Offset`] and a
/// range of offsets convert into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offsets {
    pub(crate) start: Offset,
    pub(crate) end: Option<Offset>,
}

impl From<Offset> for Offsets {
    fn from(start: Offset) -> Offsets {
        Offsets { start, end: None }
    }
}

impl From<Range<Offset>> for Offsets {
    fn from(range: Range<Offset>) -> Offsets {
        Offsets { start: range.start, end: Some(range.end) }
    }
}

impl From<RangeInclusive<Offset>> for Offsets {
    fn from(range: RangeInclusive<Offset>) -> Offsets {
        Offsets::from(*range.start()..Offset(range.end().0.saturating_add(1)))
    }
}

/// A [`Stream`] of a partition's committed records, from [`Partition::records`] or
/// [`Reader::into_records`].
///
/// A stream that has an end reaches it, or fails. Only one that follows the tail without an end
/// stops quietly when the partition is closed. A stream ends after an error; to continue, start a
/// new one. An opaque batch is one item, at the batch's first offset.
///
/// [`Partition::records`]: super::Partition::records
#[must_use = "a stream reads nothing unless it is polled"]
pub struct RecordStream {
    items: BoxStream<'static, Result<Item, ReadError>>,
    /// The offsets that are still to come.
    offsets: Range<Offset>,
}

enum Item {
    /// A record, and the offset after it.
    Record(StoredRecord, Offset),
    /// No further record is below this offset.
    Reached(Offset),
}

impl RecordStream {
    pub(super) fn new(reader: Reader, offsets: Range<Offset>) -> RecordStream {
        let from = offsets.start;
        let is_endless = reader.is_endless();
        let batches = stream::unfold(Some(reader), move |reader| async move {
            let mut reader = reader?;
            let batch = reader.next().await;
            let reached = Ok(Item::Reached(reader.next_offset()));
            let last = match batch.map(|batch| items_from(batch?, from)) {
                Some(Ok(records)) => {
                    let items = records.map(Ok).chain([reached]);
                    return Some((stream::iter(items).left_stream(), Some(reader)));
                }
                None => reached,
                Some(Err(ReadError::Closed)) if is_endless => reached,
                Some(Err(error)) => Err(error),
            };
            Some((stream::iter([last]).right_stream(), None))
        });
        RecordStream { items: batches.flatten().fuse().boxed(), offsets }
    }

    /// Waits for the next record, without the need for a `StreamExt` trait. This is cancel safe.
    pub async fn next(&mut self) -> Option<Result<StoredRecord, ReadError>> {
        StreamExt::next(self).await
    }

    /// Returns the offset at which a new stream would continue this one. It also advances over the
    /// records that compaction has removed, while [`next`](Self::next) looks for a record.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.offsets.start
    }

    fn advance_to(&mut self, offset: Offset) {
        self.offsets.start = self.offsets.start.max(offset.min(self.offsets.end));
    }
}

/// Returns the records of a batch from `from` on. An opaque batch stays whole.
pub(super) fn records_from(batch: StoredBatch, from: Offset) -> Result<OwnedRecords, ReadError> {
    let offsets = batch.base_offset()..batch.next_offset();
    let is_opaque = batch.encoding().layout == RecordLayout::Opaque;
    let mut records =
        OwnedRecords::new(batch).map_err(|source| ReadError::Undecodable { offsets, source })?;
    if !is_opaque {
        records.skip_below(from);
    }
    Ok(records)
}

/// Decodes each record only when it is returned, because a decoded record can take many times the
/// memory of a stored one.
fn items_from(batch: StoredBatch, from: Offset) -> Result<impl Iterator<Item = Item>, ReadError> {
    let end = batch.next_offset();
    let is_opaque = batch.encoding().layout == RecordLayout::Opaque;
    let mut records = records_from(batch, from)?;
    Ok(std::iter::from_fn(move || records.next_copy()).map(move |record| {
        let next = if is_opaque { end } else { Offset(record.offset().0 + 1) };
        Item::Record(record, next)
    }))
}

impl Stream for RecordStream {
    type Item = Result<StoredRecord, ReadError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while !self.offsets.is_empty()
            && let Some(item) = ready!(self.items.poll_next_unpin(context))
        {
            match item {
                Ok(Item::Record(record, next)) if record.offset() < self.offsets.end => {
                    self.advance_to(next);
                    return Poll::Ready(Some(Ok(record)));
                }
                Ok(Item::Record(_, offset) | Item::Reached(offset)) => self.advance_to(offset),
                Err(error) => return Poll::Ready(Some(Err(error))),
            }
        }
        Poll::Ready(None)
    }
}

impl std::fmt::Debug for RecordStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordStream").finish_non_exhaustive()
    }
}
