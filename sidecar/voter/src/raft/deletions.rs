//! The replica sets of the streams that were deleted last. The metadata forgets a stream's sets
//! with its deletion, but the deletion is complete only once those sets serve no more
//! (`PROTOCOL.md` 38). Nothing here is stored or replicated.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{
    Command, Descriptor, Duty, GROUPS_SUFFIX, OperationId, Partition, Policy, Proposal, Stream,
    StreamRole, View,
};
use uuid::Uuid;

/// How many deletions a voter remembers. It treats an older one as [`Deletion::with_unknown_sets`].
const DELETIONS_MAX: usize = 1024;
/// The lowest ack quorum with which replicas can elect an owner (`PROTOCOL.md` 24).
const SELF_ELECT_ACK_QUORUM_MIN: u8 = 2;

/// One deletion, and the nodes that have to carry it out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Deletion {
    /// The stream, and the stream of its consumer groups if it has one.
    pub(crate) streams: Vec<Uuid>,
    /// The nodes that may have a replica.
    pub(crate) holders: BTreeSet<NodeId>,
    /// The replica sets that could elect an owner, each with its ack quorum.
    electing_sets: BTreeSet<(BTreeSet<NodeId>, u8)>,
    /// The owners of the other partitions, if they would go on without the voters.
    pub(crate) settled_owners: BTreeSet<NodeId>,
}

/// A deletion as the log has it.
#[derive(Clone, Debug)]
pub(crate) struct LoggedDeletion {
    pub(crate) index: u64,
    pub(crate) operation: OperationId,
    /// The name that the stream had.
    pub(crate) name: String,
    pub(crate) deletion: Arc<Deletion>,
}

/// The deletions that this voter has applied last, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RecentDeletions(VecDeque<LoggedDeletion>);

impl Deletion {
    fn of(stream: &Stream, view: &View) -> Deletion {
        let groups = view.stream_by_name(&format!("{}{GROUPS_SUFFIX}", stream.name));
        let groups =
            groups.filter(|groups| StreamRole::of(groups.uuid.as_u128()) == StreamRole::Groups);
        let mut deletion = Deletion::default();
        for stream in [stream].into_iter().chain(groups) {
            deletion.streams.push(stream.uuid);
            stream.partitions.iter().for_each(|partition| deletion.add(partition));
        }
        deletion
    }

    /// Describes the deletion at a log index that this voter does not remember. Any node may then
    /// be an owner, and any two an ack quorum.
    pub(crate) fn with_unknown_sets(index: u64, view: &View) -> Deletion {
        let streams = view.deleted_at(index);
        if streams.is_empty() {
            return Deletion::default();
        }
        let members =
            view.nodes().filter(|node| !matches!(node.duty, Duty::Waiting | Duty::Retired));
        let holders: BTreeSet<_> = members.map(|node| node.id).collect();
        let electing_sets = [(holders.clone(), SELF_ELECT_ACK_QUORUM_MIN)].into();
        Deletion { streams, settled_owners: holders.clone(), holders, electing_sets }
    }

    fn add(&mut self, partition: &Partition) {
        self.holders.extend(partition.holders());
        // Until a term has an owner, its replicas may still follow the policy of an earlier term.
        let has_earlier_policy = partition.owner().is_none() && partition.descriptor.term > 1;
        let Descriptor { policy, replica_set, ack_quorum, .. } = &partition.descriptor;
        if *policy == Policy::SelfElect || has_earlier_policy {
            let sets = partition.open_sets().into_iter();
            for (members, ack_quorum) in sets.filter(|(set, quorum)| can_elect(set.len(), *quorum))
            {
                let nodes = members.into_iter().map(|(node, _)| node).collect();
                self.electing_sets.insert((nodes, ack_quorum));
            }
        }
        let is_settled = match policy {
            Policy::FailClosed => false,
            Policy::ServeSettled => true,
            Policy::SelfElect => !can_elect(replica_set.len(), *ack_quorum),
        };
        // A deposed owner goes on until it hears of the election.
        let deposed = partition.deposed.filter(|deposed| deposed.policy == Policy::ServeSettled);
        let owner =
            partition.owner().filter(|_| is_settled).or(deposed.map(|deposed| deposed.node));
        self.settled_owners.extend(owner);
        self.holders.extend(owner);
    }

    /// Returns the nodes that could still form an ack quorum, if the `unconfirmed` nodes have kept
    /// their replicas.
    pub(crate) fn able_to_serve(&self, unconfirmed: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let mut able = BTreeSet::new();
        for (members, ack_quorum) in &self.electing_sets {
            let left = members.intersection(unconfirmed);
            if left.clone().count() >= usize::from(*ack_quorum) {
                able.extend(left);
            }
        }
        able
    }
}

fn can_elect(members: usize, ack_quorum: u8) -> bool {
    ack_quorum >= SELF_ELECT_ACK_QUORUM_MIN && usize::from(ack_quorum) < members
}

impl LoggedDeletion {
    /// Returns the deletions that an entry proposes. `view` is the metadata before that entry.
    pub(super) fn proposed(index: u64, proposals: &[Proposal], view: &View) -> Vec<Self> {
        let deletion_of = |Proposal { operation, command }: &Proposal| {
            let Command::DeleteStream { stream, .. } = command else { return None };
            let stream = view.stream(*stream)?;
            let deletion = Arc::new(Deletion::of(stream, view));
            let name = stream.name.clone();
            Some(LoggedDeletion { index, operation: *operation, name, deletion })
        };
        proposals.iter().filter_map(deletion_of).collect()
    }
}

impl RecentDeletions {
    /// Records a proposed deletion, unless `view`, the metadata after its entry, has refused it.
    pub(super) fn record(&mut self, logged: LoggedDeletion, view: &View) {
        if logged.deletion.streams.iter().any(|stream| view.tombstone(*stream).is_none()) {
            return;
        }
        if self.0.len() == DELETIONS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(logged);
    }

    pub(crate) fn of(&self, operation: OperationId) -> Option<&LoggedDeletion> {
        self.0.iter().rfind(|logged| logged.operation == operation)
    }

    /// Returns the deletions after a log index, newest first.
    pub(crate) fn after(&self, index: u64) -> impl Iterator<Item = &LoggedDeletion> {
        self.0.iter().rev().take_while(move |logged| logged.index > index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId::of).collect()
    }

    #[test]
    fn stream_can_be_served_while_an_ack_quorum_of_any_set_is_unconfirmed() {
        let electing_sets = [(nodes(&[1, 2, 3]), 2), (nodes(&[3, 4, 5, 6, 7]), 3)].into();
        let deletion = Deletion { electing_sets, ..Deletion::default() };
        let able = |unconfirmed: &[u32]| deletion.able_to_serve(&nodes(unconfirmed));

        assert_eq!(able(&[1, 4, 5]), nodes(&[]));
        assert_eq!(able(&[1, 2, 4]), nodes(&[1, 2]));
        assert_eq!(able(&[3, 4, 5]), nodes(&[3, 4, 5]));
    }
}
