//! The storage of a log: the journal, packs, segments and checkpoints, with recovery and repair.
//!
//! The submodules are private, and a method is `pub(crate)` only if it is part of the boundary:
//!
//! | the log asks to | by |
//! |---|---|
//! | reserve space | `StoredState::has_space`, `want_space`, `claim_journal_space`, `allocate_if_due` |
//! | buffer an entry | `StoredState::{open_buffer, push, push_entry, push_marker}` |
//! | journal a small batch at once | `reserve_in_frame`, `push_to_frame` |
//! | write what is buffered | `submit` |
//! | read | `cache`, `read_from_disk`, `read_for_replica`, `offset_at`, `map_source` |
//! | make its state durable | `persist_{state, promise, start, close}` |
//! | drop records | `roll_locked`, `persist_{trim, truncation, reset}`, then `free` |
//! | start and end | `create`, `open`, `open_store`, `stop_store`, `close_files`, `delete_files` |
//!
//! The store calls back with `note_durable` and `commit_and_acknowledge` when entries are durable,
//! `apply_promise` when a promise is, `resume` when it has space again, `reject_for_disk_full` when
//! the disk is full, and `stop` after a disk error.

pub(crate) mod checkpoint;
pub(crate) mod erasure;
pub(crate) mod files;
pub(crate) mod import;
pub(crate) mod journal;
pub(crate) mod layout;
pub(crate) mod lifecycle;
pub(crate) mod listener;
pub(crate) mod offsets;
pub(crate) mod open_error;
pub(crate) mod packs;
pub(crate) mod pause;
pub(crate) mod read;
pub(crate) mod recovery;
pub(crate) mod repair;
pub(crate) mod segments;
pub(crate) mod shard_store;
pub(crate) mod start;
pub(crate) mod state;
pub(crate) mod stored_log;
pub(crate) mod tail_cache;
pub(crate) mod write;

// The shard and the offline tools open, list and remove partitions with these.
pub(crate) use import::checkpoint_file::CHECKPOINT;
pub(crate) use import::replica_lists::{ReplicaListError, listed_replicas, replica_lists};
pub(crate) use layout::{STREAMS, list_streams, partition_directory, remove_stream};
pub(crate) use open_error::OpenLogError;
pub(crate) use read::disk_read::segment_read_error;
pub(crate) use read::map::MapSource;
pub(crate) use recovery::found::FoundPartition;
pub(crate) use recovery::open::find_partitions;
pub(crate) use segments::orphans::SET_ASIDE;
pub(crate) use segments::set_aside::parse_kept_name;
pub(crate) use segments::truncated_groups::TruncatedGroups;

// These modules were public in release 0.1.0.
pub use read::scan_window;
pub use write::{group_commit, in_flight, route};
