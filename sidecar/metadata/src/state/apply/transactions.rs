//! Creates the stream of the transaction coordinators, and records the nodes' wire versions.

use palisade_engine::id::NodeId;
use uuid::Uuid;

use super::fitting::coordinators_minimum;
use crate::state::replication::{GROUP_REPLICAS, majority_of};
use crate::state::{
    AUTOMATIC_POLICY_LABEL, CreateStream, Done, Duty, Labelled, Node, Policy,
    REPLICAS_TARGET_LABEL, Refusal, StreamKind, StreamRole, StreamSettings, TRANSACTION_PARTITIONS,
    TRANSACTIONS_STREAM, View,
};

/// The first wire version whose nodes can follow a log with transactions.
const TRANSACTIONS_VERSION: u8 = 17;

impl View {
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
        let is_old = |node: &&Node| self.wire_version(node) < Some(TRANSACTIONS_VERSION);
        if let Some(old) = self.nodes().filter(is_member).find(is_old) {
            return Err(Refusal::NodeTooOld { name: old.name.clone() });
        }
        let replicas = self.lasting_hosts(GROUP_REPLICAS).max(1);
        let create = CreateStream {
            name: TRANSACTIONS_STREAM.to_owned(),
            kind: StreamKind::Log,
            partitions: TRANSACTION_PARTITIONS,
            replicas,
            ack_quorum: majority_of(replicas),
            // Records follow their own stream's policy, so the coordinators must stop last.
            policy: Policy::default_for(replicas, majority_of(replicas)),
            settings: StreamSettings::default(),
        };
        self.check_create(&create)?;
        let partitions = self.first_terms(&create)?;
        let stream = self.insert_stream(&create, partitions, StreamRole::Groups);
        if self.has_defaults() {
            self.let_coordinators_follow_hosts(stream, replicas);
        }
        Ok(Done::StreamCreated { stream })
    }

    pub(super) fn let_coordinators_follow_hosts(&mut self, stream: Uuid, replicas: u8) {
        let mut labels = self.labels(Labelled::Stream(stream)).cloned().unwrap_or_default();
        labels.insert(REPLICAS_TARGET_LABEL.to_owned(), GROUP_REPLICAS.to_string());
        labels.insert(AUTOMATIC_POLICY_LABEL.to_owned(), String::new());
        self.labels.get_or_insert_default().set(Labelled::Stream(stream), labels);
        self.set_min_replicas(stream, coordinators_minimum(replicas));
    }
}
