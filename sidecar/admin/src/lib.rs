//! The server of the admin API, which every voter and node runs: JSON over HTTP, the status page
//! and the metrics.
//!
//! This crate is an internal part of `palisade-sidecar`. Depend on that crate instead, because
//! only the names that it exports are stable.

#![deny(unsafe_code)]
#![warn(missing_docs)]

mod audit;
mod backup_record;
mod changes;
mod connection;
mod deletion;
mod guard;
mod logs;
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

pub use guard::token_of;
pub use metrics::{MetricKind, MetricsText, ProgramMetrics, seconds};
pub use server::AdminServer;
pub use source::{AdminSource, BoxFuture, Readiness, Ready};
pub use voter_source::VoterAdmin;
