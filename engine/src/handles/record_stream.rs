//! A stream of single records from an exact offset.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use palisade_engine_format::id::Offset;
use palisade_engine_format::{OwnedRecords, RecordLayout, StoredBatch, StoredRecord};
use palisade_engine_store::ReadError;

use super::reader::Reader;

/// A [`Stream`] of a partition's committed records, from [`Partition::records`] or
/// [`Reader::into_records`].
///
/// It ends when the partition is closed or deleted, and after an error. To continue after an error,
/// start a new stream. An opaque batch is one item, at the batch's first offset.
///
/// [`Partition::records`]: super::Partition::records
#[must_use = "a stream reads nothing unless it is polled"]
pub struct RecordStream(BoxStream<'static, Result<StoredRecord, ReadError>>);

impl RecordStream {
    pub(super) fn new(reader: Reader, from: Offset) -> RecordStream {
        let batches = stream::unfold(Some(reader), move |reader| async move {
            let mut reader = reader?;
            match reader.next().await?.and_then(|batch| records_from(batch, from)) {
                Ok(records) => Some((stream::iter(records.map(Ok)).left_stream(), Some(reader))),
                Err(ReadError::Closed) => None,
                Err(error) => Some((stream::iter([Err(error)]).right_stream(), None)),
            }
        });
        RecordStream(batches.flatten().fuse().boxed())
    }

    /// Waits for the next record, without the need for a `StreamExt` trait. This is cancel safe.
    pub async fn next(&mut self) -> Option<Result<StoredRecord, ReadError>> {
        self.0.next().await
    }
}

/// Decodes each record only when it is returned, because a decoded record can take many times the
/// memory of a stored one.
fn records_from(batch: StoredBatch, from: Offset) -> Result<OwnedRecords, ReadError> {
    let offsets = batch.base_offset()..batch.next_offset();
    let is_opaque = batch.encoding().layout == RecordLayout::Opaque;
    let mut records =
        OwnedRecords::new(batch).map_err(|source| ReadError::Undecodable { offsets, source })?;
    if !is_opaque {
        records.skip_below(from);
    }
    Ok(records)
}

impl Stream for RecordStream {
    type Item = Result<StoredRecord, ReadError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl std::fmt::Debug for RecordStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordStream").finish_non_exhaustive()
    }
}
