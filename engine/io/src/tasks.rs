//! Tracks a thread's spawned tasks, so that they can be stopped before its runtime shuts down.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::pin::pin;
use std::rc::Rc;
use std::task::Waker;

use futures_util::FutureExt;
use tokio::task::JoinSet;

use super::runtime::LocalFuture;

/// The tasks of one thread. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tasks {
    running: Rc<RefCell<JoinSet<()>>>,
    panicked: Rc<Panicked>,
}

/// The first panic of a task, which the thread's main future resumes.
struct Panicked {
    panic: Cell<Option<Box<dyn Any + Send>>>,
    main: RefCell<Waker>,
}

impl Default for Panicked {
    fn default() -> Panicked {
        Panicked { panic: Cell::default(), main: RefCell::new(Waker::noop().clone()) }
    }
}

impl std::fmt::Debug for Panicked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Panicked")
    }
}

impl Tasks {
    /// Spawns a task. Its panic is resumed in [`run`](Self::run), because other tasks may depend on
    /// its unfinished work.
    pub(crate) fn spawn(&self, task: LocalFuture<()>) {
        let panicked = self.panicked.clone();
        self.start(async move {
            if let Err(panic) = AssertUnwindSafe(task).catch_unwind().await {
                let first = panicked.panic.take();
                panicked.panic.set(first.or(Some(panic)));
                panicked.main.borrow().wake_by_ref();
            }
        });
    }

    /// Spawns a task whose panic ends only that task.
    pub(crate) fn spawn_guest(&self, task: LocalFuture<()>) {
        self.start(async move {
            if AssertUnwindSafe(task).catch_unwind().await.is_err() {
                tracing::error!("an application task on this thread panicked");
            }
        });
    }

    fn start(&self, task: impl Future<Output = ()> + 'static) {
        let mut running = self.running.borrow_mut();
        // Reap finished tasks, so that the set does not grow with every spawn.
        while running.try_join_next().is_some() {}
        running.spawn_local(task);
    }

    /// Runs the thread's main future until it finishes or a task panics.
    pub(crate) async fn run(&self, main: impl Future<Output = ()>) {
        let mut main = pin!(main);
        poll_fn(|context| {
            if let Some(panic) = self.panicked.panic.take() {
                resume_unwind(panic);
            }
            self.panicked.main.borrow_mut().clone_from(context.waker());
            main.as_mut().poll(context)
        })
        .await;
    }

    /// Drops every running task, including tasks that are spawned during those drops.
    pub(crate) async fn stop(&self) {
        loop {
            let mut running = std::mem::take(&mut *self.running.borrow_mut());
            if running.is_empty() {
                return;
            }
            running.shutdown().await;
        }
    }
}
