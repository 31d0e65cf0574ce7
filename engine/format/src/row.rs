//! A row of a table: a checkpoint, the log's transactions, the compaction state, an index of the
//! log's client timestamps, and the partition's usage. All but the checkpoint are optional. A
//! release that does not know one of the last three ignores it, and drops it when it writes the row.
//!
//! | bytes | field after the checkpoint |
//! |---|---|
//! | 1 + n | 3, and the transactions (`transaction/spans.rs`) |
//! | 1 + n | 2, and the compaction state (`compaction/state.rs`) |
//! | 1 | 1, for this kind of index |
//! | 4 + n x 24 | spans: end offset, highest timestamp, largest lead (signed) |
//! | 1 + 1 | 4, and the usage: 0 for records, or the purpose of the state (`usage.rs`) |
//!
//! The highest values mean unknown, as do the offsets after the last span.

use super::checkpoint::{Checkpoint, ENVELOPE, WITH_TRANSACTIONS};
use super::checkpoint_fields::encode_checkpoint;
pub use super::encoded_row::EncodedRow;
use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldVec};
use crate::WallTime;
use crate::compaction::CompactionState;
use crate::id::Offset;
use crate::transaction::Spans;
use crate::usage::Usage;

const TIMESTAMP_INDEX: u8 = 1;
const COMPACTION_STATE: u8 = 2;
const TRANSACTIONS: u8 = 3;
const USAGE: u8 = 4;
const SPAN_BYTES: usize = 24;

/// The part of a row after the checkpoint.
#[derive(Clone, Debug, Default)]
pub struct RowTail {
    pub transactions: Option<Box<Spans>>,
    pub compaction: Option<Box<CompactionState>>,
    pub spans: Vec<TimestampSpan>,
    pub usage: Usage,
}

/// Upper bounds for the batches between the previous span and `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampSpan {
    pub end: Offset,
    pub timestamp_max: WallTime,
    /// The most microseconds by which a timestamp is ahead of its append time. The highest value
    /// stands for any larger one too.
    pub lead_max: i64,
}

/// Makes `spans` end at or below `end`.
pub fn truncate_spans(spans: &mut Vec<TimestampSpan>, end: Offset) {
    let last = spans.partition_point(|span| span.end < end);
    spans.truncate(if end == Offset::ZERO { 0 } else { last + 1 });
    if let Some(span) = spans.get_mut(last) {
        span.end = end;
    }
}

/// Encodes a row. Offsets beyond the checkpoint's end may be used again, so they are not indexed.
pub fn encode_row(checkpoint: &Checkpoint, tail: RowTail) -> EncodedRow {
    let RowTail { transactions, compaction, mut spans, usage } = tail;
    let envelope = if transactions.is_some() { WITH_TRANSACTIONS } else { ENVELOPE };
    encode_checkpoint(envelope, checkpoint, |fields| {
        if let Some(transactions) = transactions {
            fields.u8(TRANSACTIONS);
            transactions.encode(fields);
        }
        if let Some(state) = compaction {
            fields.u8(COMPACTION_STATE);
            state.encode(fields);
        }
        truncate_spans(&mut spans, checkpoint.next_offset);
        if !spans.is_empty() {
            encode_spans(fields, &spans);
        }
        if let Some(usage) = usage.to_byte() {
            fields.u8(USAGE);
            fields.u8(usage);
        }
    })
}

fn encode_spans(fields: &mut FieldVec, spans: &[TimestampSpan]) {
    fields.u8(TIMESTAMP_INDEX);
    fields.count(spans.len());
    for span in spans {
        fields.u64(span.end.0);
        fields.u64(span.timestamp_max.0);
        fields.u64(span.lead_max.cast_unsigned());
    }
}

/// Decodes the part of a row after the checkpoint.
pub fn tail_of_row(row: &[u8]) -> Result<RowTail, FormatError> {
    let start = WITH_TRANSACTIONS.or_earlier(row).wrapped_bytes(row)?;
    let mut fields = FieldReader::at(row.get(start..).unwrap_or_default(), 0, Structure::Table);
    let transactions = decode_part(&mut fields, TRANSACTIONS, Spans::decode)?;
    let compaction = decode_part(&mut fields, COMPACTION_STATE, CompactionState::decode)?;
    let spans = decode_spans(&mut fields)?;
    let usage = decode_part(&mut fields, USAGE, decode_usage)?.map_or(Usage::Unknown, |it| *it);
    Ok(RowTail { transactions, compaction, spans, usage })
}

fn decode_usage(fields: &mut FieldReader<'_>) -> Result<Usage, FormatError> {
    let byte = fields.u8()?;
    Usage::from_byte(byte).ok_or_else(|| fields.refuse("usage", byte.into()))
}

/// Decodes the next part if it is of this `kind`.
fn decode_part<T>(
    fields: &mut FieldReader<'_>,
    kind: u8,
    decode: fn(&mut FieldReader<'_>) -> Result<T, FormatError>,
) -> Result<Option<Box<T>>, FormatError> {
    if fields.rest().first() != Some(&kind) {
        return Ok(None);
    }
    fields.u8()?;
    Ok(Some(Box::new(decode(fields)?)))
}

fn decode_spans(fields: &mut FieldReader<'_>) -> Result<Vec<TimestampSpan>, FormatError> {
    if fields.rest().first() != Some(&TIMESTAMP_INDEX) {
        return Ok(Vec::new());
    }
    fields.u8()?;
    let spans = fields.list(SPAN_BYTES, |fields| {
        let end = Offset(fields.u64()?);
        let timestamp_max = WallTime(fields.u64()?);
        Ok(TimestampSpan { end, timestamp_max, lead_max: fields.u64()?.cast_signed() })
    })?;
    if spans.is_sorted_by_key(|span| span.end) {
        Ok(spans)
    } else {
        Err(fields.refuse("order of the timestamp index", spans.len() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_keeps_its_bytes() {
        let span = |end, lead_max| TimestampSpan {
            end: Offset(end),
            timestamp_max: WallTime(77),
            lead_max,
        };
        let spans = vec![span(5, -3), span(1 << 40, i64::MAX)];
        let mut fields = FieldVec::default();

        encode_spans(&mut fields, &spans);

        crate::assert_golden("timestamp_index.v1.bin", &fields.bytes);
        let decode = |bytes| decode_spans(&mut FieldReader::at(bytes, 0, Structure::Table));
        assert_eq!(decode(&fields.bytes), Ok(spans));
        assert!(decode(&fields.bytes[..30]).is_err());
    }

    #[test]
    fn usage_keeps_its_bytes_at_the_end_of_the_row() {
        let checkpoint = crate::checkpoint::tests::checkpoint(1);
        let usage = Usage::State(crate::usage::Purpose::Groups);

        let row = encode_row(&checkpoint, RowTail { usage, ..RowTail::default() });

        assert_eq!(row.whole(), [&checkpoint.encode()[..], &[4, 3]].concat());
        assert_eq!(tail_of_row(&row.whole()).unwrap().usage, usage);
        assert_eq!(tail_of_row(&checkpoint.encode()).unwrap().usage, Usage::Unknown);
    }
}
