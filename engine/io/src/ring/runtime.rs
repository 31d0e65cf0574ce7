//! The io_uring runtime of a shard, with its startup and shutdown.
//!
//! When tokio-uring is dropped, it frees the buffers of operations in flight before it cancels
//! them. The ring is therefore dropped only when no operation is in flight, regardless of why the
//! shard ended and which task started the operation.

use std::cell::RefCell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::time::Duration;

use rustix::io::Errno;

use super::disk::{Caching, RingDisk};
use super::operation::{RingTurn, begin_timer, cancel_all};
use super::resubmitter::resubmitter;
use super::submission_queue::{self, ENTRIES};
use super::transport::RingTransport;
use crate::arena::Arena;
use crate::cores::offload;
use crate::environment::{BoxedMain, Environment, ShardMain, StartError, ThreadOptions};
use crate::in_flight::InFlight;
use crate::runtime::{LocalFuture, Runtime, Turn, yield_core};
use crate::tasks::Tasks;

/// Each yield takes 2 to 3 µs, and a small durable write takes about 100 µs. Source:
/// docs/STORAGE.md#shard-scheduling.
const AWAKE_TURNS_MAX: u32 = 64;

/// A single-threaded runtime on tokio-uring.
#[derive(Clone, Debug)]
pub struct RingRuntime {
    tasks: Tasks,
    in_flight: InFlight,
}

impl Runtime for RingRuntime {
    fn spawn(&self, task: LocalFuture<()>) {
        self.tasks.spawn(task);
    }

    fn spawn_guest(&self, task: LocalFuture<()>) {
        self.tasks.spawn_guest(task);
    }

    fn offload(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        offload(work)
    }

    fn sleep(&self, duration: Duration) -> LocalFuture<()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn rest(&self, duration: Duration) -> LocalFuture<()> {
        let timer = begin_timer(duration);
        // Only the completion matters, not its result.
        Box::pin(async move { drop(timer.await) })
    }

    fn awake_turns_max(&self) -> u32 {
        AWAKE_TURNS_MAX
    }

    fn turn(&self) -> Turn {
        yield_core();
        self.busy_turn()
    }

    fn busy_turn(&self) -> Turn {
        Turn::of_ring(RingTurn::begin(&self.in_flight))
    }
}

impl RingRuntime {
    /// Runs `main` to completion on this thread with a new ring, then waits for every operation in
    /// flight. A panic in `main` is resumed after that wait.
    ///
    /// # Errors
    ///
    /// [`StartError`]: `main` never ran.
    pub fn run<M: ShardMain>(options: ThreadOptions, main: M) -> Result<(), StartError> {
        RingRuntime::run_cached(options, Caching::Direct, main)
    }

    pub(crate) fn run_cached<M: ShardMain>(
        options: ThreadOptions,
        caching: Caching,
        main: M,
    ) -> Result<(), StartError> {
        RingRuntime::run_boxed(
            options,
            caching,
            Box::new(|environment| Box::pin(main.run(environment))),
        )
    }

    fn run_boxed(
        options: ThreadOptions,
        caching: Caching,
        main: BoxedMain<'_, RingDisk, RingTransport>,
    ) -> Result<(), StartError> {
        let arena = Arena::map(options.arena_bytes)
            .map_err(|source| StartError::Arena { bytes: options.arena_bytes, source })?;
        let ring = start_ring().map_err(|source| StartError::Ring { source })?;
        // This task is not in `tasks`, because it must keep running while the ring is drained.
        ring.block_on(async { resubmitter().map(|task| drop(tokio_uring::spawn(task))) })
            .map_err(|source| StartError::Runtime { source })?;
        let in_flight = InFlight::default();
        let tasks = Tasks::default();
        let transport: Rc<RefCell<Option<RingTransport>>> = Rc::default();

        let ended = catch_unwind(AssertUnwindSafe(|| {
            ring.block_on(async {
                let disk = RingDisk::new(arena, in_flight.clone(), options.failed_syncs, caching);
                let registering = disk.clone();
                tasks.spawn(Box::pin(async move {
                    registering.until_busy().await;
                    registering.register().await;
                }));
                let connections = RingTransport::new(in_flight.clone());
                *transport.borrow_mut() = Some(connections.clone());
                let runtime = RingRuntime { tasks: tasks.clone(), in_flight: in_flight.clone() };
                let environment = Environment {
                    disk,
                    transport: connections,
                    runtime: Rc::new(runtime),
                    clock: options.clock,
                };
                tasks.run(main(environment)).await;
            });
        }));
        let is_quiet = ring.block_on(async {
            tasks.stop().await;
            let transport = transport.borrow_mut().take();
            if let Some(transport) = transport {
                transport.close();
            }
            in_flight.drained().await;
            cancel_all(&in_flight).await
        });
        if is_quiet {
            drop(ring);
        } else {
            tracing::warn!("some operations cannot be cancelled; leaking the ring and its buffers");
            std::mem::forget(ring);
        }
        submission_queue::reset();

        if let Err(panic) = ended {
            resume_unwind(panic);
        }
        Ok(())
    }
}

/// Creates a ring whose completions do not interrupt the thread (Linux 6.0 and later), or a plain
/// ring on older kernels.
fn start_ring() -> io::Result<tokio_uring::Runtime> {
    let plain = tokio_uring::uring_builder();
    let mut cooperative = plain.clone();
    cooperative.setup_single_issuer().setup_coop_taskrun().setup_taskrun_flag();
    match start_with(&cooperative) {
        Err(refused) if Errno::from_io_error(&refused) == Some(Errno::INVAL) => start_with(&plain),
        answer => answer,
    }
}

fn start_with(setup: &io_uring::Builder) -> io::Result<tokio_uring::Runtime> {
    tokio_uring::Runtime::new(tokio_uring::builder().entries(ENTRIES).uring_builder(setup))
}
