//! Tracks the delivery of decided transactions to their participants. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use palisade_engine_format::id::PartitionId;
use palisade_engine_format::transaction::TransactionId;
use tokio::sync::oneshot;

use super::TransactionError;

pub(super) type Finished = Result<(), TransactionError>;

/// The participants that have a transaction's end.
pub(super) type Delivered = BTreeSet<PartitionId>;

/// A transaction has at most one attempt at a time, and all its waiters share the result.
#[derive(Default)]
pub(super) struct Endings(BTreeMap<TransactionId, Ending>);

struct Ending {
    waiters: Vec<oneshot::Sender<Finished>>,
    /// `None` while an attempt is running.
    delivered: Option<Delivered>,
}

impl Endings {
    /// Adds a waiter. Unless an attempt is running, returns where the caller must start one.
    pub(super) fn wait(
        &mut self,
        id: TransactionId,
        waiter: oneshot::Sender<Finished>,
    ) -> Option<Delivered> {
        let new = || Ending { waiters: Vec::new(), delivered: Some(Delivered::new()) };
        let ending = self.0.entry(id).or_insert_with(new);
        ending.waiters.retain(|waiter| !waiter.is_closed());
        ending.waiters.push(waiter);
        ending.delivered.take()
    }

    /// Answers the waiters of an attempt. After a failure, the next one goes on from `delivered`.
    pub(super) fn attempted(&mut self, id: TransactionId, delivered: Delivered, result: &Finished) {
        for waiter in self.take_running(id).waiters {
            drop(waiter.send(result.clone()));
        }
        if result.is_err() {
            self.0.insert(id, Ending { waiters: Vec::new(), delivered: Some(delivered) });
        }
    }

    /// Ends an attempt that has found no decision. Returns whether the caller must start another,
    /// because a later decision may have joined the attempt after its read.
    pub(super) fn found_undecided(&mut self, id: TransactionId) -> bool {
        let mut ending = self.take_running(id);
        ending.waiters.retain(|waiter| !waiter.is_closed());
        let is_awaited = !ending.waiters.is_empty();
        if is_awaited {
            self.0.insert(id, ending);
        }
        is_awaited
    }

    fn take_running(&mut self, id: TransactionId) -> Ending {
        let running = self.0.remove(&id).filter(|ending| ending.delivered.is_none());
        running.expect("its attempt was running")
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{PartitionIndex, StreamId};

    use super::*;

    #[test]
    fn waiters_share_an_attempt_and_the_next_goes_on_after_a_failure() {
        let id = TransactionId::new(1, 1);
        let reached =
            Delivered::from([PartitionId { stream: StreamId(1), index: PartitionIndex(0) }]);
        let mut endings = Endings::default();
        let [(first, mut first_answer), (second, mut second_answer), (third, third_answer)] =
            [(); 3].map(|()| oneshot::channel());

        assert_eq!(endings.wait(id, first), Some(Delivered::new()));
        assert_eq!(endings.wait(id, second), None);
        endings.attempted(id, reached.clone(), &Err(TransactionError::Fenced));

        assert!(matches!(
            (first_answer.try_recv(), second_answer.try_recv()),
            (Ok(Err(_)), Ok(Err(_)))
        ));
        assert_eq!(endings.wait(id, third), Some(reached));
        assert!(endings.found_undecided(id));
        drop(third_answer);
        assert!(!endings.found_undecided(id));
        assert!(endings.0.is_empty());
    }
}
