//! The HTTP server of the admin API.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Json, Response};
use axum::routing::{get, post};
use palisade_sidecar_metadata::host::net::Listener;
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use palisade_sidecar_metadata::stop_flag::raised;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::changes::configure_request::{CONFIGURE_MANY_PATH, CONFIGURE_PATH};
use super::changes::routes;
use super::changes::safeguard_request::SAFEGUARDS_PATH;
use super::connection::{
    CONNECTIONS_MAX, ConnectionState, LimitedListener, REQUEST_WITHIN, buffer_request,
};
use super::messages::AdminAnswer;
use super::source::AdminSource;
use super::{guard, origin, queries, users, voter_routes};

/// The largest body a request may have.
pub const BODY_BYTES_MAX: usize = 64 << 10;
/// How long requests may take to end when the server stops.
const DRAIN_WITHIN: Duration = Duration::from_millis(500);

/// The data behind the routes.
pub(super) type Source = Arc<dyn AdminSource>;

/// A running admin server.
#[derive(Debug)]
pub struct AdminServer {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl AdminServer {
    /// Binds `listen` and serves in the background.
    ///
    /// # Errors
    ///
    /// The address cannot be bound.
    pub async fn start(listen: SocketAddr, source: Source) -> std::io::Result<AdminServer> {
        AdminServer::serve(Listener::bind(listen).await?, source)
    }

    /// Serves on a socket bound beforehand.
    ///
    /// # Errors
    ///
    /// The socket has no address.
    pub fn start_on(listener: TcpListener, source: Source) -> std::io::Result<AdminServer> {
        AdminServer::serve(Listener::Tcp(listener), source)
    }

    pub(crate) fn serve(listener: Listener, source: Source) -> std::io::Result<AdminServer> {
        let address = listener.address()?;
        let (stop, mut stopping) = watch::channel(false);
        let task = tokio::spawn(async move {
            let stopped = async move {
                // This also returns when the server's handle is dropped.
                raised(&mut stopping).await;
            };
            let connections_max = Descriptors::of_process().for_admin(CONNECTIONS_MAX);
            let tls = source.access().security().tls().cloned();
            let limit = source.ports().add_limit("admin", connections_max);
            let limited = LimitedListener::new(listener, tls, limit, REQUEST_WITHIN);
            let service =
                router(source, address).into_make_service_with_connect_info::<ConnectionState>();
            let serving = axum::serve(limited, service).with_graceful_shutdown(stopped);
            if let Err(error) = serving.await {
                tracing::error!(%error, "the admin server ended");
            }
        });
        Ok(AdminServer { address, stop, task })
    }

    /// Returns the bound address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops accepting requests, and waits briefly for those in flight.
    pub async fn stop(mut self) {
        self.stop.send_replace(true);
        if timeout(DRAIN_WITHIN, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

fn router(source: Source, bound: SocketAddr) -> Router {
    let ready_data = |State(s): State<Source>| async move { queries::ready(s.readiness().data) };
    let ready_admin = |State(s): State<Source>| async move { queries::ready(s.readiness().admin) };
    let ready_voter = |State(s): State<Source>| async move { queries::ready(s.readiness().voter) };
    // These routes need the metadata, which a node does not have.
    let lists = Router::new()
        .route("/v1/streams", get(queries::list_streams).post(routes::create_stream))
        .route("/v1/streams/{name}", get(queries::stream).delete(routes::delete_stream))
        .route(users::USERS_PATH, get(users::list).post(users::change))
        .route("/v1/voters", get(voter_routes::list))
        .route("/v1/can-stop/{name}", get(voter_routes::can_stop))
        .route("/v1/explain", get(voter_routes::explain))
        .route("/v1/doctor", get(voter_routes::examine))
        .route(super::verdict::VERDICT_PATH, get(queries::verdict))
        .route("/v1/drill", post(voter_routes::drill))
        .route("/v1/snapshot", get(voter_routes::snapshot))
        .route("/v1/nodes", get(queries::list_nodes))
        .route(super::catalog::CATALOG_PATH, get(queries::catalog))
        .route("/v1/hosts", get(queries::list_hosts))
        .route(queries::SURVIVES_PATH, get(queries::list_tolerances))
        .route("/v1/partitions", get(super::partition_list::list))
        .route("/v1/elections", get(queries::list_elections))
        .route("/v1/config", get(queries::list_config))
        .route("/v1/operations/{id}", get(queries::operation))
        .layer(from_fn_with_state(Arc::clone(&source), queries::proxy_if_no_metadata));
    Router::new()
        .merge(lists)
        .route("/", get(queries::page))
        .route("/v1/status", get(queries::status))
        .route("/v1/changes", post(routes::change))
        .route("/v1/queues", post(routes::create_queue))
        .route(CONFIGURE_PATH, post(routes::configure))
        .route(CONFIGURE_MANY_PATH, post(routes::configure_many))
        .route(SAFEGUARDS_PATH, post(routes::safeguard))
        .route("/v1/node", get(queries::node))
        .route("/v1/logs/{stream}", get(super::logs::list))
        .route(super::logs::TRIM_PATH, post(super::logs::trim))
        .route(super::logs::TRIM_MANY_PATH, post(super::logs::trim_many))
        .route("/metrics", get(queries::metrics))
        .route("/ready/data", get(ready_data))
        .route("/ready/admin", get(ready_admin))
        .route("/ready/voter", get(ready_voter))
        .fallback(|| async { problem(StatusCode::NOT_FOUND, "not_found", "no such page") })
        .method_not_allowed_fallback(|| async {
            problem(
                StatusCode::METHOD_NOT_ALLOWED,
                "method_not_allowed",
                "this route does not support that method",
            )
        })
        .layer(from_fn_with_state(Arc::clone(&source), guard::check))
        .layer(from_fn_with_state((Arc::clone(&source), bound), origin::refuse_foreign))
        .layer(from_fn(buffer_request))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(source)
}

pub(super) fn bad_request(message: &str) -> Response {
    problem(StatusCode::BAD_REQUEST, "bad_request", message)
}

/// Builds an error response that is not the outcome of a change.
pub(super) fn problem(status: StatusCode, reason: &str, message: &str) -> Response {
    (status, Json(refusal(reason, message))).into_response()
}

/// Builds the body of a [`problem`].
pub(super) fn refusal(reason: &str, message: &str) -> AdminAnswer {
    AdminAnswer::Refused {
        reason: reason.to_owned(),
        message: message.to_owned(),
        live: 0,
        needed: 0,
        missing: Vec::new(),
        retry_after_ms: 0,
    }
}
