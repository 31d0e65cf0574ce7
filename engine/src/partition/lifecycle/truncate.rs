//! Cuts a log to an offset: one checkpoint that ends the log there, then the stale files go.
//!
//! The segment that holds the cut is closed at it, so what lies behind can never be read again, whatever
//! happens to the bytes; the next append begins a new segment. Source: `PROTOCOL.md` 16.

use std::rc::Rc;

use crate::format::{ClosedSegment, GroupHeader, SegmentState};
use crate::id::{BLOCK_BYTES, Epoch, Offset};
use crate::io::disk::{Disk, DiskFile, OpenMode};
use crate::partition::api::change::ChangeError;
use crate::partition::api::read::{Read, ReadError};
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::sequencing::producers::Producers;
use crate::partition::sequencing::watermarks::Watermarks;
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::partition::store::segments::drop_plan::Shortening;
use crate::partition::write::admission::LIMIT_RETRY_AFTER;
use crate::replica::LogPoint;
use crate::replica::message::Reset;
use crate::segment::{PayloadCheck, SegmentCursor, load_index, segment_path};

/// A cut that is due, as the log was when it was compared with its owner's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DueCut {
    /// Behind the last entry. A log that ends elsewhere when it is the cut's turn has to be compared again.
    pub(crate) last: LogPoint,
    /// Behind the last entry that stays.
    pub(crate) at: LogPoint,
}

impl<D: Disk> PartitionLog<D> {
    /// Drops the records from `to` on, durably. Returns the new log end.
    pub(crate) async fn truncate(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.check_cut(to)?;
        let _paused = self.pause();
        self.drain().await?;
        self.check_cut(to)?;
        if to == self.state.borrow().watermarks.log_end {
            // Nothing to take away but epochs that wrote nothing (SCENARIOS L12).
            let before = {
                let state = self.state.borrow();
                (state.epochs.clone(), state.durable_epoch, state.committed_epoch)
            };
            self.state.borrow_mut().truncate_epochs(to);
            let written = self.checkpoint_change(Intent::default()).await;
            if written.is_err() {
                let mut state = self.state.borrow_mut();
                (state.epochs, state.durable_epoch, state.committed_epoch) = before;
            }
            return written.map(|()| to);
        }
        self.check_batch_boundary(to).await?;
        // From here on all of the log lies in closed segments; one without groups may begin behind the cut.
        self.roll_locked().await?;
        let producers = self.producers_below(to).await?;
        let unused = self.put_back_unused();
        let cut = Shortening::Cut { to, kept: self.find_cut(to).await?, at: None, producers };
        let intent = Intent { shortening: Some(cut.clone()), ..Intent::default() };
        self.checkpoint_change(intent).await?;
        let mut removed = self.apply_cut(to, &cut, |state| state.truncate_epochs(to));
        removed.extend(unused);
        self.remove_segments(&removed).await;
        Ok(to)
    }

    /// Ends the log at a point it has, as the owner of `epoch` says, or to be that owner (`PROTOCOL.md` 12 and 16). Leaves a log
    /// alone that has changed since the cut was due.
    pub(crate) async fn cut_to(
        self: &Rc<Self>,
        epoch: Epoch,
        DueCut { last, at }: DueCut,
    ) -> Result<(), ChangeError> {
        let _changing = self.changing.lock().await;
        if self.state.borrow().points().last() != last {
            return Ok(());
        }
        self.check_cut_by(epoch, at)?;
        let _paused = self.pause();
        self.drain().await?;
        self.check_cut_by(epoch, at)?;
        let log_end = self.state.borrow().watermarks.log_end;
        tracing::info!(partition = %self.id, %at, %log_end, %epoch, "the log is cut to what was elected");
        if at.end == log_end {
            // Only markers go.
            {
                let mut state = self.state.borrow_mut();
                state.cut_epochs(at);
                state.tail.restart(at);
            }
            return self.checkpoint_change(Intent::default()).await;
        }
        self.roll_locked().await?;
        self.keep_aside(at.end).await?;
        let unused = self.put_back_unused();
        let kept = self.find_cut(at.end).await?;
        // Nothing above `committed` has driven anything out of the table.
        let producers = self.state.borrow().producers.entries_below(at.end);
        let cut = Shortening::Cut { to: at.end, kept, at: Some(at), producers };
        let intent = Intent { shortening: Some(cut.clone()), ..Intent::default() };
        self.checkpoint_change(intent).await?;
        let mut removed = self.apply_cut(at.end, &cut, |state| state.cut_epochs(at));
        removed.extend(unused);
        self.remove_segments(&removed).await;
        Ok(())
    }

