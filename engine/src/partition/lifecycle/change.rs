//! Changes of a log other than appends: trims, retention, rolls, closing, deleting. One at a time, each durable
//! in a checkpoint before anything is removed.

use std::rc::Rc;

use super::retention::{SegmentSpan, must_roll_for_age, retained_start};
use crate::format::ClosedSegment;
use crate::id::Offset;
use crate::io::clock::WallTime;
use crate::io::disk::Disk;
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::api::change::ChangeError;
use crate::partition::api::open_report::{Removal, remove_or_set_aside};
use crate::partition::api::read::ReadError;
use crate::partition::api::settings::PartitionSettings;
use crate::partition::fencing::authority::Shut;
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::read::read_index::ROUND_RETRY_AFTER;
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::partition::store::layout::delete_partition_directory;
use crate::partition::store::segments::drop_plan::Shortening;
use crate::replica::message::{Body, Unable};
use crate::segment::SegmentWriter;

/// Holds appends back until dropped; then those that waited are admitted, unless a change around this one goes on.
pub(crate) struct Paused<D: Disk> {
    log: Rc<PartitionLog<D>>,
    was_paused: bool,
}

impl<D: Disk> Drop for Paused<D> {
    fn drop(&mut self) {
        if !self.was_paused {
            self.log.state.borrow_mut().is_paused = false;
            self.log.resume();
        }
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Holds appends back while a change is under way.
    pub(crate) fn pause(self: &Rc<Self>) -> Paused<D> {
        let was_paused = std::mem::replace(&mut self.state.borrow_mut().is_paused, true);
        Paused { log: self.clone(), was_paused }
    }

    /// Waits until everything admitted is durable and no segment is being made or closed.
    ///
    /// A standalone log gives up when that finds no file descriptors. Under a coordinator an
    /// election may depend on the drain and has its own deadlines, and an engine that closes gets
    /// descriptors back from its other partitions.
    pub(crate) async fn drain(self: &Rc<Self>) -> Result<(), ChangeError> {
        self.open_files.take_shortage();
        loop {
            let progress = self.progress.notified();
            self.submit();
            {
                let state = self.state.borrow();
                if let Some(error) = &state.stopped {
                    return Err(ChangeError::Stopped { error: error.clone() });
                }
                if state.is_drained() && !state.is_rolling() && state.retiring.is_none() {
                    return Ok(());
                }
            }
            let gives_up = self.context.is_standalone() && !self.context.is_closing();
            if let Some(error) = self.open_files.take_shortage().filter(|_| gives_up) {
                return Err(ChangeError::TooFewFiles { error });
            }
            progress.await;
        }
    }

    /// Refuses changes of a log that is closed or has stopped, whoever asks.
    pub(crate) fn check_open(&self, state: &LogState<D>) -> Result<(), ChangeError> {
        match &state.stopped {
            Some(error) => Err(ChangeError::Stopped { error: error.clone() }),
            None if state.phase == Phase::Closed => Err(ChangeError::Closed),
            None => Ok(()),
        }
    }

    /// Refuses changes of a log that is closed, has stopped, or is not owned.
    pub(crate) fn check_change(&self, state: &LogState<D>) -> Result<(), ChangeError> {
        self.check_open(state)?;
        if self.context.is_standalone() {
            return Ok(());
        }
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        match self.standing(state).admit(lease) {
            Ok(_) => Ok(()),
            Err(Shut::NotOwner) => Err(ChangeError::NotOwner),
            Err(Shut::Fenced { promised }) => Err(ChangeError::Fenced { promised }),
            Err(Shut::LeaseExpired { .. }) => Err(ChangeError::LeaseExpired),
        }
    }

    /// Drops the records below `to`; whole segments below it are removed once a checkpoint says so.
    pub(crate) async fn trim(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.trim_locked(to).await
    }

    async fn trim_locked(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        self.check_change(&self.state.borrow())?;
        self.confirm_trim().await?;
        self.trim_to(to).await
    }

    /// What an owner drops its copies drop, too: one that was replaced unawares must not take records along, by limits that were
    /// changed since, for example. So enough copies have to be there.
    async fn confirm_trim(self: &Rc<Self>) -> Result<(), ChangeError> {
        if self.state.borrow().leading.is_none() {
            return Ok(());
        }
        let reaches_enough = || match &self.state.borrow().leading {
            Some(leading) if !leading.progress.reaches_quorum() => {
                Err(ChangeError::Busy { retry_after: ROUND_RETRY_AFTER })
            }
            _ => Ok(()),
        };
        reaches_enough()?;
        match self.confirm_ownership().await {
            Ok(()) => Ok(()),
            Err(ReadError::NotOwner) => Err(ChangeError::NotOwner),
            // A copy that is there and has no room answers nothing until something is dropped.
            Err(_) => reaches_enough(),
        }
    }

    /// Drops what lies below `to`, whoever says so. The caller holds `changing`.
    pub(crate) async fn trim_to(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        {
            let state = self.state.borrow();
            let (start, committed) = (state.watermarks.log_start, state.watermarks.committed);
            if to > committed {
                return Err(ChangeError::OutOfRange { offset: to, start, end: committed });
            }
            if to <= start {
                return Ok(start);
            }
        }
        let trim = Shortening::Trim(to);
        let intent = Intent { shortening: Some(trim.clone()), ..Intent::default() };
        let closed_before = self.state.borrow().closed.len();
        self.checkpoint_change(intent).await?;
        let dropped = {
            let mut state = self.state.borrow_mut();
            let state = &mut *state;
            state.watermarks.trim(to);
            trim.drop_epochs(&mut state.epochs);
            // The checkpoint may still name one as active that was closed since. It goes with the next trim.
            let closed_since = state.closed.split_off(closed_before);
            let dropped = trim.drop_segments(&mut state.closed, &mut state.quarantined);
            state.closed.extend(closed_since);
            self.publish(state);
            self.publish_segments(state);
            dropped
        };
        if self.state.borrow().leading.is_some() {
            // Followers drop what their owner has dropped, and an idle partition sends them nothing else.
            self.context.tell_committed(self);
        }
        self.remove_segments(&dropped).await;
        Ok(self.state.borrow().watermarks.log_start)
    }

    /// Recycles files that no durable checkpoint names any more, and removes those that are not kept. One that cannot
    /// be removed now is left to the next open, which knows that nothing names it.
    pub(crate) async fn remove_segments(&self, segments: &[ClosedSegment]) {
        self.forget_damage(segments);
        let left = self.recycle(segments).await;
        for segment in &left {
            let removed = remove_or_set_aside(
                &self.context,
                &self.directory,
                self.id,
                *segment,
                Removal::Now,
            );
            if let Err(error) = removed.await {
                tracing::warn!(%error, "a segment that is not needed any more could not be removed");
            }
        }
        // A file system gives room back once the names are durably gone.
        if !left.is_empty()
            && let Err(error) = self.context.disk.sync_directory(&self.directory).await
        {
            tracing::warn!(%error, "the room of removed segments may come back later");
        }
    }

    /// Takes other settings, durably; returns the log end. Segments that exist keep their size, retention looks at its
    /// new limits next time. Says nothing about records, so it needs no epoch.
    pub(crate) async fn alter(
        self: &Rc<Self>,
        settings: PartitionSettings,
    ) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        let settings = settings.bounded();
        let (before, log_end) = {
            let mut state = self.state.borrow_mut();
            if let Some(error) = &state.stopped {
                return Err(ChangeError::Stopped { error: error.clone() });
            }
            if state.phase == Phase::Closed {
                return Err(ChangeError::Closed);
            }
            (std::mem::replace(&mut state.settings, settings), state.watermarks.log_end)
        };
        if settings != before
            && let Err(error) = self.checkpoint_change(Intent::default()).await
        {
            // Else the same change, asked for again, would find nothing to do.
            self.state.borrow_mut().settings = before;
            return Err(error);
        }
        Ok(log_end)
    }

