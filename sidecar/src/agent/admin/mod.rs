//! The node's side of the admin API: status, readiness, metrics and forwarded changes.

mod metrics;
mod refusal_cache;
pub(crate) mod source;
pub(crate) mod status;
