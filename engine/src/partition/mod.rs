//! The log of one partition. `docs/ARCHITECTURE.md` describes its components and the paths of an
//! append and a read through them.

mod api;
mod context;
mod fencing;
mod lifecycle;
mod log;
mod read;
mod replication;
mod sequencing;
mod shared;
mod store;
mod write;

pub use api::append::{AppendError, AppendOptions, Appended, Durability, UnknownReason};
pub use api::change::ChangeError;
pub use api::grant::{Grant, GrantError, GrantOutcome, SelfElectError};
pub(crate) use api::open_report::SET_ASIDE;
pub use api::open_report::{LostRecords, Recovery, SetAside, SetAsideReason};
pub(crate) use api::promise::FirstPromise;
pub use api::promise::{HeldTerm, PromiseError, PromiseRequest, Promised, UnknownLog};
pub(crate) use api::read::UncheckedAnswer;
pub use api::read::{Freshness, Read, ReadAnswer, ReadError, Verification, Wait};
pub(crate) use api::reply::{Answer, Answers};
pub use api::settings::{PartitionSettings, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, ShardLimits};
pub use api::status::CopyFault;
pub(crate) use api::status::SharedStatus;
pub(crate) use api::truncation_watch::CutWatch;
pub(crate) use context::LogContext;
pub use fencing::events::GateEvent;
pub(crate) use fencing::gate::GateState;
pub use fencing::gate::Renewal;
pub use fencing::lease::{LeaseState, LeaseTerm};
pub use fencing::push_order::PushPoint;
pub use lifecycle::retention::RetentionLimits;
pub use log::PartitionSpec;
pub(crate) use log::{AppendReply, PartitionLog};
pub use replication::lag_meter::ReplicaLag;
pub use sequencing::watermarks::Watermarks;
pub(crate) use shared::counters::{Counter, LogCounters};
pub(crate) use shared::resource_wait::DESCRIPTOR_RETRY_AFTER;
pub(crate) use store::checkpoint::file::{CHECKPOINT, OpenLogError, replace_file};
pub(crate) use store::checkpoint::promise_batch::SHARED_PROMISES_MIN;
pub(crate) use store::layout::{STREAMS, list_streams, partition_directory, remove_stream};
pub(crate) use store::read::disk_read::{MapSource, segment_read_error};
pub(crate) use store::read::open_segments::SegmentHold;
pub(crate) use store::recovery::open::{FoundPartition, find_partitions};
pub(crate) use store::segments::file_budget::FileBudget;
pub(crate) use store::segments::set_aside::parse_kept_name;
pub(crate) use write::reservation::{AppendBatch, ReserveReply, Reserved};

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
pub use store::read::scan_window as scan_rule;
#[doc(hidden)]
pub use store::write::group_commit;
#[doc(hidden)]
pub use store::write::in_flight;
#[doc(hidden)]
pub use store::write::route as way;
