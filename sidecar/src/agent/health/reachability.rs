//! What the probes have shown about this node's neighbours, and about this node. No I/O.

use palisade_engine::id::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use palisade_sidecar_metadata::wire::probe::{ProbeAnswer, Reached};

use crate::agent::sync::lock;

/// One complaint may stem from before this node has started.
const COMPLAINTS_MIN: u32 = 2;
/// After one failure, the other node may have just stopped or started.
const LINK_FAILURES_MIN: u32 = 2;

#[derive(Debug, Default)]
pub(crate) struct Reachability(Mutex<BTreeMap<NodeId, Neighbour>>);

#[derive(Debug, Default)]
struct Neighbour {
    is_reached: bool,
    /// The answer to the last probe, which may have failed afterwards at its large frame.
    answer: Option<ProbeAnswer>,
    /// The number of answers in a row which say that the neighbour cannot reach this node.
    complaints: u32,
    /// Whether the neighbour has probed this node since this node's last probe ended.
    has_probed: bool,
    /// Whether the neighbour probed this node between this node's last two probes.
    had_probed: bool,
    /// Whether the last probe has failed although the neighbour is running.
    is_running_unreached: bool,
    /// The nodes that the neighbour reaches, according to the last probe.
    reaches: Reached,
    /// The number of probes in a row that have failed although another neighbour reaches this one.
    link_failures: u32,
}

impl Neighbour {
    /// Returns whether large frames pass only on the connections that this node opens.
    fn works_only_outwards(&self) -> bool {
        self.is_reached && self.had_probed && self.complaints >= COMPLAINTS_MIN
    }

    /// Returns whether large frames pass only on the connections that the neighbour opens.
    fn works_only_inwards(&self) -> bool {
        self.is_running_unreached && self.answer.is_some_and(|it| it.reaches_you == Some(true))
    }
}

impl Reachability {
    /// Records the end of a probe, and returns whether its result differs from the last one.
    pub(super) fn record(
        &self,
        node: NodeId,
        is_reached: bool,
        answer: Option<ProbeAnswer>,
    ) -> bool {
        let mut neighbours = lock(&self.0);
        let before = neighbours.remove(&node).unwrap_or_default();
        let complains = answer.is_some_and(|it| it.reaches_you == Some(false));
        let complaints = if complains { before.complaints.saturating_add(1) } else { 0 };
        // A neighbour may have stopped just after its last probe, so one failure proves nothing.
        let is_running_unreached =
            !is_reached && !before.is_reached && (before.has_probed || answer.is_some());
        let is_link_broken =
            !is_reached && neighbours.values().any(|it| it.reaches.nodes.contains(&node));
        let now = Neighbour {
            is_reached,
            answer,
            complaints,
            has_probed: false,
            had_probed: before.has_probed,
            is_running_unreached,
            reaches: Reached::default(),
            link_failures: if is_link_broken { before.link_failures.saturating_add(1) } else { 0 },
        };
        neighbours.insert(node, now);
        before.is_reached != is_reached
    }

    /// Adds the nodes that a neighbour reaches to the record of its last probe.
    pub(super) fn learn(&self, node: NodeId, reached: Reached) {
        lock(&self.0).entry(node).or_default().reaches = reached;
    }

    pub(crate) fn reached(&self) -> Reached {
        let neighbours = lock(&self.0);
        Reached {
            nodes: neighbours.iter().filter(|it| it.1.is_reached).map(|it| *it.0).collect(),
            has_all_links: neighbours.values().all(|it| it.link_failures < LINK_FAILURES_MIN),
        }
    }

    /// Returns the neighbours that have all of their links.
    pub(super) fn fully_linked(&self) -> BTreeSet<NodeId> {
        lock(&self.0).iter().filter(|it| it.1.reaches.has_all_links).map(|it| *it.0).collect()
    }

    /// Notes a neighbour's probe, and returns whether this node's own probes of it succeed.
    pub(crate) fn note_probed_by(&self, node: NodeId) -> Option<bool> {
        let mut neighbours = lock(&self.0);
        let neighbour = neighbours.get_mut(&node)?;
        neighbour.has_probed = true;
        Some(neighbour.is_reached)
    }

