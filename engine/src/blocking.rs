//! The engine for programs without an async runtime.
//!
//! [`Engine`], [`Partition`] and [`Appender`] wrap their asynchronous namesakes. The first two also
//! have all other calls of those, and [`WaitExt`] gives every future a `wait()`. Every call that
//! waits panics inside a Tokio runtime, and so on a shard, because it would block other tasks.
//! Inside `spawn_blocking` it is allowed.
//!
//! A [`LocalEngine`] has no thread of its own, and is the fastest choice for a single writer.
//!
//! ```
//! use palisade_engine::blocking::{Engine, WaitExt};
//! use palisade_engine::{AppendOptions, Offset, RecordBatch};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let directory = tempfile::tempdir_in(".")?;
//! let engine = Engine::open(directory.path())?;
//! let orders = engine.open_partition(&"orders/0".parse()?)?;
//!
//! orders.append(RecordBatch::single(b"tea")?, AppendOptions::default())?;
//! for record in orders.records(Offset(0)) {
//!     assert_eq!(record?.value(), "tea");
//! }
//!
//! orders.roll().wait()?;
//! engine.close()?;
//! # Ok(())
//! # }
//! ```

mod local_engine;
mod thread_loop;
mod transactions;

use std::ops::Deref;
use std::rc::Rc;

use palisade_engine_format::id::{Offset, PartitionName};
use palisade_engine_format::{RecordBatch, StoredRecord};
use palisade_engine_protocol::AppendOptions;
use palisade_engine_store::{ChangeError, ReadError};

pub use self::local_engine::LocalEngine;
use self::thread_loop::ThreadLoop;
pub use self::transactions::{Transaction, TransactionalProducer};
use crate::handles::{
    CloseError, CloseReport, CreateError, EngineConfig, Offsets, OpenError, RecordStream,
};
use crate::partition::{AppendError, Appended, Read, ReadAnswer};

/// Blocks the current thread until a future of this crate resolves. Meanwhile it runs the thread's
/// [`LocalEngine`]s.
///
/// # Panics
///
/// Panics inside a Tokio runtime.
pub fn wait<F: Future>(future: F) -> F::Output {
    match current_loop() {
        Some(thread_loop) => thread_loop.run_until(future),
        None => futures_executor::block_on(future),
    }
}

/// Gives every future the method `wait`.
pub trait WaitExt: Future + Sized {
    /// Blocks the current thread until the future resolves; see [`wait`].
    fn wait(self) -> Self::Output {
        wait(self)
    }
}

impl<F: Future> WaitExt for F {}

/// Like [`wait`], but faster with a [`LocalEngine`].
fn wait_for_appends<F: Future>(appends: F) -> F::Output {
    match current_loop() {
        Some(thread_loop) => thread_loop.run_appends(appends),
        None => futures_executor::block_on(appends),
    }
}

/// Returns the loop of this thread's local engines. Panics inside a Tokio runtime.
fn current_loop() -> Option<Rc<ThreadLoop>> {
    // This lock is never contended. It only makes Tokio panic if the caller is about to block a
    // runtime thread.
    drop(tokio::sync::Mutex::const_new(()).blocking_lock());
    ThreadLoop::current()
}

/// A blocking [`crate::Engine`].
#[derive(Clone, Debug)]
pub struct Engine(crate::Engine);

impl From<crate::Engine> for Engine {
    fn from(engine: crate::Engine) -> Engine {
        Engine(engine)
    }
}

impl Deref for Engine {
    type Target = crate::Engine;

    fn deref(&self) -> &crate::Engine {
        &self.0
    }
}

impl Engine {
    /// Opens the engine on a path or with a configuration.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::open`].
    pub fn open(config: impl Into<EngineConfig>) -> Result<Engine, OpenError> {
        crate::Engine::open(config).map(Engine)
    }

    /// Returns the asynchronous handle.
    #[must_use]
    pub fn as_async(&self) -> &crate::Engine {
        &self.0
    }

    /// Opens or creates a partition.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::open_partition`].
    pub fn open_partition(&self, name: &PartitionName) -> Result<Partition, CreateError> {
        wait(self.0.open_partition(name)).map(Partition)
    }

    /// Closes the engine.
    ///
    /// # Errors
    ///
    /// As for [`crate::Engine::close`].
    pub fn close(&self) -> Result<CloseReport, CloseError> {
        wait(self.0.close())
    }
}

