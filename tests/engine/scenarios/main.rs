//! Faults that occur in production, tested through the engine's public API.
//!
//! Each file covers one subject. Ids such as L6 refer to the scenario list in `docs/TESTING.md`. A
//! crash scenario runs at every operation of a simulated disk, and once on real files.

mod admission;
mod ageing;
mod allocated_segments;
mod append_tracker;
mod batches;
mod bulk_files;
mod checkpoints;
mod clean_close;
mod compaction;
mod damage;
mod damage_anywhere;
mod deferred_sync;
mod deleted_files;
mod deletions;
mod device_errors;
mod directories;
mod epochs;
mod erasure;
mod evicted_frames;
mod full_disk;
mod holes;
mod idle_partitions;
mod imports;
mod indexes;
mod journal;
mod journal_damage;
mod kernel_errors;
mod kills;
mod large_batches;
mod leases;
mod lookups;
mod many_partitions;
mod offsets;
mod open_durability;
mod open_frame;
mod overdue_work;
mod pack_damage;
mod pack_garbage;
mod pack_mutations;
mod packs;
mod probe;
mod producers;
mod recovery;
mod recycled_packs;
mod recycling;
mod reservations;
mod retention;
mod rolls;
mod scans;
mod shard_counts;
mod shard_turns;
mod shutdown;
mod subscriptions;
mod tables;
mod tail_cache;
mod write_back;

/// The directory for real files.
const TARGET: &str = env!("CARGO_TARGET_TMPDIR");
