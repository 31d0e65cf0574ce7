//! Seeded records that carry a serial number, so that a misplaced record is detected.

use bytes::Bytes;
use palisade_engine::RecordBatch;

/// A generator of unique records.
#[derive(Clone, Debug)]
pub struct Workload {
    random: fastrand::Rng,
    next: u64,
}

impl Workload {
    /// Creates a generator. The same seed gives the same records.
    #[must_use]
    pub fn new(seed: u64) -> Workload {
        Workload { random: fastrand::Rng::with_seed(seed), next: 0 }
    }

    /// Generates a record of `record_bytes`, but at least the 8 bytes of its serial number.
    pub fn record(&mut self, record_bytes: usize) -> Bytes {
        let name = self.next.to_le_bytes();
        self.next += 1;
        let mut record = vec![0; record_bytes.max(name.len())];
        self.random.fill(&mut record);
        record[..name.len()].copy_from_slice(&name);
        record.into()
    }

    /// Generates one to four records of up to 3,000 bytes. Some are empty.
    pub fn some(&mut self) -> Vec<Bytes> {
        let records = self.random.usize(1..=4);
        (0..records)
            .map(|_| match self.random.u8(..8) {
                0 => Bytes::new(),
                _ => {
                    let record_bytes = self.random.usize(8..3_000);
                    self.record(record_bytes)
                }
            })
            .collect()
    }
}

/// Builds a batch from records.
#[must_use]
pub fn batch(records: &[Bytes]) -> RecordBatch {
    let mut builder = RecordBatch::builder();
    for record in records {
        builder.push(record).expect("the records fit in a batch");
    }
    builder.finish()
}
