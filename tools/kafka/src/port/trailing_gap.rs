//! Moves a consumer past offsets that compaction has emptied, when no record follows them yet.
//!
//! Clients continue after the last offset of a batch, even if they skip all of its records. So the
//! consumer gets the last batch before the gap again, stretched over the gap. An empty batch is the
//! last resort, because segmentio/kafka-go goes back to offset 1 after one. A control batch would
//! be worse: that client delivers it as a record.

use bytes::Bytes;
use palisade_engine::{Offset, Partition};
use palisade_kafka_records::{Batch, Compression, REWRITTEN_BYTES, empty_batch};

use crate::stored::{as_kafka, batch_at};
use crate::wire::ErrorCode;

/// Returns a batch that ends at `end`, and has no record from `start` on.
pub(super) async fn batch_over_gap(
    partition: &Partition,
    start: Offset,
    end: Offset,
    leader_epoch: i32,
    allows_zstd: bool,
) -> Result<Bytes, ErrorCode> {
    let mut before = start;
    while before > partition.watermarks().log_start
        && let Some(stored) = batch_at(partition, Offset(before.0 - 1)).await?
    {
        if let Some((base, bytes)) = as_kafka(&stored)? {
            let batch = Batch::parse_compacted(&bytes).expect("it is valid");
            let is_readable = allows_zstd || batch.compression() != Compression::Zstd;
            let span = i32::try_from(end.0 - base).ok().filter(|_| is_readable);
            let Some(span) = span else { break };
            let mut stretched = batch.stretched(span);
            let prefix = batch.prefix_in_epoch(base, leader_epoch);
            stretched[..REWRITTEN_BYTES].copy_from_slice(&prefix);
            return Ok(stretched.into());
        }
        before = stored.base_offset();
    }
    Ok(empty_batch(end.0 - 1, leader_epoch).into())
}
