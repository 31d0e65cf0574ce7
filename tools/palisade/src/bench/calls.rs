//! Drives a set of futures on one thread, without an async runtime.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, Stream};

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.unpark();
    }
}

/// The calls that this thread has in flight. The thread parks while it waits for them.
pub(crate) struct Calls<F> {
    in_flight: FuturesUnordered<F>,
    waker: Waker,
}

impl<F: Future> Calls<F> {
    /// Creates an empty set that wakes the calling thread. Use it only on that thread.
    pub(crate) fn new() -> Calls<F> {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        Calls { in_flight: FuturesUnordered::new(), waker }
    }

    pub(crate) fn len(&self) -> usize {
        self.in_flight.len()
    }

    pub(crate) fn push(&mut self, call: F) {
        self.in_flight.push(call);
    }

    /// Returns the result of a completed call, if there is one.
    pub(crate) fn poll(&mut self) -> Option<F::Output> {
        let mut context = Context::from_waker(&self.waker);
        match pin!(&mut self.in_flight).poll_next(&mut context) {
            Poll::Ready(result) => result,
            Poll::Pending => None,
        }
    }

    /// Waits up to `length` for a result. Also returns `None` if nothing is in flight or the thread
    /// was woken early.
    pub(crate) fn wait(&mut self, length: Duration) -> Option<F::Output> {
        let ready = self.poll();
        if ready.is_some() || length.is_zero() {
            return ready;
        }
        thread::park_timeout(length);
        self.poll()
    }
}
