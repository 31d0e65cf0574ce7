//! Moves a consumer past offsets without records, when no record follows them yet.
//!
//! The offsets of transactions are passed with a control batch, as in Kafka, because no other batch
//! moves librdkafka's position. But segmentio/kafka-go delivers a control batch as a record, so the
//! gaps of compaction get none. Clients continue after the last offset of a batch, even if they
//! skip all of its records. So the consumer gets the last batch before such a gap again, stretched
//! over the gap. An empty batch is the last resort, because kafka-go then goes back to offset 1.

use bytes::Bytes;
use palisade_engine::{Offset, Partition};
use palisade_kafka_records::{Batch, Compression, REWRITTEN_BYTES, empty_batch, end_marker};

use crate::stored::{as_kafka, batch_at, read_failed};
use crate::wire::ErrorCode;

/// The most gaps that one search for the last batch passes.
const GAPS_MAX: usize = 256;

/// Returns a batch that ends at `end`, and has no record from `start` on.
pub(super) async fn batch_over_gap(
    partition: &Partition,
    start: Offset,
    end: Offset,
    leader_epoch: i32,
    allows_zstd: bool,
) -> Result<Bytes, ErrorCode> {
    // Only transactions leave gaps where compaction has removed nothing. But a restored log has
    // the gaps of earlier passes before it has a horizon.
    let compaction = partition.compaction().await.map_err(read_failed)?;
    let has_horizon = compaction.settings.is_none() || compaction.horizon > Offset::ZERO;
    if has_horizon && end > compaction.horizon {
        return Ok(end_marker(end.0 - 1, leader_epoch).into());
    }
    let mut before = start;
    let mut gaps = 0..GAPS_MAX;
    while before > partition.watermarks().log_start
        && let Some(stored) = batch_at(partition, Offset(before.0 - 1)).await?
    {
        // Compaction joins its gaps, so such a run consists of aborted batches.
        if gaps.next().is_none() || stored.role().is_some() {
            return Ok(end_marker(end.0 - 1, leader_epoch).into());
        }
        if let Some((base, bytes)) = as_kafka(&stored)? {
            let batch = Batch::parse_compacted(&bytes).expect("it is valid");
            if batch.is_transactional() {
                return Ok(end_marker(end.0 - 1, leader_epoch).into());
            }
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
