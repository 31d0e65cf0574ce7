//! What a copy must not say of its log: that it holds all it ever reported, after some of that was lost, and that it can
//! go on, after it was asked to give up what is committed. Both outlive the run (SCENARIOS L25).

use std::rc::Rc;

use crate::format::LostEnd;
use crate::id::Offset;
use crate::io::disk::Disk;
use crate::partition::lifecycle::task_flags::Task;
use crate::partition::log::{LogState, PartitionLog};
use crate::replica::LogPoint;

/// What is to be remembered when records are found missing at the end of a log that has promised `term`; `end` had been
/// durable, if that is known. A copy that is in doubt already may have lost more than the last time.
pub(crate) fn lost_again(known: Option<LostEnd>, end: Option<Offset>, term: u32) -> LostEnd {
    match known.filter(|known| known.term == term) {
        Some(known) => LostEnd { end: known.end.zip(end).map(|(one, other)| one.max(other)), term },
        None => LostEnd { end, term },
    }
}

impl<D: Disk> LogState<D> {
    /// What no owner may ask to be cut (I10): what is committed, unless an operator has accepted a loss since.
    pub(crate) fn guarded_point(&self) -> LogPoint {
        match self.fence.is_confirmed() {
            true => self.sequencer.committed_point(),
            false => LogPoint::START,
        }
    }

    /// Tells whether a point cannot be compared, because what lies there was dropped and may have been something else.
    pub(crate) fn must_begin_anew(&self, point: LogPoint) -> bool {
        point.end < self.sequencer.watermarks().log_start && !self.fence.is_confirmed()
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Believes the log again, on disk first. For a copy that has synced the marker of an epoch, and all that its owner had
    /// committed when it learned of the loss: nothing else was ever acknowledged on this copy's word.
    pub(crate) fn heal(self: &Rc<Self>, state: &LogState<D>) {
        if state.fence.doubt().lost_end.is_none() || !self.tasks.claim(Task::ClearLostTail) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.changing.lock().await;
            if log.state.borrow().lifecycle.is_closed() {
                return;
            }
            let healed = log.persist_cleared_tail().await;
            log.tasks.finish(Task::ClearLostTail);
            match healed {
                Ok(()) => {
                    log.state.borrow_mut().fence.clear_lost_tail();
                    tracing::info!(partition = %log.id, "the lost end of the log is there again");
                }
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error, "a mended log stays in doubt");
                }
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_loss_forgets_nothing_of_the_first() {
        let first = lost_again(None, Some(Offset(100)), 5);

        assert_eq!(lost_again(Some(first), Some(Offset(70)), 5), first);
        assert_eq!(lost_again(Some(first), None, 5), LostEnd { end: None, term: 5 });
        let later = LostEnd { end: Some(Offset(70)), term: 6 };
        assert_eq!(lost_again(Some(first), Some(Offset(70)), 6), later);
    }
}
