//! An atomic batch of conditions and changes.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use bytes::Bytes;
use palisade_engine_format::id::StreamId;
use palisade_engine_format::transaction::TransactionId;

use super::error::StateError;
use super::pending::{Change, Pending};
use super::table_task::{KEY_BYTES_MAX, TableTask, check_size};

/// Changes that [`KeyedState::write`](super::KeyedState::write) applies atomically and in order, if
/// every condition holds before the first of them.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct StateBatch {
    conditions: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    changes: Vec<Change>,
}

impl StateBatch {
    /// Creates an empty batch.
    pub fn new() -> StateBatch {
        StateBatch::default()
    }

    /// Requires that `key` has this value. `None` requires that it has no value.
    pub fn expect(mut self, key: impl AsRef<[u8]>, value: Option<&[u8]>) -> StateBatch {
        self.conditions.push((key.as_ref().to_vec(), value.map(<[u8]>::to_vec)));
        self
    }

    /// Sets the value of `key`.
    pub fn put(mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> StateBatch {
        self.changes.push((key.as_ref().to_vec(), Some(value.as_ref().to_vec())));
        self
    }

    /// Deletes `key`, if it exists.
    pub fn delete(mut self, key: impl AsRef<[u8]>) -> StateBatch {
        self.changes.push((key.as_ref().to_vec(), None));
        self
    }

    /// Applies the batch now, or makes it wait for the end of `transaction`.
    pub(super) fn apply(
        &self,
        task: &mut TableTask,
        storage: StreamId,
        transaction: Option<TransactionId>,
    ) -> Result<(), StateError> {
        let pending = Pending { table: task.table(), storage };
        let keys = LazyCell::new(|| {
            BTreeSet::from_iter(
                self.conditions.iter().chain(&self.changes).map(|(key, _)| &key[..]),
            )
        });
        if let Some(key) = pending.locked(transaction, |key| keys.contains(key)) {
            return Err(StateError::Locked { key });
        }
        for (key, expected) in &self.conditions {
            check_size("key", key.len(), KEY_BYTES_MAX)?;
            let found = pending.get(transaction, key);
            if found != expected.as_deref() {
                let found = found.map(Bytes::copy_from_slice);
                return Err(StateError::Mismatch { key: key.clone().into(), found });
            }
        }
        let Some(id) = transaction else { return task.write(&self.changes) };
        task.check(&self.changes)?;
        let read = self.conditions.iter().map(|(key, _)| &key[..]);
        let (deferred, transaction_bytes) = pending.defer(id, read, &self.changes);
        // The end applies all of the transaction's writes in one entry.
        task.check_batch(transaction_bytes)?;
        task.write_checked(&[deferred]);
        Ok(())
    }
}
