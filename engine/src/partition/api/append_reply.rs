//! The reply channel of an append, and the state that an ordered appender shares with its shard.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Waker;

use atomic_waker::AtomicWaker;

use super::append::{AppendError, Appended};
use super::append_results::{AppendResults, TokenReply};
use super::reply::Reply;

/// The progress of one appender's batches.
#[derive(Debug)]
pub(crate) struct AppendWindow {
    /// The total cost of the batches that have been answered.
    released_bytes: AtomicU64,
    /// The first failure.
    failure: OnceLock<AppendError>,
    /// The lowest position of a batch that has failed. The shard rejects all later batches, so that
    /// the log has no hole. Earlier ones may still be queued, and are appended.
    failed_at: AtomicU64,
    appender: AtomicWaker,
}

impl Default for AppendWindow {
    fn default() -> AppendWindow {
        AppendWindow {
            released_bytes: AtomicU64::new(0),
            failure: OnceLock::new(),
            failed_at: AtomicU64::new(u64::MAX),
            appender: AtomicWaker::new(),
        }
    }
}

impl AppendWindow {
    pub(crate) fn released_bytes(&self) -> u64 {
        // Acquire: a failure is visible with the release of its batch.
        self.released_bytes.load(Ordering::Acquire)
    }

    pub(crate) fn failure(&self) -> Option<&AppendError> {
        self.failure.get()
    }

    /// Wakes `waker` at the next answer.
    pub(crate) fn register(&self, waker: &Waker) {
        self.appender.register(waker);
    }
}

/// One batch's share of a window. It is released with the answer.
#[derive(Debug)]
struct WindowShare {
    window: Arc<AppendWindow>,
    /// The total cost of the appender's earlier batches.
    position: u64,
    cost_bytes: u32,
    is_answered: bool,
}

impl WindowShare {
    fn fail(&self, error: &AppendError) {
        self.window.failed_at.fetch_min(self.position, Ordering::Relaxed);
        self.window.failure.get_or_init(|| error.clone());
    }
}

impl Drop for WindowShare {
    fn drop(&mut self) {
        if !self.is_answered {
            self.fail(&AppendError::shard_ended());
        }
        self.window.released_bytes.fetch_add(u64::from(self.cost_bytes), Ordering::Release);
        self.window.appender.wake();
    }
}

/// Where the result of an append goes.
#[derive(Debug)]
enum Receiver {
    Own(Reply<Result<Appended, AppendError>>),
    Shared(TokenReply),
}

/// The reply channel of an append.
#[derive(Debug)]
pub(crate) struct AppendReply {
    receiver: Receiver,
    share: Option<WindowShare>,
    is_shed: bool,
    may_use_reserve: bool,
    is_from_state: bool,
}

impl AppendReply {
    pub(crate) fn new(reply: Reply<Result<Appended, AppendError>>) -> AppendReply {
        AppendReply::to(Receiver::Own(reply))
    }

    /// Adds the result to those of other appends.
    pub(crate) fn shared(results: &Arc<AppendResults>, token: u64) -> AppendReply {
        AppendReply::to(Receiver::Shared(results.reply(token)))
    }

    fn to(receiver: Receiver) -> AppendReply {
        AppendReply {
            receiver,
            share: None,
            is_shed: false,
            may_use_reserve: false,
            is_from_state: false,
        }
    }

    /// Makes this the reply of an append that helps to end a transaction.
    pub(crate) fn using_reserve(self) -> AppendReply {
        AppendReply { may_use_reserve: true, ..self }
    }

    /// Says whether the append comes from the task that keeps the partition's state.
    #[inline]
    pub(crate) fn sent_by_state(self, is_from_state: bool) -> AppendReply {
        AppendReply { is_from_state, ..self }
    }

    pub(crate) fn is_from_state(&self) -> bool {
        self.is_from_state
    }

    /// Returns whether the append may use the disk's reserve.
    pub(crate) fn may_use_reserve(&self) -> bool {
        self.may_use_reserve
    }

    /// Makes this the reply of an ordered append, which costs `cost_bytes` of `window` after the
    /// `position` bytes of the earlier ones.
    pub(crate) fn in_window(
        self,
        window: Arc<AppendWindow>,
        position: u64,
        cost_bytes: u32,
    ) -> AppendReply {
        let share = WindowShare { window, position, cost_bytes, is_answered: false };
        AppendReply { share: Some(share), ..self }
    }

    /// Makes this the reply of an append that fails with `Busy` at a limit.
    pub(crate) fn shedding(self) -> AppendReply {
        AppendReply { is_shed: true, ..self }
    }

    /// Returns whether the append waits at a limit, instead of failing with `Busy`.
    #[inline]
    pub(crate) fn waits(&self) -> bool {
        !self.is_shed
    }

    /// Fails if an earlier append of the same appender has failed.
    #[inline]
    pub(crate) fn check_order(&self) -> Result<(), AppendError> {
        match &self.share {
            Some(share) if share.window.failed_at.load(Ordering::Relaxed) < share.position => {
                Err(AppendError::EarlierFailed)
            }
            _ => Ok(()),
        }
    }

    #[inline]
    pub(crate) fn send(mut self, answer: Result<Appended, AppendError>) {
        if let Some(share) = &mut self.share {
            share.is_answered = true;
            match &answer {
                Ok(_) | Err(AppendError::AlreadyAppended { .. }) => {}
                Err(error) => share.fail(error),
            }
        }
        match self.receiver {
            Receiver::Own(reply) => reply.send(answer),
            Receiver::Shared(mut reply) => reply.send(answer),
        }
    }
}
