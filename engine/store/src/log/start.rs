//! Prepares an idle log for writing, and handles a disk that is too full for that.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::{Either, LocalBoxFuture, select};
use palisade_engine_format::id::Epoch;
use palisade_engine_format::{BatchStamp, Descriptor};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::DiskError;

use super::StoredLog;
use super::change::Change;
use super::lifecycle::NoSpace;
use super::segment_set::allocate::file_bytes_for;
use super::state::Purpose;
use super::waits::Wait;
use crate::error::ChangeError;
use crate::listener::StoreEvent;
use crate::log::checkpoint::CheckpointIntent;

/// Why a log starts. That decides what becomes of its queued appends if the start fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartCause {
    /// They fail with the start.
    Appends,
    /// They stay queued. The coordinator repeats the grant or chooses another owner.
    Grant,
}

/// The marker of an epoch, with the memory for it.
#[derive(Debug)]
pub(crate) struct Marker {
    pub(crate) buffer: Extent,
    pub(crate) descriptor: Vec<u8>,
}

/// See [`Change::start`]. After a lack of descriptors or disk space the log returns to idle; any
/// other error stops it. Unlike a change that drops records, a start does no harm if its checkpoint
/// becomes durable all the same, so that includes a directory's fsync without a descriptor.
pub(super) fn start<'a>(
    change: &'a Change<'_>,
    cause: StartCause,
    promise: Option<(Epoch, Descriptor)>,
) -> LocalBoxFuture<'a, Result<Option<Marker>, ChangeError>> {
    Box::pin(async move {
        let log = change.log();
        let descriptor = promise.as_ref().map(|(_, descriptor)| descriptor.encode());
        let start = async {
            log.begin_start(promise).await?;
            match descriptor {
                Some(descriptor) => log.reserve_marker(descriptor).await.map(Some),
                None => Ok(None),
            }
        };
        match start.await {
            Ok(marker) => Ok(marker),
            Err(error) if error.is_full() => Err(log.fail_start_for_space(cause).await),
            Err(error)
                if error.is_out_of_files()
                    && (cause == StartCause::Grant || log.store.env.may_wait()) =>
            {
                Err(log.fail_start_for_descriptors(cause, error))
            }
            Err(error) => Err(log.stop_change(error)),
        }
    })
}

impl StoredLog {
    /// Buffers the marker, and lets the log accept entries.
    pub(super) fn finish_start(self: &Rc<Self>, marker: Option<(Marker, BatchStamp)>) {
        if let Some((marker, stamp)) = marker {
            self.push_marker(marker, &stamp);
        }
        self.close_reserve();
        if self.lifecycle.finish_start() {
            self.store.note_started();
        }
    }

    /// Opens or creates the active segment unless the log is running. One checkpoint then makes
    /// the promise and the unclean flag durable.
    async fn begin_start(
        self: &Rc<Self>,
        promise: Option<(Epoch, Descriptor)>,
    ) -> Result<(), DiskError> {
        let is_starting = self.lifecycle.begin_start();
        if is_starting {
            // A standalone log activates its epoch on the first append, and can trim without one,
            // so its marker may not use the reserve.
            let purpose = if promise.is_some() && !self.store.env.is_standalone() {
                Purpose::Marker
            } else {
                Purpose::Appends
            };
            // Boxed, because thousands of partitions activate epochs at once, and most are running.
            Box::pin(self.open_store(purpose)).await?;
        } else if promise.is_none() {
            return Ok(());
        }
        // After a loss of records, a new owner may end below its marks, and reuses those offsets.
        let compaction = promise.as_ref().and_then(|(_, descriptor)| {
            self.changed_compaction(|it| {
                it.end_at(self.offsets.end());
                it.marks.generation = descriptor.loss_generation;
            })
        });
        let intent = CheckpointIntent { promise, compaction, ..CheckpointIntent::default() };
        let written = self.write_checkpoint(intent).await;
        if written.is_err() && is_starting && self.state.borrow().segments.next().is_none() {
            let left_over = self.state.borrow_mut().segments.demote_empty_active();
            assert!(left_over.is_none(), "there was no next segment");
        }
        written
    }

