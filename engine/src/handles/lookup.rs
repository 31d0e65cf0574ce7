//! Finds single records, with reads as small as the store allows.

use palisade_engine_format::StoredRecord;
use palisade_engine_format::id::Offset;
use palisade_engine_store::ReadError;

use super::partition::Partition;
use super::record_stream::records_from;
use crate::partition::Read;

pub(super) async fn get(
    partition: &Partition,
    offset: Offset,
) -> Result<Option<StoredRecord>, ReadError> {
    let batch = match partition.read(Read { bytes_max: 1, ..Read::from(offset) }).await {
        Err(ReadError::BeyondEnd { .. }) => None,
        answer => answer?.batches.into_iter().next(),
    };
    let Some(batch) = batch else { return Ok(None) };
    Ok(records_from(batch, offset)?.next_copy().filter(|record| record.offset() <= offset))
}

pub(super) async fn last(partition: &Partition) -> Result<Option<StoredRecord>, ReadError> {
    loop {
        let truncations = partition.watch_truncations();
        // This is a call on the shard, so it follows the caller's earlier changes.
        let end = match partition.read(Read { bytes_max: 1, ..Read::from(Offset(u64::MAX)) }).await
        {
            Err(ReadError::BeyondEnd { committed, .. }) => committed,
            answer => answer?.next_offset,
        };
        match last_below(partition, end.min(partition.visible_end())).await {
            // The log was shortened meanwhile.
            Err(ReadError::BelowLogStart { .. }) => {}
            _ if truncations.take().is_some() => {}
            found => return found,
        }
    }
}

/// Reads ranges of growing size, backwards from `end`, until one of them has a record.
async fn last_below(
    partition: &Partition,
    mut end: Offset,
) -> Result<Option<StoredRecord>, ReadError> {
    let mut count = 1_u64;
    loop {
        let start = Offset(end.0.saturating_sub(count)).max(partition.watermarks().log_start);
        if start >= end {
            return Ok(None);
        }
        let mut records = partition.records(start..end);
        let mut last = None;
        while let Some(record) = records.next().await {
            last = Some(record?);
        }
        if last.is_some() {
            return Ok(last);
        }
        end = start;
        count = count.saturating_mul(4);
    }
}
