//! The `GET` routes of the admin API. They return this process's local view, which may be stale.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Json, Response};
use palisade_sidecar_metadata::api::{
    AGE_HEADER, Catalog, ClusterStatus, ConfigEntry, LatestElection, OperationEntry,
    PARTIAL_HEADER, StreamEntry, StreamHealth,
};
use palisade_sidecar_metadata::state::{Duty, OperationId, Refusal, View};
use palisade_sidecar_metadata::status::node::NodeStatus;
use palisade_sidecar_metadata::status::{Consumers, Tolerance};
use palisade_sidecar_voter::member::MetadataRole;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::metrics::{self, MetricsText};
use crate::server::{Source, bad_request, problem};
use crate::source::Ready;
use crate::verdict::{self, VERDICT_PATH};
use crate::voter_source::why_out;

/// The most elections in one response.
const ELECTIONS_LISTED_MAX: usize = 20;
/// The most streams in the status key `survives`.
const TOLERANCES_LISTED_MAX: usize = 1_000;
pub(crate) const SURVIVES_PATH: &str = "/v1/survives";
/// A node's status must not depend on the voters, so it waits only briefly for their part.
const VOTER_WAIT: Duration = Duration::from_millis(200);

/// The status page is self-contained, and may not load anything from other origins.
const PAGE_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; \
                           script-src 'unsafe-inline'; connect-src 'self'; \
                           base-uri 'none'; frame-ancestors 'none'";

pub(crate) async fn page() -> impl IntoResponse {
    ([(header::CONTENT_SECURITY_POLICY, PAGE_POLICY)], Html(include_str!("page.html")))
}

pub(crate) async fn status(State(source): State<Source>) -> Response {
    let report = source.status();
    let consumers = source.consumers().worst();
    // One more stream shows whether the list is complete.
    let limit = TOLERANCES_LISTED_MAX + 1;
    let (survives, verdict) = match weakest_streams(&source, limit) {
        Some(survives) => (Some(survives), Some(verdict::local(&source, &report.majority))),
        None => {
            let survives_path = format!("{SURVIVES_PATH}?limit={limit}");
            tokio::join!(ask_voter(&source, &survives_path), ask_voter(&source, VERDICT_PATH))
        }
    };
    let mut survives = survives.unwrap_or_default();
    let lists = [
        ("survives", survives.len() > TOLERANCES_LISTED_MAX),
        // Each node has shortened its own report, so a full list may lack entries.
        ("queues", consumers.queues.len() == Consumers::LISTED_MAX),
        ("groups", consumers.groups.len() == Consumers::LISTED_MAX),
    ];
    let truncated = lists.iter().filter(|(_, is_full)| *is_full).map(|(key, _)| key.to_string());
    let truncated = truncated.collect();
    survives.truncate(TOLERANCES_LISTED_MAX);
    let verdict = verdict.or_else(|| Some(verdict::without_voters(&source, &report.majority)));
    let status = Json(ClusterStatus::new(report, consumers, survives, truncated, verdict));
    let is_outsider = source.role().is_some() && source.view().is_none();
    if is_outsider { partial(status) } else { status.into_response() }
}

fn partial(body: impl IntoResponse) -> Response {
    ([(PARTIAL_HEADER, "true")], body).into_response()
}

pub(crate) async fn verdict(State(source): State<Source>) -> Response {
    listed(&source, |_| verdict::local(&source, &source.status().majority))
}

/// The query parameters of `GET /v1/survives`.
#[derive(Debug, Deserialize)]
pub(crate) struct ToleranceQuery {
    /// Selects only this many of the weakest streams.
    limit: Option<usize>,
}

pub(crate) async fn list_tolerances(
    State(source): State<Source>,
    query: Result<Query<ToleranceQuery>, QueryRejection>,
) -> Response {
    let limit = match query {
        Ok(Query(query)) => query.limit.unwrap_or(usize::MAX),
        Err(error) => return bad_request(&error.body_text()),
    };
    weakest_streams(&source, limit).map_or_else(no_metadata, |all| Json(all).into_response())
}

fn weakest_streams(source: &Source, limit: usize) -> Option<Vec<Tolerance>> {
    let health = source.view().and(source.role())?.health();
    let mut all = health.tolerances(health.view().streams());
    all.truncate(limit);
    Some(all)
}

async fn ask_voter<T: DeserializeOwned>(source: &Source, path: &str) -> Option<T> {
    let page = tokio::time::timeout(VOTER_WAIT, source.elsewhere(path.to_owned())).await.ok()??;
    // A refusal is no `T`.
    serde_json::from_slice(&page.body).ok()
}

