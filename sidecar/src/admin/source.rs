//! What the admin server shows: a voter's role, or what a node knows.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::HeaderValue;

use super::changes::request::ChangeRequest;
use super::messages::{AdminAnswer, StatusReport};
use super::metrics::MetricsText;
use crate::role::MetadataRole;
use crate::state::View;
use crate::status::node::NodeStatus;

/// The header of lists that says how old the metadata is that they were made from, in milliseconds.
pub const AGE_HEADER: &str = "palisade-age-ms";

/// A future that a trait object can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// What stands behind an admin server. A voter's is [`MetadataRole`](crate::role::MetadataRole); a node gives its own.
pub trait AdminSource: Send + Sync + std::fmt::Debug + 'static {
    /// The quorum and the nodes, at once, asking nobody.
    fn status(&self) -> StatusReport;

    /// The metadata as applied here; `None` where there is none, as on a node without a voter.
    fn view(&self) -> Option<Arc<View>>;

    /// Makes a change, inside `deadline`. The request names its operation.
    fn change(&self, request: ChangeRequest, deadline: Duration) -> BoxFuture<'_, AdminAnswer>;

    /// The three answers of `/ready/...`.
    fn readiness(&self) -> Readiness;

    /// The voter of this process; `None` at a node without one.
    fn role(&self) -> Option<&MetadataRole> {
        None
    }

    /// What a node says of itself; `None` at a voter.
    fn node(&self) -> Option<NodeStatus> {
        None
    }

    /// Where others are told that this admin API is, as `host:port`. A server on loopback answers
    /// to that host name too.
    fn advertised(&self) -> Option<String> {
        None
    }

    /// What a node knows of its clock, its disk and its followers: `health` of `/v1/node`.
    fn node_health(&self) -> Option<serde_json::Value> {
        None
    }

    /// Adds figures to `/metrics` beyond those of the status.
    fn metrics(&self, text: &mut MetricsText);

    /// Asks another process for a page that this one cannot fill: `path` with its query. `None`: nobody answers.
    fn elsewhere(&self, path: String) -> BoxFuture<'_, Option<Page>> {
        let _ = path;
        Box::pin(std::future::ready(None))
    }
}

/// A page as another process filled it.
#[derive(Clone, Debug)]
pub struct Page {
    /// Its HTTP status.
    pub status: StatusCode,
    /// What the other process said in [`AGE_HEADER`].
    pub age: Option<HeaderValue>,
    /// The content.
    pub body: Bytes,
}

/// The three answers of `/ready/...`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Readiness {
    /// Records are served here.
    pub data: Ready,
    /// A change would be admitted.
    pub admin: Ready,
    /// This voter takes part in the majority.
    pub voter: Ready,
}

/// One of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ready {
    /// 200.
    Yes,
    /// 503, with the reason.
    No {
        /// What is missing.
        reason: String,
    },
    /// 404: this process does not do that job.
    NotHere,
}
