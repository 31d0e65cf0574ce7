//! Drives a standalone engine through its public API, and compares every answer with a model.
//!
//! Each seed enables a random subset of the actions (`plan.rs`), so that some seeds repeat a rare
//! combination many times. `run.rs` takes the steps, and `costs.rs` bounds disk space and writes.
//! If `PALISADE_SIMULATION_SEED` names a single seed, the run prints its actions.

mod backups;
mod batches;
mod compacted;
mod context;
mod costs;
mod full_disk;
mod groups;
mod jobs;
mod keyed;
mod log;
mod machine;
mod plan;
mod possible;
mod queue;
mod reads;
mod retention;
mod run;
mod subscriber;
mod users;

use std::num::NonZero;
use std::ops::Range;
use std::sync::Mutex;
use std::thread;

use palisade_tests::FailureContext;
use palisade_tests::Sweep;

use self::machine::Machine;
use self::run::{Coverage, Run};
use crate::world::seed_range;

const SEEDS: Range<u64> = 30..85;

/// In these seeds, the journal gets space for its first waiter without a write.
#[test]
fn append_that_waits_for_the_journal_is_always_resumed() {
    for seed in [741_005_764, 741_005_976] {
        Run::new(seed, Machine::simulated(seed), false).complete();
    }
}

#[test]
fn engine_matches_its_model_on_a_simulated_disk() {
    let seeds = seed_range(Sweep::chosen().seeds(SEEDS));
    let count = seeds.end - seeds.start;
    let is_whole = seeds == SEEDS;
    let seeds = Mutex::new(seeds);
    let failed = Mutex::new(Vec::new());
    let reached = Mutex::new(Coverage::new());
    let next_seed = || seeds.lock().unwrap().next();
    let work = || {
        while let Some(seed) = next_seed() {
            // A panic prints the name of its thread, and ends only this seed.
            let run = move || Run::new(seed, Machine::simulated(seed), count == 1).complete();
            match thread::Builder::new().name(format!("seed {seed}")).spawn(run).unwrap().join() {
                Ok(coverage) => reached.lock().unwrap().extend(coverage),
                Err(_) => failed.lock().unwrap().push(seed),
            }
        }
    };

    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(work);
        }
    });

    assert_eq!(failed.into_inner().unwrap(), [0_u64; 0], "these seeds failed");
    if is_whole {
        let all = ["crash", "flush", "full disk", "promotion", "recycling", "rewrite"];
        assert_eq!(reached.into_inner().unwrap(), all.into());
    }
}

#[test]
fn compacted_logs_match_their_model_beside_the_other_users() {
    let seeds = seed_range(Sweep::chosen().seeds(0..12));
    for seed in seeds.clone() {
        let _context = FailureContext::new(format!("seed {seed}"));
        Run::new(seed, Machine::simulated(seed), seeds.clone().count() == 1)
            .with_compacted_logs()
            .complete();
    }
}

#[test]
fn backups_beside_the_other_users_are_restored() {
    let seeds = seed_range(Sweep::chosen().seeds(0..12));
    for seed in seeds.clone() {
        let _context = FailureContext::new(format!("seed {seed}"));
        let run = Run::new(seed, Machine::simulated(seed), seeds.clone().count() == 1);
        let run = if seed.is_multiple_of(2) { run.with_compacted_logs() } else { run };
        run.with_backups().complete();
    }
}

#[test]
fn engine_matches_its_model_on_a_real_disk() {
    for seed in Sweep::chosen().cases(seed_range(SEEDS).take(3)) {
        let _context = FailureContext::new(format!("seed {seed}"));
        Run::new(seed, Machine::real(), false).complete();
    }
}

#[test]
fn engine_matches_its_model_on_the_callers_thread() {
    let count = if seed_range(SEEDS) == SEEDS { 3 } else { usize::MAX };
    for seed in seed_range(SEEDS).take(count) {
        let _context = FailureContext::new(format!("seed {seed}"));
        Run::new(seed, Machine::local(), false).complete();
    }
}

/// In this seed, a log starts while the disk and the journal are full, and is then drained.
#[test]
fn change_of_a_log_that_started_on_a_full_disk_does_not_hang() {
    const SEED: u64 = 270_780_326;
    assert!(Run::new(SEED, Machine::simulated(SEED), false).complete().contains("full disk"));
}

/// In these seeds, the last pass after a queue's traffic appends nothing that would start another.
#[test]
fn idle_queue_frees_the_log_behind_its_delayed_jobs() {
    for seed in [270_790_102, 310_004_219] {
        let _context = FailureContext::new(format!("seed {seed}"));
        Run::new(seed, Machine::simulated(seed), false).complete();
    }
}

/// In this seed, several packs hold little else than the truncated ends of active segments.
#[test]
fn truncated_end_of_an_active_packed_segment_is_collected() {
    const SEED: u64 = 793_000_955;
    Run::new(SEED, Machine::simulated(SEED), false).complete();
}

/// In this seed, an erasure replaces a segment file while a reader opens it.
#[test]
fn read_continues_in_a_replaced_segment() {
    const SEED: u64 = 310_005_072;
    Run::new(SEED, Machine::simulated(SEED), false).complete();
}

#[test]
fn search_by_time_gets_memory_for_a_large_group() {
    for seed in [310_008_234, 330_006_749, 370_008_633] {
        let _context = FailureContext::new(format!("seed {seed}"));
        Run::new(seed, Machine::simulated(seed), false).complete();
    }
}

/// In this seed, a table needs more zeros at the deletion that should end a full disk.
#[test]
fn table_leaves_the_reserve_to_the_collection() {
    const SEED: u64 = 820_000_526;
    assert!(Run::new(SEED, Machine::simulated(SEED), false).complete().contains("full disk"));
}