    /// Lets expired segments go, and rolls an active one whose records have all expired.
    pub(crate) async fn apply_retention(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.check_change(&self.state.borrow())?;
        self.roll_expired().await?;
        let now = self.context.retention_time();
        let start = {
            let state = self.state.borrow();
            let spans = state.closed.iter().map(|closed| SegmentSpan {
                end: closed.end_offset,
                bytes: closed.end_position.0,
                last_time: closed.last_time,
            });
            let spans: Vec<_> = spans.collect();
            let open = state.active.iter().chain(&state.retiring);
            let active_bytes = open.map(|segment| segment.writer.point().position.0).sum();
            let limits = state.settings.retention;
            retained_start(limits, &spans, active_bytes, state.watermarks.committed, now)
        };
        match start {
            Some(start) => self.trim_locked(start).await,
            None => Ok(self.state.borrow().watermarks.log_start),
        }
    }

    /// When the newest batch was appended.
    pub(crate) fn newest_time(&self) -> WallTime {
        self.state.borrow().last_time
    }

    /// Closes the active segment if its first record has expired: only closed ones can go, each once its last one has. The caller
    /// holds `changing`.
    pub(crate) async fn roll_expired(self: &Rc<Self>) -> Result<(), ChangeError> {
        let now = self.context.retention_time();
        let must_roll = {
            let state = self.state.borrow();
            let limits = state.settings.retention;
            let active = state.active.as_ref().map(|active| &active.writer);
            let has_records =
                active.is_some_and(|writer| writer.point().offset > writer.base_offset());
            let first_time = active.map_or(WallTime::UNKNOWN, SegmentWriter::first_time);
            // What only the journal has goes to the active segment before that is closed.
            let journaled = state.journaled.first_time().unwrap_or(WallTime::UNKNOWN);
            has_records && must_roll_for_age(limits, first_time, now)
                || must_roll_for_age(limits, journaled, now)
        };
        if must_roll {
            self.roll_locked().await?;
        }
        Ok(())
    }

