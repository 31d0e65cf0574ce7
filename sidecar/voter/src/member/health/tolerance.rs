//! Answers "what does the next failure stop?" from the replicas that are in sync. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Partition, PartitionId, Stream, View};
use palisade_sidecar_metadata::status::Tolerance;
use palisade_sidecar_metadata::wire::routes::OutOfSync;

const NAMED_NODES_MAX: usize = 16;

/// A failure domain. A node's wider domains default to its narrower ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Domain<'v> {
    Node(NodeId),
    Host(&'v str),
    Rack(&'v str),
}

/// Calculates tolerances for one state of the cluster.
pub(super) struct Calculator<'v> {
    view: &'v View,
    out_of_sync: OutOfSync,
    /// The result for each list of replicas and number needed. Partitions share few such lists.
    known: BTreeMap<(Vec<NodeId>, usize), [usize; 3]>,
}

impl<'v> Calculator<'v> {
    pub(super) fn new(view: &'v View, out_of_sync: OutOfSync) -> Calculator<'v> {
        Calculator { view, out_of_sync, known: BTreeMap::new() }
    }

    pub(super) fn of_stream(&mut self, stream: &Stream) -> Tolerance {
        let each = (0..).zip(&stream.partitions).map(|(index, partition)| {
            self.of_partition(PartitionId { stream: stream.uuid, index }, stream, partition)
        });
        let failures = least(each);
        Tolerance::new(stream, failures, self.not_in_sync(stream))
    }

    fn not_in_sync(&self, stream: &Stream) -> Vec<String> {
        let mut nodes = BTreeSet::new();
        for (index, partition) in (0..).zip(&stream.partitions) {
            let key = (stream.uuid.as_u128(), index);
            let owner = partition.owner().map(NodeId::get);
            // A member that a fallback has left out is in the target.
            let learners = partition.joining.iter().flat_map(|(set, _)| set);
            for member @ (node, _) in partition.descriptor.replica_set.iter().chain(learners) {
                if !self.view.is_present(*member)
                    || self.out_of_sync.contains(node.get(), key, owner)
                {
                    nodes.insert(*node);
                }
            }
        }
        nodes.into_iter().take(NAMED_NODES_MAX).map(|node| self.view.node_name(node)).collect()
    }

    /// Returns the failures of nodes, of hosts and of racks that a partition survives.
    pub(super) fn of_partition(
        &mut self,
        id: PartitionId,
        stream: &Stream,
        partition: &Partition,
    ) -> [usize; 3] {
        let view = self.view;
        let key = (id.stream.as_u128(), id.index);
        let owner = partition.owner().map(NodeId::get);
        let own = (&partition.descriptor.replica_set, view.replicas_needed(id, stream, partition));
        let previous = partition.previous_sets().map(|(set, ack_quorum)| {
            (set, (set.len() + 1).saturating_sub(usize::from(*ack_quorum)))
        });
        least(previous.chain([own]).map(|(set, needed)| {
            let present = set.iter().filter(|it| view.is_present(**it)).map(|it| it.0);
            let in_sync = present.filter(|it| !self.out_of_sync.contains(it.get(), key, owner));
            *self.known.entry((in_sync.collect(), needed)).or_insert_with_key(|(nodes, _)| {
                std::array::from_fn(|kind| {
                    survived(nodes.iter().map(|it| domains(view, *it)[kind]), needed)
                })
            })
        }))
    }
}

fn least(each: impl Iterator<Item = [usize; 3]>) -> [usize; 3] {
    each.fold([usize::MAX; 3], |least, own| std::array::from_fn(|kind| least[kind].min(own[kind])))
}

fn domains(view: &View, node: NodeId) -> [Domain<'_>; 3] {
    let location = view.location(node);
    let host =
        if location.host.is_empty() { Domain::Node(node) } else { Domain::Host(location.host) };
    [
        Domain::Node(node),
        host,
        if location.rack.is_empty() { host } else { Domain::Rack(location.rack) },
    ]
}

/// Counts the domains that can fail, the largest first, before fewer than `needed` replicas remain.
fn survived<'v>(replicas: impl Iterator<Item = Domain<'v>>, needed: usize) -> usize {
    let mut sizes = BTreeMap::<_, usize>::new();
    replicas.for_each(|domain| *sizes.entry(domain).or_default() += 1);
    let mut sizes = Vec::from_iter(sizes.into_values());
    sizes.sort_by_key(|size| *size);
    (1..sizes.len()).filter(|left| sizes[..*left].iter().sum::<usize>() >= needed).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_domains_fail_first() {
        let survives = |racks: &str, needed| survived(racks.split(' ').map(Domain::Rack), needed);

        assert_eq!([survives("a b c", 2), survives("a a b", 2), survives("a", 2)], [1, 0, 0]);
        assert_eq!([survives("a b c d e", 3), survives("a a b b c", 3)], [2, 1]);
    }
}
