//! Deletes the local replicas of deleted streams. The node asks the leader which of its streams
//! have been deleted.
//!
//! Data is deleted only on a committed tombstone, never because the metadata does not mention it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_engine::Engine;
use palisade_engine::error::ChangeError;
use palisade_engine::id::PartitionId;
use palisade_sidecar_metadata::timings::Timings;
use palisade_sidecar_metadata::wire::session::FromNode;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::apply::{BUSY_ATTEMPTS_MAX, unless_stalled};
use super::state::Assignments;
use crate::agent::context::NodeContext;

/// The most deletions in flight.
const DELETIONS_IN_FLIGHT_MAX: usize = 16;

/// Asks the leader after each revocation and every two lease periods, until the session ends.
///
/// The request lists every stream with a local replica, so it can be large. The first request is
/// therefore jittered, which spreads out the nodes that have just found a new leader, and
/// revocations that arrive together cause only one request.
pub(crate) async fn run(
    context: Arc<NodeContext>,
    assignments: Arc<Assignments>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let Timings { lease, renew, .. } = context.timings();
    let mut pause = lease.mul_f64(fastrand::f64());
    loop {
        tokio::select! {
            () = assignments.revoked() => {}
            () = sleep(pause) => {}
        }
        // Replicas that are being deleted still exist, and would be listed again.
        if !assignments.is_deleting() {
            ask(&assignments, &engine, &outbox).await;
        }
        sleep(renew).await;
        pause = lease * 2;
    }
}

/// Sends the streams that have local replicas but no grant for this node.
async fn ask(assignments: &Assignments, engine: &Engine, outbox: &mpsc::Sender<FromNode>) {
    let mut streams: BTreeSet<u128> = replicas(engine).map(|id| id.stream.0).collect();
    for grant in assignments.inbox().held() {
        streams.remove(&grant.partition.stream);
    }
    if !streams.is_empty() {
        // If this session has ended, the next one asks again.
        drop(outbox.send(FromNode::Holds(streams.into_iter().collect())).await);
    }
}

/// Returns all replicas of this node, including missing ones.
fn replicas(engine: &Engine) -> impl Iterator<Item = PartitionId> {
    let here = engine.partitions().into_iter().map(|partition| partition.id);
    here.chain(engine.missing_copies())
}

/// Deletes every local replica of these streams. Stream uuids are never reused. A failed deletion
/// is retried after the next request.
pub(crate) async fn delete(assignments: Arc<Assignments>, engine: Engine, streams: Vec<u128>) {
    let _one_at_a_time = assignments.begin_deletion().await;
    let streams: BTreeSet<u128> = streams.into_iter().collect();
    assignments.forget_streams(&streams);
    let replicas: Vec<_> = replicas(&engine).filter(|id| streams.contains(&id.stream.0)).collect();
    let deleting = stream::iter(replicas).map(|id| delete_one(&engine, id));
    let deleted = deleting.buffer_unordered(DELETIONS_IN_FLIGHT_MAX).filter(|deleted| {
        let is_deleted = *deleted;
        async move { is_deleted }
    });
    let partitions = deleted.count().await;
    if partitions > 0 {
        tracing::info!(
            streams = streams.len(),
            partitions,
            "deleted the replicas of deleted streams"
        );
    }
}

async fn delete_one(engine: &Engine, id: PartitionId) -> bool {
    for _ in 0..BUSY_ATTEMPTS_MAX {
        let gate = engine.gate();
        let Some(deleted) = unless_stalled(&gate, &id, engine.delete_partition(id)).await else {
            // The next request lists the stream again.
            return false;
        };
        match deleted {
            Ok(()) => return true,
            Err(ChangeError::Busy { retry_after }) => sleep(retry_after).await,
            Err(error) => {
                tracing::error!(
                    partition = %id, %error,
                    "cannot delete a replica of a deleted stream"
                );
                return false;
            }
        }
    }
    false
}
