//! Gives up a copy that no set counts on any more: its records go, its promise stays for as long as this storage can be
//! addressed (`PROTOCOL.md` 8).

use std::rc::Rc;

use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::api::promise::{PromiseError, PromiseRequest};
use crate::partition::fencing::promise::promise_error;
use crate::partition::log::PartitionLog;
use crate::replica::message::Reset;

impl<D: Disk> PartitionLog<D> {
    /// Promises the term that does without this copy, and then drops every record of it.
    ///
    /// The promise comes first: whoever asks this storage later learns of the set that has the records. And it tells a late
    /// order from one that still holds: a copy that was named again since has promised its new owner's epoch, or a new term.
    pub(crate) async fn remove_copy(
        self: &Rc<Self>,
        request: PromiseRequest,
    ) -> Result<(), PromiseError> {
        let epoch = request.epoch;
        self.promise(request, false).await?;
        let _changing = self.changing.lock().await;
        let _paused = self.pause();
        self.drain().await.map_err(promise_error)?;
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
        self.begin_anew(Reset::default()).await?;
        self.free_preallocated().await?;
        self.files.close_readers();
        tracing::info!(partition = %self.id, "the records of a copy that was moved away are gone");
        Ok(())
    }
}
