//! What the probes have shown about this node's neighbours, and about this node. No I/O.

use std::collections::BTreeMap;
use std::sync::Mutex;

use palisade_sidecar_metadata::wire::probe::ProbeAnswer;

use crate::agent::sync::lock;

/// One complaint may stem from before this node has started.
const COMPLAINTS_MIN: u32 = 2;

#[derive(Debug, Default)]
pub(crate) struct Reachability(Mutex<BTreeMap<u32, Neighbour>>);

#[derive(Debug, Default)]
struct Neighbour {
    is_reached: bool,
    /// The answer to the last probe, which may have failed afterwards at its large frame.
    answer: Option<ProbeAnswer>,
    /// The number of answers in a row which say that the neighbour cannot reach this node.
    complaints: u32,
}

impl Reachability {
    /// Records the end of a probe, and returns whether its result differs from the last one.
    pub(super) fn record(&self, node: u32, is_reached: bool, answer: Option<ProbeAnswer>) -> bool {
        let mut neighbours = lock(&self.0);
        let before = neighbours.remove(&node).unwrap_or_default();
        let complains = answer.is_some_and(|it| it.reaches_you == Some(false));
        let complaints = if complains { before.complaints.saturating_add(1) } else { 0 };
        neighbours.insert(node, Neighbour { is_reached, answer, complaints });
        before.is_reached != is_reached
    }

    pub(super) fn clear(&self) {
        lock(&self.0).clear();
    }

    /// Returns whether the last probe of each neighbour has succeeded.
    pub(crate) fn results(&self) -> BTreeMap<u32, bool> {
        lock(&self.0).iter().map(|(node, it)| (*node, it.is_reached)).collect()
    }

    /// Returns whether no neighbour that answers can reach this node.
    pub(crate) fn is_unreachable(&self) -> bool {
        let neighbours = lock(&self.0);
        let answering = neighbours.values().filter(|it| it.answer.is_some());
        answering.map(|it| it.complaints).min() >= Some(COMPLAINTS_MIN)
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

        assert!(!after(1, None));
        assert!(!after(2, Some(false)));
        assert!(after(2, Some(false)));
        assert!(!after(1, Some(true)));
    }
}
