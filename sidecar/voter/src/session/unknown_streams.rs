//! Tracks streams that have replicas on nodes but that the metadata knows neither as live nor as
//! deleted.
//!
//! Such a stream raises an alarm, because the metadata may be older than the data or belong to
//! another cluster. Its replicas are never deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::View;
use uuid::Uuid;

/// The unknown streams that each node has reported.
#[derive(Debug, Default)]
pub(super) struct UnknownStreams {
    streams: Mutex<BTreeMap<NodeId, BTreeSet<Uuid>>>,
}

impl UnknownStreams {
    /// Records the streams of which a node has replicas but owns no partition. Returns those whose
    /// deletion has been committed.
    pub(super) fn sort(&self, node: NodeId, streams: Vec<u128>, view: &View) -> Vec<u128> {
        let (deleted, others): (Vec<_>, Vec<_>) = streams
            .into_iter()
            .map(Uuid::from_u128)
            .partition(|stream| view.tombstone(*stream).is_some());
        let unknown_streams: BTreeSet<Uuid> =
            others.into_iter().filter(|stream| view.stream(*stream).is_none()).collect();
        let mut known = self.lock();
        let before = known.get(&node).map_or(0, BTreeSet::len);
        if unknown_streams.len() > before {
            tracing::error!(
                node = view.node_name(node),
                streams = unknown_streams.len(),
                "ALARM: a node has replicas of streams that the metadata does not know; they \
                 are kept"
            );
        }
        known.insert(node, unknown_streams);
        deleted.iter().map(Uuid::as_u128).collect()
    }

    /// Returns the streams of a node's reports that are still unknown, or have unknown partitions.
    pub(super) fn of(&self, node: NodeId, view: &View) -> Vec<u128> {
        let mut streams = self.lock().get(&node).cloned().unwrap_or_default();
        streams.retain(|uuid| view.stream(*uuid).is_none() && view.tombstone(*uuid).is_none());
        let recorded = view.unclaimed().streams(view).filter(|(holder, _)| *holder == node);
        streams.extend(recorded.map(|(_, uuid)| uuid));
        streams.iter().map(Uuid::as_u128).collect()
    }

    /// Counts the distinct streams with unknown partitions, and forgets the reports of nodes that
    /// are gone.
    pub(super) fn count(&self, view: &View) -> usize {
        let mut known = self.lock();
        known.retain(|node, _| view.node(*node).is_some_and(|node| !node.gone));
        let mut streams: BTreeSet<Uuid> = known.values().flatten().copied().collect();
        streams.retain(|uuid| view.stream(*uuid).is_none());
        streams.extend(view.unclaimed().streams(view).map(|(_, uuid)| uuid));
        streams.len()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, BTreeSet<Uuid>>> {
        // Every critical section keeps the map consistent, so a poisoned lock is safe to use.
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
