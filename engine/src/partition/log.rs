//! One partition on its shard: the components that hold its state, and the locks and signals around
//! them.
//!
//! A component never awaits. The workflows in the folders beside this file borrow the state only
//! between awaits. A workflow that changes the log across awaits holds the store's `Change`.

use std::cell::{Cell, RefCell};
use std::mem::offset_of;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use palisade_engine_format::epoch_history::EpochHistory;
use palisade_engine_format::id::{Epoch, Offset, PartitionId, PartitionName};
use palisade_engine_format::producers::Producers;
use palisade_engine_format::{Descriptor, Policy, WallTime, Watermarks};
use palisade_engine_io::prefetch::prefetch;
use palisade_engine_protocol::seal::seal_quorum;
use palisade_engine_protocol::{Fence, Ownership, Sequencer, Standing};
use palisade_engine_store::{
    Access, Activity, Demand, LogListener, LogSummary, OpenedLog, StoreEvent, StoredLog,
};

use super::api::status::SharedStatus;
use super::context::LogContext;
use super::repair::RepairRequest;
use super::schedule::retention_scheduler::ExpiryTimer;
use super::schedule::tail_signal::TailSignal;
use super::schedule::task_flags::TaskFlags;
use super::schedule::watch_lists::Listing;
use super::state::follower::Follower;
use super::state::pipeline::{AckAt, WritePipeline};
use super::state::role::Role;
use super::transactions::ListCache;

/// The components of one partition, with those that an append uses first.
#[repr(C)]
pub(crate) struct LogState {
    pub(super) sequencer: Sequencer,
    pub(super) fence: Fence,
    pub(super) role: Role,
    pub(super) pipeline: WritePipeline,
}

/// The log of one partition. Everything that an append touches is at its start, so that
/// the shard can load it into the CPU cache in one go.
#[repr(C)]
pub(crate) struct PartitionLog {
    pub(super) context: Rc<LogContext>,
    pub(crate) stored: Rc<StoredLog>,
    pub(super) status: Arc<SharedStatus>,
    pub(super) id: PartitionId,
    pub(super) tasks: TaskFlags,
    listing: Listing<PartitionLog>,
    /// Notified when the committed offset moves, and when the log or an epoch of this node ends.
    pub(super) tail_moved: TailSignal,
    pub(super) state: RefCell<LogState>,
    /// Fires when the oldest record exceeds the retention age.
    pub(super) expiry: Cell<Option<ExpiryTimer>>,
    pub(super) repair_request: RepairRequest,
    pub(super) abort_lists: ListCache,
}

impl PartitionLog {
    /// Builds a log on a store that was just created or opened.
    pub(crate) fn new(context: Rc<LogContext>, opened: OpenedLog) -> Rc<PartitionLog> {
        let OpenedLog { id, stored, summary, last_time } = opened;
        let status = Arc::new(SharedStatus::new(context.gate.has_had_fault.clone()));
        let log = Rc::new_cyclic(|log| PartitionLog {
            state: RefCell::new(LogState::restore(&context, summary, last_time)),
            context,
            id,
            stored,
            status,
            tasks: TaskFlags::default(),
            listing: Listing::new(log.clone()),
            expiry: Cell::new(None),
            tail_moved: TailSignal::default(),
            repair_request: RepairRequest::default(),
            abort_lists: ListCache::default(),
        });
        if log.state.borrow().sequencer.transactions().is_some() {
            log.status.set_has_transactions();
        }
        log.status.set_usage(log.stored.usage());
        log.context.members.add(&log);
        log.publish(&log.state.borrow());
        log.status.set_halted(log.state.borrow().fence.suspect_flags().is_halted);
        log.stored.attach(Rc::downgrade(&log) as Weak<dyn LogListener>);
        log
    }

    /// Starts loading the memory that an append touches. With thousands of partitions, none of it
    /// is in the CPU cache. The arguments are this log's, so that all loads start at once.
    #[inline]
    pub(crate) fn prefetch(&self, stored: &StoredLog, status: &SharedStatus) {
        prefetch(self, offset_of!(Self, expiry));
        StoredLog::prefetch(stored, Access::Append);
        prefetch(status, SharedStatus::APPEND_BYTES);
    }

    /// Starts loading the fields that a read checks. The log need not exist any more.
    #[inline]
    pub(crate) fn prefetch_for_read(log: *const Self) {
        let bytes = offset_of!(Self, state) + size_of::<usize>() + offset_of!(LogState, pipeline);
        prefetch(log, bytes);
    }

