//! The storage of one partition: its state, the locks around that state, and its link to the log.
//!
//! The workflows in the files and folders beside this one borrow the state only between awaits.

pub(crate) mod change;
pub(crate) mod checkpoint;
pub(crate) mod delete;
pub(crate) mod files;
pub(crate) mod journaling;
pub(crate) mod lifecycle;
pub(crate) mod offsets;
pub(crate) mod pause;
pub(crate) mod read;
pub(crate) mod recovery_report;
pub(crate) mod repairs;
pub(crate) mod row_writer;
pub(crate) mod segment_set;
pub(crate) mod start;
pub(crate) mod state;
pub(crate) mod timestamps;
pub(crate) mod waits;
pub(crate) mod write;

use std::cell::{Cell, OnceCell, RefCell};
use std::mem::offset_of;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::compaction::CompactionState;
use palisade_engine_format::epoch_history::EpochHistory;
use palisade_engine_format::id::{Epoch, Offset, PartitionId, PartitionName};
use palisade_engine_format::row::RowTail;
use palisade_engine_format::rules::CompactionRule;
use palisade_engine_format::usage::Usage;
use palisade_engine_format::{Checkpoint, LogPoint, WallTime, Watermarks};
use palisade_engine_io::disk::{DiskError, DiskOperation};
use palisade_engine_io::prefetch::prefetch;
use tokio::sync::Mutex;

use crate::listener::{Demand, LogListener, LogSummary, StoreEvent};
use crate::log::files::StoreFiles;
use crate::log::lifecycle::Lifecycle;
use crate::log::offsets::Offsets;
use crate::log::row_writer::RowWriter;
use crate::log::segment_set::state::SegmentSet;
use crate::log::segment_set::truncated_groups::TruncatedGroups;
use crate::log::state::StoredState;
use crate::log::timestamps::Timestamps;
use crate::log::waits::Waits;
use crate::parts::memory::members::ShardMember;
use crate::retention::{Expiry, must_roll_for_age, retained_start};
use crate::settings::PartitionSettings;
use crate::signal::Signal;
use crate::store::Store;

/// How many logs a loop over all of them prefetches. Hardly any of them is in the CPU cache.
pub(crate) const AHEAD: usize = 8;

/// The size of the two counts at the start of an `Rc`'s allocation.
const RC_COUNTS_BYTES: usize = 2 * size_of::<usize>();

/// The storage of one partition. Everything that a journaled append touches is at its start, so
/// that the shard can load it into the CPU cache in one go.
#[repr(C)]
pub struct StoredLog {
    pub(crate) store: Rc<Store>,
    listener: OnceCell<Weak<dyn LogListener>>,
    pub(crate) id: PartitionId,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) offsets: Offsets,
    pub(crate) timestamps: RefCell<Timestamps>,
    needs_keys: Cell<bool>,
    pub(crate) usage: Cell<Usage>,
    pub(crate) is_replicating: Cell<bool>,
    pub(crate) is_submit_scheduled: Cell<bool>,
    pub(crate) waits: Waits,
    pub(crate) progress: Signal,
    pub(crate) settings: Cell<PartitionSettings>,
    pub(crate) state: RefCell<StoredState>,
    pub(crate) name: PartitionName,
    pub(crate) directory: PathBuf,
    pub(crate) files: StoreFiles,
    /// The size of the waiting entries for which the next segment may come from the reserve.
    pub(crate) reserve_opened_for: Cell<Option<usize>>,
    /// As in the durable row. `None` if compaction has never touched the log.
    pub(crate) compaction: RefCell<Option<Box<CompactionState>>>,
    /// Held by a [`Change`](change::Change).
    changing: Mutex<()>,
}

/// A log that was just created or opened. It needs a [listener](StoredLog::attach) before the next
/// await.
#[derive(Debug)]
pub struct OpenedLog {
    pub id: PartitionId,
    pub stored: Rc<StoredLog>,
    pub summary: LogSummary,
    /// The append time of the last batch.
    pub last_time: WallTime,
}

/// What a caller is about to do with a log.
#[derive(Clone, Copy, Debug)]
pub enum Access {
    /// Append to it, or add its appends to a flush.
    Append,
    /// Record the end of a flush.
    FinishFlush,
    /// Find a record in it.
    Find,
    /// Check that it is open.
    Check,
}

/// The result of [`StoredLog::inspect`].
#[derive(Clone, Copy, Debug)]
pub struct Inspection {
    /// The disk space that is allocated and holds no records yet.
    pub preallocated_bytes: u64,
    /// When the oldest write in flight was submitted, on CLOCK_BOOTTIME.
    pub oldest_write: Option<Duration>,
}

