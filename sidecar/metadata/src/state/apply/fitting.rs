//! Fits the streams that have named no replicas or no policy to the cluster's hosts (metadata
//! layout 11). This changes only what a stream declares. The reconciler then moves the records.

use std::sync::Arc;

use uuid::Uuid;

use super::REPLICAS_MAX;
use crate::state::placement::count_hosts;
use crate::state::replication::{GROUP_REPLICAS, majority_of};
use crate::state::{
    AUTOMATIC_POLICY_LABEL, AlterStream, Done, Duty, Labelled, Partition, PartitionId, Policy,
    REPLICAS_TARGET_LABEL, Reason, Refusal, Stream, TRANSACTIONS_STREAM, View,
};

/// The numbers of hosts that decide how many replicas a stream can have.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Hosts {
    /// Those that can receive a replica now.
    live: u8,
    /// Those that hold replicas in the long run, even if they are down now.
    lasting: u8,
}

impl View {
    /// Marks which existing streams follow the hosts, when the cluster gets its defaults.
    pub(in crate::state) fn mark_followers_of_hosts(&mut self) {
        // Until then, a stream kept its label when an operator named a policy.
        let is_named = |stream: &&Stream| {
            stream.policy != Policy::default_for(stream.replicas, stream.ack_quorum)
                && !self.is_restoring(stream.uuid)
        };
        let named: Vec<_> = self.streams().filter(is_named).map(|stream| stream.uuid).collect();
        for uuid in named {
            self.remove_label(uuid, AUTOMATIC_POLICY_LABEL);
        }
        // Nobody has chosen the count of coordinators that began on fewer than three hosts.
        if let Some(stream) = self.stream_by_name(TRANSACTIONS_STREAM)
            && stream.stores_transactions()
            && stream.replicas < GROUP_REPLICAS
            && stream.has_majority_quorum()
        {
            self.let_coordinators_follow_hosts(stream.uuid, stream.replicas);
        }
        self.fit_all_streams();
    }

    /// Makes a change to a node, and fits the streams if that has changed the numbers of hosts.
    pub(super) fn change_node(
        &mut self,
        change: impl FnOnce(&mut View) -> Result<Done, Refusal>,
    ) -> Result<Done, Refusal> {
        let before = self.has_defaults().then(|| self.hosts());
        let done = change(self)?;
        if before.is_some_and(|before| before != self.hosts()) {
            self.fit_all_streams();
        }
        Ok(done)
    }

    /// Fits one stream whose labels may have changed.
    pub(super) fn fit_stream(&mut self, uuid: Uuid) {
        if self.has_defaults() {
            self.fit_to(uuid, self.hosts());
        }
    }

    /// Alters a stream for an operator. A named policy permanently replaces an automatic one.
    pub(super) fn alter_for_operator(&mut self, alter: &AlterStream) -> Result<Done, Refusal> {
        if let Some(stream) = self.stream(alter.stream).filter(|_| self.has_defaults()) {
            let differs = |new: Option<u64>, old| new.is_some_and(|new| new != old);
            // A restore withholds the limits and the policy until its stream is whole.
            if differs(alter.retention_bytes, stream.settings.retention_bytes)
                || differs(alter.retention_ms, stream.settings.retention_ms)
                || alter.policy.is_some_and(|policy| policy != stream.policy)
            {
                self.check_not_restoring(stream)?;
            }
        }
        let stream = self.stream(alter.stream).filter(|stream| self.has_automatic_policy(stream));
        let automatic = stream
            .map(|stream| Policy::default_for(stream.replicas, stream.ack_quorum))
            .filter(|policy| stream.is_some_and(|stream| stream.policy != *policy));
        let policy = alter.policy.or(automatic);
        let done = self.alter_with_groups(&AlterStream { policy, ..alter.clone() })?;
        if alter.policy.is_some() {
            self.remove_label(alter.stream, AUTOMATIC_POLICY_LABEL);
        }
        Ok(done)
    }

    /// Removes a label without fitting the stream, if layout 11 is in force.
    pub(super) fn remove_label(&mut self, stream: Uuid, label: &str) {
        let labelled = Labelled::Stream(stream);
        if let Some(mut labels) = self.labels(labelled).filter(|_| self.has_defaults()).cloned()
            && labels.remove(label).is_some()
        {
            self.labels.get_or_insert_default().set(labelled, labels);
        }
    }

