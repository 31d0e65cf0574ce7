//! The indexes over the stored metadata. `put_partition` keeps them consistent when a partition
//! changes.

use std::sync::Arc;

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;

use crate::state::id::PartitionId;
use crate::state::node::{Duty, Node};
use crate::state::shared_map::SharedMap;
use crate::state::stream::Partition;
use crate::state::view::{Derived, View};

impl View {
    /// Replaces a partition, and marks the grants of its old and new owners as changed.
    pub(super) fn put_partition(&mut self, id: PartitionId, next: Partition) {
        let owner = next.owner();
        let epoch = next.epoch;
        let before = self.replace_partition(id, next);
        if before.epoch != epoch {
            before.owner().into_iter().chain(owner).for_each(|owner| self.touch_grants(owner));
        }
    }

    /// Shows a self-elected owner that no leader has recorded, unless a higher epoch is known. This
    /// is only for a copy of the metadata that describes the cluster.
    #[doc(hidden)]
    pub fn assume_successor(&mut self, id: PartitionId, epoch: Epoch, incarnation: u64) {
        if let Some(known) = self.partition(id).filter(|known| known.epoch < epoch) {
            self.replace_partition(id, Partition { epoch, incarnation, ..known.clone() });
        }
    }

    fn replace_partition(&mut self, id: PartitionId, next: Partition) -> Arc<Partition> {
        let stream = self.streams.get_mut(&id.stream).expect("looked up");
        let stream = Arc::make_mut(stream);
        let place = stream.partitions.get_mut(id.index as usize).expect("looked up");
        assert_follows(id, place, &next);
        self.derived.remove(id, place);
        self.derived.add(id, &next);
        std::mem::replace(place, Arc::new(next))
    }

    pub(super) fn touch_grants(&mut self, node: NodeId) {
        let index = self.index;
        if let Some(node) = self.nodes.get_mut(&node) {
            Arc::make_mut(node).grants_index = index;
        }
    }

    /// Rebuilds the indexes after loading.
    pub(in crate::state) fn derive(&mut self) {
        let mut derived = Derived::default();
        for node in self.nodes.values() {
            derived.node_by_name.insert(node.name.clone(), node.id);
            derived.nodes_index = derived.nodes_index.max(node.version);
            derived.note_node(node);
        }
        for stream in self.streams.values() {
            derived.stream_by_name.insert(stream.name.clone(), stream.uuid);
            derived.partition_count += stream.partitions.len() as u64;
        }
        for (id, _, partition) in self.partitions() {
            derived.add(id, partition);
        }
        self.derived = derived;
    }
}

/// Fencing relies on these, so a voter must stop rather than store a partition that breaks one.
fn assert_follows(id: PartitionId, before: &Partition, next: &Partition) {
    let (old, new) = (&before.descriptor, &next.descriptor);
    assert!(next.epoch >= before.epoch, "the epoch of {id} never decreases");
    assert!(new.term >= old.term, "the term of {id} never decreases");
    assert!(new.loss_generation >= old.loss_generation, "{id} never forgets an accepted loss");
}

impl Derived {
    /// Updates whether the node may receive partitions.
    pub(super) fn note_node(&mut self, node: &Node) {
        let key = (self.owned.get(&node.id).map_or(0, SharedMap::len), node.id);
        if !node.gone && node.duty == Duty::Serving {
            self.by_load.insert(key, ());
        } else {
            self.by_load.remove(&key);
        }
    }

    fn note_load(&mut self, node: NodeId, before: usize, after: usize) {
        if self.by_load.remove(&(before, node)).is_some() {
            self.by_load.insert((after, node), ());
        }
    }

    pub(super) fn add(&mut self, id: PartitionId, partition: &Partition) {
        match partition.owner() {
            Some(owner) => {
                let after = if let Some(owned) = self.owned.get_mut(&owner) {
                    owned.insert(id, ());
                    owned.len()
                } else {
                    self.owned.insert(owner, [(id, ())].into_iter().collect());
                    1
                };
                self.note_load(owner, after - 1, after);
            }
            None => {
                self.electing.insert(id, ());
            }
        }
        if partition.is_away() {
            self.away.insert(id, ());
        }
        let members = partition.holders();
        self.replicated += u64::from(members.len() > 1);
        for node in members {
            let count = self.replicas.get(&node).copied().unwrap_or(0);
            self.replicas.insert(node, count + 1);
        }
    }

    pub(super) fn remove(&mut self, id: PartitionId, partition: &Partition) {
        match partition.owner() {
            Some(owner) => {
                let owned = self.owned.get_mut(&owner);
                let left = owned.map_or(0, |owned| {
                    owned.remove(&id);
                    owned.len()
                });
                if left == 0 {
                    self.owned.remove(&owner);
                }
                self.note_load(owner, left + 1, left);
            }
            None => {
                self.electing.remove(&id);
            }
        }
        self.away.remove(&id);
        let members = partition.holders();
        self.replicated -= u64::from(members.len() > 1);
        for node in members {
            let left = self.replicas.get(&node).copied().unwrap_or(0).saturating_sub(1);
            if left == 0 {
                self.replicas.remove(&node);
            } else {
                self.replicas.insert(node, left);
            }
        }
    }
}
