//! The runtime without io_uring: tokio, with a few helper threads for blocking calls.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::time::Duration;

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
        let arena = Arena::map(options.arena_bytes)
            .map_err(|source| StartError::Arena { bytes: options.arena_bytes, source })?;
        let tokio = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .build()
            .map_err(|source| StartError::Runtime { source })?;
        let local = LocalSet::new();
        let in_flight = InFlight::default();
        let tasks = Tasks::default();

        let ended = catch_unwind(AssertUnwindSafe(|| {
            let environment = Environment {
                disk: BlockingDisk::counted(arena, in_flight.clone(), options.failed_syncs),
                transport: TokioTransport::new(),
                runtime: Rc::new(BlockingRuntime { tasks: tasks.clone() }),
                clock: options.clock,
            };
            local.block_on(&tokio, tasks.run(main(environment)));
        }));
        local.block_on(&tokio, async {
            tasks.stop().await;
            in_flight.drained().await;
        });

        if let Err(panic) = ended {
            resume_unwind(panic);
        }
        Ok(())
    }
}
