//! The input of one pass of the elector: the metadata, the nodes' liveness and a clock reading.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Partition, PartitionId, View};

use super::Conditions;
use super::clock_reading::Reading;

/// The timeouts of the elector.
#[derive(Clone, Copy, Debug)]
pub struct ElectorRules {
    /// The time that a disconnected node has to reconnect before its partitions get other owners.
    pub reconnect: Duration,
    /// A request or proposal that had no effect is retried after this time.
    pub retry: Duration,
    /// The time that an owner has, in a handover, to complete the appends that it has admitted.
    pub drain: Duration,
    /// The time after which a lease has certainly expired.
    pub lease_over: Duration,
    /// The time that a new owner has to start serving before another is tried. It doubles with each
    /// attempt, because the owner may have much to fetch.
    pub begin: Duration,
}

/// The state of a node's session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeSession {
    pub(crate) incarnation: u64,
    pub(crate) is_connected: bool,
    pub(crate) since: Reading,
}

/// The input of one pass.
#[derive(Clone, Copy)]
pub(crate) struct ElectorInput<'s> {
    pub(crate) view: &'s View,
    pub(crate) conditions: &'s Conditions,
    pub(crate) silent: &'s BTreeSet<NodeId>,
    pub(crate) now: Reading,
    pub(crate) rules: ElectorRules,
}

impl ElectorInput<'_> {
    pub(crate) fn is_due(self, since: Reading) -> bool {
        self.now.since(since) > self.rules.retry
    }

    /// Returns whether a node can be sent a request now.
    pub(crate) fn is_live(self, sessions: &BTreeMap<NodeId, NodeSession>, id: NodeId) -> bool {
        let session = sessions.get(&id).filter(|session| session.is_connected);
        let known = self.view.node(id).filter(|node| !node.gone);
        let is_present = session
            .zip(known)
            .is_some_and(|(session, node)| session.incarnation == node.incarnation);
        is_present && !self.silent.contains(&id)
    }

    /// Returns whether a node's partitions need other owners.
    pub(crate) fn is_lost(self, sessions: &BTreeMap<NodeId, NodeSession>, id: NodeId) -> bool {
        let is_away = |session: &NodeSession| {
            !session.is_connected && self.now.since(session.since) > self.rules.reconnect
        };
        self.view.node(id).is_none_or(|node| node.gone)
            || self.silent.contains(&id)
            || sessions.get(&id).is_some_and(is_away)
    }

    pub(crate) fn is_impaired(self, id: NodeId) -> bool {
        self.conditions.impaired.contains(&id)
    }

    /// Returns whether a node should own nothing for now, although it may be a sound replica.
    pub(crate) fn cannot_serve(self, id: NodeId) -> bool {
        self.is_impaired(id) || self.conditions.unreachable_by_clients.contains(&id)
    }

    /// Returns whether a partition stores groups, and `node` and another working node cannot reach
    /// each other. The owner of such a partition calls other owners, so a quorum is not enough.
    pub(crate) fn lacks_link(
        self,
        sessions: &BTreeMap<NodeId, NodeSession>,
        node: NodeId,
        id: PartitionId,
    ) -> bool {
        let links = &self.conditions.broken_links;
        links.range((node, NodeId::of(1))..=(node, NodeId::of(NodeId::MAX))).any(|&(_, other)| {
            links.contains(&(other, node))
                && self.is_live(sessions, other)
                && !self.is_impaired(other)
        }) && self.view.stream(id.stream).is_some_and(|stream| stream.stores_groups())
    }

    /// Returns a node that has left a partition's set, and from which a member cannot fetch.
    pub(crate) fn unreached_former_member(self, partition: &Partition) -> Option<NodeId> {
        let members = &partition.descriptor.replica_set;
        let links = &self.conditions.broken_links;
        let mut former = partition.previous_sets().flat_map(|(set, _)| set).map(|it| it.0);
        former.find(|node| {
            !partition.has_replica(*node) && members.iter().any(|it| links.contains(&(it.0, *node)))
        })
    }

    /// Returns whether a node's current directory is known to be unable to acknowledge a
    /// partition's appends. A node that has not yet found a new leader is neither that nor live.
    pub(crate) fn is_unable(
        self,
        sessions: &BTreeMap<NodeId, NodeSession>,
        node: NodeId,
        id: PartitionId,
    ) -> bool {
        let has_fault =
            self.view.copy_fault(node, id).is_some() && !self.view.is_replaced(node, id);
        has_fault || self.is_lost(sessions, node) || self.is_impaired(node)
    }
}
