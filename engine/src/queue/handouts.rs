//! The receives that have locked records and wait for their commit. A delivery that cannot be
//! answered is withdrawn, so that no record uses up its deliveries unseen.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use super::receipt::Receipt;
use super::request::Delivery;
use crate::keyed::log::StateLog;
use crate::keyed::task::Reply;

/// The unanswered receives, by their lock number.
#[derive(Default)]
pub(super) struct Handouts(Rc<RefCell<BTreeMap<u64, Handout>>>);

struct Handout {
    /// A monotonic time at which none of the locks has ended.
    asked: Duration,
    receipts: Vec<Receipt>,
    is_withdrawn: bool,
}

impl Handouts {
    /// Answers a receive that was called at `asked`, once its deliveries are committed.
    pub(super) fn answer(
        &self,
        log: &mut StateLog,
        asked: Duration,
        reply: Reply<Vec<Delivery>>,
        deliveries: Vec<Delivery>,
    ) {
        let Some(lock) = deliveries.first().map(|first| first.receipt.lock) else {
            return log.reply(reply, deliveries);
        };
        let receipts = deliveries.iter().map(|delivery| delivery.receipt).collect();
        self.0.borrow_mut().insert(lock, Handout { asked, receipts, is_withdrawn: false });
        let handouts = self.0.clone();
        let ownership = log.ownership().clone();
        log.on_commit(move |committed| {
            let answer = committed.and(ownership.check_no_outage_since(asked)).map(|()| deliveries);
            let is_delivered = answer.is_ok();
            if reply.send(answer).is_ok() && is_delivered {
                handouts.borrow_mut().remove(&lock);
            } else {
                handouts.borrow_mut().entry(lock).and_modify(|it| it.is_withdrawn = true);
            }
        });
    }

    /// Returns the time of the oldest unanswered receive. Locks expire only up to that time.
    pub(super) fn oldest(&self) -> Option<Duration> {
        self.0.borrow().first_key_value().map(|(_, handout)| handout.asked)
    }

    pub(super) fn has_withdrawn(&self) -> bool {
        self.0.borrow().values().any(|handout| handout.is_withdrawn)
    }

    /// Removes a receive whose records must be returned, and gives its time and its receipts.
    pub(super) fn take_withdrawn(&self) -> Option<(Duration, Vec<Receipt>)> {
        let mut handouts = self.0.borrow_mut();
        let lock = *handouts.iter().find(|(_, handout)| handout.is_withdrawn)?.0;
        handouts.remove(&lock).map(|handout| (handout.asked, handout.receipts))
    }
}
