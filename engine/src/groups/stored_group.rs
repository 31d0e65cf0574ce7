//! The keys and values of one group, and the rules that keep its positions valid. No I/O.
//!
//! Values are little-endian `u64`s. A key is a letter, the group's name and a zero. All but `c`
//! end with a big-endian `u32` partition. Release 0.2.0 reads and writes only `p`.
//!
//! | key | value |
//! |---|---|
//! | `p` | the position: the generation; then any offset, and bytes of metadata |
//! | `b` | its bookmark: an offset, the epoch below it, that epoch's start, the loss generation |
//! | `e` | the epoch that its consumer has named: the offset that it belongs to, the epoch |
//! | `o` | the order of its last ordered commit: writer, epoch, sequence |
//! | `c` | the number of partitions that the group knows of |

use bytes::{Buf, Bytes};
use palisade_engine_format::EpochStart;
use palisade_engine_format::id::{Epoch, Offset, StreamName};

use super::{CommitOrder, GroupError, Position, StreamView};
use crate::keyed::table::Table;
use crate::partition::Bookmark;

pub(super) const POSITION: u8 = b'p';
const BOOKMARK: u8 = b'b';
const EPOCH: u8 = b'e';
const ORDER: u8 = b'o';
const COUNT: u8 = b'c';

/// A key with its new value, or `None` to delete it.
pub(super) type Change = (Vec<u8>, Option<Vec<u8>>);

/// One group's part of the table.
pub(super) struct StoredGroup<'a> {
    pub(super) name: &'a str,
    pub(super) table: &'a Table,
    view: &'a StreamView,
}

