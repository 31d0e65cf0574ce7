//! Truncates a log, or resets it to a later start (`PROTOCOL.md` 16).
//!
//! The store makes the new end durable first. Only then does the state in memory change, and only then is space freed.

use std::rc::Rc;

use crate::format::ProducerEntry;
use crate::id::{Epoch, Offset};
use crate::io::disk::{Disk, DiskFile};
use crate::partition::api::change::ChangeError;
use crate::partition::api::read::{Read, ReadError};
use crate::partition::log::PartitionLog;
use crate::partition::sequencing::producers::Producers;
use crate::replica::LogPoint;
use crate::replica::message::Reset;
use crate::resources::LIMIT_RETRY_AFTER;
use crate::segment::PayloadCheck;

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
        if to == self.state.borrow().sequencer.watermarks().log_end {
            // Nothing to take away but epochs that wrote nothing (SCENARIOS L12).
            let before = self.state.borrow().sequencer.save_epochs();
            self.state.borrow_mut().sequencer.truncate_epochs(to, None);
            let written = self.persist_state().await;
            if written.is_err() {
                self.state.borrow_mut().sequencer.restore_epochs(before);
            }
            return written.map(|()| to);
        }
        self.check_batch_boundary(to).await?;
        // From here on all of the log lies in closed segments; one without groups may begin behind the cut.
        self.roll_locked().await?;
        let producers = self.producers_below(to).await?;
        self.drop_suffix(to, None, &producers).await?;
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
        if self.state.borrow().sequencer.points().last() != last {
            return Ok(());
        }
        self.check_cut_by(epoch, at)?;
        let _paused = self.pause();
        self.drain().await?;
        self.check_cut_by(epoch, at)?;
        let log_end = self.state.borrow().sequencer.watermarks().log_end;
        tracing::info!(partition = %self.id, %at, %log_end, %epoch, "the log is cut to what was elected");
        if at.end == log_end {
            // Only markers go.
            {
                let mut state = self.state.borrow_mut();
                state.sequencer.truncate_epochs(at.end, Some(at));
                state.store.restart_cache(at);
            }
            return self.persist_state().await;
        }
        self.roll_locked().await?;
        self.keep_aside(at.end).await?;

        // Nothing above `committed` has driven anything out of the table.
        let producers = self.state.borrow().sequencer.producers().entries_below(at.end);
        self.drop_suffix(at.end, Some(at), &producers).await
    }

    /// Refuses a cut of an epoch that is over; one below what is committed ends this replica's part.
    fn check_cut_by(self: &Rc<Self>, epoch: Epoch, at: LogPoint) -> Result<(), ChangeError> {
        let (promised, guarded, log_start) = {
            let state = self.state.borrow();
            state.lifecycle.check_open()?;
            if state.fence.doubt().is_halted {
                return Err(ChangeError::Closed);
            }
            (state.fence.promised(), state.guarded_point(), state.sequencer.watermarks().log_start)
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
            (state.sequencer.points().last(), state.guarded_point())
        };
        self.check_cut_by(epoch, last)?;
        {
            let state = self.state.borrow();
            // What came meanwhile, on a connection that is gone, may have brought the log further than its owner knew.
            if state.sequencer.points().has(to) && !state.must_begin_anew(to) {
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
        let producers =
            Producers::from_entries(&reset.producers, self.context.limits.producers_max);
        let dropped = self.persist_reset(reset).await?;
        {
            let mut state = self.state.borrow_mut();
            state.sequencer.reset(to, producers);
            state.store.restart_cache(to);
            state.lifecycle.make_idle();
            self.publish(&state);
        }
        self.free(dropped).await;
        Ok(())
    }

    fn check_cut(&self, to: Offset) -> Result<(), ChangeError> {
        let state = self.state.borrow();
        self.check_change(&state)?;
        // No cut goes below `committed`, but for the one who has no replicas and no coordinator.
        let end = state.sequencer.watermarks().log_end;
        let start = match self.context.is_standalone() {
            true => state.sequencer.watermarks().log_start,
            // Other replicas have, or will have, what this one has admitted.
            false if state.role.is_leader() => end,
            false => state.sequencer.watermarks().committed,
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

    /// Drops the records from `to` on; `last` is the last entry that stays, if an epoch names it. The caller holds `changing`, and has drained and rolled the log.
    async fn drop_suffix(
        &self,
        to: Offset,
        last: Option<LogPoint>,
        producers: &[ProducerEntry],
    ) -> Result<(), ChangeError> {
        let dropped = self.persist_truncation(to, last, producers).await?;
        {
            let mut state = self.state.borrow_mut();
            if to < state.sequencer.watermarks().committed {
                self.status.cuts.note(to);
            }
            let producers_max = self.context.limits.producers_max;
            state
                .sequencer
                .truncate(to, last, || Producers::from_entries(producers, producers_max));
            let end = state.sequencer.durable_point();
            state.store.restart_cache(end);
            state.lifecycle.make_idle();
        }
        if self.context.is_standalone() {
            // The next append takes a new epoch, so that an epoch and an offset never name two records.
            self.resign();
        }
        self.publish(&self.state.borrow());
        // Readers at the old end learn of it now: later the log may have grown past that offset again, with other records.
        self.tail_moved.notify_waiters();
        self.free(dropped).await;
        Ok(())
    }
}
