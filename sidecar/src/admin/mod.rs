//! The admin API: HTTP and JSON on every voter and node, and the typed client of it.
//!
//! Shows and forwards; decides nothing. Every answer comes inside the caller's deadline.

mod change;
mod changes;
mod client;
mod messages;
mod metrics;
mod origin;
mod outlook;
mod partition_health;
mod role_source;
mod server;
mod show;
mod source;
mod visitors;
mod voter_client;
mod voters;

pub use change::{AdminChange, ChangeRequest};
pub use client::{AdminClient, AdminError};
pub use messages::{
    AdminAnswer, ConfigEntry, CreateStreamRequest, ElectionEntry, LatestElection, NodeEntry,
    OperationEntry, PartitionEntry, StatusReport, StreamEntry,
};
pub use metrics::{MetricKind, MetricsText, seconds};
#[cfg(test)]
pub(crate) use outlook::may_stop_node;
pub use outlook::{Fate, Outlook, StreamOutlook, can_stop, explain};
pub use partition_health::PartitionHealth;
pub use role_source::VoterAdmin;
pub use server::{AdminServer, BODY_BYTES_MAX};
pub use source::{AGE_HEADER, AdminSource, BoxFuture, Page, Readiness, Ready};
pub use voters::{CanStop, DrillAnswer};
