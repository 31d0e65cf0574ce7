//! The path of an append through its partition: it gets its offset, is copied once into the store's
//! buffer, and waits for its acknowledgement.
//!
//! Nothing here locks or, in steady state, allocates. `admission` decides which appends are
//! rejected, and `acknowledge` sends the reply.

use std::rc::Rc;

use super::admission::Admission;
use super::append_reply::AppendReply;
use super::batch::AppendBatch;
use super::pipeline::{AckAt, PendingAck, QueuedAppend};
use crate::format::BatchStamp;
use crate::partition::api::append::{AppendError, AppendTerms, Appended, Durability};
use crate::partition::log::PartitionLog;
use crate::partition::store::listener::LogListener;
use crate::partition::store::write::push::Space;
use crate::resources::LIMIT_RETRY_AFTER;

impl PartitionLog {
    /// Handles an append. A rejection is sent at once; the acknowledgement is sent when the batch
    /// has the requested durability.
    pub(crate) fn append(
        self: &Rc<Self>,
        batch: AppendBatch,
        terms: AppendTerms,
        reply: AppendReply,
    ) {
        match self.check_admission(&batch, reply.is_ordered()) {
            Err(error) => self.reject(reply, error),
            Ok(Admission::Now) => _ = self.admit_or_retry(batch, terms, reply),
            Ok(Admission::Queued) => {
                self.stored.want_space(batch.bytes());
                let append = QueuedAppend { batch, terms, reply };
                self.state
                    .borrow_mut()
                    .pipeline
                    .push_waiting(append, &self.context.load.spare_queues);

                self.add_appends_in_flight(1);
                self.start_if_idle();
                // The store may have to write buffered data before it has space.
                self.stored.schedule_submit();
                self.stored.allocate_if_due(&self.demand());
            }
        }
    }

    /// Admits the append that is next in order. If the arena is full, an ordered append becomes the
    /// first in the queue, and the result is `false`.
    #[inline]
    pub(super) fn admit_or_retry(
        self: &Rc<Self>,
        batch: AppendBatch,
        terms: AppendTerms,
        reply: AppendReply,
    ) -> bool {
        match self.stored.reserve(&batch) {
            Some(space) => self.admit(space, batch, terms, reply),
            None if reply.is_ordered() => {
                let append = QueuedAppend { batch, terms, reply };
                self.state.borrow_mut().pipeline.put_back(append, &self.context.load.spare_queues);
                self.add_appends_in_flight(1);
                self.stored.resume_later();
                return false;
            }
            None => self.reject(reply, AppendError::Busy { retry_after: LIMIT_RETRY_AFTER }),
        }
        true
    }

    fn reject(&self, reply: AppendReply, error: AppendError) {
        match error {
            AppendError::Busy { .. } => self.context.counters.busy.add(1),
            AppendError::DiskFull { .. } => self.context.counters.disk_full.add(1),
            _ => self.context.counters.refused.add(1),
        }
        reply.send(Err(error));
    }

    /// Assigns the batch its offset and adds it to the write buffer. An `Accepted` append is
    /// acknowledged here, unless backpressure delays it; all others are queued for acknowledgement.
    #[inline]
    fn admit(
        self: &Rc<Self>,
        space: Space,
        batch: AppendBatch,
        terms: AppendTerms,
        reply: AppendReply,
    ) {
        let mut state = self.state.borrow_mut();
        let (records, bytes, options) = (batch.records(), batch.bytes(), terms.options);
        let checked = reply
            .check_order()
            .and_then(|()| self.check_gate(&state))
            .and_then(|epoch| Ok((epoch, state.sequencer.check_batch(records, &terms)?)));
        let epoch = match checked {
            Ok((epoch, None)) => epoch,
            Ok((_, Some(first))) => {
                return self.acknowledge_duplicate(&mut state, &first, options.durability, reply);
            }
            Err(error) => return self.reject(reply, error),
        };

        let stamp = state.sequencer.assign(epoch, records, &options, self.context.clock.wall());
        drop(state);
        self.stored.push(space, batch, &stamp);
        let mut state = self.state.borrow_mut();
        let BatchStamp { base_offset, append_time, .. } = stamp;
        let appended = Appended { base_offset, records, epoch, append_time };
        let end = state.sequencer.watermarks().log_end;
        self.status.watermarks.publish(state.sequencer.watermarks());
        let counters = &self.context.counters;
        counters.appends.add(1);
        counters.records.add(u64::from(records));
        counters.append_bytes.add(bytes as u64);
        let is_accepted = options.durability == Durability::Accepted;
        if is_accepted && !self.is_backpressured() {
            counters.acknowledged.add(1);
            reply.send(Ok(appended));
        } else {
            let at = AckAt::of(options.durability, state.role.is_leader());
            let ack = PendingAck { appended, end, reply };
            state.pipeline.push_ack(at, ack, &self.context.load.spare_queues);
            self.add_appends_in_flight(1);
        }
    }
}
