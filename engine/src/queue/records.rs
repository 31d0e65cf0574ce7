//! Reads the records that a queue delivers, from their batch or from their copy.

use std::ops::Range;

use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::{
    BatchStamp, OwnedRecords, Producer, RecordBatch, RecordPlace, StoredBatch, StoredRecord,
    WallTime,
};
use palisade_engine_store::ReadError;

use super::run::Run;
use crate::handles::{Partition, Reader};
use crate::keyed::StateError;
use crate::keyed::entry::Entry;
use crate::partition::Read;

/// A copy takes no further record once it has this size.
const COPY_BYTES_FULL: usize = 128 << 10;
/// A chunk remembers the place of one in this many records.
const RECORDS_PER_PLACE: usize = 32;
/// The size of a read for a run. Runs that follow each other in the log share it.
const READ_BYTES: usize = 32 << 10;

/// A range of offsets, and the records at its start. A state entry and a trimmed range have none.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    pub(super) offsets: Range<u64>,
    /// Records are decoded when they are asked for, because that multiplies their size.
    records: Option<OwnedRecords>,
    places: Vec<RecordPlace>,
    count: u64,
    pub(super) producer_id: u64,
    /// Whether the range may have records that cannot be read now.
    pub(super) is_damaged: bool,
}

impl Chunk {
    /// Returns the records from `offsets.start` on that this chunk has within `offsets`.
    pub(super) fn records(
        &self,
        offsets: Range<u64>,
    ) -> impl Iterator<Item = StoredRecord> + use<> {
        let size = |offsets: u64| usize::try_from(offsets).unwrap_or(usize::MAX);
        let index = size(offsets.start - self.offsets.start);
        let found = self.records.as_ref().zip(self.places.get(index / RECORDS_PER_PLACE));
        let records =
            found.map(|(records, place)| records.at(*place).skip(index % RECORDS_PER_PLACE));
        records.into_iter().flatten().take(size(offsets.end.saturating_sub(offsets.start)))
    }

    /// Returns the offset after the last record.
    pub(super) fn records_end(&self) -> u64 {
        self.offsets.start + self.count
    }

    fn of_batch(batch: StoredBatch) -> Result<Chunk, ReadError> {
        let offsets = batch.base_offset()..batch.next_offset();
        let mut chunk = Chunk { offsets: offsets.start.0..offsets.end.0, ..Chunk::default() };
        if Entry::of(&batch).is_none() {
            chunk.producer_id = batch.producer().id;
            let records = OwnedRecords::new(batch)
                .map_err(|source| ReadError::Undecodable { offsets, source })?;
            for (index, place) in records.places().enumerate() {
                chunk.places.extend(index.is_multiple_of(RECORDS_PER_PLACE).then_some(place));
                chunk.count += 1;
            }
            chunk.records = Some(records);
        }
        Ok(chunk)
    }

    /// Interprets the result of a read at `from`. Only a lost partition is an error.
    pub(super) fn of(
        partition: &Partition,
        from: u64,
        read: Result<StoredBatch, ReadError>,
    ) -> Result<Chunk, StateError> {
        let error = match read.and_then(Chunk::of_batch) {
            Ok(chunk) => return Ok(chunk),
            Err(error) => error,
        };
        let end = end_of_gap(&error).ok_or_else(|| error.clone())?;
        tracing::warn!(partition = %partition.name(), %error, "a queue cannot read some records");
        let is_damaged = !matches!(error, ReadError::BelowLogStart { .. });
        Ok(Chunk { offsets: from..end.0.max(from + 1), is_damaged, ..Chunk::default() })
    }
}

/// Returns where to continue after an error that affects only some offsets.
pub(super) fn end_of_gap(error: &ReadError) -> Option<Offset> {
    match error {
        ReadError::BelowLogStart { log_start, .. } => Some(*log_start),
        ReadError::Corrupt { offsets, .. } | ReadError::Undecodable { offsets, .. } => {
            Some(offsets.end)
        }
        _ => None,
    }
}

/// Reads chunks, and keeps the last one.
pub(super) struct Records {
    partition: Partition,
    /// Prefetches the backlog.
    backlog: Reader,
    /// The batches of the last read outside the backlog.
    window: Vec<StoredBatch>,
    last: Chunk,
}

impl Records {
    pub(super) fn new(partition: Partition) -> Records {
        let backlog = partition.reader(Offset::ZERO);
        Records { partition, backlog, window: Vec::new(), last: Chunk::default() }
    }

