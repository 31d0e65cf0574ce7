//! The storage of logs: the journal, packs, segments and checkpoints, with recovery and repair.
//!
//! A shard has one [`Store`], and each of its partitions a [`StoredLog`]. The store decides where
//! an entry lies. It knows the log above it only as a [`LogListener`].
//!
//! | the log asks to | by |
//! |---|---|
//! | open | `create` or `open`, and then `attach` |
//! | append | `has_space` or else `want_space`; `reserve` or else `want_memory`; `push` |
//! | read | `read_cached`, `read_from_disk`, `cached_after`, `read_for_replica`, `offset_at` |
//! | start, promise, save, trim, roll or close | a [`Change`] |
//! | truncate or reset | a [`Drained`] |
//! | compact | [`Pass::run`] |
//!
//! The larger workflows return boxed futures, because the body of an `async fn` is compiled again
//! in each crate that awaits it.
//!
//! This crate is a part of `palisade-engine`, and has no stable API of its own.
#![forbid(unsafe_code)]
#![allow(
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    missing_debug_implementations,
    reason = "most public items are only for the engine"
)]

mod compaction;
mod counters;
mod device;
mod environment;
mod erasure;
mod error;
mod files;
mod flush;
mod gauge;
mod import;
mod job;
mod journal;
mod limits;
mod listener;
mod log;
mod memory;
mod pack;
mod read;
mod recovery;
mod repair;
mod retention;
mod segment;
mod segment_set;
mod settings;
mod signal;
mod store;
mod table;
mod tick;
mod write;

pub use compaction::{CompactionError, DirtySegments, OpaqueFormat, Pass, RecordKey};
pub use counters::{Counter, LogCounters};
pub use environment::{ShardEnv, StoreSetup};
pub use error::{ChangeError, ReadError};
pub use files::budget::FileBudget;
pub use files::error::SharedError;
pub use files::file_io::FileIo;
pub use files::layout::{Layout, SHARED, SHARED_IS_GONE};
pub use files::parent_syncs::ParentSyncs;
pub use files::resource_wait::DESCRIPTOR_RETRY_AFTER;
pub use files::streams::{STREAMS, list_streams, partition_directory, remove_stream};
pub use gauge::Gauge;
pub use import::checkpoint_file::CHECKPOINT;
pub use import::replica_lists::{ReplicaListError, listed_replicas, replica_lists};
pub use journal::fault::{JournalFault, JournalFaultKind};
pub use journal::file::{list_journals, remove_unfinished_journals};
pub use journal::replay::{DamagedRange, Replay, ReplayItem, replay};
pub use journal::scan::ReplayError;
pub use limits::{LIMIT_RETRY_AFTER, ShardLimits};
pub use listener::{Demand, LogListener, LogSummary, StoreEvent};
pub use log::change::{Change, Drained, Truncation};
pub use log::lifecycle::{Activity, Ended, NoSpace};
pub use log::pause::Paused;
pub use log::start::StartCause;
pub use log::state::{batch_bytes_fitting, buffer_bytes_min};
pub use log::{Access, Inspection, OpenedLog, StoredLog};
pub use memory::members::Members;
pub use pack::Pack;
pub use pack::reader::PackReader;
pub use pack::replay::{PackedTail, replay_packs};
pub use pack::search::PackedRead;
pub use read::disk_read::{StoredRead, segment_read_error};
pub use read::map::MapSource;
pub use read::pack_scan::{PackScan, ScanEvent, ScannedRun};
pub use read::scan_window::{
    PIECE_BYTES, PIECE_BYTES_BESIDE_APPENDS, SCANS_MAX, ScanWindow, next_piece,
};
pub use read::segment_pin::SegmentPin;
pub use recovery::error::OpenLogError;
pub use recovery::found::FoundPartition;
pub use recovery::open::find_partitions;
pub use recovery::report::{LostRecords, Recovery, SetAside, SetAsideReason};
pub use repair::rebuild_segment::Restored;
pub use repair::schedule::Damage;
pub use retention::{Expiry, RetentionLimits, SegmentSpan, must_roll_for_age, retained_start};
pub use segment::closing::{
    CloseSegmentError, close_segment, load_footer, load_index, missing_bytes, rebuild_footer,
    write_footer,
};
pub use segment::file::{
    MakeError, OpenSegmentError, is_recycled_name, make_segment, open_segment, recycled_path,
    reuse_segment, segment_id_of_name, segment_path,
};
pub use segment::group_check::{FoundGroup, GroupBatches, check_group, find_group};
pub use segment::index::{INDEX_SPACING_BYTES, SparseIndex};
pub use segment::mapped::SegmentMap;
pub use segment::reader::{
    PayloadCheck, READ_BYTES_MAX, READ_BYTES_MIN, SegmentCursor, SegmentEnd, SegmentRead,
    SegmentReadAnswer, SegmentReadError, SegmentReader, Sharing,
};
pub use segment::scan::{CorruptRange, ScanError, ScanRange, ScanReport, Tail, scan_segment};
pub use segment::survey::{DurableClaim, durable_claim};
pub use segment::writer::{ReservedWrite, SegmentFull, SegmentWriter};
pub use segment_set::orphans::SET_ASIDE;
pub use segment_set::set_aside::parse_kept_name;
pub use settings::{
    PartitionSettings, PartitionSpec, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, Setting,
};
pub use signal::Signal;
pub use store::Store;
pub use table::load::load_table;
pub use table::reshard::reshard;
pub use write::batch::{AppendBatch, Reserved};
pub use write::group_commit::{
    GROUP_BYTES_TARGET, GROUPS_IN_FLIGHT_MAX, GatheredBytes, GroupDecision, GroupToWrite,
    GroupsInFlight, UNDURABLE_SYNCS_MAX, UNSYNCED_ARENA_SHARE, UNSYNCED_BYTES_MAX, Unsynced,
    decide, is_sync_due, write_mode,
};
pub use write::in_flight::{GroupNumber, InFlight};
pub use write::push::Space;
pub use write::route::{DIRECT_BYTES_MIN, Route, RouteInputs, choose};
