//! Ends the roles of a partition, and notifies its callers and peers. No other code does this.

use super::role::{StepDown, SteppedDown};
use crate::partition::api::append::UnknownReason;
use crate::partition::log::PartitionLog;
use crate::partition::write::pipeline::AckAt;
use crate::replica::message::{Body, Unable};

impl PartitionLog {
    /// Ends the roles that `cause` makes impossible. The appends that waited for the ack quorum get
    /// an unknown outcome, because the next owner may still commit them.
    pub(crate) fn step_down(&self, cause: &StepDown) {
        let SteppedDown { was_leader, follower } = {
            let mut state = self.state.borrow_mut();
            let ended = state.role.step_down(cause);
            self.publish(&state);
            ended
        };
        if was_leader {
            self.stored.set_replicating(false);
            self.status.set_lagging(Vec::new());
            self.context.connections.unsubscribe(self.id);
            let reason = match cause {
                StepDown::Failed(error) => UnknownReason::Device(error.clone()),
                StepDown::Resigned { promised } | StepDown::Promised { epoch: promised, .. } => {
                    UnknownReason::EpochEnded { promised: *promised }
                }
                _ => UnknownReason::Closed,
            };
            self.fail_acks(&[AckAt::Quorum], &reason);
        }
        if let Some(follower) = follower {
            let reason = match cause {
                StepDown::Promised { .. } => self.state.borrow().fence.refusal(),
                _ => Body::Unable(Unable::Offline),
            };
            follower.leave(self.id, reason);
        }
    }

    /// Gives up the owned epoch without waiting for anything.
    pub(crate) fn resign(&self) {
        let promised = self.state.borrow().fence.promised();
        self.step_down(&StepDown::Resigned { promised });
    }
}
