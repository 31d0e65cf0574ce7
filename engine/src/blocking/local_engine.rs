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
/// That includes retention, the sync of `Accepted` appends, and the calls of other threads. It
/// uses blocking I/O, and helper threads for its large writes and its reads.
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
#[derive(Debug)]
pub struct LocalEngine {
    engine: Engine,
    /// `None` once the shard has ended.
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

    /// Like [`open`](Self::open). The settings `shards`, `pin_shards` and `io` do not apply.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::open`].
    pub fn with_config(config: EngineConfig) -> Result<LocalEngine, OpenError> {
        // Inside a runtime, panic before there is another runtime to drop.
        wait(async {});
        let thread_loop = ThreadLoop::current_or_new().map_err(|it| OpenError::start(0, it))?;
        let (engine, shard) = thread_loop.run_until(crate::Engine::open_local(config))?;
        Ok(LocalEngine { engine: engine.into(), shard: Some(shard), thread_loop })
    }

    /// Closes the engine, and unlocks its directory.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::close`].
    pub fn close(mut self) -> Result<CloseReport, CloseError> {
        self.end()
    }

    fn end(&mut self) -> Result<CloseReport, CloseError> {
        let shard = self.shard.take().ok_or(CloseError::AlreadyClosing)?;
        self.thread_loop.run_until(async {
            let closed = self.engine.as_async().close().await;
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
        match self.end() {
            Ok(_) | Err(CloseError::AlreadyClosing) => {}
            Err(error) => tracing::error!(%error, "the engine has not closed cleanly"),
        }
    }
}
