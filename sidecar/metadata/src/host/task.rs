//! The host's threads. On a simulated host they are tasks.

use std::io;

use palisade_engine::io::runtime::LocalFuture;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use super::simulated;

/// Runs `work` on the pool for blocking calls. A simulated host runs it at one instant, between two
/// waits for its disk.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        let before = host.wait_for_disk();
        let after = host.wait_for_disk();
        return tokio::spawn(futures_util::FutureExt::boxed(async move {
            before.await;
            let result = work();
            after.await;
            result
        }));
    }
    tokio::task::spawn_blocking(work)
}

/// A thread with a runtime of its own.
#[derive(Debug)]
pub struct Thread(Option<std::thread::JoinHandle<()>>);

impl Thread {
    pub fn spawn(
        name: &str,
        main: Box<dyn FnOnce() -> LocalFuture<()> + Send>,
    ) -> io::Result<Thread> {
        if let Some(host) = simulated() {
            host.spawn(main());
            return Ok(Thread(None));
        }
        let run = || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime.block_on(main()),
            Err(error) => tracing::error!(%error, "cannot create the runtime of a thread"),
        };
        Ok(Thread(Some(std::thread::Builder::new().name(name.to_owned()).spawn(run)?)))
    }

    /// Blocks until a real thread has ended.
    pub fn join(self) -> std::thread::Result<()> {
        self.0.map_or(Ok(()), std::thread::JoinHandle::join)
    }
}

/// Starts another runtime. Returns `None` on a simulated host, which has only one.
pub fn start_runtime(name: &str, threads: usize) -> io::Result<Option<Runtime>> {
    let start = || {
        Builder::new_multi_thread().worker_threads(threads).thread_name(name).enable_all().build()
    };
    simulated().is_none().then(start).transpose()
}