    /// Applies retention if this log has limits, in its own time.
    pub(crate) fn apply_retention_in_background(self: &Rc<Self>) {
        {
            let state = self.state.borrow();
            let limits = state.settings.retention;
            let has_limits = limits.bytes_max.is_some() || limits.age_max.is_some();
            if !has_limits || self.check_change(&state).is_err() || self.is_retaining.replace(true)
            {
                return;
            }
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _turn = log.context.retaining.acquire().await.expect("nobody closes it");
            match log.apply_retention().await {
                // Too few copies are there to say who owns it; that is told elsewhere.
                Ok(_) | Err(ChangeError::Busy { .. }) => {}
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error, "retention was not applied");
                }
            }
            log.is_retaining.set(false);
        }));
    }

    /// Closes the active segment; the next append begins a new one.
    pub(crate) async fn roll(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.check_change(&self.state.borrow())?;
        self.roll_locked().await
    }

    pub(crate) async fn roll_locked(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _paused = self.pause();
        self.drain().await?;
        let open = {
            let state = self.state.borrow();
            let log_end = state.watermarks.log_end;
            let active = state.active.as_ref().filter(|active| active.writer.point().group > 0);
            let Some(active) = active else { return Ok(log_end) };
            (active.file.clone(), active.writer.footer())
        };
        if let (Some(file), footer) = open
            && let Err(error) = self.write_footer(&file, &footer).await
        {
            return Err(self.failed(error).await);
        }
        let log_end = {
            let mut state = self.state.borrow_mut();
            let active = state.active.take().expect("nobody else changes the log");
            state.closed.push(active.as_closed());
            state.phase = Phase::Idle;
            state.watermarks.log_end
        };
        self.checkpoint_change(Intent::default()).await?;
        Ok(log_end)
    }

    /// Drains the log and marks it clean; it takes nothing more. One that could not be marked can be closed again.
    pub(crate) async fn close(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        let is_done = {
            let state = self.state.borrow();
            state.phase == Phase::Closed && self.is_clean.get() && !state.has_shared_promise()
        };
        if is_done {
            return Err(ChangeError::Closed);
        }
        let _paused = self.pause();
        self.refuse_waiting(&AppendError::Closed);
        let drained = self.drain().await;
        if let Err(error @ ChangeError::TooFewFiles { .. }) = drained {
            // It stays open, because only a running log writes what it has admitted.
            self.is_deleting.set(false);
            return Err(error);
        }
        let log_end = {
            let mut state = self.state.borrow_mut();
            state.phase = Phase::Closed;
            state.owned = None;
            let end = state.durable_point();
            state.tail.restart(end);
            self.publish(&state);
            state.watermarks.log_end
        };
        self.leave_replicas();
        self.status.set_closed();
        self.refuse_waiting(&AppendError::Closed);
        self.read_segments.clear();
        self.tail_moved.notify_waiters();
        // Before the checkpoint, which needs a descriptor.
        self.release_files();
        self.release_recycled().await;
        drained?;
        if !self.is_clean.get() || self.state.borrow().has_shared_promise() {
            self.checkpoint_change(Intent { is_closing: true, ..Intent::default() }).await?;
        }
        self.state.borrow_mut().next = None;
        Ok(log_end)
    }

    /// Closes the log and removes its files. It is gone as soon as its directory has another name.
    pub(crate) async fn delete(self: &Rc<Self>) -> Result<(), ChangeError> {
        // Whoever waits for room to close a segment gives up: deleting makes some.
        self.is_deleting.set(true);
        match self.close().await {
            // Nobody needs the checkpoint that found no room: deleting makes some.
            Ok(_)
            | Err(
                ChangeError::Closed | ChangeError::Stopped { .. } | ChangeError::DiskFull { .. },
            ) => {}
            Err(error) => return Err(error),
        }
        // Whoever makes a file notices that the log is closed, and removes it.
        self.progress.notify_waiters();
        let _files = self.repairs.files.lock().await;
        let _changing = self.changing.lock().await;
        self.wait_for_rolls().await;
        let delete = async || delete_partition_directory(&self.context.disk, &self.directory).await;
        if let Err(error) = self.context.with_descriptor(delete).await {
            return Err(self.failed(error).await);
        }
        Ok(())
    }

    /// Ends the part this copy plays among others: it is being closed.
    fn leave_replicas(&self) {
        let (leading, following) = {
            let mut state = self.state.borrow_mut();
            state.taking_over = None;
            (state.leading.take(), state.following.take())
        };
        if let Some(leading) = leading {
            self.end_leading(*leading, &UnknownReason::Closed);
        }
        if let Some(following) = following {
            following.leave(self, Body::Unable(Unable::Out));
        }
    }

    /// Waits until nobody makes or closes a segment any more: of a log that has stopped nobody else does. The next partition of
    /// this name has the same directory.
    pub(crate) async fn wait_for_rolls(&self) {
        loop {
            let progress = self.progress.notified();
            if !self.state.borrow().is_rolling() {
                return;
            }
            progress.await;
        }
    }
}
