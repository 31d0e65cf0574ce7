//! Registers nodes by the history of their data directory, and moves a node to another storage id.

use std::sync::Arc;

use palisade_engine::id::{NodeId, StorageId};

use crate::state::command::RegisterNode;
use crate::state::directory_history::{DirectoryHistory, Stamp};
use crate::state::id::PartitionId;
use crate::state::name;
use crate::state::node::{Duty, Node};
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::stream::Partition;
use crate::state::view::View;

impl View {
    pub(super) fn note_stamps(&mut self, stamps: &[(NodeId, u64, Stamp)]) -> Done {
        for &(node, incarnation, stamp) in stamps {
            if let Some(storage) = self.storage_of(node, incarnation) {
                self.directories.note(node, storage, stamp);
            }
        }
        Done::Nothing
    }

    /// Returns the node's storage id, if `incarnation` is its latest.
    pub(super) fn storage_of(&self, node: NodeId, incarnation: u64) -> Option<StorageId> {
        self.node(node).filter(|node| node.incarnation == incarnation).map(|node| node.storage)
    }

    pub(super) fn register_start(
        &mut self,
        register: &RegisterNode,
        history: &DirectoryHistory,
        host: Option<&str>,
    ) -> Result<Done, Refusal> {
        let mut register = RegisterNode { storage: history.storage(), ..register.clone() };
        register.check()?;
        host.map_or(Ok(()), name::check_rack)?;
        if host.is_none() && self.streams().any(|it| self.compaction(it.uuid).is_some()) {
            return Err(Refusal::NodeTooOld { name: register.name });
        }
        if self.is_behind(&register.name, register.incarnation, history) {
            return Err(Refusal::DirectoryBehind { name: register.name });
        }
        if let Some(known) = self.node_by_name(&register.name).cloned() {
            // Each start gets its own incarnation, so two processes never hold the same epoch.
            let is_new_start = !self.is_registered_start(&register.name, history);
            let least = known.incarnation.saturating_add(u64::from(is_new_start));
            register.incarnation = register.incarnation.max(least);
            if known.storage != register.storage {
                self.replace_storage(&known, &register)?;
            }
        }
        let done = self.register_node(&register)?;
        let node = self.node_by_name(&register.name).expect("it has just registered").id;
        self.directories.note(node, register.storage, history.stamp());
        if let Some(declarations) = &mut self.declarations {
            match host {
                Some(host) => declarations.hosts.insert(node, host.to_owned()),
                None => declarations.hosts.remove(&node),
            };
        }
        Ok(done)
    }

    /// Gives a node a new storage id. Each replica set keeps the old id until that set is changed.
    fn replace_storage(&mut self, known: &Node, register: &RegisterNode) -> Result<(), Refusal> {
        let name = known.name.clone();
        let is_empty_disk = register.known_as.is_none();
        if known.duty == Duty::Retired && !is_empty_disk {
            return Err(Refusal::NodeRetired { name });
        }
        // A node that waits to be admitted has no session, and is never declared gone.
        if !known.gone && known.duty != Duty::Waiting {
            return Err(Refusal::NodeRunning { name, address: known.data_address.clone() });
        }
        let duty = match known.duty {
            // An empty disk proves nothing about its identity, so treat it as a new node.
            _ if is_empty_disk && self.has_manual_admission() => Duty::Waiting,
            Duty::Retired => Duty::Serving,
            duty => duty,
        };
        if self.directories.stamp(known.id, known.storage).is_none() {
            // Without a stamp, the old directory would be indistinguishable from its backup.
            self.directories.note(known.id, known.storage, Stamp::UNREACHABLE);
        }
        let node = Node { storage: register.storage, duty, ..known.clone() };
        self.nodes.insert(known.id, Arc::new(node));
        self.replace_joining_storage(known.id, register.storage);
        Ok(())
    }

    /// Replaces the node's storage id in every target replica set that includes the node.
    fn replace_joining_storage(&mut self, node: NodeId, storage: StorageId) {
        let changed = self.partitions().filter_map(|(id, _, partition)| {
            let (mut set, ack_quorum) = partition.joining.clone()?;
            set.iter_mut().find(|(member, _)| *member == node)?.1 = storage;
            let joining = Some((set, ack_quorum));
            Some((id, Partition { joining, version: self.index, ..partition.clone() }))
        });
        for (id, partition) in changed.collect::<Vec<(PartitionId, Partition)>>() {
            let owner = partition.owner();
            self.put_partition(id, partition);
            owner.into_iter().for_each(|owner| self.touch_grants(owner));
        }
    }
}