impl StoredLog {
    /// Builds a log from the checkpoint that a create, a clean open or a recovery has produced.
    pub(crate) fn from_checkpoint(
        store: Rc<Store>,
        directory: PathBuf,
        has_directory: bool,
        checkpoint: Checkpoint,
        writer: RowWriter,
    ) -> OpenedLog {
        let Checkpoint { partition: id, log_start, committed, next_offset, .. } = checkpoint;
        let Checkpoint { closed, quarantined, active, next, mut epochs, .. } = checkpoint;
        let last_time = active.map(|it| it.last_time).max(closed.last().map(|it| it.last_time));
        let mut history = EpochHistory::from_entries(epochs.drain(..));
        history.end_at(next_offset);
        epochs.extend(history.entries());
        let end = LogPoint::new(epochs.last().map_or(Epoch::NONE, |last| last.epoch), next_offset);
        let segments = SegmentSet::new(closed, quarantined, active.as_ref(), next);
        let RowTail { transactions, compaction, spans, usage } =
            store.packs.table.state().row_tail(&id);
        let stored = Rc::new(StoredLog {
            store,
            listener: OnceCell::new(),
            id,
            lifecycle: Lifecycle::default(),
            offsets: Offsets::new(log_start, end),
            timestamps: RefCell::new(Timestamps::new(spans, log_start..next_offset)),
            needs_keys: Cell::new(false),
            usage: Cell::new(usage),
            is_replicating: Cell::new(false),
            reserve_opened_for: Cell::new(None),
            is_submit_scheduled: Cell::new(false),
            waits: Waits::default(),
            progress: Signal::default(),
            settings: Cell::new(PartitionSettings::from_stored(checkpoint.settings)),
            state: RefCell::new(StoredState::new(segments, end)),
            name: PartitionName { stream: checkpoint.stream_name, index: id.index },
            directory,
            files: StoreFiles::new(writer, checkpoint.clean, has_directory),
            compaction: RefCell::default(),
            changing: Mutex::new(()),
        });
        stored.set_compaction(compaction);
        stored.store.members.add(&stored);
        let summary = LogSummary {
            watermarks: Watermarks { log_start, committed, durable: end.end, log_end: end.end },
            promise: checkpoint.promise,
            descriptor: checkpoint.descriptor,
            loss_generation: checkpoint.loss_generation,
            committed_generation: checkpoint.committed_generation,
            suspect_flags: checkpoint.doubt,
            epochs,
            producers: checkpoint.producers,
            transactions,
        };
        OpenedLog { id, stored, summary, last_time: last_time.unwrap_or(WallTime::UNKNOWN) }
    }

    /// Sets the listener, and reports the state of the segments to it. The listener must live until
    /// the log is closed.
    pub fn attach(&self, listener: Weak<dyn LogListener>) {
        assert!(self.listener.set(listener).is_ok(), "a log has only one listener");
        self.publish_segments();
    }

    pub fn name(&self) -> &PartitionName {
        &self.name
    }

    #[inline]
    pub fn settings(&self) -> PartitionSettings {
        self.settings.get()
    }

    #[inline]
    pub fn usage(&self) -> Usage {
        self.usage.get()
    }

    /// Sets the usage that the log's records have shown, and that the next checkpoint records.
    /// Retention would delete state, so its limits go.
    pub fn assume_usage(&self, usage: Usage) {
        self.usage.set(usage);
        if usage.is_state() {
            self.settings
                .set(PartitionSettings { retention: Default::default(), ..self.settings() });
        }
    }

    #[inline]
    pub fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    /// Notified when a write completes, the store has space again, or the log stops. The log also
    /// notifies it when a peer replies, because its workflows wait for both.
    #[inline]
    pub fn progress(&self) -> &Signal {
        &self.progress
    }

    #[inline]
    pub(crate) fn listener(&self) -> Option<Rc<dyn LogListener>> {
        self.listener.get()?.upgrade()
    }

    #[inline]
    pub(crate) fn demand(&self) -> Demand {
        self.listener().map_or_else(Demand::default, |listener| listener.demand())
    }

    #[inline]
    pub(crate) fn notify(&self, event: StoreEvent<'_>) {
        if let Some(listener) = self.listener() {
            listener.notify(event);
        }
    }

    /// Starts loading the fields that `access` uses. The log need not exist any more.
    #[inline]
    pub fn prefetch(log: *const Self, access: Access) {
        let bytes = match access {
            // One word more for the flag of the `RefCell`.
            Access::Append => {
                offset_of!(Self, state) + size_of::<usize>() + StoredState::APPEND_BYTES
            }
            Access::FinishFlush => offset_of!(Self, compaction),
            Access::Find => offset_of!(Self, name),
            Access::Check => offset_of!(Self, offsets),
        };
        // The counts of the `Rc` precede the log, and may be in another cache line.
        prefetch(log.wrapping_byte_sub(RC_COUNTS_BYTES), RC_COUNTS_BYTES + bytes);
    }

