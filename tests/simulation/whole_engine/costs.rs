//! The bounds on disk space and on bytes written. They are several times the usual cost, so they
//! catch a cost that grows with the history, but not a small regression.

use std::cell::Cell;
use std::time::Duration;

use palisade_engine::io::arena::Arena;
use palisade_engine::io::disk::Disk;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Engine, Partition};
use palisade_tests::SimulatedWorld;

use super::plan::{Limits, SEGMENT_BYTES_MAX};

/// Snapshots, trims and collections must have finished after this time without calls.
pub(super) const SETTLE_AFTER: Duration = Duration::from_secs(15);

/// A byte goes to the journal, to a pack or a zero-filled segment, and through some merges.
const WRITES_PER_BYTE: u64 = 8;
/// A durable write is padded to whole blocks.
const BLOCK_BYTES: u64 = 4096;
/// Both copies of a shard's table, with their zeros and the commits since their snapshot.
const TABLE_BYTES: u64 = 3 << 20;

/// The bytes that the calls so far entitle the engine to write.
#[derive(Default)]
pub(super) struct WriteBudget(Cell<u64>);

impl WriteBudget {
    pub(super) fn add_append(&self, bytes: usize) {
        self.0.update(|sum| sum + WRITES_PER_BYTE * bytes as u64 + 4 * BLOCK_BYTES);
    }

    /// Opening or changing a partition may zero-fill a segment.
    pub(super) fn add_change(&self) {
        self.0.update(|sum| sum + SEGMENT_BYTES_MAX);
    }

    /// An open may create the files of each shard, and copy the packs.
    pub(super) fn add_open(&self, world: &SimulatedWorld, limits: Limits) {
        self.0.update(|sum| sum + shard_bytes(limits) + used_bytes(world));
    }

    pub(super) fn check(&self, world: &SimulatedWorld) {
        at_most("the engine has written", world.storage().written_bytes(), self.0.get());
    }
}

/// An amount of data that can still be read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Live {
    pub(super) bytes: u64,
    batches: u64,
}

impl Live {
    /// Measures a log by reading it.
    pub(super) async fn of(partition: &Partition) -> Live {
        let (_, batches) = super::reads::read_whole(partition).await;
        let bytes = batches.iter().map(|batch| batch.bytes().len() as u64).sum();
        Live { bytes, batches: batches.len() as u64 }
    }
}

/// Checks the space of an engine once it is idle. `oversize_bytes` is the sum of the largest
/// append to each log, because a segment grows to hold one and is freed only as a whole.
pub(super) async fn check_space(
    world: &SimulatedWorld,
    engine: &Engine,
    largest: Limits,
    oversize_bytes: u64,
) {
    // Retention may still delete records, so the space is measured last.
    let mut bytes = 0;
    let mut slack = shard_bytes(largest) + 3 * oversize_bytes;
    for status in engine.partitions() {
        let live = Live::of(&engine.partition(&status.id).expect("it was listed")).await;
        bytes += live.bytes;
        slack += 3 * BLOCK_BYTES * live.batches + 3 * SEGMENT_BYTES_MAX;
    }
    settle(world).await;

    let pack_bytes = engine.metrics().shards.iter().map(|shard| shard.pack_bytes).sum();
    // A run of batches in a pack is live until its last batch is trimmed.
    let run_bytes = (64 << 10) * engine.partitions().len() as u64;
    at_most("the packs hold", pack_bytes, 2 * bytes + run_bytes);
    at_most("the directory takes", used_bytes(world), 2 * bytes + slack);
}

/// Checks the space of an engine whose partitions were all deleted.
pub(super) async fn check_empty(world: &SimulatedWorld, engine: &Engine, largest: Limits) {
    assert!(engine.partitions().is_empty());
    settle(world).await;
    let pack_bytes = engine.metrics().shards.iter().map(|shard| shard.pack_bytes).sum();
    at_most("the packs of an empty engine hold", pack_bytes, 0);
    at_most("an empty directory takes", used_bytes(world), shard_bytes(largest));
}

/// Lets background work finish. The simulated disk frees closed files only at a sync.
async fn settle(world: &SimulatedWorld) {
    world.runtime().sleep(SETTLE_AFTER).await;
    let disk = world.storage().disk(Arena::new(1));
    disk.sync_all(Vec::new()).await.expect("no fault is planned");
}

/// The tables, journals, bulk files and recycled segments of all shards.
fn shard_bytes(Limits { shards, shard, .. }: Limits) -> u64 {
    shards as u64 * (TABLE_BYTES + 4 * shard.journal_bytes + shard.recycled_bytes_max)
}

pub(super) fn used_bytes(world: &SimulatedWorld) -> u64 {
    let space = world.storage().space();
    space.total_bytes - space.available_bytes
}

#[track_caller]
pub(super) fn at_most(what: &str, bytes: u64, bytes_max: u64) {
    assert!(bytes <= bytes_max, "{what} {bytes} bytes; the bound is {bytes_max}");
}
