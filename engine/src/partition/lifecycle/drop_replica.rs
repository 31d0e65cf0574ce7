//! Drops a replica that has left the replica set. Its records are deleted, but its promise stays
//! for as long as this storage id can be addressed (`PROTOCOL.md` 8).

use std::rc::Rc;

use crate::partition::api::change::ChangeError;
use crate::partition::api::promise::{PromiseError, PromiseRequest};
use crate::partition::fencing::promise::promise_error;
use crate::partition::log::PartitionLog;
use crate::replica::message::Reset;

impl PartitionLog {
    /// Promises the term whose replica set excludes this replica, then drops all its records.
    ///
    /// The promise comes first, so that any later request to this storage learns of the current
    /// replica set. It also rejects a stale removal: a replica that has been added back since has
    /// promised a higher epoch.
    pub(crate) async fn remove_replica(
        self: &Rc<Self>,
        request: PromiseRequest,
    ) -> Result<(), PromiseError> {
        let epoch = request.epoch;
        self.promise(request).await?;
        let _changing = self.stored.changing.lock().await;
        let _paused = self.stored.pause();
        self.stored.drain().await.map_err(promise_error)?;
        {
            let state = self.state.borrow();
            self.check_promise(&state, state.fence.loss_generation())?;
            if state.fence.promised() != epoch {
                return Err(state.fence.promise_refusal());
            }
        }
        self.drop_everything().await.map_err(promise_error)
    }

    async fn drop_everything(self: &Rc<Self>) -> Result<(), ChangeError> {
        self.reset_log(Reset::default()).await?;
        self.stored.free_preallocated().await?;

        tracing::info!(partition = %self.id,
            "deleted the records of a replica that left the replica set");
        Ok(())
    }
}
