//! Builds the batches that take the place of those from which records were removed.

use std::ops::Range;

use bytes::Bytes;

use crate::encoding::push_skip;
use crate::id::{Epoch, Offset};
use crate::transaction::{self, Role};
use crate::{
    BATCH_HEADER_BYTES, BatchError, BatchHeader, BatchKind, BatchStamp, Compression, Encoding,
    Producer, RECORDS_PER_BATCH_MAX, RecordBatch, RecordLayout, StoredBatch, WallTime,
};

/// Consecutive offsets of one epoch without records. It has the append time of the first.
#[derive(Clone, Copy, Debug)]
pub struct Gap {
    stamp: BatchStamp,
    records: u32,
}

impl Gap {
    /// The gap for all of `batch`. One that keeps its producer is never joined with another.
    #[must_use]
    pub fn replacing(batch: &StoredBatch, keeps_producer: bool) -> Gap {
        let producer = if keeps_producer { batch.producer() } else { Producer::default() };
        let stamp = BatchStamp { producer, client_time: WallTime::UNKNOWN, ..batch.header().stamp };
        Gap { stamp, records: batch.records() }
    }

    /// Returns the gaps for `offsets` of one epoch, whose batches were not read.
    pub fn covering(
        offsets: Range<Offset>,
        epoch: Epoch,
        append_time: WallTime,
    ) -> impl Iterator<Item = Gap> {
        let end = offsets.end.0;
        (offsets.start.0..end).step_by(RECORDS_PER_BATCH_MAX as usize).map(move |start| {
            let base_offset = Offset(start);
            let records = u32::try_from(end - start).unwrap_or(u32::MAX).min(RECORDS_PER_BATCH_MAX);
            Gap {
                stamp: BatchStamp { base_offset, epoch, append_time, ..Default::default() },
                records,
            }
        })
    }

    /// Returns the part of a gap within `offsets`, which follows a batch of `previous_time`. Any
    /// other batch is returned as it is, and so is a gap outside of `offsets`.
    #[must_use]
    pub fn clip(
        batch: StoredBatch,
        offsets: Range<Offset>,
        previous_time: WallTime,
    ) -> StoredBatch {
        let start = offsets.start.max(batch.base_offset());
        let end = offsets.end.min(batch.next_offset());
        let records = u32::try_from(end.0.saturating_sub(start.0)).expect("it is part of a batch");
        if batch.encoding().layout != RecordLayout::Gap || [0, batch.records()].contains(&records) {
            return batch;
        }
        let append_time = batch.append_time().max(previous_time);
        let stamp =
            BatchStamp { base_offset: start, append_time, ..Gap::replacing(&batch, false).stamp };
        Gap { stamp, records }.to_batch()
    }

    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        self.stamp.base_offset..Offset(self.stamp.base_offset.0 + u64::from(self.records))
    }

    /// Extends the gap by the following one. Returns `false` if they must stay apart.
    pub fn join(&mut self, next: &Gap) -> bool {
        let fits = self.stamp.epoch == next.stamp.epoch
            && [self.stamp.producer.id, next.stamp.producer.id] == [0, 0]
            && self.records + next.records <= RECORDS_PER_BATCH_MAX;
        if fits {
            self.records += next.records;
        }
        fits
    }

    #[must_use]
    pub fn to_batch(self) -> StoredBatch {
        build(Encoding::of(RecordLayout::Gap), &[], self.records, &self.stamp)
    }
}

/// Returns a keyed or sparse batch without the records for which `keep` has `false`.
pub fn sparse_batch(batch: &StoredBatch, keep: &[bool]) -> Result<StoredBatch, BatchError> {
    let count = |from: Offset, to: Offset| u32::try_from(to.0 - from.0).expect("it is in a batch");
    let mut payload = Vec::new();
    let mut next = batch.base_offset();
    for ((offset, record), _) in batch.full_records()?.zip(keep).filter(|(_, keep)| **keep) {
        push_skip(&mut payload, count(next, offset));
        payload.extend(
            u32::try_from(record.encoded_bytes()?).expect("it is in a batch").to_le_bytes(),
        );
        record.encode(&mut payload);
        next = Offset(offset.0 + 1);
    }
    push_skip(&mut payload, count(next, batch.next_offset()));
    let mut encoding = Encoding::of(RecordLayout::Sparse);
    let compression = batch.encoding().compression;
    if compression != Compression::None {
        let compressed = compression.compress(&payload)?;
        if compressed.len() < payload.len() {
            (payload, encoding.compression) = (compressed, compression);
        }
    }
    Ok(build(encoding, &payload, batch.records(), &batch.header().stamp))
}

