//! The participants of a transaction, as its coordinator stores and reaches them.
//!
//! One key stands for up to 4,096 partitions of a stream: `p`, the producer id (8), 1 for positions
//! or else 0, the stream's id (16), and the first index of the range (4). Its value is the length
//! of the stream's name (1), the name, and one bit for each partition.

use std::collections::BTreeMap;
use std::error::Error;

use bytes::Buf;
use futures_util::future::BoxFuture;
use palisade_engine_format::id::{
    PartitionId, PartitionIndex, PartitionName, StreamId, StreamName,
};
use palisade_engine_format::transaction::{Decision, TransactionId};

use crate::keyed::table::Table;

const PARTICIPANTS: u8 = b'p';
const RANGE_PARTITIONS: u32 = 4096;

/// A partition that takes part in a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Participant {
    /// The partition's id.
    pub id: PartitionId,
    /// The name of its stream.
    pub stream: StreamName,
    /// Whether the partition stores consumer groups or keyed state, and not the transaction's records.
    pub holds_positions: bool,
}

impl Participant {
    #[doc(hidden)]
    pub fn new(id: PartitionId, stream: StreamName, holds_positions: bool) -> Participant {
        Participant { id, stream, holds_positions }
    }

    /// Returns the partition's name.
    #[must_use]
    pub fn name(&self) -> PartitionName {
        PartitionName { stream: self.stream.clone(), index: self.id.index }
    }
}

/// How a coordinator reaches the participants, in its own engine or on other nodes.
pub trait Participants: Send + Sync {
    /// Resolves once the participant has committed the end, or is proven to be deleted. An attempt
    /// must not take long, because the coordinator repeats it.
    fn end<'a>(
        &'a self,
        participant: &'a Participant,
        id: TransactionId,
        decision: Decision,
    ) -> BoxFuture<'a, Result<(), Box<dyn Error + Send + Sync>>>;
}

/// The stored participants of one producer's transaction.
pub(super) struct StoredParticipants<'a> {
    table: &'a Table,
    prefix: Vec<u8>,
}

impl<'a> StoredParticipants<'a> {
    pub(super) fn of(table: &'a Table, id: TransactionId) -> StoredParticipants<'a> {
        let prefix = [&[PARTICIPANTS][..], &id.producer.to_be_bytes()].concat();
        StoredParticipants { table, prefix }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Vec<u8>> {
        self.table.scan(&self.prefix, None).map(|(key, _)| key.to_vec())
    }

    /// Returns the pairs that change when these participants are added.
    pub(super) fn with(&self, added: &[Participant]) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut changed = BTreeMap::new();
        for participant in added {
            let index = participant.id.index.0;
            let bit = (index % RANGE_PARTITIONS) as usize;
            let mut key = self.prefix.clone();
            key.push(participant.holds_positions.into());
            key.extend(participant.id.stream.0.to_be_bytes());
            key.extend((index - index % RANGE_PARTITIONS).to_be_bytes());
            let value = changed.entry(key).or_insert_with_key(|key| {
                let name = participant.stream.as_str().as_bytes();
                let length = u8::try_from(name.len()).expect("a stream's name is short");
                let stored = self.table.get(key).filter(|value| !value.is_empty());
                stored.map_or([&[length], name].concat(), |value| value.to_vec())
            });
            let at = 1 + usize::from(value[0]) + bit / 8;
            value.resize(value.len().max(at + 1), 0);
            value[at] |= 1 << (bit % 8);
        }
        changed.retain(|key, value| self.table.get(key).is_none_or(|stored| stored != value));
        changed
    }

    /// Returns `None` if a pair is malformed.
    pub(super) fn list(&self) -> Option<Vec<Participant>> {
        let mut all = Vec::new();
        for (key, value) in self.table.scan(&self.prefix, None) {
            let mut key = &key[self.prefix.len()..];
            let holds_positions = key.try_get_u8().ok()? == 1;
            let stream_id = StreamId(key.try_get_u128().ok()?);
            let first = key.try_get_u32().ok()?;
            let (length, rest) = value.split_first()?;
            let (name, bits) = rest.split_at_checked(usize::from(*length))?;
            let stream = StreamName::new(str::from_utf8(name).ok()?).ok()?;
            let is_set = bits.iter().flat_map(|byte| (0..8).map(move |bit| byte >> bit & 1 == 1));
            for (index, _) in (first..=u32::MAX).zip(is_set).filter(|(_, is_set)| *is_set) {
                let id = PartitionId { stream: stream_id, index: PartitionIndex(index) };
                all.push(Participant { id, stream: stream.clone(), holds_positions });
            }
        }
        Some(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn participants_keep_their_bytes_and_share_a_key() {
        let participant = |index| {
            let id = PartitionId { stream: StreamId(9), index: PartitionIndex(index) };
            Participant::new(id, StreamName::new("s").unwrap(), false)
        };
        let added = [4096, 4105, u32::MAX].map(participant);
        let id = TransactionId::new(7, 1);
        let mut table = Table::default();

        let pairs = StoredParticipants::of(&table, id).with(&added);

        let key = [&b"p"[..], &[0; 7], &[7, 0], &[0; 15], &[9, 0, 0, 16, 0]].concat();
        assert_eq!((pairs.len(), &pairs[&key][..]), (2, &b"\x01s\x01\x02"[..]));
        pairs.iter().for_each(|(key, value)| _ = table.set(key, Some(value)));
        let stored = StoredParticipants::of(&table, id);
        assert_eq!(stored.list().unwrap(), added);
        assert!(stored.with(&added).is_empty());
    }
}
