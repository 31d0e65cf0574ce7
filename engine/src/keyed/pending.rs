//! The changes of keyed state that wait for the end of their transaction. No I/O.
//!
//! Each write of a transaction is one pair of the table. Its key is longer than any that a caller
//! may use: 1,025 bytes of 255, the id of the state's stream (16), the producer id (8), the
//! transaction's number (4) and the number of the write (4), all big-endian. Its value lists pairs
//! as an entry does. Each of their keys starts with 1 for a change, or 0 for a key that a condition
//! has read. No other writer may change these keys until the transaction ends.
//!
//! The stream's id tells apart the changes that a restored backup has brought along, whose
//! transactions will never end here.

use bytes::Bytes;
use palisade_engine_format::id::StreamId;
use palisade_engine_format::transaction::{Decision, TransactionId};

use super::entry::{push_pair, take_pair};
use super::table::{Table, pair_bytes};
use super::table_task::KEY_BYTES_MAX;

const PENDING: [u8; KEY_BYTES_MAX + 1] = [u8::MAX; KEY_BYTES_MAX + 1];
const READ: u8 = 0;
const CHANGED: u8 = 1;

/// A key with its new value, or with `None` if it is deleted.
pub(super) type Change = (Vec<u8>, Option<Vec<u8>>);

/// One key that a transaction holds.
struct Held<'a> {
    key: &'a [u8],
    /// `None` if the transaction has only read the key.
    change: Option<Option<&'a [u8]>>,
}

#[derive(Clone, Copy)]
pub(super) struct Pending<'a> {
    pub(super) table: &'a Table,
    pub(super) storage: StreamId,
}

impl<'a> Pending<'a> {
    /// Returns the first key for which `is_wanted` holds, and that a transaction other than `own`
    /// holds.
    pub(super) fn locked(
        self,
        own: Option<TransactionId>,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Option<Bytes> {
        let storage = self.storage.0.to_be_bytes();
        let own = own.map(|id| self.prefix_of(id));
        let is_other = |key: &Bytes| {
            key[PENDING.len()..].starts_with(&storage)
                && !own.as_ref().is_some_and(|own| key.starts_with(own))
        };
        let writes = self.table.scan(&PENDING, None).filter(|(key, _)| is_other(key));
        let mut held = writes.flat_map(|(_, value)| held_in(value));
        held.find(|held| is_wanted(held.key)).map(|held| Bytes::copy_from_slice(held.key))
    }

    /// Returns a key's value as the transaction `own` sees it.
    pub(super) fn get(self, own: Option<TransactionId>, key: &[u8]) -> Option<&'a [u8]> {
        let writes = own.map(|id| self.writes_of(id)).unwrap_or_default();
        let held = writes.into_iter().flat_map(|(_, value)| held_in(value));
        let changed = held.filter(|held| held.key == key).filter_map(|held| held.change).last();
        changed.unwrap_or_else(|| self.table.get(key).map(Bytes::as_ref))
    }

    /// Returns the pair that makes one write wait for its transaction, and the size of all that the
    /// transaction then has in this table.
    pub(super) fn defer<'k>(
        self,
        id: TransactionId,
        read: impl Iterator<Item = &'k [u8]>,
        changes: &[Change],
    ) -> (Change, usize) {
        let mut value = Vec::new();
        read.for_each(|key| push_pair(&mut value, &[&[READ], key].concat(), None));
        for (key, new) in changes {
            push_pair(&mut value, &[&[CHANGED], &key[..]].concat(), new.as_deref());
        }
        let earlier = self.writes_of(id);
        let number = u32::try_from(earlier.len()).expect("a transaction's size is limited");
        let key = [&self.prefix_of(id)[..], &number.to_be_bytes()].concat();
        let earlier_bytes: usize = earlier.iter().map(|(key, value)| pair_bytes(key, value)).sum();
        let bytes = earlier_bytes + pair_bytes(&key, &value);
        ((key, Some(value)), bytes)
    }

    /// Returns the changes that end a transaction. They are smaller than its pending pairs.
    pub(super) fn end(self, id: TransactionId, decision: Decision) -> Vec<Change> {
        let mut changes = Vec::new();
        for (key, value) in self.writes_of(id) {
            changes.push((key.to_vec(), None));
            let applied = held_in(value).filter(|_| decision == Decision::Commit);
            changes.extend(
                applied.filter_map(|held| Some((held.key.to_vec(), held.change?.map(Vec::from)))),
            );
        }
        changes
    }

    /// Returns some deletions of the changes that were stored in another stream.
    pub(super) fn foreign(self, count_max: usize) -> Vec<Change> {
        let storage = self.storage.0.to_be_bytes();
        let keys = self.table.scan(&PENDING, None).map(|(key, _)| key);
        let foreign = keys.filter(|key| !key[PENDING.len()..].starts_with(&storage));
        foreign.take(count_max).map(|key| (key.to_vec(), None)).collect()
    }

    fn writes_of(self, id: TransactionId) -> Vec<(&'a Bytes, &'a Bytes)> {
        let prefix = self.prefix_of(id);
        self.table.scan(&PENDING, None).filter(|(key, _)| key.starts_with(&prefix)).collect()
    }

    fn prefix_of(self, id: TransactionId) -> Vec<u8> {
        let storage = self.storage.0.to_be_bytes();
        [&PENDING[..], &storage, &id.producer.to_be_bytes(), &id.number.to_be_bytes()].concat()
    }
}

fn held_in(mut value: &[u8]) -> impl Iterator<Item = Held<'_>> {
    std::iter::from_fn(move || {
        let (key, new) = take_pair(&mut value)?;
        let (kind, key) = key.split_first()?;
        Some(Held { key, change: (*kind == CHANGED).then_some(new) })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_write_keeps_its_bytes() {
        let pending = Pending { table: &Table::default(), storage: StreamId(9) };
        let changes = [(b"k".to_vec(), Some(b"v".to_vec()))];

        let ((key, value), _) =
            pending.defer(TransactionId::new(7, 3), [&b"r"[..]].into_iter(), &changes);

        assert_eq!(
            key,
            [&[255; 1025][..], &[0; 15], &[9], &[0; 7], &[7, 0, 0, 0, 3], &[0; 4]].concat()
        );
        assert_eq!(value.unwrap(), b"\x02\0\xff\xff\xff\xff\0r\x02\0\x01\0\0\0\x01kv");
    }
}
