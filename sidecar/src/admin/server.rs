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
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::changes::routes;
use super::connection::{REQUEST_WITHIN, VISITORS_MAX, Visit, Visitors, take_whole};
use super::messages::AdminAnswer;
use super::source::AdminSource;
use super::{origin, queries, voter_routes};
use crate::descriptors::Descriptors;
use crate::stop_flag::raised;

/// The largest body a request may have.
pub const BODY_BYTES_MAX: usize = 64 << 10;
/// How long requests may take to end when the server stops.
const DRAIN_WITHIN: Duration = Duration::from_millis(500);

/// What stands behind the routes.
pub(super) type Source = Arc<dyn AdminSource>;

/// A running admin server.
#[derive(Debug)]
pub struct AdminServer {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl AdminServer {
    /// Listens and serves in the background.
    ///
    /// # Errors
    ///
    /// The address cannot be listened on.
    pub async fn start(listen: SocketAddr, source: Source) -> std::io::Result<AdminServer> {
        let listener = TcpListener::bind(listen).await?;
        AdminServer::start_on(listener, source)
    }

    /// Serves on a socket bound beforehand.
    ///
    /// # Errors
    ///
    /// The socket has no address.
    pub fn start_on(listener: TcpListener, source: Source) -> std::io::Result<AdminServer> {
        let address = listener.local_addr()?;
        let (stop, mut stopping) = watch::channel(false);
        let task = tokio::spawn(async move {
            let stopped = async move {
                // An error means that the server's handle was dropped: stop as well.
                raised(&mut stopping).await;
            };
            let places = Descriptors::of_process().for_admin(VISITORS_MAX);
            let visitors = Visitors::new(listener, places, REQUEST_WITHIN);
            let service = router(source, address).into_make_service_with_connect_info::<Visit>();
            let serving = axum::serve(visitors, service).with_graceful_shutdown(stopped);
            if let Err(error) = serving.await {
                tracing::error!(%error, "the admin server ended");
            }
        });
        Ok(AdminServer { address, stop, task })
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes no more requests and waits a moment for those that run.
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
    // These are made from the metadata, which a node has not.
    let lists = Router::new()
        .route("/v1/streams", get(queries::list_streams).post(routes::create_stream))
        .route("/v1/streams/{name}", get(queries::show_stream).delete(routes::delete_stream))
        .route("/v1/voters", get(voter_routes::list))
        .route("/v1/can-stop/{name}", get(voter_routes::can_stop))
        .route("/v1/explain", get(voter_routes::explain))
        .route("/v1/doctor", get(voter_routes::examine))
        .route("/v1/drill", post(voter_routes::drill))
        .route("/v1/snapshot", get(voter_routes::snapshot))
        .route("/v1/nodes", get(queries::list_nodes))
        .route("/v1/partitions", get(queries::list_partitions))
        .route("/v1/elections", get(queries::list_elections))
        .route("/v1/config", get(queries::list_config))
        .route("/v1/operations/{id}", get(queries::show_operation))
        .layer(from_fn_with_state(Arc::clone(&source), queries::or_elsewhere));
    Router::new()
        .merge(lists)
        .route("/", get(queries::page))
        .route("/v1/status", get(queries::status))
        .route("/v1/changes", post(routes::change))
        .route("/v1/node", get(queries::show_node))
        .route("/metrics", get(queries::show_metrics))
        .route("/ready/data", get(ready_data))
        .route("/ready/admin", get(ready_admin))
        .route("/ready/voter", get(ready_voter))
        .fallback(|| async { problem(StatusCode::NOT_FOUND, "not_found", "no such page") })
        .method_not_allowed_fallback(|| async {
            problem(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", "not that way")
        })
        .layer(from_fn_with_state((Arc::clone(&source), bound), origin::refuse_foreign))
        .layer(from_fn(take_whole))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(source)
}

pub(super) fn bad_request(message: &str) -> Response {
    problem(StatusCode::BAD_REQUEST, "bad_request", message)
}

/// An answer that is no answer to a change: something is wrong with the question.
pub(super) fn problem(status: StatusCode, reason: &str, message: &str) -> Response {
    let body = AdminAnswer::Refused {
        reason: reason.to_owned(),
        message: message.to_owned(),
        live: 0,
        needed: 0,
        missing: Vec::new(),
        retry_after_ms: 0,
    };
    (status, Json(body)).into_response()
}
