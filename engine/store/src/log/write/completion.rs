//! Handles the completions of segment writes and journal frames, and reports to the log how far it
//! is durable.

use std::cell::RefMut;
use std::rc::Rc;
use std::sync::Arc;

use palisade_engine_format::LogPoint;
use palisade_engine_io::disk::DiskError;

use super::group::GroupKind;
use super::in_flight::GroupNumber;
use crate::listener::StoreEvent;
use crate::log::StoredLog;
use crate::log::state::StoredState;
use crate::parts::journal::EntrySpan;
use crate::store::Store;

impl StoredLog {
    /// Handles the completion of a group's write.
    pub(crate) fn complete(
        self: &Rc<Self>,
        number: GroupNumber,
        kind: GroupKind,
        written: Result<(), DiskError>,
    ) {
        let store = &self.store;
        store.sub_group_in_flight(kind);
        store.env.gate.note_write_ended();
        match written {
            Ok(()) => {
                self.state.borrow_mut().in_flight.complete(number);
                self.advance();
            }
            Err(error) => self.stop(Arc::new(error)),
        }
        if kind.was_journaled {
            // A closing shard no longer pumps the journal, but needs the memory.
            store.journal.borrow_mut().reclaim();
            store.run_queue.push_journal();
        }
        // The write buffer has shrunk, so queued appends may fit now.
        self.resume();
    }

    /// Advances the durable end over the contiguous prefix of durable groups, and reports it.
    pub(crate) fn advance(self: &Rc<Self>) {
        // Completions after the first I/O error are ignored (I9).
        if self.lifecycle.is_stopped() {
            return;
        }
        let mut state = self.state.borrow_mut();
        let mut last = None;
        while let Some(end) = state.pop_durable_group() {
            last = Some((end.submitted, end.bytes));
            let after = LogPoint::new(end.epoch, end.after.offset);
            self.offsets.mark_durable(after);
            self.store.memory.record_cached(self, after, end.bytes);
        }
        let Some((submitted, bytes)) = last else { return };
        let waiting_before = self.demand().durable_waiters;
        self.report_durable(state);
        let acknowledged = waiting_before - self.demand().durable_waiters;
        let now = self.store.env.clock.now().boottime;
        self.store.note_written(bytes, submitted, now);
        self.state.borrow_mut().linger.record_acknowledged(
            acknowledged,
            now,
            now.saturating_sub(submitted),
        );
    }

    /// Advances the durable end over durable journal frames, and reports it.
    #[inline]
    fn report_durable(&self, state: RefMut<'_, StoredState>) {
        if let Some(point) = state.journaled.durable_beyond(self.offsets.durable()) {
            self.offsets.mark_durable(point);
        }
        drop(state);
        self.notify(StoreEvent::Durable(self.offsets.durable()));
        self.store.memory.keep_tail_budget();
    }

    /// Reports that a journal-only entry of this log has become durable.
    pub(crate) fn complete_journal_entry(self: &Rc<Self>, span: EntrySpan) {
        let mut state = self.state.borrow_mut();
        assert!(!self.lifecycle.is_stopped(), "a stopped log has abandoned its entries");
        state.journaled.mark_durable(span);
        let has_nothing_to_submit = self.has_nothing_to_submit(&state, &self.demand());
        self.report_durable(state);
        if has_nothing_to_submit { self.progress.notify_waiters() } else { self.resume() }
    }

    /// Stops the log at its durable end. After the first disk error nothing more becomes durable
    /// (I9).
    pub(crate) fn stop(&self, error: Arc<DiskError>) {
        if !self.lifecycle.stop(&error) {
            return;
        }
        tracing::error!(partition = %self.id, %error, "the partition has stopped");
        self.drop_undurable();
        self.store.count_stopped();
        self.notify(StoreEvent::Failed(&error));
        self.progress.notify_waiters();
    }

    fn drop_undurable(&self) {
        let state = &mut *self.state.borrow_mut();
        self.offsets.set_end(self.offsets.durable());
        state.buffer.clear();
        state.tail.get_mut().truncate(self.offsets.durable().end);
        if !state.journaled.is_empty() {
            // This log will not write back its journaled groups, so the journal must not overwrite
            // them before recovery. Until then readers are served from memory.
            let mut journal = self.store.journal.borrow_mut();
            state.journaled.abandon(&mut journal.frames);
            journal.freeze();
            drop(journal);
            self.store.run_queue.push_journal();
        }
    }
}

impl Store {
    /// Counts a stopped partition. The first one leaves a note for the next open that a write may
    /// be torn.
    pub(crate) fn count_stopped(self: &Rc<Self>) {
        self.env.counters.stopped.add(1);
        if self.env.counters.stopped.get() == 1 {
            let store = self.clone();
            self.env.runtime.spawn(Box::pin(async move { store.note_failure().await }));
        }
    }

    /// Removes a group from the shard's in-flight counts.
    pub(crate) fn sub_group_in_flight(&self, kind: GroupKind) {
        self.env.counters.groups_in_flight.set(self.env.counters.groups_in_flight.get() - 1);
        if kind.is_small {
            self.small_writes.subtract(1);
        }
    }
}
