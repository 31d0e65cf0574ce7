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
use palisade_sidecar_metadata::api::{
    BODY_BYTES_MAX, CATALOG_PATH, CONFIGURE_MANY_PATH, CONFIGURE_PATH, SAFEGUARDS_PATH,
    TRIM_MANY_PATH, TRIM_PATH, USERS_PATH, refusal,
};
use palisade_sidecar_metadata::host::net::Listener;
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use palisade_sidecar_metadata::stop_flag::raised;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::changes;
use crate::connection::{
    CONNECTIONS_MAX, ConnectionState, LimitedListener, REQUEST_WITHIN, buffer_request,
};
use crate::source::AdminSource;
use crate::{guard, origin, queries, users, voter_routes};

/// How long requests may take to end when the server stops.
const DRAIN_WITHIN: Duration = Duration::from_millis(500);

/// The data behind the routes.
pub(crate) type Source = Arc<dyn AdminSource>;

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

    /// Serves the API on a socket that is already bound.
    ///
    /// # Errors
    ///
    /// If the socket has no address.
    pub fn serve(listener: Listener, source: Source) -> std::io::Result<AdminServer> {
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
        .route("/v1/streams", get(queries::list_streams).post(changes::create_stream))
        .route("/v1/streams/{name}", get(queries::stream).delete(changes::delete_stream))
        .route(USERS_PATH, get(users::list).post(users::change))
        .route("/v1/voters", get(voter_routes::list))
        .route("/v1/can-stop/{name}", get(voter_routes::can_stop))
        .route("/v1/explain", get(voter_routes::explain))
        .route("/v1/doctor", get(voter_routes::examine))
        .route(super::verdict::VERDICT_PATH, get(queries::verdict))
        .route("/v1/drill", post(voter_routes::drill))
        .route("/v1/snapshot", get(voter_routes::snapshot))
        .route("/v1/nodes", get(queries::list_nodes))
        .route(CATALOG_PATH, get(queries::catalog))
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
        .route("/v1/changes", post(changes::change))
        .route("/v1/queues", post(changes::create_queue))
        .route(CONFIGURE_PATH, post(changes::configure))
        .route(CONFIGURE_MANY_PATH, post(changes::configure_many))
        .route(SAFEGUARDS_PATH, post(changes::safeguard))
        .route("/v1/node", get(queries::node))
        .route("/v1/logs/{stream}", get(super::logs::list))
        .route(TRIM_PATH, post(super::logs::trim))
        .route(TRIM_MANY_PATH, post(super::logs::trim_many))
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

pub(crate) fn bad_request(message: &str) -> Response {
    problem(StatusCode::BAD_REQUEST, "bad_request", message)
}

/// Builds an error response that is not the outcome of a change.
pub(crate) fn problem(status: StatusCode, reason: &str, message: &str) -> Response {
    (status, Json(refusal(reason, message))).into_response()
}
