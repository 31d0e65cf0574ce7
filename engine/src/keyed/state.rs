//! The public handle to a partition's keyed state.

use bytes::Bytes;

use super::entry::Purpose;
use super::error::StateError;
use super::state_batch::StateBatch;
use super::table_task::TableHandle;
use crate::handles::Partition;
use crate::partition::Freshness;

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

impl KeyedState {
    /// Loads the state, which is empty in a new partition. The state trims the log, so nothing else
    /// may append to this partition, trim it or truncate it.
    ///
    /// # Errors
    ///
    /// Returns a [`StateError`] if the partition is in use, is not owned, has retention limits,
    /// holds other data, or cannot be read from its last snapshot on.
    pub async fn open(partition: Partition) -> Result<KeyedState, StateError> {
        let table = TableHandle::open(&partition, Purpose::Keyed).await?;
        Ok(KeyedState { table, freshness: Freshness::Latest })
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
        self.table.read(self.freshness, move |table| table.get(&key).cloned()).await
    }

    /// Returns all pairs whose key starts with `prefix`, in order and as of one instant.
    ///
    /// # Errors
    ///
    /// As for [`get`](Self::get).
    pub async fn scan(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<(Bytes, Bytes)>, StateError> {
        let prefix = prefix.as_ref().to_vec();
        let share = |(key, value): (&Bytes, &Bytes)| (key.clone(), value.clone());
        self.table.read(self.freshness, move |it| it.scan(&prefix, None).map(share).collect()).await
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

    /// Applies a batch atomically.
    ///
    /// # Errors
    ///
    /// [`StateError`] lists the errors that change nothing, such as a mismatch or a full disk.
    /// After any other, the state is closed, and the batch may or may not have been stored.
    pub async fn write(&self, batch: StateBatch) -> Result<(), StateError> {
        self.table.run(|task| batch.apply(task)).await?
    }

    /// Returns whether the state has closed, after which every call fails.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.table.task().is_closed()
    }

    /// Finishes the calls so far, and closes the state for all clones of this handle. Dropping the
    /// last clone does the same in the background.
    pub async fn close(&self) {
        self.table.task().close().await;
    }
}
