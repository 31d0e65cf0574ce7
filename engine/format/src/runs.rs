//! The batches of a read, before they are decoded.
//!
//! Batches that lie back to back are one *run*, and travel as one slice. A shard therefore pays for
//! no reference count and no [`StoredBatch`] of a single batch. The reader's thread decodes them.

use std::ops::Range;

use bytes::Bytes;

use crate::id::Offset;
use crate::{BatchHeader, StoredBatch};

/// The places of batches in one buffer. Their headers have been validated.
#[derive(Debug, Default)]
pub struct BatchRanges {
    runs: Vec<Range<usize>>,
    batches: usize,
    bytes: usize,
}

impl BatchRanges {
    /// Adds one batch, which lies after the others.
    #[inline]
    pub fn push(&mut self, batch: Range<usize>) {
        self.batches += 1;
        self.bytes += batch.len();
        match self.runs.last_mut() {
            Some(run) if run.end == batch.start => run.end = batch.end,
            _ => self.runs.push(batch),
        }
    }

    pub fn clear(&mut self) {
        self.runs.clear();
        (self.batches, self.bytes) = (0, 0);
    }

    pub fn is_empty(&self) -> bool {
        self.batches == 0
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The position after the last batch.
    pub fn end(&self) -> Option<usize> {
        self.runs.last().map(|run| run.end)
    }
}

/// Whole batches in order. Their headers have been validated.
#[derive(Clone, Debug, Default)]
pub struct BatchRuns {
    runs: Vec<Bytes>,
    batches: usize,
    bytes: usize,
}

impl BatchRuns {
    /// Adds batches as slices of their buffer.
    pub fn share(&mut self, buffer: &Bytes, ranges: &BatchRanges) {
        self.runs.extend(ranges.runs.iter().map(|run| buffer.slice(run.clone())));
        self.batches += ranges.batches;
        self.bytes += ranges.bytes;
    }

    /// Adds copies of batches. Each is copied alone, so that keeping one keeps no other.
    pub fn copy(&mut self, buffer: &[u8], ranges: &BatchRanges) {
        for run in &ranges.runs {
            let mut rest = &buffer[run.clone()];
            while let Some(header) = BatchHeader::first_of(rest) {
                let (batch, after) = rest.split_at(header.total_bytes());
                self.runs.push(Bytes::copy_from_slice(batch));
                rest = after;
            }
        }
        self.batches += ranges.batches;
        self.bytes += ranges.bytes;
    }

    /// Adds a batch that was built in memory.
    pub fn push(&mut self, batch: &StoredBatch) {
        self.runs.push(batch.bytes().clone());
        self.batches += 1;
        self.bytes += batch.bytes().len();
    }

    pub fn last_header(&self) -> Option<BatchHeader> {
        let mut rest = &self.runs.last()?[..];
        let mut last = None;
        while let Some(header) = BatchHeader::first_of(rest) {
            rest = &rest[header.total_bytes()..];
            last = Some(header);
        }
        last
    }

    pub fn append(&mut self, mut later: BatchRuns) {
        if self.is_empty() {
            *self = later;
            return;
        }
        self.runs.append(&mut later.runs);
        self.batches += later.batches;
        self.bytes += later.bytes;
    }

    /// The number of batches.
    pub fn len(&self) -> usize {
        self.batches
    }

    pub fn is_empty(&self) -> bool {
        self.batches == 0
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn decode(self) -> Vec<StoredBatch> {
        self.decode_intact(0).0
    }

    /// Decodes the batches, and verifies the payloads of the first `unchecked` ones. It stops
    /// before a damaged batch, and then also returns that batch's offset.
    pub fn decode_intact(self, unchecked: usize) -> (Vec<StoredBatch>, Option<Offset>) {
        let mut batches = Vec::with_capacity(self.batches);
        for mut run in self.runs {
            while let Some(header) = BatchHeader::first_of(&run) {
                if batches.len() < unchecked && header.check_payload(&run).is_err() {
                    return (batches, Some(header.stamp.base_offset));
                }
                batches.push(StoredBatch::from_checked(run.split_to(header.total_bytes()), header));
            }
        }
        (batches, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BATCH_HEADER_BYTES, BatchKind, BatchStamp};

    const PAYLOAD: [u8; 5] = [1, 0, 0, 0, b'x'];
    const BATCH_BYTES: usize = BATCH_HEADER_BYTES + PAYLOAD.len();

    /// A buffer of four batches, and the places of all but the third.
    fn buffer_with_a_gap() -> (Vec<u8>, BatchRanges) {
        let mut buffer = vec![0; 4 * BATCH_BYTES];
        for (batch, offset) in buffer.chunks_mut(BATCH_BYTES).zip(0..) {
            batch[BATCH_HEADER_BYTES..].copy_from_slice(&PAYLOAD);
            let stamp = BatchStamp { base_offset: Offset(offset), ..BatchStamp::default() };
            BatchHeader::write(batch, BatchKind::Records, 1, crc32fast::hash(&PAYLOAD), &stamp);
        }
        let mut ranges = BatchRanges::default();
        for index in [0, 1, 3] {
            ranges.push(index * BATCH_BYTES..(index + 1) * BATCH_BYTES);
        }
        (buffer, ranges)
    }

    fn offsets_of(batches: &[StoredBatch]) -> Vec<u64> {
        batches.iter().map(|batch| batch.base_offset().0).collect()
    }

    #[test]
    fn neighbours_share_a_slice_but_no_copy() {
        let (buffer, ranges) = buffer_with_a_gap();
        let mut shared = BatchRuns::default();
        let mut copied = BatchRuns::default();

        copied.copy(&buffer, &ranges);
        shared.share(&buffer.into(), &ranges);

        assert_eq!((shared.runs.len(), copied.runs.len()), (2, 3));
        shared.append(copied);
        assert_eq!((shared.len(), shared.bytes()), (6, 6 * BATCH_BYTES));
        assert_eq!(offsets_of(&shared.decode()), [0, 1, 3, 0, 1, 3]);
    }

    #[test]
    fn decoding_stops_before_a_damaged_payload_that_it_has_to_check() {
        let (mut buffer, ranges) = buffer_with_a_gap();
        buffer[2 * BATCH_BYTES - 1] ^= 1;
        let mut runs = BatchRuns::default();
        runs.share(&buffer.into(), &ranges);

        let (batches, damaged) = runs.clone().decode_intact(2);

        assert_eq!((offsets_of(&batches), damaged), (vec![0], Some(Offset(1))));
        assert_eq!(runs.decode_intact(1).1, None);
    }
}
