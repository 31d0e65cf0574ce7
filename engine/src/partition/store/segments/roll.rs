//! Rolls segments: preallocates the next segment before the active one is full, switches to it, and
//! closes the full one.
//!
//! At most one roll is missing from the checkpoint, so recovery scans only the checkpoint's active
//! and next segments.

use std::future::Future;
use std::rc::Rc;

use super::zero_fill_pace::is_streaming;
use crate::id::{BLOCK_BYTES, Offset};
use crate::io::AnyFile;
use crate::io::disk::{Disk, DiskError, OpenMode};
use crate::partition::api::change::ChangeError;
use crate::partition::lifecycle::start::DISK_SPACE_RETRY_AFTER;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::checkpoint::snapshot::CheckpointIntent;
use crate::partition::store::log_store::{Purpose, ShortSegment};
use crate::resources::DESCRIPTOR_RETRY_AFTER;
use crate::segment::{CloseSegmentError, close_segment, segment_path};

/// The next segment is preallocated when this fraction (1/n) of the active one is full. In an epoch
/// without records, it waits until only this fraction is free. Otherwise the markers of one
/// failover would make thousands of idle partitions preallocate.
const PREALLOCATE_NEXT_AT: u64 = 4;

/// The next segment's file is opened when this fraction (1/n) of the active one is free.
const OPEN_NEXT_AT: u64 = 16;

