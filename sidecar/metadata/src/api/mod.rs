//! The JSON bodies of the admin API, which its server and its client share. No I/O.

mod catalog;
mod change_request;
mod configure_request;
mod default_retention;
mod http;
mod logs;
mod messages;
mod queue_request;
mod safeguard_request;
mod users;
mod verdict;

pub use catalog::{Catalog, CatalogEntry};
pub use change_request::{AdminChange, ChangeRequest};
pub use configure_request::ConfigureRequest;
pub use default_retention::Exemption;
pub use http::{
    AGE_HEADER, BODY_BYTES_MAX, CATALOG_PATH, CONFIGURE_MANY_PATH, CONFIGURE_PATH, PARTIAL_HEADER,
    SAFEGUARDS_PATH, SNAPSHOT_PATH, TRIM_MANY_PATH, TRIM_PATH, USERS_PATH,
};
pub use logs::{LogCompaction, LogEntry, TRIMS_MAX, TrimAnswer, TrimRequest};
pub use messages::{
    AdminAnswer, CanStop, ClusterStatus, ConfigEntry, CreateStreamRequest, DrillAnswer,
    ElectionEntry, LatestElection, NodeEntry, OperationEntry, PartitionEntry, PartitionHealth,
    StatusReport, StreamEntry, StreamHealth, refusal, stream_of,
};
pub use queue_request::CreateQueueRequest;
pub use safeguard_request::{SafeguardRequest, ToolChange};
pub use users::{ListedUser, UNREADABLE, UserEntry, UserRequest, explain_unreadable};
pub use verdict::{RatedFinding, Verdict};