    /// Refuses a cut of an epoch that is over; one below what is committed ends this replica's part.
    fn check_cut_by(self: &Rc<Self>, epoch: Epoch, at: LogPoint) -> Result<(), ChangeError> {
        let (promised, guarded, log_start) = {
            let state = self.state.borrow();
            if let Some(error) = &state.stopped {
                return Err(ChangeError::Stopped { error: error.clone() });
            }
            if state.phase == Phase::Closed || state.doubt.is_halted {
                return Err(ChangeError::Closed);
            }
            (state.promised, state.guarded_point(), state.watermarks.log_start)
        };
        if promised != epoch {
            return Err(ChangeError::Fenced { promised });
        }
        if at < guarded || at.end < log_start {
            self.halt(guarded, at);
            return Err(ChangeError::Closed);
        }
        Ok(())
    }

    /// Drops everything and begins anew at `to`: what lies before is gone everywhere, or will be. A trim, not a cut.
    pub(crate) async fn reset_to(
        self: &Rc<Self>,
        epoch: Epoch,
        reset: Reset,
    ) -> Result<(), ChangeError> {
        let to = reset.to;
        let _changing = self.changing.lock().await;
        let _paused = self.pause();
        self.drain().await?;
        let (last, guarded) = {
            let state = self.state.borrow();
            (state.points().last(), state.guarded_point())
        };
        self.check_cut_by(epoch, last)?;
        {
            let state = self.state.borrow();
            // What came meanwhile, on a connection that is gone, may have brought the log further than its owner knew.
            if state.points().has(to) && !state.must_begin_anew(to) {
                return Ok(());
            }
        }
        if to.end < guarded.end {
            self.halt(guarded, to);
            return Err(ChangeError::Closed);
        }
        self.begin_anew(reset).await
    }

    /// Drops everything; the log goes on at `reset`. The caller holds `changing`, and the log is drained.
    pub(crate) async fn begin_anew(self: &Rc<Self>, reset: Reset) -> Result<(), ChangeError> {
        let to = reset.to;
        self.roll_locked().await?;
        self.keep_aside(Offset::ZERO).await?;
        let unused = self.put_back_unused();
        let producers =
            Producers::from_entries(&reset.producers, self.context.limits.producers_max);
        let reset = Shortening::Reset(reset);
        let intent = Intent { shortening: Some(reset.clone()), ..Intent::default() };
        self.checkpoint_change(intent).await?;
        let mut removed = {
            let mut state = self.state.borrow_mut();
            let state = &mut *state;
            let removed = reset.drop_segments(&mut state.closed, &mut state.quarantined);
            reset.drop_epochs(&mut state.epochs);
            state.watermarks = Watermarks::recovered(to.end, to.end, to.end);
            (state.durable_epoch, state.committed_epoch) = (to.epoch, to.epoch);
            state.producers = producers;
            state.tail.restart(to);
            state.stored = to.end;
            state.cuts += 1;
            state.phase = Phase::Idle;
            self.publish(state);
            self.publish_segments(state);
            removed
        };
        removed.extend(unused);
        self.remove_segments(&removed).await;
        Ok(())
    }

    fn check_cut(&self, to: Offset) -> Result<(), ChangeError> {
        let state = self.state.borrow();
        self.check_change(&state)?;
        // No cut goes below `committed`, but for the one who has no replicas and no coordinator.
        let end = state.watermarks.log_end;
        let start = match self.context.is_standalone() {
            true => state.watermarks.log_start,
            // Other replicas have, or will have, what this one has admitted.
            false if state.leading.is_some() => end,
            false => state.watermarks.committed,
        };
        if to < start || to > end {
            return Err(ChangeError::OutOfRange { offset: to, start, end });
        }
        Ok(())
    }

