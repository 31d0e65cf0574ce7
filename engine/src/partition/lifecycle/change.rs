//! The checks before every change to a log, and the changes that drop no records: new settings and
//! a roll.
//!
//! Changes run one at a time, under the partition's `changing` lock.

use std::rc::Rc;

use crate::id::Offset;
use crate::partition::api::change::ChangeError;
use crate::partition::api::read::ReadError;
use crate::partition::api::settings::PartitionSettings;
use crate::partition::fencing::authority::Shut;
use crate::partition::log::{LogState, PartitionLog};

impl PartitionLog {
    /// Fails if the log is closed or has stopped, or if this node is not its current owner.
    pub(crate) fn check_change(&self, state: &LogState) -> Result<(), ChangeError> {
        self.stored.lifecycle.check_open()?;
        if self.context.is_standalone() {
            return Ok(());
        }
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        match self.standing(state).admit(lease) {
            Ok(_) => Ok(()),
            Err(Shut::NotOwner) => Err(ChangeError::NotOwner),
            Err(Shut::Fenced { promised }) => Err(ChangeError::Fenced { promised }),
            Err(Shut::LeaseExpired { .. }) => Err(ChangeError::LeaseExpired),
        }
    }

    /// Durably changes the settings and returns the log end. Existing segments keep their size, and
    /// the new retention limits apply from the next retention pass. No epoch is needed, because no
    /// record changes.
    pub(crate) async fn alter(
        self: &Rc<Self>,
        change: impl FnOnce(PartitionSettings) -> PartitionSettings,
    ) -> Result<Offset, ChangeError> {
        let _changing = self.stored.changing.lock().await;
        self.stored.lifecycle.check_open()?;
        let settings = change(self.stored.settings.get()).bounded();
        let before = self.stored.settings.replace(settings);
        let log_end = self.state.borrow().sequencer.watermarks().log_end;
        if settings != before
            && let Err(error) = self.stored.persist_state().await
        {
            // Roll back, or a retry of the same change would skip the checkpoint.
            self.stored.settings.set(before);
            return Err(error);
        }
        Ok(log_end)
    }

    pub(crate) fn settings(&self) -> Result<PartitionSettings, ReadError> {
        if self.stored.lifecycle.is_closed() {
            Err(ReadError::Closed)
        } else {
            Ok(self.stored.settings.get())
        }
    }

    /// Closes the active segment and returns the log end. The next append starts a new segment.
    pub(crate) async fn roll(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.stored.changing.lock().await;
        self.check_change(&self.state.borrow())?;
        self.stored.roll_locked().await
    }
}
