//! Keeps the next segment ready before the active one is full, and closes the full one behind it.
//!
//! At most one roll is not in a checkpoint: recovery walks the segment the checkpoint names active, then the
//! one it names next.

use std::future::Future;
use std::rc::Rc;

use crate::id::{BLOCK_BYTES, Offset};
use crate::io::disk::{Disk, DiskError, OpenMode};
use crate::partition::api::change::ChangeError;
use crate::partition::lifecycle::start::ROOM_RETRY_AFTER;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::partition::store::log_store::{Purpose, ShortSegment};
use crate::resources::DESCRIPTOR_RETRY_AFTER;
use crate::segment::{CloseSegmentError, close_segment, segment_path};

/// The share of the active segment that is filled before the next one is made: one in this many. In an epoch without
/// records it is the share that is left: else the markers of one election have thousands of idle partitions make segments.
const MAKE_NEXT_AT: u64 = 4;

/// The share of the active segment that is left when the next one's file is opened: one in this many.
const OPEN_NEXT_AT: u64 = 16;

impl<D: Disk> PartitionLog<D> {
    /// Starts making the next segment when the active one fills up or something waits for it.
    pub(crate) fn allocate_if_due(self: &Rc<Self>) {
        self.open_next_if_due();
        self.index_if_due();
        {
            let mut state = self.state.borrow_mut();
            let is_free = state.lifecycle.no_room().is_none()
                && !state.store.segments.is_allocating()
                && (state.store.segments.next().is_none()
                    || state.short_segment().is_some()
                    || state.awaits_naming())
                && state.needs_next();
            let is_due = state.store.segments.active().is_some_and(|active| {
                let file_bytes = active.writer.file_bytes();
                let has_records = state
                    .sequencer
                    .epochs()
                    .last()
                    .is_none_or(|last| last.start < state.sequencer.watermarks().log_end);
                let due_bytes = match has_records {
                    true => file_bytes / MAKE_NEXT_AT,
                    false => file_bytes - file_bytes / MAKE_NEXT_AT,
                };
                // A recycled file takes no room that is not taken already.
                state.store.filled_bytes(active) >= due_bytes
                    || state.has_waiting()
                    || self.files.recycled.has_files()
            });
            if !is_free || !is_due {
                return;
            }
            state.store.segments.begin_allocation();
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.make_next().await;
            log.state.borrow_mut().store.segments.end_allocation();
            log.resume();
        }));
    }

    /// Opens the next segment's file when the active one is nearly full: those of many small partitions are not
    /// kept open until then, and not while the segment before the active one is still open.
    fn open_next_if_due(self: &Rc<Self>) {
        let segment = {
            let mut state = self.state.borrow_mut();
            let is_free = state.lifecycle.is_running()
                && !state.store.segments.has_open_roll()
                && !state.store.segments.is_allocating();
            let Some(next) = state.store.segments.next().filter(|next| next.is_closed()) else {
                return;
            };
            let segment = next.made.segment;
            let is_due = state.store.segments.needs_roll()
                || state.store.segments.active().is_none_or(|active| {
                    let file_bytes = active.writer.file_bytes();
                    state.store.filled_bytes(active) >= file_bytes - file_bytes / OPEN_NEXT_AT
                });
            if !is_free || !is_due {
                return;
            }
            state.store.segments.begin_allocation();
            segment
        };
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let path = segment_path(&log.directory, segment);
            let open = async || log.context.disk.open(&path, OpenMode::Write).await;
            match log.context.with_descriptor(open).await {
                Ok(file) => log.state.borrow_mut().store.segments.open_next(file),
                // The next submission tries again.
                Err(error) if log.context.is_shortage(&error) => log.answer_shortage(error),
                Err(error) => log.stop(std::sync::Arc::new(error)),
            }
            log.state.borrow_mut().store.segments.end_allocation();
            log.resume();
        }));
    }

    /// Makes the next segment and has a checkpoint name it. A full disk is tried again until there is room.
    async fn make_next(self: &Rc<Self>) {
        loop {
            // Thousands may be before it, and an election would wait for all of them.
            let maker = self.rest_maker(self.context.store.allocator.acquire()).await;
            let is_needed = self.state.borrow().needs_next();
            let prepared = if is_needed { self.prepare_next().await } else { Ok(()) };
            drop(maker);
            let error = match prepared {
                Ok(()) => {
                    if self.state.borrow().lifecycle.no_room().is_some() {
                        self.clear_no_room();
                    }
                    return;
                }
                Err(error) => error,
            };
            if self.context.is_shortage(&error) {
                self.answer_shortage(error);
                self.rest_maker(self.context.runtime.sleep(DESCRIPTOR_RETRY_AFTER)).await;
                continue;
            }
            if !error.is_full() {
                self.stop(std::sync::Arc::new(error));
                return;
            }
            let no_room = self.room_for_next().await;
            self.refuse_for_room(no_room);
            self.rest_maker(self.context.runtime.sleep(ROOM_RETRY_AFTER)).await;
            if !self.state.borrow().lifecycle.is_admitting() {
                self.clear_no_room();
                return;
            }
        }
    }

    /// Waits, and lets the log be changed meanwhile.
    async fn rest_maker<T>(&self, until: impl Future<Output = T>) -> T {
        self.state.borrow_mut().store.segments.set_allocation_waiting(true);
        self.progress.notify_waiters();
        let outcome = until.await;
        self.state.borrow_mut().store.segments.set_allocation_waiting(false);
        outcome
    }

    async fn prepare_next(self: &Rc<Self>) -> Result<(), DiskError> {
        let short = self.state.borrow().short_segment();
        if let Some(short) = short {
            return self.lengthen(short).await;
        }
        let is_made = self.state.borrow().store.segments.next().is_some();
        if !is_made {
            let mut prepared = self.make_prepared(Purpose::Appends).await?;
            if prepared.is_opened_late() {
                // Before the checkpoint, which needs a descriptor, too.
                prepared.file = None;
            }
            let mut state = self.state.borrow_mut();
            state.store.segments.set_next(Some(prepared));
            state.store.segments.forget_wanted_room();
            if state.store.segments.retiring().is_some() {
                // A checkpoint has no word for a third segment. The one that closes the full segment names this one.
                return Ok(());
            }
        }
        self.write_checkpoint(Intent::default()).await
    }

    /// Begins the next segment with the next group, chained to the active one. No write is needed before.
    ///
    /// Returns `false` when no checkpoint names a next segment yet: the appends gather until one does.
    pub(in crate::partition::store) fn roll_now(&self, state: &mut LogState<D>) -> bool {
        let has_rolled = state.store.segments.roll();
        self.context.counters.rolls.add(u64::from(has_rolled));
        has_rolled
    }

    /// Closes the full segment once all of its groups are durable.
    pub(in crate::partition::store) fn retire_if_due(self: &Rc<Self>) {
        {
            let mut state = self.state.borrow_mut();
            if state.lifecycle.is_stopped() || !state.store.segments.begin_retiring() {
                return;
            }
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            if let Err(error) = log.retire().await {
                log.stop(std::sync::Arc::new(error));
            }
            log.state.borrow_mut().store.segments.end_retiring();
            log.resume();
        }));
    }

    pub(crate) async fn roll_locked(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _paused = self.pause();
        self.drain().await?;
        let open = {
            let state = self.state.borrow();
            let log_end = state.sequencer.watermarks().log_end;
            let active =
                state.store.segments.active().filter(|active| active.writer.point().group > 0);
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
            state.store.segments.close_active();
            state.lifecycle.make_idle();
            state.sequencer.watermarks().log_end
        };
        self.checkpoint_change(Intent::default()).await?;
        Ok(log_end)
    }

    /// Waits until nobody makes or closes a segment any more: of a log that has stopped nobody else does. The next partition of
    /// this name has the same directory.
    pub(in crate::partition::store) async fn wait_for_rolls(&self) {
        loop {
            let progress = self.progress.notified();
            if !self.state.borrow().store.segments.is_rolling() {
                return;
            }
            progress.await;
        }
    }

    async fn retire(&self) -> Result<(), DiskError> {
        let (file, footer) = {
            let state = self.state.borrow();
            let retiring = state.store.segments.retiring().expect("it was due");
            (retiring.file.clone().expect("it was written"), retiring.writer.footer())
        };
        self.write_footer(&file, &footer).await?;
        // The checkpoint may need its descriptor.
        drop(file);
        self.state.borrow_mut().store.segments.close_retiring();
        self.write_closing_checkpoint().await
    }

    /// A closed segment may fill the checkpoint's slot, and the larger file may find no room: that waits, and so do the next
    /// segment and whoever needs it.
    async fn write_closing_checkpoint(&self) -> Result<(), DiskError> {
        let mut is_refusing = false;
        let written = loop {
            match self.write_checkpoint(Intent::default()).await {
                // Nobody needs it any more.
                Err(error) if error.is_full() && self.state.borrow().lifecycle.is_deleting() => {
                    break Ok(());
                }
                // A reopening waits for this task, and recovers the log without the checkpoint.
                Err(error) if self.state.borrow().lifecycle.is_stopped() => break Err(error),
                Err(error) if self.context.is_shortage(&error) => self.answer_shortage(error),
                Err(error) if error.is_full() && self.context.may_wait() => {
                    let no_room = self.measure_room(BLOCK_BYTES as u64).await;
                    self.refuse_for_room(no_room);
                    is_refusing = true;
                    self.context.runtime.sleep(ROOM_RETRY_AFTER).await;
                }
                written => break written,
            }
        };
        if is_refusing {
            self.clear_no_room();
        }
        written
    }

    /// Closes a segment's file. On a full disk it goes without a footer: that is a cache, and rebuilt when it is missed.
    async fn write_footer(
        &self,
        file: &D::File,
        footer: &crate::format::Footer,
    ) -> Result<(), DiskError> {
        loop {
            let sync = async |file: &D::File| self.context.store.syncs.sync_file(file).await;
            match close_segment(&self.context.disk, file, footer, sync).await {
                Ok(()) => return Ok(()),
                Err(CloseSegmentError::Disk(error)) if error.is_full() => {
                    tracing::warn!(partition = %self.id, %error, "a segment is closed without its footer");
                    return Ok(());
                }
                Err(CloseSegmentError::Disk(error)) => return Err(error),
                Err(_) => self.context.memory.wait_for_memory().await,
            }
        }
    }
}

impl<D: Disk> LogState<D> {
    /// Tells whether a next segment may be needed. A paused log whose groups are all in flight needs none.
    fn needs_next(&self) -> bool {
        let is_used = !self.lifecycle.is_paused()
            || !self.store.gather.is_empty()
            || self.store.journaled.has_unstored();
        is_used && self.lifecycle.is_running()
    }

    /// Tells whether appends wait for a preallocated segment that no checkpoint is about to name.
    fn awaits_naming(&self) -> bool {
        let segments = &self.store.segments;
        self.has_waiting()
            && !segments.has_open_roll()
            && segments.next().is_some_and(|next| !next.is_checkpointed)
    }

    fn short_segment(&self) -> Option<ShortSegment> {
        self.has_waiting().then(|| self.store.short_segment()).flatten()
    }
}