    /// Returns the neighbours that say that they cannot reach this node.
    pub(super) fn unreached_by(&self) -> BTreeSet<NodeId> {
        let neighbours = lock(&self.0);
        neighbours.iter().filter(|it| it.1.complaints >= COMPLAINTS_MIN).map(|it| *it.0).collect()
    }

    pub(super) fn clear(&self) {
        lock(&self.0).clear();
    }

    /// Returns whether the last probe of each neighbour has succeeded.
    pub(super) fn results(&self) -> BTreeMap<NodeId, bool> {
        lock(&self.0).iter().map(|(node, it)| (*node, it.is_reached)).collect()
    }

    /// Returns whether no neighbour that answers can reach this node, or this node reaches none
    /// although several are running. With only one, the fault could be that neighbour's. But an
    /// owner opens the connections to its replicas, so of two nodes whose link works from only one
    /// end, the other end gives way.
    pub(crate) fn is_unreachable(&self) -> bool {
        let neighbours = lock(&self.0);
        let answering: Vec<_> = neighbours.values().filter(|it| it.answer.is_some()).collect();
        let reaches_none = neighbours.values().all(|it| !it.is_reached);
        match answering[..] {
            [only] if only.works_only_outwards() => return false,
            [only] if only.works_only_inwards() => return reaches_none,
            _ => {}
        }
        answering.iter().map(|it| it.complaints).min() >= Some(COMPLAINTS_MIN)
            || (reaches_none
                && neighbours.values().filter(|it| it.is_running_unreached).count() > 1)
    }

    pub(super) fn has_writable_neighbour(&self) -> bool {
        lock(&self.0).values().any(|it| it.is_reached && it.answer.is_some_and(|it| it.can_write))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_unreachable_once_all_that_answer_have_complained_twice() {
        let reachability = Reachability::default();
        let after = |node, reaches_you: Option<bool>| {
            let answer = reaches_you.map(|_| ProbeAnswer { reaches_you, can_write: true });
            reachability.record(node, answer.is_some(), answer);
            reachability.is_unreachable()
        };

        assert!(!after(NodeId::of(1), None));
        assert!(!after(NodeId::of(2), Some(false)));
        assert!(after(NodeId::of(2), Some(false)));
        assert!(!after(NodeId::of(1), Some(true)));
    }

    #[test]
    fn node_that_reaches_neither_of_two_running_neighbours_is_at_fault() {
        let reachability = Reachability::default();
        let after_failure = |node, is_running: bool| {
            reachability.record(node, false, None);
            if is_running {
                reachability.note_probed_by(node);
            }
            reachability.record(node, false, None);
            reachability.is_unreachable()
        };

        assert!(!after_failure(NodeId::of(1), true));
        assert!(!after_failure(NodeId::of(2), false));
        assert!(after_failure(NodeId::of(2), true));
    }

    #[test]
    fn link_is_broken_only_while_another_neighbour_reaches_its_other_end() {
        let reachability = Reachability::default();
        let after = |is_reached: bool, reached_by_other: &[u32]| {
            reachability.record(NodeId::of(1), true, None);
            let nodes = reached_by_other.iter().copied().map(NodeId::of).collect();
            reachability.learn(NodeId::of(1), Reached { nodes, has_all_links: true });
            reachability.record(NodeId::of(2), is_reached, None);
            !reachability.reached().has_all_links
        };

        assert!(!after(false, &[2]), "it may have just stopped");
        assert!(!after(false, &[]));
        assert!(!after(false, &[2]), "it may have just started");
        assert!(after(false, &[2]));
        assert!(!after(true, &[2]));
    }

    #[test]
    fn of_two_nodes_only_the_one_whose_connections_fail_gives_way() {
        let gives_way = |is_reached: bool| {
            let reachability = Reachability::default();
            let answer = ProbeAnswer { reaches_you: Some(!is_reached), can_write: true };
            for _ in 0..3 {
                reachability.record(NodeId::of(1), is_reached, Some(answer));
                reachability.note_probed_by(NodeId::of(1));
            }
            reachability.is_unreachable()
        };

        assert!(gives_way(false));
        assert!(!gives_way(true));
    }
}
