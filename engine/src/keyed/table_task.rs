//! The task that serves a table: it runs jobs in order, and commits them in groups.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_io::runtime::Runtime;

use super::ends::Ends;
use super::entry::Purpose;
use super::error::StateError;
use super::log::{BODY_BYTES_FULL, StateLog};
use super::open_tables::OpenTables;
use super::table::{Table, pair_bytes};
use super::task::{Inbox, Reply, StateTask, TaskHandle};
use crate::handles::Partition;
use crate::partition::Freshness;

/// The maximum size of a key.
pub const KEY_BYTES_MAX: usize = 1 << 10;
/// The maximum size of a value.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
/// The maximum size of an atomic batch, and less in an arena below 9 MiB. Each change takes 6 bytes
/// beside its key and value.
pub const BATCH_BYTES_MAX: usize = 2 << 20;
/// The maximum size of all keys and values, counted as for a batch.
pub const STATE_BYTES_MAX: usize = 64 << 20;

/// The limit for consumer groups: [`STATE_BYTES_MAX`] of positions, and room for their other keys.
const GROUPS_BYTES_MAX: usize = 6 * STATE_BYTES_MAX;
/// A snapshot is due once the changes exceed both this size and that of the table.
const SNAPSHOT_AFTER_BYTES_MIN: usize = 512 << 10;
/// The most jobs between two writes.
const GROUP_JOBS_MAX: usize = 256;

pub(crate) type Job = Box<dyn FnOnce(&mut TableTask) + Send>;

/// A handle to the task of a table.
#[derive(Clone)]
pub(crate) struct TableHandle {
    pub(super) task: TaskHandle<Job>,
    pub(crate) ends: Arc<Ends>,
}

impl TableHandle {
    /// Starts the table's task. In a standalone engine, it joins one that is running.
    pub(crate) async fn open(partition: &Partition, purpose: Purpose) -> Result<Self, StateError> {
        let engine = partition.engine();
        if engine.is_standalone() {
            engine.component::<OpenTables>().open(partition, purpose).await
        } else {
            TableHandle::start(partition, purpose).await
        }
    }

    /// Starts the table's task, and fails if the partition has one.
    pub(crate) async fn start(partition: &Partition, purpose: Purpose) -> Result<Self, StateError> {
        let task = TaskHandle::start::<TableTask>(partition, purpose).await?;
        Ok(TableHandle { task, ends: Arc::default() })
    }

    /// Runs `work` on the shard. Its result is returned once all that it has read and written is
    /// committed.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut TableTask) -> T + Send + 'static,
    ) -> Result<T, StateError> {
        let job = |reply: Reply<T>| -> Job {
            Box::new(|task| {
                let answer = work(task);
                task.log.reply(reply, answer);
            })
        };
        self.task.call(job).await
    }

    /// Like [`run`](Self::run), but returns before `work` has run. Its changes are written with
    /// the next call that waits for an answer, or when the table closes, and may be lost.
    pub(crate) async fn post(
        &self,
        work: impl FnOnce(&mut TableTask) + Send + 'static,
    ) -> Result<(), StateError> {
        self.task.post(Box::new(work)).await
    }

    /// Like [`run`](Self::run), for `work` that writes nothing. It succeeds on a full disk too.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        work: impl FnOnce(&Table) -> T + Clone + Send + 'static,
    ) -> Result<T, StateError> {
        loop {
            let work = work.clone();
            let job = move |reply: Reply<T>| -> Job {
                Box::new(move |it| match freshness {
                    Freshness::Latest => it.log.reply(reply, work(&it.table)),
                    Freshness::Known => it.log.reply_unconfirmed(reply, work(&it.table)),
                })
            };
            match self.task.call(job).await {
                // The read has seen changes that were then refused.
                Err(error) if error.is_disk_full() && !self.task.is_closed() => {}
                answer => return answer,
            }
        }
    }

    pub(crate) fn task(&self) -> &TaskHandle<Job> {
        &self.task
    }
}

impl std::fmt::Debug for TableHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TableHandle").field("is_closed", &self.task.is_closed()).finish()
    }
}

/// Exclusive access to a table and its log.
pub(crate) struct TableTask {
    table: Table,
    bytes_max: usize,
    log: StateLog,
    /// The keys of the uncommitted changes and their previous values, the oldest first.
    undo: VecDeque<(Box<[u8]>, Option<Bytes>)>,
    /// Whether the disk has refused the last write. Each job then runs alone, so that a
    /// refusal fails no read.
    is_disk_full: bool,
}

impl TableTask {
    pub(crate) fn table(&self) -> &Table {
        &self.table
    }

