//! Starts an idle log: opens the store for writing, makes the promise durable and begins the epoch, all before the first append gets an offset (scenario L7).

use std::rc::Rc;
use std::time::Duration;

use super::state::NoRoom;
use crate::format::{Descriptor, GROUP_HEADER_BYTES, Member, Policy, ReplicaSet};
use crate::id::{BLOCK_BYTES, Epoch, NodeId};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::append::AppendError;
use crate::partition::fencing::authority::{LeaseRule, Ownership};
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::log_store::Purpose;
use crate::resources::DESCRIPTOR_RETRY_AFTER;

/// How often a full disk is looked at again.
pub(crate) const ROOM_RETRY_AFTER: Duration = Duration::from_secs(1);

/// An epoch to take up with the start.
#[derive(Clone, Debug)]
pub(crate) struct TakeUp {
    pub(crate) epoch: Epoch,
    pub(crate) descriptor: Descriptor,
    pub(crate) rule: LeaseRule,
}

impl<D: Disk> PartitionLog<D> {
    /// Starts the log if an append waits for that.
    pub(crate) fn start_if_idle(self: &Rc<Self>) {
        if self.claim_start() {
            let log = self.clone();
            self.context.runtime.spawn(Box::pin(async move { log.start_claimed().await }));
        }
    }

    /// Notes that the log is being started, if it is idle.
    pub(crate) fn claim_start(&self) -> bool {
        self.state.borrow_mut().lifecycle.claim_start()
    }

    pub(crate) async fn start_claimed(self: &Rc<Self>) {
        let _changing = self.changing.lock().await;
        // The log may have been closed, cut or started by a grant before it was this one's turn.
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

    /// Brings the log from idle to running. The caller holds `changing`.
    pub(crate) async fn start(self: &Rc<Self>) -> Result<(), DiskError> {
        let take_up = {
            let state = self.state.borrow();
            let grants_itself = self.context.is_standalone() && state.role.owned().is_none();
            grants_itself.then(|| self.own_grant(&state))
        };
        self.begin_changes(take_up).await
    }

    /// Opens or makes the segment to write, then makes the promise and the end of cleanness durable in one
    /// checkpoint, then takes up the epoch. The caller holds `changing`.
    pub(crate) async fn begin_changes(
        self: &Rc<Self>,
        take_up: Option<TakeUp>,
    ) -> Result<(), DiskError> {
        let is_starting = self.state.borrow_mut().lifecycle.begin_start();
        if is_starting {
            // A standalone log takes up its epoch with its first append, and may drop records without one.
            let purpose = match take_up.is_some() && !self.context.is_standalone() {
                true => Purpose::Marker,
                false => Purpose::Appends,
            };
            // Boxed like the checkpoint below: thousands take up epochs at once and need neither.
            Box::pin(self.open_store(purpose)).await?;
        }
        // Not only while it looks for others: they have to find it, too.
        let _counted = take_up.is_some().then(|| self.context.store.count_activation());
        let promise = take_up.as_ref().map(|take_up| (take_up.epoch, take_up.descriptor.clone()));
        self.persist_start(promise, is_starting).await?;
        // What the marker needs is lent before the epoch is taken up, so that both come together.
        let marker_room = match &take_up {
            Some(take_up) => Some(self.marker_room(&take_up.descriptor).await),
            None => None,
        };
        let mut state = self.state.borrow_mut();
        if state.lifecycle.is_stopped() {
            // While memory was waited for. Nothing is owned by who can promise nothing any more.
            return Ok(());
        }
        if let (Some(take_up), Some(room)) = (take_up, marker_room) {
            let TakeUp { epoch, descriptor, rule } = take_up;
            assert!(epoch >= state.fence.promised(), "an epoch is taken up once");
            state.role.own(Ownership { epoch, rule });
            let (now, is_replicated) = (self.context.clock.wall(), !self.context.is_standalone());
            let stamp = state.sequencer.assign_marker(epoch, now, is_replicated);
            state.store.open_buffer(room, stamp.base_offset);
            state.store.push_marker(&descriptor.encode(), &stamp);
        }
        let is_first_start = state.lifecycle.finish_start();
        self.publish(&state);
        drop(state);
        if is_first_start {
            self.context.note_started();
        }
        Ok(())
    }

    /// The grant a standalone engine gives itself: a new term in every run, never an epoch of an earlier one.
    fn own_grant(&self, state: &LogState<D>) -> TakeUp {
        let term =
            state.fence.promised().term().checked_add(1).expect("2^32 runs of one partition");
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
        TakeUp { epoch, descriptor, rule: LeaseRule::Unbounded }
    }

    async fn marker_room(&self, descriptor: &Descriptor) -> crate::io::arena::Extent {
        let bytes =
            GROUP_HEADER_BYTES + crate::format::BATCH_HEADER_BYTES + descriptor.encode().len();
        let room = bytes.next_multiple_of(BLOCK_BYTES).max(4 * BLOCK_BYTES);
        self.context.memory.allocate_waiting(room).await
    }

    /// Goes back to idle after a start that failed, and answers those who waited for it.
    pub(crate) async fn fail_start(self: &Rc<Self>, error: DiskError) {
        if self.context.is_shortage(&error) {
            self.release_files();
            self.answer_shortage(error);
            // A follower starts again at once, for its owner's entries.
            self.context.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
            self.state.borrow_mut().lifecycle.abort_start();
            return;
        }
        if !error.is_full() {
            self.stop(std::sync::Arc::new(error));
            return;
        }
        let no_room = self.room_for_next().await;
        self.state.borrow_mut().lifecycle.abort_start();
        self.refuse_for_room(no_room);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(ROOM_RETRY_AFTER).await;
            log.clear_no_room();
            log.resume();
        }));
    }

    /// Refuses appends from here on, those that wait included, until there is room again.
    pub(crate) fn refuse_for_room(&self, no_room: NoRoom) {
        tracing::warn!(partition = %self.id, ?no_room, "the disk is full: appends are refused");
        {
            let mut state = self.state.borrow_mut();
            state.lifecycle.set_no_room(Some(no_room.clone()));
            state.store.forget_wanted_room();
            self.context.counters.disk_full.add(state.pipeline.waiting() as u64);
        }
        self.status.set_disk_full(true);
        // Whoever fetches entries to own an epoch gives up.
        self.progress.notify_waiters();
        let NoRoom { path, available_bytes, needed_bytes } = no_room;
        self.refuse_waiting(&AppendError::DiskFull { path, available_bytes, needed_bytes });
    }

    /// Lets appends try again.
    pub(crate) fn clear_no_room(&self) {
        self.state.borrow_mut().lifecycle.set_no_room(None);
        self.status.set_disk_full(false);
    }
}
