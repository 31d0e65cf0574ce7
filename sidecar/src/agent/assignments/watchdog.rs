//! Gives up what a shard owns that stands still: this node renews its lease all the same, and its other shards are well.
//!
//! A disk that hangs answers nothing and fails nothing, so the engine cannot know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::engine::{Engine, ShardMetrics};
use palisade_engine::io::clock::ClockReading;
use tokio::sync::mpsc;

use crate::agent::context::NodeContext;
use crate::wire::session::{FromNode, GrantReport, GrantReportOutcome, PartitionKey};

/// How long each shard has not turned. Pure.
#[derive(Debug, Default)]
struct Standstill(BTreeMap<usize, (u64, ClockReading)>);

/// Looks at the shards until the session ends, and tells the leader what those that stand still own.
pub(crate) async fn tell(
    context: Arc<NodeContext>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    // A session has begun: the voters have told theirs.
    let timings = context.timings();
    let mut standstill = Standstill::default();
    let mut told_at = None;
    loop {
        tokio::time::sleep(timings.renew).await;
        let now = context.now();
        let stuck = standstill.look(&engine.metrics().shards, now, timings.lease);
        let is_news = told_at.is_none_or(|at| now.elapsed_for_waiter(at) > timings.lease);
        if stuck.is_empty() || !is_news {
            continue;
        }
        told_at = Some(now);
        tracing::error!(shards = ?stuck, "ALARM: shards stand still; other nodes are to take over");
        // Clients and other nodes come in by the first shard's thread.
        let is_cut_off = standstill.is_still(0, now, timings.lease);
        let is_concerned = |shard| is_cut_off || stuck.contains(&shard);
        let owned = engine.partitions().into_iter().filter(|p| is_concerned(p.shard.0));
        let reports = owned.filter_map(|partition| {
            let reason = match stuck.contains(&partition.shard.0) {
                true => "its shard stands still",
                false => "the shard that answers clients stands still",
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

impl Standstill {
    /// Tells whether a shard had not turned for longer than `limit` at the last look.
    fn is_still(&self, shard: usize, now: ClockReading, limit: Duration) -> bool {
        self.0.get(&shard).is_some_and(|(_, since)| now.elapsed_for_waiter(*since) > limit)
    }

    /// The shards that have not turned, or have waited for one write, for longer than `limit`.
    fn look(&mut self, shards: &[ShardMetrics], now: ClockReading, limit: Duration) -> Vec<usize> {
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
    fn a_shard_is_stuck_when_it_does_not_turn_or_waits_for_a_write() {
        let limit = Duration::from_secs(1);
        let shard = |turns, oldest_write: Option<u64>| ShardMetrics {
            turns,
            oldest_write: oldest_write.map(Duration::from_millis),
            ..ShardMetrics::default()
        };
        let mut standstill = Standstill::default();

        let first = [shard(7, None), shard(7, None), shard(7, None)];
        assert!(standstill.look(&first, at(5000), limit).is_empty());
        let later = [shard(8, None), shard(7, None), shard(9, Some(5100))];
        assert!(standstill.look(&later, at(6000), limit).is_empty());
        let last = [shard(9, None), shard(7, None), shard(10, Some(5100))];
        assert_eq!(standstill.look(&last, at(6101), limit), [1, 2]);
        assert!(standstill.is_still(1, at(6101), limit));
        assert!(!standstill.is_still(2, at(6101), limit), "its thread is well");

        let well = [shard(10, None), shard(8, None), shard(11, None)];
        assert!(standstill.look(&well, at(6200), limit).is_empty());
    }
}
