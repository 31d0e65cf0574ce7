//! The requests that wait for a leader check, grouped into rounds.
//!
//! A round answers only the requests that were queued before it began. Leases depend on that.

use palisade_sidecar_metadata::status::Confirmed;
use tokio::sync::{mpsc, oneshot};

/// The number of requests that may wait for a round.
const QUEUED_MAX: usize = 16_384;

/// Why a round did not confirm the leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unconfirmed {
    /// This voter is not the leader, or has not committed its barrier in this term yet.
    NotLeading,
    /// Too few voters answered in time. Another round may succeed.
    TooFew,
}

type CheckResult = Result<Confirmed, Unconfirmed>;

/// The sending side of the queue.
#[derive(Debug)]
pub(crate) struct CheckQueue(mpsc::Sender<oneshot::Sender<CheckResult>>);

/// The receiving side of the queue.
#[derive(Debug)]
pub(crate) struct CheckRounds(mpsc::Receiver<oneshot::Sender<CheckResult>>);

/// The requests that one round answers.
#[derive(Debug)]
pub(crate) struct Round(Vec<oneshot::Sender<CheckResult>>);

impl CheckQueue {
    pub(crate) fn new() -> (CheckQueue, CheckRounds) {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        (CheckQueue(sender), CheckRounds(receiver))
    }

    /// Asks for the result of the next round. Returns `None` if the queue is full or closed.
    pub(crate) fn request(&self) -> Option<oneshot::Receiver<CheckResult>> {
        let (reply, replied) = oneshot::channel();
        self.0.try_send(reply).ok().map(|()| replied)
    }
}

impl CheckRounds {
    /// Waits for a request, and begins a round for all that are queued.
    pub(crate) async fn begin(&mut self) -> Option<Round> {
        let mut replies = vec![self.0.recv().await?];
        while let Ok(reply) = self.0.try_recv() {
            replies.push(reply);
        }
        Some(Round(replies))
    }
}

impl Round {
    pub(crate) fn finish(self, result: CheckResult) {
        for reply in self.0 {
            // A caller that has given up needs no answer.
            let _ = reply.send(result);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn request_that_arrives_during_a_round_waits_for_the_next() {
        let (queue, mut rounds) = CheckQueue::new();
        let confirmed = Ok(Confirmed { lineage: 0, index: 7, term: 2 });
        let early = [(); 2].map(|()| queue.request().unwrap());

        let round = rounds.begin().await.unwrap();
        let late = queue.request().unwrap();
        round.finish(confirmed);
        rounds.begin().await.unwrap().finish(Err(Unconfirmed::TooFew));

        for replied in early {
            assert_eq!(replied.await.unwrap(), confirmed);
        }
        assert_eq!(late.await.unwrap(), Err(Unconfirmed::TooFew));
    }
}
