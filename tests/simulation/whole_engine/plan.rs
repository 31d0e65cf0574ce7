//! The random choices that shape a run: its actions, its sizes and the engine's limits.

use std::time::Duration;

use fastrand::Rng;
use palisade_engine::{EngineConfig, PartitionSettings, RetentionLimits, ShardLimits};

pub(super) const SEGMENT_BYTES_MAX: u64 = 256 << 10;

/// The actions of one kind that a seed has enabled. An action appears as often as its weight.
#[derive(Clone, Debug)]
pub(super) struct Menu<A>(Vec<A>);

impl<A: Copy> Menu<A> {
    /// Enables the first action, and each of the others in half of the seeds.
    pub(super) fn draw(random: &mut Rng, weights: &[(A, usize)]) -> Menu<A> {
        let enabled = weights.iter().enumerate().filter(|(index, _)| *index == 0 || random.bool());
        Menu(enabled.flat_map(|(_, &(action, weight))| vec![action; weight]).collect())
    }

    pub(super) fn pick(&self, random: &mut Rng) -> A {
        one_of(random, &self.0)
    }
}

pub(super) fn one_of<T: Copy>(random: &mut Rng, values: &[T]) -> T {
    values[random.usize(..values.len())]
}

/// The part of the configuration that may change at a restart.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) shards: usize,
    pub(super) shard: ShardLimits,
    arena_bytes: usize,
}

impl Limits {
    /// Draws limits so small that a short run flushes, merges and collects packs.
    pub(super) fn draw(random: &mut Rng) -> Limits {
        let shard = ShardLimits {
            journal_bytes: one_of(random, &[0, 128, 128, 128, 128, 256, 1024, 8192]) << 10,
            tail_bytes_max: one_of(random, &[0, 64 << 10, 1 << 20]),
            recycled_bytes_max: one_of(random, &[0, 512 << 10]),
            read_ahead_bytes_max: one_of(random, &[0, 256 << 10, 8 << 20]),
            open_segments_max: one_of(random, &[1, 8]),
            lent_percent_max: one_of(random, &[0, 60]),
            ..ShardLimits::default()
        };
        let arena_bytes = one_of(random, &[32 << 20, 64 << 20]);
        Limits { shards: one_of(random, &[1, 1, 2, 3]), shard, arena_bytes }
    }

    /// Returns the larger value of each limit that takes disk space.
    pub(super) fn max(self, other: Limits) -> Limits {
        let shard = ShardLimits {
            journal_bytes: self.shard.journal_bytes.max(other.shard.journal_bytes),
            recycled_bytes_max: self.shard.recycled_bytes_max.max(other.shard.recycled_bytes_max),
            ..self.shard
        };
        Limits { shards: self.shards.max(other.shards), shard, ..self }
    }

    pub(super) fn apply(self, config: &mut EngineConfig) {
        (config.shards, config.limits) = (self.shards, self.shard);
        (config.arena_bytes, config.pin_shards) = (self.arena_bytes, false);
    }
}

pub(super) fn draw_settings(random: &mut Rng) -> PartitionSettings {
    let age = |seconds| Some(Duration::from_secs(seconds));
    let retention = RetentionLimits {
        bytes_max: one_of(random, &[None, Some(20_000), Some(80_000), Some(150_000)]),
        age_max: one_of(random, &[None, None, None, age(2), age(30)]),
    };
    let mut size = || random.u64(..=SEGMENT_BYTES_MAX);
    PartitionSettings { segment_bytes: size(), first_segment_bytes: size(), retention }
}
