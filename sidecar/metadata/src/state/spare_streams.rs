//! Reuses the outdated versions of large streams, so that a view copies no whole stream.
//!
//! Readers keep the published view, so the first change after it needs a stream of its own. A copy
//! would change the reference count of every partition, and dropping it would change each again.
//! An outdated version that no reader holds differs only in the partitions that have changed since.
//! Splitting the partitions into chunks would do too, but their vector is a released field.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use uuid::Uuid;

use super::stream::Stream;

/// A smaller stream is copied.
const PARTITIONS_MIN: usize = 1_024;

/// A reader may still hold the latest spare, so a few of each stream are kept.
const SPARES_MAX: usize = 3;

/// The clones of a view share its spares, which are no part of its value.
#[derive(Clone, Default)]
pub(super) struct SpareStreams(Arc<Mutex<Spares>>);

/// The outdated versions of each stream, oldest first.
type Spares = BTreeMap<Uuid, Vec<Arc<Stream>>>;

impl SpareStreams {
    /// Like [`Arc::make_mut`].
    pub(super) fn make_mut<'a>(&self, stream: &'a mut Arc<Stream>) -> &'a mut Stream {
        if stream.partitions.len() >= PARTITIONS_MIN && Arc::strong_count(stream) > 1 {
            let copy = Arc::new(self.copy_of(stream));
            let mut all = self.lock();
            let spares = all.entry(stream.uuid).or_default();
            spares.push(std::mem::replace(stream, copy));
            if spares.len() > SPARES_MAX {
                spares.remove(0);
            }
        }
        Arc::make_mut(stream)
    }

    /// Frees the spares of a deleted stream.
    pub(super) fn forget(&self, stream: &Stream) {
        self.lock().remove(&stream.uuid);
    }

    fn copy_of(&self, stream: &Stream) -> Stream {
        let Some(Stream { mut partitions, .. }) = self.take_unshared(stream) else {
            return stream.clone();
        };
        partitions.truncate(stream.partitions.len());
        for (old, new) in partitions.iter_mut().zip(&stream.partitions) {
            if !Arc::ptr_eq(old, new) {
                *old = Arc::clone(new);
            }
        }
        partitions.extend_from_slice(&stream.partitions[partitions.len()..]);
        Stream { name: stream.name.clone(), partitions, ..*stream }
    }

    fn take_unshared(&self, stream: &Stream) -> Option<Stream> {
        let mut all = self.lock();
        let spares = all.get_mut(&stream.uuid)?;
        let index = spares.iter().rposition(|spare| Arc::strong_count(spare) == 1)?;
        Arc::into_inner(spares.remove(index))
    }

    fn lock(&self) -> MutexGuard<'_, Spares> {
        // The map is valid at every step.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PartialEq for SpareStreams {
    fn eq(&self, _: &SpareStreams) -> bool {
        true
    }
}

impl Eq for SpareStreams {}

impl std::fmt::Debug for SpareStreams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SpareStreams").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::state::{Descriptor, Epoch, Partition, Policy, StreamKind, StreamSettings};

    fn partition(version: u64) -> Arc<Partition> {
        let descriptor = Descriptor {
            term: 1,
            replica_set: Vec::new(),
            ack_quorum: 1,
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation: 0,
            successors: Vec::new(),
        };
        Arc::new(Partition {
            descriptor,
            epoch: Epoch::promise_of(1),
            incarnation: 0,
            version,
            history: VecDeque::new(),
            is_settled: true,
            start: None,
            deposed: None,
            wanted: None,
            must_ask: None,
            preferred: None,
            joining: None,
        })
    }

    fn large_stream(uuid: u128) -> Stream {
        Stream {
            uuid: Uuid::from_u128(uuid),
            name: "orders".to_owned(),
            kind: StreamKind::Log,
            replicas: 1,
            ack_quorum: 1,
            policy: Policy::ServeSettled,
            settings: StreamSettings::default(),
            version: 0,
            created_index: 0,
            partitions: (0..PARTITIONS_MIN).map(|_| partition(0)).collect(),
        }
    }

    #[test]
    fn streams_that_change_in_turn_keep_their_spares() {
        let spares = SpareStreams::default();
        let mut streams: Vec<_> = (0..10).map(|uuid| Arc::new(large_stream(uuid))).collect();
        let first_vectors: Vec<_> = streams.iter().map(|it| it.partitions.as_ptr()).collect();

        for stream in &mut streams {
            let _published = Arc::clone(stream);
            spares.make_mut(stream).version += 1;
        }

        for (stream, first_vector) in streams.iter().zip(first_vectors) {
            let spare = spares.take_unshared(stream).expect("the next change needs no copy");
            assert_eq!(spare.partitions.as_ptr(), first_vector);
        }
    }

    #[test]
    fn changes_reuse_outdated_versions_and_leave_the_readers_alone() {
        let spares = SpareStreams::default();
        let mut expected = large_stream(0);
        let mut stream = Arc::new(expected.clone());
        let mut readers = VecDeque::new();

        for version in 1..20 {
            readers.push_back((Arc::clone(&stream), expected.clone()));
            for changed in [spares.make_mut(&mut stream), &mut expected] {
                changed.version = version;
                changed.partitions[usize::try_from(version * 7).unwrap()] = partition(version);
                changed.partitions.push(partition(version));
            }

            assert!(*stream == expected);
            assert!(readers.iter().all(|(held, before)| **held == *before));
            readers.pop_front_if(|(held, _)| held.version + 1 < version);
        }

        assert_eq!(
            spares.lock()[&stream.uuid].len(),
            2,
            "each change has taken the spare that was free"
        );
        spares.forget(&stream);
        assert!(spares.lock().is_empty());
    }
}
