//! The event loop that the local engines of one thread share. It runs while the thread waits.

use std::cell::RefCell;
use std::pin::pin;
use std::rc::{Rc, Weak};

use palisade_engine_io::StartError;
use palisade_engine_io::blocking::BlockingRuntime;
use tokio::task::LocalSet;

use crate::shard::set_local_paused;

thread_local! {
    static CURRENT: RefCell<Weak<ThreadLoop>> = const { RefCell::new(Weak::new()) };
}

#[derive(Debug)]
pub(super) struct ThreadLoop {
    tasks: LocalSet,
    tokio: tokio::runtime::Runtime,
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
        let new = Rc::new(ThreadLoop { tasks: LocalSet::new(), tokio });
        CURRENT.set(Rc::downgrade(&new));
        Ok(new)
    }

    pub(super) fn run_until<F: Future>(&self, future: F) -> F::Output {
        let _running = Running::begin();
        self.tasks.block_on(&self.tokio, pin!(future))
    }
}

impl Drop for ThreadLoop {
    fn drop(&mut self) {
        set_local_paused(false);
    }
}

/// Lets calls bypass the mailboxes until it is dropped.
struct Running;

impl Running {
    fn begin() -> Running {
        set_local_paused(false);
        Running
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        set_local_paused(true);
    }
}