    /// The partition's id.
    pub(crate) fn id(&self) -> PartitionId {
        self.id
    }

    /// The partition's name.
    pub(crate) fn name(&self) -> &PartitionName {
        self.stored.name()
    }

    /// The status that other threads can read.
    pub(crate) fn status(&self) -> &Arc<SharedStatus> {
        &self.status
    }

    #[inline]
    pub(crate) fn has_transactions(&self) -> bool {
        self.state.borrow().sequencer.transactions().is_some()
    }

    /// Returns whether the log is closed or has stopped.
    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.activity(), Activity::Closed | Activity::Stopped)
    }

    #[inline]
    pub(crate) fn activity(&self) -> Activity {
        self.stored.lifecycle().activity()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.activity() == Activity::Closed
    }

    /// The inputs of the gate. An epoch that another thread has revoked counts as not owned.
    pub(crate) fn standing(&self, state: &LogState) -> Standing {
        let is_owned = |owned: &Ownership| !self.status.is_revoked(owned.epoch);
        Standing { promised: state.fence.promised(), owned: state.role.owned().filter(is_owned) }
    }

    /// Publishes the watermarks and the stable offset to other threads.
    #[inline]
    pub(crate) fn publish_watermarks(&self, state: &LogState) {
        if let Some(table) = state.sequencer.transactions() {
            self.status.set_first_unstable(table.first_unstable(), table.unreplayed().is_some());
        }
        self.status.watermarks.publish(state.sequencer.watermarks());
    }

    /// Publishes the watermarks and epochs to other threads.
    pub(crate) fn publish(&self, state: &LogState) {
        self.note_changed();
        self.publish_watermarks(state);
        if self.status.promised() != state.fence.promised() {
            let election = state.fence.descriptor().filter(|d| d.policy == Policy::SelfElect);
            match election {
                Some(term) => self.status.set_successors(&term.successors, seal_quorum(&term.set)),
                None => self.status.set_successors(&[], 0),
            }
        }
        // A replica that has promised a higher epoch owns nothing, even if no revocation ever
        // arrives.
        let owned = state
            .role
            .owned()
            .map(|owned| owned.epoch)
            .filter(|owned| *owned >= state.fence.promised());
        if self.status.set_epochs(state.fence.promised(), owned) {
            // Wake the tail readers, which must move to the new owner.
            self.tail_moved.notify_waiters();
        }
        let is_serving = || state.role.is_serving(state.sequencer.durable_point().epoch);
        let served = owned.filter(|_| self.context.is_standalone() || is_serving());
        if self.status.set_served(served) {
            self.context.gate.ownership.post(self.id, served);
        }
    }
}

/// This is the only place where storage affects the log.
impl LogListener for PartitionLog {
    fn demand(&self) -> Demand {
        let state = &*self.state.borrow();
        let LogState { sequencer, pipeline, role, .. } = state;
        let Watermarks { committed, log_end, .. } = sequencer.watermarks();
        let durable_waiters = pipeline.acks(AckAt::Durable);
        Demand {
            committed,
            durable_waiters,
            awaits_durable: durable_waiters > 0
                || pipeline.acks(AckAt::Quorum) > 0
                || role.follower().is_some_and(|own| own.is_awaited(sequencer.points().last())),
            awaits_submit: pipeline.acks(AckAt::Accepted) > 0,
            has_waiting: state.has_waiting(),
            has_waiting_callers: pipeline.waiting() > 0,
            is_epoch_empty: sequencer.epochs().last().is_some_and(|last| last.start >= log_end),
        }
    }

    fn stable_offset(&self) -> Offset {
        self.state.borrow().sequencer.stable()
    }

    fn summary(&self, promise: Option<(Epoch, Descriptor)>) -> LogSummary {
        let LogState { sequencer, fence, .. } = &*self.state.borrow();
        let (promise, descriptor) = match promise {
            Some((promise, descriptor)) => (promise, Some(descriptor)),
            None => (fence.promised(), fence.descriptor().cloned()),
        };
        assert!(promise >= fence.promised(), "a promise never decreases");
        let promised_generation = descriptor.as_ref().map_or(0, |known| known.loss_generation);
        let loss_generation = fence.loss_generation().max(promised_generation);
        let watermarks = sequencer.watermarks();
        let epochs = sequencer.epochs().entries().iter();
        LogSummary {
            watermarks,
            promise,
            descriptor,
            loss_generation,
            committed_generation: fence.committed_generation(),
            suspect_flags: fence.suspect_flags_in(loss_generation),
            epochs: epochs.filter(|entry| entry.start <= watermarks.durable).copied().collect(),
            producers: sequencer.producers().list_below(watermarks.durable),
            transactions: sequencer.transactions().map(|table| Box::new(table.spans().clone())),
        }
    }

