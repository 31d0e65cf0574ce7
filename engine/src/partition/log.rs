//! One partition on its shard: the components that hold its state, and the locks and signals around
//! them.
//!
//! A component never awaits. The workflows in the folders beside this file borrow the state only
//! between awaits. A workflow that changes the log across awaits holds `changing`.

use std::cell::{Cell, Ref, RefCell};
use std::mem::offset_of;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::Mutex;

use super::context::ShardContext;
use crate::format::{Descriptor, Policy};
use crate::id::{PartitionId, PartitionName};
use crate::io::prefetch::prefetch;
use crate::partition::api::settings::PartitionSettings;
use crate::partition::api::status::SharedStatus;
use crate::partition::fencing::authority::{Ownership, Standing};
use crate::partition::fencing::fence::Fence;
use crate::partition::fencing::role::Role;
use crate::partition::lifecycle::retention_scheduler::ExpiryTimer;
use crate::partition::lifecycle::state::Lifecycle;
use crate::partition::lifecycle::task_flags::{Task, TaskFlags};
use crate::partition::replication::follower::Follower;
use crate::partition::sequencing::sequencer::Sequencer;
use crate::partition::store::files::StoreFiles;
use crate::partition::store::log_store::LogStore;
use crate::partition::store::tail_cache::TailCache;
use crate::partition::write::pipeline::WritePipeline;
use crate::replica::LogPoint;
use crate::resources::{Listing, ShardMember, Signal};

/// The resources of the shard that a partition lives on.
pub(crate) type LogContext = ShardContext<PartitionLog>;

/// The components of one partition, with those that an append uses first.
#[repr(C)]
pub(crate) struct LogState {
    pub(super) lifecycle: Lifecycle,
    pub(super) sequencer: Sequencer,
    pub(super) fence: Fence,
    pub(super) role: Role,
    pub(super) pipeline: WritePipeline,
    pub(super) store: LogStore,
    pub(super) settings: PartitionSettings,
}

/// The log of one partition. Everything that a journaled append touches is at its start, so that
/// the shard can load it into the CPU cache in one go.
#[repr(C)]
pub(crate) struct PartitionLog {
    pub(super) context: Rc<LogContext>,
    pub(super) status: Arc<SharedStatus>,
    pub(super) id: PartitionId,
    pub(super) tasks: TaskFlags,
    listing: Listing<PartitionLog>,
    /// Notified when a write completes, a peer replies, the store has space again, or the log
    /// stops.
    pub(super) progress: Signal,
    /// Notified when the committed offset moves, and when the log or an epoch of this node ends.
    pub(super) tail_moved: Signal,
    pub(super) state: RefCell<LogState>,
    pub(super) name: PartitionName,
    pub(super) directory: PathBuf,
    pub(super) files: StoreFiles,
    /// Fires when the oldest record exceeds the retention age.
    pub(super) expiry: Cell<Option<ExpiryTimer>>,
    /// Held by a workflow that changes the log across awaits: a grant, truncation, trim or close.
    pub(super) changing: Mutex<()>,
}

impl PartitionLog {
    pub(super) fn new(
        context: Rc<LogContext>,
        id: PartitionId,
        name: PartitionName,
        directory: PathBuf,
        state: LogState,
        files: StoreFiles,
    ) -> Rc<PartitionLog> {
        let log = Rc::new_cyclic(|log| PartitionLog {
            context,
            id,
            name,
            directory,
            status: Arc::default(),
            state: RefCell::new(state),
            files,
            tasks: TaskFlags::default(),
            listing: Listing::new(log.clone()),
            expiry: Cell::new(None),
            changing: Mutex::new(()),
            progress: Signal::default(),
            tail_moved: Signal::default(),
        });
        log.context.members.add(&log);
        log.publish(&log.state.borrow());
        log.status.set_halted(log.state.borrow().fence.suspect_flags().is_halted);
        log
    }

    /// Starts loading the memory that an append touches. With thousands of partitions, none of it
    /// is in the CPU cache. `status` is this log's, passed in so that both loads start at once.
    #[inline]
    pub(crate) fn prefetch(&self, status: &SharedStatus) {
        Self::prefetch_start(self);
        prefetch(status, SharedStatus::APPEND_BYTES);
    }

    /// Starts loading the most used fields of a log, which need not exist any more.
    #[inline]
    pub(crate) fn prefetch_start(log: *const Self) {
        // One word more for the flag of the `RefCell`.
        let store = offset_of!(Self, state) + size_of::<usize>() + offset_of!(LogState, store);
        prefetch(log, store + LogStore::APPEND_BYTES);
    }

    /// The partition's id.
    pub(crate) fn id(&self) -> PartitionId {
        self.id
    }

    /// The partition's name.
    pub(crate) fn name(&self) -> &PartitionName {
        &self.name
    }

    /// The status that other threads can read.
    pub(crate) fn status(&self) -> &Arc<SharedStatus> {
        &self.status
    }

    /// Returns whether the log is closed or has stopped.
    pub(crate) fn has_ended(&self) -> bool {
        self.state.borrow().lifecycle.has_ended()
    }

    /// The inputs of the gate. An epoch that another thread has revoked counts as not owned.
    pub(crate) fn standing(&self, state: &LogState) -> Standing {
        let is_owned = |owned: &Ownership| !self.status.is_revoked(owned.epoch);
        Standing { promised: state.fence.promised(), owned: state.role.owned().filter(is_owned) }
    }

    /// Publishes the watermarks and epochs to other threads.
    pub(crate) fn publish(&self, state: &LogState) {
        self.note_changed();
        self.status.watermarks.publish(state.sequencer.watermarks());
        if self.status.promised() != state.fence.promised() {
            let election = state.fence.descriptor().filter(|d| d.policy == Policy::SelfElect);
            self.status.set_successors(election.map_or(&[], |descriptor| &descriptor.successors));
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

    /// The latest entries, which are still in memory.
    pub(super) fn cache<'a>(&self, state: &'a LogState) -> Ref<'a, TailCache> {
        state.store.cache(&self.context, state.sequencer.watermarks().log_end)
    }

    /// Schedules the partition to submit its writes at the end of this loop iteration.
    pub(crate) fn schedule_submit(self: &Rc<Self>) {
        if self.tasks.claim(Task::Submit) {
            self.context.run_queue.push(self);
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
        self.forget_preallocated();
    }
}

impl ShardMember for PartitionLog {
    fn evict_tail(&self, point: LogPoint) -> bool {
        let Ok(mut state) = self.state.try_borrow_mut() else { return false };
        state.store.evict_cache(point);
        true
    }

    fn close_idle_files(&self) {
        self.files.close_readers();
        self.state.borrow_mut().store.close_idle_files();
    }
}

impl LogState {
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

impl std::fmt::Debug for PartitionLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionLog")
            .field("id", &self.id)
            .field("name", &self.name)
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}
