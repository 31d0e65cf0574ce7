//! Starts an idle log: opens the store for writing, makes the promise durable and begins the epoch,
//! all before the first append gets an offset (scenario L7).

use std::rc::Rc;
use std::time::Duration;

use super::state::NoSpace;
use super::task_flags::Task;
use crate::format::{Descriptor, GROUP_HEADER_BYTES, Member, Policy, ReplicaSet};
use crate::id::{BLOCK_BYTES, Epoch, NodeId};
use crate::io::disk::{DiskError, DiskOperation};
use crate::partition::api::append::AppendError;
use crate::partition::fencing::authority::{LeaseRule, Ownership};
use crate::partition::log::{LogState, PartitionLog, is_sole};
use crate::partition::store::log_store::Purpose;
use crate::resources::DESCRIPTOR_RETRY_AFTER;

/// The retry interval while the disk is full.
pub(crate) const DISK_SPACE_RETRY_AFTER: Duration = Duration::from_secs(1);

/// An epoch to activate, with its descriptor and lease rule.
#[derive(Clone, Debug)]
pub(crate) struct Activation {
    pub(crate) epoch: Epoch,
    pub(crate) descriptor: Descriptor,
    pub(crate) rule: LeaseRule,
}

impl PartitionLog {
    /// Starts the log in the background if it is idle.
    pub(crate) fn start_if_idle(self: &Rc<Self>) {
        if self.state.borrow_mut().lifecycle.claim_start() {
            let log = self.clone();
            self.context.runtime.spawn(Box::pin(async move { log.start_claimed().await }));
        }
    }

    async fn start_claimed(self: &Rc<Self>) {
        let _changing = self.changing.lock().await;
        // The log may have been closed, truncated or started by a grant while this task waited for
        // the lock.
        if self.is_start_due()
            && let Err(error) = self.start().await
        {
            self.fail_start(error).await;
        }
        self.resume();
    }

    fn is_start_due(&self) -> bool {
        let state = self.state.borrow();
        state.lifecycle.is_starting() && !state.lifecycle.is_stopped()
    }

    /// Takes the log from idle to running. A standalone log grants itself a new epoch. The caller
    /// holds `changing`.
    pub(crate) async fn start(self: &Rc<Self>) -> Result<(), DiskError> {
        let activation = {
            let state = self.state.borrow();
            let grants_itself = self.context.is_standalone() && state.role.owned().is_none();
            grants_itself.then(|| self.own_grant(&state)).transpose()?
        };
        self.begin_changes(activation).await
    }

    /// Opens or creates the active segment, and makes the promise and the unclean flag durable in
    /// one checkpoint. Then activates the epoch, if one is given, and buffers its marker. The
    /// caller holds `changing`.
    pub(crate) async fn begin_changes(
        self: &Rc<Self>,
        activation: Option<Activation>,
    ) -> Result<(), DiskError> {
        let is_starting = self.state.borrow_mut().lifecycle.begin_start();
        if is_starting {
            // A standalone log activates its epoch on the first append, and can trim without one,
            // so its marker may not use the reserve.
            let purpose = match activation.is_some() && !self.context.is_standalone() {
                true => Purpose::Marker,
                false => Purpose::Appends,
            };
            // Boxed, like the checkpoint below: thousands of partitions activate epochs at once,
            // and most need neither future.
            Box::pin(self.open_store(purpose)).await?;
        }
        let promise =
            activation.as_ref().map(|activation| (activation.epoch, activation.descriptor.clone()));
        self.persist_start(promise, is_starting).await?;
        // Allocate the marker's buffer first, so that no await separates the activation from its
        // marker.
        let marker_buffer = match &activation {
            Some(activation) => Some(self.allocate_marker_buffer(&activation.descriptor).await),
            None => None,
        };
        // Nothing times out a standalone log's drain, so its marker must not wait for disk space.
        let is_standalone = self.context.is_standalone();
        if let Some(activation) = activation.as_ref().filter(|_| is_standalone) {
            self.wait_for_journal_space(marker_bytes(&activation.descriptor)).await?;
        }
        let mut state = self.state.borrow_mut();
        if state.lifecycle.is_stopped() {
            // The log stopped during the wait for memory. A stopped replica cannot promise, so it
            // must not become the owner.
            return Ok(());
        }
        if let (Some(activation), Some(buffer)) = (activation, marker_buffer) {
            let Activation { epoch, descriptor, rule } = activation;
            assert!(epoch >= state.fence.promised(), "a stale epoch is never activated");
            let is_sole = is_sole(&self.context, state.fence.descriptor());
            state.role.own(Ownership { epoch, rule }, is_sole);
            let stamp =
                state.sequencer.assign_marker(epoch, self.context.clock.wall(), !is_standalone);
            state.store.open_buffer(buffer, stamp.base_offset);
            state.store.push_marker(&descriptor.encode(), &stamp);
            if is_standalone {
                self.claim_journal_space(&mut state);
            }
        }
        let is_first_start = state.lifecycle.finish_start();
        self.publish(&state);
        drop(state);
        if is_first_start {
            self.context.note_started();
        }
        Ok(())
    }

