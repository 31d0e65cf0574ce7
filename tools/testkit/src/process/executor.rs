//! Runs a process's tokio runtime as a part of the simulation.
//!
//! The runtime has a paused clock, a seed and no I/O driver. Each step moves its clock to the
//! virtual time and runs its ready tasks. A step follows every input, every poll of the process's
//! other tasks, and a tick of random length, because tokio does not reveal its next timer.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::task::AtomicWaker;
use palisade_engine::io::as_other_thread;
use palisade_engine_io::clock::Clock as _;
use palisade_engine_io::runtime::{LocalFuture, Runtime, Turn};
use palisade_engine_simulation::{SimulatedClock, TaskGroup};
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::{HostFuture, SimulatedHost};
use send_wrapper::SendWrapper;
use tracing::Span;

use super::seeded;
use crate::confinement::assert_nothing_refused;

/// The longest tick, and thus the most by which a timer is late.
const TICK_MS_MAX: u64 = 20;

/// The rounds of ready tasks at one instant after which a process counts as spinning.
const ROUNDS_MAX: usize = 100_000;

/// The tasks of one process. `Clone` shares it.
#[derive(Clone, Debug)]
pub(super) struct Executor(Rc<State>);

#[derive(Debug)]
struct State {
    /// `None` once the process is killed.
    runtime: RefCell<Option<tokio::runtime::Runtime>>,
    group: TaskGroup,
    host: Weak<dyn SimulatedHost>,
    clock: SimulatedClock,
    stepped_at: Cell<Duration>,
    input: Input,
    span: Span,
}

impl Executor {
    pub(super) fn start(
        group: TaskGroup,
        clock: SimulatedClock,
        host: Weak<dyn SimulatedHost>,
        span: Span,
    ) -> Executor {
        let runtime = RefCell::new(Some(seeded::runtime()));
        let input = Input::default();
        let stepped_at = Cell::new(clock.now().monotonic_raw);
        let state = State {
            runtime,
            group: group.clone(),
            host,
            clock,
            stepped_at,
            input: input.clone(),
            span,
        };
        let executor = Executor(Rc::new(state));
        let ticking = executor.clone();
        let mut tick = group.sleep(Duration::ZERO);
        executor.0.group.spawn(Box::pin(poll_fn(move |context| {
            input.0.register(context.waker());
            while tick.poll_unpin(context).is_ready() {
                tick = group.sleep(Duration::from_millis(fastrand::u64(1..=TICK_MS_MAX)));
            }
            ticking.step(true, || Poll::Pending)
        })));
        executor
    }

    pub(super) fn input(&self) -> &Input {
        &self.0.input
    }

    /// Drops all tasks. `disconnect` comes first, so that no destructor reaches a disk or a peer.
    pub(super) fn kill(&self, disconnect: impl FnOnce()) {
        let Some(runtime) = self.0.runtime.take() else { return };
        let handle = runtime.handle().clone();
        let _context = (self.0.host.upgrade().map(host::enter), handle.enter());
        disconnect();
        runtime.shutdown_background();
    }

    fn step(&self, fires_timers: bool, poll: impl FnOnce() -> Poll<()>) -> Poll<()> {
        let State { runtime, host, clock, stepped_at, span, .. } = &*self.0;
        let (Some(runtime), Some(host)) = (&*runtime.borrow(), host.upgrade()) else {
            return Poll::Ready(());
        };
        let _context = (host::enter(host), span.enter(), runtime.enter());
        let now = clock.now().monotonic_raw;
        if now > stepped_at.get() {
            // The first poll moves the clock. The rest is only a yield.
            tokio::time::advance(now - stepped_at.replace(now)).now_or_never();
        }
        let polled = poll();
        assert_nothing_refused();
        if !fires_timers && !seeded::has_ready_tasks(runtime) {
            return polled;
        }
        let tasks = async {
            for _ in 0..ROUNDS_MAX {
                tokio::task::yield_now().await;
                assert_nothing_refused();
                if !seeded::has_ready_tasks(runtime) {
                    return polled;
                }
            }
            panic!("a task spins without waiting, so the virtual time cannot advance");
        };
        as_other_thread(|| runtime.block_on(tasks))
    }
}

impl Runtime for Executor {
    fn spawn(&self, mut task: LocalFuture<()>) {
        let executor = self.clone();
        self.0.group.spawn(Box::pin(poll_fn(move |context| {
            executor.step(false, || task.poll_unpin(context))
        })));
    }

    fn sleep(&self, duration: Duration) -> LocalFuture<()> {
        self.0.group.sleep(duration)
    }

    fn turn(&self) -> Turn {
        self.0.group.turn()
    }
}

/// Lets tokio's tasks wait for the simulated disk and network. Waking such a task does not run it,
/// so its waker must also ask for a step.
#[derive(Clone, Debug, Default)]
pub(super) struct Input(Arc<AtomicWaker>);

impl Input {
    pub(super) fn poll<F: Future + Unpin>(
        &self,
        mut future: F,
        context: &Context<'_>,
    ) -> Poll<F::Output> {
        let waker = Waker::from(Arc::new(InputWaker(context.waker().clone(), self.0.clone())));
        future.poll_unpin(&mut Context::from_waker(&waker))
    }

    pub(super) fn wait_for<T>(&self, future: impl Future<Output = T> + 'static) -> HostFuture<T> {
        let input = self.clone();
        let mut future = SendWrapper::new(Box::pin(future));
        Box::pin(poll_fn(move |context| input.poll(&mut *future, context)))
    }
}

struct InputWaker(Waker, Arc<AtomicWaker>);

impl Wake for InputWaker {
    fn wake(self: Arc<Self>) {
        self.0.wake_by_ref();
        self.1.wake();
    }
}
