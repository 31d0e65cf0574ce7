//! The handle of a shard: its mailbox, and the direct path for calls from its own thread.

use std::fmt;
use std::sync::Arc;

use palisade_engine_store::Reserved;

use crate::partition::{AppendError, Appended, ReplyPool};
use crate::shard::{Mailbox, Request, Sent, ShardKey, find_local};

/// The index of a shard, starting at 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardIndex(pub usize);

impl fmt::Display for ShardIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Sends requests to one shard from any thread.
#[derive(Clone, Debug)]
pub(crate) struct ShardHandle {
    pub(crate) index: ShardIndex,
    pub(crate) key: ShardKey,
    pub(crate) mailbox: Arc<Mailbox>,
    /// The pool of reply slots for appends.
    pub(crate) appends: ReplyPool<Result<Appended, AppendError>>,
    /// The pool of reply slots for reservations.
    pub(crate) reservations: ReplyPool<Result<Reserved, AppendError>>,
}

impl ShardHandle {
    /// Submits a request behind the caller's earlier ones: directly on the shard's own thread, and
    /// otherwise through the mailbox.
    #[inline]
    pub(crate) fn send(&self, request: Request) {
        match find_local(self.key) {
            Some(shard) => shard.dispatch(request),
            None => self.mailbox.send(request),
        }
    }

    /// Like [`send`](Self::send), but drops the request if the mailbox is full.
    pub(crate) fn try_send(&self, request: Request) -> Sent {
        self.offer(request).map_or(Sent::Full, |()| Sent::Taken)
    }

    /// Returns whether [`try_send`](Self::try_send) would certainly refuse a request.
    #[inline]
    pub(crate) fn is_flooded(&self) -> bool {
        self.mailbox.is_flooded() && find_local(self.key).is_none()
    }

    /// Like [`send`](Self::send), but waits while the mailbox is full. This slows down a sender
    /// that waits for no answer.
    pub(crate) async fn send_when_room(&self, mut request: Request) {
        while let Err(returned) = self.offer(request) {
            request = returned;
            self.mailbox.room().await;
        }
    }

    /// Like [`send`](Self::send), but returns the request if the mailbox is full.
    #[expect(clippy::result_large_err, reason = "the caller retries with the returned request")]
    pub(crate) fn offer(&self, request: Request) -> Result<(), Request> {
        match find_local(self.key) {
            Some(shard) => {
                shard.dispatch(request);
                Ok(())
            }
            None => self.mailbox.offer(request),
        }
    }
}