    /// Gives the shard's memory back.
    pub(super) fn clear(&mut self) {
        self.backlog.seek(Offset::ZERO);
        self.window = Vec::new();
        self.last = Chunk::default();
    }

    /// Returns the chunk at the start of the backlog.
    pub(super) async fn in_backlog(&mut self, offset: u64) -> Result<&Chunk, StateError> {
        if !self.has(offset) {
            if self.backlog.next_offset() != Offset(offset) {
                self.backlog.seek(Offset(offset));
            }
            let read = self.backlog.next().await.ok_or(StateError::Closed)?;
            self.last = Chunk::of(&self.partition, offset, read)?;
        }
        Ok(&self.last)
    }

    /// Returns the chunk with the first record of a run.
    pub(super) async fn of_run(&mut self, start: u64, run: Run) -> Result<&Chunk, StateError> {
        if !self.has(start) {
            let read = self.read_batch(Offset(run.copy.unwrap_or(start))).await;
            self.last = match run.copy {
                None => Chunk::of(&self.partition, start, read)?,
                Some(copy) => {
                    let undecodable = StateError::Undecodable { offset: Offset(copy) };
                    let copied = match read {
                        Ok(batch) => Ok(decode_copy(&batch, start).ok_or(undecodable)?),
                        Err(error) => Err(error),
                    };
                    let is_gap = copied.is_err();
                    let chunk = Chunk::of(&self.partition, start, copied)?;
                    if is_gap { Chunk { offsets: start..run.end, ..chunk } } else { chunk }
                }
            };
        }
        Ok(&self.last)
    }

    /// A chunk without records is never reused: a repair or a copy may have them.
    fn has(&self, offset: u64) -> bool {
        self.last.offsets.contains(&offset) && self.last.count > 0
    }

    /// Returns the end and the size of the batch at `offset`. A gap has no size.
    pub(super) async fn extent(&mut self, offset: u64) -> Result<(u64, usize), StateError> {
        match self.read_batch(Offset(offset)).await {
            Ok(batch) => Ok((batch.next_offset().0, batch.bytes().len())),
            Err(error) => Ok((end_of_gap(&error).ok_or(error)?.0.max(offset + 1), 0)),
        }
    }

    async fn read_batch(&mut self, offset: Offset) -> Result<StoredBatch, ReadError> {
        let index = self.window.partition_point(|batch| batch.next_offset() <= offset);
        if let Some(batch) = self.window.get(index).filter(|batch| batch.base_offset() <= offset) {
            return Ok(batch.clone());
        }
        self.window.clear();
        let read = Read { bytes_max: READ_BYTES, ..Read::from(offset) };
        self.window = self.partition.read(read).await?.batches;
        let beyond = ReadError::BeyondEnd { from: offset, committed: offset };
        self.window.first().cloned().ok_or(beyond)
    }
}

/// Encodes the first of `records` as the body of an attachment: a stored batch with their original
/// offsets. Also returns how many it holds. Returns `None` if it would exceed `bytes_max`.
pub(super) fn encode_copy(
    records: impl Iterator<Item = StoredRecord>,
    bytes_max: usize,
) -> Option<(Vec<u8>, u64)> {
    let mut records = records.peekable();
    let first = records.peek()?.clone();
    let mut batch = RecordBatch::builder();
    for record in records {
        let is_full = batch.bytes() + size_of_record(&record) > COPY_BYTES_FULL;
        if (is_full && batch.records() > 0) || batch.push_record(&record.as_record()).is_err() {
            break;
        }
    }
    let batch =
        Some(batch.finish()).filter(|batch| !batch.is_empty() && batch.bytes() <= bytes_max)?;
    let stamp = BatchStamp {
        base_offset: first.offset(),
        epoch: Epoch::NONE,
        append_time: first.append_time(),
        client_time: WallTime::UNKNOWN,
        producer: Producer::default(),
    };
    let mut body = vec![0; batch.bytes()];
    batch.write_into(&mut body, &stamp);
    Some((body, u64::from(batch.records())))
}

fn decode_copy(attachment: &StoredBatch, offset: u64) -> Option<StoredBatch> {
    let copy = StoredBatch::decode(&Entry::of(attachment)?.body).ok()?;
    (copy.base_offset()..copy.next_offset()).contains(&Offset(offset)).then_some(copy)
}

/// Returns the size of a record's key, headers and value.
pub(super) fn size_of_record(record: &StoredRecord) -> usize {
    let headers: usize = record.headers().map(|(name, value)| 4 + name.len() + value.len()).sum();
    record.key().map_or(0, bytes::Bytes::len) + headers + record.value().len()
}