    fn hosts(&self) -> Hosts {
        let live = self.nodes().filter(|node| !node.gone && node.duty == Duty::Serving);
        Hosts {
            live: count_hosts(live.map(|node| self.location(node.id)), REPLICAS_MAX),
            lasting: self.lasting_hosts(REPLICAS_MAX),
        }
    }

    fn fit_all_streams(&mut self) {
        let hosts = self.hosts();
        let labelled = self.labels.iter().flat_map(|all| all.streams_with(REPLICAS_TARGET_LABEL));
        for uuid in labelled.map(|(uuid, _)| uuid).collect::<Vec<_>>() {
            self.fit_to(uuid, hosts);
        }
    }

    fn fit_to(&mut self, uuid: Uuid, hosts: Hosts) {
        // A successor that elects itself would not know that a restore has closed the stream.
        let Some(stream) = self.stream(uuid).filter(|_| !self.is_restoring(uuid)) else { return };
        let replicas = self.fitting_replicas(stream, hosts);
        let is_resized = replicas != stream.replicas;
        let ack_quorum = if is_resized {
            stream.ack_quorum_for(replicas).max(majority_of(replicas))
        } else {
            stream.ack_quorum
        };
        let policy = if self.has_automatic_policy(stream) {
            Policy::default_for(replicas, ack_quorum)
        } else {
            stream.policy
        };
        if !is_resized && policy == stream.policy {
            return;
        }
        let least = (replicas + 1 - ack_quorum).min(ack_quorum);
        let min_replicas = if is_resized && stream.stores_transactions() {
            coordinators_minimum(replicas)
        } else {
            self.min_replicas(uuid).filter(|min| (least..ack_quorum).contains(min))
        };
        let groups = self.groups_of(stream).map(|groups| groups.uuid);
        for uuid in [uuid].into_iter().chain(groups) {
            let fitted = Arc::make_mut(self.streams.get_mut(&uuid).expect("looked up above"));
            fitted.replicas = replicas;
            fitted.ack_quorum = ack_quorum;
            fitted.policy = policy;
            fitted.version = self.index;
            self.set_min_replicas(uuid, min_replicas);
            self.start_terms_for_policy(uuid);
        }
    }

    /// A stream grows only onto live hosts, and shrinks only when an operator empties a host.
    fn fitting_replicas(&self, stream: &Stream, hosts: Hosts) -> u8 {
        let Some(target) = self.replicas_target(stream) else { return stream.replicas };
        let quorum = if stream.has_majority_quorum() { 0 } else { stream.ack_quorum };
        let has_named_self_elect =
            stream.policy == Policy::SelfElect && !self.has_automatic_policy(stream);
        // Only an operator may leave a single copy, or too few for a named quorum or policy.
        let fewest = if has_named_self_elect { (quorum + 1).max(3) } else { quorum.max(2) };
        let kept = stream.replicas.min(hosts.lasting.max(fewest));
        kept.max(hosts.live.min(target))
    }

    /// A policy takes effect with a partition's next term. This starts one wherever the reconciler
    /// will not, because the partition already has its replicas.
    fn start_terms_for_policy(&mut self, uuid: Uuid) {
        let stream = Arc::clone(self.streams.get(&uuid).expect("the caller looked it up"));
        for (index, partition) in (0..).zip(&stream.partitions) {
            let id = PartitionId { stream: uuid, index };
            if self.lacks_only_policy(id, &stream, partition)
                && self.check_can_elect(partition, None).is_ok()
                && let Ok(next) = self.next_term(id)
            {
                self.begin_term(id, next, Reason::Requested, None);
            }
        }
    }

    fn lacks_only_policy(&self, id: PartitionId, stream: &Stream, partition: &Partition) -> bool {
        let mut descriptor = partition.descriptor.clone();
        descriptor.follow(stream.policy);
        let members = descriptor.replica_set.len();
        descriptor.policy != partition.descriptor.policy
            && partition.joining.is_none()
            && partition.must_ask.is_none()
            && self
                .replication(id, stream)
                .is_some_and(|wanted| members == usize::from(wanted.replicas))
    }
}

/// Either of a pair of coordinators continues alone, so that they outlive every stream that
/// survives a host. No acknowledged decision depends on that one disk, because a producer gets its
/// answer only after every participant has committed the transaction's end.
pub(super) fn coordinators_minimum(replicas: u8) -> Option<u8> {
    (replicas == 2).then_some(1)
}
