//! Decides the cluster's time so that a single wrong clock never determines it. No I/O.

use std::collections::BTreeMap;

use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::wire::session::health::CLOCKS_AGREE_WITHIN;

/// Returns the time on which a majority of all `voters` agrees, given the `clocks` of the live
/// ones. A single voter is not a majority here, because nothing would check its clock.
pub(super) fn by_voters(clocks: &BTreeMap<String, u64>, voters: usize) -> Option<u64> {
    agreed(clocks.values().copied().collect(), voters.max(2) / 2 + 1)
}

/// Returns the time on which a majority of the live voters and the nodes agrees. A silent node
/// (`None`) counts against every time. A voter that is embedded in a node has the node's name, so
/// their shared clock counts once.
pub(super) fn by_all<'n>(
    voters: &'n BTreeMap<String, u64>,
    nodes: impl Iterator<Item = (&'n str, Option<u64>)>,
) -> Option<u64> {
    let mut clocks: BTreeMap<_, _> = nodes.collect();
    clocks.extend(voters.iter().map(|(name, clock)| (name.as_str(), Some(*clock))));
    agreed(clocks.values().flatten().copied().collect(), clocks.len() / 2 + 1)
}

/// Returns the median of the largest group of agreeing clocks, if it has at least `needed` members.
fn agreed(mut clocks: Vec<u64>, needed: usize) -> Option<u64> {
    clocks.sort();
    let group_from = |first: usize| {
        let rest = &clocks[first..];
        &rest[..rest.partition_point(|clock| clock - rest[0] <= millis(CLOCKS_AGREE_WITHIN))]
    };
    let group = (0..clocks.len()).map(group_from).max_by_key(|group| group.len())?;
    (group.len() >= needed).then(|| group[(group.len() - 1) / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;
    const AHEAD: u64 = NOW + 18_000_000;
    const BEHIND: u64 = NOW - 18_000_000;

    fn voters(clocks: &[u64]) -> BTreeMap<String, u64> {
        (1..).zip(clocks).map(|(number, clock)| (format!("v{number}"), *clock)).collect()
    }

    #[test]
    fn two_voters_outvote_the_third() {
        for wrong in [AHEAD, BEHIND] {
            assert_eq!(by_voters(&voters(&[wrong, NOW, NOW + 40]), 3), Some(NOW));
        }
    }

    #[test]
    fn voters_without_an_agreeing_majority_name_no_time() {
        assert_eq!(by_voters(&voters(&[AHEAD, NOW]), 3), None);
        assert_eq!(by_voters(&voters(&[NOW, NOW]), 5), None);
        assert_eq!(by_voters(&voters(&[NOW]), 1), None);
    }

    #[test]
    fn nodes_outvote_the_only_voter_and_each_other() {
        let nodes = |first| [("n1", Some(first)), ("n2", Some(NOW)), ("n3", Some(NOW))].into_iter();

        assert_eq!(by_all(&voters(&[AHEAD]), nodes(NOW)), Some(NOW));
        assert_eq!(by_all(&voters(&[NOW]), nodes(BEHIND)), Some(NOW));
        assert_eq!(by_all(&voters(&[NOW]), nodes(AHEAD).take(1)), None);
    }

    #[test]
    fn node_does_not_confirm_the_voter_inside_it() {
        let nodes = [("v1", Some(AHEAD)), ("n2", None)];

        assert_eq!(by_all(&voters(&[AHEAD]), nodes.into_iter()), None);
    }
}
