//! An engine that runs on its caller's thread.

use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;

use tokio::task::JoinHandle;

use super::thread_loop::ThreadLoop;
use super::{Engine, wait};
use crate::handles::{CloseError, CloseReport, EngineConfig, OpenError};

/// An [`Engine`] with one shard, which runs on the thread that opened it. An append then wakes no
/// other thread.
///
/// The engine makes progress only while that thread waits in a call of this module.
/// That includes retention, the sync of `Accepted` appends, and the calls of other threads. An
/// append gives such work only a short turn, so it takes several calls. To finish it at once, wait
/// for it, for example for [`apply_retention`](crate::Partition::apply_retention).
///
/// The engine uses blocking I/O, and helper threads for its large writes and its reads.
///
/// ```
/// use palisade_engine::blocking::LocalEngine;
/// use palisade_engine::{AppendOptions, Offset, RecordBatch};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir_in(".")?;
/// let engine = LocalEngine::open(directory.path())?;
/// let orders = engine.open_partition(&"orders/0".parse()?)?;
/// orders.append(RecordBatch::single(b"tea")?, AppendOptions::default())?;
///
/// assert_eq!(orders.records(Offset(0)).count(), 1);
/// engine.close()?;
/// # Ok(())
/// # }
/// ```
///
/// Dropping it closes the engine too. Like every call here, that panics inside a Tokio runtime.
/// Inside [`wait`], the engine closes when that call ends.
///
/// Close an engine that is in a thread-local variable before its thread ends. Otherwise the
/// directory can stay locked until the process ends, and the next open recovers as after a crash.
#[derive(Debug)]
pub struct LocalEngine {
    engine: Engine,
    /// `None` once the close has begun.
    shard: Option<JoinHandle<()>>,
    thread_loop: Rc<ThreadLoop>,
}

impl LocalEngine {
    /// Opens or creates the engine in `directory`, with the default settings.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::open`].
    pub fn open(directory: impl Into<PathBuf>) -> Result<LocalEngine, OpenError> {
        LocalEngine::with_config(EngineConfig::new(directory))
    }

    /// Like [`open`](Self::open). The settings `pin_shards` and `io` do not apply, and `shards` is
    /// always 1. A directory that had more shards keeps one afterwards.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::open`].
    pub fn with_config(config: EngineConfig) -> Result<LocalEngine, OpenError> {
        // Inside a runtime, panic before there is another runtime to drop.
        wait(async {});
        let thread_loop = ThreadLoop::current_or_new().map_err(|it| OpenError::start(0, it))?;
        let (engine, shard) = thread_loop.run_until(crate::Engine::open_local(config))?;
        ThreadLoop::watch_for_thread_exit();
        Ok(LocalEngine { engine: engine.into(), shard: Some(shard), thread_loop })
    }

    /// Closes the engine, and unlocks its directory.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::close`].
    pub fn close(mut self) -> Result<CloseReport, CloseError> {
        self.closing().map_or(Err(CloseError::AlreadyClosing), wait)
    }

    fn closing(&mut self) -> Option<impl Future<Output = Result<CloseReport, CloseError>> + use<>> {
        let shard = self.shard.take()?;
        let engine = self.engine.as_async().clone();
        Some(async move {
            let closed = engine.close().await;
            shard.await.map_or(Err(CloseError::ShardEnded), |()| closed)
        })
    }
}

impl Deref for LocalEngine {
    type Target = Engine;

    fn deref(&self) -> &Engine {
        &self.engine
    }
}

impl Drop for LocalEngine {
    fn drop(&mut self) {
        let Some(closing) = self.closing() else { return };
        self.thread_loop.finish(Box::pin(async {
            match closing.await {
                Ok(_) | Err(CloseError::AlreadyClosing) => {}
                Err(error) => tracing::error!(%error, "the engine has not closed cleanly"),
            }
        }));
    }
}
