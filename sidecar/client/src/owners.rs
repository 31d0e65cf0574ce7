//! The client's cache of owners: the highest epoch seen for each partition. It does no I/O.

use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::wire::session::{MetadataPoint, PartitionOwner, StreamOwners};

/// The maximum number of streams in the cache, which is cleared at this limit.
pub(crate) const STREAMS_MAX: usize = 10_000;

/// The owners of one stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KnownStream {
    pub(crate) stream: u128,
    pub(crate) partitions: u32,
    at: MetadataPoint,
    owners: HashMap<u32, PartitionOwner>,
    /// Whether the stream was deleted and its name reused. This is never reset, because callers
    /// must learn of the deletion.
    pub(crate) is_replaced: bool,
}

impl KnownStream {
    /// Merges an answer. An answer with another uuid describes a newer or an older stream of the
    /// same name.
    pub(crate) fn merge(&mut self, answer: StreamOwners) {
        if self.stream != 0 && self.stream != answer.stream {
            if answer.at > self.at {
                *self = KnownStream {
                    stream: self.stream,
                    at: answer.at,
                    is_replaced: true,
                    ..KnownStream::default()
                };
            }
            return;
        }
        if self.is_replaced {
            return;
        }
        self.stream = answer.stream;
        self.at = self.at.max(answer.at);
        // The number of partitions only grows.
        self.partitions = self.partitions.max(answer.partitions);
        for owner in answer.owners {
            let known = self.owners.get(&owner.index);
            if known.is_none_or(|known| known.epoch <= owner.epoch) {
                self.owners.insert(owner.index, owner);
            }
        }
    }

    /// Returns the owner of a partition, if one is known.
    pub(crate) fn owner(&self, partition: u32) -> Option<&PartitionOwner> {
        self.owners.get(&partition)
    }

    /// Returns the cached owners in the form of an answer.
    pub(crate) fn owners(&self) -> StreamOwners {
        let mut owners: Vec<_> = self.owners.values().cloned().collect();
        owners.sort_by_key(|owner| owner.index);
        StreamOwners { stream: self.stream, at: self.at, partitions: self.partitions, owners }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(stream: u128, index: u64, owners: &[(u32, u64, &str)]) -> StreamOwners {
        StreamOwners {
            stream,
            at: MetadataPoint { lineage: 0, index },
            partitions: 4,
            owners: owners
                .iter()
                .map(|&(index, epoch, address)| PartitionOwner {
                    index,
                    epoch,
                    node: 1,
                    address: address.to_owned(),
                })
                .collect(),
        }
    }

    #[test]
    fn higher_epoch_wins_in_any_order() {
        let mut known = KnownStream::default();

        known.merge(answer(1, 5, &[(0, 3, "a"), (1, 3, "b")]));
        known.merge(answer(1, 4, &[(0, 2, "old"), (1, 4, "c")]));

        assert_eq!(known.owner(0).unwrap().address, "a");
        assert_eq!(known.owner(1).unwrap().address, "c");
        assert!(known.owner(2).is_none());
    }

    #[test]
    fn reused_name_marks_the_cached_stream_as_replaced() {
        let mut known = KnownStream::default();
        known.merge(answer(1, 5, &[(0, 9, "a")]));

        known.merge(answer(2, 4, &[(0, 1, "deleted before")]));
        assert!(!known.is_replaced && known.owner(0).unwrap().address == "a");
        known.merge(answer(2, 6, &[(0, 1, "b")]));
        known.merge(answer(1, 5, &[(0, 9, "a")]));

        assert!(known.is_replaced && known.owner(0).is_none());
        assert_eq!((known.stream, known.partitions), (1, 0));
    }
}
