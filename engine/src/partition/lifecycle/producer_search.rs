//! Rebuilds the table of producers for a log that is truncated below `committed`. The table
//! remembers only the last few batches of each producer, so the batches before the cut are searched
//! in the log, from its end backwards.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use crate::format::{Producer, ProducerEntry, StoredBatch};
use crate::id::{Epoch, Offset};
use crate::io::clock::WallTime;
use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::api::read::{Read, ReadAnswer, ReadError};
use crate::partition::log::PartitionLog;
use crate::partition::sequencing::producers::{BATCHES_KEPT, Producers};
use crate::resources::DESCRIPTOR_RETRY_AFTER;
use crate::segment::PayloadCheck;

/// How often one read of the search is tried while the shard is at a limit: for about a second.
const READ_ATTEMPTS_MAX: usize = 20;

/// Collects the last batches below a cut of the producers that lose batches by it. It does no I/O.
#[derive(Debug)]
struct ProducerSearch {
    to: Offset,
    wanted: BTreeMap<u64, Wanted>,
}

/// What has been found of one producer.
#[derive(Debug, Default)]
struct Wanted {
    /// Its batches below the cut in the segments that have been searched.
    found: Vec<ProducerEntry>,
    /// Its last batches below the cut in the segment that is being searched.
    in_range: VecDeque<ProducerEntry>,
    /// The lowest epoch and sequence that has been seen of it, on either side of the cut.
    earliest: Option<(u32, u64)>,
}

impl Wanted {
    /// Tells whether older segments can add nothing that matters: batches of earlier runs are
    /// refused anyway.
    fn is_complete(&self) -> bool {
        self.found.len() >= BATCHES_KEPT
            || self.found.iter().any(|entry| entry.producer.sequence == 0)
            || self.earliest == Some((0, 0))
    }

    /// Tells whether it had batches below the cut, of which none could be found.
    fn is_lost(&self) -> bool {
        self.found.is_empty() && self.earliest.is_none_or(|(_, sequence)| sequence > 0)
    }
}

impl ProducerSearch {
    /// Searches for the producers that have batches at or above `to` in `table`.
    fn new(table: &[ProducerEntry], to: Offset) -> ProducerSearch {
        let cut = table.iter().filter(|entry| entry.producer.id != 0 && entry.base_offset >= to);
        let wanted = cut.map(|entry| (entry.producer.id, Wanted::default())).collect();
        ProducerSearch { to, wanted }
    }

    fn is_complete(&self) -> bool {
        self.wanted.values().all(Wanted::is_complete)
    }

    /// Notes the next batch of the segment that is being searched.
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

    /// Adds what was found to the entries that the cut leaves in the table. A producer whose
    /// earlier batches are trimmed or damaged counts as forgotten, so that its first batch is not
    /// appended a second time.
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

impl<D: Disk> PartitionLog<D> {
    /// The table of producers of this log once it ends at `to`. The log is drained, and all of it
    /// lies in closed segments.
    pub(crate) async fn producers_below(
        self: &Rc<Self>,
        to: Offset,
    ) -> Result<Vec<ProducerEntry>, ChangeError> {
        let (mut search, left, ranges) = {
            let state = self.state.borrow();
            let (start, committed) =
                (state.sequencer.watermarks().log_start, state.sequencer.watermarks().committed);
            let ranges = state.store.ranges().map(|range| range.start.max(start)..range.end);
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

    /// Damage does not end the search: a truncation is how a caller gets rid of a damaged end.
    async fn search_range(
        self: &Rc<Self>,
        offsets: Range<Offset>,
        search: &mut ProducerSearch,
    ) -> Result<(), ChangeError> {
        let mut from = offsets.start;
        while from < offsets.end {
            from = match self.read_patiently(from).await {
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
                        "a truncation cannot see which producers wrote to the rest of a segment");
                    break;
                }
            };
        }
        Ok(())
    }

    async fn read_patiently(self: &Rc<Self>, from: Offset) -> Result<ReadAnswer, ReadError> {
        let mut attempts = 1;
        loop {
            // Producers are named in the headers, which are always checked.
            match self.read_cold(&Read::from(from), PayloadCheck::Later).await {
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
