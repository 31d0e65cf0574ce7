//! The positions of consumer groups in one stream, stored as [keyed state](crate::keyed).
//!
//! ```
//! use palisade_engine::groups::{GroupError, Groups};
//! # use palisade_engine::*;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let engine = Engine::builder(directory.path()).shards(1).io(IoChoice::Auto).open()?;
//! let groups = Groups::open(engine.open_partition(&"orders-groups/0".parse()?).await?).await?;
//! let first = groups.join("billing", vec![0]).await?;
//! groups.commit("billing", first.generation, vec![(0, Offset(7))]).await?;
//!
//! // A new consumer resumes at the committed offset, and fences the previous one.
//! let second = groups.join("billing", vec![0]).await?;
//! assert_eq!(second.offsets, [Some(Offset(7))]);
//! let late = groups.commit("billing", first.generation, vec![(0, Offset(8))]).await;
//! assert!(matches!(late, Err(GroupError::Fenced { .. })));
//! # Ok(())
//! # }
//! ```

// The stored pairs, with little-endian integers except in keys:
//
// | key | value |
// |---|---|
// | `n` | the last generation, a `u64` |
// | `p`, the group, a zero, a `u32` partition | the generation; then any offset and metadata |

use bytes::{Buf, Bytes};

use crate::engine::Partition;
use crate::id::{Offset, StreamName};
use crate::keyed::StateError;
use crate::keyed::entry::Purpose;
use crate::keyed::transaction::{Transaction, Transactions};

/// The most bytes of metadata in one position. Source: Kafka's `offset.metadata.max.bytes`.
pub const METADATA_BYTES_MAX: usize = 4096;

const GENERATION_KEY: &[u8] = b"n";
const POSITION_PREFIX: &[u8] = b"p";

/// The consumer groups of one stream. A handle is cheap to clone.
///
/// A position is the next offset that a group reads in a partition. The positions live in a
/// partition of their own, which follows the rules of a [`KeyedState`](crate::keyed::KeyedState).
/// This type does not know the stream, so it accepts any partition number and any offset.
#[derive(Clone, Debug)]
pub struct Groups(Transactions);

/// The result of [`Groups::join`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Joined {
    /// The generation to commit with. It is higher than that of any earlier consumer.
    pub generation: u64,
    /// The position in each requested partition, or `None` if the group has not committed one.
    pub offsets: Vec<Option<Offset>>,
}

/// A group's position in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Position {
    /// The group's name.
    pub group: String,
    /// The partition's index.
    pub partition: u32,
    /// The next offset to read, or `None` if the group has not committed one.
    pub offset: Option<Offset>,
    /// The only generation that may commit.
    pub generation: u64,
    /// The bytes that [`Groups::store`] kept with the offset. A join, commit or reset clears them.
    pub metadata: Bytes,
}

/// Why a call on [`Groups`] failed. Only [`State`](Self::State) may have changed anything.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GroupError {
    /// The name does not follow the rules of a stream's name.
    #[error("a group's name has 1 to 200 of the characters a-z A-Z 0-9 . _ - and no leading dot")]
    BadName,
    /// Another consumer has joined, or the group was reset or deleted. Stop reading, or join again.
    #[error(
        "another consumer has taken over partition {partition}, or the group was reset or deleted"
    )]
    Fenced {
        /// The first partition that this generation no longer holds.
        partition: u32,
    },
    /// The group does not exist.
    #[error("the stream has no such group")]
    NotFound,
    /// The keyed state has failed, or is at a limit.
    #[error(transparent)]
    State(#[from] StateError),
}

impl Groups {
    /// Loads the positions from the partition that stores them.
    ///
    /// # Errors
    ///
    /// As for [`KeyedState::open`](crate::keyed::KeyedState::open).
    pub async fn open(partition: Partition) -> Result<Groups, StateError> {
        Transactions::open(&partition, Purpose::Groups).await.map(Groups)
    }

