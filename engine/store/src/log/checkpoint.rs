//! Builds a checkpoint from a partition's current state and writes it.

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::compaction::CompactionState;
use palisade_engine_format::id::Epoch;
use palisade_engine_format::row::RowTail;
use palisade_engine_format::{Checkpoint, Descriptor, Watermarks};
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation};

use super::row_writer::RowWriter;
use crate::error::ChangeError;
use crate::listener::{LogSummary, StoreEvent};
use crate::log::StoredLog;
use crate::log::lifecycle::NoSpace;
use crate::log::segment_set::drop_plan::{DropPlan, Replacement};
use crate::log::state::StoredState;

/// Changes that a checkpoint records before they are applied in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckpointIntent {
    /// A promise that takes effect once the checkpoint is durable.
    pub(crate) promise: Option<(Epoch, Descriptor)>,
    /// Marks the log as closed cleanly.
    pub(crate) is_closing: bool,
    /// Clears the lost-tail flag: the replica has its lost records again.
    pub(crate) clears_lost_tail: bool,
    /// A trim, truncation or reset that is applied once the checkpoint is durable.
    pub(crate) shortening: Option<DropPlan>,
    /// A segment that replaces damaged or compacted ones.
    pub(crate) replacement: Option<Replacement>,
    /// The new compaction state. Only a `Change` sets it.
    pub(crate) compaction: Option<Box<CompactionState>>,
}

