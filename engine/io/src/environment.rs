//! The environment of an engine thread: its disk, transport, runtime and clock.

use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;

use super::clock::Clock;
use super::disk::Disk;
use super::failed_syncs::FailedSyncs;
use super::runtime::Runtime;
use super::system_clock::SystemClock;
use super::transport::Transport;

/// The four I/O seams of one thread. It is cheap to clone and is not `Send`.
#[derive(Clone, Debug)]
pub struct Environment<D: Disk, T: Transport> {
    /// File access, and buffer memory through [`Disk::arena`].
    pub disk: D,
    /// Network access.
    pub transport: T,
    /// Tasks and timers.
    pub runtime: Rc<dyn Runtime>,
    /// The clock, which all threads share.
    pub clock: Arc<dyn Clock>,
}

/// The main function of a thread, generic over the disk and transport that it is given.
pub trait ShardMain {
    /// Runs the thread's work. When the future resolves, the runtime drops the remaining tasks and
    /// waits for the disk operations in flight, and the thread exits.
    fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>)
    -> impl Future<Output = ()>;
}

/// A [`ShardMain`] without its type, so that each runtime is compiled only once.
pub(crate) type BoxedMain<'a, D, T> =
    Box<dyn FnOnce(Environment<D, T>) -> LocalBoxFuture<'a, ()> + 'a>;

/// The inputs from which a thread builds its [`Environment`].
#[derive(Clone, Debug)]
pub struct ThreadOptions {
    /// The size of the thread's arena, which bounds its buffer memory.
    pub arena_bytes: usize,
    /// The thread's clock.
    pub clock: Arc<dyn Clock>,
    /// The record of failed syncs. All threads that write to the same device must share one.
    pub failed_syncs: Arc<FailedSyncs>,
}

impl ThreadOptions {
    /// Returns options for a standalone thread that uses the system clock.
    #[must_use]
    pub fn new(arena_bytes: usize) -> ThreadOptions {
        let clock = Arc::new(SystemClock);
        ThreadOptions { arena_bytes, clock, failed_syncs: Arc::default() }
    }
}

/// Why a thread could not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The arena could not be mapped.
    #[error("cannot map an arena of {bytes} bytes: {source}")]
    Arena {
        /// The requested size.
        bytes: usize,
        /// The underlying OS error.
        source: std::io::Error,
    },
    /// The kernel refused to create an io_uring instance. `io::probe::probe` reports the cause and
    /// the fix.
    #[error("cannot start io_uring: {source}")]
    Ring {
        /// The underlying OS error.
        source: std::io::Error,
    },
    /// The runtime could not create its threads, timers or event descriptors.
    #[error("cannot start the runtime: {source}")]
    Runtime {
        /// The underlying OS error.
        source: std::io::Error,
    },
}
