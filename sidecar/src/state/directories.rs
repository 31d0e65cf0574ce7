//! What the metadata remembers of the nodes' data directories (metadata layout 3).
//!
//! A directory that is behind its remembered stamp must never count under its old storage id: it
//! has forgotten records and promises that others rely on.

use serde::{Deserialize, Serialize};

use super::command::RegisterNode;
use super::directory_history::{DirectoryHistory, Stamp};
use super::id::{NodeId, PartitionId, StorageId};
use super::shared_map::SharedMap;
use super::view::View;

/// How many storage ids of one node are remembered.
const STORAGES_MAX: usize = 16;

/// A change to what is remembered of data directories.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DirectoryCommand {
    /// Registers a node that shows the history of its directory. The metadata assigns the
    /// incarnation, and accepts another storage id for the node once its last run is gone.
    Register(RegisterNode, DirectoryHistory),
    /// Notes the newest stamp of each of these runs: node, incarnation, stamp.
    NoteStamps(Vec<(NodeId, u64, Stamp)>),
}

/// The last stamp of each storage id of each node, the most recently used id last.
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

    /// Remembers a stamp, unless a later one of the same start is known.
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
    /// Tells whether the metadata has layout 3 already, so that every voter must read it.
    pub(crate) fn has_directories(&self) -> bool {
        !self.directories.is_empty()
    }

    /// Tells whether any node has ever had another storage id.
    pub(crate) fn has_replaced_directories(&self) -> bool {
        self.directories.0.values().any(|storages| storages.len() > 1)
    }

    /// Tells whether the directory that a node named `name` starts from is an old copy.
    /// `incarnation` is the one that the directory's own counter gives.
    pub(crate) fn is_behind(
        &self,
        name: &str,
        incarnation: u64,
        history: &DirectoryHistory,
    ) -> bool {
        let Some(node) = self.node_by_name(name) else { return false };
        match self.directories.stamp(node.id, history.storage()) {
            Some(remembered) => !history.contains(remembered),
            // A build without stamps registered the node. Only its counter can tell.
            None => {
                node.storage == history.storage()
                    && !history.is_admitted()
                    && incarnation <= node.incarnation
            }
        }
    }

    /// Tells whether the process with this history is the one that registered last as `name`.
    pub(crate) fn is_registered_start(&self, name: &str, history: &DirectoryHistory) -> bool {
        let node = self.node_by_name(name).filter(|node| node.storage == history.storage());
        node.is_some_and(|node| match self.directories.stamp(node.id, node.storage) {
            Some(remembered) => remembered.is_same_start(history.stamp()),
            None => history.is_admitted(),
        })
    }

    /// Tells whether the partition's set names the node under a storage id that it no longer has.
    /// Such a replica counts for nothing until the node has joined the set again.
    pub(crate) fn is_replaced(&self, node: NodeId, partition: PartitionId) -> bool {
        self.node(node).zip(self.partition(partition)).is_some_and(|(node, partition)| {
            let mut members = partition.descriptor.replica_set.iter();
            members.any(|(member, storage)| *member == node.id && *storage != node.storage)
        })
    }

    /// Tells whether a member of a set is its node's present storage.
    pub(crate) fn is_present(&self, (node, storage): (NodeId, StorageId)) -> bool {
        self.node(node).is_some_and(|node| node.storage == storage)
    }
}
