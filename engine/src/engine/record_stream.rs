//! A stream of single records from an exact offset.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream, Stream, StreamExt};

use super::reader::Reader;
use crate::format::{RecordLayout, StoredBatch, StoredRecord};
use crate::id::Offset;
use crate::partition::ReadError;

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
            match reader.next().await?.and_then(|batch| records_from(&batch, from)) {
                Ok(records) => Some((records, Some(reader))),
                Err(ReadError::Closed) => None,
                Err(error) => Some((vec![Err(error)], None)),
            }
        });
        RecordStream(batches.flat_map(stream::iter).fuse().boxed())
    }

    /// Waits for the next record, without the need for a `StreamExt` trait. This is cancel safe.
    pub async fn next(&mut self) -> Option<Result<StoredRecord, ReadError>> {
        self.0.next().await
    }
}

fn records_from(
    batch: &StoredBatch,
    from: Offset,
) -> Result<Vec<Result<StoredRecord, ReadError>>, ReadError> {
    let offsets = batch.base_offset()..batch.next_offset();
    let records =
        batch.stored_records().map_err(|source| ReadError::Undecodable { offsets, source });
    let is_opaque = batch.encoding().layout == RecordLayout::Opaque;
    Ok(records?.filter(|record| is_opaque || record.offset() >= from).map(Ok).collect())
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