    /// Makes the caller the group's consumer of `partitions`, and fences their previous consumers.
    /// The group is created if it does not exist.
    ///
    /// # Errors
    ///
    /// [`GroupError::BadName`] or [`GroupError::State`].
    pub async fn join(&self, group: &str, partitions: Vec<u32>) -> Result<Joined, GroupError> {
        let prefix = prefix_of(group)?;
        let join = move |transaction: &mut Transaction| {
            let stored = |partition| transaction.table().get(&key_of(&prefix, partition));
            let offset = |partition| stored(partition).and_then(|value| decode(value).1);
            let positions: Vec<_> = partitions.iter().map(|it| (*it, offset(*it))).collect();
            let generation = start_generation(transaction, &prefix, &positions)?;
            Ok(Joined { generation, offsets: positions.into_iter().map(|it| it.1).collect() })
        };
        self.0.run(join).await?
    }

    /// Durably and atomically stores the next offset to read in each partition.
    ///
    /// # Errors
    ///
    /// [`GroupError::Fenced`] if `generation` has lost any of the partitions, and those of
    /// [`join`](Self::join).
    pub async fn commit(
        &self,
        group: &str,
        generation: u64,
        offsets: Vec<(u32, Offset)>,
    ) -> Result<(), GroupError> {
        let prefix = prefix_of(group)?;
        let commit = move |transaction: &mut Transaction| {
            let change = |(partition, offset)| {
                let key = key_of(&prefix, partition);
                match transaction.table().get(&key).map(decode) {
                    Some((holder, _)) if holder == generation => {
                        Ok((key, Some(encode(generation, Some(offset)))))
                    }
                    _ => Err(GroupError::Fenced { partition }),
                }
            };
            let changes: Vec<_> = offsets.into_iter().map(change).collect::<Result<_, _>>()?;
            Ok(transaction.write(&changes)?)
        };
        self.0.run(commit).await?
    }

    /// Sets positions, and fences the consumers of those partitions. The group is created if it
    /// does not exist.
    ///
    /// # Errors
    ///
    /// As for [`join`](Self::join).
    pub async fn reset(&self, group: &str, offsets: Vec<(u32, Offset)>) -> Result<(), GroupError> {
        let prefix = prefix_of(group)?;
        let positions: Vec<_> =
            offsets.into_iter().map(|(at, offset)| (at, Some(offset))).collect();
        self.0.run(move |it| start_generation(it, &prefix, &positions)).await??;
        Ok(())
    }

    /// Like [`reset`](Self::reset), for a broker that assigns the partitions itself. It keeps some
    /// metadata with each offset, and `None` deletes the position.
    ///
    /// # Errors
    ///
    /// [`StateError::TooLarge`] beyond [`METADATA_BYTES_MAX`], and those of [`join`](Self::join).
    pub async fn store(
        &self,
        group: &str,
        positions: Vec<(u32, Option<(Offset, Bytes)>)>,
    ) -> Result<(), GroupError> {
        let (prefix, bytes_max) = (prefix_of(group)?, METADATA_BYTES_MAX);
        let sizes = positions.iter().filter_map(|(_, position)| Some(position.as_ref()?.1.len()));
        if let Some(bytes) = sizes.max().filter(|bytes| *bytes > bytes_max) {
            return Err(StateError::TooLarge { what: "metadata", bytes, bytes_max }.into());
        }
        let store = move |transaction: &mut Transaction| {
            let generation = next_generation(transaction);
            let value = |(offset, metadata): (Offset, Bytes)| {
                [&encode(generation, Some(offset))[..], &metadata].concat()
            };
            let changes =
                positions.into_iter().map(|(at, it)| (key_of(&prefix, at), it.map(value)));
            transaction.write(&changes.chain([counter(generation)]).collect::<Vec<_>>())
        };
        Ok(self.0.run(store).await??)
    }

    /// Deletes a group's positions, and fences its consumers.
    ///
    /// # Errors
    ///
    /// [`GroupError::NotFound`], and those of [`join`](Self::join).
    pub async fn delete(&self, group: &str) -> Result<(), GroupError> {
        let prefix = prefix_of(group)?;
        let delete = move |transaction: &mut Transaction| {
            let keys = transaction.table().scan(&prefix, None);
            let changes: Vec<_> = keys.map(|(key, _)| (key.clone(), None::<Bytes>)).collect();
            if changes.is_empty() {
                Err(GroupError::NotFound)
            } else {
                Ok(transaction.write(&changes)?)
            }
        };
        self.0.run(delete).await?
    }

