//! What a copy must not say of its log: that it holds all it ever reported, after some of that was lost, and that it can
//! go on, after it was asked to give up what is committed. Both outlive the run (SCENARIOS L25).

use std::rc::Rc;

use crate::format::{Doubt, LostEnd};
use crate::id::Offset;
use crate::io::disk::Disk;
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::store::checkpoint::snapshot::Intent;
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
    /// What is to be doubted once a loss generation is promised: a higher one ends all of it, because an operator has
    /// said from whose log the partition goes on.
    pub(crate) fn doubt_in(&self, loss_generation: u64) -> Doubt {
        match loss_generation > self.loss_generation {
            true => Doubt::default(),
            false => self.doubt,
        }
    }

    /// Notes that everything committed here is so in the log of the epoch's owner, too.
    pub(crate) fn confirm_committed(&mut self) {
        self.committed_generation = self.loss_generation;
    }

    /// What no owner may ask to be cut (I10): what is committed, unless an operator has accepted a loss since.
    pub(crate) fn guarded_point(&self) -> LogPoint {
        match self.is_confirmed() {
            true => self.committed_point(),
            false => LogPoint::START,
        }
    }

    /// Tells whether what lies below the log start is the same everywhere. After an accepted loss that is open, until the
    /// copy has met the log that goes on.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.committed_generation == self.loss_generation
    }

    /// Tells whether a point cannot be compared, because what lies there was dropped and may have been something else.
    pub(crate) fn must_begin_anew(&self, point: LogPoint) -> bool {
        point.end < self.watermarks.log_start && !self.is_confirmed()
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Believes the log again, on disk first. For a copy that has synced the marker of an epoch, and all that its owner had
    /// committed when it learned of the loss: nothing else was ever acknowledged on this copy's word.
    pub(crate) fn heal(self: &Rc<Self>, state: &LogState<D>) {
        if state.doubt.lost_end.is_none() || self.is_healing.replace(true) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.changing.lock().await;
            if log.state.borrow().phase == Phase::Closed {
                return;
            }
            let intent = Intent { is_healed: true, ..Intent::default() };
            let healed = log.checkpoint_change(intent).await;
            log.is_healing.set(false);
            match healed {
                Ok(()) => {
                    log.state.borrow_mut().doubt.lost_end = None;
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
