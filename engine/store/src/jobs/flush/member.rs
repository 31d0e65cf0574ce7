//! A partition's side of a flush: it joins one, learns of its end, and waits for one.

use std::rc::Rc;
use std::sync::Arc;

use palisade_engine_io::disk::DiskError;

use super::plan::{FlushPlan, Member};
use crate::error::ChangeError;
use crate::listener::StoreEvent;
use crate::log::StoredLog;
use crate::log::state::StoredState;
use crate::parts::journal::EntryId;

impl StoredLog {
    /// Adds the entries from `oldest` on to a flush. A partition with a segment file writes them
    /// back instead, or it would keep the frames that the flush frees.
    pub(super) fn join_flush(self: &Rc<Self>, oldest: EntryId, flush: &mut FlushPlan) {
        let state = &mut *self.state.borrow_mut();
        let Some(packed) = state.segments.packed() else {
            state.journaled.want_write_back();
            return self.schedule_submit();
        };
        let frames = &self.store.journal.borrow().frames;
        let plan = state.journaled.plan_write_back(frames, usize::MAX, |id| id < flush.end);
        let plan = plan.expect("the partition owns a durable entry");
        let member = Member::new(Rc::downgrade(self), packed.segment, oldest, plan.newest);
        flush.add(member, plan.bytes, frames);
    }

    /// Records that the entries below `end` are durable in pack `sequence`.
    pub(super) fn finish_flush(self: &Rc<Self>, end: EntryId, sequence: u64, member: &Member) {
        let (first_time, run) = member.packed();
        let store = &self.store;
        let state = &mut *self.state.borrow_mut();
        let after = state.journaled.release_packed(&mut store.journal.borrow_mut().frames, end);
        state.mark_packed(after, sequence, *first_time, run);
        if self.files.mark_unsaved() {
            store.flusher.unsaved.borrow_mut().push(Rc::downgrade(self));
        }
        let is_hot = store.hot.record(self.id, member.traffic);
        let packed_bytes = state.segments.packed().map_or(0, |packed| packed.bytes);
        if packed_bytes >= self.settings.get().first_segment_bytes && !self.lifecycle.has_ended() {
            if is_hot {
                self.want_promotion(state);
            }
            if packed_bytes >= state.packed_bytes_max(self.settings.get()) {
                state.segments.roll_packed(store.env.new_segment_id());
                store.env.counters.rolls.add(1);
                store.flusher.unnamed.borrow_mut().push(Rc::downgrade(self));
            }
        }
        self.publish_size(state);
        if self.settings.get().retention.is_limited() {
            self.notify(StoreEvent::Changed);
        }
        self.progress.notify_waiters();
    }

    /// Waits until the journal can take `bytes` more from a packed log. Fails if that needs a
    /// flush, and the last flush has failed.
    pub(crate) async fn wait_for_journal_space(
        self: &Rc<Self>,
        bytes: usize,
    ) -> Result<(), DiskError> {
        let store = &self.store;
        while self.state.borrow().is_packed() && store.journal.borrow().is_full_for(bytes) {
            if let (_, Some(error)) = &*store.flusher.failure.borrow() {
                return Err(error.duplicate());
            }
            if store.env.is_closing() {
                break;
            }
            self.queue_for_journal(bytes);
            self.progress.notified().await;
        }
        Ok(())
    }

    /// The number of failed flushes so far, for [`request_flush`](Self::request_flush).
    pub(crate) fn flush_failures(&self) -> u64 {
        self.store.flusher.failure.borrow().0
    }

    /// Asks for this partition's durable journal entries to be packed. `progress` is notified when
    /// they are, or when the flush fails. Returns the error of a flush after `failures`.
    pub(crate) fn request_flush(&self, failures: u64) -> Result<(), Arc<DiskError>> {
        let store = &self.store;
        if let (count, Some(error)) = &*store.flusher.failure.borrow()
            && (*count > failures || store.env.is_closing())
        {
            return Err(error.clone());
        }
        self.request_flush_if_durable(&self.state.borrow());
        Ok(())
    }

    /// Asks for a flush if it would pack entries of this log.
    pub(crate) fn request_flush_if_durable(&self, state: &StoredState) {
        let frames = &self.store.journal.borrow().frames;
        let has_durable = state.journaled.first_bytes(frames, |id| frames.is_durable(id));
        if state.segments.is_packed() && has_durable.is_some() {
            self.store.flusher.request_flush(&self.store);
        }
    }

    /// Like [`request_flush`](Self::request_flush), for a change that waits for it.
    pub(crate) fn request_flush_for_change(&self, failures: u64) -> Result<(), ChangeError> {
        self.request_flush(failures).map_err(|error| {
            if error.is_full() {
                ChangeError::DiskFull {
                    path: self.store.env.directory.as_path().into(),
                    available_bytes: 0,
                    needed_bytes: self.store.env.space.reserve_bytes(),
                }
            } else {
                ChangeError::TooFewFiles { error }
            }
        })
    }
}
