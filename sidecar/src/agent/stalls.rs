//! Detects stalled shards and a hung disk, with or without a session.
//!
//! The engine cannot detect a stall itself: a hung disk neither completes nor fails its operations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use palisade_engine::Engine;
use palisade_engine::id::{NodeId, PartitionId};
use palisade_engine::io::clock::ClockReading;
use palisade_engine::status::{PartitionStatus, ShardMetrics};
use palisade_sidecar_metadata::state::stores_groups;
use tokio::sync::watch;

use super::sync::lock;

/// The stall detector of one node.
#[derive(Debug, Default)]
pub(crate) struct Stalls {
    activity: Mutex<ShardActivity>,
    latest: watch::Sender<Arc<Stalled>>,
}

/// The result of one check.
#[derive(Debug, Default)]
pub(crate) struct Stalled {
    pub(crate) shards: Vec<usize>,
    /// Whether the first shard's loop has stopped. A client looks up owners and learns the number
    /// of shards through that shard.
    pub(crate) is_cut_off: bool,
    /// The replicas of `self-elect` partitions that cannot serve. The node leaves them to their
    /// successors: it neither claims to serve them nor stands for election.
    pub(crate) yielded: BTreeSet<PartitionId>,
}

/// The partitions that a node yields although their shards work.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Yields {
    Nothing,
    /// Those that store groups or transactions, whose owners have to call other owners. One of
    /// these nodes must be a successor, or else every replica could yield.
    GroupsTo(BTreeSet<NodeId>),
    Everything,
}

/// The loop count of each shard, and when that count last changed.
#[derive(Debug, Default)]
struct ShardActivity(BTreeMap<usize, (u64, ClockReading)>);

impl Yields {
    fn includes(&self, partition: &PartitionStatus) -> bool {
        match self {
            Yields::Nothing => false,
            Yields::GroupsTo(nodes) => {
                stores_groups(partition.id.stream.0, partition.name.stream.as_str())
                    && partition.successors.iter().any(|successor| nodes.contains(successor))
            }
            Yields::Everything => true,
        }
    }
}

impl Stalls {
    /// Finds the shards that have waited for longer than `limit`, and the partitions to yield.
    pub(crate) fn check(
        &self,
        engine: &Engine,
        yields: Yields,
        now: ClockReading,
        limit: Duration,
    ) {
        let mut activity = lock(&self.activity);
        let shards = activity.check(&engine.metrics().shards, now, limit);
        let is_cut_off = activity.is_stalled(0, now, limit);
        let yields = if is_cut_off { Yields::Everything } else { yields };
        let mut yielded = BTreeSet::new();
        if yields != Yields::Nothing || !shards.is_empty() {
            let electing = engine.partitions().into_iter().filter(|it| !it.successors.is_empty());
            let unable = electing.filter(|it| yields.includes(it) || shards.contains(&it.shard.0));
            yielded.extend(unable.map(|it| it.id));
        }
        self.latest.send_replace(Arc::new(Stalled { shards, is_cut_off, yielded }));
    }

    pub(crate) fn latest(&self) -> Arc<Stalled> {
        self.latest.borrow().clone()
    }

    /// Returns a receiver that changes with every check.
    pub(crate) fn watch(&self) -> watch::Receiver<Arc<Stalled>> {
        self.latest.subscribe()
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
