//! The public handle to a partition's keyed state.

use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_format::id::{PartitionIndex, PartitionName, StreamId, StreamName};
use palisade_engine_format::transaction::{Decision, TransactionId};

use super::entry::Purpose;
use super::error::StateError;
use super::pending::Pending;
use super::state_batch::StateBatch;
use super::table::Table;
use super::table_task::{KEY_BYTES_MAX, TableHandle, TableTask};
use crate::handles::{Engine, Partition};
use crate::partition::Freshness;

/// The most writes of a restored backup's transactions that one entry deletes.
const DROPPED_AT_ONCE: usize = 64;

/// An ordered map of bytes that lives in one partition.
///
/// Calls take effect one at a time, and return once all that they have read or written is
/// committed. Concurrent writes share their commits. A handle is cheap to clone, and works on any
/// thread and any executor.
///
/// In a cluster, only the partition's owner can open the state, and the state closes when that
/// epoch ends. A read sees every write that was confirmed before it began, on any node, or fails.
#[derive(Clone, Debug)]
pub struct KeyedState {
    table: TableHandle,
    freshness: Freshness,
}

impl Engine {
    /// Returns the keyed state with this name, which is empty at first. It lives in partition 0 of
    /// the stream `name`. Delete that stream to delete the state.
    ///
    /// # Errors
    ///
    /// [`StateError::Name`], [`StateError::Open`], and those of [`KeyedState::open`].
    pub async fn state(&self, name: &str) -> Result<KeyedState, StateError> {
        let name = PartitionName { stream: StreamName::new(name)?, index: PartitionIndex(0) };
        KeyedState::open(self.open_partition(&name).await?).await
    }
}

impl KeyedState {
    /// Loads the state of a partition, which is empty in a new one.
    ///
    /// In a standalone engine, all handles of a partition share one state. The partition then
    /// durably refuses appends, trims, truncations, retention and compaction. In a cluster, give its
    /// stream no retention limits, and let no client write to it.
    ///
    /// # Errors
    ///
    /// Returns a [`StateError`] if the partition is in use, is not owned, has retention limits of
    /// its own, holds other data, or cannot be read from its last snapshot on.
    pub async fn open(partition: Partition) -> Result<KeyedState, StateError> {
        let table = TableHandle::open(&partition, Purpose::Keyed).await?;
        let state = KeyedState { table, freshness: Freshness::Latest };
        if partition.engine().is_standalone() {
            state.drop_foreign_pending().await?;
        }
        Ok(state)
    }

    /// Returns a handle whose reads have this freshness. The default is [`Freshness::Latest`].
    ///
    /// With [`Freshness::Known`], a read asks no other node. An owner that is cut off then still
    /// answers, and misses the writes of its successor.
    #[must_use]
    pub fn with_freshness(self, freshness: Freshness) -> KeyedState {
        KeyedState { freshness, ..self }
    }