pub(crate) async fn list_hosts(State(source): State<Source>) -> Response {
    listed(&source, |view| {
        let mut hosts = BTreeMap::<String, Vec<String>>::new();
        for node in view.nodes().filter(|node| node.duty != Duty::Retired) {
            if let Some(host) = view.host(node.id).filter(|host| !host.is_empty()) {
                hosts.entry(host.to_owned()).or_default().push(node.name.clone());
            }
        }
        hosts
    })
}

pub(crate) async fn list_streams(State(source): State<Source>) -> Response {
    listed(&source, |view| {
        view.streams().map(|stream| StreamEntry::of(view, stream)).collect::<Vec<_>>()
    })
}

pub(crate) async fn list_config(State(source): State<Source>) -> Response {
    // A process that has the metadata is always a voter.
    let timings = source.role().map(MetadataRole::timings).unwrap_or_default();
    listed(&source, |view| ConfigEntry::all(view, timings.canary))
}

pub(crate) async fn list_nodes(State(source): State<Source>) -> Response {
    if source.view().is_some() {
        Json(source.status().nodes).into_response()
    } else if source.role().and_then(why_out).is_some() {
        no_metadata()
    } else {
        // Through a node that reaches no voter, a client can still find the owners. A program may
        // wait for nodes at a voter whose cluster has yet to form.
        partial(Json(source.status().nodes))
    }
}

/// The answer to `GET /v1/node`.
#[derive(Debug, Serialize)]
struct NodeResponse {
    #[serde(flatten)]
    status: NodeStatus,
    health: Option<serde_json::Value>,
}

pub(crate) async fn node(State(source): State<Source>) -> Response {
    match source.node() {
        Some(status) => Json(NodeResponse { status, health: source.node_health() }).into_response(),
        None => problem(StatusCode::NOT_FOUND, "not_a_node", "this process serves no records"),
    }
}

/// The latest elections of all partitions, the newest first.
pub(crate) async fn list_elections(State(source): State<Source>) -> Response {
    listed(&source, |view| {
        let mut latest = BinaryHeap::new();
        for (id, _, partition) in view.partitions() {
            for place in 0..partition.history.len() {
                latest.push(Reverse((partition.history[place].index, id, place)));
                if latest.len() > ELECTIONS_LISTED_MAX {
                    latest.pop();
                }
            }
        }
        let newest = latest.into_sorted_vec().into_iter();
        let found = newest.filter_map(|Reverse((_, id, place))| {
            Some(LatestElection::of(view, id, view.partition(id)?.history.get(place)?))
        });
        found.collect::<Vec<_>>()
    })
}

pub(crate) async fn catalog(State(source): State<Source>) -> Response {
    let Some(view) = source.view() else { return no_metadata() };
    let health = source.role().map(MetadataRole::health);
    let disks = view.nodes().filter_map(|node| {
        Some((node.name.clone(), health.as_ref()?.report(node.id)?.disk_usage.clone()?))
    });
    let disks = disks.collect();
    let silent = view.nodes().filter(|node| {
        // A node measures its disk once its engine has opened.
        let is_unheard = health.as_ref().is_some_and(|health| {
            let report = health.report(node.id);
            report.is_none_or(|report| report.is_starting && report.disk_usage.is_none())
        });
        is_unheard && !node.gone && node.duty == Duty::Serving
    });
    let silent = silent.map(|node| node.name.clone()).collect();
    Json(Catalog::of(&view, source.status().majority.held, disks, silent)).into_response()
}

pub(crate) async fn stream(State(source): State<Source>, Path(name): Path<String>) -> Response {
    let Some(view) = source.view() else { return no_metadata() };
    match view.stream_by_name(&name) {
        Some(stream) => {
            let survives = source.role().and_then(|role| role.health().tolerances([stream]).pop());
            let min_replicas = view.min_replicas(stream.uuid);
            let compaction = view.compaction(stream.uuid);
            let senders = view.streams().filter(|queue| {
                let config = view.queue_config(queue.uuid);
                config.is_some_and(|config| config.dead_letter.as_ref() == Some(&name))
            });
            let dead_letters_of = senders.map(|queue| queue.name.clone()).collect();
            let entry = StreamEntry::of(&view, stream);
            Json(StreamHealth::new(entry, dead_letters_of, min_replicas, compaction, survives))
                .into_response()
        }
        None => {
            let message = Refusal::StreamNotFound {
                name: palisade_sidecar_metadata::state::name::shorten(&name),
            };
            problem(StatusCode::NOT_FOUND, "stream_not_found", &message.to_string())
        }
    }
}

