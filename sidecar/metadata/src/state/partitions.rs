//! The partitions of one stream.

use std::ops::Index;
use std::sync::Arc;
use std::{iter, slice};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::stream::Partition;

const CHUNK_PARTITIONS: usize = 256;

/// A list of partitions, by index. Views share it in chunks, so that the change of one partition
/// copies one chunk and not the whole stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions {
    /// All but the last are full, and none is empty.
    chunks: Vec<Chunk>,
}

/// Consecutive partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chunk(Arc<Vec<Arc<Partition>>>);

impl Partitions {
    /// Returns the number of partitions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.chunks
            .split_last()
            .map_or(0, |(last, full)| full.len() * CHUNK_PARTITIONS + last.0.len())
    }

    /// Returns whether there is no partition.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Looks up a partition.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<&Arc<Partition>> {
        self.chunks.get(index / CHUNK_PARTITIONS)?.0.get(index % CHUNK_PARTITIONS)
    }

    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut Arc<Partition>> {
        let chunk = self.chunks.get_mut(index / CHUNK_PARTITIONS)?;
        Arc::make_mut(&mut chunk.0).get_mut(index % CHUNK_PARTITIONS)
    }

    /// Returns the partitions in their order.
    pub fn iter(&self) -> iter::Flatten<slice::Iter<'_, Chunk>> {
        self.chunks.iter().flatten()
    }
}

impl Index<usize> for Partitions {
    type Output = Arc<Partition>;

    fn index(&self, index: usize) -> &Arc<Partition> {
        self.get(index).expect("the stream has the partition")
    }
}

impl Extend<Arc<Partition>> for Partitions {
    fn extend<I: IntoIterator<Item = Arc<Partition>>>(&mut self, added: I) {
        for partition in added {
            match self.chunks.last_mut().filter(|last| last.0.len() < CHUNK_PARTITIONS) {
                Some(last) => Arc::make_mut(&mut last.0).push(partition),
                None => self.chunks.push(Chunk(Arc::new(vec![partition]))),
            }
        }
    }
}

impl From<Vec<Arc<Partition>>> for Partitions {
    fn from(all: Vec<Arc<Partition>>) -> Partitions {
        let chunks = all.chunks(CHUNK_PARTITIONS).map(|chunk| Chunk(Arc::new(chunk.to_vec())));
        Partitions { chunks: chunks.collect() }
    }
}

impl<'a> IntoIterator for &'a Partitions {
    type Item = &'a Arc<Partition>;
    type IntoIter = iter::Flatten<slice::Iter<'a, Chunk>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a> IntoIterator for &'a Chunk {
    type Item = &'a Arc<Partition>;
    type IntoIter = slice::Iter<'a, Arc<Partition>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

/// The chunks are not stored.
impl Serialize for Partitions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Vec::from_iter(self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Partitions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Partitions, D::Error> {
        Vec::deserialize(deserializer).map(Partitions::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Command;
    use crate::state::apply_tests::{Log, create, register};

    #[test]
    fn change_copies_one_chunk_and_leaves_the_readers_alone() {
        let mut log = Log::formed();
        log.done(register("n1", 1, 1));
        log.done(Command::CreateStream(create("s", 600)));
        let read = log.view.stream_by_name("s").unwrap().partitions.clone();
        let mut expected: Vec<_> = read.iter().cloned().collect();
        let new = Arc::new(Partition { version: 99, ..Partition::clone(&read[0]) });

        let mut changed = read.clone();
        *changed.get_mut(256).unwrap() = Arc::clone(&new);

        let chunks = read.chunks.iter().zip(&changed.chunks);
        let is_shared: Vec<_> = chunks.map(|(old, new)| Arc::ptr_eq(&old.0, &new.0)).collect();
        assert_eq!(is_shared, [true, false, true]);
        changed.extend(vec![Arc::clone(&new); 200]);
        assert_eq!(read, expected.clone().into());
        expected[256] = Arc::clone(&new);
        expected.extend(vec![new; 200]);
        assert_eq!((changed.len(), changed.get(800)), (800, None));
        assert_eq!(changed, expected.into());
    }
}