impl PartitionLog {
    /// Starts preallocating the next segment if the active one is filling up or appends are
    /// waiting.
    pub(crate) fn allocate_if_due(self: &Rc<Self>) {
        self.open_next_if_due();
        self.index_if_due();
        {
            let mut state = self.state.borrow_mut();
            let is_free = state.lifecycle.no_space().is_none()
                && !state.store.segments.is_allocating()
                && (state.store.segments.next().is_none()
                    || state.store.segments.is_packed()
                    || state.short_segment().is_some()
                    || state.awaits_naming())
                && state.needs_next();
            let is_promoted =
                is_free && state.store.segments.is_packed() && self.is_promotion_due(&state);
            let is_due = state.store.segments.active().is_some_and(|active| {
                let file_bytes = active.writer.file_bytes();
                let has_records = state
                    .sequencer
                    .epochs()
                    .last()
                    .is_none_or(|last| last.start < state.sequencer.watermarks().log_end);
                let threshold_bytes = match has_records {
                    true => file_bytes / PREALLOCATE_NEXT_AT,
                    false => file_bytes - file_bytes / PREALLOCATE_NEXT_AT,
                };
                // Reusing a recycled file takes no additional disk space, so it can start early.
                state.store.filled_bytes(active) >= threshold_bytes
                    || state.has_waiting()
                    || is_streaming(active.group_bytes(), state.store.in_flight.writing())
                    || self.files.has_recycled()
            });
            if !is_free || !(is_due || is_promoted) {
                return;
            }
            state.store.segments.begin_allocation();
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.preallocate_next().await;
            log.state.borrow_mut().store.segments.end_allocation();
            log.resume();
        }));
    }

    /// Opens the next segment's file when the active one is nearly full and the previous one is
    /// closed. Small segments are opened this late to save file descriptors.
    fn open_next_if_due(self: &Rc<Self>) {
        let segment = {
            let mut state = self.state.borrow_mut();
            let is_free = state.lifecycle.is_running()
                && !state.store.segments.is_packed()
                && !state.store.segments.has_open_roll()
                && !state.store.segments.is_allocating();
            let Some(next) = state.store.segments.next().filter(|next| next.is_closed()) else {
                return;
            };
            let segment = next.checkpoint_entry.segment;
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
            match log.context.with_file_descriptor(open).await {
                Ok(file) => log.state.borrow_mut().store.segments.open_next(file),
                // The next submit retries.
                Err(error) if log.context.is_shortage(&error) => log.fail_for_descriptors(error),
                Err(error) => log.stop(std::sync::Arc::new(error)),
            }
            log.state.borrow_mut().store.segments.end_allocation();
            log.resume();
        }));
    }

    /// Preallocates the next segment and records it in a checkpoint. On a full disk, rejects
    /// appends and retries until there is space.
    async fn preallocate_next(self: &Rc<Self>) {
        loop {
            // Thousands of partitions may be queued for a permit, and an election's drain must not
            // wait for all of them.
            let permit = self.wait_outside_roll(self.context.store.allocator.acquire()).await;
            let is_needed = self.state.borrow().needs_next();
            let prepared = if is_needed { self.prepare_next().await } else { Ok(()) };
            drop(permit);
            let error = match prepared {
                Ok(()) => {
                    if self.state.borrow().lifecycle.no_space().is_some() {
                        self.clear_disk_full();
                    }
                    return;
                }
                Err(error) => error,
            };
            if self.context.is_shortage(&error) {
                self.fail_for_descriptors(error);
                self.wait_outside_roll(self.context.runtime.sleep(DESCRIPTOR_RETRY_AFTER)).await;
                continue;
            }
            if !error.is_full() {
                self.stop(std::sync::Arc::new(error));
                return;
            }
            let no_space = self.space_for_next().await;
            self.reject_for_disk_full(no_space);
            self.wait_outside_roll(self.context.runtime.sleep(DISK_SPACE_RETRY_AFTER)).await;
            if !self.state.borrow().lifecycle.is_admitting() {
                self.clear_disk_full();
                return;
            }
        }
    }

    /// Awaits `until` with the preallocation marked as waiting, so that a drain does not wait for
    /// it.
    async fn wait_outside_roll<T>(&self, until: impl Future<Output = T>) -> T {
        self.state.borrow_mut().store.segments.set_allocation_waiting(true);
        self.progress.notify_waiters();
        let outcome = until.await;
        self.state.borrow_mut().store.segments.set_allocation_waiting(false);
        outcome
    }

    async fn prepare_next(self: &Rc<Self>) -> Result<(), DiskError> {
        if self.state.borrow().store.segments.is_packed() {
            return Box::pin(self.promote()).await;
        }
        let short = self.state.borrow().short_segment();
        if let Some(short) = short {
            return self.extend_segment(short).await;
        }
        let is_preallocated = self.state.borrow().store.segments.next().is_some();
        if !is_preallocated {
            let mut prepared = self.preallocate_segment(Purpose::Appends).await?;
            if prepared.is_opened_late() {
                // Close the file first, because the checkpoint needs a descriptor too.
                prepared.file = None;
            }
            let mut state = self.state.borrow_mut();
            state.store.segments.set_next(Some(prepared));
            state.store.segments.forget_wanted_space();
            if state.store.segments.full_segment().is_some() {
                // A checkpoint cannot name a third open segment. The checkpoint that closes the
                // full segment will name this one.
                return Ok(());
            }
        }
        self.write_checkpoint(CheckpointIntent::default()).await
    }

    /// Makes the next segment active, chained to the current one. This needs no I/O.
    ///
    /// Returns `false` if the next segment is not ready or the previous roll has not finished.
    /// Appends stay in the write buffer until then.
    pub(in crate::partition::store) fn roll_now(&self, state: &mut LogState) -> bool {
        let has_rolled = state.store.segments.roll();
        self.context.counters.rolls.add(u64::from(has_rolled));
        has_rolled
    }

    /// Starts closing the full segment once all its groups are durable.
    pub(in crate::partition::store) fn close_full_segment_if_due(self: &Rc<Self>) {
        {
            let mut state = self.state.borrow_mut();
            if state.lifecycle.is_stopped() || !state.store.segments.begin_closing_full() {
                return;
            }
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            if let Err(error) = log.close_full_segment().await {
                log.stop(std::sync::Arc::new(error));
            }
            log.state.borrow_mut().store.segments.end_closing_full();
            log.resume();
        }));
    }

    pub(crate) async fn roll_locked(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _paused = self.pause();
        self.drain_journal().await?;
        let is_packed =
            self.state.borrow().store.segments.packed().is_some_and(|it| !it.is_empty());
        let open = {
            let state = self.state.borrow();
            let log_end = state.sequencer.watermarks().log_end;
            let active =
                state.store.segments.active().filter(|active| active.writer.point().group > 0);
            if active.is_none() && !is_packed {
                return Ok(log_end);
            }
            active.map(|active| (active.file.clone(), active.writer.footer()))
        };
        if let Some((Some(file), footer)) = open
            && let Err(error) = self.write_footer(&file, &footer).await
        {
            return Err(self.failed(error).await);
        }
        let log_end = {
            let mut state = self.state.borrow_mut();
            if state.store.segments.close_packed().is_none() {
                state.store.segments.close_active();
            }
            state.lifecycle.make_idle();
            state.sequencer.watermarks().log_end
        };
        self.checkpoint_change(CheckpointIntent::default()).await?;
        Ok(log_end)
    }

    /// Waits until no task is preallocating or closing a segment. A stopped log's drain does not
    /// wait for those tasks, and the next log of this partition uses the same directory.
    pub(in crate::partition::store) async fn wait_for_rolls(&self) {
        loop {
            let progress = self.progress.notified();
            if !self.state.borrow().store.segments.is_rolling() {
                return;
            }
            progress.await;
        }
    }

    async fn close_full_segment(&self) -> Result<(), DiskError> {
        let (file, footer) = {
            let state = self.state.borrow();
            let full_segment =
                state.store.segments.full_segment().expect("a full segment is waiting");
            (
                full_segment.file.clone().expect("the segment's file is open"),
                full_segment.writer.footer(),
            )
        };
        self.write_footer(&file, &footer).await?;
        // The checkpoint may need this file's descriptor.
        drop(file);
        self.state.borrow_mut().store.segments.close_full();
        self.write_roll_checkpoint().await
    }

    /// Writes the checkpoint that completes a roll or a promotion. It may need more space than the
    /// last. On a full disk it rejects appends and retries, which also delays the next roll.
    pub(in crate::partition::store) async fn write_roll_checkpoint(&self) -> Result<(), DiskError> {
        let mut is_refusing = false;
        let written = loop {
            match self.write_checkpoint(CheckpointIntent::default()).await {
                // The partition is being deleted, so the checkpoint is not needed.
                Err(error) if error.is_full() && self.state.borrow().lifecycle.is_deleting() => {
                    break Ok(());
                }
                // A reopen waits for this task, and can recover the log without the checkpoint.
                Err(error) if self.state.borrow().lifecycle.is_stopped() => break Err(error),
                Err(error) if self.context.is_shortage(&error) => self.fail_for_descriptors(error),
                Err(error) if error.is_full() && self.context.may_wait() => {
                    let no_space = self.measure_space(BLOCK_BYTES as u64).await;
                    self.reject_for_disk_full(no_space);
                    is_refusing = true;
                    self.context.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
                }
                written => break written,
            }
        };
        if is_refusing {
            self.clear_disk_full();
        }
        written
    }

    /// Writes a segment's footer and fsyncs the file. On a full disk the footer is skipped: it is
    /// only a cache, and is rebuilt on demand.
    pub(in crate::partition::store) async fn write_footer(
        &self,
        file: &AnyFile,
        footer: &crate::format::Footer,
    ) -> Result<(), DiskError> {
        loop {
            let sync = async |file: &AnyFile| self.context.store.syncs.sync_file(file).await;
            match close_segment(&self.context.disk, file, footer, sync).await {
                Ok(()) => return Ok(()),
                Err(CloseSegmentError::Disk(error)) if error.is_full() => {
                    tracing::warn!(partition = %self.id, %error,
                        "the disk is full; closing a segment without its footer");
                    return Ok(());
                }
                Err(CloseSegmentError::Disk(error)) => return Err(error),
                Err(_) => self.context.memory.wait_for_memory().await,
            }
        }
    }
}

impl LogState {
    /// Returns whether a next segment may be needed. A paused log whose groups are all in flight
    /// needs none.
    fn needs_next(&self) -> bool {
        let is_used = !self.lifecycle.is_paused()
            || !self.store.buffer.is_empty()
            || self.store.journaled.has_journal_only();
        is_used && self.lifecycle.is_running()
    }

    /// Returns whether appends wait for a preallocated segment that no checkpoint is about to name.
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