    /// Applies all changes or none. A value of `None` deletes its key.
    pub(crate) fn write<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &mut self,
        changes: &[(K, Option<V>)],
    ) -> Result<(), StateError> {
        self.check(changes)?;
        self.write_checked(changes);
        Ok(())
    }

    /// Fails if the changes exceed a limit.
    pub(super) fn check<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &self,
        changes: &[(K, Option<V>)],
    ) -> Result<(), StateError> {
        let changes =
            changes.iter().map(|(key, value)| (key.as_ref(), value.as_ref().map(V::as_ref)));
        let mut batch_bytes = 0;
        let mut added_bytes = 0;
        for (key, value) in changes.clone() {
            check_size("key", key.len(), KEY_BYTES_MAX)?;
            check_size("value", value.map_or(0, <[u8]>::len), VALUE_BYTES_MAX)?;
            batch_bytes += pair_bytes(key, value.unwrap_or_default());
            added_bytes += value.map_or(0, |value| pair_bytes(key, value));
        }
        self.check_batch(batch_bytes)?;
        if self.table.bytes() + added_bytes > self.bytes_max {
            let grows = |(key, value): (&[u8], Option<&[u8]>)| {
                value.map(<[u8]>::len) > self.table.get(key).map(Bytes::len)
            };
            if changes.clone().any(grows) {
                return Err(StateError::Full { bytes_max: self.bytes_max });
            }
        }
        Ok(())
    }

    /// Fails unless changes of this size fit into one entry.
    pub(super) fn check_batch(&self, bytes: usize) -> Result<(), StateError> {
        let room_bytes = self.log.body_bytes_max() - BODY_BYTES_FULL;
        check_size("batch", bytes, BATCH_BYTES_MAX.min(room_bytes))
    }

    /// Applies changes that are known to fit into one entry.
    pub(super) fn write_checked<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &mut self,
        changes: &[(K, Option<V>)],
    ) {
        for (key, value) in changes {
            let (key, value) = (key.as_ref(), value.as_ref().map(V::as_ref));
            self.undo.push_back((key.into(), self.table.set(key, value)));
            self.log.change(key, value);
        }
    }

    /// Lets the changes so far use the disk's reserve, because they help to end a transaction.
    pub(crate) fn use_reserve(&mut self) {
        self.log.use_reserve();
    }

    async fn snapshot(&mut self) -> Result<(), StateError> {
        self.log.snapshot(self.table.scan(&[], None)).await?;
        self.log.trim(None);
        Ok(())
    }

    /// Undoes the changes that the disk has refused, and writes a snapshot if one is due.
    async fn follow_log(&mut self) -> Result<(), StateError> {
        let has_committed = self.undo.len() > self.log.uncommitted_changes();
        let is_due = self.log.replay_bytes() > SNAPSHOT_AFTER_BYTES_MIN.max(self.table.bytes());
        if has_committed {
            self.is_disk_full = false;
            // A snapshot that is refused stays due.
            if is_due
                && let Err(error) = self.snapshot().await
                && !error.is_disk_full()
            {
                return Err(error);
            }
            self.undo.drain(..self.undo.len() - self.log.uncommitted_changes());
        }
        if self.log.refusal().is_some() {
            for (key, value) in self.undo.drain(..).rev() {
                self.table.set(&key, value.as_deref());
            }
            self.log.discard_refused();
            self.is_disk_full = true;
        }
        Ok(())
    }
}

pub(super) fn check_size(
    what: &'static str,
    bytes: usize,
    bytes_max: usize,
) -> Result<(), StateError> {
    if bytes <= bytes_max { Ok(()) } else { Err(StateError::TooLarge { what, bytes, bytes_max }) }
}

impl StateTask for TableTask {
    type Options = Purpose;
    type Request = Job;
    type OpenError = StateError;

    async fn open(
        partition: Partition,
        runtime: Rc<dyn Runtime>,
        purpose: Purpose,
    ) -> Result<TableTask, StateError> {
        let (log, replayed) = StateLog::open(partition, runtime, purpose).await?;
        let is_new = replayed.is_none();
        let table = replayed.map(|replayed| replayed.table).unwrap_or_default();
        let bytes_max = if purpose == Purpose::Groups { GROUPS_BYTES_MAX } else { STATE_BYTES_MAX };
        let mut opened =
            TableTask { table, bytes_max, log, undo: VecDeque::new(), is_disk_full: false };
        if is_new {
            opened.snapshot().await?
        } else {
            opened.log.trim(None)
        }
        Ok(opened)
    }

    async fn run(mut self, inbox: &mut Inbox<Job>) -> Result<(), StateError> {
        loop {
            self.follow_log().await?;
            let first = tokio::select! {
                biased;
                committed = self.log.committed() => { committed?; continue }
                job = inbox.next() => job,
            };
            let Some(first) = first else { return self.log.flush().await };
            let queued = std::iter::from_fn(|| inbox.try_next());
            for job in std::iter::once(first).chain(queued).take(GROUP_JOBS_MAX) {
                job(&mut self);
                if self.is_disk_full || self.log.unwritten_bytes() >= BODY_BYTES_FULL {
                    break;
                }
            }
            if self.is_disk_full && self.log.unwritten_bytes() > 0 {
                self.log.flush().await?
            } else if self.log.has_replies() || self.log.unwritten_bytes() >= BODY_BYTES_FULL {
                self.log.write().await?
            }
        }
    }
}
