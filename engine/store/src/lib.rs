//! The storage of logs: the journal, packs, segments and checkpoints, with recovery and repair.
//!
//! A shard has one [`Store`], and each of its partitions a [`StoredLog`]. The store decides where
//! an entry lies. It knows the log above it only as a [`LogListener`].
//!
//! | the log asks to | by |
//! |---|---|
//! | open | `create` or `open`, and then `attach` |
//! | append | `has_space` or else `want_space`; `reserve` or else `want_memory`; `push` |
//! | append on a full disk | `take_from_reserve` or else `want_reserve`; `open_reserve` |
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

mod beat;
mod counters;
mod environment;
mod error;
mod gauge;
mod job;
mod jobs;
mod limits;
mod listener;
mod log;
mod parts;
mod retention;
mod settings;
mod signal;
mod store;
mod upgrade;

pub use beat::Beat;
pub use counters::{Counter, LogCounters};
pub use environment::{ShardEnv, StoreSetup};
pub use error::{ChangeError, ReadError};
pub use gauge::Gauge;
pub use jobs::compaction::{CompactionError, DirtySegments, OpaqueFormat, Pass, RecordKey};
pub use jobs::recovery::error::OpenLogError;
pub use jobs::recovery::found::FoundPartition;
pub use jobs::recovery::open::find_partitions;
pub use jobs::repair::rebuild_segment::Restored;
pub use jobs::repair::schedule::Damage;
pub use limits::{LIMIT_RETRY_AFTER, ShardLimits};
pub use listener::{Demand, LogListener, LogSummary, StoreEvent};
pub use log::change::{Change, Drained, Truncation};
pub use log::lifecycle::{Activity, Ended, NoSpace};
pub use log::pause::Paused;
pub use log::read::disk_read::{ReadBound, StoredRead, segment_read_error};
pub use log::read::map::MapSource;
pub use log::read::pack_scan::{PackScan, ScanEvent, ScannedRun};
pub use log::recovery_report::{LostRecords, Recovery, SetAside, SetAsideReason};
pub use log::segment_set::orphans::SET_ASIDE;
pub use log::segment_set::set_aside::parse_kept_name;
pub use log::start::StartCause;
pub use log::state::{batch_bytes_fitting, buffer_bytes_min};
pub use log::write::batch::{AppendBatch, Reserved};
pub use log::write::group_commit::{
    GROUP_BYTES_TARGET, GROUPS_IN_FLIGHT_MAX, GatheredBytes, GroupDecision, GroupToWrite,
    GroupsInFlight, UNDURABLE_SYNCS_MAX, UNSYNCED_ARENA_SHARE, UNSYNCED_BYTES_MAX, Unsynced,
    decide, is_sync_due, write_mode,
};
pub use log::write::in_flight::{GroupNumber, InFlight};
pub use log::write::push::Space;
pub use log::write::route::{DIRECT_BYTES_MIN, Route, RouteInputs, choose};
pub use log::{Access, Inspection, OpenedLog, StoredLog};
pub use parts::device::scan_window::{
    PIECE_BYTES, PIECE_BYTES_BESIDE_APPENDS, SCANS_MAX, ScanWindow, next_piece,
};
pub use parts::files::budget::FileBudget;
pub use parts::files::error::SharedError;
pub use parts::files::file_io::FileIo;
pub use parts::files::layout::{Layout, SHARED, SHARED_IS_GONE};
pub use parts::files::parent_syncs::ParentSyncs;
pub use parts::files::resource_wait::DESCRIPTOR_RETRY_AFTER;
pub use parts::files::streams::{
    CHECKPOINT, STREAMS, list_streams, partition_directory, remove_stream,
};
pub use parts::journal::fault::{JournalFault, JournalFaultKind};
pub use parts::journal::file::{list_journals, remove_unfinished_journals};
pub use parts::journal::replay::{BatchSource, DamagedRange, Replay, ReplayItem, replay};
pub use parts::journal::scan::ReplayError;
pub use parts::memory::members::Members;
pub use parts::pack::Pack;
pub use parts::pack::reader::PackReader;
pub use parts::pack::replay::{PackedTail, replay_packs};
pub use parts::pack::search::PackedRead;
pub use parts::segment::closing::{
    CloseSegmentError, close_segment, load_footer, load_index, missing_bytes, rebuild_footer,
    write_footer,
};
pub use parts::segment::file::{
    MakeError, OpenSegmentError, is_recycled_name, make_segment, open_segment, recycled_path,
    reuse_segment, segment_id_of_name, segment_path,
};
pub use parts::segment::group_check::{FoundGroup, GroupBatches, check_group, find_group};
pub use parts::segment::index::{INDEX_SPACING_BYTES, SparseIndex};
pub use parts::segment::mapped::SegmentMap;
pub use parts::segment::pin::SegmentPin;
pub use parts::segment::reader::{
    PayloadCheck, READ_BYTES_MAX, READ_BYTES_MIN, SegmentCursor, SegmentEnd, SegmentRead,
    SegmentReadAnswer, SegmentReadError, SegmentReader, Sharing,
};
pub use parts::segment::saved_index::SAVED_INDEX;
pub use parts::segment::scan::{
    CorruptRange, ScanError, ScanRange, ScanReport, Tail, scan_segment,
};
pub use parts::segment::survey::{DurableClaim, durable_claim};
pub use parts::segment::writer::{ReservedWrite, SegmentFull, SegmentWriter};
pub use parts::table::load::load_table;
pub use parts::table::reshard::reshard;
pub use retention::{Expiry, RetentionLimits, SegmentSpan, must_roll_for_age, retained_start};
pub use settings::{
    PartitionSettings, PartitionSpec, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, Setting,
};
pub use signal::Signal;
pub use store::Store;
pub use upgrade::check_upgrade_space;
pub use upgrade::replica_lists::{ReplicaListError, listed_replicas, replica_lists};
