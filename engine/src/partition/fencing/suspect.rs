//! The two persistent flags of a suspect replica (scenario L25 in `docs/TESTING.md`).
//!
//! *Lost tail*: the replica lost fsynced records and does not count in elections. *Halted*: it was
//! asked to truncate committed records.

use std::rc::Rc;

use crate::partition::lifecycle::task_flags::Task;
use crate::partition::log::{LogState, PartitionLog};
use crate::replica::LogPoint;

impl LogState {
    /// The point below which no owner may truncate (I10): the committed point, unless an unclean
    /// election has happened since it was learned.
    pub(crate) fn truncation_floor(&self) -> LogPoint {
        match self.fence.is_confirmed() {
            true => self.sequencer.committed_point(),
            false => LogPoint::START,
        }
    }

    /// Returns whether the log must be reset because `point` cannot be matched: it has been
    /// trimmed, and an unclean election may have replaced the records there.
    pub(crate) fn must_reset(&self, point: LogPoint) -> bool {
        point.end < self.sequencer.watermarks().log_start && !self.fence.is_confirmed()
    }
}

impl PartitionLog {
    /// Clears the lost-tail flag, first in a checkpoint and then in memory.
    ///
    /// Call this once the replica has fsynced the current epoch's marker and everything that the
    /// owner had committed when it learned of the loss. No other record was ever acknowledged on
    /// the strength of this replica's reports.
    pub(crate) fn clear_lost_tail(self: &Rc<Self>, state: &LogState) {
        if state.fence.suspect_flags().lost_end.is_none() || !self.tasks.claim(Task::ClearLostTail)
        {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.stored.changing.lock().await;
            if log.stored.lifecycle.is_closed() {
                return;
            }
            let cleared = log.stored.persist_cleared_tail().await;
            log.tasks.finish(Task::ClearLostTail);
            match cleared {
                Ok(()) => {
                    log.state.borrow_mut().fence.clear_lost_tail();
                    tracing::info!(partition = %log.id,
                        "the lost tail of the log has been restored");
                }
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error,
                        "cannot clear the lost-tail flag; the replica stays suspect");
                }
            }
        }));
    }
}