/// A blocking [`crate::Partition`].
#[derive(Clone, Debug)]
pub struct Partition(crate::Partition);

impl From<crate::Partition> for Partition {
    fn from(partition: crate::Partition) -> Partition {
        Partition(partition)
    }
}

impl Deref for Partition {
    type Target = crate::Partition;

    fn deref(&self) -> &crate::Partition {
        &self.0
    }
}

impl Partition {
    /// Returns the asynchronous handle.
    #[must_use]
    pub fn as_async(&self) -> &crate::Partition {
        &self.0
    }

    /// Appends one batch and waits for its acknowledgement. Use an [`Appender`] for throughput.
    ///
    /// # Errors
    ///
    /// As for [`crate::Partition::append`].
    pub fn append(
        &self,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<Appended, AppendError> {
        wait_for_appends(async { self.0.append(batch, options).await })
    }

    /// Appends to many partitions, and waits for all results. They are those of
    /// [`crate::Partition::append_many`].
    #[must_use = "each append can fail"]
    pub fn append_many<'a>(
        appends: impl IntoIterator<Item = (&'a Partition, RecordBatch, AppendOptions)>,
    ) -> Vec<Result<Appended, AppendError>> {
        // The caller's iterator may itself wait, so it must not run inside the loop.
        let appends: Vec<_> = appends.into_iter().collect();
        let appends = appends.into_iter().map(|(it, batch, options)| (&it.0, batch, options));
        wait_for_appends(async { crate::Partition::append_many(appends).await })
    }

    /// Returns an appender, which keeps many batches in flight and in order.
    #[must_use]
    pub fn appender(&self) -> Appender {
        Appender(self.0.appender())
    }

    /// Commits the records of all earlier appends, and returns their end.
    ///
    /// # Errors
    ///
    /// As for [`crate::Partition::sync`].
    pub fn sync(&self) -> Result<Offset, AppendError> {
        wait(async { self.0.sync().await })
    }

    /// Reads whole batches.
    ///
    /// # Errors
    ///
    /// As for [`crate::Partition::read`].
    pub fn read(&self, read: Read) -> Result<ReadAnswer, ReadError> {
        wait(self.0.read(read))
    }

    /// Returns the record at `offset`, if readers see one there.
    ///
    /// # Errors
    ///
    /// As for [`crate::Partition::get`].
    pub fn get(&self, offset: Offset) -> Result<Option<StoredRecord>, ReadError> {
        wait(self.0.get(offset))
    }

    /// Returns the last record that readers see.
    ///
    /// # Errors
    ///
    /// As for [`crate::Partition::last`].
    pub fn last(&self) -> Result<Option<StoredRecord>, ReadError> {
        wait(self.0.last())
    }

    /// Iterates over the records of a range, or from an offset to the stable offset. It reaches
    /// that end, or fails.
    #[must_use]
    pub fn records(&self, offsets: impl Into<Offsets>) -> Records {
        Records(match offsets.into() {
            Offsets { start, end: None } => self.0.reader(start).into_records(),
            range => self.0.records(range),
        })
    }

    /// Iterates over the records from `from` on, and waits for more until the partition is closed.
    #[must_use]
    pub fn follow(&self, from: Offset) -> Records {
        Records(self.0.records(from))
    }

    /// Deletes the records below `to`, and returns the new log start.
    ///
    /// # Errors
    ///
    /// As for [`crate::Partition::trim`].
    pub fn trim(&self, to: Offset) -> Result<Offset, ChangeError> {
        wait(async { self.0.trim(to).await })
    }
}

/// A blocking [`crate::Appender`].
#[derive(Debug)]
pub struct Appender(crate::Appender);

impl Appender {
    /// Waits for room and submits the batch.
    ///
    /// # Errors
    ///
    /// As for [`crate::Appender::send`].
    pub fn send(&mut self, batch: RecordBatch, options: AppendOptions) -> Result<(), AppendError> {
        wait(self.0.send(batch, options))
    }

    /// Waits until every submitted batch has been answered.
    ///
    /// # Errors
    ///
    /// As for [`crate::Appender::flush`].
    pub fn flush(&mut self) -> Result<(), AppendError> {
        wait(self.0.flush())
    }
}

/// A blocking [`RecordStream`]. It ends after an error.
#[derive(Debug)]
pub struct Records(RecordStream);

impl Iterator for Records {
    type Item = Result<StoredRecord, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        wait(self.0.next())
    }
}
