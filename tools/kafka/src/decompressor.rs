//! Decompresses batches on threads that may block.

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// The most batches that are decompressed at once, which bounds the memory for them.
const RUNNING_MAX: usize = 2;

#[derive(Debug)]
pub(crate) struct Decompressor {
    runtime: Handle,
    permits: Arc<Semaphore>,
}

impl Decompressor {
    pub(crate) fn new() -> Decompressor {
        Decompressor { runtime: Handle::current(), permits: Arc::new(Semaphore::new(RUNNING_MAX)) }
    }

    /// Runs work that decompresses a batch. Returns `None` if the runtime has shut down.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let permit = self.permits.clone().acquire_owned().await.ok()?;
        Some(self.runtime.spawn_blocking(move || (work(), permit)).await.ok()?.0)
    }
}