impl StoredLog {
    /// Writes a durable checkpoint. Checkpoints are written one at a time, and each takes its
    /// snapshot after it gets the lock, so it includes every change made before the call.
    pub(crate) fn write_checkpoint(
        &self,
        intent: CheckpointIntent,
    ) -> LocalBoxFuture<'_, Result<(), DiskError>> {
        Box::pin(async move {
            self.write_locked(&mut *self.files.checkpoints.lock().await, intent).await
        })
    }

    /// Writes the row if it lacks runs of a pack.
    pub(crate) async fn save_row(&self) -> Result<(), DiskError> {
        let mut writer = self.files.checkpoints.lock().await;
        if self.files.is_unsaved() {
            self.write_locked(&mut writer, CheckpointIntent::default()).await
        } else {
            Ok(())
        }
    }

    /// Writes the row again if it names the journal.
    pub(crate) async fn save_journal_mark(&self) -> Result<(), DiskError> {
        let mut writer = self.files.checkpoints.lock().await;
        if self.files.is_clean() || self.has_ended() {
            Ok(())
        } else {
            self.write_locked(&mut writer, CheckpointIntent::default()).await
        }
    }

    fn write_locked<'a>(
        &'a self,
        writer: &'a mut RowWriter,
        intent: CheckpointIntent,
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            let promise = intent.promise.clone();
            let compaction = intent.compaction.clone().or_else(|| self.compaction.borrow().clone());
            let mut summary = match self.summary(promise.clone()) {
                // A background task can outlive a log that was deleted or reopened.
                Err(_) if writer.is_retired() => return Ok(()),
                summary => summary?,
            };
            let transactions = summary.transactions.take();
            let checkpoint = self.snapshot(summary, writer.next_sequence(), intent);
            self.files.begin_checkpoint();
            let was_unsaved = self.files.take_unsaved();
            let spans = self.timestamps.borrow().spans();
            let tail = RowTail {
                transactions,
                compaction: compaction.clone(),
                spans,
                usage: self.usage(),
            };
            let written = writer.write_with_tail(&self.store, &checkpoint, tail).await;
            if written.is_err() && was_unsaved {
                self.files.mark_unsaved();
            }
            written?;
            self.files.end_checkpoint(&checkpoint);
            self.set_compaction(compaction);
            // Apply the promise before releasing the lock, or the next checkpoint would record a
            // lower one.
            if let Some((epoch, descriptor)) = promise {
                self.notify(StoreEvent::Promised(epoch, &descriptor));
            }
            self.state.borrow_mut().segments.mark_next_checkpointed(checkpoint.next);
            self.publish_segments();
            Ok(())
        })
    }

    /// Writes a checkpoint for a requested change. Any error except a lack of disk space or file
    /// descriptors stops the log.
    pub(crate) fn checkpoint_change(
        &self,
        intent: CheckpointIntent,
    ) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            match self.write_checkpoint(intent).await {
                Ok(()) => Ok(()),
                Err(error) => Err(self.failed(error).await),
            }
        })
    }

    /// Converts an I/O error into a [`ChangeError`]. Stops the log unless the error is a lack of
    /// disk space or file descriptors.
    pub(crate) async fn failed(&self, error: DiskError) -> ChangeError {
        // After a failed directory fsync the rename may or may not be durable, so the log must
        // stop.
        if error.is_out_of_files() && error.operation != DiskOperation::SyncDirectory {
            return ChangeError::TooFewFiles { error: std::sync::Arc::new(error) };
        }
        if error.is_full() {
            return self.measure_space(palisade_engine_format::id::BLOCK_BYTES as u64).await.into();
        }
        self.stop_change(error)
    }

    /// Stops the log, and returns the error for the change that has failed.
    pub(crate) fn stop_change(&self, error: DiskError) -> ChangeError {
        self.stop(std::sync::Arc::new(error));
        let stopped = self.lifecycle.stopped().cloned();
        ChangeError::Stopped { error: stopped.expect("the log has stopped") }
    }

    pub(crate) async fn measure_space(&self, needed_bytes: u64) -> NoSpace {
        let space = self.store.env.disk.space(self.space_path()).await;
        let available_bytes = space.map_or(0, |space| space.available_bytes);
        NoSpace { path: self.space_path().into(), available_bytes, needed_bytes }
    }

    /// A directory on the file system that the partition's next records go to.
    pub(crate) fn space_path(&self) -> &std::path::Path {
        let is_packed = self.state.borrow().segments.is_packed();
        if self.files.has_directory() && !is_packed {
            &self.directory
        } else {
            &self.store.env.directory
        }
    }

    /// Publishes the state of the segments after it has changed.
    pub(crate) fn publish_segments(&self) {
        self.publish_size(&self.state.borrow());
        self.publish_damage();
        self.notify(StoreEvent::Changed);
    }

    /// Publishes the number and total size of the segments.
    pub(crate) fn publish_size(&self, state: &StoredState) {
        let closed: u64 = state.segments.closed().iter().map(|closed| closed.end_position.0).sum();
        let segments = &state.segments;
        let count = segments.closed().len() + segments.written().count();
        let count = count + usize::from(segments.is_packed());
        self.notify(StoreEvent::Size { segments: count, bytes: closed + segments.written_bytes() });
    }

    pub(crate) fn summary(
        &self,
        promise: Option<(Epoch, Descriptor)>,
    ) -> Result<LogSummary, DiskError> {
        self.listener().map(|listener| listener.summary(promise)).ok_or_else(|| {
            let source = std::io::Error::other("the partition is no longer open");
            DiskError::new(DiskOperation::Write, &self.directory, None, source)
        })
    }

    fn snapshot(&self, summary: LogSummary, sequence: u64, intent: CheckpointIntent) -> Checkpoint {
        let state = &*self.state.borrow();
        let Watermarks { log_start, committed, durable, .. } = summary.watermarks;
        assert!(log_start == self.offsets.start(), "the log has applied every trim");
        assert!(durable == self.offsets.durable().end, "the log knows what is durable");
        let mut doubt = summary.suspect_flags;
        doubt.lost_end.take_if(|_| intent.clears_lost_tail);
        let (active, next) = state.segments.for_checkpoint();
        let clean = intent.is_closing || self.lifecycle.is_idle();
        let mut checkpoint = Checkpoint {
            sequence,
            partition: self.id,
            stream_name: self.name.stream.clone(),
            clean,
            log_start,
            next_offset: durable,
            committed,
            promise: summary.promise,
            descriptor: summary.descriptor,
            loss_generation: summary.loss_generation,
            epochs: summary.epochs,
            producers: summary.producers,
            closed: state.segments.closed().to_vec(),
            quarantined: state.segments.quarantined().to_vec(),
            active,
            next,
            settings: self.settings.get().to_stored(),
            journal: (!clean).then(|| self.journal_mark(state)),
            doubt,
            committed_generation: summary.committed_generation,
            boot: self.store.env.disk.boot().filter(|_| !clean),
        };
        if let Some(replacement) = intent.replacement {
            replacement.apply(&mut checkpoint.closed, &mut checkpoint.quarantined);
        }
        match intent.shortening {
            Some(shortening) => shortening.shorten(checkpoint),
            None => checkpoint,
        }
    }
}