    fn fail_start_for_descriptors(&self, cause: StartCause, error: DiskError) -> ChangeError {
        if self.lifecycle.is_starting() {
            self.release_files();
        }
        if cause == StartCause::Appends {
            self.fail_for_descriptors(error.duplicate());
        }
        self.lifecycle.abort_start();
        ChangeError::TooFewFiles { error: Arc::new(error) }
    }

    async fn fail_start_for_space(self: &Rc<Self>, cause: StartCause) -> ChangeError {
        let needs_packs = self.store.env.is_standalone() && self.lacks_pack_space();
        let no_space =
            if needs_packs { self.space_for_packs().await } else { self.space_for_next().await };
        self.lifecycle.abort_start();
        if cause == StartCause::Appends {
            self.reject_for_disk_full(no_space.clone());
            let log = self.clone();
            self.store.env.runtime.spawn(Box::pin(async move {
                if needs_packs {
                    log.wait_for_pack_space().await;
                } else {
                    log.wait_for_next_segment().await;
                }
                log.clear_disk_full();
                log.resume();
            }));
        }
        no_space.into()
    }

    /// Rejects the appends of a packed log until the disk has space for more packs.
    pub(crate) fn reject_until_packs_have_space(self: &Rc<Self>) {
        if self.lifecycle.is_disk_full() || !self.waits.begin(Wait::Rejection) {
            return;
        }
        let log = self.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            log.reject_for_disk_full(log.space_for_packs().await);
            log.waits.end(Wait::Rejection);
            // A promotion may have cleared the rejection of an earlier task, which still waits.
            if !log.waits.begin(Wait::DiskSpace) {
                return;
            }
            log.wait_for_pack_space().await;
            log.waits.end(Wait::DiskSpace);
            log.clear_disk_full();
            log.resume();
        }));
    }

    /// Measures the free space and what packs need, and starts a flush if that can lower the need.
    async fn space_for_packs(&self) -> NoSpace {
        let needed_bytes = self.store.needed_pack_space();
        if needed_bytes > self.store.env.space.reserve_bytes() {
            // Only a flush lets a trim free the records that are in the journal.
            self.store.flusher.flush_if_idle(&self.store);
        }
        self.measure_space(needed_bytes).await
    }

    async fn wait_for_pack_space(self: &Rc<Self>) {
        let waiter = Rc::downgrade(self);
        let is_enough = move |_| waiter.upgrade().is_none_or(|log| !log.lacks_pack_space());
        self.wait_unless_reserve_opens(self.store.env.wait_for_space(is_enough)).await;
    }

    /// A log that has files of its own, or has lost the journal, needs no pack.
    fn lacks_pack_space(&self) -> bool {
        (self.state.borrow().is_packed() || !self.files.is_hot())
            && self.store.journal.borrow().is_ready()
            && !self.store.has_pack_space()
    }

    /// Waits for a resource, unless the log ends first.
    pub(crate) async fn wait_unless_ended(&self, resource: impl Future<Output = ()>) {
        let mut resource = pin!(resource);
        while !self.has_ended() {
            if let Either::Left(_) = select(&mut resource, pin!(self.progress.notified())).await {
                return;
            }
        }
    }

    /// Rejects the queued appends, and further ones that need a segment, until the disk has space
    /// again.
    pub(crate) fn reject_for_disk_full(&self, no_space: NoSpace) {
        let free_mib = no_space.available_bytes >> 20;
        tracing::warn!(partition = %self.id, free_mib, "the disk is full: appends are refused");
        self.lifecycle.set_no_space(Some(no_space.clone()));
        self.state.borrow_mut().forget_wanted_space();
        // Wake a reconciliation in progress, so that it gives up.
        self.progress.notify_waiters();
        if self.close_reserve() || no_space.available_bytes < file_bytes_for(0) {
            self.notify(StoreEvent::ReserveFull(&no_space));
        } else {
            self.notify(StoreEvent::DiskFull(Some(&no_space)));
        }
    }

    /// Clears the disk-full state, so that appends are accepted again.
    pub(crate) fn clear_disk_full(&self) {
        self.lifecycle.set_no_space(None);
        self.notify(StoreEvent::DiskFull(None));
    }
}
