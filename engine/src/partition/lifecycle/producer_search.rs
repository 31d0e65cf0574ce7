//! Rebuilds the producer table of a log that is truncated below the high watermark. The table holds
//! only each producer's last few batches, so the batches before the truncation point are found by
//! searching the segments, newest first.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use crate::format::{Producer, ProducerEntry, StoredBatch};
use crate::id::{Epoch, Offset};
use crate::io::clock::WallTime;
use crate::partition::api::change::ChangeError;
use crate::partition::api::read::{Read, ReadAnswer, ReadError};
use crate::partition::log::PartitionLog;
use crate::partition::sequencing::producers::{BATCHES_KEPT, Producers};
use crate::resources::DESCRIPTOR_RETRY_AFTER;
use crate::segment::PayloadCheck;

/// How often a read is attempted while the shard is busy, for about a second in total.
const READ_ATTEMPTS_MAX: usize = 20;

/// Collects the last batches below the truncation point for each producer that loses batches. No
/// I/O.
#[derive(Debug)]
struct ProducerSearch {
    to: Offset,
    wanted: BTreeMap<u64, ProducerMatches>,
}

/// The search results for one producer.
#[derive(Debug, Default)]
struct ProducerMatches {
    /// Its batches below the truncation point in the segments searched so far.
    found: Vec<ProducerEntry>,
    /// Its last batches below the truncation point in the current segment.
    in_range: VecDeque<ProducerEntry>,
    /// Its lowest (producer epoch, sequence) seen on either side of the truncation point.
    earliest: Option<(u32, u64)>,
}

impl ProducerMatches {
    /// Returns whether older segments are irrelevant. Batches from earlier producer epochs are
    /// rejected anyway.
    fn is_complete(&self) -> bool {
        self.found.len() >= BATCHES_KEPT
            || self.found.iter().any(|entry| entry.producer.sequence == 0)
            || self.earliest == Some((0, 0))
    }

    /// Returns whether the producer had batches below the truncation point, but none was found.
    fn is_lost(&self) -> bool {
        self.found.is_empty() && self.earliest.is_none_or(|(_, sequence)| sequence > 0)
    }
}

impl ProducerSearch {
    /// Searches for the producers that have batches at or above `to` in `table`.
    fn new(table: &[ProducerEntry], to: Offset) -> ProducerSearch {
        let dropped =
            table.iter().filter(|entry| entry.producer.id != 0 && entry.base_offset >= to);
        let wanted = dropped.map(|entry| (entry.producer.id, ProducerMatches::default())).collect();
        ProducerSearch { to, wanted }
    }

    fn is_complete(&self) -> bool {
        self.wanted.values().all(ProducerMatches::is_complete)
    }

    /// Records the next batch of the current segment.
    fn note(&mut self, entry: ProducerEntry) {
        let Producer { id, epoch, sequence } = entry.producer;
        let Some(wanted) = self.wanted.get_mut(&id) else { return };
        let seen = (epoch, sequence);
        wanted.earliest = Some(wanted.earliest.map_or(seen, |earliest| earliest.min(seen)));
        if entry.base_offset < self.to {
            if wanted.in_range.len() == BATCHES_KEPT {
                wanted.in_range.pop_front();
            }
            wanted.in_range.push_back(entry);
        }
    }

    fn end_range(&mut self) {
        for wanted in self.wanted.values_mut() {
            if wanted.found.len() < BATCHES_KEPT {
                wanted.found.extend(&wanted.in_range);
            }
            wanted.in_range.clear();
        }
    }

    /// Merges the search results with the table entries that survive the truncation. A producer
    /// whose earlier batches are trimmed or damaged counts as evicted, so that its first batch is
    /// not appended twice.
    fn finish(self, mut entries: Vec<ProducerEntry>) -> Vec<ProducerEntry> {
        let is_left = |id: &u64| entries.iter().any(|entry| entry.producer.id == *id);
        let is_any_lost = self.wanted.iter().any(|(id, wanted)| wanted.is_lost() && !is_left(id));
        entries.extend(self.wanted.into_values().flat_map(|wanted| wanted.found));
        if is_any_lost {
            entries.push(ProducerEntry {
                producer: Producer::default(),
                base_offset: self.to,
                records: 0,
                append_time: WallTime::UNKNOWN,
                epoch: Epoch::NONE,
            });
        }
        entries.sort_by_key(|entry| entry.base_offset);
        entries
    }
}

impl PartitionLog {
    /// Returns the producer table of this log as truncated to `to`. The log is drained, and all its
    /// records are in closed segments.
    pub(crate) async fn producers_below(
        self: &Rc<Self>,
        to: Offset,
    ) -> Result<Vec<ProducerEntry>, ChangeError> {
        let (mut search, left, ranges) = {
            let state = self.state.borrow();
            let (start, committed) =
                (state.sequencer.watermarks().log_start, state.sequencer.watermarks().committed);
            let ranges =
                self.stored.ranges().into_iter().map(|range| range.start.max(start)..range.end);
            let search =
                ProducerSearch::new(&state.sequencer.producers().entries_below(committed), to);
            (search, state.sequencer.producers().entries_below(to), ranges.collect::<Vec<_>>())
        };
        for offsets in ranges.into_iter().rev() {
            if search.is_complete() {
                break;
            }
            self.search_range(offsets, &mut search).await?;
            search.end_range();
        }
        let producers_max = self.context.limits.producers_max;
        Ok(Producers::from_entries(&search.finish(left), producers_max).entries_below(to))
    }

    /// Searches one segment, skipping damaged ranges: truncation is how a caller removes a damaged
    /// tail.
    async fn search_range(
        self: &Rc<Self>,
        offsets: Range<Offset>,
        search: &mut ProducerSearch,
    ) -> Result<(), ChangeError> {
        let mut from = offsets.start;
        while from < offsets.end {
            from = match self.read_with_retries(from).await {
                Ok(answer) if answer.next_offset <= from => break,
                Ok(answer) => {
                    let inside = answer.batches.iter().filter(|it| it.base_offset() < offsets.end);
                    inside.for_each(|batch| search.note(entry_of(batch)));
                    answer.next_offset
                }
                Err(ReadError::Corrupt { offsets, .. }) if offsets.end > from => offsets.end,
                Err(ReadError::Busy { retry_after }) => {
                    return Err(ChangeError::Busy { retry_after });
                }
                Err(error) => {
                    tracing::warn!(partition = %self.id, %error,
                        "cannot read the rest of a segment to rebuild the producer table for a \
                         truncation");
                    break;
                }
            };
        }
        Ok(())
    }

    async fn read_with_retries(self: &Rc<Self>, from: Offset) -> Result<ReadAnswer, ReadError> {
        let mut attempts = 1;
        loop {
            // Producer ids are in the batch headers, which are always verified.
            match self.read_from_disk(&Read::from(from), PayloadCheck::Later).await {
                Err(ReadError::Busy { .. }) if attempts < READ_ATTEMPTS_MAX => attempts += 1,
                read => return read.map(|unchecked| unchecked.answer),
            }
            self.context.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
        }
    }
}

fn entry_of(batch: &StoredBatch) -> ProducerEntry {
    ProducerEntry {
        producer: batch.producer(),
        base_offset: batch.base_offset(),
        records: batch.records(),
        append_time: batch.append_time(),
        epoch: batch.epoch(),
    }
}
