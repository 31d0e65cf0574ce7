//! An engine that runs on its caller's thread.

use std::marker::PhantomData;
use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;

use super::thread_loop::ThreadLoop;
use super::{Engine, wait};
use crate::handles::{CloseError, CloseReport, EngineConfig, OpenError};

/// An [`Engine`] with one shard, which runs on the thread that opened it. An append then wakes no
/// other thread.
///
/// The engine makes progress only while that thread waits in a call of this module. That includes
/// retention and the sync of `Accepted` appends, and a close finishes both. A call from any other
/// thread fails with `OtherThread`. Wait for a call on the thread that has made it, and drop the last
/// handle there too: the directory stays locked if that thread ends first.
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
/// Dropping the last handle closes the engine too, counting those of its partitions. Like every call
/// here, that panics inside a Tokio runtime. Inside [`wait`], the engine closes when that call ends.
///
/// Close an engine that is in a thread-local variable before its thread ends. Otherwise the
/// directory can stay locked until the process ends, and the next open recovers as after a crash.
#[derive(Debug)]
pub struct LocalEngine {
    engine: Engine,
    /// The engine stays on its thread.
    thread: PhantomData<Rc<()>>,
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
        // Another thread may have dropped the last handle of this directory's engine.
        ThreadLoop::join_closing();
        let opening = crate::Engine::open_local(config, ThreadLoop::close);
        let (engine, shard) = thread_loop.run_until(opening)?;
        thread_loop.adopt(shard);
        Ok(LocalEngine { engine: engine.into(), thread: PhantomData })
    }

    /// Closes the engine, and unlocks its directory.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::close`].
    pub fn close(self) -> Result<CloseReport, CloseError> {
        let closed = self.engine.close();
        ThreadLoop::join_closing();
        closed
    }
}

impl Deref for LocalEngine {
    type Target = Engine;

    fn deref(&self) -> &Engine {
        &self.engine
    }
}
