//! Which nodes have asked this voter something lately. While nobody leads there are no sessions, and nothing else tells whether a
//! node is alive: nodes then ask every voter at each renewal.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::state::NodeId;

/// What this voter has heard from the nodes themselves.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    /// When each node was last heard, and which incarnation of it.
    heard: Mutex<BTreeMap<NodeId, (Instant, u64)>>,
}

impl Sightings {
    pub(crate) fn note(&self, node: NodeId, incarnation: u64) {
        self.lock().insert(node, (Instant::now(), incarnation));
    }

    /// The nodes heard within so long, each with its incarnation.
    pub(crate) fn within(&self, time: Duration) -> BTreeMap<NodeId, u64> {
        let heard = self.lock();
        let lately = heard.iter().filter(|(_, (at, _))| at.elapsed() <= time);
        lately.map(|(node, (_, incarnation))| (*node, *incarnation)).collect()
    }

    pub(crate) fn is_any_after(&self, time: Instant) -> bool {
        self.lock().values().any(|(at, _)| *at > time)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Instant, u64)>> {
        // An entry is whole at every step.
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_listed_once_with_its_latest_incarnation() {
        let last_seen = Sightings::default();
        assert!(!last_seen.is_any_after(Instant::now()));

        last_seen.note(NodeId(1), 4);
        last_seen.note(NodeId(1), 5);

        assert_eq!(last_seen.within(Duration::MAX), BTreeMap::from([(NodeId(1), 5)]));
    }
}
