//! Reports the partitions of stalled shards as failed, so that the leader moves them. The lease
//! does not cover this case, because the node keeps renewing it.
//!
//! The engine cannot detect the stall itself: a hung disk neither completes nor fails its
//! operations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::engine::{Engine, ShardMetrics};
use palisade_engine::io::clock::ClockReading;
use tokio::sync::mpsc;

use crate::agent::context::NodeContext;
use crate::wire::session::{FromNode, GrantReport, GrantReportOutcome, PartitionKey};

/// The loop count of each shard, and when that count last changed.
#[derive(Debug, Default)]
struct ShardActivity(BTreeMap<usize, (u64, ClockReading)>);

/// Checks the shards until the session ends, and reports the partitions that stalled shards own.
pub(crate) async fn run(context: Arc<NodeContext>, engine: Engine, outbox: mpsc::Sender<FromNode>) {
    // A session is open, so these are the voters' timings.
    let timings = context.timings();
    let mut activity = ShardActivity::default();
    let mut reported_at = None;
    loop {
        tokio::time::sleep(timings.renew).await;
        let now = context.now();
        let stalled = activity.check(&engine.metrics().shards, now, timings.lease);
        let is_new = reported_at.is_none_or(|at| now.elapsed_for_waiter(at) > timings.lease);
        if stalled.is_empty() || !is_new {
            continue;
        }
        reported_at = Some(now);
        tracing::error!(
            shards = ?stalled,
            "ALARM: shards are stalled; asking the leader to move their partitions"
        );
        // A client looks up owners and learns the number of shards through the first shard.
        let is_cut_off = activity.is_stalled(0, now, timings.lease);
        let is_concerned = |shard| is_cut_off || stalled.contains(&shard);
        let owned = engine.partitions().into_iter().filter(|p| is_concerned(p.shard.0));
        let reports = owned.filter_map(|partition| {
            let reason = match stalled.contains(&partition.shard.0) {
                true => "its shard is stalled",
                false => "the shard that serves clients is stalled",
            };
            Some(GrantReport {
                partition: PartitionKey {
                    stream: partition.id.stream.0,
                    index: partition.id.index.0,
                },
                epoch: partition.owned?.packed(),
                outcome: GrantReportOutcome::Failed { reason: reason.to_owned() },
            })
        });
        if outbox.send(FromNode::Reports(reports.collect())).await.is_err() {
            return;
        }
    }
}

impl ShardActivity {
    /// Returns whether, as of the last check, a shard's loop had not run for longer than `limit`.
    fn is_stalled(&self, shard: usize, now: ClockReading, limit: Duration) -> bool {
        self.0.get(&shard).is_some_and(|(_, since)| now.elapsed_for_waiter(*since) > limit)
    }

    /// Returns the shards whose loop has not run, or whose oldest write has been in flight, for
    /// longer than `limit`.
    fn check(&mut self, shards: &[ShardMetrics], now: ClockReading, limit: Duration) -> Vec<usize> {
        let is_stuck = |(number, shard): &(usize, &ShardMetrics)| {
            let (turns, since) = self.0.entry(*number).or_insert((shard.turns, now));
            if *turns != shard.turns {
                (*turns, *since) = (shard.turns, now);
            }
            let writing = shard.oldest_write.map(|began| now.boottime.saturating_sub(began));
            now.elapsed_for_waiter(*since) > limit || writing.is_some_and(|age| age > limit)
        };
        shards.iter().enumerate().filter(is_stuck).map(|(number, _)| number).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> ClockReading {
        let now = Duration::from_millis(milliseconds);
        ClockReading { boottime: now, monotonic_raw: now }
    }

    #[test]
    fn shard_is_stalled_when_its_loop_or_a_write_hangs() {
        let limit = Duration::from_secs(1);
        let shard = |turns, oldest_write: Option<u64>| ShardMetrics {
            turns,
            oldest_write: oldest_write.map(Duration::from_millis),
            ..ShardMetrics::default()
        };
        let mut activity = ShardActivity::default();

        let first = [shard(7, None), shard(7, None), shard(7, None)];
        assert!(activity.check(&first, at(5000), limit).is_empty());
        let later = [shard(8, None), shard(7, None), shard(9, Some(5100))];
        assert!(activity.check(&later, at(6000), limit).is_empty());
        let last = [shard(9, None), shard(7, None), shard(10, Some(5100))];
        assert_eq!(activity.check(&last, at(6101), limit), [1, 2]);
        assert!(activity.is_stalled(1, at(6101), limit));
        assert!(!activity.is_stalled(2, at(6101), limit), "its loop still runs");

        let well = [shard(10, None), shard(8, None), shard(11, None)];
        assert!(activity.check(&well, at(6200), limit).is_empty());
    }
}
