//! Reads everything back and compares it, record by record, with what was acknowledged.

use std::iter::Peekable;
use std::time::Duration;

use anyhow::{Context, ensure};
use indicatif::ProgressBar;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::client::DataClient;

use super::input::Input;
use super::load::{AckHistory, Acknowledged};

/// The maximum size of one read.
const READ_BYTES: usize = 1 << 20;

/// The results of reading back.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct VerifyStats {
    /// Acknowledged records that were found at their offset with the same bytes.
    pub(crate) records: u64,
    /// Acknowledged records that are missing or changed.
    pub(crate) lost: u64,
    /// Records at offsets that were never acknowledged. Every append of the demo is acknowledged,
    /// so these can only be duplicates.
    pub(crate) duplicated: u64,
    pub(crate) elapsed: Duration,
}

/// Reads each partition from its first offset to its end and compares it with what was
/// acknowledged.
pub(crate) async fn verify(
    client: &DataClient,
    stream: &str,
    input: &Input,
    history: &mut AckHistory,
    progress: &ProgressBar,
) -> anyhow::Result<VerifyStats> {
    let started = SystemClock.now();
    let reads = (0_u32..).zip(history.partitions()).map(|(partition, acknowledged)| {
        verify_partition(client, stream, partition, input, acknowledged, progress)
    });
    let mut all = VerifyStats::default();
    for found in futures_util::future::try_join_all(reads).await? {
        all.records += found.records;
        all.lost += found.lost;
        all.duplicated += found.duplicated;
    }
    all.elapsed = SystemClock.now().elapsed_for_holder(started);
    Ok(all)
}

async fn verify_partition(
    client: &DataClient,
    stream: &str,
    partition: u32,
    input: &Input,
    acknowledged: &[Acknowledged],
    progress: &ProgressBar,
) -> anyhow::Result<VerifyStats> {
    let expected = acknowledged.iter().flat_map(|batch| {
        (batch.base_offset..).zip(&batch.record_numbers).map(|(offset, number)| (offset, *number))
    });
    let mut comparison = Comparison { expected: expected.peekable(), found: Default::default() };
    let mut next = 0;
    loop {
        let watermarks = client
            .watermarks(stream, partition)
            .await
            .with_context(|| format!("asking {stream}/{partition} for its watermarks"))?;
        if next == watermarks.committed {
            break;
        }
        let read = client
            .read(stream, partition, next, READ_BYTES, Duration::ZERO)
            .await
            .with_context(|| format!("reading {stream}/{partition} from offset {next}"))?;
        ensure!(read.next_offset > next, "{stream}/{partition}: nothing to read at offset {next}");
        for batch in &read.batches {
            for (offset, record) in batch.records().filter(|(offset, _)| *offset >= next) {
                comparison.take(offset, |number| record == input.record(number as usize));
                progress.inc(1);
            }
        }
        next = read.next_offset;
    }
    Ok(comparison.finish())
}

/// Compares the acknowledged records with the stored ones. Both come in offset order.
struct Comparison<E: Iterator<Item = (u64, u32)>> {
    expected: Peekable<E>,
    found: VerifyStats,
}

impl<E: Iterator<Item = (u64, u32)>> Comparison<E> {
    /// Checks the stored record at `offset`. `is_record` compares it with an input record, given by
    /// number.
    fn take(&mut self, offset: u64, is_record: impl Fn(u32) -> bool) {
        while self.expected.next_if(|(expected, _)| *expected < offset).is_some() {
            self.found.lost += 1;
        }
        match self.expected.next_if(|(expected, _)| *expected == offset) {
            Some((_, number)) if is_record(number) => self.found.records += 1,
            Some(_) => self.found.lost += 1,
            None => self.found.duplicated += 1,
        }
    }

    fn finish(mut self) -> VerifyStats {
        self.found.lost += self.expected.count() as u64;
        self.found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_changed_and_duplicate_records_are_counted() {
        // Records 10 to 14 were acknowledged at offsets 0 to 4, and record 15 at offset 6.
        let expected = [(0, 10), (1, 11), (2, 12), (3, 13), (4, 14), (6, 15)];
        let compare = |there: &[(u64, u32)]| {
            let expected = expected.into_iter().peekable();
            let mut comparison = Comparison { expected, found: VerifyStats::default() };
            there.iter().for_each(|(offset, found)| comparison.take(*offset, |n| n == *found));
            let VerifyStats { records, lost, duplicated, .. } = comparison.finish();
            (records, lost, duplicated)
        };

        assert_eq!(compare(&expected), (6, 0, 0));
        assert_eq!(compare(&[(0, 10), (1, 99), (3, 13), (4, 14), (5, 14)]), (3, 3, 1));
    }
}
