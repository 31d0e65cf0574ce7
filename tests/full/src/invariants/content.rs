//! Derives the bytes of each batch from its name, so that a reader can identify a batch and verify
//! its contents.

use std::ops::Range;

use fastrand::Rng;
use palisade_engine::error::ReadError;
use palisade_engine::{Partition, Read, RecordBatch, StoredBatch};

use super::history::{BatchName, PlacedBatch};

/// The maximum number of records in a batch.
const RECORDS_MAX: u32 = 4;

/// Ordinary records are shorter than this.
const SHORT_BYTES: usize = 400;

/// One in this many batches is large, so that segments fill up.
const LONG_ONE_OF: u32 = 12;

/// The size limit of the records in a large batch.
const LONG_BYTES: usize = 12 << 10;

/// The clients from this number on send larger and more frequent large batches, which fill the
/// journal's bulk files.
pub(crate) const BULK_CLIENT_FIRST: u32 = 1_000;
const BULK_ONE_OF: u32 = 5;
const BULK_BYTES: Range<usize> = 32 << 10..60 << 10;

/// The size of the batch name at the start of the first record.
const NAME_BYTES: usize = 8;

/// The size of each read when a whole log is read.
const READ_BYTES: usize = 64 << 10;

/// Builds the batch with this name.
#[expect(clippy::missing_panics_doc, reason = "the records are small")]
#[must_use]
pub fn batch_of(name: BatchName) -> RecordBatch {
    let mut batch = RecordBatch::builder();
    for record in records_of(name) {
        batch.push(&record).expect("the records fit in a batch");
    }
    batch.finish()
}

fn records_of(name: BatchName) -> impl Iterator<Item = Vec<u8>> {
    let seed = u64::from(name.client) << 32 | u64::from(name.number);
    let mut random = Rng::with_seed(seed);
    let (records_max, sizes) = if name.client >= BULK_CLIENT_FIRST && random.u32(..BULK_ONE_OF) == 0
    {
        (1, BULK_BYTES)
    } else if random.u32(..LONG_ONE_OF) == 0 {
        (RECORDS_MAX, NAME_BYTES..LONG_BYTES)
    } else {
        (RECORDS_MAX, NAME_BYTES..SHORT_BYTES)
    };
    (0..random.u32(1..=records_max)).map(move |record| {
        let mut bytes = vec![0; random.usize(sizes.clone())];
        random.fill(&mut bytes);
        if record == 0 {
            bytes[..NAME_BYTES].copy_from_slice(&seed.to_le_bytes());
        }
        bytes
    })
}

/// Identifies a stored batch and its offsets.
#[must_use]
pub fn placed(stored: &StoredBatch) -> PlacedBatch {
    PlacedBatch {
        batch: name_of(stored),
        start: stored.base_offset().0,
        end: stored.next_offset().0,
        epoch: stored.epoch(),
    }
}

/// Returns the log start, the committed offset and the batches between them. It starts again if the
/// log is trimmed meanwhile.
///
/// # Errors
///
/// A read has failed.
pub async fn read_whole(partition: &Partition) -> Result<(u64, u64, Vec<PlacedBatch>), ReadError> {
    let end = partition.watermarks().committed;
    let mut committed = end;
    let mut log_start = partition.watermarks().log_start;
    let mut from = log_start;
    let mut batches = Vec::new();
    while from < end {
        match partition.read(Read { bytes_max: READ_BYTES, ..Read::from(from) }).await {
            Ok(answer) => {
                batches.extend(answer.batches.iter().map(placed));
                from = answer.next_offset;
                committed = answer.watermarks.committed;
            }
            Err(ReadError::BelowLogStart { log_start: trimmed, .. }) => {
                log_start = trimmed;
                from = trimmed.min(end);
                batches.clear();
            }
            Err(error) => return Err(error),
        }
    }
    Ok((log_start.0, committed.0, batches))
}

/// The name of a stored batch, or `None` if any record differs from what its client sent.
fn name_of(stored: &StoredBatch) -> Option<BatchName> {
    let stored = stored.whole();
    let (_, first) = stored.iter().next()?;
    let (seed, _) = first.split_first_chunk::<NAME_BYTES>()?;
    let [client, number] = halves(u64::from_le_bytes(*seed));
    let name = BatchName { client, number };
    stored.iter().map(|(_, record)| record).eq(records_of(name)).then_some(name)
}

fn halves(number: u64) -> [u32; 2] {
    let [a, b, c, d, e, f, g, h] = number.to_be_bytes();
    [u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes([e, f, g, h])]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_contents_depend_only_on_the_name() {
        let name = BatchName { client: 3, number: 7 };
        let other = BatchName { client: 3, number: 8 };

        assert_eq!(batch_of(name).payload(), batch_of(name).payload());
        assert_ne!(batch_of(name).payload(), batch_of(other).payload());
    }
}
