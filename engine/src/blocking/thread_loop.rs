//! The event loop that the local engines of one thread share. It runs while the thread waits.

use std::cell::{Cell, RefCell};
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use palisade_engine_io::blocking::BlockingRuntime;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::runtime::LocalFuture;
use palisade_engine_io::{StartError, SystemClock};
use tokio::task::LocalSet;

use crate::handles::LocalShardTask;
use crate::shard::{run_local_inline, set_local_paused};

/// How often the timers and the background work get a turn between inline appends.
const TASKS_EVERY: Duration = Duration::from_millis(1);

thread_local! {
    static CURRENT: RefCell<Weak<ThreadLoop>> = const { RefCell::new(Weak::new()) };
    /// An ending thread destroys its variables in the reverse order of their first use. This one is
    /// first used after a shard has started, so it is destroyed before those that a shard needs.
    static SENTINEL: Box<()> = Box::new(());
}

pub(super) struct ThreadLoop {
    tasks: LocalSet,
    tokio: tokio::runtime::Runtime,
    is_running: Cell<bool>,
    /// When the tasks last got a turn after an inline append, on CLOCK_BOOTTIME.
    tasks_ran_at: Cell<Duration>,
    /// The tasks that [`finish`](Self::finish) got while the loop was running.
    deferred: RefCell<Vec<LocalFuture<()>>>,
    /// Each shard keeps the loop alive until it is joined, because any handle keeps its engine open.
    shards: RefCell<Vec<(LocalShardTask, Rc<ThreadLoop>)>>,
}

impl ThreadLoop {
    /// Returns the loop, if a local engine of this thread keeps it alive.
    pub(super) fn current() -> Option<Rc<ThreadLoop>> {
        CURRENT.try_with(|current| current.borrow().upgrade()).ok().flatten()
    }

    pub(super) fn current_or_new() -> Result<Rc<ThreadLoop>, StartError> {
        if let Some(current) = ThreadLoop::current() {
            return Ok(current);
        }
        let tokio = BlockingRuntime::start_tokio()?;
        let new = Rc::new(ThreadLoop {
            tasks: LocalSet::new(),
            tokio,
            is_running: Cell::new(false),
            tasks_ran_at: Cell::default(),
            deferred: RefCell::default(),
            shards: RefCell::default(),
        });
        CURRENT.set(Rc::downgrade(&new));
        Ok(new)
    }

    pub(super) fn run_until<F: Future>(&self, future: F) -> F::Output {
        let _running = Running::begin(self);
        self.tasks.block_on(&self.tokio, pin!(future))
    }

    /// Like [`run_until`](Self::run_until), but first tries to complete the appends without Tokio.
    /// Its scheduler is slow after a wait for the device, which leaves the CPU's caches cold.
    pub(super) fn run_appends<F: Future>(&self, appends: F) -> F::Output {
        let mut appends = pin!(appends);
        let Poll::Ready(output) = self.poll_inline(appends.as_mut()) else {
            return self.run_until(appends);
        };
        let now = SystemClock.now().boottime;
        if now.saturating_sub(self.tasks_ran_at.get()) >= TASKS_EVERY {
            self.tasks_ran_at.set(now);
            self.run_until(tokio::task::yield_now());
        }
        output
    }

    fn poll_inline<F: Future>(&self, mut appends: Pin<&mut F>) -> Poll<F::Output> {
        let _running = Running::begin(self);
        let _runtime = self.tokio.enter();
        let _tasks = self.tasks.enter();
        let context = &mut Context::from_waker(Waker::noop());
        let polled = appends.as_mut().poll(context);
        if polled.is_ready() {
            return polled;
        }
        run_local_inline();
        appends.poll(context)
    }

    /// Keeps the loop for a shard that has started on it.
    pub(super) fn adopt(self: &Rc<Self>, shard: LocalShardTask) {
        SENTINEL.with(|_| ());
        self.shards.borrow_mut().push((shard, self.clone()));
    }

    /// Closes an engine whose last handle was dropped. If the thread has ended too far to wake a task,
    /// the engine is leaked.
    pub(super) fn close(ask: &dyn Fn()) {
        if SENTINEL.try_with(|_| ()).is_ok() {
            ask();
            ThreadLoop::join_closing();
        }
    }

    /// Runs this thread's shards that were asked to close, until they have ended.
    pub(super) fn join_closing() {
        let Some(this) = ThreadLoop::current() else { return };
        let is_closing = |(shard, _): &mut (LocalShardTask, _)| shard.is_closing();
        let closing: Vec<_> = this.shards.borrow_mut().extract_if(.., is_closing).collect();
        for (shard, _kept) in closing {
            this.finish(Box::pin(shard.join()));
        }
    }

    /// Runs `task` for a destructor: at once, or at the end of the wait that is in progress. If the
    /// thread has ended too far to run anything, the loop and its engines are leaked.
    fn finish(self: &Rc<Self>, task: LocalFuture<()>) {
        if SENTINEL.try_with(|_| ()).is_err() {
            // Dropping a shard would unlock its directory while helper threads may still write.
            std::mem::forget((self.clone(), task));
        } else if self.is_running.get() {
            self.deferred.borrow_mut().push(task);
        } else {
            self.run_until(task);
        }
    }
}

impl std::fmt::Debug for ThreadLoop {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ThreadLoop").finish_non_exhaustive()
    }
}

impl Drop for ThreadLoop {
    fn drop(&mut self) {
        set_local_paused(false);
    }
}

/// Lets calls bypass the mailboxes until it is dropped. Then it runs the deferred tasks.
struct Running<'a>(&'a ThreadLoop);

impl Running<'_> {
    fn begin(thread_loop: &ThreadLoop) -> Running<'_> {
        set_local_paused(false);
        thread_loop.is_running.set(true);
        Running(thread_loop)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        set_local_paused(true);
        self.0.is_running.set(false);
        for task in self.0.deferred.take() {
            self.0.run_until(task);
        }
    }
}
