//! Summarises the content of a producer's batches, so that input can be compared with the log in
//! constant memory. Timestamps and compression are left out, because they differ between runs.

use std::hash::{DefaultHasher, Hash, Hasher};

use palisade_engine::{Record, StoredBatch};
use palisade_sidecar::client::{BatchError, RecordBatch};

/// A summary of some batches and their sequence numbers. It is valid only within this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) batches: u64,
    pub(super) records: u64,
    /// The sum of the batches' hashes, so that they can be added in any order.
    hashes: u64,
}

impl Fingerprint {
    pub(super) fn of_input(sequence: u64, batch: &RecordBatch) -> Result<Fingerprint, BatchError> {
        let decoded = batch.clone().decompressed()?;
        Ok(Fingerprint::of(sequence, decoded.iter()?))
    }

    pub(super) fn of_stored(batch: &StoredBatch) -> Result<Fingerprint, BatchError> {
        let records = batch.full_records()?.map(|(_offset, record)| record);
        Ok(Fingerprint::of(batch.producer().sequence, records))
    }

    fn of<'a>(sequence: u64, records: impl Iterator<Item = Record<'a>>) -> Fingerprint {
        let mut hasher = DefaultHasher::new();
        let mut count = 0;
        sequence.hash(&mut hasher);
        for record in records {
            (record.key(), record.value(), record.headers().count()).hash(&mut hasher);
            record.headers().for_each(|header| header.hash(&mut hasher));
            count += 1;
        }
        Fingerprint { batches: 1, records: count, hashes: hasher.finish() }
    }

    pub(super) fn include(&mut self, other: Fingerprint) {
        self.batches += other.batches;
        self.records += other.records;
        self.hashes = self.hashes.wrapping_add(other.hashes);
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine::WallTime;

    use super::*;

    #[test]
    fn only_content_and_sequence_number_count() {
        let of = |sequence, record| Fingerprint::of(sequence, [record].into_iter());
        let record = Record::new(b"bc").with_key(b"a");

        assert_eq!(of(0, record), of(0, record.with_timestamp(WallTime(7))));
        assert_ne!(of(0, record), of(1, record));
        assert_ne!(of(0, record), of(0, Record::new(b"c").with_key(b"ab")));
        assert_ne!(of(0, record), of(0, record.with_headers(&[("name", b"")])));
    }
}
