//! The runtime seam: single-threaded tasks, timers and yielding.
//!
//! Tasks are woken through `std::task::Waker`. Every runtime accepts wake-ups from any thread.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::ring::RingTurn;

/// A boxed future that is not `Send`.
pub type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// Runs the tasks of one thread. Code on that thread holds it as `Rc<dyn Runtime>`.
pub trait Runtime: std::fmt::Debug + 'static {
    /// Spawns a task on this thread. The task runs until it finishes or the runtime is dropped.
    ///
    /// A panic in the task propagates to the whole thread, because other tasks may depend on its
    /// unfinished work.
    fn spawn(&self, task: LocalFuture<()>);

    /// Spawns an application task. On a real runtime a panic ends only that task; a simulation
    /// stops on any panic.
    fn spawn_guest(&self, task: LocalFuture<()>) {
        self.spawn(task);
    }

    /// Runs `work` on another thread, because it would hold up this thread's tasks. A panic in
    /// `work` is resumed in the task that awaits it.
    ///
    /// By default the work runs on this thread, which keeps a simulation deterministic.
    fn offload(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        Box::pin(async move { work() })
    }

    /// Resolves after at least `duration` of this runtime's time.
    fn sleep(&self, duration: Duration) -> LocalFuture<()>;

    /// Like [`sleep`](Self::sleep), for a loop that sleeps repeatedly throughout the thread's life.
    ///
    /// While a `sleep` is pending, the runtime arms and cancels a timer each time the thread parks,
    /// and a single append parks it twice. On io_uring, `rest` uses a ring timeout that is armed
    /// once. Source: `docs/STORAGE.md#shard-scheduling`.
    fn rest(&self, duration: Duration) -> LocalFuture<()> {
        self.sleep(duration)
    }

    /// Returns the timer granularity: the shortest time that a [`rest`](Self::rest) can take.
    fn rest_min(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns how many times a thread may yield and poll, after it starts a small write, before it
    /// sleeps. Zero disables this busy polling.
    ///
    /// Source: `docs/STORAGE.md#shard-scheduling`.
    fn awake_turns_max(&self) -> u32 {
        0
    }

    /// Yields: lets every other ready task run once, and lets the ring submit.
    ///
    /// On tokio-uring this sends a no-op through the ring, because a plain yield would prevent
    /// submission. A real runtime also yields the core to other runnable threads first.
    fn turn(&self) -> Turn;

    /// Like [`turn`](Self::turn), but keeps the core, for a thread that has more work. On a
    /// contended core, the thread would otherwise not run again for milliseconds.
    fn busy_turn(&self) -> Turn {
        self.turn()
    }
}

/// Yields the core to other runnable threads.
///
/// A shard that lingers for more appends yields in a loop instead of sleeping. Without this call, a
/// writer thread on the same core would run only after the shard's time slice ends. Source:
/// docs/STORAGE.md#shard-scheduling.
pub(crate) fn yield_core() {
    rustix::thread::sched_yield();
}

/// The future that [`Runtime::turn`] returns. A lingering shard yields in a tight loop, so on
/// io_uring this does not allocate.
#[must_use = "a turn yields only when it is awaited"]
pub struct Turn(TurnKind);

enum TurnKind {
    Ring(RingTurn),
    Other(LocalFuture<()>),
}

impl Turn {
    /// Wraps the yield future of a runtime that does not use io_uring.
    pub fn new(turn: LocalFuture<()>) -> Turn {
        Turn(TurnKind::Other(turn))
    }

    pub(crate) fn of_ring(turn: RingTurn) -> Turn {
        Turn(TurnKind::Ring(turn))
    }
}

impl Future for Turn {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        match &mut self.0 {
            TurnKind::Ring(turn) => Pin::new(turn).poll(context),
            TurnKind::Other(turn) => turn.as_mut().poll(context),
        }
    }
}

impl std::fmt::Debug for Turn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Turn")
    }
}
