//! The guards through which a log is changed. They keep the store's order: one change at a time,
//! appends drained before records are dropped, and a checkpoint durable before any file is freed.

use std::ops::Deref;
use std::rc::Rc;

use palisade_engine_format::compaction::CompactionState;
use palisade_engine_format::entries::Reset;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::usage::Usage;
use palisade_engine_format::{BatchStamp, Descriptor, LogPoint, ProducerEntry};
use tokio::sync::MutexGuard;

use super::StoredLog;
use super::pause::Paused;
use super::start::StartCause;
use crate::error::ChangeError;
use crate::log::checkpoint::CheckpointIntent;
use crate::settings::PartitionSettings;

/// The right to change a log across awaits. Other changes wait until it is dropped.
///
/// A disk error other than a lack of space or descriptors stops the log.
///
/// ```
/// # use palisade_engine_format::id::Offset;
/// async fn trim(log: &std::rc::Rc<palisade_engine_store::StoredLog>) {
///     log.change().await.trim(Offset(1), || {}).await.unwrap();
/// }
/// ```
///
/// A log cannot be trimmed without it:
///
/// ```compile_fail,E0599
/// # use palisade_engine_format::id::Offset;
/// async fn trim(log: &std::rc::Rc<palisade_engine_store::StoredLog>) {
///     log.trim(Offset(1), || {}).await.unwrap();
/// }
/// ```
pub struct Change<'a> {
    log: &'a Rc<StoredLog>,
    _lock: MutexGuard<'a, ()>,
}

/// A [`Change`] of a log whose entries are all durable. New appends wait until it is dropped.
///
/// ```
/// # use palisade_engine_store::{Change, Truncation};
/// async fn truncate(change: &Change<'_>, truncation: Truncation<'_>) {
///     change.drain().await.unwrap().truncate(truncation, || {}).await.unwrap();
/// }
/// ```
///
/// A log cannot be truncated without it:
///
/// ```compile_fail,E0599
/// # use palisade_engine_store::{Change, Truncation};
/// async fn truncate(change: &Change<'_>, truncation: Truncation<'_>) {
///     change.truncate(truncation, || {}).await.unwrap();
/// }
/// ```
pub struct Drained<'a> {
    change: &'a Change<'a>,
    _paused: Paused,
}

/// What remains of a truncated log.
#[derive(Clone, Copy, Debug)]
pub struct Truncation<'a> {
    pub end: LogPoint,
    /// Log matching has chosen `end`, so the markers at that offset stay up to its epoch.
    pub is_matched: bool,
    /// The dropped records are copied to `set-aside/` first.
    pub saves_records: bool,
    pub producers: &'a [ProducerEntry],
}

impl StoredLog {
    /// Waits for the change in progress, if there is one.
    pub async fn change(self: &Rc<Self>) -> Change<'_> {
        Change { log: self, _lock: self.changing.lock().await }
    }

    /// Returns `None` if another change is in progress.
    pub fn try_change(self: &Rc<Self>) -> Option<Change<'_>> {
        Some(Change { log: self, _lock: self.changing.try_lock().ok()? })
    }
}

