//! Finds a partition's records by their timestamps.

use palisade_engine::{Offset, Partition, RecordLayout, StoredBatch, WallTime};
use palisade_kafka_records::Batch;

use crate::decompressor::Decompressor;
use crate::stored::{as_kafka, batch_at, read_failed};
use crate::wire::ErrorCode;

/// The offset and the timestamp of a record.
type Found = (Offset, i64);

pub(crate) struct TimeSearch<'a> {
    partition: &'a Partition,
    decompressor: &'a Decompressor,
}

impl<'a> TimeSearch<'a> {
    pub(crate) fn new(partition: &'a Partition, decompressor: &'a Decompressor) -> TimeSearch<'a> {
        TimeSearch { partition, decompressor }
    }

    /// Returns the first record with the highest timestamp, by bisection over the times.
    pub(crate) async fn highest(&self) -> Result<Option<Found>, ErrorCode> {
        let (Some(mut best), mut ceiling) = (self.first_from(0).await?, i64::MAX) else {
            return Ok(None);
        };
        while best.1 < ceiling {
            let middle = (best.1 + 1).midpoint(ceiling);
            match self.first_from(middle).await? {
                Some(found) => best = found,
                None => ceiling = middle - 1,
            }
        }
        Ok(Some(best))
    }

    /// Returns the first record whose timestamp is at least `timestamp`, which is not negative.
    pub(crate) async fn first_from(&self, timestamp: i64) -> Result<Option<Found>, ErrorCode> {
        let partition = self.partition;
        let time = WallTime(timestamp.unsigned_abs().saturating_mul(1000));
        let mut found = None;
        // The engine finds the batch. If the matching records of that one were trimmed, read on.
        if let Some(mut from) = partition.offset_at_timestamp(time).await.map_err(read_failed)? {
            while found.is_none()
                && let Some(batch) = self.records_from(from).await?
            {
                let next = batch.next_offset();
                (found, from) = (self.first_in(batch, from, timestamp).await?, next);
            }
        }
        // Records from Palisade's own clients may have no other time than that of their append.
        let from = partition.offset_at(time).await.map_err(read_failed)?;
        if found.is_none_or(|(offset, _)| from < offset)
            && let Some(batch) = self.records_from(from).await?
        {
            let earlier = self.first_in(batch, from, timestamp).await?;
            return Ok(found.into_iter().chain(earlier).min());
        }
        Ok(found)
    }

    /// Returns the first batch from `from` on that is no gap.
    async fn records_from(&self, from: Offset) -> Result<Option<StoredBatch>, ErrorCode> {
        let is_gap = |batch: &StoredBatch| batch.encoding().layout == RecordLayout::Gap;
        let mut found = batch_at(self.partition, from).await?;
        // Unlike a read of one batch after another, a reader skips aborted records.
        let mut reader =
            self.partition.reader(found.as_ref().map_or(from, StoredBatch::next_offset));
        while found.as_ref().is_some_and(is_gap) {
            found = reader.next().await.transpose().map_err(read_failed)?;
        }
        Ok(found)
    }

    /// Returns a batch's first record at or after `from` whose timestamp is at least `timestamp`.
    async fn first_in(
        &self,
        stored: StoredBatch,
        from: Offset,
        timestamp: i64,
    ) -> Result<Option<Found>, ErrorCode> {
        let search = move || {
            let Some((base, bytes)) = as_kafka(&stored)? else { return Ok(None) };
            let batch = Batch::parse_compacted(&bytes).or(Err(ErrorCode::CORRUPT_MESSAGE))?;
            let body = batch.body().or(Err(ErrorCode::CORRUPT_MESSAGE))?;
            for record in body.records() {
                let record = record.or(Err(ErrorCode::CORRUPT_MESSAGE))?;
                let offset = base + u64::from(record.offset_delta);
                let found = record.timestamp;
                if offset >= from.0 && found >= timestamp {
                    return Ok(Some((Offset(offset), found)));
                }
            }
            Ok(None)
        };
        self.decompressor.run(search).await.unwrap_or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))
    }
}
