//! Records which nodes have contacted this voter recently. Without a leader there are no sessions,
//! so this is the only sign that a node is alive. Nodes then try every voter at each renewal.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::host::HashMap;
use tokio::time::Instant;

/// The latest direct contact from each node.
#[derive(Debug, Default)]
pub(crate) struct LastSeen {
    /// The time of the contact and the node's incarnation.
    heard: Mutex<HashMap<NodeId, (Instant, u64)>>,
}

impl LastSeen {
    pub(crate) fn note(&self, node: NodeId, incarnation: u64) {
        self.lock().insert(node, (Instant::now(), incarnation));
    }

    /// Returns the nodes that were heard within `time`, with their incarnations.
    pub(crate) fn within(&self, time: Duration) -> BTreeMap<NodeId, u64> {
        let heard = self.lock();
        let recent = heard.iter().filter(|(_, (at, _))| at.elapsed() <= time);
        recent.map(|(node, (_, incarnation))| (*node, *incarnation)).collect()
    }

    pub(crate) fn is_any_after(&self, time: Instant) -> bool {
        self.lock().values().any(|(at, _)| *at > time)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<NodeId, (Instant, u64)>> {
        // Every update leaves the map consistent, so a poisoned lock is safe to use.
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_listed_once_with_its_latest_incarnation() {
        let last_seen = LastSeen::default();
        assert!(!last_seen.is_any_after(Instant::now()));

        last_seen.note(NodeId::of(1), 4);
        last_seen.note(NodeId::of(1), 5);

        assert_eq!(last_seen.within(Duration::MAX), BTreeMap::from([(NodeId::of(1), 5)]));
    }
}
