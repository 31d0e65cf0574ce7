//! The results of many appends, which wake their caller once instead of once each.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use super::append::{AppendError, Appended};

/// The token of an append, and its result.
pub(crate) type TokenResult = (u64, Result<Appended, AppendError>);

/// The results that the caller has not taken yet.
#[derive(Debug, Default)]
pub(crate) struct AppendResults(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    results: Vec<TokenResult>,
    /// The caller, and the number of results that it waits for.
    waiter: Option<(Waker, usize)>,
}

impl AppendResults {
    /// Returns the reply channel of one append.
    pub(crate) fn reply(self: &Arc<Self>, token: u64) -> TokenReply {
        TokenReply { results: Some(self.clone()), token }
    }

    /// Is ready once there are `count` results.
    pub(crate) fn poll_count(&self, context: &mut Context<'_>, count: usize) -> Poll<()> {
        let mut state = self.lock();
        let Some(missing @ 1..) = count.checked_sub(state.results.len()) else {
            return Poll::Ready(());
        };
        state.results.reserve(missing);
        state.waiter = Some((context.waker().clone(), count));
        Poll::Pending
    }

    pub(crate) fn take(&self) -> Vec<TokenResult> {
        std::mem::take(&mut self.lock().results)
    }

    fn push(&self, result: TokenResult) {
        let mut state = self.lock();
        state.results.push(result);
        let count = state.results.len();
        let waiter = state.waiter.take_if(|(_, wanted)| *wanted <= count);
        drop(state);
        if let Some((waker, _)) = waiter {
            waker.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is valid at every step.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The reply channel of one append. If it is dropped without a result, the outcome is unknown.
#[derive(Debug)]
pub(crate) struct TokenReply {
    results: Option<Arc<AppendResults>>,
    token: u64,
}

impl TokenReply {
    pub(super) fn send(&mut self, result: Result<Appended, AppendError>) {
        if let Some(results) = self.results.take() {
            results.push((self.token, result));
        }
    }
}

impl Drop for TokenReply {
    fn drop(&mut self) {
        if self.results.is_some() {
            self.send(Err(AppendError::shard_ended()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn caller_is_woken_once_and_a_dropped_reply_is_an_unknown_outcome() {
        let results = Arc::<AppendResults>::default();
        let wakes = Arc::<Wakes>::default();
        let waker = Waker::from(wakes.clone());
        assert!(results.poll_count(&mut Context::from_waker(&waker), 2).is_pending());

        results.reply(1).send(Err(AppendError::EmptyBatch));
        assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
        drop(results.reply(3));

        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
        assert!(matches!(
            results.take()[..],
            [(1, Err(AppendError::EmptyBatch)), (3, Err(AppendError::Unknown { .. }))]
        ));
    }
}
