//! Reusable tasks that wait for the device, so that a write allocates nothing in steady state.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use palisade_engine_io::runtime::Runtime;

/// The most idle tasks that the pool keeps. Further tasks are spawned on demand, and end after one
/// operation.
const IDLE_MAX: usize = 256;

/// The slot through which one task receives its next operation.
struct WriteTask<W> {
    work: Cell<Option<W>>,
    waker: Cell<Option<Waker>>,
}

impl<W> WriteTask<W> {
    fn assign(&self, work: W) {
        self.work.set(Some(work));
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    async fn next(&self) -> W {
        poll_fn(|task| match self.work.take() {
            Some(work) => Poll::Ready(work),
            None => {
                self.waker.set(Some(task.waker().clone()));
                Poll::Pending
            }
        })
        .await
    }
}

/// One shard's idle write tasks.
pub(crate) struct TaskPool<W> {
    idle: RefCell<Vec<Rc<WriteTask<W>>>>,
}

impl<W> Default for TaskPool<W> {
    fn default() -> Self {
        TaskPool { idle: RefCell::default() }
    }
}

impl<W: 'static> TaskPool<W> {
    /// Passes `work` to `run` on an idle task, or on a new one. Work starts in the order of these
    /// calls.
    ///
    /// `pool_of` finds this pool in its `owner`. An idle task does not keep the owner alive.
    pub(crate) fn submit<O: 'static>(
        owner: &Rc<O>,
        pool_of: impl Fn(&O) -> &TaskPool<W> + 'static,
        runtime: &dyn Runtime,
        work: W,
        run: impl AsyncFn(&Rc<O>, W) + 'static,
    ) {
        let idle = pool_of(owner).idle.borrow_mut().pop();
        if let Some(writer) = idle {
            writer.assign(work);
            return;
        }
        let writer = Rc::new(WriteTask { work: Cell::new(Some(work)), waker: Cell::default() });
        let owner = Rc::downgrade(owner);
        runtime.spawn(Box::pin(async move {
            loop {
                let work = writer.next().await;
                let Some(owner) = owner.upgrade() else { return };
                run(&owner, work).await;
                let mut idle = pool_of(&owner).idle.borrow_mut();
                if idle.len() == IDLE_MAX {
                    return;
                }
                idle.push(writer.clone());
            }
        }));
    }
}
