//! The commands of metadata layout 10.

use crate::state::placement::count_hosts;
use crate::state::replication::{GROUP_REPLICAS, majority_of};
use crate::state::transactions::NodeVersions;
use crate::state::{
    CreateStream, Done, Duty, Node, NodeId, Policy, Refusal, StreamKind, StreamRole,
    StreamSettings, TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM, View,
};
use crate::wire::version::VERSION_17;

impl View {
    /// Puts the layout in force, with all earlier ones.
    pub(super) fn begin_versions(&mut self) -> &mut NodeVersions {
        self.begin_reconciling();
        self.safeguards.get_or_insert_default();
        self.versions.get_or_insert_default()
    }

    pub(super) fn note_version(&mut self, node: NodeId, incarnation: u64, version: u8) -> Done {
        let is_current = self.node(node).is_some_and(|node| node.incarnation == incarnation);
        let versions = self.begin_versions();
        if is_current {
            versions.0.insert(node, (incarnation, version));
        }
        Done::Nothing
    }

    pub(super) fn create_coordinators(&mut self) -> Result<Done, Refusal> {
        if self.has_transactions() {
            return Ok(Done::Nothing);
        }
        // A node that waits to be admitted is refused later, if it is too old.
        let is_member = |node: &&Node| !matches!(node.duty, Duty::Retired | Duty::Waiting);
        let is_old = |node: &&Node| self.wire_version(node) < Some(VERSION_17);
        if let Some(old) = self.nodes().filter(is_member).find(is_old) {
            return Err(Refusal::NodeTooOld { name: old.name.clone() });
        }
        let hosts = self.lasting_nodes().map(|node| self.location(node.id));
        let replicas = count_hosts(hosts, GROUP_REPLICAS).max(1);
        let create = CreateStream {
            name: TRANSACTIONS_STREAM.to_owned(),
            kind: StreamKind::Log,
            partitions: TRANSACTION_PARTITIONS,
            replicas,
            ack_quorum: majority_of(replicas),
            // Records follow their own stream's policy, so the coordinators must stop last.
            policy: if replicas == GROUP_REPLICAS {
                Policy::SelfElect
            } else {
                Policy::ServeSettled
            },
            settings: StreamSettings::default(),
        };
        self.check_create(&create)?;
        let partitions = self.first_terms(&create)?;
        let stream = self.insert_stream(&create, partitions, StreamRole::Groups);
        Ok(Done::StreamCreated { stream })
    }
}
