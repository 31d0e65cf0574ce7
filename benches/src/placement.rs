//! Sets the CPU affinity of a benchmark's thread during a measurement.
//!
//! By default, the scheduler moves a caller to the core of the shard that wakes it, and the two
//! then compete. A real application would reserve cores for its callers. The raw ring runs on the
//! shard's core, so that both sides are equally close to the device's interrupts.

use palisade_engine::Engine;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// Pins the current thread, and restores its affinity when dropped.
#[derive(Debug)]
#[must_use = "the affinity is restored when this is dropped"]
pub struct Placed {
    before: Option<CpuSet>,
}

impl Placed {
    /// Pins this thread to the cores without a shard of `engine`, if there are any.
    pub fn off_the_shards(engine: &Engine) -> Placed {
        let taken = cores_of(engine);
        Placed::on_cores(|core| !taken.contains(&core))
    }

    /// Pins this thread to the core of the first shard, if that shard is pinned. The shard must be
    /// idle.
    pub fn beside_the_shard(engine: &Engine) -> Placed {
        Placed::beside_shard(engine, 0)
    }

    /// Pins this thread to the core of one shard, if that shard is pinned.
    pub fn beside_shard(engine: &Engine, shard: usize) -> Placed {
        let wanted = cores_of(engine).get(shard).copied();
        Placed::on_cores(|core| Some(core) == wanted)
    }

    fn on_cores(is_selected: impl Fn(usize) -> bool) -> Placed {
        let Ok(before) = sched_getaffinity(None) else { return Placed { before: None } };
        let mut selected = CpuSet::new();
        let cores = (0..CpuSet::MAX_CPU).filter(|core| before.is_set(*core));
        cores.filter(|core| is_selected(*core)).for_each(|core| selected.set(core));
        let is_placed = selected.count() > 0 && sched_setaffinity(None, &selected).is_ok();
        Placed { before: is_placed.then_some(before) }
    }
}

impl Drop for Placed {
    fn drop(&mut self) {
        if let Some(before) = self.before {
            sched_setaffinity(None, &before).expect("the thread was allowed there before");
        }
    }
}

fn cores_of(engine: &Engine) -> Vec<usize> {
    engine.metrics().shards.iter().filter_map(|shard| shard.core).collect()
}