/// Returns an opaque batch with another payload for the same offsets.
pub fn opaque_batch(batch: &StoredBatch, payload: Bytes) -> Result<StoredBatch, BatchError> {
    let checked = RecordBatch::opaque(payload, batch.records())?;
    Ok(build(checked.encoding(), checked.payload(), batch.records(), &batch.header().stamp))
}

/// Returns a batch of data as if it had been appended outside a transaction, and any other batch
/// with a role as a gap.
#[must_use]
pub fn without_role(batch: &StoredBatch) -> StoredBatch {
    match batch.role() {
        None => batch.clone(),
        Some(Role::Data(_)) => {
            let header = batch.header();
            let bytes = batch.bytes().to_vec();
            seal(bytes, batch.encoding(), header.records, header.payload_crc, &header.stamp)
        }
        Some(_) => Gap::replacing(batch, false).to_batch(),
    }
}

fn build(encoding: Encoding, payload: &[u8], records: u32, stamp: &BatchStamp) -> StoredBatch {
    let bytes = [&[0; BATCH_HEADER_BYTES], payload].concat();
    seal(bytes, encoding, records, crc32fast::hash(payload), stamp)
}

/// Writes the header of a batch without a role.
fn seal(
    mut bytes: Vec<u8>,
    encoding: Encoding,
    records: u32,
    payload_crc: u32,
    stamp: &BatchStamp,
) -> StoredBatch {
    let content = (BatchKind::Records, encoding, transaction::NONE);
    BatchHeader::write_encoded(&mut bytes, content, records, payload_crc, stamp);
    let header = BatchHeader::decode_own(&bytes).expect("the fields come from a valid batch");
    StoredBatch::from_checked(bytes.into(), header)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{OwnedRecords, Record};

    /// Offsets 10 to 17 with the keys 0 to 7.
    fn whole() -> StoredBatch {
        let mut builder = RecordBatch::builder();
        (0..8).for_each(|key| builder.push_record(&Record::new(b"v").with_key(&[key])).unwrap());
        let batch = builder.finish();
        let stamp = BatchStamp { base_offset: Offset(10), ..BatchStamp::default() };
        build(batch.encoding(), batch.payload(), 8, &stamp)
    }

    #[test]
    fn new_layouts_keep_their_bytes() {
        crate::assert_golden(
            "sparse-batch-v3.bin",
            sparse_batch(&whole(), &[false, false, true]).unwrap().bytes(),
        );
        crate::assert_golden(
            "gap-batch-v3.bin",
            Gap::replacing(&whole(), false).to_batch().bytes(),
        );
    }

    proptest! {
        #[test]
        fn survivors_keep_their_offsets(passes: [[bool; 8]; 2]) {
            let mut batch = whole();
            let mut expected = Vec::from_iter((10..18).zip(0..8));
            for keep in passes {
                batch = StoredBatch::decode(sparse_batch(&batch, &keep).unwrap().bytes()).unwrap();
                let mut keep = keep.into_iter();
                expected.retain(|_| keep.next().unwrap());
            }

            let records = batch.full_records().unwrap();
            let borrowed = records.map(|(at, it)| (at.0, it.key().unwrap()[0]));
            let owned = OwnedRecords::new(batch.clone()).unwrap();
            prop_assert!(borrowed.eq(expected.clone()));
            prop_assert!(owned.map(|it| (it.offset().0, it.key().unwrap()[0])).eq(expected));
        }

        #[test]
        fn wrong_skips_never_give_an_offset_outside_the_batch(skips in [0..5u32, 0..5, 0..5]) {
            let mut payload = Vec::new();
            for skip in skips {
                push_skip(&mut payload, skip);
                payload.extend(&whole().payload()[..18]);
            }

            let stamp = whole().header().stamp;
            let batch = build(Encoding::of(RecordLayout::Sparse), &payload, 8, &stamp);

            prop_assert_eq!(batch.check_payload().is_ok(), skips.iter().sum::<u32>() == 5);
            prop_assert!(batch.iter().all(|(offset, _)| (10..18).contains(&offset.0)));
        }
    }
}
