//! Reservations: arena memory that a caller fills itself, for example from a socket, and then
//! appends as a batch.
//!
//! A large batch is not copied: its memory becomes the group that the device reads. A small batch
//! is copied into the write buffer like any other, so that many share a write.

use std::rc::Rc;

use super::batch::Reserved;
use crate::format::BATCH_HEADER_BYTES;
use crate::partition::api::append::AppendError;
use crate::partition::api::reply::Reply;
use crate::partition::log::PartitionLog;
use crate::partition::store::state::{batch_bytes_fitting, buffer_bytes_min};
use crate::resources::LIMIT_RETRY_AFTER;

/// The reply channel of a reservation request.
pub(crate) type ReserveReply = Reply<Result<Reserved, AppendError>>;

impl PartitionLog {
    /// Reserves memory for a batch with `payload_bytes`.
    pub(crate) fn reserve(self: &Rc<Self>, payload_bytes: usize, reply: ReserveReply) {
        let reserved = self.try_reserve(payload_bytes);
        if let Err(AppendError::Busy { .. }) = &reserved {
            self.context.counters.busy.add(1);
        }
        reply.send(reserved);
    }

    fn try_reserve(&self, payload_bytes: usize) -> Result<Reserved, AppendError> {
        self.stored.lifecycle.check_open()?;
        let reserved_max = self.context.store.memory.reserved_bytes_max();
        let bytes = BATCH_HEADER_BYTES.saturating_add(payload_bytes);
        // A request above the whole reservation budget can never succeed, so it is not `Busy`.
        let bytes_max = self.batch_bytes_max().min(batch_bytes_fitting(reserved_max));
        if bytes > bytes_max {
            return Err(AppendError::BatchTooLarge { bytes, bytes_max });
        }
        let busy = AppendError::Busy { retry_after: LIMIT_RETRY_AFTER };
        let (extent, claim) =
            self.context.store.memory.reserve(buffer_bytes_min(bytes)).ok_or(busy)?;
        Ok(Reserved::new(extent, payload_bytes, claim))
    }
}
