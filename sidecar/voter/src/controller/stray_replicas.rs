//! Decides when a stray replica, which no replica set needs any more, may be deleted.
//!
//! Every four leases, a node reports the partitions that it stores but does not own, at about 20
//! bytes each. The leader orders a removal if the current term excludes that node, the set has
//! settled, no learner is joining, and every member has a session and is not offline. A single
//! notification would miss a node that is down, and the node's own descriptor may be stale and does
//! not show whether the set has settled.

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Partition, Reason};

/// Returns whether the replica on `node` may be deleted: no set that contains it can still commit,
/// no learner is joining, and every member is online. Until then it may hold records that a member
/// lacks.
///
/// After an unclean election the old replicas are kept, because they may hold the lost records.
pub(crate) fn is_stray(
    partition: &Partition,
    node: NodeId,
    is_online: impl Fn(NodeId) -> bool,
) -> bool {
    let is_steady = partition.owner().is_some()
        && partition.open_sets().len() == 1
        && partition.joining.is_none()
        && partition.must_ask.is_none();
    let sets = partition.history.iter().rev().map(|past| &past.reason);
    let made_by =
        sets.into_iter().find(|it| matches!(it, Reason::ReplicasChanged | Reason::LossAccepted));
    let is_steady = is_steady && made_by != Some(&Reason::LossAccepted);
    let mut members = partition.descriptor.replica_set.iter().map(|(member, _)| *member);
    is_steady && members.all(|member| member != node && is_online(member))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use palisade_engine::Epoch;
    use palisade_engine::id::StorageId;
    use palisade_sidecar_metadata::state::{Descriptor, Election, Policy};

    use super::*;

    /// Builds a partition whose replica has moved from node 1 to node 4, in a settled term.
    fn moved() -> Partition {
        let set =
            |nodes: [u32; 3]| nodes.map(|node| (NodeId::of(node), StorageId(node.into()))).to_vec();
        let descriptor = Descriptor {
            term: 2,
            replica_set: set([2, 3, 4]),
            ack_quorum: 2,
            seal_sets: vec![(set([1, 2, 3]), 2)],
            policy: Policy::ServeSettled,
            loss_generation: 0,
            successors: vec![],
        };
        Partition {
            descriptor,
            epoch: Epoch::named(2, NodeId::of(2)),
            incarnation: 1,
            version: 1,
            history: VecDeque::new(),
            is_settled: true,
            start: None,
            deposed: None,
            wanted: None,
            must_ask: None,
            preferred: None,
            joining: None,
        }
    }

    #[test]
    fn replica_is_stray_once_the_new_set_is_settled_and_online() {
        let all = |_| true;
        assert!(is_stray(&moved(), NodeId::of(1), all));
        assert!(!is_stray(&moved(), NodeId::of(3), all), "it is a member");

        assert!(!is_stray(&moved(), NodeId::of(1), |node| node != NodeId::of(4)));
        let mut later = Partition { is_settled: false, ..moved() };
        assert!(!is_stray(&later, NodeId::of(1), all));
        // A term with the same replica set as the previous one is never marked as settled.
        later.descriptor.seal_sets = vec![(later.descriptor.replica_set.clone(), 2)];
        assert!(is_stray(&later, NodeId::of(1), all));
        let epoch = later.epoch;
        let evidence = String::new();
        later.history.push_back(Election {
            epoch,
            reason: Reason::LossAccepted,
            evidence,
            index: 9,
        });
        assert!(!is_stray(&later, NodeId::of(1), all), "it may hold the lost records");
        let electing = Partition { epoch: Epoch::promise_of(2), ..moved() };
        assert!(!is_stray(&electing, NodeId::of(1), all));
        let joining = Some((vec![(NodeId::of(1), StorageId(0))], 1));
        assert!(!is_stray(&Partition { joining, ..moved() }, NodeId::of(1), all));
    }
}
