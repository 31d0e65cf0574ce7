//! Turns durable writes and follower reports into watermarks and acknowledgements.
//!
//! An append is acknowledged here and nowhere else, except an `Accepted` one under no backpressure. The gate is checked again first, with a fresh clock: the epoch or the lease may have ended while the write was in flight.

use std::cell::RefMut;
use std::rc::Rc;

use super::pipeline::{AckAt, PendingAck};
use crate::id::{Epoch, Offset};
use crate::io::disk::Disk;
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::fencing::authority::Shut;
use crate::partition::log::{LogState, PartitionLog, is_sole};
use crate::partition::sequencing::watermarks::Watermarks;
use crate::replica::LogPoint;
use crate::replica::rules::Rule;

impl<D: Disk> PartitionLog<D> {
    /// Moves the watermarks over what the journal has made durable too, and answers whom that concerns.
    pub(crate) fn answer(
        self: &Rc<Self>,
        mut state: RefMut<'_, LogState<D>>,
        committed_before: Offset,
    ) {
        let durable = state.sequencer.watermarks().durable;
        if let Some(point) = state.store.durable_beyond(durable) {
            self.note_durable(&mut state, point);
        }
        if state.role.is_leader() {
            self.commit_by_quorum(&mut state);
        } else if state.role.follower().is_some() {
            self.settle_following(&mut state);
        }

        // Before the answers: who has one finds it in the watermarks.
        self.status.watermarks.publish(state.sequencer.watermarks());
        self.acknowledge(&mut state);
        let has_moved = state.sequencer.watermarks().committed > committed_before;
        drop(state);
        if has_moved {
            self.tail_moved.notify_waiters();
        }
        self.context.memory.keep_tail_budget();
    }

    /// Records that the store has made the log durable up to `point`. A sole replica commits it at once.
    pub(crate) fn note_durable(&self, state: &mut LogState<D>, point: LogPoint) {
        state.sequencer.mark_durable(point);
        // A group of an epoch that has ended is committed by the marker of the next one, not by itself.
        let is_current = state.fence.promised() <= point.epoch && state.role.owns(point.epoch);
        if is_current && is_sole(&self.context, state.fence.descriptor()) {
            state.sequencer.commit(state.sequencer.durable_point());
            state.fence.confirm_committed();
        }
    }

    /// Answers the appends that are durable now, if the gate, asked with a fresh clock, still lets us.
    fn acknowledge(&self, state: &mut LogState<D>) {
        let Watermarks { durable, committed, .. } = state.sequencer.watermarks();
        let promised = state.fence.promised();
        let mut judge = self.judge_once(state);
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Durable, durable) {
            self.settle(ack, &mut judge, promised);
        }
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Quorum, committed) {
            self.settle(ack, &mut judge, promised);
        }
    }

    /// Answers the accepted appends that waited for less to be gathered, if the gate still lets us.
    pub(crate) fn acknowledge_accepted(&self) {
        let mut state = self.state.borrow_mut();
        if state.pipeline.acks(AckAt::Accepted) == 0 || self.is_ahead(&state) {
            return;
        }
        let mut judge = self.judge_once(&state);
        let promised = state.fence.promised();
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Accepted, Offset(u64::MAX)) {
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

    /// Answers the appends in these queues with an unknown outcome: they have offsets and may survive.
    pub(crate) fn fail_acks(&self, queues: &[AckAt], reason: &UnknownReason) {
        for at in queues {
            let acks = self.state.borrow_mut().pipeline.take_acks(*at);
            self.uncount_appends(acks.len());
            for ack in acks {
                let error = unknown(&ack, reason.clone());
                ack.reply.send(Err(error));
            }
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
