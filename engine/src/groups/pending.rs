//! The positions that wait for the end of their transaction. No I/O.
//!
//! A pending change is stored under `t`, the id of the stream that stores the groups (16), the
//! producer id (8), the transaction's number (4), and then the key that it will change. Its value
//! is that key's new value, or empty for a deletion. The stream's id tells apart the changes that a
//! restored backup has brought along, whose transactions will never end here.

use std::collections::BTreeSet;

use palisade_engine_format::id::StreamId;
use palisade_engine_format::transaction::{Decision, TransactionId};

use super::Groups;
use super::stored_group::{Change, POSITION, split_key};
use crate::keyed::StateError;
use crate::keyed::table::Table;
use crate::partition::Freshness;

const PENDING: u8 = b't';
const PREFIX_BYTES: usize = 1 + 16 + 8 + 4;
const GENERATION_BYTES: usize = size_of::<u64>();

/// The most bytes that one step of an end writes, which fit into the smallest arena.
const STEP_BYTES_MAX: usize = 64 << 10;

pub(super) struct Pending<'a> {
    pub(super) table: &'a Table,
    pub(super) storage: StreamId,
}

impl Pending<'_> {
    /// Returns the change that makes `change` wait for a transaction.
    pub(super) fn defer(&self, id: TransactionId, (key, value): Change) -> Change {
        ([self.prefix_of(id), key].concat(), Some(value.unwrap_or_default()))
    }

    /// Returns the partitions in which a position of the group is pending.
    pub(super) fn partitions(&self, group: &str) -> BTreeSet<u32> {
        self.of_group(group).into_iter().map(|(_, partition)| partition).collect()
    }

    /// Returns each group that has a pending position, with the transaction that it waits for.
    pub(super) fn waiting_groups(&self) -> BTreeSet<(String, TransactionId)> {
        let prefix = self.prefix();
        let found = self.table.scan(&prefix, None).filter_map(|(key, _)| {
            let (producer, rest) = key.get(prefix.len()..)?.split_first_chunk()?;
            let (number, changed) = rest.split_first_chunk()?;
            let id = TransactionId::new(u64::from_be_bytes(*producer), u32::from_be_bytes(*number));
            let (group, _) = split_key(changed).filter(|_| changed.first() == Some(&POSITION))?;
            Some((group.to_owned(), id))
        });
        found.collect()
    }

    /// Returns the deletions of what is pending in these partitions, because a later write wins.
    pub(super) fn overwrite(
        &self,
        group: &str,
        is_written: impl Fn(u32) -> bool,
    ) -> impl Iterator<Item = Change> {
        let overwritten = self.of_group(group).into_iter().filter(move |(_, at)| is_written(*at));
        overwritten.map(|(key, _)| (key, None))
    }

    /// Returns the next changes that end a transaction.
    pub(super) fn end(&self, id: TransactionId, decision: Decision) -> Vec<Change> {
        let prefix = self.prefix_of(id);
        let mut changes = Vec::new();
        let mut bytes = 0;
        for (pending, value) in self.table.scan(&prefix, None) {
            changes.push((pending.to_vec(), None));
            if decision == Decision::Commit {
                changes.push(self.applied(&pending[PREFIX_BYTES..], value));
            }
            bytes += 2 * pending.len() + value.len();
            if bytes >= STEP_BYTES_MAX {
                break;
            }
        }
        changes
    }

    pub(super) fn has_any(&self, id: TransactionId) -> bool {
        self.table.scan(&self.prefix_of(id), None).next().is_some()
    }

    /// Returns some deletions of the changes that were stored in another stream.
    pub(super) fn foreign(&self, count_max: usize) -> Vec<Change> {
        let own = self.prefix();
        let keys = self.table.scan(&[PENDING], None).filter(|(key, _)| !key.starts_with(&own));
        keys.take(count_max).map(|(key, _)| (key.to_vec(), None)).collect()
    }

    /// A consumer may have joined meanwhile, so a position keeps its generation.
    fn applied(&self, key: &[u8], value: &[u8]) -> Change {
        let mut value = value.to_vec();
        let current = self.table.get(key).filter(|_| key.first() == Some(&POSITION));
        if let Some(current) = current.and_then(|it| it.first_chunk::<GENERATION_BYTES>())
            && let Some(generation) = value.first_chunk_mut()
        {
            *generation = *current;
        }
        (key.to_vec(), Some(value).filter(|value| !value.is_empty()))
    }

    fn of_group(&self, group: &str) -> Vec<(Vec<u8>, u32)> {
        let prefix = self.prefix();
        let found = self.table.scan(&prefix, None).filter_map(|(key, _)| {
            let (name, partition) = split_key(key.get(PREFIX_BYTES..)?)?;
            (name == group).then(|| (key.to_vec(), partition))
        });
        found.collect()
    }

    fn prefix(&self) -> Vec<u8> {
        [&[PENDING][..], &self.storage.0.to_be_bytes()].concat()
    }

    fn prefix_of(&self, id: TransactionId) -> Vec<u8> {
        [&self.prefix()[..], &id.producer.to_be_bytes(), &id.number.to_be_bytes()].concat()
    }
}

impl Groups {
    /// Returns each group whose new consumers must wait, with the transaction that they wait for.
    ///
    /// # Errors
    ///
    /// Returns a [`StateError`] if the state has closed.
    pub async fn waiting_groups(&self) -> Result<BTreeSet<(String, TransactionId)>, StateError> {
        let storage = self.partition().id().stream;
        let list = move |table: &Table| Pending { table, storage }.waiting_groups();
        self.state.read(Freshness::Known, list).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_change_keeps_its_bytes() {
        let pending = Pending { table: &Table::default(), storage: StreamId(9) };

        let deferred = pending.defer(TransactionId::new(7, 3), (b"key".to_vec(), None));

        let key = [&b"t"[..], &[0; 15], &[9], &[0; 7], &[7, 0, 0, 0, 3], b"key"].concat();
        assert_eq!(deferred, (key, Some(Vec::new())));
    }
}
