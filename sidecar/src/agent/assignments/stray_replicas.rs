//! Removes replicas that were reassigned to other nodes. The node asks the leader which local
//! replicas are no longer in any replica set, and deletes their records.
//!
//! Records are deleted only when a settled term excludes this replica, never because the metadata
//! does not mention it. The leader's order names that term, so a late order is rejected by any
//! newer promise.

use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_engine::Engine;
use palisade_engine::cluster::PromiseError;
use palisade_engine::status::PartitionStatus;
use palisade_sidecar_metadata::wire::session::{FromNode, GRANTS_PER_PUSH_MAX, GrantFrame};
use tokio::sync::mpsc;

use super::apply::BUSY_ATTEMPTS_MAX;
use super::promises::request_of;
use crate::agent::context::NodeContext;

/// The most removals in flight.
const REMOVALS_IN_FLIGHT_MAX: usize = 16;

/// Asks the leader at once and then every four lease periods, until the session ends.
pub(crate) async fn run(context: Arc<NodeContext>, engine: Engine, outbox: mpsc::Sender<FromNode>) {
    let has_records = |replica: &PartitionStatus| {
        replica.owned.is_none() && (replica.segments > 0 || replica.preallocated_bytes > 0)
    };
    loop {
        let replicas =
            engine.partitions().into_iter().filter(has_records).map(|replica| replica.id);
        // A missing replica can restart empty once no replica set includes it.
        let replicas = replicas.chain(engine.missing_copies()).collect::<Vec<_>>();
        for part in replicas.chunks(GRANTS_PER_PUSH_MAX) {
            if outbox.send(FromNode::HasCopies(part.to_vec())).await.is_err() {
                return;
            }
        }
        tokio::time::sleep(context.timings().lease * 4).await;
    }
}

/// Deletes the records of these replicas. A failed removal is retried after the next request.
pub(crate) async fn remove(engine: Engine, terms: Vec<GrantFrame>) {
    let removing = stream::iter(terms).map(|term| remove_one(&engine, term));
    let removed = removing.buffer_unordered(REMOVALS_IN_FLIGHT_MAX);
    let removed = removed.fold(0, |count, removed| async move { count + usize::from(removed) });
    let partitions = removed.await;
    if partitions > 0 {
        tracing::info!(partitions, "removed replicas that were moved to other nodes");
    }
}

async fn remove_one(engine: &Engine, term: GrantFrame) -> bool {
    let request = match request_of(engine, &term) {
        Ok(request) => request,
        Err(error) => {
            tracing::error!(partition = ?term.partition, %error, "cannot remove a replica");
            return false;
        }
    };
    let gate = engine.gate();
    for _ in 0..BUSY_ATTEMPTS_MAX {
        match gate.remove_copy(request.clone()).await {
            Ok(()) => return true,
            Err(PromiseError::Busy { retry_after }) => tokio::time::sleep(retry_after).await,
            Err(PromiseError::Refused { promised, .. }) => {
                tracing::debug!(
                    partition = ?term.partition, %promised,
                    "the replica is in use again"
                );
                return false;
            }
            Err(error) => {
                tracing::warn!(
                    partition = ?term.partition, %error,
                    "cannot remove a replica that was moved away"
                );
                return false;
            }
        }
    }
    false
}
