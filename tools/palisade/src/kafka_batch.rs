//! Shows the records inside a batch of `palisade-kafka`, which is opaque to the engine.

use std::ops::ControlFlow;

use palisade_engine::{Record, RecordLayout, WallTime};
use palisade_kafka_records::{Batch, Headers};

use crate::output::RecordLine;

/// A record to print.
pub(crate) struct Shown<'a> {
    pub(crate) offset: u64,
    pub(crate) record: Record<'a>,
    /// Whether the record is a tombstone, which is Kafka's null value.
    is_null: bool,
    /// A Kafka record can have millions of headers, so they are not collected for `record`.
    kafka_headers: Option<Headers<'a>>,
}

impl<'a> Shown<'a> {
    pub(crate) fn to_json(&self, partition: u32, time_us: u64) -> RecordLine<'a> {
        let mut line = RecordLine::new(partition, self.offset, time_us, self.record);
        line.is_null = self.is_null;
        line.kafka_headers.clone_from(&self.kafka_headers);
        line
    }
}

/// Calls `show` for a batch's records from the offset `from` on. The batch takes `count` offsets.
/// An opaque batch of another protocol counts as one record, even if it starts below `from`.
pub(crate) fn for_each_record<'a, B>(
    (layout, count): (RecordLayout, u32),
    records: impl Iterator<Item = (u64, Record<'a>)>,
    from: u64,
    mut show: impl FnMut(Shown<'_>) -> std::io::Result<ControlFlow<B>>,
) -> std::io::Result<ControlFlow<B>> {
    let is_opaque = layout == RecordLayout::Opaque;
    for (offset, record) in records.filter(|(offset, _)| *offset >= from || is_opaque) {
        let kafka = is_opaque.then(|| Batch::parse_compacted(record.value()).ok()).flatten();
        let flow = match kafka.filter(|batch| batch.span() <= count) {
            Some(batch) => show_kafka(batch, offset, from, &mut show)?,
            None => {
                show(Shown { offset, record, is_null: record.is_tombstone(), kafka_headers: None })?
            }
        };
        if flow.is_break() {
            return Ok(flow);
        }
    }
    Ok(ControlFlow::Continue(()))
}

fn show_kafka<B>(
    batch: Batch<'_>,
    base_offset: u64,
    from: u64,
    mut show: impl FnMut(Shown<'_>) -> std::io::Result<ControlFlow<B>>,
) -> std::io::Result<ControlFlow<B>> {
    let invalid = |error| std::io::Error::other(format!("the batch at {base_offset}: {error}"));
    let body = batch.body().map_err(invalid)?;
    for kafka in body.records() {
        let kafka = kafka.map_err(invalid)?;
        let offset = base_offset + u64::from(kafka.offset_delta);
        if offset < from {
            continue;
        }
        let time = WallTime(kafka.timestamp.max(0).unsigned_abs().saturating_mul(1000));
        let record = Record::new(kafka.value.unwrap_or_default());
        let record = record.with_timestamp(time);
        let record = kafka.key.map_or(record, |key| record.with_key(key));
        let is_null = kafka.value.is_none();
        let flow = show(Shown { offset, record, is_null, kafka_headers: Some(kafka.headers) })?;
        if flow.is_break() {
            return Ok(flow);
        }
    }
    Ok(ControlFlow::Continue(()))
}

#[cfg(test)]
mod tests {
    use palisade_kafka_records::BatchBuilder;
    use serde_json::{Value, json};

    use super::*;

    /// Returns the offset, the key and the value of what is shown for an opaque batch at offset 10.
    fn shown(payload: &[u8], from: u64) -> Vec<Value> {
        let mut lines = Vec::new();
        let show = |shown: Shown<'_>| {
            let line = json!(shown.to_json(0, 0));
            lines.push(json!([line["offset"], line["key"], line["record"]]));
            Ok(ControlFlow::<()>::Continue(()))
        };
        let records = [(10, Record::new(payload))].into_iter();
        assert!(
            for_each_record((RecordLayout::Opaque, 3), records, from, show).unwrap().is_continue()
        );
        lines
    }

    #[test]
    fn kafka_headers_are_printed_without_being_collected() {
        let mut batch = BatchBuilder::default();
        batch.push(1, None, Some(b"value"), std::iter::repeat_n(("name", &b"text"[..]), 3));
        let payload = batch.finish();
        let records = [(10, Record::new(&payload))].into_iter();
        let show = |shown: Shown<'_>| {
            assert_eq!(shown.record.headers().count(), 0);
            Ok(ControlFlow::Break(json!(shown.to_json(0, 0))))
        };

        let line = for_each_record((RecordLayout::Opaque, 1), records, 0, show).unwrap();

        let headers = vec![json!({ "name": "name", "value": "text" }); 3];
        assert_eq!(line.break_value().unwrap()["headers"], json!(headers));
    }

    #[test]
    fn only_kafka_batches_are_split_into_records() {
        let mut batch = BatchBuilder::default();
        for value in [Some(&b"first"[..]), Some(b"second"), None] {
            batch.push(1, Some(b"k"), value, [].into_iter());
        }

        assert_eq!(
            shown(&batch.finish(), 11),
            [json!([11, "k", "second"]), json!([12, "k", null])]
        );
        assert_eq!(shown(b"other", 11), [json!([10, null, "other"])]);
    }
}
