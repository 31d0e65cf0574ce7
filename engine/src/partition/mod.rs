//! The log of one partition. `log.rs` has its state and its listener to the store, and each file
//! beside it has one workflow. `docs/ARCHITECTURE.md` follows an append and a read through them.

mod api;
mod append;
mod catch_up;
mod catch_up_scan;
mod compactor;
pub(crate) mod connections;
mod context;
mod duties;
mod elect;
mod follow;
pub(crate) mod gate;
mod grant;
mod lead;
mod lifecycle;
mod log;
mod producers;
mod read;
mod repair;
mod schedule;
mod state;
mod transactions;
mod trim;
mod truncate;

pub use api::append::{AppendError, Appended, UnknownReason};
pub(crate) use api::append_reply::{AppendReply, AppendWindow};
pub(crate) use api::append_results::AppendResults;
pub(crate) use api::bounds::Bookmark;
pub use api::bounds::LogBounds;
pub use api::grant::{Grant, GrantError, GrantOutcome, SelfElectError};
pub(crate) use api::promise::FirstPromise;
pub use api::promise::{HeldTerm, PromiseError, PromiseRequest, Promised, UnknownLog};
pub use api::read::{EpochEnd, Freshness, Isolation, Read, ReadAnswer, Verification, Wait};
pub(crate) use api::read::{ReadMode, UncheckedAnswer};
pub(crate) use api::reply::{Answer, ReplyPool};
pub(crate) use api::shard_truncations::{ShardTruncationWatch, ShardTruncations};
pub use api::status::ReplicaFault;
pub(crate) use api::status::SharedStatus;
pub(crate) use api::timestamp_index::TimestampIndex;
pub(crate) use api::truncation_watch::TruncationWatch;
pub(crate) use append::ReserveReply;
pub use compactor::CompactionStatus;
pub(crate) use compactor::Compactor;
pub(crate) use context::LogContext;
pub(crate) use gate::backdated::BackdatedStreams;
pub use gate::events::GateEvent;
pub(crate) use gate::ownership_feed::OwnershipInbox;
pub(crate) use gate::state::GateState;
pub use gate::state::Renewal;
pub(crate) use log::PartitionLog;
pub use transactions::OpenTransaction;
pub(crate) use transactions::{DueList, Participant, Replayer};

pub(crate) use read::Available;
pub(crate) use schedule::tail_signal::{ReadyList, TailWatch};
