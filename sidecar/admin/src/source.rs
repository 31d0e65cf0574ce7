//! [`AdminSource`]: the interface between the admin server and the voter or node that runs it.

use palisade_client::admin::Page;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_sidecar_metadata::api::{
    AdminAnswer, ChangeRequest, ConfigureRequest, CreateQueueRequest, SafeguardRequest,
    StatusReport, UserRequest,
};
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::security::Access;
use palisade_sidecar_metadata::state::{Refusal, View};
use palisade_sidecar_metadata::status::node::NodeStatus;
use palisade_sidecar_metadata::status::{Consumers, Finding};
use palisade_sidecar_voter::member::MetadataRole;

use crate::metrics::MetricsText;

/// A future that a trait object can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The data behind an admin server. Voters use [`VoterAdmin`](super::VoterAdmin), and nodes have
/// their own implementation.
pub trait AdminSource: Send + Sync + std::fmt::Debug + 'static {
    /// Returns the state of the quorum and the nodes, without any network request.
    fn status(&self) -> StatusReport;

    /// Returns the locally applied metadata, or `None` if this process has none.
    fn view(&self) -> Option<Arc<View>>;

    /// Makes a change within `deadline`. The request has an operation id.
    fn change(&self, request: ChangeRequest, deadline: Duration) -> BoxFuture<'_, AdminAnswer>;

    /// Creates a queue within `deadline`. The request has an operation id.
    fn create_queue(
        &self,
        request: CreateQueueRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        let _ = (request, deadline);
        let refused = AdminAnswer::refused(&Refusal::QueueNotServed, &self.status().majority, 0);
        Box::pin(std::future::ready(refused))
    }

    /// Configures a stream within `deadline`. The request has an operation id.
    fn configure(
        &self,
        request: ConfigureRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        let _ = (request, deadline);
        let refusal = Refusal::BadChange { rule: "this process stores no labels".to_owned() };
        Box::pin(std::future::ready(AdminAnswer::refused(&refusal, &self.status().majority, 0)))
    }

    /// Configures several streams at once, each by a change of its own.
    fn configure_many(
        &self,
        requests: Vec<ConfigureRequest>,
        deadline: Duration,
    ) -> BoxFuture<'_, Vec<AdminAnswer>> {
        Box::pin(join_all(requests.into_iter().map(|request| self.configure(request, deadline))))
    }

    /// Makes a change of metadata layout 9 within `deadline`. The request has an operation id.
    #[doc(hidden)]
    fn safeguard(
        &self,
        request: SafeguardRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        let _ = (request, deadline);
        let refusal = Refusal::BadChange { rule: "this process stores no metadata".to_owned() };
        Box::pin(std::future::ready(AdminAnswer::refused(&refusal, &self.status().majority, 0)))
    }

    /// Changes a user within `deadline`. The request has an operation id.
    fn change_user(&self, request: UserRequest, deadline: Duration) -> BoxFuture<'_, AdminAnswer> {
        let _ = (request, deadline);
        let refusal = Refusal::BadUser { rule: "this process does not manage users".to_owned() };
        Box::pin(std::future::ready(AdminAnswer::refused(&refusal, &self.status().majority, 0)))
    }

    /// Returns the process's TLS settings and users. By default, everything is allowed.
    fn access(&self) -> Access {
        Access::default()
    }

    /// Returns the queues and consumer groups that this process knows.
    fn consumers(&self) -> Consumers {
        Consumers::default()
    }

    /// Returns the answers of the three `/ready/...` routes.
    fn readiness(&self) -> Readiness;

    /// Returns the connection limits of this process's ports.
    fn ports(&self) -> &Ports;

    /// Returns this process's voter, or `None` on a node.
    fn role(&self) -> Option<&MetadataRole> {
        None
    }

    /// Returns the node's status, or `None` on a voter.
    fn node(&self) -> Option<NodeStatus> {
        None
    }

    /// Returns the advertised `host:port` of this admin API. A server on loopback also accepts that
    /// host name.
    fn advertised(&self) -> Option<String> {
        None
    }

    /// Returns the key `health` of `/v1/node`: the state of the node's clock, disk and followers.
    fn node_health(&self) -> Option<serde_json::Value> {
        None
    }

    /// Returns the node's engine, once it is open.
    fn engine(&self) -> Option<palisade_engine::Engine> {
        None
    }

    /// Returns the findings that a node has about itself.
    fn own_findings(&self) -> Vec<Finding> {
        Vec::new()
    }

    /// Adds this process's own metrics to `/metrics`.
    fn metrics(&self, text: &mut MetricsText);

    /// Proxies a request that this process cannot answer. `path` includes the query. Returns `None`
    /// if no other process answers.
    fn elsewhere(&self, path: String) -> BoxFuture<'_, Option<Page>> {
        let _ = path;
        Box::pin(std::future::ready(None))
    }
}

/// The answers of the three `/ready/...` routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Readiness {
    /// Whether this process serves records.
    pub data: Ready,
    /// Whether a change could be committed.
    pub admin: Ready,
    /// Whether this voter is part of the majority.
    pub voter: Ready,
}

/// The answer of one readiness route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ready {
    /// 200.
    Yes,
    /// 503, with the reason.
    No {
        /// Why the process is not ready.
        reason: String,
    },
    /// 404: this process does not have that role.
    NotHere,
}
