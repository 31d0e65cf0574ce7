//! Checks the records of a produced batch against their topic's configs. No I/O.

use std::ops::RangeInclusive;

use palisade_kafka_records::{Batch, BatchError, Compression, Record};
use palisade_sidecar::StreamRoute;
use palisade_sidecar::types::CompactionConfig;

use crate::admin::topic_config::batch_bytes_max;
use crate::wire::{ErrorCode, Failure};

/// A record may have no timestamp.
const NO_TIMESTAMP: i64 = -1;

/// The configs that Produce applies.
#[derive(Clone, Debug)]
pub(super) struct ProduceRules {
    pub(super) batch_bytes_max: usize,
    pub(super) sets_append_time: bool,
    needs_keys: bool,
    /// The largest record in a compressed batch.
    record_bytes_max: usize,
    timestamps: RangeInclusive<i64>,
}

/// Why a batch is refused.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) failure: Failure,
    /// The index of each bad record, with the rule that it breaks.
    pub(super) records: Vec<(i32, BrokenRule)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BrokenRule {
    #[error("the record is malformed")]
    Format,
    #[error("a record in a compacted topic needs a key")]
    Key,
    #[error("the record exceeds max.decompressed.message.bytes")]
    Size,
    #[error("the timestamp is further back than message.timestamp.before.max.ms allows")]
    Past,
    #[error("the timestamp is further ahead than message.timestamp.after.max.ms allows")]
    Future,
}

impl<F: Into<Failure>> From<F> for Refusal {
    fn from(failure: F) -> Refusal {
        Refusal { failure: failure.into(), records: Vec::new() }
    }
}

impl ProduceRules {
    pub(super) fn of(topic: Option<&StreamRoute>, now_ms: i64) -> ProduceRules {
        let label = |key| topic?.labels.get(key);
        let sets_append_time =
            label("kafka.message.timestamp.type").is_some_and(|it| it == "LogAppendTime");
        let limit_ms = |key| {
            let limit = label(key).or(label("kafka.message.timestamp.difference.max.ms"));
            limit.and_then(|it| it.parse::<i64>().ok()).filter(|_| !sets_append_time)
        };
        let before_ms = limit_ms("kafka.message.timestamp.before.max.ms");
        let after_ms = limit_ms("kafka.message.timestamp.after.max.ms");
        let record_bytes_max = label("kafka.max.decompressed.message.bytes");
        ProduceRules {
            batch_bytes_max: batch_bytes_max(label("kafka.max.message.bytes")),
            sets_append_time,
            needs_keys: topic.is_some_and(|it| CompactionConfig::of_labels(&it.labels).is_some()),
            record_bytes_max: record_bytes_max.and_then(|it| it.parse().ok()).unwrap_or(usize::MAX),
            timestamps: before_ms.map_or(i64::MIN, |it| now_ms.saturating_sub(it))
                ..=after_ms.map_or(i64::MAX, |it| now_ms.saturating_add(it)),
        }
    }

    /// Checks the CRC and every record, and returns the highest timestamp. A refusal names up to
    /// `named_max` records.
    pub(super) fn validate(&self, batch: &Batch<'_>, named_max: usize) -> Result<i64, Refusal> {
        batch.check_crc().map_err(invalid)?;
        let is_compressed = batch.compression() != Compression::None;
        let mut highest = NO_TIMESTAMP;
        let mut refusal = None;
        for (index, record) in (0..).zip(batch.body().map_err(invalid)?.records()) {
            let broken = match record {
                Ok(record) => {
                    highest = highest.max(record.timestamp);
                    self.broken_rule(&record, is_compressed)
                }
                Err(BatchError::Record) => Some(BrokenRule::Format),
                Err(error) => return Err(invalid(error).into()),
            };
            if let Some(rule) = broken {
                refusal.get_or_insert_with(|| rule.refusal(index)).add(index, rule, named_max);
            }
        }
        refusal.map_or(Ok(highest), Err)
    }

    fn broken_rule(&self, record: &Record<'_>, is_compressed: bool) -> Option<BrokenRule> {
        if self.needs_keys && record.key.is_none() {
            Some(BrokenRule::Key)
        } else if is_compressed && record.encoded_bytes() > self.record_bytes_max {
            Some(BrokenRule::Size)
        } else if self.timestamps.contains(&record.timestamp) || record.timestamp == NO_TIMESTAMP {
            None
        } else if record.timestamp < *self.timestamps.start() {
            Some(BrokenRule::Past)
        } else {
            Some(BrokenRule::Future)
        }
    }
}

impl BrokenRule {
    fn refusal(self, index: i32) -> Refusal {
        ErrorCode::INVALID_RECORD.because(format!("record {index} of the batch: {self}")).into()
    }
}

impl Refusal {
    fn add(&mut self, index: i32, rule: BrokenRule, named_max: usize) {
        // As in Kafka, one bad timestamp decides the code.
        if matches!(rule, BrokenRule::Past | BrokenRule::Future) {
            self.failure.code = ErrorCode::INVALID_TIMESTAMP;
        }
        if self.records.len() < named_max {
            self.records.push((index, rule));
        }
    }
}

pub(super) fn invalid(error: BatchError) -> Failure {
    let code = match error {
        BatchError::Truncated | BatchError::Crc | BatchError::Decompression => {
            ErrorCode::CORRUPT_MESSAGE
        }
        BatchError::Codec(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        BatchError::TooLarge => ErrorCode::MESSAGE_TOO_LARGE,
        _ => ErrorCode::INVALID_RECORD,
    };
    code.because(error)
}

#[cfg(test)]
mod tests {
    use palisade_kafka_records::BatchBuilder;

    use super::*;

    #[test]
    fn refusal_names_each_bad_record_up_to_a_limit() {
        let rules =
            ProduceRules { needs_keys: true, timestamps: 10..=20, ..ProduceRules::of(None, 0) };
        let mut builder = BatchBuilder::default();
        for (timestamp, has_key) in [(10, true), (20, false), (9, true), (-1, true), (21, true)] {
            builder.push(timestamp, has_key.then_some(b"k"), None, [].into_iter());
        }
        let bytes = builder.finish();
        let batch = Batch::parse(&bytes).unwrap();

        let refusal = rules.validate(&batch, 9).unwrap_err();

        assert_eq!(refusal.failure.code, ErrorCode::INVALID_TIMESTAMP);
        let expected = [(1, BrokenRule::Key), (2, BrokenRule::Past), (4, BrokenRule::Future)];
        assert_eq!(refusal.records, expected);
        assert_eq!(rules.validate(&batch, 2).unwrap_err().records, expected[..2]);
        assert_eq!(ProduceRules::of(None, 0).validate(&batch, 9).unwrap(), 21);
    }
}
