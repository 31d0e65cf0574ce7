//! Handles the completions of segment writes and journal frames, and reports to the log how far it
//! is durable.

use std::rc::Rc;
use std::sync::Arc;

use super::group::GroupKind;
use super::in_flight::GroupNumber;
use crate::io::disk::DiskError;
use crate::journal::EntrySpan;
use crate::partition::log::{LogContext, LogState, PartitionLog};
use crate::partition::write::pipeline::AckAt;
use crate::replica::LogPoint;

impl PartitionLog {
    /// Handles the completion of a group's write.
    pub(in crate::partition::store) fn complete(
        self: &Rc<Self>,
        number: GroupNumber,
        kind: GroupKind,
        written: Result<(), DiskError>,
    ) {
        let context = &self.context;
        context.sub_group_in_flight(kind);
        match written {
            Ok(()) => {
                self.state.borrow_mut().store.in_flight.complete(number);
                self.advance();
            }
            Err(error) => self.stop(Arc::new(error)),
        }
        if kind.was_journaled {
            // A closing shard no longer pumps the journal, but needs the memory.
            context.store.journal.borrow_mut().reclaim();
            context.run_queue.push_journal();
        }
        // The write buffer has shrunk, so queued appends may fit now.
        self.resume();
    }

    /// Advances the durable end over the contiguous prefix of durable groups, then commits and
    /// acknowledges.
    pub(in crate::partition::store) fn advance(self: &Rc<Self>) {
        let mut state = self.state.borrow_mut();
        // Completions after the first I/O error are ignored (I9).
        if state.lifecycle.is_stopped() {
            return;
        }
        let committed_before = state.sequencer.watermarks().committed;
        let waiting_before = state.pipeline.acks(AckAt::Durable);
        let mut submitted = None;
        while let Some(end) = state.store.pop_durable_group() {
            submitted = Some(end.submitted);
            let after = LogPoint::new(end.epoch, end.after.offset);
            self.note_durable(&mut state, after);
            self.context.memory.record_cached(self, after, end.bytes);
        }
        let Some(submitted) = submitted else { return };
        self.commit_and_acknowledge(state, committed_before);
        let mut state = self.state.borrow_mut();
        let acknowledged = waiting_before - state.pipeline.acks(AckAt::Durable);
        let now = self.context.clock.now().boottime;
        state.pipeline.note_acknowledged(acknowledged, now, now.saturating_sub(submitted));
    }

    /// Commits and acknowledges after a journal-only entry of this log has become durable.
    pub(in crate::partition::store) fn complete_journal_entry(self: &Rc<Self>, span: EntrySpan) {
        let mut state = self.state.borrow_mut();
        assert!(!state.lifecycle.is_stopped(), "a stopped log has abandoned its entries");
        state.store.journaled.mark_durable(span);
        let has_nothing_to_submit = state.has_nothing_to_submit();
        let committed_before = state.sequencer.watermarks().committed;
        self.commit_and_acknowledge(state, committed_before);
        match has_nothing_to_submit {
            true => self.progress.notify_waiters(),
            false => self.resume(),
        }
    }

    /// Drops the entries that are not durable, after a disk error has stopped the log.
    pub(crate) fn stop_store(&self, state: &mut LogState) {
        state.store.buffer.clear();
        state.store.tail.get_mut().truncate(state.sequencer.watermarks().durable);
        if !state.store.journaled.is_empty() {
            // This log will not write back its journaled groups, so the journal must not overwrite
            // them before recovery. Until then readers are served from memory.
            let mut journal = self.context.store.journal.borrow_mut();
            state.store.journaled.abandon(&mut journal.frames);
            journal.freeze();
            drop(journal);
            self.context.run_queue.push_journal();
        }
    }
}

impl LogContext {
    /// Counts a stopped partition. The first one leaves a note for the next open that a write may
    /// be torn.
    pub(crate) fn count_stopped(self: &Rc<Self>) {
        self.counters.stopped.add(1);
        if self.counters.stopped.get() == 1 {
            let context = self.clone();
            self.runtime.spawn(Box::pin(async move { context.note_failure().await }));
        }
    }

    /// Removes a group from the shard's in-flight counts.
    pub(in crate::partition::store) fn sub_group_in_flight(&self, kind: GroupKind) {
        self.counters.groups_in_flight.set(self.counters.groups_in_flight.get() - 1);
        if kind.is_small {
            self.store.small_writes.subtract(1);
        }
    }
}