    /// Returns the grant that a standalone engine gives itself. It always uses a new term, so no
    /// epoch is ever resumed.
    fn own_grant(&self, state: &LogState) -> Result<Activation, DiskError> {
        let term = state.fence.promised().term().checked_add(1).ok_or_else(|| {
            let source = std::io::Error::other("the log has the highest term; it can only be read");
            DiskError::new(DiskOperation::Write, &self.directory, None, source)
        })?;
        let member = Member { node: NodeId::STANDALONE, storage: self.context.identity.storage };
        let descriptor = Descriptor {
            term,
            set: ReplicaSet { members: vec![member], ack_quorum: 1 },
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation: state.fence.loss_generation(),
            successors: Vec::new(),
        };
        let epoch = Epoch::named(term, NodeId::STANDALONE);
        Ok(Activation { epoch, descriptor, rule: LeaseRule::Unbounded })
    }

    async fn allocate_marker_buffer(&self, descriptor: &Descriptor) -> crate::io::arena::Extent {
        let bytes = GROUP_HEADER_BYTES + marker_bytes(descriptor);
        // The first appends share the marker's write. Packed logs start by the thousand.
        let blocks_min = if self.state.borrow().store.is_packed() { 1 } else { 4 };
        let buffer_bytes = bytes.next_multiple_of(BLOCK_BYTES).max(blocks_min * BLOCK_BYTES);
        self.context.memory.allocate_waiting(buffer_bytes).await
    }

    /// Handles a failed start, and fails the queued appends. After a lack of descriptors or disk
    /// space the log returns to idle; any other error stops it.
    pub(crate) async fn fail_start(self: &Rc<Self>, error: DiskError) {
        if self.context.is_shortage(&error) {
            self.release_files();
            self.fail_for_descriptors(error);
            // Back off, because a follower with a backlog would start again at once.
            self.context.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
            self.state.borrow_mut().lifecycle.abort_start();
            return;
        }
        if !error.is_full() {
            self.stop(std::sync::Arc::new(error));
            return;
        }
        let no_space = self.space_for_next().await;
        self.state.borrow_mut().lifecycle.abort_start();
        self.reject_for_disk_full(no_space);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
            log.clear_disk_full();
            log.resume();
        }));
    }

    /// Rejects appends for a while, because less than `needed_bytes` of the disk are free.
    pub(crate) fn reject_for_space_later(self: &Rc<Self>, needed_bytes: u64) {
        if !self.tasks.claim(Task::RejectForSpace) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.reject_for_disk_full(log.measure_space(needed_bytes).await);
            log.context.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
            log.tasks.finish(Task::RejectForSpace);
            log.clear_disk_full();
            log.resume();
        }));
    }

    /// Rejects the queued appends, and further ones that need a segment, until the disk has space
    /// again.
    pub(crate) fn reject_for_disk_full(&self, no_space: NoSpace) {
        tracing::warn!(partition = %self.id, ?no_space, "the disk is full: appends are refused");
        {
            let mut state = self.state.borrow_mut();
            state.lifecycle.set_no_space(Some(no_space.clone()));
            state.store.forget_wanted_space();
            self.context.counters.disk_full.add(state.pipeline.waiting() as u64);
        }
        self.status.set_disk_full(true);
        // Wake a reconciliation in progress, so that it gives up.
        self.progress.notify_waiters();
        let NoSpace { path, available_bytes, needed_bytes } = no_space;
        self.reject_queued(&AppendError::DiskFull { path, available_bytes, needed_bytes });
    }

    /// Clears the disk-full state, so that appends are accepted again.
    pub(crate) fn clear_disk_full(&self) {
        self.state.borrow_mut().lifecycle.set_no_space(None);
        self.status.set_disk_full(false);
    }
}

fn marker_bytes(descriptor: &Descriptor) -> usize {
    crate::format::BATCH_HEADER_BYTES + descriptor.encode().len()
}