    /// Returns the value of `key`.
    ///
    /// # Errors
    ///
    /// Returns [`NotConfirmed`](crate::error::ReadError::NotConfirmed) if this node cannot prove
    /// that it is still the owner, or the [`StateError`] that has closed the state.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, StateError> {
        let key = key.as_ref().to_vec();
        let get =
            move |table: &Table| table.get(&key).filter(|_| key.len() <= KEY_BYTES_MAX).cloned();
        self.table.read(self.freshness, get).await
    }

    /// Returns all pairs whose key starts with `prefix`, in order and as of one instant.
    ///
    /// # Errors
    ///
    /// As for [`get`](Self::get).
    pub async fn scan(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<(Bytes, Bytes)>, StateError> {
        let prefix = prefix.as_ref().to_vec();
        let scan = move |table: &Table| {
            // Longer keys are those of pending transactions.
            let pairs = table.scan(&prefix, None).filter(|(key, _)| key.len() <= KEY_BYTES_MAX);
            pairs.map(|(key, value)| (key.clone(), value.clone())).collect()
        };
        self.table.read(self.freshness, scan).await
    }

    /// Sets the value of `key`.
    ///
    /// # Errors
    ///
    /// As for [`write`](Self::write).
    pub async fn put(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<(), StateError> {
        self.write(StateBatch::new().put(key, value)).await
    }

    /// Deletes `key`, if it exists.
    ///
    /// # Errors
    ///
    /// As for [`write`](Self::write).
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<(), StateError> {
        self.write(StateBatch::new().delete(key)).await
    }

    /// Replaces the value of `key` if it is `expected`. `None` stands for an absent key.
    ///
    /// # Errors
    ///
    /// As for [`write`](Self::write).
    pub async fn compare_and_set(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<(), StateError> {
        let batch = StateBatch::new().expect(&key, expected);
        self.write(match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        })
        .await
    }

    /// Applies a batch atomically. If a [transaction](crate::transactions::Transaction::write) holds
    /// one of its keys, the call waits for that transaction's end.
    ///
    /// # Errors
    ///
    /// [`StateError`] lists the errors that change nothing, such as a mismatch or a full disk.
    /// After any other, the state is closed, and the batch may or may not have been stored.
    pub async fn write(&self, batch: StateBatch) -> Result<(), StateError> {
        let storage = self.storage();
        let batch = Arc::new(batch);
        loop {
            let settled = self.table.ends.settled.notified();
            let batch = batch.clone();
            match self.table.run(move |task| batch.apply(task, storage, None)).await? {
                Err(StateError::Locked { .. }) => {}
                written => return written,
            }
            tokio::select! {
                biased;
                () = settled => {}
                error = self.table.task().closed() => return Err(error),
            }
        }
    }

    /// Returns the ticket that a transaction takes before it includes this state.
    pub(crate) fn ticket(&self) -> u32 {
        self.table.ends.recent().generation()
    }

    /// Makes a batch wait for its transaction. Returns `false` if that may have ended already.
    pub(crate) async fn defer(
        &self,
        id: TransactionId,
        ticket: u32,
        batch: StateBatch,
    ) -> Result<bool, StateError> {
        let storage = self.storage();
        let ends = self.table.ends.clone();
        let defer = move |task: &mut TableTask| {
            if !ends.admits(id, ticket) {
                return Ok(false);
            }
            batch.apply(task, storage, Some(id)).map(|()| true)
        };
        self.table.run(defer).await?
    }

    /// Applies or drops the writes of a transaction. The call may be repeated.
    pub(crate) async fn end_transaction(
        &self,
        id: TransactionId,
        decision: Decision,
    ) -> Result<(), StateError> {
        let storage = self.storage();
        self.table.ends.recent().note(id);
        let end = move |task: &mut TableTask| {
            task.write_checked(&Pending { table: task.table(), storage }.end(id, decision));
            task.use_reserve();
        };
        self.table.run(end).await?;
        self.table.ends.settled.notify_waiters();
        Ok(())
    }

    pub(crate) fn partition(&self) -> &Partition {
        self.table.task().partition()
    }

    fn storage(&self) -> StreamId {
        self.partition().id().stream
    }

    /// Deletes the pending writes that a restored backup has brought along.
    async fn drop_foreign_pending(&self) -> Result<(), StateError> {
        let storage = self.storage();
        let find = move |table: &Table| Pending { table, storage }.foreign(DROPPED_AT_ONCE);
        while let changes = self.table.read(Freshness::Known, find).await?
            && !changes.is_empty()
        {
            match self.table.run(move |task| task.write_checked(&changes)).await {
                // They take only space, so the next open may delete them.
                Err(error) if error.is_disk_full() => break,
                written => written?,
            }
        }
        Ok(())
    }

    /// Returns whether the state has closed, after which every call fails.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.table.task().is_closed()
    }

    /// Finishes the calls so far, and closes the state for all its handles. Dropping the last handle
    /// does the same in the background. A write that waits for a transaction fails with `Closed`.
    pub async fn close(&self) {
        self.table.task().close().await;
    }
}
