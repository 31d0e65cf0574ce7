//! Truncates a log, or resets it to a later start (`PROTOCOL.md` 16).
//!
//! The store makes the new end durable first. Only then does the state in memory change, and only
//! then is space freed.
//!
//! Rebuilds the producer table of a log that is truncated below the high watermark. The table holds
//! only each producer's last few batches, so the batches before the truncation point are found by
//! searching the segments, newest first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::compaction::Marks;
use palisade_engine_format::entries::Reset;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::producers::{BATCHES_KEPT, Producers, forgotten_entry};
use palisade_engine_format::{LogPoint, Producer, ProducerEntry, StoredBatch, Watermarks};
use palisade_engine_store::{ChangeError, Drained, LIMIT_RETRY_AFTER, ReadError, Truncation};

use super::api::read::{Read, ReadAnswer, ReadMode};
use super::log::PartitionLog;
use super::transactions::Replayer;

/// A truncation that log matching asked for, with the log end that it was based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TruncationRequest {
    /// The log's last point at the time of matching. If it has changed when the truncation runs,
    /// the logs must be matched again.
    pub(crate) last: LogPoint,
    /// The point after the last entry to keep.
    pub(crate) at: LogPoint,
}

/// How often a read is attempted while the shard is busy.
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
    /// whose earlier batches are trimmed or damaged counts as forgotten, so that its first batch is
    /// not appended twice.
    fn finish(self, mut entries: Vec<ProducerEntry>) -> Vec<ProducerEntry> {
        let left: BTreeSet<_> = entries.iter().map(|entry| entry.producer.id).collect();
        let is_any_lost =
            self.wanted.iter().any(|(id, wanted)| wanted.is_lost() && !left.contains(id));
        entries.extend(self.wanted.into_values().flat_map(|wanted| wanted.found));
        if is_any_lost {
            entries.push(forgotten_entry(self.to));
        }
        entries.sort_by_key(|entry| entry.base_offset);
        entries
    }
}

impl PartitionLog {
    /// Durably drops the records from `to` on. Returns the new log end. `bound` is the epoch of the
    /// caller's handle, if any.
    pub(crate) async fn truncate(
        self: &Rc<Self>,
        to: Offset,
        bound: Epoch,
    ) -> Result<Offset, ChangeError> {
        let change = self.stored.change().await;
        self.check_bound(bound)?;
        self.check_truncation(to)?;
        let drained = change.drain_journal().await?;
        self.check_truncation(to)?;
        if to == self.state.borrow().sequencer.watermarks().log_end {
            // No record is dropped, only epochs that have none (scenario L12).
            return self.drop_markers(&drained, to, None).await.map(|()| to);
        }
        self.check_batch_boundary(to).await?;
        // After the roll, all records are in closed segments. An empty active segment may start
        // after the truncation point, so it is put back.
        change.roll().await?;
        let producers = self.producers_below(to).await?;
        self.drop_suffix(&drained, to, None, &producers).await?;
        Ok(to)
    }

    /// Makes an empty standalone log continue at `start`, and returns it.
    pub(crate) async fn start_at(self: &Rc<Self>, start: Offset) -> Result<Offset, ChangeError> {
        let change = self.stored.change().await;
        if !self.context.is_standalone() {
            return Err(ChangeError::StandaloneOnly);
        }
        self.check_change(&self.state.borrow())?;
        let drained = change.drain_journal().await?;
        let reset = {
            let sequencer = &self.state.borrow().sequencer;
            let Watermarks { log_start, log_end, .. } = sequencer.watermarks();
            if log_start < log_end {
                return Err(ChangeError::NotEmpty { log_start, log_end });
            }
            if start < log_end {
                return Err(ChangeError::OutOfRange {
                    offset: start,
                    start: log_end,
                    end: Offset(u64::MAX),
                });
            }
            if start == log_end {
                return Ok(start);
            }
            let to = LogPoint::new(sequencer.durable_point().epoch, start);
            Reset { to, producers: sequencer.producers().entries_below(log_end) }
        };
        self.reset_log(&drained, reset).await?;
        self.resign();
        self.publish(&self.state.borrow());
        self.tail_moved.notify_waiters();
        Ok(start)
    }

