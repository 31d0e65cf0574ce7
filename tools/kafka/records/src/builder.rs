//! Writes an uncompressed batch.

use bytes::BufMut;

use crate::batch::{HEADER_BYTES, LENGTH_END, MAGIC, Producer, set_crc};

/// Collects records into one batch at offset 0.
#[derive(Debug)]
pub struct BatchBuilder {
    bytes: Vec<u8>,
    /// The record that is being written, because its length comes first.
    record: Vec<u8>,
    count: i32,
    next_delta: i32,
    base_timestamp: i64,
    timestamp_max: i64,
    producer: Producer,
}

impl Default for BatchBuilder {
    fn default() -> BatchBuilder {
        BatchBuilder::of(Producer { id: -1, epoch: -1, sequence: -1 })
    }
}

impl BatchBuilder {
    /// Starts the batch of an idempotent producer.
    #[must_use]
    pub fn of(producer: Producer) -> BatchBuilder {
        let bytes = vec![0; HEADER_BYTES];
        let record = Vec::new();
        BatchBuilder {
            bytes,
            record,
            count: 0,
            next_delta: 0,
            base_timestamp: -1,
            timestamp_max: -1,
            producer,
        }
    }

    /// Adds a record. Its timestamp counts milliseconds since 1970.
    pub fn push<'a>(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl Iterator<Item = (&'a str, &'a [u8])> + Clone,
    ) {
        if self.count == 0 {
            self.base_timestamp = timestamp;
        }
        self.timestamp_max = self.timestamp_max.max(timestamp);
        let record = &mut self.record;
        record.clear();
        record.push(0);
        put_varint(record, timestamp.wrapping_sub(self.base_timestamp));
        put_varint(record, self.next_delta.into());
        put_nullable(record, key);
        put_nullable(record, value);
        put_length(record, headers.clone().count());
        for (name, value) in headers {
            put_nullable(record, Some(name.as_bytes()));
            put_nullable(record, Some(value));
        }
        put_nullable(&mut self.bytes, Some(record));
        self.count += 1;
        self.next_delta += 1;
    }

    /// Leaves the offsets before `offset_delta` without a record. Push a record afterwards.
    pub fn skip_to(&mut self, offset_delta: i32) {
        self.next_delta = self.next_delta.max(offset_delta);
    }

    /// Returns the batch.
    ///
    /// # Panics
    ///
    /// If it has no record, or exceeds 2 GiB.
    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        assert!(self.count > 0);
        self.finish_unchecked()
    }

    pub(crate) fn finish_unchecked(mut self) -> Vec<u8> {
        let length = i32::try_from(self.bytes.len() - LENGTH_END).expect("a batch is below 2 GiB");
        let mut header = &mut self.bytes[..HEADER_BYTES];
        header.put_i64(0);
        header.put_i32(length);
        header.put_i32(-1);
        header.put_u8(MAGIC);
        // The CRC and the attributes.
        header.put_bytes(0, 6);
        header.put_i32(self.next_delta.max(1) - 1);
        header.put_i64(self.base_timestamp);
        header.put_i64(self.timestamp_max);
        header.put_i64(self.producer.id);
        header.put_i16(self.producer.epoch);
        header.put_i32(self.producer.sequence);
        header.put_i32(self.count);
        set_crc(&mut self.bytes);
        self.bytes
    }
}

fn put_nullable(target: &mut Vec<u8>, bytes: Option<&[u8]>) {
    let Some(bytes) = bytes else { return put_varint(target, -1) };
    put_length(target, bytes.len());
    target.extend_from_slice(bytes);
}

fn put_length(target: &mut Vec<u8>, length: usize) {
    put_varint(target, (length as u64).cast_signed());
}

fn put_varint(target: &mut Vec<u8>, value: i64) {
    let mut zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while zigzag >= 0x80 {
        target.push(zigzag.to_le_bytes()[0] | 0x80);
        zigzag >>= 7;
    }
    target.push(zigzag.to_le_bytes()[0]);
}