    /// Starts loading the listener's counts and first fields. This log should be in the CPU cache.
    #[inline]
    pub(crate) fn prefetch_listener(&self) {
        if let Some(listener) = self.listener.get() {
            let counts = listener.as_ptr().cast::<u8>().wrapping_sub(RC_COUNTS_BYTES);
            prefetch(counts, 3 * RC_COUNTS_BYTES);
        }
    }

    /// Sets whether the listener gets [`StoreEvent::Cached`].
    pub fn set_replicating(&self, is_replicating: bool) {
        self.is_replicating.set(is_replicating);
    }

    /// Returns whether compaction is on, so that each new record must have a key.
    #[inline]
    pub fn needs_keys(&self) -> bool {
        self.needs_keys.get()
    }

    pub fn compaction(&self) -> CompactionState {
        self.compaction.borrow().as_deref().copied().unwrap_or_default()
    }

    pub(crate) fn set_compaction(&self, state: Option<Box<CompactionState>>) {
        self.needs_keys.set(state.as_ref().is_some_and(|it| it.settings.is_some()));
        self.compaction.replace(state);
    }

    /// Returns whether `rule` is enforced. Only the simulation disables one.
    pub(crate) fn enforces(&self, rule: CompactionRule) -> bool {
        rule.is_in(self.store.env.rules)
    }

    /// Returns the compaction state after `change` for a checkpoint, or `None` if it is the same.
    pub(crate) fn changed_compaction(
        &self,
        change: impl FnOnce(&mut CompactionState),
    ) -> Option<Box<CompactionState>> {
        let mut state = self.compaction();
        change(&mut state);
        (state != self.compaction()).then(|| Box::new(state))
    }

    /// Returns whether the log is closed or has stopped.
    pub(crate) fn has_ended(&self) -> bool {
        self.lifecycle.has_ended()
    }

    /// Stops the log for a reason that the store cannot see, as a failed write would.
    pub fn stop_because(&self, reason: &str) {
        let source = std::io::Error::other(reason);
        self.stop(DiskError::new(DiskOperation::Write, &self.directory, None, source).into());
    }

    /// The committed offset that a restart would start with. `None` while a checkpoint is being
    /// written.
    pub fn saved_committed(&self) -> Option<Offset> {
        Some(self.files.checkpoints.try_lock().ok()?.committed())
    }

    /// Updates the log's share of the shard's gauges, and returns its own.
    pub fn inspect(&self) -> Inspection {
        let oldest_write = self.state.borrow().in_flight.oldest().map(|end| end.submitted);
        Inspection { preallocated_bytes: self.update_preallocated(), oldest_write }
    }

    /// The offset ranges of the closed segments, oldest first.
    pub fn ranges(&self) -> Vec<Range<Offset>> {
        self.state
            .borrow()
            .segments
            .closed()
            .iter()
            .map(|it| it.base_offset..it.end_offset)
            .collect()
    }

    /// Applies the retention limits to the segments, and changes nothing.
    pub fn expiry(&self, now: WallTime) -> Expiry {
        let state = self.state.borrow();
        let limits = self.settings.get().retention;
        let (spans, active_bytes) = state.retention_spans();
        let unrolled = || state.unrolled_times(&self.store);
        let oldest = unrolled().chain(state.oldest_closed_time());
        let stable = self.listener().map_or(Offset::ZERO, |listener| listener.stable_offset());
        Expiry {
            start: retained_start(limits, &spans, active_bytes, stable, now),
            needs_roll: unrolled().any(|time| must_roll_for_age(limits, time, now)),
            next: oldest.filter_map(|time| limits.expiry_of(time)).min(),
        }
    }

    /// Brings the sizes that [`expiry`](Self::expiry) uses up to date.
    pub fn measure_if_size_limited(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            if self.settings.get().retention.bytes_max.is_some() {
                TruncatedGroups::measure(self).await;
            }
        })
    }
}

impl Drop for StoredLog {
    fn drop(&mut self) {
        self.forget_preallocated();
    }
}

impl ShardMember for StoredLog {
    fn evict_tail(&self, point: LogPoint) -> bool {
        let Ok(mut state) = self.state.try_borrow_mut() else { return false };
        state.evict_cache(point);
        true
    }

    fn close_idle_files(&self) {
        self.files.close_readers();
        self.state.borrow_mut().segments.close_idle_next();
    }
}

impl std::fmt::Debug for StoredLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredLog")
            .field("name", &self.name)
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}
