//! Turns durable writes and follower reports into watermarks and acknowledgements.
//!
//! Appends are acknowledged here, with two exceptions at admission: an `Accepted` append without
//! backpressure, and a duplicate whose original is durable enough. The gate is checked again first,
//! with a fresh clock reading, because the epoch or the lease may have ended during the write.

use std::cell::RefMut;
use std::rc::Rc;

use super::pipeline::{AckAt, PendingAck};
use crate::id::{Epoch, Offset};
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::fencing::authority::Shut;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::sequencing::watermarks::Watermarks;
use crate::replica::LogPoint;
use crate::replica::rules::Rule;

impl PartitionLog {
    /// Records that the store has made the log durable up to `point`. A sole replica commits it at
    /// once.
    pub(crate) fn note_durable(self: &Rc<Self>, point: LogPoint) {
        let mut state = self.state.borrow_mut();
        let committed_before = state.sequencer.watermarks().committed;
        state.sequencer.mark_durable(point);
        // A sole replica commits what is durable, but only in its current epoch. A group from an
        // ended epoch is committed by the next epoch's marker.
        let is_current = state.fence.promised() <= point.epoch && state.role.owns(point.epoch);
        if is_current && state.role.is_sole() {
            state.sequencer.commit(point);
            state.fence.confirm_committed();
        }
        self.commit_and_acknowledge(state, committed_before);
    }

    /// Advances the high watermark according to the replica's role, acknowledges appends and wakes
    /// tail readers.
    pub(crate) fn commit_and_acknowledge(
        self: &Rc<Self>,
        mut state: RefMut<'_, LogState>,
        committed_before: Offset,
    ) {
        if state.role.is_leader() {
            self.commit_by_quorum(&mut state);
        } else if state.role.follower().is_some() {
            self.commit_and_report(&mut state);
        }

        // Publish first, so that a caller with an acknowledgement sees its batch in the watermarks.
        self.status.watermarks.publish(state.sequencer.watermarks());
        self.acknowledge(&mut state);
        let has_moved = state.sequencer.watermarks().committed > committed_before;
        drop(state);
        if has_moved {
            self.tail_moved.notify_waiters();
        }
    }

    /// Acknowledges every append that has reached its requested durability.
    ///
    /// The gate is checked again with a fresh clock reading. If this node has been fenced or its
    /// lease has expired, the append fails with [`AppendError::Unknown`] instead.
    fn acknowledge(&self, state: &mut LogState) {
        let Watermarks { durable, committed, .. } = state.sequencer.watermarks();
        let promised = state.fence.promised();
        let mut check_gate = self.cached_gate_check(state);
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Durable, durable) {
            self.send_ack(ack, &mut check_gate, promised);
        }
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Quorum, committed) {
            self.send_ack(ack, &mut check_gate, promised);
        }
        state.pipeline.release_if_idle(&self.context.load.spare_queues);
    }

    /// Acknowledges the `Accepted` appends that backpressure delayed, once the write buffer has
    /// shrunk. The gate is checked again.
    pub(crate) fn acknowledge_accepted(&self) {
        let mut state = self.state.borrow_mut();
        if state.pipeline.acks(AckAt::Accepted) == 0 || self.is_backpressured() {
            return;
        }
        let mut check_gate = self.cached_gate_check(&state);
        let promised = state.fence.promised();
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Accepted, Offset(u64::MAX)) {
            self.send_ack(ack, &mut check_gate, promised);
        }
    }

    /// Returns a gate check for acknowledgements that caches its result per epoch.
    fn cached_gate_check<'a>(
        &'a self,
        state: &LogState,
    ) -> impl FnMut(Epoch) -> Result<(), Shut> + use<'a> {
        let standing = self.standing(state);
        let context = &self.context;
        let mut cached: Option<(Epoch, Result<(), Shut>)> = None;
        move |epoch| match cached {
            Some((cached_epoch, verdict)) if cached_epoch == epoch => verdict,
            _ => {
                let lease = || context.gate.lease.state_at(context.clock.now());
                let verdict = match context.gate.rules.keeps(Rule::LateWritesIgnored) {
                    true => standing.acknowledge(epoch, lease),
                    false => Ok(()),
                };
                cached = Some((epoch, verdict));
                verdict
            }
        }
    }

    fn send_ack(
        &self,
        ack: PendingAck,
        check_gate: &mut impl FnMut(Epoch) -> Result<(), Shut>,
        promised: Epoch,
    ) {
        self.sub_appends_in_flight(1);
        let answer = match check_gate(ack.appended.epoch) {
            Ok(()) => {
                // A sync has no records, and is no append.
                self.context.counters.acknowledged.add(u64::from(ack.appended.records > 0));
                Ok(ack.appended)
            }
            Err(shut) => {
                self.context.counters.withheld.add(1);
                Err(unknown(&ack, reason(shut, promised)))
            }
        };
        ack.reply.send(answer);
    }

    /// Fails the appends in these queues with an unknown outcome: they have offsets and may
    /// survive.
    pub(crate) fn fail_acks(&self, queues: &[AckAt], reason: &UnknownReason) {
        for at in queues {
            let acks = self.state.borrow_mut().pipeline.take_acks(*at);
            self.sub_appends_in_flight(acks.len());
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
