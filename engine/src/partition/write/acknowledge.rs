//! Turns what the device has completed into watermarks and acknowledgements, and its first error into the end of both.

use std::cell::RefMut;
use std::rc::Rc;
use std::sync::Arc;

use super::admission::LIMIT_RETRY_AFTER;
use super::append::GroupKind;
use crate::id::{Epoch, Offset};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::context::LogContext;
use crate::partition::fencing::authority::Shut;
use crate::partition::fencing::events::GateEvent;
use crate::partition::log::{GroupEnd, LogState, PartitionLog, PendingAck, is_sole};
use crate::partition::store::write::in_flight::GroupNumber;
use crate::replica::LogPoint;
use crate::replica::message::{Body, Unable};
use crate::replica::rules::Rule;

impl<D: Disk> PartitionLog<D> {
    /// Admits what waited for room, for a change or for the start, and submits.
    pub(crate) fn resume(self: &Rc<Self>) {
        self.admit_waiting();
        // Not now: who has just been answered may have more, which then goes into the same group.
        self.mark_dirty();
        // A change may have left the log idle while appends waited for its end.
        let (is_wanted, is_following) = {
            let state = self.state.borrow();
            (state.has_waiting(), state.following.is_some())
        };
        if is_wanted {
            self.start_if_idle();
        }
        if is_following {
            self.follow_on();
        }
        self.progress.notify_waiters();
        let journal = self.context.journal.borrow();
        if journal.waiting() > 0 || journal.wants_room() {
            self.context.mark_journal_dirty();
        }
    }

