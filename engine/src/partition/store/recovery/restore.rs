//! Builds the state of a partition in memory from its checkpoint.

use std::path::PathBuf;
use std::rc::Rc;

use crate::format::{Checkpoint, Descriptor};
use crate::id::PartitionName;
use crate::io::clock::WallTime;
use crate::partition::api::settings::PartitionSettings;
use crate::partition::fencing::fence::Fence;
use crate::partition::fencing::role::Role;
use crate::partition::lifecycle::state::Lifecycle;
use crate::partition::log::{LogContext, LogState, PartitionLog, is_sole};
use crate::partition::sequencing::epoch_history::EpochHistory;
use crate::partition::sequencing::producers::Producers;
use crate::partition::sequencing::sequencer::Sequencer;
use crate::partition::sequencing::watermarks::Watermarks;
use crate::partition::store::checkpoint::row_writer::RowWriter;
use crate::partition::store::files::StoreFiles;
use crate::partition::store::log_store::LogStore;
use crate::partition::store::segments::segment_set::SegmentSet;
use crate::partition::write::pipeline::WritePipeline;

impl PartitionLog {
    /// Builds a log from the checkpoint that a create, a clean open or a recovery has produced.
    pub(super) fn from_checkpoint(
        context: Rc<LogContext>,
        directory: PathBuf,
        has_directory: bool,
        checkpoint: Checkpoint,
        store: RowWriter,
    ) -> Rc<PartitionLog> {
        let id = checkpoint.partition;
        let name = PartitionName { stream: checkpoint.stream_name.clone(), index: id.index };
        let files = StoreFiles::new(store, checkpoint.clean, has_directory);
        let state = restore(&context, checkpoint);
        PartitionLog::new(context, id, name, directory, state, files)
    }
}

fn restore(context: &LogContext, checkpoint: Checkpoint) -> LogState {
    let last_time = last_time(&checkpoint);
    let Checkpoint { log_start, committed, next_offset, descriptor, .. } = checkpoint;
    let is_committed =
        is_sole(context, descriptor.as_ref()) && has_only_been_sole(descriptor.as_ref());
    let committed = if is_committed { next_offset } else { committed };
    let mut epochs = EpochHistory::from_entries(checkpoint.epochs);
    epochs.end_at(next_offset);
    let mut sequencer = Sequencer::new(
        Watermarks::recovered(log_start, committed, next_offset),
        epochs,
        Producers::from_entries(&checkpoint.producers, context.limits.producers_max),
        last_time,
    );
    let end = sequencer.durable_point();
    if is_committed {
        sequencer.commit(end);
    }
    // The last entry's epoch was promised before the entry was written, though perhaps only in
    // memory.
    let promised = checkpoint.promise.max(end.epoch);
    let Checkpoint { closed, quarantined, active, next, .. } = checkpoint;
    let Checkpoint { loss_generation, committed_generation, doubt, settings, .. } = checkpoint;
    LogState {
        lifecycle: Lifecycle::new(),
        sequencer,
        fence: Fence::new(promised, descriptor, loss_generation, committed_generation, doubt),
        role: Role::default(),
        pipeline: WritePipeline::default(),
        store: LogStore::new(SegmentSet::new(closed, quarantined, active.as_ref(), next), end),
        settings: PartitionSettings::from_stored(settings),
    }
}

/// The append time of the last batch.
fn last_time(checkpoint: &Checkpoint) -> WallTime {
    let active = checkpoint.active.as_ref().map(|active| active.last_time);
    let closed = checkpoint.closed.last().map(|closed| closed.last_time);
    active.max(closed).unwrap_or(WallTime::UNKNOWN)
}

/// Returns whether the unsettled earlier replica sets had the same members as this one. If not, the
/// log may hold entries that stay uncommitted until the new epoch's marker is committed.
fn has_only_been_sole(descriptor: Option<&Descriptor>) -> bool {
    descriptor.is_none_or(|known| {
        known.seal_sets.iter().all(|earlier| earlier.members == known.set.members)
    })
}
