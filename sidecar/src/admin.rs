//! The admin API, which every voter and node serves as JSON over HTTP.
//!
//! Use [`AdminClient`] to inspect a cluster and to change its metadata. The other types here are
//! the bodies of its requests and responses. Every call returns within the caller's deadline.

#[doc(inline)]
pub use palisade_client::admin::*;
#[doc(hidden)]
pub use palisade_sidecar_admin::{MetricKind, seconds};
#[doc(inline)]
pub use palisade_sidecar_admin::{MetricsText, ProgramMetrics};
#[doc(hidden)]
pub use palisade_sidecar_metadata::api::{SafeguardRequest, ToolChange};
#[doc(hidden)]
pub use palisade_sidecar_metadata::state::{
    Adoption, PAUSED_RETENTION_LABEL, PausedRetention, RESTORING_LABEL,
};
