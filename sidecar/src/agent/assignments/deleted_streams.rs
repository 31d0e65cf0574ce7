//! Frees what a majority has deleted: asks the leader which of the streams on this disk are gone, and deletes their copies.
//!
//! By question and answer: data goes on the word of a committed tombstone, never because the metadata does not name it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_engine::engine::Engine;
use palisade_engine::id::PartitionId;
use palisade_engine::partition::ChangeError;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::apply::{BUSY_ATTEMPTS_MAX, unless_still};
use super::state::Assignments;
use crate::agent::context::NodeContext;
use crate::role::Timings;
use crate::wire::session::FromNode;

/// Copies deleted at a time.
const DELETED_AT_A_TIME: usize = 16;

/// Asks when something was taken from this node, and every two leases, for as long as the session lasts.
///
/// The question names every stream with a copy here. So a thousand nodes that have found a new leader do not ask at once, and
/// whatever is taken away at a time is asked about once.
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
        // What is being deleted is still here, and would be asked about again.
        if !assignments.is_deleting() {
            ask(&assignments, &engine, &outbox).await;
        }
        sleep(renew).await;
        pause = lease * 2;
    }
}

/// Names the streams that have copies here and of which this node owns nothing.
async fn ask(assignments: &Assignments, engine: &Engine, outbox: &mpsc::Sender<FromNode>) {
    let mut streams: BTreeSet<u128> = copies(engine).map(|id| id.stream.0).collect();
    for grant in assignments.inbox().held() {
        streams.remove(&grant.partition.stream);
    }
    if !streams.is_empty() {
        // A session that has ended asks again in the next.
        drop(outbox.send(FromNode::Holds(streams.into_iter().collect())).await);
    }
}

/// Every copy of this node, also those that are missing.
fn copies(engine: &Engine) -> impl Iterator<Item = PartitionId> {
    let here = engine.partitions().into_iter().map(|partition| partition.id);
    here.chain(engine.missing_copies())
}

/// Deletes every copy of these streams. Their uuids never come back; what fails is asked about again.
pub(crate) async fn delete(assignments: Arc<Assignments>, engine: Engine, streams: Vec<u128>) {
    let _one_at_a_time = assignments.begin_deletion().await;
    let streams: BTreeSet<u128> = streams.into_iter().collect();
    assignments.forget_streams(&streams);
    let copies: Vec<_> = copies(&engine).filter(|id| streams.contains(&id.stream.0)).collect();
    let deleting = stream::iter(copies).map(|id| delete_one(&engine, id));
    let deleted = deleting.buffer_unordered(DELETED_AT_A_TIME).filter(|deleted| {
        let is_deleted = *deleted;
        async move { is_deleted }
    });
    let partitions = deleted.count().await;
    if partitions > 0 {
        tracing::info!(streams = streams.len(), partitions, "deleted what a majority has deleted");
    }
}

async fn delete_one(engine: &Engine, id: PartitionId) -> bool {
    for _ in 0..BUSY_ATTEMPTS_MAX {
        let gate = engine.gate();
        let Some(deleted) = unless_still(&gate, &id, engine.delete_partition(id)).await else {
            // It is asked about again.
            return false;
        };
        match deleted {
            Ok(()) => return true,
            Err(ChangeError::Busy { retry_after }) => sleep(retry_after).await,
            Err(error) => {
                tracing::error!(partition = %id, %error, "a copy of a deleted stream is still here");
                return false;
            }
        }
    }
    false
}
