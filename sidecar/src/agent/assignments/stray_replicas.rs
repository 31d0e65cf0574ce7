//! Frees what copies take that were moved to other nodes: asks the leader on which of those here no set counts any more, and
//! drops their records.
//!
//! By question and answer: records go on the word of a settled term that does without them, never because the metadata does
//! not name them. The order names that term, and one that comes late is refused by what was promised since.

use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_engine::engine::{Engine, PartitionStatus};
use palisade_engine::partition::PromiseError;
use tokio::sync::mpsc;

use super::apply::BUSY_ATTEMPTS_MAX;
use super::promises::request_of;
use crate::agent::context::NodeContext;
use crate::wire::session::{FromNode, GRANTS_PER_PUSH_MAX, GrantFrame, PartitionKey};

/// Copies removed at a time.
const REMOVED_AT_A_TIME: usize = 16;

/// Asks now, and again every four leases, for as long as the session lasts.
pub(crate) async fn keep_asking(
    context: Arc<NodeContext>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let has_records = |copy: &PartitionStatus| {
        copy.owned.is_none() && (copy.segments > 0 || copy.preallocated_bytes > 0)
    };
    loop {
        let copies = engine.partitions().into_iter().filter(has_records).map(|copy| copy.id);
        // One that is missing can begin anew once no set counts on it.
        let copies = copies
            .chain(engine.missing_copies())
            .map(|id| PartitionKey { stream: id.stream.0, index: id.index.0 })
            .collect::<Vec<_>>();
        for part in copies.chunks(GRANTS_PER_PUSH_MAX) {
            if outbox.send(FromNode::HasCopies(part.to_vec())).await.is_err() {
                return;
            }
        }
        tokio::time::sleep(context.timings().lease * 4).await;
    }
}

/// Drops the records of these copies. What fails is asked about again.
pub(crate) async fn remove(engine: Engine, terms: Vec<GrantFrame>) {
    let removing = stream::iter(terms).map(|term| remove_one(&engine, term));
    let removed = removing.buffer_unordered(REMOVED_AT_A_TIME);
    let removed = removed.fold(0, |count, removed| async move { count + usize::from(removed) });
    let partitions = removed.await;
    if partitions > 0 {
        tracing::info!(partitions, "removed copies that were moved to other nodes");
    }
}

async fn remove_one(engine: &Engine, term: GrantFrame) -> bool {
    let request = match request_of(engine, &term) {
        Ok(request) => request,
        Err(error) => {
            tracing::error!(partition = ?term.partition, %error, "a copy is not removed");
            return false;
        }
    };
    let gate = engine.gate();
    for _ in 0..BUSY_ATTEMPTS_MAX {
        match gate.remove_copy(request.clone()).await {
            Ok(()) => return true,
            Err(PromiseError::Busy { retry_after }) => tokio::time::sleep(retry_after).await,
            Err(PromiseError::Refused { promised, .. }) => {
                tracing::debug!(partition = ?term.partition, %promised, "a copy is in use again");
                return false;
            }
            Err(error) => {
                tracing::warn!(partition = ?term.partition, %error, "a copy that was moved away is still here");
                return false;
            }
        }
    }
    false
}
