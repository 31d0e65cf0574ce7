//! A record that was received from a queue.

use bytes::Bytes;
use palisade_engine::queue::Receipt;
use palisade_engine::{Record, WallTime};
use palisade_sidecar_metadata::wire::consumers::{ConsumerResponse, DeliveryHead};

use crate::data_client::unexpected;
use crate::error::ClientError;

/// A record that is locked for this consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueRecord {
    /// The receipt that settles the record. It also tells the partition and the offset.
    pub receipt: Receipt,
    /// The number of this delivery, from 1.
    pub deliveries: u32,
    /// The server's append time, in microseconds since the Unix epoch.
    pub append_time_us: u64,
    /// The producer's timestamp in microseconds since the Unix epoch, or 0 if unknown.
    pub timestamp_us: u64,
    /// The key, if the record has one.
    pub key: Option<Vec<u8>>,
    /// The headers, in order.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The value.
    pub value: Bytes,
}

impl QueueRecord {
    /// Passes the key, the headers, the timestamp and the value to `use_record` as one [`Record`].
    pub fn with_record<T>(&self, use_record: impl FnOnce(&Record<'_>) -> T) -> T {
        let headers: Vec<_> =
            self.headers.iter().map(|(name, value)| (name.as_str(), &value[..])).collect();
        let record = Record::new(&self.value)
            .with_headers(&headers)
            .with_timestamp(WallTime(self.timestamp_us));
        use_record(&self.key.as_deref().map_or(record, |key| record.with_key(key)))
    }

    /// Verifies the values of a response, and splits them among its records.
    pub(crate) fn cut(
        response: ConsumerResponse,
        mut values: Bytes,
    ) -> Result<Vec<QueueRecord>, ClientError> {
        let ConsumerResponse::Deliveries { records, values_crc } = response else {
            return Err(unexpected("deliveries"));
        };
        let bytes: u64 = records.iter().map(|head| u64::from(head.value_bytes)).sum();
        if bytes != values.len() as u64 || crc32fast::hash(&values) != values_crc {
            return Err(unexpected("values that match their sizes and their checksum"));
        }
        let record = |head: DeliveryHead| QueueRecord {
            receipt: Receipt::from_bytes(head.receipt),
            deliveries: head.deliveries,
            append_time_us: head.append_time_us,
            timestamp_us: head.timestamp_us,
            key: head.key,
            headers: head.headers,
            value: values.split_to(head.value_bytes as usize),
        };
        Ok(records.into_iter().map(record).collect())
    }
}
