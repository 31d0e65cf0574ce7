//! Follows the end of a queue's log, to count the new records and to find the delayed ones.

use std::time::Duration;

use futures_util::stream::{self, LocalBoxStream, StreamExt};

use super::headers::delay_of;
use super::machine::{Machine, Now};
use super::records::{Chunk, end_of_gap};
use crate::engine::{Partition, Reader};
use crate::format::{RecordLayout, StoredBatch, StoredRecord};
use crate::id::Offset;
use crate::keyed::StateError;
use crate::partition::{ReadError, Verification};

/// The most runs that one step adds.
const STEP_RUNS_MAX: usize = 256;

type Read = Result<StoredBatch, ReadError>;

pub(super) struct Scanner {
    partition: Partition,
    /// A stream keeps its read in flight when the task stops waiting for it.
    reads: LocalBoxStream<'static, Read>,
    next: Option<Next>,
    /// The size of the batches that were scanned.
    bytes: usize,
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
        Scanner { partition, reads: reads.fuse().boxed_local(), next: None, bytes: 0 }
    }

    pub(super) fn scanned_bytes(&self) -> usize {
        self.bytes
    }

    /// Waits until [`step`](Self::step) has work. This is cancel safe.
    pub(super) async fn ready(&mut self, scanned: u64) -> Result<(), StateError> {
        if self.next.is_none() {
            let read = self.reads.next().await.ok_or(StateError::Closed)?;
            self.bytes += read.as_ref().map_or(0, |batch| batch.bytes().len());
            self.next = Some(match read {
                Ok(batch) if is_plain(&batch) => Next::Plain { end: batch.next_offset().0 },
                read => Next::Other(Chunk::of(&self.partition, scanned, read)?),
            });
        }
        Ok(())
    }

    /// Passes the next batch to the machine, or a part of it.
    pub(super) fn step(&mut self, machine: &mut Machine, now: Now) {
        match self.next.take() {
            None => {}
            Some(Next::Plain { end }) => machine.scan(end - machine.scanned(), end),
            Some(Next::Other(chunk)) if chunk.is_damaged => {
                machine.scan_delayed(chunk.offsets.end, now.wall, Duration::ZERO);
            }
            Some(Next::Other(chunk)) => {
                let delay = |record: &StoredRecord| {
                    delay_of(&record.as_record()).filter(|it| !it.is_zero())
                };
                let records = chunk.records(machine.scanned()..chunk.offsets.end);
                let mut groups = records.chunk_by(|one, next| delay(one) == delay(next));
                for group in groups.by_ref().take(STEP_RUNS_MAX) {
                    let (count, first) = (group.len() as u64, &group[0]);
                    let end = machine.scanned() + count;
                    match delay(first) {
                        // Append times never decrease, so one wrong clock can leave them ahead.
                        Some(delay) => {
                            machine.scan_delayed(end, first.append_time().min(now.wall), delay)
                        }
                        None => machine.scan(count, end),
                    }
                }
                match groups.next() {
                    None => machine.scan(0, chunk.offsets.end),
                    Some(_) => self.next = Some(Next::Other(chunk)),
                }
            }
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
