//! The path of an append through its partition: it gets its offset, is copied once into the store's buffer, and waits for its acknowledgement.
//!
//! Nothing here locks or, in steady state, allocates. `admission` decides what is refused, and `acknowledge` sends the answer.

use std::rc::Rc;

use super::admission::Admission;
use super::batch::AppendBatch;
use super::pipeline::{AckAt, AppendReply, PendingAck, WaitingAppend};
use crate::format::BatchStamp;
use crate::io::arena::Extent;
use crate::io::disk::Disk;
use crate::partition::api::append::{AppendError, AppendOptions, Appended, Durability};
use crate::partition::log::PartitionLog;
use crate::partition::store::log_store::buffer_bytes_min;
use crate::resources::LIMIT_RETRY_AFTER;

/// Where a batch is gathered.
enum Room {
    /// In the group that gathers.
    Gathering,
    /// In a new group.
    Lent(Extent),
    /// Where it lies: that becomes a group.
    Own,
}

impl<D: Disk> PartitionLog<D> {
    /// Takes an append. Its answer comes now or when it is as durable as asked.
    pub(crate) fn append(
        self: &Rc<Self>,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    ) {
        let refused = match self.admit_or_wait(batch, options, reply) {
            Ok(()) => return,
            Err(refused) => refused,
        };
        let (error, reply) = refused;
        match error {
            AppendError::Busy { .. } => self.context.counters.busy.add(1),
            AppendError::DiskFull { .. } => self.context.counters.disk_full.add(1),
            _ => self.context.counters.refused.add(1),
        }
        reply.send(Err(error));
    }

    fn admit_or_wait(
        self: &Rc<Self>,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    ) -> Result<(), (AppendError, AppendReply)> {
        match self.judge(&batch) {
            Err(error) => Err((error, reply)),
            Ok(Admission::Now) => self.admit(batch, options, reply),
            Ok(Admission::Waits) => {
                let mut state = self.state.borrow_mut();
                state.store.want_room(batch.bytes());
                state.pipeline.push_waiting(WaitingAppend { batch, options, reply });
                drop(state);
                self.count_append(1);
                self.start_if_idle();
                // The store may have to write buffered data before it has room.
                self.mark_dirty();
                self.allocate_if_due();
                Ok(())
            }
        }
    }

    /// Finds where a batch is gathered; `None` if there is no memory now.
    fn find_room(&self, batch: &AppendBatch) -> Option<Room> {
        if batch.is_in_place() {
            return Some(Room::Own);
        }
        let Some(bytes) = self.state.borrow().store.buffer_needed(batch.bytes()) else {
            return Some(Room::Gathering);
        };
        // Where memory lies in pieces, a small one will do.
        let context = &self.context;
        let least = buffer_bytes_min(batch.bytes());
        let lent = context.memory.allocate_for_append(bytes);
        let lent = lent.or_else(|| context.memory.allocate_for_append(least));
        match (lent, batch) {
            (Some(extent), _) => Some(Room::Lent(extent)),
            (None, AppendBatch::Reserved(_)) => Some(Room::Own),
            (None, AppendBatch::Callers(_)) => None,
        }
    }

    /// Gives the batch its offset and copies it into the group that gathers, or makes it one where it lies.
    pub(crate) fn admit(
        self: &Rc<Self>,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    ) -> Result<(), (AppendError, AppendReply)> {
        let Some(room) = self.find_room(&batch) else {
            return Err((AppendError::Busy { retry_after: LIMIT_RETRY_AFTER }, reply));
        };
        let mut state = self.state.borrow_mut();
        let (records, bytes) = (batch.records(), batch.bytes());
        let checked = self
            .check_gate(&state)
            .and_then(|epoch| Ok((epoch, state.sequencer.check_batch(records, &options)?)));
        let epoch = match checked {
            Ok((epoch, None)) => epoch,
            Ok((_, Some(first))) => {
                self.answer_repeated(&mut state, &first, options.durability, reply);
                return Ok(());
            }
            Err(error) => return Err((error, reply)),
        };

        let stamp = state.sequencer.assign(epoch, records, &options, self.context.clock.wall());
        let BatchStamp { base_offset, append_time, .. } = stamp;
        match (room, batch) {
            (Room::Own, AppendBatch::Reserved(batch)) => state.store.push_in_place(batch, &stamp),
            (Room::Lent(extent), batch) => {
                state.store.open_buffer(extent, base_offset);
                state.store.push(&batch, &stamp);
            }
            (_, batch) => state.store.push(&batch, &stamp),
        }
        let appended = Appended { base_offset, records, epoch, append_time };
        let end = state.sequencer.watermarks().log_end;
        self.status.watermarks.publish(state.sequencer.watermarks());
        let counters = &self.context.counters;
        counters.appends.add(1);
        counters.records.add(u64::from(records));
        counters.append_bytes.add(bytes as u64);
        let is_accepted = options.durability == Durability::Accepted;
        if is_accepted && !self.is_ahead(&state) {
            counters.acknowledged.add(1);
            reply.send(Ok(appended));
        } else {
            let at = AckAt::of(options.durability, state.role.is_leader());
            state.pipeline.push_ack(at, PendingAck { appended, end, reply });
            self.count_append(1);
        }
        drop(state);
        self.mark_dirty();
        Ok(())
    }
}
