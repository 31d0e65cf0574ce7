//! Node commands: registration, duties, and declaring a node gone.

use std::sync::Arc;

use palisade_engine::id::NodeId;

use super::{NODES_MAX, WAITING_MAX, check_limit, check_version};
use crate::state::command::RegisterNode;
use crate::state::name;
use crate::state::node::{Duty, Node};
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::stream::Reason;
use crate::state::view::View;
use crate::state::{ADMISSION, MANUAL};

impl RegisterNode {
    /// Rejects an invalid name, rack or address.
    pub(super) fn check(&self) -> Result<(), Refusal> {
        name::check_node_name(&self.name)?;
        name::check_rack(&self.rack)?;
        name::check_address(&self.data_address)?;
        name::check_address(&self.admin_address)
    }
}

impl View {
    pub(super) fn register_node(&mut self, register: &RegisterNode) -> Result<Done, Refusal> {
        register.check()?;
        let known = self.node_by_name(&register.name).cloned();
        let (id, is_new_incarnation) = match &known {
            None => {
                check_limit("nodes", self.nodes.len(), NODES_MAX)?;
                // Each recovery of the metadata skips ids.
                check_limit("node ids", self.node_id_last as usize, NodeId::MAX.into())?;
                if self.has_manual_admission() {
                    let waiting = self.nodes().filter(|node| node.duty == Duty::Waiting).count();
                    check_limit("nodes that wait to be admitted", waiting, WAITING_MAX)?;
                }
                (self.next_node_id(register.known_as), false)
            }
            Some(node) if node.storage != register.storage => {
                return Err(Refusal::OtherStorage { name: register.name.clone() });
            }
            Some(node) if node.duty == Duty::Retired => {
                return Err(Refusal::NodeRetired { name: register.name.clone() });
            }
            Some(node) if register.incarnation < node.incarnation => {
                return Err(Refusal::StaleIncarnation {
                    given: register.incarnation,
                    found: node.incarnation,
                });
            }
            Some(node) => (node.id, register.incarnation > node.incarnation),
        };
        let mut node = Node {
            id,
            name: register.name.clone(),
            rack: register.rack.clone(),
            incarnation: register.incarnation,
            storage: register.storage,
            data_address: register.data_address.clone(),
            admin_address: register.admin_address.clone(),
            gone: false,
            version: known.as_ref().map_or(self.index, |known| known.version),
            grants_index: known.as_ref().map_or(self.index, |known| known.grants_index),
            duty: match &known {
                Some(known) => known.duty,
                None if self.has_manual_admission() => Duty::Waiting,
                None => Duty::Serving,
            },
            opened: known.as_ref().map_or(0, |known| known.opened),
        };
        if known.as_ref() != Some(&node) {
            node.version = self.index;
            self.derived.nodes_index = self.index;
            self.derived.node_by_name.insert(node.name.clone(), id);
            self.derived.note_node(&node);
            self.nodes.insert(id, Arc::new(node));
        }
        // Lost voters have admitted this node, and may have given it partitions.
        let is_stranger = known.is_none_or(|known| known.duty == Duty::Waiting);
        let is_recovered = self.has_defaults() && !self.recoveries.is_empty();
        if is_stranger && is_recovered && register.known_as.is_some() {
            self.unclaimed.expect(id);
        }
        if is_new_incarnation {
            self.begin_incarnation(id);
        }
        let cluster = self.cluster.unwrap_or_default();
        Ok(Done::NodeRegistered { node: id, cluster })
    }

    pub(super) fn has_manual_admission(&self) -> bool {
        self.config.get(ADMISSION).is_some_and(|entry| entry.value == MANUAL)
    }

    /// Returns the node's previous id if it is free, and otherwise a new id. Lost voters may have
    /// assigned the previous id, and a new lineage skips that range.
    fn next_node_id(&mut self, known_as: Option<NodeId>) -> NodeId {
        let is_free =
            |id: &NodeId| (1..=self.node_id_last).contains(&id.get()) && self.node(*id).is_none();
        if let Some(kept) = known_as.filter(is_free) {
            return kept;
        }
        self.node_id_last += 1;
        NodeId::of(self.node_id_last)
    }

    /// Starts a new term for every partition that the node's previous incarnation owned, because an
    /// epoch is bound to one incarnation (`PROTOCOL.md` 3). With one replica, this completes the
    /// election.
    pub(super) fn begin_incarnation(&mut self, node: NodeId) {
        for id in self.owned_by(node) {
            // A partition that is out of terms stays in its last epoch, which is not granted to the
            // new incarnation.
            let _ = self.start_next_term(id, Reason::NewIncarnation);
        }
    }

    /// Only a drained node without replicas can be retired, because a retired node cannot return
    /// with its data.
    pub(super) fn set_duty(
        &mut self,
        id: NodeId,
        duty: Duty,
        expected: Option<u64>,
    ) -> Result<Done, Refusal> {
        let node = self.node(id).ok_or_else(|| Refusal::NodeNotFound { name: id.to_string() })?;
        check_version(expected, node.version)?;
        let name = node.name.clone();
        let replicas = self.replica_count(id);
        match (node.duty, duty) {
            (Duty::Retired, Duty::Retired) => return Ok(Done::Nothing),
            (Duty::Serving | Duty::Drained | Duty::Emptying, Duty::Waiting) => {
                return Err(Refusal::NodeAdmitted { name });
            }
            (Duty::Retired, _) => return Err(Refusal::NodeRetired { name }),
            (Duty::Serving, Duty::Retired) => return Err(Refusal::NodeInUse { name, replicas }),
            (_, Duty::Retired) if replicas > 0 => {
                return Err(Refusal::NodeInUse { name, replicas });
            }
            _ => {}
        }
        let index = self.index;
        let node = self.nodes.get_mut(&id).map(Arc::make_mut).expect("looked up above");
        if node.duty != duty {
            node.duty = duty;
            node.version = index;
            self.derived.nodes_index = index;
            self.derived.note_node(node);
        }
        Ok(Done::Nothing)
    }

    pub(super) fn node_gone(&mut self, id: NodeId, incarnation: u64) -> Result<Done, Refusal> {
        let found = self.latest_incarnation(id)?.0;
        if found != incarnation {
            return Err(Refusal::StaleIncarnation { given: incarnation, found });
        }
        let index = self.index;
        let node = self.nodes.get_mut(&id).map(Arc::make_mut).expect("looked up above");
        if !node.gone {
            node.gone = true;
            node.version = index;
            self.derived.nodes_index = index;
            self.derived.note_node(node);
        }
        Ok(Done::Nothing)
    }

    /// Returns the node's latest incarnation and whether it is gone.
    pub(super) fn latest_incarnation(&self, id: NodeId) -> Result<(u64, bool), Refusal> {
        let node = self.node(id).ok_or_else(|| Refusal::NodeNotFound { name: id.to_string() })?;
        Ok((node.incarnation, node.gone))
    }
}
