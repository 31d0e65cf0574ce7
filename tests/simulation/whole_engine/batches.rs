//! Random batches in every encoding, and the digests by which the model knows their records.

use std::hash::Hash;
use std::sync::LazyLock;

use bytes::Bytes;
use fastrand::Rng;
use palisade_engine::{
    BATCH_BYTES_MAX, Compression, Record, RecordBatch, RecordLayout, StoredBatch, WallTime,
};

use super::plan::one_of;

/// Payloads are slices of these bytes, which is cheaper than drawing each.
static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
    let mut bytes = vec![0; 2 * BATCH_BYTES_MAX];
    Rng::with_seed(0).fill(&mut bytes);
    bytes.into()
});

pub(super) fn noise(random: &mut Rng, bytes: usize) -> Bytes {
    let start = random.usize(..BATCH_BYTES_MAX);
    NOISE.slice(start..start + bytes)
}

/// A batch, with one digest for each of its offsets.
pub(super) struct Drawn {
    pub(super) batch: RecordBatch,
    pub(super) digests: Vec<Bytes>,
}

impl Drawn {
    /// Draws a batch with about `bytes` of values.
    pub(super) fn new(random: &mut Rng, bytes: usize) -> Drawn {
        let records = one_of(random, &[1_u32, 1, 2, 5]);
        let kind = random.u8(..8);
        if kind == 0 {
            let payload = noise(random, bytes);
            let digests = vec![digest(&Record::new(&payload)); records as usize];
            let batch = RecordBatch::opaque(payload, records).expect("it fits");
            return Drawn { batch, digests };
        }
        let mut builder = RecordBatch::builder();
        let mut digests = Vec::new();
        for _ in 0..records {
            let value = noise(random, bytes / records as usize);
            let key = noise(random, 8);
            let mut record = Record::new(&value);
            let headers = [("name", &key[..3])];
            if kind < 3 {
                let timestamp = WallTime(random.u64(1..1000));
                record = record.with_key(&key).with_headers(&headers).with_timestamp(timestamp);
            }
            builder.push_record(&record).expect("it fits");
            digests.push(digest(&record));
        }
        let compression = match random.u8(..16) {
            0 if bytes < 8192 => Compression::Lz4,
            1 if bytes < 8192 => Compression::Zstd,
            _ => Compression::None,
        };
        Drawn { batch: builder.finish().compressed(compression).expect("it fits"), digests }
    }

    /// Draws a batch of exactly the largest size.
    pub(super) fn largest(random: &mut Rng) -> Drawn {
        let overhead = RecordBatch::single(b"").expect("it fits").bytes();
        let value = noise(random, BATCH_BYTES_MAX - overhead);
        let batch = RecordBatch::single(&value).expect("it fits");
        Drawn { batch, digests: vec![digest(&Record::new(&value))] }
    }
}

pub(super) fn digest(record: &Record<'_>) -> Bytes {
    let mut hasher = crc32fast::Hasher::new();
    let headers = record.headers().collect::<Vec<_>>();
    (record.value(), record.key(), headers, record.timestamp().0).hash(&mut hasher);
    Bytes::copy_from_slice(&hasher.finalize().to_le_bytes())
}

pub(super) fn digests_of(batch: &StoredBatch) -> Vec<Bytes> {
    if batch.encoding().layout == RecordLayout::Opaque {
        return vec![digest(&Record::new(&batch.payload())); batch.records() as usize];
    }
    batch.whole().full_records().expect("it decodes").map(|(_, record)| digest(&record)).collect()
}
