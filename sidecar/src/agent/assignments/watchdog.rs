//! Reports the partitions of stalled shards as failed, so that the leader moves them. The lease
//! does not cover this case, because the node keeps renewing it.

use std::sync::Arc;

use palisade_engine::Engine;
use palisade_sidecar_metadata::wire::session::{FromNode, GrantReport, GrantReportOutcome};
use tokio::sync::mpsc;

use crate::agent::context::NodeContext;

/// Reports the partitions that stalled shards own, until the session ends.
pub(crate) async fn run(context: Arc<NodeContext>, engine: Engine, outbox: mpsc::Sender<FromNode>) {
    // A session is open, so these are the voters' timings.
    let timings = context.timings();
    let mut checks = context.stalls().watch();
    let mut reported_at = None;
    while checks.changed().await.is_ok() {
        let latest = context.stalls().latest();
        let now = context.now();
        let stalled = &latest.shards;
        let is_new = reported_at.is_none_or(|at| now.elapsed_for_waiter(at) > timings.lease);
        if stalled.is_empty() || !is_new {
            continue;
        }
        reported_at = Some(now);
        tracing::error!(
            shards = ?stalled,
            "ALARM: shards are stalled; asking the leader to move their partitions"
        );
        let is_concerned = |shard| latest.is_cut_off || stalled.contains(&shard);
        let owned = engine.partitions().into_iter().filter(|p| is_concerned(p.shard.0));
        let reports = owned.filter_map(|partition| {
            let reason = if stalled.contains(&partition.shard.0) {
                "its shard is stalled"
            } else {
                "the shard that serves clients is stalled"
            };
            Some(GrantReport {
                partition: partition.id,
                epoch: partition.owned?.packed(),
                outcome: GrantReportOutcome::Failed { reason: reason.to_owned() },
            })
        });
        if outbox.send(FromNode::Reports(reports.collect())).await.is_err() {
            return;
        }
    }
}