    /// Tries again when memory may have come back: once, however many found none.
    pub(crate) fn resume_later(self: &Rc<Self>) {
        if self.resumes_later.replace(true) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(LIMIT_RETRY_AFTER).await;
            log.resumes_later.set(false);
            log.resume();
        }));
    }

    /// Takes the completion of a group.
    pub(crate) fn complete(
        self: &Rc<Self>,
        number: GroupNumber,
        kind: GroupKind,
        written: Result<(), DiskError>,
    ) {
        let context = &self.context;
        context.uncount_group(kind);
        match written {
            Ok(()) => {
                self.state.borrow_mut().in_flight.complete(number);
                self.advance();
            }
            Err(error) => self.stop(Arc::new(error)),
        }
        if kind.was_journaled {
            context.mark_journal_dirty();
        }
        // What was gathered is smaller now: what waited for that may fit.
        self.resume();
    }

    /// Takes what has become durable out of flight, and answers whom that concerns.
    pub(crate) fn advance(self: &Rc<Self>) {
        let mut state = self.state.borrow_mut();
        // After the first error nothing counts any more (I9).
        if state.stopped.is_some() {
            return;
        }
        let committed_before = state.watermarks.committed;
        let waiting_before = state.acks.len();
        let mut submitted = None;
        while let Some(end) = state.in_flight.pop_durable() {
            submitted = Some(end.submitted);
            self.note_stored(&mut state, &end);
            let after = LogPoint::new(end.epoch, end.after.offset);
            self.context.note_cached(self, after, end.bytes);
        }
        let Some(submitted) = submitted else { return };
        self.answer(state, committed_before);
        let mut state = self.state.borrow_mut();
        let answered = waiting_before - state.acks.len();
        let now = self.context.clock.now().boottime;
        state.callers.note_answered(answered, now, now.saturating_sub(submitted));
    }

    /// Takes note that a frame of the journal with groups of this log is durable.
    pub(crate) fn advance_by_journal(self: &Rc<Self>) {
        let state = self.state.borrow_mut();
        let is_at_rest = state.is_at_rest();
        let committed_before = state.watermarks.committed;
        match state.stopped {
            None => self.answer(state, committed_before),
            Some(_) => drop(state),
        }
        match is_at_rest {
            true => self.progress.notify_waiters(),
            false => self.resume(),
        }
    }

    /// Moves the watermarks over what the journal has made durable too, and answers whom that concerns.
    pub(crate) fn answer(
        self: &Rc<Self>,
        mut state: RefMut<'_, LogState<D>>,
        committed_before: Offset,
    ) {
        let durable = state.watermarks.durable;
        if let Some((end, epoch)) = state.journaled.durable_from(durable) {
            self.note_durable(&mut state, end, epoch);
        }
        if state.leading.is_some() {
            self.commit_by_quorum(&mut state);
        } else if state.following.is_some() {
            self.settle_following(&mut state);
        }
        let committed = state.watermarks.committed;
        state.producers.settle(committed);
        // Before the answers: who has one finds it in the watermarks.
        self.status.watermarks.publish(state.watermarks);
        self.acknowledge(&mut state);
        let has_moved = state.watermarks.committed > committed_before;
        drop(state);
        if has_moved {
            self.tail_moved.notify_waiters();
        }
        self.context.keep_tail_budget();
    }

    fn note_stored(&self, state: &mut LogState<D>, end: &GroupEnd) {
        state.stored = end.after.offset;
        state.journaled.release(end.after.offset);
        let segments = state.active.iter_mut().chain(&mut state.retiring);
        for segment in segments {
            if segment.writer.segment() == end.segment {
                segment.durable = end.after;
            }
        }
        self.note_durable(state, end.after.offset, end.epoch);
    }

    fn note_durable(&self, state: &mut LogState<D>, end: Offset, epoch: Epoch) {
        state.watermarks.make_durable(end);
        state.durable_epoch = state.durable_epoch.max(epoch);
        // A group of an epoch that has ended is committed by the marker of the next one, not by itself.
        let is_current =
            state.promised <= epoch && state.owned.is_some_and(|owned| owned.epoch == epoch);
        if is_current && is_sole(&self.context, state.descriptor.as_ref()) {
            let durable = state.watermarks.durable;
            state.watermarks.commit(durable);
            state.committed_epoch = state.durable_epoch;
            state.confirm_committed();
        }
    }

    /// Answers the appends that are durable now, if the gate, asked with a fresh clock, still lets us.
    fn acknowledge(&self, state: &mut LogState<D>) {
        let durable = state.watermarks.durable;
        let mut judge = self.judge_once(state);
        while let Some(ack) = state.acks.pop_front_if(|ack| ack.end <= durable) {
            self.settle(ack, &mut judge, state.promised);
        }
        let (committed, promised) = (state.watermarks.committed, state.promised);
        let Some(leading) = &mut state.leading else { return };
        while let Some(ack) = leading.acks.pop_front_if(|ack| ack.end <= committed) {
            self.settle(ack, &mut judge, promised);
        }
    }

    /// Answers the accepted appends that waited for less to be gathered, if the gate still lets us.
    pub(crate) fn acknowledge_accepted(&self) {
        let mut state = self.state.borrow_mut();
        if state.accepted.is_empty() || self.is_ahead(&state) {
            return;
        }
        let mut judge = self.judge_once(&state);
        let promised = state.promised;
        for ack in state.accepted.drain(..) {
            self.settle(ack, &mut judge, promised);
        }
    }

    /// The gate's answer for each epoch, asked once.
    fn judge_once(&self, state: &LogState<D>) -> impl FnMut(Epoch) -> Result<(), Shut> + use<D> {
        let standing = self.standing(state);
        let context = self.context.clone();
        let mut judged: Option<(Epoch, Result<(), Shut>)> = None;
        move |epoch| match judged {
            Some((judged_epoch, verdict)) if judged_epoch == epoch => verdict,
            _ => {
                let lease = || context.gate.lease.state_at(context.clock.now());
                let verdict = match context.gate.rules.keeps(Rule::LateWritesIgnored) {
                    true => standing.acknowledge(epoch, lease),
                    false => Ok(()),
                };
                judged = Some((epoch, verdict));
                verdict
            }
        }
    }

    fn settle(
        &self,
        ack: PendingAck,
        judge: &mut impl FnMut(Epoch) -> Result<(), Shut>,
        promised: Epoch,
    ) {
        self.uncount_appends(1);
        let answer = match judge(ack.appended.epoch) {
            Ok(()) => {
                self.context.counters.acknowledged.add(1);
                Ok(ack.appended)
            }
            Err(shut) => {
                self.context.counters.withheld.add(1);
                Err(unknown(&ack, reason(shut, promised)))
            }
        };
        ack.reply.send(answer);
    }

    /// Stops the log at what is durable: the first device error ends its appends (I9).
    pub(crate) fn stop(&self, error: Arc<DiskError>) {
        let mut state = self.state.borrow_mut();
        if state.stopped.is_some() {
            return;
        }
        tracing::error!(partition = %self.id, %error, "the partition has stopped");
        state.stopped = Some(error.clone());
        state.gather.clear();
        state.watermarks.stop_at_durable();
        let durable = state.watermarks.durable;
        state.tail.truncate(durable);
        if !state.journaled.is_empty() {
            // Nothing will take its groups to a segment in this run, so they must stay where they are; what
            // lies in memory serves readers until then.
            let unstored_bytes = state.journaled.unstored_bytes();
            let mut journal = self.context.journal.borrow_mut();
            journal.note_stored(unstored_bytes);
            journal.freeze();
            drop(journal);
            self.context.mark_journal_dirty();
        }
        self.status.stop(&error);
        if !self.context.is_standalone() {
            let (partition, reason) = (self.id, error.to_string());
            let epoch = state.owned.map_or(state.promised, |owned| owned.epoch);
            self.context.gate.events.post(GateEvent::Stopped { partition, epoch, reason });
        }
        self.context.count_stopped();
        if state.leading.is_some() {
            // It can promise nothing any more, so it would never learn who comes after it. A sole copy has no successor.
            state.owned = None;
        }
        self.publish(&state);
        let mut acks = std::mem::take(&mut state.acks);
        acks.append(&mut state.accepted);
        let (leading, following) = (state.leading.take(), state.following.take());
        drop(state);
        if let Some(leading) = leading {
            self.end_leading(*leading, &UnknownReason::Device(error.clone()));
        }
        if let Some(following) = following {
            following.leave(self, Body::Unable(Unable::Out));
        }
        self.uncount_appends(acks.len());
        for ack in acks {
            let answer = Err(unknown(&ack, UnknownReason::Device(error.clone())));
            ack.reply.send(answer);
        }
        self.refuse_waiting(&AppendError::Stopped { error });
        self.progress.notify_waiters();
        self.tail_moved.notify_waiters();
    }
}

impl<D: Disk> LogContext<D> {
    fn count_stopped(self: &Rc<Self>) {
        self.counters.stopped.add(1);
        if self.counters.stopped.get() == 1 {
            let context = self.clone();
            self.runtime.spawn(Box::pin(async move { context.note_failure().await }));
        }
    }

    /// Notes that a group is not in flight any more.
    pub(crate) fn uncount_group(&self, kind: GroupKind) {
        self.counters.groups_in_flight.set(self.counters.groups_in_flight.get() - 1);
        if kind.is_small {
            self.small_in_flight.set(self.small_in_flight.get() - 1);
        }
    }
}

fn unknown(ack: &PendingAck, reason: UnknownReason) -> AppendError {
    AppendError::Unknown { base_offset: Some(ack.appended.base_offset), reason }
}

fn reason(shut: Shut, promised: Epoch) -> UnknownReason {
    match shut {
        Shut::LeaseExpired { .. } => UnknownReason::LeaseExpired,
        Shut::NotOwner | Shut::Fenced { .. } => UnknownReason::EpochEnded { promised },
    }
}
