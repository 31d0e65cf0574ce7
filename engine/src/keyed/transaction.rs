//! The task that serves a table: it runs transactions in order, and commits them in groups.

use std::rc::Rc;

use tokio::sync::oneshot;

use super::entry::Purpose;
use super::error::StateError;
use super::log::{BODY_BYTES_FULL, StateLog};
use super::table::{Table, pair_bytes};
use super::task::{Inbox, StateTask, TaskHandle};
use crate::engine::Partition;
use crate::io::runtime::Runtime;

/// The maximum size of a key.
pub const KEY_BYTES_MAX: usize = 1 << 10;
/// The maximum size of a value.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
/// The maximum size of an atomic batch, and less in an arena below 9 MiB. Each change takes 6 bytes
/// beside its key and value.
pub const BATCH_BYTES_MAX: usize = 2 << 20;
/// The maximum size of all keys and values, counted as for a batch.
pub const STATE_BYTES_MAX: usize = 64 << 20;

/// A snapshot is due once the changes exceed both this size and that of the table.
const SNAPSHOT_AFTER_BYTES_MIN: usize = 512 << 10;
/// The most transactions between two writes.
const GROUP_TRANSACTIONS_MAX: usize = 256;

type Job = Box<dyn FnOnce(&mut Transaction) + Send>;

/// A handle to the task of a table.
#[derive(Clone)]
pub(crate) struct Transactions(TaskHandle<Job>);

impl Transactions {
    pub(crate) async fn open(partition: &Partition, purpose: Purpose) -> Result<Self, StateError> {
        TaskHandle::start::<Transaction>(partition, purpose).await.map(Transactions)
    }

    /// Runs `work` on the shard. Its result is returned once all that it has read and written is
    /// committed.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Transaction) -> T + Send + 'static,
    ) -> Result<T, StateError> {
        let job = |reply: oneshot::Sender<T>| -> Job {
            Box::new(|transaction| {
                let answer = work(transaction);
                transaction.log.reply(reply, answer);
            })
        };
        self.0.call(job).await
    }

    pub(crate) fn task(&self) -> &TaskHandle<Job> {
        &self.0
    }
}

impl std::fmt::Debug for Transactions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transactions").field("is_closed", &self.0.is_closed()).finish()
    }
}

/// Exclusive access to a table and its log.
pub(crate) struct Transaction {
    table: Table,
    log: StateLog,
}

impl Transaction {
    pub(crate) fn table(&self) -> &Table {
        &self.table
    }

    /// Applies all changes or none. A value of `None` deletes its key.
    pub(crate) fn write<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &mut self,
        changes: &[(K, Option<V>)],
    ) -> Result<(), StateError> {
        let changes =
            changes.iter().map(|(key, value)| (key.as_ref(), value.as_ref().map(V::as_ref)));
        let (mut batch_bytes, mut added_bytes) = (0, 0);
        for (key, value) in changes.clone() {
            check_size("key", key.len(), KEY_BYTES_MAX)?;
            check_size("value", value.map_or(0, <[u8]>::len), VALUE_BYTES_MAX)?;
            batch_bytes += pair_bytes(key, value.unwrap_or_default());
            added_bytes += value.map_or(0, |value| pair_bytes(key, value));
        }
        let room_bytes = self.log.body_bytes_max() - BODY_BYTES_FULL;
        check_size("batch", batch_bytes, BATCH_BYTES_MAX.min(room_bytes))?;
        if self.table.bytes() + added_bytes > STATE_BYTES_MAX {
            let grows = |(key, value): (&[u8], Option<&[u8]>)| {
                value.map(<[u8]>::len) > self.table.get(key).map(bytes::Bytes::len)
            };
            if changes.clone().any(grows) {
                return Err(StateError::Full { bytes_max: STATE_BYTES_MAX });
            }
        }
        for (key, value) in changes {
            self.table.set(key, value);
            self.log.change(key, value);
        }
        Ok(())
    }

    async fn snapshot(&mut self) -> Result<(), StateError> {
        let snapshot = self.log.snapshot(self.table.scan(&[], None)).await?;
        self.log.trim(snapshot.start);
        Ok(())
    }
}

fn check_size(what: &'static str, bytes: usize, bytes_max: usize) -> Result<(), StateError> {
    if bytes <= bytes_max { Ok(()) } else { Err(StateError::TooLarge { what, bytes, bytes_max }) }
}

impl StateTask for Transaction {
    type Options = Purpose;
    type Request = Job;
    type OpenError = StateError;

    async fn open(
        partition: Partition,
        runtime: Rc<dyn Runtime>,
        purpose: Purpose,
    ) -> Result<Transaction, StateError> {
        let (log, replayed) = StateLog::open(partition, runtime, purpose).await?;
        let Some(replayed) = replayed else {
            let mut empty = Transaction { table: Table::default(), log };
            return empty.snapshot().await.map(|()| empty);
        };
        log.trim(replayed.snapshot_start);
        Ok(Transaction { table: replayed.table, log })
    }

    async fn run(mut self, inbox: &mut Inbox<Job>) -> Result<(), StateError> {
        loop {
            let first = tokio::select! {
                biased;
                committed = self.log.committed() => { committed?; continue }
                job = inbox.next() => job,
            };
            let Some(first) = first else { return self.log.flush().await };
            let queued = std::iter::from_fn(|| inbox.try_next());
            for job in std::iter::once(first).chain(queued).take(GROUP_TRANSACTIONS_MAX) {
                job(&mut self);
                if self.log.unwritten_bytes() >= BODY_BYTES_FULL {
                    break;
                }
            }
            self.log.write().await?;
            if self.log.changed_bytes() > SNAPSHOT_AFTER_BYTES_MIN.max(self.table.bytes()) {
                self.snapshot().await?;
            }
        }
    }
}
