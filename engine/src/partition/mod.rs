//! The log of one partition. `docs/ARCHITECTURE.md` follows an append and a read through it.
//!
//! | folder | concern | component |
//! |---|---|---|
//! | `api` | requests, replies, errors, settings and status | |
//! | `write` | admission and acknowledgement of appends | `WritePipeline` |
//! | `read` | bounds of a read, tailing, linearizable reads | |
//! | `sequencing` | offsets, watermarks, epochs, producers | `Sequencer` |
//! | `fencing` | promises, grants, leases, roles | `Fence`, `Role` |
//! | `replication` | leader, follower, reconciliation, self-election | `Leader`, `Follower` |
//! | `lifecycle` | start, trim, retention, truncation, close | `Lifecycle` |
//! | `store` | journal, packs, segments, checkpoints, recovery | `LogStore`, `SegmentSet` |

mod api;
mod context;
mod fencing;
mod lifecycle;
pub(crate) mod log;
mod read;
mod replication;
mod sequencing;
pub(crate) mod store;
mod write;

pub(crate) use crate::resources::DESCRIPTOR_RETRY_AFTER;
pub(crate) use crate::resources::FileBudget;
pub(crate) use crate::resources::SegmentPin;
pub use crate::resources::limits::ShardLimits;
pub(crate) use crate::resources::{Counter, LogCounters};
pub(crate) use api::append::AppendTerms;
pub use api::append::{AppendError, AppendOptions, Appended, Durability, Sequences, UnknownReason};
pub(crate) use api::bounds::Bookmark;
pub use api::bounds::LogBounds;
pub use api::change::ChangeError;
pub use api::grant::{Grant, GrantError, GrantOutcome, SelfElectError};
pub use api::open_report::{LostRecords, Recovery, SetAside, SetAsideReason};
pub(crate) use api::promise::FirstPromise;
pub use api::promise::{HeldTerm, PromiseError, PromiseRequest, Promised, UnknownLog};
pub use api::read::{EpochEnd, Freshness, Read, ReadAnswer, ReadError, Verification, Wait};
pub(crate) use api::read::{ReadMode, UncheckedAnswer};
pub(crate) use api::reply::{Answer, ReplyPool};
pub use api::settings::PartitionSpec;
pub use api::settings::{PartitionSettings, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, Setting};
pub use api::status::CopyFault;
pub(crate) use api::status::SharedStatus;
pub(crate) use api::timestamp_index::TimestampIndex;
pub(crate) use api::truncation_watch::TruncationWatch;
pub(crate) use context::LogContext;
pub use fencing::events::GateEvent;
pub(crate) use fencing::gate::GateState;
pub use fencing::gate::Renewal;
pub use fencing::lease::{LeaseState, LeaseTerm};
pub(crate) use fencing::ownership_feed::OwnershipInbox;
pub use fencing::push_order::PushPoint;
pub use lifecycle::retention::RetentionLimits;
pub(crate) use log::PartitionLog;
pub use replication::lag_meter::ReplicaLag;
pub use sequencing::watermarks::Watermarks;
pub(crate) use store::{
    CHECKPOINT, FoundPartition, MapSource, OpenLogError, ReplicaListError, SET_ASIDE, STREAMS,
    find_partitions, list_streams, listed_replicas, parse_kept_name, partition_directory,
    remove_stream, replica_lists, segment_read_error,
};
pub(crate) use write::append_reply::{AppendReply, AppendWindow};
pub(crate) use write::batch::{AppendBatch, Reserved};
pub(crate) use write::reservation::ReserveReply;

// The paths of release 0.1.0.
#[doc(hidden)]
pub use fencing::admission_clock;
#[doc(hidden)]
pub use fencing::authority;
#[doc(hidden)]
pub use fencing::lease;
#[doc(hidden)]
pub use fencing::promise_rule as promise;
#[doc(hidden)]
pub use fencing::push_order;
#[doc(hidden)]
pub use lifecycle::retention;
#[doc(hidden)]
pub use sequencing::epoch_history;
#[doc(hidden)]
pub use sequencing::log_match as judging;
#[doc(hidden)]
pub use sequencing::producers;
#[doc(hidden)]
pub use sequencing::watermarks;
#[doc(hidden)]
pub use store::group_commit;
#[doc(hidden)]
pub use store::in_flight;
#[doc(hidden)]
pub use store::route as way;
#[doc(hidden)]
pub use store::scan_window as scan_rule;
