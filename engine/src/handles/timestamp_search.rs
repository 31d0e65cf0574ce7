//! Finds a record by its client's timestamp. The search reads on the caller's thread.

use palisade_engine_format::RecordLayout;
use palisade_engine_format::id::Offset;
use palisade_engine_format::{StoredBatch, WallTime};
use palisade_engine_store::ReadError;
use tokio::sync::Mutex;

use super::partition::Partition;
use super::reader::Reader;
use crate::partition::TimestampIndex;
use crate::shard::Query;

/// Returns the first offset whose timestamp is at least `time`.
pub(super) async fn search(
    partition: &Partition,
    time: WallTime,
) -> Result<Option<Offset>, ReadError> {
    let status = &partition.record.status;
    let new_index = || Box::new(Mutex::new(TimestampIndex::new(status.truncation_watches.watch())));
    // Concurrent searches take turns, so that only one reads what the index lacks.
    let mut index = partition.record.timestamps.get_or_init(new_index).lock().await;
    loop {
        // The reader comes first, so that it reports any truncation that the index has missed.
        let mut reader = partition.reader(Offset::ZERO);
        reader.probe_at(Offset::ZERO);
        let watermarks = partition.watermarks();
        index.refresh(watermarks.log_start);
        match scan(partition, reader, &mut index, watermarks.log_start..watermarks.committed, time)
            .await
        {
            Err(ReadError::BelowLogStart { .. } | ReadError::Truncated { .. }) => {}
            found => return found,
        }
    }
}

async fn scan(
    partition: &Partition,
    mut reader: Reader,
    index: &mut TimestampIndex,
    log: std::ops::Range<Offset>,
    time: WallTime,
) -> Result<Option<Offset>, ReadError> {
    let mut next = log.start;
    let mut candidates_end = Offset::ZERO;
    loop {
        let candidate = index.skip(next, time);
        if candidate >= log.end {
            return Ok(None);
        }
        if candidate >= candidates_end {
            let found = partition.query(|reply| Query::TimestampCandidates(candidate, time, reply));
            let Some(found) = found.await? else { return Ok(None) };
            if found.start > candidate {
                index.note_skipped(log.start, candidate..found.start.min(log.end), time);
            }
            (next, candidates_end) = (found.start, found.end);
            continue;
        }
        if candidate != reader.next_offset() {
            reader.probe_at(candidate);
        }
        next = match reader.next().await {
            None => return Ok(None),
            Some(Ok(batch)) => {
                let offsets = batch.base_offset()..batch.next_offset();
                index.note(log.start, offsets, batch.client_time(), batch.bytes().len());
                if let Some(found) = first_in(&batch, log.start, time)? {
                    return Ok(Some(found));
                }
                batch.next_offset()
            }
            Some(Err(ReadError::Corrupt { offsets, .. })) if offsets.end > candidate => {
                // Any of these records may be the first that matches.
                return Ok(Some(offsets.start.max(candidate)));
            }
            Some(Err(error)) => return Err(error),
        };
    }
}

fn first_in(
    batch: &StoredBatch,
    from: Offset,
    time: WallTime,
) -> Result<Option<Offset>, ReadError> {
    // A batch's client time is at least that of each of its records.
    if batch.client_time() < time {
        return Ok(None);
    }
    if matches!(batch.encoding().layout, RecordLayout::Plain | RecordLayout::Opaque) {
        return Ok(Some(batch.base_offset().max(from)));
    }
    let offsets = batch.base_offset()..batch.next_offset();
    let records = batch.full_records().map_err(|source| ReadError::Undecodable { offsets, source });
    let found = records?.find(|(offset, record)| *offset >= from && record.timestamp() >= time);
    Ok(found.map(|(offset, _)| offset))
}
