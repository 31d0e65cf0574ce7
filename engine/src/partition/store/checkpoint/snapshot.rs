//! Writes what is true of a partition now as its next checkpoint.

use crate::format::{Checkpoint, Descriptor};
use crate::id::Epoch;
use crate::io::disk::{Disk, DiskError, DiskOperation};
use crate::partition::api::change::ChangeError;
use crate::partition::lifecycle::state::NoRoom;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::segments::drop_plan::{Replacement, Shortening};

/// What a checkpoint says beyond what is true already.
#[derive(Clone, Debug, Default)]
pub(crate) struct Intent {
    /// A promise that counts once the checkpoint is durable.
    pub(crate) promise: Option<(Epoch, Descriptor)>,
    /// The log is closed in order.
    pub(crate) is_closing: bool,
    /// The lost end of the log is there again.
    pub(crate) is_healed: bool,
    /// A part of the log that is dropped once the checkpoint is durable.
    pub(crate) shortening: Option<Shortening>,
    /// A segment that is whole in the place of a damaged one.
    pub(crate) replacement: Option<Replacement>,
}

impl<D: Disk> PartitionLog<D> {
    /// Makes the present state durable. Checkpoints are written one at a time, each of what is true when
    /// its turn comes, so everything that was true at the call is in it.
    pub(in crate::partition::store) async fn write_checkpoint(
        &self,
        intent: Intent,
    ) -> Result<(), DiskError> {
        let mut store = self.files.checkpoints.lock().await;
        let (promise, is_closing) = (intent.promise.clone(), intent.is_closing);
        let checkpoint = self.snapshot(&self.state.borrow(), store.next_sequence(), intent);
        if checkpoint.clean && !is_closing {
            // After a kill the next run believes the one before and writes none itself, while the device may still write this one:
            // in its place that would come true later, a cut of records that were shown, say (ADR-0027).
            store.start_new_file();
        }

        self.files.begin_checkpoint();
        store.write(&self.context, &checkpoint).await?;
        self.files.end_checkpoint(&checkpoint);
        // Before the next checkpoint is made, which would say less otherwise.
        if let Some((epoch, descriptor)) = promise {
            self.note_promise(epoch, descriptor);
        }
        self.state.borrow_mut().store.segments.note_next_named(checkpoint.next);
        self.publish_segments(&self.state.borrow());
        Ok(())
    }

    /// Writes a checkpoint for a change that a caller asked for; an error other than a lack of room
    /// or descriptors stops the log.
    pub(in crate::partition::store) async fn checkpoint_change(
        &self,
        intent: Intent,
    ) -> Result<(), ChangeError> {
        match self.write_checkpoint(intent).await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.failed(error).await),
        }
    }

    /// What a failed disk operation means for whoever asked for a change.
    pub(in crate::partition::store) async fn failed(&self, error: DiskError) -> ChangeError {
        // A new name that could not be synced may count or not, so the log must not go on as if
        // nothing had changed.
        if error.is_out_of_files() && error.operation != DiskOperation::SyncDirectory {
            return ChangeError::TooFewFiles { error: std::sync::Arc::new(error) };
        }
        if error.is_full() {
            let no_room = self.measure_room(crate::id::BLOCK_BYTES as u64).await;
            let NoRoom { path, available_bytes, needed_bytes } = no_room;
            return ChangeError::DiskFull { path, available_bytes, needed_bytes };
        }
        self.stop(std::sync::Arc::new(error));
        let stopped = self.state.borrow().lifecycle.stopped().cloned();
        ChangeError::Stopped { error: stopped.expect("it was just stopped") }
    }

    pub(in crate::partition::store) async fn measure_room(&self, needed_bytes: u64) -> NoRoom {
        let space = self.context.disk.space(&self.directory).await;
        let available_bytes = space.map_or(0, |space| space.available_bytes);
        NoRoom { path: self.directory.as_path().into(), available_bytes, needed_bytes }
    }

    /// Shows how many segments there are.
    pub(in crate::partition::store) fn publish_segments(&self, state: &LogState<D>) {
        let closed: u64 =
            state.store.segments.closed().iter().map(|closed| closed.end_position.0).sum();
        let segments = &state.store.segments;
        let count = segments.closed().len() + segments.written().count();
        self.status.set_segments(count, closed + segments.written_bytes());
        self.publish_damage(state);
    }

    fn snapshot(&self, state: &LogState<D>, sequence: u64, intent: Intent) -> Checkpoint {
        let next_offset = state.sequencer.watermarks().durable;
        let (promise, descriptor) = match intent.promise {
            Some((promise, descriptor)) => {
                assert!(promise >= state.fence.promised(), "a promise never falls");
                (promise, Some(descriptor))
            }
            None => (state.fence.promised(), state.fence.descriptor().cloned()),
        };
        let promised_generation = descriptor.as_ref().map_or(0, |known| known.loss_generation);
        let loss_generation = state.fence.loss_generation().max(promised_generation);
        let mut doubt = state.fence.doubt_in(loss_generation);
        doubt.lost_end.take_if(|_| intent.is_healed);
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
