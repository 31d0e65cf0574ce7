//! Counts I/O operations in flight, so that a runtime shuts down only after all have completed.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use atomic_waker::AtomicWaker;

/// The number of one thread's operations in flight. Clones share the count.
#[derive(Clone, Debug, Default)]
pub(crate) struct InFlight {
    shared: Arc<Count>,
}

#[derive(Debug, Default)]
struct Count {
    operations: AtomicUsize,
    waker: AtomicWaker,
}

/// A guard for one operation in flight. It is stored and dropped with the operation's buffers.
#[derive(Debug)]
pub(crate) struct Ticket {
    shared: Arc<Count>,
}

impl InFlight {
    /// Counts one operation until the ticket drops.
    pub(crate) fn ticket(&self) -> Ticket {
        self.shared.operations.fetch_add(1, Ordering::Relaxed);
        Ticket { shared: Arc::clone(&self.shared) }
    }

    /// Returns the number of operations in flight.
    pub(crate) fn count(&self) -> usize {
        self.shared.operations.load(Ordering::Acquire)
    }

    /// Resolves when no operation is in flight. Only one task may wait at a time.
    pub(crate) async fn drained(&self) {
        poll_fn(|context| {
            self.shared.waker.register(context.waker());
            if self.count() == 0 { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if self.shared.operations.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.shared.waker.wake();
        }
    }
}