    /// A batch is the unit of the log: a cut through one is refused with the places that are possible.
    async fn check_batch_boundary(self: &Rc<Self>, to: Offset) -> Result<(), ChangeError> {
        let (reply, answer) = tokio::sync::oneshot::channel();
        self.read(Read { bytes_max: 1, ..Read::from(to) }, PayloadCheck::Now, reply);
        match answer.await.unwrap_or(Err(ReadError::Closed)) {
            Ok(read) => match read.answer.batches.first() {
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

    /// Finds what is kept of the closed segment that holds the last record before `to`; `None` when the cut
    /// falls between two segments.
    async fn find_cut(&self, to: Offset) -> Result<Option<ClosedSegment>, ChangeError> {
        let holder = {
            let state = self.state.borrow();
            let place = state.closed.partition_point(|closed| closed.end_offset < to);
            let holder = state.closed.get(place).copied();
            holder.filter(|closed| closed.base_offset < to && closed.end_offset > to)
        };
        let Some(closed) = holder else { return Ok(None) };
        let path = segment_path(&self.directory, closed.segment);
        let disk = &self.context.disk;
        let open = async || disk.open(&path, OpenMode::Read).await;
        let file = match self.context.with_descriptor(open).await {
            Ok(file) => file,
            Err(error) => return Err(self.failed(error).await),
        };
        let last = Offset(to.0 - 1);
        let index = load_index(disk, &file, &closed, last).await;
        let entry = index.ok().and_then(|index| index.locate(last));
        let first = SegmentCursor::first(closed.base_offset);
        let mut position = entry.map_or(first, SegmentCursor::from).position;
        let mut kept = ClosedSegment { end_offset: to, ..closed };
        // Hops from header to header; the next header carries the chain behind the last group kept.
        let mut is_behind = false;
        while position < closed.end_position {
            let block = self.context.allocate_waiting(BLOCK_BYTES).await;
            let block = match file.read(block, position).await {
                Ok(block) => block,
                Err(error) => return Err(self.failed(error).await),
            };
            let header = GroupHeader::decode(block.as_slice()).ok();
            let header = header.filter(|(header, _)| header.segment == closed.segment);
            let Some((header, _)) = header else {
                // Damage around the cut: keep the bytes, end the log by the offset alone.
                return Ok(Some(ClosedSegment { state: SegmentState::Quarantined, ..kept }));
            };
            if is_behind {
                kept.last_chain = header.chain;
                return Ok(Some(kept));
            }
            if header.next_offset >= to {
                kept.end_position = header.end_position();
                is_behind = true;
            }
            position = header.end_position();
        }
        Ok(Some(kept))
    }

    /// Ends the log at `to` in memory, as its checkpoint does already. Returns the segments that hold nothing of it any
    /// more.
    fn apply_cut(
        &self,
        to: Offset,
        cut: &Shortening,
        cut_epochs: impl FnOnce(&mut LogState<D>),
    ) -> Vec<ClosedSegment> {
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        let removed = cut.drop_segments(&mut state.closed, &mut state.quarantined);
        if let Shortening::Cut { kept, producers, .. } = cut {
            kept.iter().for_each(|kept| self.read_segments.forget(kept.segment));
            if to < state.watermarks.committed {
                state.producers =
                    Producers::from_entries(producers, self.context.limits.producers_max);
                self.status.cuts.note(to);
            }
        }
        state.producers.truncate(to);
        if self.context.is_standalone() {
            // The next append takes a new epoch, so that an epoch and an offset never name two
            // records.
            state.owned = None;
        }
        cut_epochs(state);
        state.watermarks.truncate(to);
        state.stored = to;
        let end = LogPoint::new(state.durable_epoch, to);
        state.tail.restart(end);
        state.cuts += 1;
        state.phase = Phase::Idle;
        self.publish(state);
        self.publish_segments(state);
        // Who waits at an end that is no more hears of it now: later the log may have grown past it again, with other records.
        self.tail_moved.notify_waiters();
        removed
    }
}

impl<D: Disk> LogState<D> {
    /// Forgets the markers behind `at`; the log is drained.
    fn cut_epochs(&mut self, at: LogPoint) {
        self.epochs.cut(at);
        self.durable_epoch = at.epoch;
    }

    /// Forgets the epochs that a cut to `to` takes away; the log is drained.
    fn truncate_epochs(&mut self, to: Offset) {
        self.epochs.truncate(to);
        self.durable_epoch = self.epochs.last().map_or(Epoch::NONE, |last| last.epoch);
        self.committed_epoch = self.committed_epoch.min(self.durable_epoch);
    }
}
