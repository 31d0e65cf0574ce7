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
use crate::io::arena::Extent;
use crate::journal::EntrySpan;
use crate::partition::api::append::{AppendError, AppendTerms, Appended, Durability};
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::log_store::buffer_bytes_min;
use crate::resources::LIMIT_RETRY_AFTER;

/// The buffer that a batch goes into.
enum BatchBuffer {
    /// The shard's open journal frame.
    OpenFrame,
    /// The open group, which has space left.
    OpenGroup,
    /// A new group in this extent.
    NewGroup(Extent),
    /// The batch's own reservation, which becomes a group without a copy.
    InPlace,
}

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
                let mut state = self.state.borrow_mut();
                self.want_space(&mut state, batch.bytes());
                let append = QueuedAppend { batch, terms, reply };
                state.pipeline.push_waiting(append, &self.context.load.spare_queues);
                drop(state);
                self.add_appends_in_flight(1);
                self.start_if_idle();
                // The store may have to write buffered data before it has space.
                self.schedule_submit();
                self.allocate_if_due();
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
        match self.find_buffer(&batch) {
            Some(target) => self.admit(target, batch, terms, reply),
            None if reply.is_ordered() => {
                let append = QueuedAppend { batch, terms, reply };
                self.state.borrow_mut().pipeline.put_back(append, &self.context.load.spare_queues);
                self.add_appends_in_flight(1);
                self.resume_later();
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

    /// Finds buffer space for a batch. Returns `None` if the arena has no free memory.
    fn find_buffer(&self, batch: &AppendBatch) -> Option<BatchBuffer> {
        if batch.is_in_place() {
            return Some(BatchBuffer::InPlace);
        }
        if self.reserve_in_frame(&self.state.borrow(), batch.bytes()) {
            return Some(BatchBuffer::OpenFrame);
        }
        let Some(bytes) = self.state.borrow().store.buffer_needed(batch.bytes()) else {
            return Some(BatchBuffer::OpenGroup);
        };
        // If the arena is fragmented, fall back to the smallest extent that fits.
        let context = &self.context;
        let bytes_min = buffer_bytes_min(batch.bytes());
        let buffer = context.memory.allocate_for_append(bytes);
        let buffer = buffer.or_else(|| context.memory.allocate_for_append(bytes_min));
        match (buffer, batch) {
            (Some(extent), _) => Some(BatchBuffer::NewGroup(extent)),
            (None, AppendBatch::Reserved(_)) => Some(BatchBuffer::InPlace),
            (None, AppendBatch::CallerOwned(_)) => None,
        }
    }

    /// Assigns the batch its offset and adds it to the write buffer. An `Accepted` append is
    /// acknowledged here, unless backpressure delays it; all others are queued for acknowledgement.
    #[inline]
    fn admit(
        self: &Rc<Self>,
        target: BatchBuffer,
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
        self.push_batch(&mut state, target, batch, &stamp);
        let BatchStamp { base_offset, append_time, .. } = stamp;
        let appended = Appended { base_offset, records, epoch, append_time };
        let end = state.sequencer.watermarks().log_end;
        self.status.watermarks.publish(state.sequencer.watermarks());
        let counters = &self.context.counters;
        counters.appends.add(1);
        counters.records.add(u64::from(records));
        counters.append_bytes.add(bytes as u64);
        let is_accepted = options.durability == Durability::Accepted;
        if is_accepted && !self.is_backpressured(&state) {
            counters.acknowledged.add(1);
            reply.send(Ok(appended));
        } else {
            let at = AckAt::of(options.durability, state.role.is_leader());
            let ack = PendingAck { appended, end, reply };
            state.pipeline.push_ack(at, ack, &self.context.load.spare_queues);
            self.add_appends_in_flight(1);
        }
    }

    /// Copies a batch that has its offsets into its buffer, and schedules the write.
    #[inline]
    fn push_batch(
        self: &Rc<Self>,
        state: &mut LogState,
        target: BatchBuffer,
        batch: AppendBatch,
        stamp: &BatchStamp,
    ) {
        let BatchStamp { base_offset, epoch, .. } = *stamp;
        match (target, batch) {
            (BatchBuffer::OpenFrame, batch) => {
                let next_offset = state.sequencer.watermarks().log_end;
                let span = EntrySpan { base_offset, next_offset, epoch };
                return self.push_to_frame(state, span, batch.bytes(), |target| {
                    batch.write_into(target, stamp);
                });
            }
            (BatchBuffer::InPlace, AppendBatch::Reserved(batch)) => {
                state.store.push_in_place(batch, stamp)
            }
            (BatchBuffer::NewGroup(extent), batch) => {
                state.store.open_buffer(extent, base_offset);
                state.store.push(&batch, stamp);
            }
            (_, batch) => state.store.push(&batch, stamp),
        }
        self.claim_journal_space(state);
        self.schedule_submit();
    }
}
