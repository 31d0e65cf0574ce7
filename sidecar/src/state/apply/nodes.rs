//! Nodes: registration, runs, and who is gone.

use std::sync::Arc;

use super::{NODES_MAX, WAITING_MAX, check_limit, check_version};
use crate::state::command::RegisterNode;
use crate::state::id::NodeId;
use crate::state::name;
use crate::state::node::{Duty, Node};
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::stream::Reason;
use crate::state::view::View;
use crate::state::{ADMISSION, MANUAL};

impl RegisterNode {
    /// Refuses a name, rack or address that breaks its rule.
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
        let (id, is_new_run) = match &known {
            None => {
                check_limit("nodes", self.nodes.len(), NODES_MAX)?;
                if self.admits_by_hand() {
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
                None if self.admits_by_hand() => Duty::Waiting,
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
        if is_new_run {
            self.begin_run(id);
        }
        let cluster = self.cluster.unwrap_or_default();
        Ok(Done::NodeRegistered { node: id, cluster })
    }

    pub(super) fn admits_by_hand(&self) -> bool {
        self.config.get(ADMISSION).is_some_and(|entry| entry.value == MANUAL)
    }

    /// A new id, or the one the node had: voters that were lost gave it out, and a new lineage leaves such ids out.
    fn next_node_id(&mut self, known_as: Option<NodeId>) -> NodeId {
        let is_free =
            |id: &NodeId| (1..=self.node_id_last).contains(&id.0) && self.node(*id).is_none();
        if let Some(kept) = known_as.filter(is_free) {
            return kept;
        }
        self.node_id_last += 1;
        NodeId(self.node_id_last)
    }

    /// An epoch belongs to one run of a node (`PROTOCOL.md` 3): what the run before owned needs new terms. With one
    /// replica that is the whole election.
    pub(super) fn begin_run(&mut self, node: NodeId) {
        for id in self.owned_by(node) {
            // A partition out of terms stays in its last epoch, which the new run is not granted.
            let _ = self.take_term(id, Reason::NewIncarnation);
        }
    }

    /// Only a drained node that holds nothing is retired: its copies would be missed, and it comes back as nobody.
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
        let found = self.live_run(id)?.0;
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

    /// The latest run of a node, and whether it is gone.
    pub(super) fn live_run(&self, id: NodeId) -> Result<(u64, bool), Refusal> {
        let node = self.node(id).ok_or_else(|| Refusal::NodeNotFound { name: id.to_string() })?;
        Ok((node.incarnation, node.gone))
    }
}
