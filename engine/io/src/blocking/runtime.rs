//! The runtime without io_uring: tokio, with a few helper threads for blocking calls.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::task::LocalSet;

use super::disk::BlockingDisk;
use super::transport::TokioTransport;
use crate::arena::Arena;
use crate::cores::offload;
use crate::environment::{BoxedMain, Environment, ShardMain, StartError, ThreadOptions};
use crate::in_flight::InFlight;
use crate::runtime::{LocalFuture, Runtime, Turn, yield_core};
use crate::tasks::Tasks;

/// The maximum number of concurrent disk operations per shard. Further operations are queued.
const BLOCKING_THREADS_MAX: usize = 16;

/// Up to this size, handing a write to a helper thread costs a large part of its time.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// A single-threaded runtime on tokio.
#[derive(Clone, Debug)]
pub struct BlockingRuntime {
    tasks: Tasks,
}

impl Runtime for BlockingRuntime {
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

    fn rest_min(&self) -> Duration {
        // Source: the documentation of `tokio::time::sleep`.
        Duration::from_millis(1)
    }

    fn turn(&self) -> Turn {
        yield_core();
        self.busy_turn()
    }

    fn busy_turn(&self) -> Turn {
        Turn::new(Box::pin(tokio::task::yield_now()))
    }
}

impl BlockingRuntime {
    /// Runs `main` to completion on this thread, then waits for every operation in flight. A panic
    /// in `main` is resumed after that wait.
    ///
    /// # Errors
    ///
    /// [`StartError`]: `main` never ran.
    pub fn run<M: ShardMain>(options: ThreadOptions, main: M) -> Result<(), StartError> {
        BlockingRuntime::run_boxed(options, Box::new(|environment| Box::pin(main.run(environment))))
    }

    fn run_boxed(
        options: ThreadOptions,
        main: BoxedMain<'_, BlockingDisk, TokioTransport>,
    ) -> Result<(), StartError> {
        LocalSet::new().block_on(&BlockingRuntime::start_tokio()?, host(options, 0, main))
    }

    /// Like [`run`](Self::run), as a task of a [`LocalSet`] on [`start_tokio`](Self::start_tokio).
    /// Small durable writes block the thread, which is for a thread that waits for them anyway.
    #[doc(hidden)]
    pub async fn run_for_caller<M: ShardMain>(
        options: ThreadOptions,
        main: M,
    ) -> Result<(), StartError> {
        let main: BoxedMain<'_, _, _> = Box::new(|environment| Box::pin(main.run(environment)));
        host(options, INLINE_BYTES_MAX, main).await
    }

    #[doc(hidden)]
    pub fn start_tokio() -> Result<tokio::runtime::Runtime, StartError> {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .build()
            .map_err(|source| StartError::Runtime { source })
    }
}

async fn host(
    options: ThreadOptions,
    inline_bytes_max: usize,
    main: BoxedMain<'_, BlockingDisk, TokioTransport>,
) -> Result<(), StartError> {
    let arena = Arena::map(options.arena_bytes)
        .map_err(|source| StartError::Arena { bytes: options.arena_bytes, source })?;
    let in_flight = InFlight::default();
    let tasks = Tasks::default();
    let disk = BlockingDisk::counted(arena, in_flight.clone(), options.failed_syncs);
    let environment = Environment {
        disk: disk.writing_inline(inline_bytes_max),
        transport: TokioTransport::new(),
        runtime: Rc::new(BlockingRuntime { tasks: tasks.clone() }),
        clock: options.clock,
    };

    let ended = AssertUnwindSafe(async { tasks.run(main(environment)).await }).catch_unwind().await;
    tasks.stop().await;
    in_flight.drained().await;

    if let Err(panic) = ended {
        resume_unwind(panic);
    }
    Ok(())
}