    /// Returns at most `count_max` positions of one group or of all, ordered by group and
    /// partition. To get the next page, pass the last position's group and partition as `after`.
    ///
    /// # Errors
    ///
    /// As for [`join`](Self::join).
    pub async fn positions(
        &self,
        group: Option<&str>,
        after: Option<(&str, u32)>,
        count_max: usize,
    ) -> Result<Vec<Position>, GroupError> {
        let prefix = group.map_or_else(|| Ok(POSITION_PREFIX.to_vec()), prefix_of)?;
        let after = after.map(|(group, at)| prefix_of(group).map(|prefix| key_of(&prefix, at)));
        let after = after.transpose()?;
        let list = move |transaction: &mut Transaction| {
            let pairs = transaction.table().scan(&prefix, after.as_deref()).take(count_max);
            pairs.filter_map(|(key, value)| position_of(key, value)).collect()
        };
        Ok(self.0.run(list).await?)
    }

    /// Returns whether the state has closed, after which every call fails.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.0.task().is_closed()
    }

    /// Waits until the state has closed, and returns the reason.
    pub async fn closed(&self) -> StateError {
        self.0.task().closed().await
    }

    /// Finishes the calls so far, and closes the state for all clones of this handle.
    pub async fn close(&self) {
        self.0.task().close().await;
    }
}

/// Stores positions under a new generation. One counter serves all groups, so that a consumer stays
/// fenced when its group is deleted and created again.
fn start_generation(
    transaction: &mut Transaction,
    prefix: &[u8],
    positions: &[(u32, Option<Offset>)],
) -> Result<u64, StateError> {
    let generation = next_generation(transaction);
    let position =
        |&(at, offset): &(u32, _)| (key_of(prefix, at), Some(encode(generation, offset)));
    let changes: Vec<_> = positions.iter().map(position).chain([counter(generation)]).collect();
    transaction.write(&changes).map(|()| generation)
}

/// Generations are compared only for equality, so any stored counter has a successor.
fn next_generation(transaction: &Transaction) -> u64 {
    transaction.table().get(GENERATION_KEY).map_or(0, |last| decode(last).0).wrapping_add(1)
}

/// Returns the change that records `generation` as the last one.
fn counter(generation: u64) -> (Vec<u8>, Option<Vec<u8>>) {
    (GENERATION_KEY.to_vec(), Some(encode(generation, None)))
}

fn prefix_of(group: &str) -> Result<Vec<u8>, GroupError> {
    match StreamName::new(group) {
        Ok(_) => Ok([POSITION_PREFIX, group.as_bytes(), &[0]].concat()),
        Err(_) => Err(GroupError::BadName),
    }
}

fn key_of(prefix: &[u8], partition: u32) -> Vec<u8> {
    [prefix, &partition.to_be_bytes()].concat()
}

fn encode(generation: u64, offset: Option<Offset>) -> Vec<u8> {
    [generation].into_iter().chain(offset.map(|it| it.0)).flat_map(u64::to_le_bytes).collect()
}

fn decode(value: &Bytes) -> (u64, Option<Offset>) {
    let mut value = &value[..];
    (value.try_get_u64_le().unwrap_or(0), value.try_get_u64_le().ok().map(Offset))
}

fn position_of(key: &[u8], value: &Bytes) -> Option<Position> {
    let (name, partition) = key.strip_prefix(POSITION_PREFIX)?.split_last_chunk()?;
    let group = String::from_utf8_lossy(name.strip_suffix(&[0])?).into_owned();
    let (generation, offset) = decode(value);
    let metadata = value.slice(value.len().min(2 * size_of::<u64>())..);
    Some(Position {
        group,
        partition: u32::from_be_bytes(*partition),
        offset,
        generation,
        metadata,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_keep_their_bytes() {
        let (key, value) = (key_of(&prefix_of("g").unwrap(), 3), encode(2, Some(Offset(9))));

        assert_eq!(key, b"pg\0\0\0\0\x03");
        assert_eq!(value, b"\x02\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0");
        let (group, metadata) = ("g".to_owned(), Bytes::new());
        let expected =
            Position { group, partition: 3, offset: Some(Offset(9)), generation: 2, metadata };
        assert_eq!(position_of(&key, &value.clone().into()), Some(expected));
        let noted = [&value[..], b"note"].concat().into();
        assert_eq!(position_of(&key, &noted).unwrap().metadata, "note");
    }
}