pub(crate) async fn operation(State(source): State<Source>, Path(id): Path<String>) -> Response {
    let Ok(id) = id.parse::<Uuid>() else { return bad_request("an operation id is a uuid") };
    let Some(view) = source.view() else { return no_metadata() };
    match view.operation(OperationId(id)) {
        Some(operation) => Json(OperationEntry::of(&view, operation)).into_response(),
        None => problem(
            StatusCode::NOT_FOUND,
            "operation_not_found",
            "this voter does not know the operation: the majority never decided it, or \
             it is too old",
        ),
    }
}

pub(crate) async fn metrics(State(source): State<Source>) -> Response {
    let mut text = MetricsText::default();
    let status = source.status();
    metrics::of_status(&status, &source.readiness(), &mut text);
    verdict::write_metrics(&verdict::local(&source, &status.majority), &mut text);
    source.metrics(&mut text);
    if let Some(tls) = source.access().security().tls() {
        metrics::of_certificate(tls, &mut text);
    }
    if let Some(role) = source.role() {
        metrics::of_health(role, &mut text);
    }
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text.into_text()).into_response()
}

fn listed<T: Serialize>(source: &Source, list: impl FnOnce(&View) -> T) -> Response {
    let Some(view) = source.view() else { return no_metadata() };
    Json(list(&view)).into_response()
}

pub(crate) fn ready(ready: Ready) -> Response {
    match ready {
        Ready::Yes => (StatusCode::OK, "ready\n").into_response(),
        Ready::No { reason } => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response()
        }
        Ready::NotHere => {
            (StatusCode::NOT_FOUND, "this process does not have that role\n").into_response()
        }
    }
}

/// Middleware for the routes that need the metadata. A node has none, so it proxies the request to
/// a voter.
pub(crate) async fn proxy_if_no_metadata(
    State(source): State<Source>,
    request: Request,
    next: Next,
) -> Response {
    if source.view().is_none() && request.method() == Method::GET {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str()).to_owned();
        // A voter without the metadata knows less than this process.
        if let Some(page) = source.elsewhere(path).await
            && page.status != StatusCode::SERVICE_UNAVAILABLE
        {
            let content_type = [(header::CONTENT_TYPE, "application/json")];
            let mut response = (page.status, content_type, page.body).into_response();
            if let Some(age) = page.age {
                response.headers_mut().insert(AGE_HEADER, age);
            }
            return response;
        }
    }
    let mut response = next.run(request).await;
    let age = HeaderValue::from(source.status().age_ms);
    response.headers_mut().insert(AGE_HEADER, age);
    response
}

pub(crate) fn no_metadata() -> Response {
    problem(
        StatusCode::SERVICE_UNAVAILABLE,
        "no_metadata",
        "this process has no metadata, and reaches no voter that has: start a voter, or ask another",
    )
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::{Kept, KeptBecause, ReplicaFault};

    /// The page's wording must match the command line's.
    #[test]
    fn page_describes_every_replica_fault() {
        let page = include_str!("page.html");
        assert!(page.contains("showFailed(s.failed_copies)"));
        for fault in [
            ReplicaFault::SetAside,
            ReplicaFault::Missing,
            ReplicaFault::Stopped,
            ReplicaFault::Halted,
            ReplicaFault::TooLittleMemory,
            ReplicaFault::DiskFull,
        ] {
            let word = serde_json::to_value(fault).unwrap();
            let entry = format!("'{}': '{fault}'", word.as_str().unwrap());
            assert!(page.contains(&entry), "{entry}");
        }
    }

    #[test]
    fn page_describes_every_reason_to_keep_a_partition() {
        let page = include_str!("page.html");
        let copy = "${k.copy}".to_owned();
        for reason in [
            KeptBecause::OnlyCopy,
            KeptBecause::NodeAway { copy: copy.clone() },
            KeptBecause::NodeDrained { copy },
            KeptBecause::NoOtherNode,
        ] {
            let kept = Kept { partition: String::new(), reason };
            let words = kept.to_string().replacen(": ", "", 1);
            let json = serde_json::to_value(&kept).unwrap();
            let key = json["reason"].as_str().unwrap();
            let found = page.split(&format!("{key}: ")).nth(1).unwrap_or_default();
            let found = found.split_once("=> ").unwrap_or_default().1;
            assert!(found[1..].starts_with(&words), "{key}: {words}");
        }
    }
}
