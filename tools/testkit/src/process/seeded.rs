//! The calls to tokio that need `--cfg tokio_unstable`. Without that flag no simulation starts.

use tokio::runtime::{Builder, Runtime};

/// Returns the runtime of one process, with a paused clock and no I/O driver.
pub(super) fn runtime() -> Runtime {
    let mut builder = Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    builder.unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime);
    build(builder.enable_time().start_paused(true))
}

/// Seeds the choices of `select!` outside of any runtime while `main` runs.
///
/// Tokio seeds a thread only on entering a runtime. `block_in_place` leaves the runtime, but keeps
/// the seed. That runtime's worker thread stays idle.
pub(crate) fn with_thread_seed<T>(main: impl FnOnce() -> T) -> T {
    let runtime = build(Builder::new_multi_thread().worker_threads(1));
    // The worker draws its seed from the same generator, and must do so first.
    let (started, worker) = std::sync::mpsc::channel();
    runtime.spawn(async move { started.send(()) });
    worker.recv().expect("the worker runs");
    runtime.block_on(async { tokio::task::block_in_place(main) })
}

pub(super) fn has_ready_tasks(runtime: &Runtime) -> bool {
    let metrics = runtime.metrics();
    #[cfg(tokio_unstable)]
    if metrics.worker_local_queue_depth(0) > 0 {
        return true;
    }
    metrics.global_queue_depth() > 0
}

fn build(builder: &mut Builder) -> Runtime {
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&fastrand::u64(..).to_le_bytes()));
    builder.build().expect("a runtime without I/O can be built")
}
