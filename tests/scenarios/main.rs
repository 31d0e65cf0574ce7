//! Faults that occur in production, tested through the engine's public API.
//!
//! Each file covers one subject. Ids such as L6 refer to the scenario list in `docs/TESTING.md`. A
//! crash scenario runs at every operation of a simulated disk, and once on real files.

mod allocated;
mod batches;
mod checkpoints;
mod closings;
mod damage;
mod damage_anywhere;
mod deletions;
mod device_errors;
mod directories;
mod epochs;
mod full_disk;
mod indexes;
mod journal;
mod journal_damage;
mod kernel_answers;
mod kills;
mod late_groups;
mod leases;
mod many_partitions;
mod offsets;
mod openings;
mod probe;
mod producers;
mod promises;
mod recovery;
mod recycling;
mod reservations;
mod retention;
mod rolls;
mod scans;
mod stopping;
mod storing;
mod tails;
mod turns;
mod unsynced;

/// The directory for real files.
const TARGET: &str = env!("CARGO_TARGET_TMPDIR");
