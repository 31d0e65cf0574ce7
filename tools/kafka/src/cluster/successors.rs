//! Finds the owners that have elected themselves. The routing table is not updated without a
//! majority, so the nodes must be asked directly.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use palisade_sidecar::client::{DataClient, StreamOwners};
use palisade_sidecar::{NodeRoute, RoutingTable, StreamRoute};
use tokio::time::timeout;

/// How long a search waits for a silent node.
const SEARCH_WAIT: Duration = Duration::from_millis(500);

/// The epoch and the node of each partition that has a newer owner than the routing table says.
type Found = HashMap<(u128, u32), (u64, u32)>;

#[derive(Debug)]
pub(super) struct Successors {
    client: DataClient,
    found: Mutex<Found>,
}

impl Successors {
    pub(super) fn new(client: DataClient) -> Successors {
        Successors { client, found: Mutex::default() }
    }

    /// Returns the epoch and the node of a successor.
    pub(super) fn of(&self, stream: &StreamRoute, index: u32) -> Option<(u64, u32)> {
        let (epoch, node) = *self.found().get(&(stream.id, index))?;
        (epoch > stream.partitions.get(index as usize)?.epoch).then_some((epoch, node))
    }

    /// Returns whether a node has taken over any partition. It then runs, even if it was once
    /// declared gone.
    pub(super) fn includes(&self, node: u32) -> bool {
        self.found().values().any(|(_, owner)| *owner == node)
    }

    pub(super) fn clear(&self) {
        self.found().clear();
    }

    /// Asks every node which partitions of these streams it owns.
    pub(super) async fn search(&self, table: &RoutingTable, streams: &[&StreamRoute]) {
        // A partition needs three replicas to elect an owner by itself.
        let may_elect = |it: &&&StreamRoute| it.partitions.iter().any(|it| it.replicas.len() > 2);
        let streams: Vec<_> = streams.iter().filter(may_elect).copied().collect();
        let nodes: Vec<_> = table.nodes().map(|node| self.ask(node, &streams)).collect();
        // The answers that have arrived by then are recorded.
        drop(timeout(SEARCH_WAIT, join_all(nodes)).await);
    }

    async fn ask(&self, node: &NodeRoute, streams: &[&StreamRoute]) {
        for stream in streams {
            match self.client.ask_owners_of(&node.data_address, &stream.name).await {
                Ok(answer) => self.record(stream, answer),
                Err(error) => tracing::debug!(node.name, %error, "a node has named no owners"),
            }
        }
    }

    fn record(&self, stream: &StreamRoute, answer: StreamOwners) {
        let mut found = self.found();
        for owner in answer.owners {
            let route = stream.partitions.get(owner.index as usize);
            if route.is_some_and(|route| route.epoch < owner.epoch) {
                let known = found.entry((answer.stream, owner.index)).or_default();
                *known = (owner.epoch, owner.node).max(*known);
            }
        }
    }

    fn found(&self) -> MutexGuard<'_, Found> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
