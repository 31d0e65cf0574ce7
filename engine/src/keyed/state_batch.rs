//! An atomic batch of conditions and changes.

use bytes::Bytes;

use super::error::StateError;
use super::table_task::TableTask;

/// Changes that [`KeyedState::write`](super::KeyedState::write) applies atomically and in order, if
/// every condition holds before the first of them.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct StateBatch {
    conditions: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    changes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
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

    pub(super) fn apply(self, task: &mut TableTask) -> Result<(), StateError> {
        for (key, expected) in self.conditions {
            let found = task.table().get(&key);
            if found.map(Bytes::as_ref) != expected.as_deref() {
                return Err(StateError::Mismatch { key: key.into(), found: found.cloned() });
            }
        }
        task.write(&self.changes)
    }
}
