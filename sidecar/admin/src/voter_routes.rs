//! The routes that voters serve: the voter list, `can-stop`, `explain`, `doctor`, drills and
//! snapshots.

use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Json, Response};
use palisade_sidecar_metadata::api::{AdminAnswer, CanStop, DrillAnswer};
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::state::Refusal;
use palisade_sidecar_metadata::status::{Majority, QuorumStatus};
use palisade_sidecar_voter::member::ClusterHealth;
use palisade_sidecar_voter::what_if::{self, Objection};
use serde::Deserialize;

use crate::server::{Source, bad_request, problem};

pub(crate) async fn list(State(source): State<Source>) -> Response {
    // A voter that is waiting to be added, was replaced or was wiped does not know the cluster's
    // voters.
    match source.role().filter(|role| role.view().cluster.is_none() || role.rejection().is_some()) {
        Some(_) => no_cluster(),
        None => Json(source.status().voters).into_response(),
    }
}

pub(crate) async fn can_stop(State(source): State<Source>, Path(name): Path<String>) -> Response {
    with_health(&source, |health, quorum| {
        Json(match what_if::can_stop_now(health, quorum, &name) {
            Ok(()) => CanStop::Yes { can_stop: true, name },
            Err(objection) => CanStop::No(answer_of(&objection, &quorum.majority)),
        })
        .into_response()
    })
}

fn answer_of(objection: &Objection, majority: &Majority) -> AdminAnswer {
    let mut answer = AdminAnswer::refused(&objection.refusal, majority, objection.retry_after_ms());
    if let AdminAnswer::Refused { message, .. } = &mut answer {
        *message = objection.to_string();
    }
    answer
}

/// The query parameters of `GET /v1/explain`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ExplainQuery {
    /// A comma-separated list of names.
    if_lost: String,
}

pub(crate) async fn explain(
    State(source): State<Source>,
    query: Result<Query<ExplainQuery>, QueryRejection>,
) -> Response {
    let query = match query {
        Ok(Query(query)) => query,
        Err(error) => return bad_request(&error.body_text()),
    };
    let names = query.if_lost.split(',').filter(|name| !name.is_empty());
    let lost: Vec<String> = names.map(str::to_owned).collect();
    with_health(&source, |health, quorum| match what_if::explain_now(health, quorum, &lost) {
        Ok(outlook) => Json(outlook).into_response(),
        Err(refusal) => refused(StatusCode::NOT_FOUND, &refusal, &quorum.majority),
    })
}

pub(crate) async fn examine(State(source): State<Source>) -> Response {
    match source.role() {
        Some(role) if role.view().cluster.is_none() => no_cluster(),
        Some(role) => Json(super::verdict::examine(role)).into_response(),
        None => no_voter(),
    }
}

/// The query parameters of `POST /v1/drill`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DrillQuery {
    for_ms: u64,
}

pub(crate) async fn drill(
    State(source): State<Source>,
    query: Result<Query<DrillQuery>, QueryRejection>,
) -> Response {
    let for_ms = match query {
        Ok(Query(query)) => query.for_ms,
        Err(error) => return bad_request(&error.body_text()),
    };
    let Some(role) = source.role() else { return no_voter() };
    match role.drill(Duration::from_millis(for_ms)).await {
        Ok(missed) => Json(DrillAnswer { for_ms, missed }).into_response(),
        Err(refusal) => {
            let majority = role.quorum_status().majority;
            refused(StatusCode::SERVICE_UNAVAILABLE, &refusal, &majority)
        }
    }
}

pub(crate) async fn snapshot(State(source): State<Source>) -> Response {
    let Some(role) = source.role().cloned() else { return no_voter() };
    if source.view().is_none() {
        return no_cluster();
    }
    match spawn_blocking(move || role.snapshot()).await {
        Ok(bytes) => ([(header::CONTENT_TYPE, "application/octet-stream")], bytes).into_response(),
        Err(error) => problem(StatusCode::INTERNAL_SERVER_ERROR, "no_snapshot", &error.to_string()),
    }
}

fn with_health(
    source: &Source,
    answer: impl FnOnce(&ClusterHealth, &QuorumStatus) -> Response,
) -> Response {
    let Some(role) = source.role() else { return no_voter() };
    if source.view().is_none() {
        return no_cluster();
    }
    answer(&role.health(), &role.quorum_status())
}

fn refused(status: StatusCode, refusal: &Refusal, majority: &Majority) -> Response {
    (status, Json(AdminAnswer::refused(refusal, majority, 0))).into_response()
}

fn no_cluster() -> Response {
    problem(
        StatusCode::SERVICE_UNAVAILABLE,
        "no_cluster",
        "this voter is in no cluster, or has stopped voting; ask another",
    )
}

fn no_voter() -> Response {
    let message = "this process is not a voter, and could not ask one; ask a voter directly";
    problem(StatusCode::SERVICE_UNAVAILABLE, "no_voter", message)
}
