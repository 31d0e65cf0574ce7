//! Rolls segments: preallocates the next segment before the active one is full, switches to it, and
//! closes the full one.
//!
//! At most one roll is missing from the checkpoint, so recovery scans only the checkpoint's active
//! and next segments.

use std::future::Future;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, select};
use palisade_engine_format::id::{BLOCK_BYTES, Offset};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};

use super::zero_fill_pace::is_streaming;
use crate::error::ChangeError;
use crate::listener::Demand;
use crate::log::StoredLog;
use crate::log::change::Drained;
use crate::log::checkpoint::CheckpointIntent;
use crate::log::state::{Purpose, StoredState};
use crate::parts::segment::{CloseSegmentError, close_segment, segment_path};

/// The next segment is preallocated when this fraction (1/n) of the active one is full. In an epoch
/// without records, it waits until only this fraction is free. Otherwise the markers of one
/// failover would make thousands of idle partitions preallocate.
const PREALLOCATE_NEXT_AT: u64 = 4;

/// The next segment's file is opened when this fraction (1/n) of the active one is free.
const OPEN_NEXT_AT: u64 = 16;

impl StoredLog {
    /// Starts preallocating the next segment if the active one is filling up or appends are
    /// waiting.
    pub(crate) fn allocate_if_due(self: &Rc<Self>, demand: &Demand) {
        self.open_next_if_due();
        self.index_if_due();
        {
            let mut state = self.state.borrow_mut();
            let is_free = !self.lifecycle.is_disk_full()
                && !state.segments.is_allocating()
                && (state.segments.next().is_none()
                    || state.segments.is_packed()
                    || (demand.has_waiting && state.has_unusable_next()))
                && self.needs_next(&state);
            let is_promoted =
                is_free && state.segments.is_packed() && self.is_promotion_due(&state, demand);
            let is_due = state.segments.active().is_some_and(|active| {
                let file_bytes = active.writer.file_bytes();

                let threshold_bytes = if demand.is_epoch_empty {
                    file_bytes - file_bytes / PREALLOCATE_NEXT_AT
                } else {
                    file_bytes / PREALLOCATE_NEXT_AT
                };
                // Reusing a recycled file takes no additional disk space, so it can start early.
                state.filled_bytes(active) >= threshold_bytes
                    || demand.has_waiting
                    || is_streaming(active.group_bytes(), state.in_flight.writing())
                    || self.files.has_recycled()
            });
            if !is_free || !(is_due || is_promoted) {
                return;
            }
            state.segments.begin_allocation();
        }
        let log = self.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            log.preallocate_next().await;
            log.state.borrow_mut().segments.end_allocation();
            log.resume();
        }));
    }

    /// Returns whether a next segment may be needed. A paused log whose groups are all in flight
    /// needs none.
    fn needs_next(&self, state: &StoredState) -> bool {
        let is_used = !self.lifecycle.is_paused()
            || !state.buffer.is_empty()
            || state.journaled.has_journal_only();
        is_used && self.lifecycle.is_running()
    }

    /// Opens the next segment's file when the active one is nearly full and the previous one is
    /// closed. Small segments are opened this late to save file descriptors.
    fn open_next_if_due(self: &Rc<Self>) {
        let segment = {
            let mut state = self.state.borrow_mut();
            let is_free = self.lifecycle.is_running()
                && !state.segments.is_packed()
                && !state.segments.has_open_roll()
                && !state.segments.is_allocating();
            let Some(next) = state.segments.next().filter(|next| next.is_closed()) else {
                return;
            };
            let segment = next.checkpoint_entry.segment;
            let is_due = state.segments.needs_roll()
                || state.segments.active().is_none_or(|active| {
                    let file_bytes = active.writer.file_bytes();
                    state.filled_bytes(active) >= file_bytes - file_bytes / OPEN_NEXT_AT
                });
            if !is_free || !is_due {
                return;
            }
            state.segments.begin_allocation();
            segment
        };
        let log = self.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            let path = segment_path(&log.directory, segment);
            let open = async || log.store.env.disk.open(&path, OpenMode::Write).await;
            match log.store.env.with_file_descriptor(open).await {
                Ok(file) => log.state.borrow_mut().segments.open_next(file),
                // The next submit retries.
                Err(error) if log.store.env.is_shortage(&error) => log.fail_for_descriptors(error),
                Err(error) => log.stop(std::sync::Arc::new(error)),
            }
            log.state.borrow_mut().segments.end_allocation();
            log.resume();
        }));
    }

    /// Preallocates the next segment and records it in a checkpoint. On a full disk, rejects
    /// appends and retries until there is space.
    async fn preallocate_next(self: &Rc<Self>) {
        loop {
            // Thousands of partitions may be queued for a permit, and an election's drain must not
            // wait for all of them.
            let permit = self.wait_outside_roll(self.store.allocator.acquire()).await;
            let is_needed = self.needs_next(&self.state.borrow());
            let prepared = if is_needed { self.prepare_next().await } else { Ok(()) };
            drop(permit);
            let error = match prepared {
                Ok(()) => {
                    if self.lifecycle.is_disk_full() {
                        self.clear_disk_full();
                    }
                    return;
                }
                Err(error) => error,
            };
            if self.store.env.is_shortage(&error) {
                self.fail_for_descriptors(error);
                let descriptor = self.store.env.wait_for_descriptor();
                self.wait_outside_roll(self.wait_unless_ended(descriptor)).await;
            } else if error.is_full() {
                self.reject_for_disk_full(self.space_for_next().await);
                self.wait_outside_roll(self.wait_for_next_segment()).await;
            } else {
                return self.stop(std::sync::Arc::new(error));
            }
            if !self.lifecycle.is_admitting() {
                self.clear_disk_full();
                return;
            }
        }
    }

    /// Awaits `until` with the preallocation marked as waiting, so that a drain does not wait for
    /// it.
    async fn wait_outside_roll<T>(&self, until: impl Future<Output = T>) -> T {
        self.state.borrow_mut().segments.set_allocation_waiting(true);
        self.progress.notify_waiters();
        let outcome = until.await;
        self.state.borrow_mut().segments.set_allocation_waiting(false);
        outcome
    }

    async fn prepare_next(self: &Rc<Self>) -> Result<(), DiskError> {
        if self.state.borrow().segments.is_packed() {
            return Box::pin(self.promote()).await;
        }
        let short = self.state.borrow().short_segment().filter(|_| self.demand().has_waiting);
        if let Some(short) = short {
            return self.extend_segment(short).await;
        }
        let is_preallocated = self.state.borrow().segments.next().is_some();
        if !is_preallocated {
            let mut prepared = self.preallocate_segment(Purpose::Appends).await?;
            if prepared.is_opened_late() {
                // Close the file first, because the checkpoint needs a descriptor too.
                prepared.file = None;
            }
            let mut state = self.state.borrow_mut();
            state.segments.set_next(Some(prepared));
            state.segments.forget_wanted_space();
            if state.segments.full_segment().is_some() {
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
    pub(crate) fn roll_now(&self, state: &mut StoredState) -> bool {
        let has_rolled = state.segments.roll();
        self.store.env.counters.rolls.add(u64::from(has_rolled));
        has_rolled
    }

    /// Starts closing the full segment once all its groups are durable.
    pub(crate) fn close_full_segment_if_due(self: &Rc<Self>) {
        {
            let mut state = self.state.borrow_mut();
            if self.lifecycle.is_stopped() || !state.segments.begin_closing_full() {
                return;
            }
        }
        let log = self.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            if let Err(error) = log.close_full_segment().await {
                log.stop(std::sync::Arc::new(error));
            }
            log.state.borrow_mut().segments.end_closing_full();
            log.resume();
        }));
    }

    /// Closes the active segment of a log without entries in the journal, and returns the log end.
    pub(crate) fn close_active_segment(
        &self,
        _: &Drained<'_>,
    ) -> LocalBoxFuture<'_, Result<Offset, ChangeError>> {
        Box::pin(async move {
            let is_packed = self.state.borrow().segments.packed().is_some_and(|it| !it.is_empty());
            let open = {
                let state = self.state.borrow();
                let log_end = self.offsets.end();
                let active =
                    state.segments.active().filter(|active| active.writer.point().group > 0);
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
                if state.segments.close_packed().is_none() {
                    state.segments.close_active();
                }
                self.lifecycle.make_idle();
                self.offsets.end()
            };
            self.checkpoint_change(CheckpointIntent::default()).await?;
            Ok(log_end)
        })
    }

    /// Waits until no task is preallocating or closing a segment. A stopped log's drain does not
    /// wait for those tasks, and the next log of this partition uses the same directory.
    pub(crate) async fn wait_for_rolls(&self) {
        loop {
            let progress = self.progress.notified();
            if !self.state.borrow().segments.is_rolling() {
                return;
            }
            progress.await;
        }
    }

    async fn close_full_segment(&self) -> Result<(), DiskError> {
        let (file, footer) = {
            let state = self.state.borrow();
            let full_segment = state.segments.full_segment().expect("a full segment is waiting");
            (
                full_segment.file.clone().expect("the segment's file is open"),
                full_segment.writer.footer(),
            )
        };
        self.write_footer(&file, &footer).await?;
        // The checkpoint may need this file's descriptor.
        drop(file);
        self.state.borrow_mut().segments.close_full();
        self.write_roll_checkpoint().await
    }

    /// Writes the checkpoint that completes a roll or a promotion. It may need more space than the
    /// last. On a full disk it rejects appends and retries, which also delays the next roll.
    pub(crate) async fn write_roll_checkpoint(&self) -> Result<(), DiskError> {
        let mut is_refusing = false;
        let written = loop {
            match self.write_checkpoint(CheckpointIntent::default()).await {
                // The partition is being deleted, so the checkpoint is not needed.
                Err(error) if error.is_full() && self.lifecycle.is_deleting() => {
                    break Ok(());
                }
                // A reopen waits for this task, and can recover the log without the checkpoint.
                Err(error) if self.has_ended() => break Err(error),
                Err(error) if self.store.env.is_shortage(&error) => {
                    self.fail_for_descriptors(error);
                    self.store.env.wait_for_descriptor().await;
                }
                Err(error) if error.is_full() && self.store.env.may_wait() => {
                    let no_space = self.measure_space(BLOCK_BYTES as u64).await;
                    self.reject_for_disk_full(no_space);
                    is_refusing = true;
                    self.wait_for_checkpoint_space().await;
                }
                written => break written,
            }
        };
        if is_refusing {
            self.clear_disk_full();
        }
        written
    }

    async fn wait_for_checkpoint_space(&self) {
        let space = self.store.env.wait_for_space(|it| it.available_bytes >= BLOCK_BYTES as u64);
        let deletion = async {
            while !self.lifecycle.is_deleting() {
                self.progress.notified().await;
            }
        };
        select(pin!(self.wait_unless_ended(space)), pin!(deletion)).await;
    }

    /// Writes a segment's footer and fsyncs the file. On a full disk the footer is skipped: it is
    /// only a cache, and is rebuilt on demand.
    pub(crate) fn write_footer<'a>(
        &'a self,
        file: &'a AnyFile,
        footer: &'a palisade_engine_format::Footer,
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            loop {
                let sync = async |file: &AnyFile| self.store.syncs.sync_file(file).await;
                match close_segment(&self.store.env.disk, file, footer, sync).await {
                    Ok(()) => return Ok(()),
                    Err(CloseSegmentError::Disk(error)) if error.is_full() => {
                        tracing::warn!(partition = %self.id, %error,
                        "the disk is full; closing a segment without its footer");
                        return Ok(());
                    }
                    Err(CloseSegmentError::Disk(error)) => return Err(error),
                    Err(CloseSegmentError::ArenaFull { bytes }) => {
                        self.store.memory.wait_for_memory(bytes).await
                    }
                }
            }
        })
    }
}