impl<'a> StoredGroup<'a> {
    pub(super) fn new(name: &'a str, table: &'a Table, view: &'a StreamView) -> StoredGroup<'a> {
        StoredGroup { name, table, view }
    }

    /// Returns a position, moved back to the point of any loss.
    pub(super) fn position(&self, partition: u32) -> Option<Position> {
        let value = self.table.get(&position_key(self.name, partition))?;
        let (generation, offset) = decode(value);
        let loss = self.view.logs.get(&partition).and_then(|log| {
            log.loss_since(self.bookmark(partition)?, offset.unwrap_or(Offset::ZERO))
        });
        Some(Position {
            group: self.name.to_owned(),
            partition,
            offset: offset.map(|stored| loss.unwrap_or(stored)),
            generation,
            metadata: value.slice(value.len().min(2 * size_of::<u64>())..),
            epoch: offset.filter(|_| loss.is_none()).and_then(|at| self.epoch(partition, at)),
            predates_loss: loss.is_some(),
        })
    }

    /// Returns the change that stores or deletes the epoch of a new position.
    pub(super) fn set_epoch(&self, partition: u32, new: Option<(Offset, Epoch)>) -> Option<Change> {
        let key = key(EPOCH, self.name, partition);
        let value = new.map(|(at, epoch)| [at.0, epoch.packed()].map(u64::to_le_bytes).concat());
        (value.is_some() || self.table.get(&key).is_some()).then_some((key, value))
    }

    /// A consumer would take the epoch of another log for proof that its records were truncated.
    fn epoch(&self, partition: u32, offset: Offset) -> Option<Epoch> {
        let mut value = &self.table.get(&key(EPOCH, self.name, partition))?[..];
        // A release that does not know the key may have moved the position since.
        value.try_get_u64_le().ok().filter(|stored| *stored == offset.0)?;
        let epoch = Epoch::from_packed(value.try_get_u64_le().ok()?);
        let starts = &self.view.logs.get(&partition)?.epochs;
        let ballot = |epoch: Epoch| (epoch.term(), epoch.ballot());
        let index = starts.iter().rposition(|start| ballot(start.epoch) == ballot(epoch))?;
        starts.get(index + 1).is_none_or(|next| offset <= next.start).then_some(epoch)
    }

    /// Returns the bookmark for a new position. If the log is unknown, the previous bookmark stays:
    /// an older one can only move the position further back.
    pub(super) fn set_bookmark(&self, partition: u32, offset: Option<Offset>) -> Option<Change> {
        let new = self.view.logs.get(&partition)?.bookmark(offset.unwrap_or(Offset::ZERO))?;
        (self.bookmark(partition) != Some(new)).then(|| self.put_bookmark(partition, new))
    }

    /// Returns the bookmark for a position that was stored while its log was unknown.
    pub(super) fn complete_bookmark(&self, partition: u32) -> Option<Change> {
        let position = self.position(partition).filter(|it| !it.predates_loss)?;
        let log = self.view.logs.get(&partition)?;
        let offset = position.offset?;
        let is_beyond = offset > log.watermarks.committed;
        match self.bookmark(partition) {
            Some(stored) if is_beyond || stored.end == offset => None,
            // The point of the loss is unknown, so the group reads the whole log again.
            None if is_beyond && log.loss_generation > 0 => {
                let last = EpochStart { epoch: Epoch::NONE, start: Offset::ZERO };
                Some(
                    self.put_bookmark(
                        partition,
                        Bookmark { end: offset, last, loss_generation: 0 },
                    ),
                )
            }
            _ => self.set_bookmark(partition, Some(offset)),
        }
    }

    /// Returns whether a later commit of the same epoch has set the position.
    pub(super) fn is_overtaken(
        &self,
        partition: u32,
        order: CommitOrder,
    ) -> Result<bool, GroupError> {
        match self.order(partition).filter(|last| last.writer == order.writer) {
            Some(last) if last.epoch > order.epoch => Err(GroupError::Fenced { partition }),
            Some(last) => Ok(last.epoch == order.epoch && last.sequence > order.sequence),
            None => Ok(false),
        }
    }

    pub(super) fn put_order(&self, partition: u32, order: CommitOrder) -> Change {
        let words = [order.writer, order.epoch, order.sequence];
        (key(ORDER, self.name, partition), Some(words.map(u64::to_le_bytes).concat()))
    }

    /// Returns the partition count for a group that is about to get its first position.
    pub(super) fn create(&self) -> Option<Change> {
        let count = self.view.partitions.filter(|_| self.keys(POSITION).next().is_none())?;
        Some(self.put_count(count))
    }

    /// Returns the changes that start the group at offset 0 in up to `added_max` new partitions.
    pub(super) fn grow(&self, added_max: u32) -> Vec<Change> {
        let Some(count) = self.view.partitions else { return Vec::new() };
        let Some(known) = self.table.get(&prefix(COUNT, self.name)) else {
            return vec![self.put_count(count)];
        };
        let known = u32::try_from(decode(known).0).unwrap_or(u32::MAX);
        let added = known..count.min(known.saturating_add(added_max));
        let start = |partition| {
            let key = position_key(self.name, partition);
            let (generation, offset) = self.table.get(&key).map_or((0, None), decode);
            offset.is_none().then(|| (key, Some(encode(generation, Some(Offset::ZERO)))))
        };
        let counted = (!added.is_empty()).then(|| self.put_count(added.end));
        added.filter_map(start).chain(counted).collect()
    }

    /// Returns the partitions in which the group has a position.
    pub(super) fn partitions(&self) -> Vec<u32> {
        self.keys(POSITION).filter_map(|key| Some(split_key(&key)?.1)).collect()
    }

    /// Returns up to `count_max` deletions of the keys that deleted positions have left behind.
    pub(super) fn sweep(&self, count_max: usize) -> Vec<Change> {
        let has_position = |key: &[u8]| {
            split_key(key)
                .is_some_and(|(name, at)| self.table.get(&position_key(name, at)).is_some())
        };
        let count = self.keys(COUNT).filter(|_| self.keys(POSITION).next().is_none());
        let others = [BOOKMARK, EPOCH, ORDER].into_iter().flat_map(|letter| self.keys(letter));
        let unused = count.chain(others.filter(|key| !has_position(key)));
        unused.take(count_max).map(|key| (key.to_vec(), None)).collect()
    }

    fn keys(&self, letter: u8) -> impl Iterator<Item = Bytes> {
        let prefix = prefix(letter, self.name);
        let mut last = None::<Bytes>;
        std::iter::from_fn(move || {
            let next = self.table.scan(&prefix, last.as_deref()).next()?.0.clone();
            last = Some(next.clone());
            Some(next)
        })
    }

    fn order(&self, partition: u32) -> Option<CommitOrder> {
        let mut value = &self.table.get(&key(ORDER, self.name, partition))?[..];
        let mut next = || value.try_get_u64_le().ok();
        Some(CommitOrder::new(next()?, next()?, next()?))
    }

    fn bookmark(&self, partition: u32) -> Option<Bookmark> {
        let mut value = &self.table.get(&key(BOOKMARK, self.name, partition))?[..];
        let mut next = || value.try_get_u64_le().ok();
        let end = Offset(next()?);
        let last = EpochStart { epoch: Epoch::from_packed(next()?), start: Offset(next()?) };
        Some(Bookmark { end, last, loss_generation: next()? })
    }

    fn put_bookmark(&self, partition: u32, bookmark: Bookmark) -> Change {
        let Bookmark { end, last, loss_generation } = bookmark;
        let words = [end.0, last.epoch.packed(), last.start.0, loss_generation];
        (key(BOOKMARK, self.name, partition), Some(words.map(u64::to_le_bytes).concat()))
    }

    fn put_count(&self, count: u32) -> Change {
        (prefix(COUNT, self.name), Some(encode(count.into(), None)))
    }
}

pub(super) fn checked_name(group: &str) -> Result<String, GroupError> {
    StreamName::new(group).map(|_| group.to_owned()).or(Err(GroupError::BadName))
}

pub(super) fn prefix(letter: u8, group: &str) -> Vec<u8> {
    [&[letter], group.as_bytes(), &[0]].concat()
}

fn key(letter: u8, group: &str, partition: u32) -> Vec<u8> {
    [&[letter], group.as_bytes(), &[0], &partition.to_be_bytes()].concat()
}

pub(super) fn position_key(group: &str, partition: u32) -> Vec<u8> {
    key(POSITION, group, partition)
}

/// Returns the group and the partition of a key.
pub(super) fn split_key(key: &[u8]) -> Option<(&str, u32)> {
    let (name, partition) = key.get(1..)?.split_last_chunk()?;
    Some((str::from_utf8(name.strip_suffix(&[0])?).ok()?, u32::from_be_bytes(*partition)))
}

pub(super) fn encode(generation: u64, offset: Option<Offset>) -> Vec<u8> {
    [generation].into_iter().chain(offset.map(|it| it.0)).flat_map(u64::to_le_bytes).collect()
}

pub(super) fn decode(value: &Bytes) -> (u64, Option<Offset>) {
    let mut value = &value[..];
    (value.try_get_u64_le().unwrap_or(0), value.try_get_u64_le().ok().map(Offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_keep_their_bytes() {
        let table = Table::default();
        let view = StreamView::default();
        let group = StoredGroup::new("g", &table, &view);
        let last = EpochStart { epoch: Epoch::from_packed(5), start: Offset(6) };
        let words = |low: &[u8]| low.iter().flat_map(|it| [*it, 0, 0, 0, 0, 0, 0, 0]).collect();

        let bookmark = group.put_bookmark(3, Bookmark { end: Offset(9), last, loss_generation: 1 });

        assert_eq!(bookmark, (b"bg\0\0\0\0\x03".to_vec(), Some(words(&[9, 5, 6, 1]))));
        let order = group.put_order(3, CommitOrder::new(7, 8, 9));
        assert_eq!(order, (b"og\0\0\0\0\x03".to_vec(), Some(words(&[7, 8, 9]))));
        let epoch = group.set_epoch(3, Some((Offset(9), last.epoch)));
        assert_eq!(epoch, Some((b"eg\0\0\0\0\x03".to_vec(), Some(words(&[9, 5])))));
        assert_eq!(group.put_count(4), (b"cg\0".to_vec(), Some(words(&[4]))));
        assert_eq!(position_key("g", 3), b"pg\0\0\0\0\x03");
        assert_eq!(split_key(b"pg\0\0\0\0\x03"), Some(("g", 3)));
        assert_eq!(encode(2, Some(Offset(9))), b"\x02\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0");
    }
}
