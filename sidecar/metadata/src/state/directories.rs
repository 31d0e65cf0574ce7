//! The metadata's record of the nodes' data directories.
//!
//! A directory that is behind its recorded stamp must never count under its old storage id, because
//! it has lost records and promises that other replicas rely on.

use palisade_engine::id::{NodeId, StorageId};
use serde::{Deserialize, Serialize};

use super::directory_history::{DirectoryHistory, Stamp};
use super::id::PartitionId;
use super::shared_map::SharedMap;
use super::view::View;

/// The maximum number of storage ids that are tracked per node.
const STORAGES_MAX: usize = 16;

/// The last stamp of each storage id of each node. The most recently used id comes last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Directories(SharedMap<NodeId, Vec<(StorageId, Stamp)>>);

impl Directories {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn stamp(&self, node: NodeId, storage: StorageId) -> Option<Stamp> {
        let known = self.0.get(&node)?.iter().find(|(known, _)| *known == storage);
        known.map(|(_, stamp)| *stamp)
    }

    /// Records a stamp, unless a later stamp from the same start is already known.
    pub(super) fn note(&mut self, node: NodeId, storage: StorageId, stamp: Stamp) {
        if self.stamp(node, storage).is_some_and(|known| !stamp.supersedes(known)) {
            return;
        }
        let mut storages = self.0.get(&node).cloned().unwrap_or_default();
        storages.retain(|(known, _)| *known != storage);
        if storages.len() == STORAGES_MAX {
            storages.remove(0);
        }
        storages.push((storage, stamp));
        self.0.insert(node, storages);
    }
}

impl View {
    /// Returns whether any node has ever changed its storage id.
    #[doc(hidden)]
    pub fn has_replaced_directories(&self) -> bool {
        self.directories.0.values().any(|storages| storages.len() > 1)
    }

    /// Returns whether the node `name` is starting from a stale copy of its directory.
    /// `incarnation` comes from the directory's own counter.
    #[doc(hidden)]
    pub fn is_behind(&self, name: &str, incarnation: u64, history: &DirectoryHistory) -> bool {
        let Some(node) = self.node_by_name(name) else { return false };
        match self.directories.stamp(node.id, history.storage()) {
            Some(remembered) => !history.contains(remembered),
            // A build without stamps registered the node, so only the counter is available.
            None => {
                node.storage == history.storage()
                    && !history.is_admitted()
                    && incarnation <= node.incarnation
            }
        }
    }

    /// Returns whether the process with this history is the last one that registered as `name`.
    #[doc(hidden)]
    pub fn is_registered_start(&self, name: &str, history: &DirectoryHistory) -> bool {
        let node = self.node_by_name(name).filter(|node| node.storage == history.storage());
        node.is_some_and(|node| match self.directories.stamp(node.id, node.storage) {
            Some(remembered) => remembered.is_same_start(history.stamp()),
            None => history.is_admitted(),
        })
    }

    /// Returns whether the replica set names the node under a storage id that it no longer has.
    /// Such a replica does not count until the node has rejoined the set.
    #[doc(hidden)]
    pub fn is_replaced(&self, node: NodeId, partition: PartitionId) -> bool {
        self.node(node).zip(self.partition(partition)).is_some_and(|(node, partition)| {
            let mut members = partition.descriptor.replica_set.iter();
            members.any(|(member, storage)| *member == node.id && *storage != node.storage)
        })
    }

    /// Returns whether a replica set member has its node's current storage id.
    #[doc(hidden)]
    pub fn is_present(&self, (node, storage): (NodeId, StorageId)) -> bool {
        self.node(node).is_some_and(|node| node.storage == storage)
    }
}
