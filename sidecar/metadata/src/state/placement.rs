//! Deterministic placement of owners and replicas.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use palisade_engine::id::NodeId;

/// Chooses an owner for each of `partitions`. `nodes` yields each node with the number of
/// partitions that it already owns. The least loaded node wins, then the lowest id. The result is
/// empty if there are no nodes.
pub(crate) fn spread(partitions: u32, nodes: impl Iterator<Item = (NodeId, usize)>) -> Vec<NodeId> {
    let mut by_load: BinaryHeap<_> = nodes.map(|(node, owned)| Reverse((owned, node))).collect();
    (0..partitions)
        .map_while(|_| {
            let mut least = by_load.peek_mut()?;
            let Reverse((owned, node)) = &mut *least;
            *owned += 1;
            Some(*node)
        })
        .collect()
}

/// A node's failure domains. An empty name is a domain that no other node shares.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Location<'a> {
    /// The node's machine.
    pub host: &'a str,
    /// The node's rack.
    pub rack: &'a str,
}

impl<'a> Location<'a> {
    /// Returns the location with these names.
    #[must_use]
    pub fn new(host: &'a str, rack: &'a str) -> Location<'a> {
        Location { host, rack }
    }

    /// The placement rule. Returns how many of a partition's other replicas share this rack, which
    /// should be few, or `None` if one shares this host, which is not allowed.
    pub fn crowding(self, others: impl IntoIterator<Item = Location<'a>>) -> Option<usize> {
        let shares = |own: &str, other: &str| !own.is_empty() && own == other;
        others.into_iter().try_fold(0, |count, other| {
            (!shares(self.host, other.host))
                .then(|| count + usize::from(shares(self.rack, other.rack)))
        })
    }
}

/// Counts the distinct hosts, up to `enough`.
pub(super) fn count_hosts<'a>(locations: impl Iterator<Item = Location<'a>>, enough: u8) -> u8 {
    let mut seen = BTreeSet::new();
    locations
        .filter(|it| it.host.is_empty() || seen.insert(it.host))
        .take(enough.into())
        .map(|_| 1)
        .sum()
}

/// A node that may receive replicas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate<'r> {
    pub(crate) node: NodeId,
    pub(crate) location: Location<'r>,
    /// The node is down or drained, and is chosen only if no other can be.
    pub(crate) is_away: bool,
    /// The number of partitions that the node owns.
    pub(crate) owned: usize,
    /// The number of replicas on the node.
    pub(crate) replicas: u32,
}

/// Chooses the replica set of each new partition. [`spread`] picks the owner. Each further replica
/// goes to the node that shares a rack with the fewest chosen nodes, then to the one with the
/// fewest replicas. Ties break differently for each partition, so that one node's partitions fail
/// over to many nodes.
///
/// A set is shorter than `replicas` only if there are too few hosts.
pub(crate) fn place(partitions: u32, replicas: u8, candidates: &[Candidate]) -> Vec<Vec<NodeId>> {
    let owners = spread(
        partitions,
        candidates.iter().filter(|it| !it.is_away).map(|it| (it.node, it.owned)),
    );
    let places: BTreeMap<NodeId, usize> =
        candidates.iter().enumerate().map(|(place, eligible)| (eligible.node, place)).collect();
    let mut load: Vec<u32> = candidates.iter().map(|eligible| eligible.replicas).collect();
    let mut sets = Vec::with_capacity(owners.len());
    for (number, owner) in (0u64..).zip(owners) {
        let mut chosen = vec![places[&owner]];
        load[places[&owner]] += 1;
        while chosen.len() < usize::from(replicas) {
            let free = (0..candidates.len()).filter(|place| !chosen.contains(place));
            let ranked = free.filter_map(|place| {
                let eligible = &candidates[place];
                let crowding =
                    eligible.location.crowding(chosen.iter().map(|it| candidates[*it].location))?;
                let tie = mix64(number << 32 | u64::from(eligible.node.get()));
                Some((eligible.is_away, crowding, load[place], tie, place))
            });
            let Some((.., best)) = ranked.min() else { break };
            load[best] += 1;
            chosen.push(best);
        }
        sets.push(chosen.into_iter().map(|place| candidates[place].node).collect());
    }
    sets
}

/// The finaliser of SplitMix64: a bijection that spreads every bit.
pub(super) fn mix64(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn loads_differ_by_at_most_one_where_they_were_equal(
            partitions in 0u32..500,
            nodes in 1u32..40,
        ) {
            let placed = spread(partitions, (1..=nodes).map(|id| (NodeId::of(id), 7)));

            prop_assert_eq!(placed.len(), partitions as usize);
            let count = |id| placed.iter().filter(|node| node.get() == id).count();
            let most = (1..=nodes).map(count).max().unwrap();
            let least = (1..=nodes).map(count).min().unwrap();
            prop_assert!(most - least <= 1);
        }
    }

    proptest! {
        #[test]
        fn sets_have_distinct_nodes_in_as_many_racks_as_possible(
            partitions in 1u32..60,
            replicas in 1u8..6,
            racks in prop::collection::vec(0usize..4, 5..12),
        ) {
            let names = ["", "a", "b", "c"];
            let candidates: Vec<Candidate> = (1..)
                .zip(&racks)
                .map(|(id, rack)| {
                    let location = Location::new("", names[*rack]);
                Candidate { node: NodeId::of(id), location, is_away: false, owned: 0, replicas: 0 }
                })
                .collect();
            // A node without a rack is its own failure domain.
            let domain = |node: &NodeId| match racks[node.get() as usize - 1] {
                0 => 10 + node.get() as usize,
                rack => rack,
            };
            let domains: BTreeSet<_> = candidates.iter().map(|it| domain(&it.node)).collect();

            let sets = place(partitions, replicas, &candidates);

            prop_assert_eq!(sets.len(), partitions as usize);
            for set in &sets {
                prop_assert_eq!(set.iter().collect::<BTreeSet<_>>().len(), usize::from(replicas));
                let reached: BTreeSet<_> = set.iter().map(domain).collect();
                prop_assert_eq!(reached.len(), usize::from(replicas).min(domains.len()));
            }
            let owned = |node: &NodeId| sets.iter().filter(|set| set[0] == *node).count();
            let owned: Vec<_> = candidates.iter().map(|eligible| owned(&eligible.node)).collect();
            prop_assert!(owned.iter().max().unwrap() - owned.iter().min().unwrap() <= 1);
        }
    }

    #[test]
    fn partitions_of_one_node_fail_over_to_all_other_nodes() {
        let eligible = |id| Candidate {
            node: NodeId::of(id),
            location: Location::default(),
            is_away: false,
            owned: 0,
            replicas: 0,
        };
        let candidates: Vec<_> = (1..=6).map(eligible).collect();

        let sets = place(120, 3, &candidates);

        let next: BTreeSet<_> =
            sets.iter().filter(|set| set[0] == NodeId::of(1)).flat_map(|set| &set[1..]).collect();
        assert_eq!(next.len(), 5, "{next:?}");
        let has = |id| sets.iter().flatten().filter(|node| node.get() == id).count();
        assert!((1..=6).all(|id| (50..=70).contains(&has(id))));
    }

    #[test]
    fn an_emptier_node_is_filled_first() {
        let placed = spread(3, [(NodeId::of(1), 5), (NodeId::of(2), 2)].into_iter());

        assert_eq!(placed, [NodeId::of(2); 3]);
    }

    #[test]
    fn no_owner_is_chosen_without_nodes() {
        assert!(spread(3, std::iter::empty()).is_empty());
    }
}
