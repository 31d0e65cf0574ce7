//! Follows the end of a queue's log, to count the new records and to find the delayed ones.

use std::time::Duration;

use futures_util::stream::{self, LocalBoxStream, StreamExt};
use palisade_engine_format::id::Offset;
use palisade_engine_format::{RecordLayout, StoredBatch, StoredRecord};
use palisade_engine_store::ReadError;

use super::headers::{Death, delay_of};
use super::machine::{Machine, Now};
use super::records::{Chunk, end_of_gap};
use crate::handles::{Partition, Reader};
use crate::keyed::StateError;
use crate::keyed::entry::Entry;
use crate::partition::Verification;

/// The most runs that one step adds.
const STEP_RUNS_MAX: usize = 256;

type Read = Result<StoredBatch, ReadError>;

pub(super) struct Scanner {
    partition: Partition,
    /// A stream keeps its read in flight when the task stops waiting for it.
    reads: LocalBoxStream<'static, Read>,
    next: Option<Next>,
    /// The size of the batches of records that were read since `take_record_bytes`.
    record_bytes: usize,
    /// While the scan is paused, the records from there to `counted_end` are only counted.
    unscanned_records: u64,
    counted_end: u64,
}

enum Next {
    /// A plain batch has no delays, so only its header is read.
    Plain {
        end: u64,
    },
    Other(Chunk),
}

impl Scanner {
    pub(super) fn new(partition: Partition, from: u64) -> Scanner {
        let reader = partition.reader(Offset(from)).verification(Verification::HeadersOnly);
        let reads = stream::unfold(
            (reader.tailing(), partition.clone()),
            |(mut reader, partition)| async {
                let read = read_next(&mut reader, &partition).await?;
                Some((read, (reader, partition)))
            },
        );
        Scanner {
            partition,
            reads: reads.fuse().boxed_local(),
            next: None,
            record_bytes: 0,
            unscanned_records: 0,
            counted_end: 0,
        }
    }

    pub(super) fn take_record_bytes(&mut self) -> usize {
        std::mem::take(&mut self.record_bytes)
    }

    /// Counts the records from `scanned` to `end`, and reads each of them only once for that.
    pub(super) async fn count_unscanned(
        &mut self,
        scanned: u64,
        end: u64,
    ) -> Result<u64, StateError> {
        if self.counted_end <= scanned {
            (self.counted_end, self.unscanned_records) = (scanned, 0);
        }
        let mut reader = self.partition.reader(Offset(self.counted_end));
        while self.counted_end < end {
            let read = read_next(&mut reader, &self.partition).await.ok_or(StateError::Closed)?;
            let chunk = Chunk::of(&self.partition, self.counted_end, read)?;
            self.unscanned_records += chunk.records_end().saturating_sub(self.counted_end);
            self.counted_end = chunk.offsets.end;
        }
        Ok(self.unscanned_records)
    }

    /// Waits until [`step`](Self::step) has work. This is cancel safe.
    pub(super) async fn ready(&mut self, scanned: u64) -> Result<(), StateError> {
        if self.next.is_none() {
            let read = self.reads.next().await.ok_or(StateError::Closed)?;
            let records = read.as_ref().ok().filter(|batch| Entry::of(batch).is_none());
            self.record_bytes += records.map_or(0, |batch| batch.bytes().len());
            self.next = Some(match read {
                Ok(batch) if is_plain(&batch) => Next::Plain { end: batch.next_offset().0 },
                read => Next::Other(Chunk::of(&self.partition, scanned, read)?),
            });
        }
        Ok(())
    }

    /// Passes the next batch to the machine, or a part of it.
    pub(super) fn step(&mut self, machine: &mut Machine, now: Now) {
        let start = machine.scanned();
        let records_end = match self.next.take() {
            None => start,
            Some(Next::Plain { end }) => {
                machine.scan(end - start, end);
                end
            }
            Some(Next::Other(chunk)) if chunk.is_damaged => {
                machine.scan_delayed(chunk.offsets.end, now.wall, Duration::ZERO);
                start
            }
            Some(Next::Other(chunk)) => {
                scan_records(&chunk, machine, now);
                let end = machine.scanned();
                if end < chunk.records_end() {
                    self.next = Some(Next::Other(chunk))
                } else {
                    machine.scan(0, chunk.offsets.end)
                }
                end
            }
        };
        self.unscanned_records = self.unscanned_records.saturating_sub(records_end - start);
    }
}

/// Passes the next records of a chunk to the machine, in groups that start in the same state.
fn scan_records(chunk: &Chunk, machine: &mut Machine, now: Now) {
    let state_of = |record: &StoredRecord| {
        (Death::of(&record.as_record(), chunk.producer_id), delay_of(&record.as_record()))
    };
    let mut records = chunk.records(machine.scanned()..chunk.offsets.end).peekable();
    for _ in 0..STEP_RUNS_MAX {
        let Some(first) = records.next() else { return };
        let state = state_of(&first);
        let mut count = 1;
        while records.next_if(|next| state_of(next) == state).is_some() {
            count += 1;
        }
        let end = machine.scanned() + count;
        // Append times never decrease, so one wrong clock can leave them ahead.
        let appended = first.append_time().min(now.wall);
        match state {
            (Some(death), _) => machine.scan_dead(end, appended, death),
            (None, Some(delay)) => machine.scan_delayed(end, appended, delay),
            (None, None) => machine.scan(count, end),
        }
    }
}

fn is_plain(batch: &StoredBatch) -> bool {
    batch.encoding().layout == RecordLayout::Plain
}

/// Returns the next batch, verified unless it is plain, and moves the reader past any gap.
async fn read_next(reader: &mut Reader, partition: &Partition) -> Option<Read> {
    let from = reader.next_offset();
    let read = match reader.next().await? {
        // A verified read locates the damage, and starts its repair.
        Ok(batch) if !is_plain(&batch) && batch.check_payload().is_err() => {
            partition.reader(from).verification(Verification::Full).next().await?
        }
        read => read,
    };
    if let Some(end) = read.as_ref().err().and_then(end_of_gap) {
        reader.seek(end.max(Offset(from.0 + 1)));
    }
    Some(read)
}
