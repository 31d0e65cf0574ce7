//! Builds a checkpoint from a partition's current state and writes it.

use crate::format::{Checkpoint, Descriptor};
use crate::id::Epoch;
use crate::io::disk::{Disk, DiskError, DiskOperation};
use crate::partition::api::change::ChangeError;
use crate::partition::lifecycle::state::NoSpace;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::checkpoint::row_writer::RowWriter;
use crate::partition::store::segments::drop_plan::{DropPlan, Replacement};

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
    /// A rebuilt segment that replaces a damaged one.
    pub(crate) replacement: Option<Replacement>,
}

impl PartitionLog {
    /// Writes a durable checkpoint. Checkpoints are written one at a time, and each takes its
    /// snapshot after it gets the lock, so it includes every change made before the call.
    pub(in crate::partition::store) async fn write_checkpoint(
        &self,
        intent: CheckpointIntent,
    ) -> Result<(), DiskError> {
        self.write_locked(&mut *self.files.checkpoints.lock().await, intent).await
    }

    /// Writes the row if it lacks runs of a pack.
    pub(in crate::partition::store) async fn save_row(&self) -> Result<(), DiskError> {
        let mut store = self.files.checkpoints.lock().await;
        match self.files.is_unsaved() {
            true => self.write_locked(&mut store, CheckpointIntent::default()).await,
            false => Ok(()),
        }
    }

    /// Writes the row again if it names the journal.
    pub(in crate::partition::store) async fn save_journal_mark(&self) -> Result<(), DiskError> {
        let mut store = self.files.checkpoints.lock().await;
        match self.files.is_clean() || self.has_ended() {
            true => Ok(()),
            false => self.write_locked(&mut store, CheckpointIntent::default()).await,
        }
    }

    async fn write_locked(
        &self,
        store: &mut RowWriter,
        intent: CheckpointIntent,
    ) -> Result<(), DiskError> {
        let promise = intent.promise.clone();
        let checkpoint = self.snapshot(&self.state.borrow(), store.next_sequence(), intent);
        self.files.begin_checkpoint();
        let was_unsaved = self.files.take_unsaved();
        let written = store.write(&self.context, &checkpoint).await;
        if written.is_err() && was_unsaved {
            self.files.mark_unsaved();
        }
        written?;
        self.files.end_checkpoint(&checkpoint);
        // Apply the promise before releasing the lock, or the next checkpoint would record a lower
        // one.
        if let Some((epoch, descriptor)) = promise {
            self.apply_promise(epoch, descriptor);
        }
        self.state.borrow_mut().store.segments.mark_next_checkpointed(checkpoint.next);
        self.publish_segments(&self.state.borrow());
        Ok(())
    }

    /// Writes a checkpoint for a requested change. Any error except a lack of disk space or file
    /// descriptors stops the log.
    pub(in crate::partition::store) async fn checkpoint_change(
        &self,
        intent: CheckpointIntent,
    ) -> Result<(), ChangeError> {
        match self.write_checkpoint(intent).await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.failed(error).await),
        }
    }

    /// Converts an I/O error into a [`ChangeError`]. Stops the log unless the error is a lack of
    /// disk space or file descriptors.
    pub(in crate::partition::store) async fn failed(&self, error: DiskError) -> ChangeError {
        // After a failed directory fsync the rename may or may not be durable, so the log must
        // stop.
        if error.is_out_of_files() && error.operation != DiskOperation::SyncDirectory {
            return ChangeError::TooFewFiles { error: std::sync::Arc::new(error) };
        }
        if error.is_full() {
            let no_space = self.measure_space(crate::id::BLOCK_BYTES as u64).await;
            let NoSpace { path, available_bytes, needed_bytes } = no_space;
            return ChangeError::DiskFull { path, available_bytes, needed_bytes };
        }
        self.stop(std::sync::Arc::new(error));
        let stopped = self.state.borrow().lifecycle.stopped().cloned();
        ChangeError::Stopped { error: stopped.expect("the log has stopped") }
    }

    pub(crate) async fn measure_space(&self, needed_bytes: u64) -> NoSpace {
        let space = self.context.disk.space(self.space_path()).await;
        let available_bytes = space.map_or(0, |space| space.available_bytes);
        NoSpace { path: self.space_path().into(), available_bytes, needed_bytes }
    }

    /// A directory on the file system that the partition's next records go to.
    pub(in crate::partition::store) fn space_path(&self) -> &std::path::Path {
        let is_packed = self.state.borrow().store.segments.is_packed();
        if self.files.has_directory() && !is_packed {
            &self.directory
        } else {
            &self.context.directory
        }
    }

    /// Publishes the state of the segments after it has changed.
    pub(in crate::partition::store) fn publish_segments(&self, state: &LogState) {
        self.publish_size(state);
        self.publish_damage(state);
        self.note_changed();
    }

    /// Publishes the number and total size of the segments.
    pub(in crate::partition::store) fn publish_size(&self, state: &LogState) {
        let closed: u64 =
            state.store.segments.closed().iter().map(|closed| closed.end_position.0).sum();
        let segments = &state.store.segments;
        let count = segments.closed().len() + segments.written().count();
        let count = count + usize::from(segments.is_packed());
        self.status.set_segments(count, closed + segments.written_bytes());
    }

    fn snapshot(&self, state: &LogState, sequence: u64, intent: CheckpointIntent) -> Checkpoint {
        let next_offset = state.sequencer.watermarks().durable;
        let (promise, descriptor) = match intent.promise {
            Some((promise, descriptor)) => {
                assert!(promise >= state.fence.promised(), "a promise never decreases");
                (promise, Some(descriptor))
            }
            None => (state.fence.promised(), state.fence.descriptor().cloned()),
        };
        let promised_generation = descriptor.as_ref().map_or(0, |known| known.loss_generation);
        let loss_generation = state.fence.loss_generation().max(promised_generation);
        let mut doubt = state.fence.suspect_flags_in(loss_generation);
        doubt.lost_end.take_if(|_| intent.clears_lost_tail);
        let (active, next) = state.store.segments.for_checkpoint();
        let epochs = state.sequencer.epochs().entries().iter();
        let clean = intent.is_closing || state.lifecycle.is_idle();
        let mut checkpoint = Checkpoint {
            sequence,
            partition: self.id,
            stream_name: self.name.stream.clone(),
            clean,
            log_start: state.sequencer.watermarks().log_start,
            next_offset,
            committed: state.sequencer.watermarks().committed.min(next_offset),
            promise,
            descriptor,
            loss_generation,
            epochs: epochs.filter(|entry| entry.start <= next_offset).copied().collect(),
            producers: state.sequencer.producers().entries_below(next_offset),
            closed: state.store.segments.closed().to_vec(),
            quarantined: state.store.segments.quarantined().to_vec(),
            active,
            next,
            settings: state.settings.to_stored(),
            journal: (!clean).then(|| self.journal_mark(state)),
            doubt,
            committed_generation: state.fence.committed_generation(),
            boot: self.context.disk.boot().filter(|_| !clean),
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
