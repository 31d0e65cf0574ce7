//! The admin API, which every voter and node serves as JSON over HTTP.
//!
//! Use [`AdminClient`] to inspect a cluster and to change its metadata. The other types here are
//! the bodies of its requests and responses. Every call returns within the caller's deadline.

mod attempts;
mod client;
mod error;
mod http;

pub use client::AdminClient;
pub use error::AdminError;
#[doc(hidden)]
pub use http::Page;
#[doc(inline)]
pub use palisade_sidecar_metadata::api::{
    AdminAnswer, AdminChange, CanStop, Catalog, CatalogEntry, ChangeRequest, ClusterStatus,
    ConfigEntry, ConfigureRequest, CreateQueueRequest, CreateStreamRequest, DrillAnswer,
    ElectionEntry, LatestElection, LogCompaction, LogEntry, NodeEntry, OperationEntry,
    PartitionEntry, PartitionHealth, RatedFinding, StatusReport, StreamEntry, StreamHealth,
    TRIMS_MAX, UserEntry, UserRequest, Verdict,
};
#[doc(inline)]
pub use palisade_sidecar_metadata::status::{Fate, Outlook, StreamOutlook};