impl<'a> Change<'a> {
    pub(crate) fn log(&self) -> &'a Rc<StoredLog> {
        self.log
    }

    /// Opens or creates the active segment unless the log is running, and makes the promise
    /// durable. Then calls `activate`, buffers a marker with the stamp that it returns, and lets
    /// the log accept entries, all without an await.
    ///
    /// A log that has stopped meanwhile cannot promise, so it is not activated.
    pub async fn start(
        &self,
        cause: StartCause,
        promise: Option<(Epoch, Descriptor)>,
        activate: impl FnOnce() -> Option<BatchStamp>,
    ) -> Result<(), ChangeError> {
        let log = self.log;
        let marker = super::start::start(self, cause, promise).await?;
        if !log.lifecycle.is_stopped() {
            log.finish_start(marker.zip(activate()));
        }
        Ok(())
    }

    /// Makes the log's current state durable.
    pub async fn save(&self) -> Result<(), ChangeError> {
        self.log.checkpoint_change(CheckpointIntent::default()).await
    }

    /// Makes a promise durable together with `settings`, and reports it to the listener.
    pub async fn promise(
        &self,
        epoch: Epoch,
        descriptor: Descriptor,
        settings: PartitionSettings,
    ) -> Result<(), ChangeError> {
        let promise = Some((epoch, descriptor));
        self.save_with(settings, CheckpointIntent { promise, ..CheckpointIntent::default() }).await
    }

    /// Durably changes the settings.
    pub async fn set_settings(&self, settings: PartitionSettings) -> Result<(), ChangeError> {
        if settings == self.log.settings.get() {
            return Ok(());
        }
        self.save_with(settings, CheckpointIntent::default()).await
    }

    /// Durably records the log's usage, as [`StoredLog::assume_usage`] sets it. After an error the
    /// old usage and settings are in force.
    pub async fn set_usage(&self, usage: Usage) -> Result<(), ChangeError> {
        let log = self.log;
        let old_usage = log.usage();
        let old_settings = log.settings();
        log.assume_usage(usage);
        self.save().await.inspect_err(|_| {
            log.usage.set(old_usage);
            log.settings.set(old_settings);
        })
    }

    /// After an error the old settings are in force, because a restart would bring them back, and a
    /// retry of the same change would skip the checkpoint.
    async fn save_with(
        &self,
        settings: PartitionSettings,
        intent: CheckpointIntent,
    ) -> Result<(), ChangeError> {
        let before = self.log.settings.replace(settings);
        let Err(error) = self.log.write_checkpoint(intent).await else { return Ok(()) };
        self.log.settings.set(before);
        // Neither a promise nor settings do harm if they become durable all the same.
        if error.is_out_of_files() {
            return Err(ChangeError::TooFewFiles { error: error.into() });
        }
        Err(self.log.failed(error).await)
    }

    /// Durably changes the compaction state.
    pub async fn set_compaction(
        &self,
        change: impl FnOnce(&mut CompactionState),
    ) -> Result<(), ChangeError> {
        self.log.lifecycle.check_open()?;
        let compaction = self.log.changed_compaction(change);
        if compaction.is_none() {
            return Ok(());
        }
        let intent = CheckpointIntent { compaction, ..CheckpointIntent::default() };
        self.log.checkpoint_change(intent).await
    }

    /// Makes durable that the replica has caught up on the tail that it had lost.
    pub async fn clear_lost_tail(&self) -> Result<(), ChangeError> {
        let intent = CheckpointIntent { clears_lost_tail: true, ..CheckpointIntent::default() };
        self.log.checkpoint_change(intent).await
    }

    /// Makes `start` the durable log start, calls `apply`, and then frees the segments below it.
    pub async fn trim(&self, start: Offset, apply: impl FnOnce()) -> Result<(), ChangeError> {
        let dropped = self.log.persist_trim(self, start).await?;
        apply();
        self.log.free(dropped).await;
        Ok(())
    }

    /// Queues new appends until the guard is dropped, which may be after this change.
    pub fn pause(&self) -> Paused {
        self.log.pause()
    }

    /// Queues new appends, and waits until every admitted one is durable.
    pub async fn drain(&self) -> Result<Drained<'_>, ChangeError> {
        let drained = Drained { change: self, _paused: self.log.pause() };
        self.log.drain().await.map(|()| drained)
    }

    /// Like [`drain`](Self::drain), but also waits until the journal has none of the log's entries.
    /// That is the long part of dropping records, so a caller can repeat its checks after it.
    pub async fn drain_journal(&self) -> Result<Drained<'_>, ChangeError> {
        let drained = Drained { change: self, _paused: self.log.pause() };
        self.log.drain_for_drop().await.map(|()| drained)
    }

    /// Closes the active segment and returns the log end. The next append starts a new segment.
    pub async fn roll(&self) -> Result<Offset, ChangeError> {
        self.log.close_active_segment(&self.drain_journal().await?).await
    }

    /// Drains and closes the log, calls `apply`, and marks the checkpoint clean. If that write
    /// fails, the call can be repeated.
    pub async fn close(&self, apply: impl FnOnce()) -> Result<(), ChangeError> {
        let log = self.log;
        if log.lifecycle.is_closed() && log.files.is_clean() {
            return Err(ChangeError::Closed);
        }
        let _paused = log.pause();
        let drained = log.drain_for_drop().await;
        if let Err(error @ ChangeError::TooFewFiles { .. }) = drained {
            // The log stays open, because only a running log writes the batches it has admitted.
            log.lifecycle.set_deleting(false);
            return Err(error);
        }
        log.lifecycle.close();
        log.restart_cache();
        log.files.close_readers();
        apply();
        // This comes before the last write, which needs a file descriptor.
        log.close_files().await;
        drained?;
        if !log.files.is_clean() {
            if !log.lifecycle.is_deleting() {
                log.save_index().await;
            }
            let intent = CheckpointIntent { is_closing: true, ..CheckpointIntent::default() };
            log.checkpoint_change(intent).await?;
        }
        log.state.borrow_mut().segments.set_next(None);
        Ok(())
    }
}

impl Drained<'_> {
    /// Durably drops the markers after `epoch` at the log end. The listener's summary must lack
    /// them already. After an error the log has them again, and so must the listener.
    pub async fn drop_markers(&self, epoch: Epoch) -> Result<(), ChangeError> {
        let log = self.change.log;
        log.drain_for_drop().await?;
        let before = log.offsets.durable();
        let end_at = |end| {
            log.offsets.set_end(end);
            log.restart_cache();
        };
        end_at(LogPoint::new(epoch, before.end));
        self.save().await.inspect_err(|_| end_at(before))
    }

    /// Makes the new end durable, calls `apply`, and then frees the segments after it. The log
    /// becomes idle.
    pub async fn truncate(
        &self,
        truncation: Truncation<'_>,
        apply: impl FnOnce(),
    ) -> Result<(), ChangeError> {
        self.roll().await?;
        if truncation.saves_records {
            self.change.log.save_dropped_records(self, truncation.end.end).await?;
        }
        let dropped = self.change.log.persist_truncation(self, truncation).await?;
        apply();
        self.change.log.free(dropped).await;
        Ok(())
    }

    /// Durably drops all records, calls `apply`, and then frees the segments. The log continues at
    /// `reset`. If that is the very beginning, it may never grow again, so it also gives up the
    /// space for future appends.
    ///
    /// With `saves_records`, the records are copied to `set-aside/` first.
    pub async fn reset(
        &self,
        reset: Reset,
        saves_records: bool,
        apply: impl FnOnce(),
    ) -> Result<(), ChangeError> {
        let log = self.change.log;
        let is_beginning = reset.to == LogPoint::START;
        self.roll().await?;
        if saves_records {
            log.save_dropped_records(self, Offset::ZERO).await?;
        }
        let dropped = log.persist_reset(self, reset).await?;
        apply();
        log.free(dropped).await;
        if is_beginning {
            log.free_preallocated(self).await?;
        }
        Ok(())
    }
}

impl<'a> Deref for Drained<'a> {
    type Target = Change<'a>;

    fn deref(&self) -> &Change<'a> {
        self.change
    }
}
