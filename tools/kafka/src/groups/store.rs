//! Stores the [records](super::record) of groups as keyed state, so that a new coordinator needs no
//! rebalance. A record is split into pieces. The key of a piece is that of its record, a slash, and
//! its number as a big-endian `u32`.

use std::collections::{BTreeMap, HashMap};

use palisade_engine::Partition;
use palisade_engine::keyed::{KeyedState, StateBatch, StateError, VALUE_BYTES_MAX};

use super::GroupName;
use super::record::Record;

const SUFFIX_BYTES: usize = 1 + size_of::<u32>();

pub(super) struct Store {
    state: KeyedState,
    /// The number of pieces of each record that was loaded or written.
    pieces: HashMap<String, u32>,
}

impl Store {
    pub(super) async fn open(partition: Partition) -> Result<Store, StateError> {
        Ok(Store { state: KeyedState::open(partition).await?, pieces: HashMap::new() })
    }

    /// Returns the records whose keys start with `prefix`.
    pub(super) async fn load(
        &mut self,
        prefix: String,
    ) -> Result<BTreeMap<GroupName, Vec<Record>>, StateError> {
        let mut values = BTreeMap::<_, (u32, Vec<u8>)>::new();
        for (key, piece) in self.state.scan(prefix).await? {
            let key = String::from_utf8_lossy(&key[..key.len().saturating_sub(SUFFIX_BYTES)]);
            let (count, value) = values.entry(key.into_owned()).or_default();
            *count += 1;
            value.extend_from_slice(&piece);
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (key, (count, value)) in values {
            match Record::decode(&key, value.into()) {
                Some((name, record)) => groups.entry(name).or_default().push(record),
                None => {
                    tracing::warn!(key, "cannot decode a stored group; its members will join again")
                }
            }
            self.pieces.insert(key, count);
        }
        Ok(groups)
    }

    /// Stores all records or none.
    pub(super) async fn write(
        &mut self,
        name: &GroupName,
        records: &[Record],
    ) -> Result<(), StateError> {
        let mut batch = StateBatch::new();
        let mut counts = Vec::new();
        for record in records {
            let (key, value) = record.encode(name);
            let mut count = 0;
            let key_of = |piece: u32| [key.as_bytes(), b"/", &piece.to_be_bytes()].concat();
            for piece in value.chunks(VALUE_BYTES_MAX) {
                (batch, count) = (batch.put(key_of(count), piece), count + 1);
            }
            let before = self.pieces.get(&key).copied().unwrap_or(0);
            batch = (count..before).map(key_of).fold(batch, StateBatch::delete);
            counts.push((key, count));
        }
        self.state.write(batch).await?;
        for (key, count) in counts {
            match count {
                0 => self.pieces.remove(&key),
                _ => self.pieces.insert(key, count),
            };
        }
        Ok(())
    }

    /// Confirms that this broker still owns the state, as every read does.
    pub(super) async fn confirm(&self) -> Result<(), StateError> {
        self.state.get("").await.map(drop)
    }
}
