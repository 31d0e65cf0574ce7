//! Chooses the partition and the batch of each append, for loads with mixed sizes or a skew.

use std::sync::atomic::{AtomicU64, Ordering};

use palisade_cli::bench::{BatchSize, Skew};
use palisade_engine::BATCH_BYTES_MAX;
use palisade_engine_format::GROUP_HEADER_BYTES;

use super::appender::{Append, Batch};
use crate::outcome::UsageError;

/// The batch sizes of `mix`, each with its number in every 31 batches.
const MIX: [(u64, usize); 5] =
    [(100, 16), (4 << 10, 8), (16 << 10, 4), (128 << 10, 2), (1 << 20, 1)];

/// The batches of a load. Each entry is equally frequent.
pub(super) struct Batches(Vec<Batch>);

impl Batches {
    /// Builds batches of as many records of `record_bytes` as fit, or of one smaller record.
    pub(super) fn new(size: BatchSize, record_bytes: u64) -> anyhow::Result<Batches> {
        let sizes = match size {
            BatchSize::Bytes(bytes) => &[(bytes, 1)][..],
            BatchSize::Mix => &MIX,
        };
        let mut batches = Vec::new();
        for &(bytes, count) in sizes {
            let record_bytes = record_bytes.min(bytes);
            let Ok(batch) = Batch::new(bytes / record_bytes, record_bytes) else {
                anyhow::bail!(UsageError(format!(
                    "a batch of {size} with records of {record_bytes} bytes is too large; the \
                     limit is {BATCH_BYTES_MAX} bytes, including its framing"
                )));
            };
            batches.extend(std::iter::repeat_n(batch, count));
        }
        Ok(Batches(batches))
    }

    /// The mean bytes of a batch's records.
    pub(super) fn mean_record_bytes(&self) -> u64 {
        self.0.iter().map(|batch| batch.record_bytes).sum::<u64>() / self.0.len() as u64
    }

    /// The mean size of a write with one batch.
    pub(super) fn mean_group_bytes(&self) -> usize {
        let bytes: usize = self.0.iter().map(|batch| batch.records.bytes()).sum();
        bytes / self.0.len() + GROUP_HEADER_BYTES
    }
}

/// A sequence of appends that is the same in every run. The threads of a load share it.
pub(super) struct Traffic<'a> {
    batches: &'a Batches,
    partitions: usize,
    /// With a skew, the sum of the weights up to and including each partition.
    cumulative_weights: Vec<u64>,
    taken: AtomicU64,
}

impl<'a> Traffic<'a> {
    pub(super) fn new(batches: &'a Batches, partitions: usize, skew: Skew) -> Traffic<'a> {
        let add_weight = |sum: &mut u64, rank: u64| {
            *sum += (1 << 40) / rank;
            Some(*sum)
        };
        let cumulative_weights = match skew {
            Skew::Even => Vec::new(),
            Skew::Zipf => (1..=partitions as u64).scan(0, add_weight).collect(),
        };
        Traffic { batches, partitions, cumulative_weights, taken: AtomicU64::new(0) }
    }

    pub(super) fn next(&self) -> Append<'a> {
        let number = self.taken.fetch_add(1, Ordering::Relaxed);
        // Consecutive seeds start with similar values, so the seeds are spread out.
        let mut random = fastrand::Rng::with_seed(number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let partition = match self.cumulative_weights.last() {
            Some(&total) => {
                let drawn = random.u64(..total);
                self.cumulative_weights.partition_point(|&sum| sum <= drawn)
            }
            None => usize::try_from(number % self.partitions as u64).expect("it is an index"),
        };
        Append { partition, batch: &self.batches.0[random.usize(..self.batches.0.len())] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_get_their_shares() {
        let batches = Batches::new(BatchSize::Bytes(100), 1024).unwrap();
        for (skew, percents) in [(Skew::Even, [25; 4]), (Skew::Zipf, [48, 24, 16, 12])] {
            let traffic = Traffic::new(&batches, 4, skew);
            let mut counts = [0; 4];

            (0..100_000).for_each(|_| counts[traffic.next().partition] += 1);

            assert_eq!(counts.map(|count| (count + 500) / 1_000), percents);
        }
    }

    #[test]
    fn mix_has_its_mean_size() {
        let batches = Batches::new(BatchSize::Mix, 1024).unwrap();
        let traffic = Traffic::new(&batches, 31, Skew::Even);

        let bytes: u64 = (0..100_000).map(|_| traffic.next().batch.record_bytes).sum();

        assert_eq!(batches.mean_record_bytes(), 45_504);
        assert!((bytes / 100_000).abs_diff(45_504) < 2_000, "{bytes}");
    }
}
