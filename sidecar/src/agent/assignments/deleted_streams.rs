//! Deletes the local replicas of deleted streams. The voters push each deletion, and the node also
//! asks the leader, because it may have been down at the time.
//!
//! Data is deleted only on a committed tombstone, never because the metadata does not mention it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_engine::Engine;
use palisade_engine::error::ChangeError;
use palisade_engine::id::{PartitionId, StreamId};
use palisade_sidecar_metadata::timings::Timings;
use palisade_sidecar_metadata::wire::session::FromNode;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::apply::{BUSY_ATTEMPTS_MAX, unless_stalled};
use super::deletions::Removal;
use super::state::Assignments;
use crate::agent::context::NodeContext;
use crate::agent::health::Health;

/// The most deletions in flight. Concurrent deletions share their durable writes.
const DELETIONS_IN_FLIGHT_MAX: usize = 256;

/// Asks the leader after each revocation and every two lease periods, until the session ends.
///
/// The request lists every stream with a local replica, so it can be large. The first request is
/// therefore jittered, which spreads out the nodes that have just found a new leader, and
/// revocations that arrive together cause only one request.
pub(crate) async fn keep_asking(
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
        if !assignments.deletions.is_deleting() {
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
        streams.remove(&grant.partition.stream.0);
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

/// Carries out the deletions that the node is told of, and has each step confirmed in a health
/// report. It needs no session, and never returns.
pub(crate) async fn carry_out(context: &NodeContext, assignments: &Assignments, health: &Health) {
    tokio::join!(
        keep_fencing(context, assignments, health),
        keep_deleting(context, assignments, health)
    );
}

/// Stops serving each deleted stream. That takes no write, so it does not wait for the disk.
async fn keep_fencing(context: &NodeContext, assignments: &Assignments, health: &Health) {
    let deletions = &assignments.deletions;
    let fence = |streams: &BTreeSet<u128>| {
        let engine = context.engine().expect("a node takes deletions once its engine is open");
        let gate = engine.gate();
        // From here on, no further replica of these streams joins an epoch.
        gate.set_deleted_streams(deletions.streams());
        let electing = streams.iter().filter(|stream| gate.take_back_stream(StreamId(**stream)));
        // The voters wait for the removal of replicas that could elect an owner.
        if electing.count() > 0 { Removal::AtOnce } else { Removal::Batched }
    };
    loop {
        deletions.fence_next(fence).await;
        health.request_report();
    }
}

async fn keep_deleting(context: &NodeContext, assignments: &Assignments, health: &Health) {
    let deletions = &assignments.deletions;
    loop {
        let due = deletions.take_due(context.timings().renew).await;
        let engine = context.engine().expect("a node takes deletions once its engine is open");
        let mut deleted = delete(assignments, engine, due).await;
        // The list is stored last, because a full disk has room for it only now.
        if let Err(error) = deletions.store(&context.config().data_directory).await {
            tracing::error!(%error, "cannot store which streams were deleted");
            deleted.clear();
        }
        deletions.finish(&deleted);
        if !deleted.is_empty() {
            health.request_report();
        }
    }
}

/// Durably deletes every local replica of these streams, and returns the streams that have none
/// left. Stream uuids are never reused. A failed deletion is retried when the node is told again.
async fn delete(
    assignments: &Assignments,
    engine: &Engine,
    mut streams: BTreeSet<u128>,
) -> BTreeSet<u128> {
    assignments.forget_streams(&streams);
    let replicas: Vec<_> = replicas(engine).filter(|id| streams.contains(&id.stream.0)).collect();
    let deleting =
        stream::iter(replicas).map(|id| async move { (id, delete_one(engine, id).await) });
    let mut outcomes = deleting.buffer_unordered(DELETIONS_IN_FLIGHT_MAX);
    let mut partitions = 0_usize;
    while let Some((id, is_deleted)) = outcomes.next().await {
        if is_deleted {
            partitions += 1;
        } else {
            streams.remove(&id.stream.0);
        }
    }
    if partitions > 0 {
        tracing::info!(partitions, "deleted the replicas of deleted streams");
    }
    // A replica that could not be opened may open after a restart.
    for (id, _) in engine.failed_copies() {
        streams.remove(&id.stream.0);
    }
    streams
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