    /// Truncates the log to a point that it contains, to match the owner of `epoch` or to become
    /// that owner (`PROTOCOL.md` 12 and 16). Does nothing if the log has changed since it was
    /// matched.
    pub(crate) fn truncate_to_point(
        self: &Rc<Self>,
        epoch: Epoch,
        TruncationRequest { last, at }: TruncationRequest,
    ) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            let change = self.stored.change().await;
            if self.state.borrow().sequencer.points().last() != last {
                return Ok(());
            }
            self.check_truncation_by(epoch, at)?;
            let drained = change.drain_journal().await?;
            self.check_truncation_by(epoch, at)?;
            let log_end = self.state.borrow().sequencer.watermarks().log_end;
            tracing::info!(partition = %self.id, %at, %log_end, %epoch,
            "truncating the log to match the elected owner");
            if at.end == log_end {
                return self.drop_markers(&drained, at.end, Some(at)).await;
            }
            // Uncommitted batches never displace entries of the producer table, so no search is
            // needed.
            let producers = self.state.borrow().sequencer.producers().entries_below(at.end);
            self.drop_suffix(&drained, at.end, Some(at), &producers).await?;
            // After a loss of committed records, the transactions must be read again.
            Replayer(self).start_if_due();
            Ok(())
        })
    }

    /// Rejects a truncation requested in a stale epoch. Halts the replica if the truncation would
    /// drop committed records (`PROTOCOL.md` 15).
    fn check_truncation_by(self: &Rc<Self>, epoch: Epoch, at: LogPoint) -> Result<(), ChangeError> {
        let (promised, floor, log_start) = {
            let state = self.state.borrow();
            self.stored.lifecycle().check_open()?;
            if state.fence.suspect_flags().is_halted {
                return Err(ChangeError::Closed);
            }
            (
                state.fence.promised(),
                state.truncation_floor(),
                state.sequencer.watermarks().log_start,
            )
        };
        if promised != epoch {
            return Err(ChangeError::Fenced { promised });
        }
        if at < floor || at.end < log_start {
            self.halt(floor, at);
            return Err(ChangeError::Closed);
        }
        Ok(())
    }

    /// Drops all records and restarts the log at the reset point, because the owner has trimmed the
    /// entries before it. This counts as a trim, not a truncation.
    pub(crate) async fn reset_to(
        self: &Rc<Self>,
        epoch: Epoch,
        reset: Reset,
    ) -> Result<(), ChangeError> {
        let to = reset.to;
        let change = self.stored.change().await;
        let drained = change.drain_journal().await?;
        let (last, floor) = {
            let state = self.state.borrow();
            (state.sequencer.points().last(), state.truncation_floor())
        };
        self.check_truncation_by(epoch, last)?;
        {
            let state = self.state.borrow();
            // Entries from an earlier connection may have taken the log further than the owner
            // knew.
            if state.sequencer.points().has(to) && !state.must_reset(to, self) {
                return Ok(());
            }
        }
        if to.end < floor.end {
            self.halt(floor, to);
            return Err(ChangeError::Closed);
        }
        self.reset_log(&drained, reset).await
    }

    /// Prepares the log, which ends at `last`, for entries from a log with the marks `sender`. If
    /// those entries may lack a tombstone that it needs, it is emptied and copied again.
    pub(crate) async fn take_marks(
        self: &Rc<Self>,
        epoch: Epoch,
        last: LogPoint,
        sender: Marks,
    ) -> Result<(), ChangeError> {
        let change = self.stored.change().await;
        if self.state.borrow().sequencer.points().last() != last {
            return Ok(());
        }
        self.check_truncation_by(epoch, last)?;
        let marks = self.state.borrow().marks_after_taking(sender, self);
        if let Some(marks) = marks {
            return change
                .set_compaction(|it| {
                    it.marks = marks;
                    it.first_tombstone = it.first_tombstone.min(last.end);
                })
                .await;
        }
        tracing::info!(partition = %self.id, %last,
            "copying the log again, because it may have keys that the owner has removed");
        let drained = change.drain_journal().await?;
        self.reset_log(&drained, Reset::default()).await
    }

    /// Drops all records and restarts the log at `reset`.
    pub(crate) fn reset_log<'a>(
        &'a self,
        drained: &'a Drained<'_>,
        reset: Reset,
    ) -> LocalBoxFuture<'a, Result<(), ChangeError>> {
        Box::pin(async move {
            let to = reset.to;
            let producers =
                Producers::from_entries(&reset.producers, self.context.limits.producers_max);
            let apply = || {
                let mut state = self.state.borrow_mut();
                state.sequencer.reset(to, producers);
                self.abort_lists.clear();
                self.publish(&state);
            };
            drained.reset(reset, self.must_save_dropped(), apply).await
        })
    }

    /// Drops the epochs without records at the log end `to`. `last` is the point after the last
    /// entry to keep, if log matching chose it.
    async fn drop_markers(
        &self,
        drained: &Drained<'_>,
        to: Offset,
        last: Option<LogPoint>,
    ) -> Result<(), ChangeError> {
        let before = self.state.borrow().sequencer.save_epochs();
        self.state.borrow_mut().sequencer.truncate_epochs(to, last);
        let epoch = self.state.borrow().sequencer.durable_point().epoch;
        let dropped = drained.drop_markers(epoch).await;
        dropped.inspect_err(|_| self.state.borrow_mut().sequencer.restore_epochs(before))
    }

    /// Returns whether records that another replica makes this one drop must be saved first,
    /// because it has not been matched since an unclean election. In all other cases the records
    /// were never acknowledged, as the election proved, or were trimmed.
    fn must_save_dropped(&self) -> bool {
        !self.state.borrow().fence.is_confirmed()
    }

    fn check_truncation(&self, to: Offset) -> Result<(), ChangeError> {
        let state = self.state.borrow();
        self.check_change(&state)?;
        // Only a standalone log, which has no replicas and no coordinator, may truncate committed
        // records.
        let end = state.sequencer.watermarks().log_end;
        let start = match self.context.is_standalone() {
            true => state.sequencer.watermarks().log_start,
            // Followers have, or will receive, everything that the owner has admitted.
            false if state.role.is_leader() => end,
            false => state.sequencer.watermarks().committed,
        };
        if to < start || to > end {
            return Err(ChangeError::OutOfRange { offset: to, start, end });
        }
        let horizon = self.stored.compaction().marks.horizon;
        if to < horizon {
            return Err(ChangeError::Compacted { horizon });
        }
        if let Some(table) = state.sequencer.transactions().filter(|table| to < table.end()) {
            return Err(ChangeError::HasTransactions { end: table.end() });
        }
        Ok(())
    }

    /// Rejects a truncation that would split a batch. The error carries that batch's boundaries.
    async fn check_batch_boundary(self: &Rc<Self>, to: Offset) -> Result<(), ChangeError> {
        if to > self.state.borrow().sequencer.watermarks().committed {
            return Err(ChangeError::Busy { retry_after: LIMIT_RETRY_AFTER });
        }
        match self.read_with_retries(Read { bytes_max: 1, ..Read::from(to) }).await {
            Ok(read) => match read.batches.first() {
                Some(batch) if batch.base_offset() < to => Err(ChangeError::OutOfRange {
                    offset: to,
                    start: batch.base_offset(),
                    end: batch.next_offset(),
                }),
                _ => Ok(()),
            },
            Err(ReadError::Corrupt { .. }) => Ok(()),
            Err(ReadError::Disk(error)) => Err(ChangeError::Stopped { error }),
            Err(_) => Err(ChangeError::Busy { retry_after: LIMIT_RETRY_AFTER }),
        }
    }

    /// Drops the records from `to` on. `last` is the point after the last entry to keep, if log
    /// matching chose it.
    async fn drop_suffix(
        &self,
        drained: &Drained<'_>,
        to: Offset,
        last: Option<LogPoint>,
        producers: &[ProducerEntry],
    ) -> Result<(), ChangeError> {
        let end = last.unwrap_or_else(|| self.state.borrow().sequencer.end_after_truncation(to));
        let is_matched = last.is_some();
        let saves_records = is_matched && self.must_save_dropped();
        let truncation = Truncation { end, is_matched, saves_records, producers };
        drained.truncate(truncation, || self.apply_truncation(truncation)).await
    }

    /// Applies a truncation that has become durable.
    fn apply_truncation(&self, Truncation { end, is_matched, producers, .. }: Truncation<'_>) {
        let to = end.end;
        let last = is_matched.then_some(end);
        {
            let mut state = self.state.borrow_mut();
            if to < state.sequencer.watermarks().committed {
                self.status.truncation_watches.note(to);
                self.context.truncations.note(self.id, to);
            }
            let producers_max = self.context.limits.producers_max;
            state
                .sequencer
                .truncate(to, last, || Producers::from_entries(producers, producers_max));
            self.abort_lists.clear();
            assert!(state.sequencer.durable_point() == end, "the log ends where the store does");
        }
        if self.context.is_standalone() {
            // The next append starts a new epoch, so that an (epoch, offset) pair never identifies
            // two different records.
            self.resign();
        }
        self.publish(&self.state.borrow());
        // Readers at the old end learn of it now: later the log may have grown past that offset
        // again, with other records.
        self.tail_moved.notify_waiters();
    }

    /// Returns the producer table of this log as truncated to `to`. The log is drained, and all its
    /// records are in closed segments.
    pub(crate) async fn producers_below(
        self: &Rc<Self>,
        to: Offset,
    ) -> Result<Vec<ProducerEntry>, ChangeError> {
        let (mut search, left, ranges) = {
            let state = self.state.borrow();
            let start = state.sequencer.watermarks().log_start;
            let committed = state.sequencer.watermarks().committed;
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
            from = match self.read_with_retries(Read::from(from)).await {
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

    pub(super) async fn read_with_retries(
        self: &Rc<Self>,
        read: Read,
    ) -> Result<ReadAnswer, ReadError> {
        let mut attempts = 1;
        loop {
            // Offsets and producer ids are in the batch headers, which are always verified.
            match self.read_from_disk(&read, ReadMode::RAW).await {
                Err(ReadError::Busy { retry_after }) if attempts < READ_ATTEMPTS_MAX => {
                    attempts += 1;
                    self.context.store.wait_to_read_again(retry_after).await;
                }
                read => return read.map(|unchecked| unchecked.decode()),
            }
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
