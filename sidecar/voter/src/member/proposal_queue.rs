//! The leader's bounded queue of proposals, and their batching into log entries.

use std::sync::atomic::{AtomicU64, Ordering};

use palisade_sidecar_metadata::state::{Outcome, Proposal};
use palisade_sidecar_metadata::status::percent;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

/// The number of proposals that may wait on the leader.
const QUEUED_MAX: usize = 8192;
/// An entry takes no further proposal once it has reached this size.
const ENTRY_BYTES_TARGET: usize = 256 << 10;
/// The number of proposals that one entry may hold.
const ENTRY_PROPOSALS_MAX: usize = 1024;

/// Carries the index of the committed entry and the proposal's outcome. It is dropped without a
/// value if the entry was not seen to commit.
pub(crate) type Reply = oneshot::Sender<(u64, Outcome)>;

#[derive(Debug)]
struct Queued {
    proposal: Proposal,
    bytes: usize,
    reply: Reply,
}

/// Why a proposal was not queued. In both cases it is not in the log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PushError {
    Full,
    Closed,
}

/// The sending side of the queue.
#[derive(Debug)]
pub(crate) struct ProposalQueue {
    sender: mpsc::Sender<Queued>,
    throttled: AtomicU64,
}

/// The receiving side of the queue.
#[derive(Debug)]
pub(crate) struct ProposalBatches(mpsc::Receiver<Queued>);

impl ProposalQueue {
    pub(crate) fn new() -> (ProposalQueue, ProposalBatches) {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        (ProposalQueue { sender, throttled: AtomicU64::new(0) }, ProposalBatches(receiver))
    }

    /// Queues a proposal of `bytes` encoded bytes. Dropping the receiver withdraws the proposal,
    /// unless it is already part of an entry.
    pub(crate) fn push(
        &self,
        proposal: Proposal,
        bytes: usize,
    ) -> Result<oneshot::Receiver<(u64, Outcome)>, PushError> {
        let (reply, replied) = oneshot::channel();
        match self.sender.try_send(Queued { proposal, bytes, reply }) {
            Ok(()) => Ok(replied),
            Err(TrySendError::Full(_)) => {
                self.throttled.fetch_add(1, Ordering::Relaxed);
                Err(PushError::Full)
            }
            Err(TrySendError::Closed(_)) => Err(PushError::Closed),
        }
    }

    /// Returns the number of proposals that were refused because the queue was full.
    pub(crate) fn throttled(&self) -> u64 {
        self.throttled.load(Ordering::Relaxed)
    }

    pub(crate) fn fill_percent(&self) -> u8 {
        percent((QUEUED_MAX - self.sender.capacity()) as u64, QUEUED_MAX as u64)
    }
}

impl ProposalBatches {
    /// Waits for the proposals of the next entry, and returns them with their replies in the same
    /// order. The batch is never empty. Returns `None` when the queue is closed.
    pub(crate) async fn next_batch(&mut self) -> Option<(Vec<Proposal>, Vec<Reply>)> {
        let mut proposals = Vec::new();
        let mut replies = Vec::new();
        let mut bytes = 0;
        while bytes < ENTRY_BYTES_TARGET && proposals.len() < ENTRY_PROPOSALS_MAX {
            let queued = if proposals.is_empty() {
                self.0.recv().await?
            } else {
                let Ok(queued) = self.0.try_recv() else { break };
                queued
            };
            if !queued.reply.is_closed() {
                bytes += queued.bytes;
                proposals.push(queued.proposal);
                replies.push(queued.reply);
            }
        }
        assert!(!proposals.is_empty(), "an entry holds at least one proposal");
        Some((proposals, replies))
    }

    /// Returns whether proposals wait that the last batch had no room for.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::{Command, OperationId};

    use super::*;

    fn noop() -> Proposal {
        Proposal { operation: OperationId(uuid::Uuid::nil()), command: Command::Noop }
    }

    #[tokio::test]
    async fn full_queue_throttles_and_drains_in_bounded_batches() {
        let (queue, mut batches) = ProposalQueue::new();
        let _replies: Vec<_> = (0..QUEUED_MAX).map(|_| queue.push(noop(), 1).unwrap()).collect();

        assert_eq!(queue.push(noop(), 1).unwrap_err(), PushError::Full);

        assert_eq!((queue.throttled(), queue.fill_percent()), (1, 100));
        assert_eq!(batches.next_batch().await.unwrap().0.len(), ENTRY_PROPOSALS_MAX);
    }

    #[tokio::test]
    async fn batch_skips_withdrawn_proposals_and_ends_at_the_size_target() {
        let (queue, mut batches) = ProposalQueue::new();
        drop(queue.push(noop(), ENTRY_BYTES_TARGET));
        let _replies = [(); 3].map(|()| queue.push(noop(), ENTRY_BYTES_TARGET / 2).unwrap());

        assert_eq!(batches.next_batch().await.unwrap().0.len(), 2);
        assert!(batches.has_backlog());
        assert_eq!(batches.next_batch().await.unwrap().0.len(), 1);
        assert!(!batches.has_backlog());
    }

    #[test]
    fn closed_queue_does_not_count_as_throttling() {
        let (queue, _) = ProposalQueue::new();

        assert_eq!(queue.push(noop(), 1).unwrap_err(), PushError::Closed);
        assert_eq!(queue.throttled(), 0);
    }
}
