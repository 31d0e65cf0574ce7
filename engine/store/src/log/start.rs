//! Prepares an idle log for writing, and handles a disk that is too full for that.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::Descriptor;
use palisade_engine_format::id::Epoch;
use palisade_engine_io::disk::DiskError;

use super::StoredLog;
use super::lifecycle::NoSpace;
use super::state::Purpose;
use super::waits::Wait;
use crate::files::resource_wait::DESCRIPTOR_RETRY_AFTER;
use crate::listener::StoreEvent;
use crate::table::snapshot::CheckpointIntent;

/// The retry interval while the disk is full.
pub(crate) const DISK_SPACE_RETRY_AFTER: Duration = Duration::from_secs(1);

impl StoredLog {
    /// Opens or creates the active segment unless the log is running. One checkpoint then makes
    /// the promise and the unclean flag durable. The caller holds `changing`.
    pub fn begin_start(
        self: &Rc<Self>,
        promise: Option<(Epoch, Descriptor)>,
    ) -> LocalBoxFuture<'_, Result<(), DiskError>> {
        Box::pin(async move {
            let is_starting = self.lifecycle.begin_start();
            if is_starting {
                // A standalone log activates its epoch on the first append, and can trim without
                // one, so its marker may not use the reserve.
                let purpose = if promise.is_some() && !self.store.is_standalone() {
                    Purpose::Marker
                } else {
                    Purpose::Appends
                };
                // Boxed, because thousands of partitions activate epochs at once, and most are
                // running.
                Box::pin(self.open_store(purpose)).await?;
            } else if promise.is_none() {
                return Ok(());
            }
            // After a loss of records, a new owner may end below its marks, and reuses those
            // offsets.
            let compaction = promise.as_ref().and_then(|(_, descriptor)| {
                self.changed_compaction(|it| {
                    it.end_at(self.offsets.end());
                    it.marks.generation = descriptor.loss_generation;
                })
            });
            let written = self
                .write_checkpoint(CheckpointIntent {
                    promise,
                    compaction,
                    ..CheckpointIntent::default()
                })
                .await;
            if written.is_err() && is_starting && self.state.borrow().segments.next().is_none() {
                let left_over = self.state.borrow_mut().segments.demote_empty_active();
                assert!(left_over.is_none(), "there was no next segment");
            }
            written
        })
    }

    /// Lets the log accept entries.
    pub fn finish_start(&self) {
        if self.lifecycle.finish_start() {
            self.store.note_started();
        }
    }

    /// Handles a failed start, and fails the queued appends. After a lack of descriptors or disk
    /// space the log returns to idle; any other error stops it.
    pub fn fail_start(self: &Rc<Self>, error: DiskError) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            if self.store.is_shortage(&error) {
                self.release_files();
                self.fail_for_descriptors(error);
                // Back off, because a follower with a backlog would start again at once.
                self.store.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
                self.lifecycle.abort_start();
                return;
            }
            if !error.is_full() {
                self.stop(std::sync::Arc::new(error));
                return;
            }
            let no_space = self.space_for_next().await;
            self.lifecycle.abort_start();
            self.reject_for_disk_full(no_space);
            let log = self.clone();
            self.store.runtime.spawn(Box::pin(async move {
                log.store.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
                log.clear_disk_full();
                log.resume();
            }));
        })
    }

    /// Rejects appends for a while, because less than `needed_bytes` of the disk are free.
    pub(crate) fn reject_for_space_later(self: &Rc<Self>, needed_bytes: u64) {
        if !self.waits.begin(Wait::DiskSpace) {
            return;
        }
        let log = self.clone();
        self.store.runtime.spawn(Box::pin(async move {
            log.reject_for_disk_full(log.measure_space(needed_bytes).await);
            log.store.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
            log.waits.end(Wait::DiskSpace);
            log.clear_disk_full();
            log.resume();
        }));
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
        self.notify(StoreEvent::DiskFull(Some(&no_space)));
    }

    /// Clears the disk-full state, so that appends are accepted again.
    pub(crate) fn clear_disk_full(&self) {
        self.lifecycle.set_no_space(None);
        self.notify(StoreEvent::DiskFull(None));
    }
}
