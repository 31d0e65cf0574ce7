//! Commits the records that were acknowledged before they were durable.

use std::rc::Rc;

use super::append_reply::AppendReply;
use super::pipeline::{AckAt, PendingAck};
use crate::id::Epoch;
use crate::partition::api::append::{AppendError, Appended, Durability};
use crate::partition::log::{LogState, PartitionLog};

impl PartitionLog {
    /// Acknowledges an append of no records at the log end, once that end is committed.
    pub(crate) fn sync(self: &Rc<Self>, reply: AppendReply) {
        let mut state = self.state.borrow_mut();
        let watermarks = state.sequencer.watermarks();
        let epoch = match self.epoch_to_sync(&state) {
            Ok(epoch) => epoch,
            Err(error) => return reply.send(Err(error)),
        };
        let (end, append_time) = (watermarks.log_end, state.sequencer.last_time());
        let appended = Appended { base_offset: end, records: 0, epoch, append_time };
        if watermarks.committed == end {
            return reply.send(Ok(appended));
        }
        let at = AckAt::of(Durability::Committed, state.role.is_leader());
        let ack = PendingAck { appended, end, reply };
        state.pipeline.push_ack(at, ack, &self.context.load.spare_queues);
        self.add_appends_in_flight(1);
        if state.role.is_leader() {
            self.context.schedule_send(self);
        }
        self.stored.schedule_submit();
    }

    fn epoch_to_sync(&self, state: &LogState) -> Result<Epoch, AppendError> {
        self.stored.lifecycle.check_open()?;
        let watermarks = state.sequencer.watermarks();
        // A standalone log has no epoch before its first append.
        match self.context.is_standalone() && watermarks.committed == watermarks.log_end {
            true => Ok(state.sequencer.durable_point().epoch),
            false => self.check_gate(state),
        }
    }
}
