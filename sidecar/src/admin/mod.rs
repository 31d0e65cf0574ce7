//! The admin API, which every voter and node serves as JSON over HTTP.
//!
//! Use [`AdminClient`] to inspect a cluster and to change its metadata. The other types here are
//! the bodies of its requests and responses. Every call returns within the caller's deadline.

mod audit;
mod backup_record;
mod catalog;
mod changes;
mod client;
mod connection;
mod error;
pub(crate) mod guard;
mod http;
mod logs;
mod messages;
mod metrics;
mod origin;
mod partition_list;
mod queries;
mod server;
mod source;
mod users;
mod verdict;
mod voter_routes;
mod voter_source;

pub use catalog::{Catalog, CatalogEntry};
pub use changes::configure_request::ConfigureRequest;
pub use changes::queue_request::CreateQueueRequest;
pub use changes::request::{AdminChange, ChangeRequest};
#[doc(hidden)]
pub use changes::safeguard_request::{SafeguardRequest, ToolChange};
pub use client::AdminClient;
pub use error::AdminError;
pub use logs::{LogCompaction, LogEntry, TRIMS_MAX};
pub use messages::{
    AdminAnswer, CanStop, ClusterStatus, ConfigEntry, CreateStreamRequest, DrillAnswer,
    ElectionEntry, LatestElection, NodeEntry, OperationEntry, PartitionEntry, PartitionHealth,
    StatusReport, StreamEntry, StreamHealth,
};
#[doc(hidden)]
pub use metrics::{MetricKind, seconds};
pub use metrics::{MetricsText, ProgramMetrics};
#[doc(hidden)]
pub use palisade_sidecar_metadata::state::{
    Adoption, PAUSED_RETENTION_LABEL, PausedRetention, RESTORING_LABEL,
};
#[doc(inline)]
pub use palisade_sidecar_voter::what_if::{Fate, Outlook, StreamOutlook};
#[doc(hidden)]
pub use palisade_sidecar_voter::what_if::{can_stop, explain};
#[doc(hidden)]
pub use server::{AdminServer, BODY_BYTES_MAX};
#[doc(hidden)]
pub use source::{AGE_HEADER, AdminSource, BoxFuture, Page, Readiness, Ready};
pub use users::{UserEntry, UserRequest};
pub use verdict::{RatedFinding, Verdict};
#[doc(hidden)]
pub use voter_source::VoterAdmin;
