//! Names the leader in a refusal, which saves the client a Metadata request (KIP-951).

use std::collections::BTreeMap;

use palisade_sidecar::{RoutingTable, StreamRoute};

use crate::cluster::listener::Listener;
use crate::cluster::{Cluster, Endpoint, Leader};
use crate::wire::ErrorCode;

/// The leaders that one response names.
pub(super) struct LeaderHints<'a> {
    cluster: &'a Cluster,
    listener: &'a Listener,
    endpoints: BTreeMap<i32, Endpoint>,
}

impl<'a> LeaderHints<'a> {
    pub(super) fn new(cluster: &'a Cluster, listener: &'a Listener) -> LeaderHints<'a> {
        LeaderHints { cluster, listener, endpoints: BTreeMap::new() }
    }

    /// Returns the leader of a partition that was answered with `code`, if that helps the client.
    pub(super) fn leader(
        &mut self,
        code: ErrorCode,
        find: impl FnOnce(&RoutingTable) -> Option<&StreamRoute>,
        index: i32,
    ) -> Option<Leader> {
        let is_elsewhere = match code {
            ErrorCode::NOT_LEADER_OR_FOLLOWER => true,
            ErrorCode::FENCED_LEADER_EPOCH => false,
            _ => return None,
        };
        let table = self.cluster.table();
        let leader = self.cluster.leader(find(&table)?, index.cast_unsigned())?;
        let node = table.node(leader.leader_id.cast_unsigned())?;
        if is_elsewhere && node.id == self.cluster.id {
            return None;
        }
        self.endpoints.insert(leader.leader_id, self.cluster.broker(node, self.listener)?);
        Some(leader)
    }

    pub(super) fn into_endpoints(self) -> Vec<Endpoint> {
        self.endpoints.into_values().collect()
    }
}