    fn notify(self: Rc<Self>, event: StoreEvent<'_>) {
        match event {
            StoreEvent::Durable(point) => self.note_durable(point),
            StoreEvent::Submitted => {
                self.note_changed();
                self.acknowledge_accepted();
            }
            StoreEvent::Unblocked => self.continue_waiting(),
            StoreEvent::Promised(epoch, descriptor) => {
                self.apply_promise(epoch, descriptor.clone())
            }
            StoreEvent::DiskFull(Some(no_space)) => self.reject_for_disk_full(no_space),
            StoreEvent::ReserveFull(no_space) => self.reject_all_for_disk_full(no_space),
            StoreEvent::DiskFull(None) => self.status.set_disk_full(false),
            StoreEvent::OutOfFiles { error, is_stalled } => {
                self.reject_for_files(error, is_stalled)
            }
            StoreEvent::Failed(error) => self.stop(error.clone()),
            StoreEvent::RepairDue => self.repair_if_due(),
            StoreEvent::Cached => self.context.schedule_send(&self),
            StoreEvent::Grown if !self.has_duties() => {}
            StoreEvent::Grown | StoreEvent::Changed => self.note_changed(),
            StoreEvent::Size { segments, bytes } => self.status.set_segments(segments, bytes),
            StoreEvent::Damage { segments, has_loss } => self.publish_damage(segments, has_loss),
        }
    }
}

impl AsRef<Listing<PartitionLog>> for PartitionLog {
    fn as_ref(&self) -> &Listing<PartitionLog> {
        &self.listing
    }
}

impl Drop for PartitionLog {
    fn drop(&mut self) {
        self.context.retention.cancel(self.expiry.take());
        self.context.gate.compactions.lock().failures.remove(&self.id);
    }
}

impl LogState {
    fn restore(context: &LogContext, summary: LogSummary, last_time: WallTime) -> LogState {
        let LogSummary { descriptor, loss_generation, committed_generation, suspect_flags, .. } =
            summary;
        let Watermarks { log_start, committed, log_end, .. } = summary.watermarks;
        let is_committed =
            is_sole(context, descriptor.as_ref()) && has_only_been_sole(descriptor.as_ref());
        let committed = if is_committed { log_end } else { committed };
        let mut sequencer = Sequencer::new(
            Watermarks::recovered(log_start, committed, log_end),
            EpochHistory::from_entries(summary.epochs),
            Producers::from_entries(&summary.producers.to_vec(), context.limits.producers_max),
            last_time,
        );
        sequencer.set_transactions(summary.transactions.map(|spans| *spans));
        let end = sequencer.durable_point();
        if is_committed {
            sequencer.commit(end);
        }
        // The last entry's epoch was promised before the entry was written, though perhaps only in
        // memory.
        let promised = summary.promise.max(end.epoch);
        let fence =
            Fence::new(promised, descriptor, loss_generation, committed_generation, suspect_flags);
        LogState { sequencer, fence, role: Role::default(), pipeline: WritePipeline::default() }
    }

    /// Returns whether entries wait to be appended, from callers or from the owner that this
    /// replica follows.
    pub(super) fn has_waiting(&self) -> bool {
        self.pipeline.waiting() > 0 || self.role.follower().is_some_and(Follower::has_waiting)
    }
}

/// Returns whether this storage is the only replica, so that durable means committed.
pub(crate) fn is_sole(context: &LogContext, descriptor: Option<&Descriptor>) -> bool {
    let Some(descriptor) = descriptor else { return context.is_standalone() };
    match descriptor.set.members.as_slice() {
        [member] => member.storage == context.identity.storage,
        _ => false,
    }
}

/// Returns whether the unsettled earlier replica sets had the same members as this one. If not, the
/// log may hold entries that stay uncommitted until the new epoch's marker is committed.
fn has_only_been_sole(descriptor: Option<&Descriptor>) -> bool {
    descriptor.is_none_or(|known| {
        known.seal_sets.iter().all(|earlier| earlier.members == known.set.members)
    })
}

impl std::fmt::Debug for PartitionLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionLog")
            .field("id", &self.id)
            .field("stored", &self.stored)
            .finish_non_exhaustive()
    }
}
