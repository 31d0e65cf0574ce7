//! The routes at which a node describes and trims the logs that it owns.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use futures_util::future::join_all;
use palisade_engine::error::ChangeError;
use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::{Engine, Offset, PartitionId};
use palisade_sidecar_metadata::api::{LogEntry, TRIMS_MAX, TrimAnswer, TrimRequest, refusal};
use palisade_sidecar_metadata::state::{KAFKA_GROUPS_STREAM, StreamRole};
use uuid::Uuid;

use crate::server::{Source, bad_request, problem};

/// The most partitions that are asked for their state at once.
const DESCRIBED_AT_ONCE: usize = 256;

pub(crate) async fn list(State(source): State<Source>, Path(stream): Path<String>) -> Response {
    let Ok(stream) = stream.parse::<Uuid>() else {
        return bad_request("name the stream by its uuid");
    };
    let Some(engine) = source.engine() else { return not_a_node() };
    let mut owned = engine.partitions();
    owned.retain(|it| it.id.stream.0 == stream.as_u128() && it.owned.is_some());
    let mut entries = Vec::new();
    for some in owned.chunks(DESCRIBED_AT_ONCE) {
        let describing: Vec<_> = some.iter().map(|status| LogEntry::of(&engine, status)).collect();
        entries.extend(join_all(describing).await.into_iter().flatten());
    }
    Json(entries).into_response()
}

pub(crate) async fn trim(State(source): State<Source>, body: axum::body::Bytes) -> Response {
    let request = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return bad_request(&error.to_string()),
    };
    let Some(engine) = source.engine() else { return not_a_node() };
    let (status, answer) = trim_log(&engine, request).await;
    (status, Json(answer)).into_response()
}

/// Trims several partitions at once, so that they share their syncs.
pub(crate) async fn trim_many(State(source): State<Source>, body: axum::body::Bytes) -> Response {
    let requests: Vec<TrimRequest> = match serde_json::from_slice(&body) {
        Ok(requests) => requests,
        Err(error) => return bad_request(&error.to_string()),
    };
    if requests.len() > TRIMS_MAX {
        return bad_request(&format!("a request takes at most {TRIMS_MAX} partitions"));
    }
    let Some(engine) = source.engine() else { return not_a_node() };
    let trims: Vec<_> = requests.into_iter().map(|request| trim_log(&engine, request)).collect();
    let answers = join_all(trims).await.into_iter().map(|(_, answer)| answer);
    Json(answers.collect::<Vec<_>>()).into_response()
}

async fn trim_log(engine: &Engine, request: TrimRequest) -> (StatusCode, TrimAnswer) {
    let refused = |status, reason: &str, message: &str| {
        (status, TrimAnswer::Refused(Box::new(refusal(reason, message))))
    };
    let TrimRequest { stream, index, before } = request;
    let id = PartitionId { stream: StreamId(stream.as_u128()), index: PartitionIndex(index) };
    let Some(log) = engine.partition(&id).filter(|log| log.serving_epoch().is_some()) else {
        return refused(StatusCode::CONFLICT, "not_owner", "this node does not own the partition");
    };
    if StreamRole::of(id.stream.0) != StreamRole::Log
        || log.name().stream.as_str() == KAFKA_GROUPS_STREAM
    {
        return refused(StatusCode::CONFLICT, "not_a_log", "queues and groups trim themselves");
    }
    if log.lacks_quorum() {
        return refused(StatusCode::CONFLICT, "no_quorum", "too few of the replicas are up");
    }
    match log.trim(Offset(before)).await {
        Ok(log_start) => (StatusCode::OK, TrimAnswer::LogStart(log_start.0)),
        Err(error @ ChangeError::OutOfRange { .. }) => {
            refused(StatusCode::CONFLICT, "out_of_range", &error.to_string())
        }
        Err(error @ ChangeError::OpenTransaction { .. }) => {
            let message = format!("{error}; `palisade transaction list` shows it");
            refused(StatusCode::CONFLICT, "open_transaction", &message)
        }
        Err(error) => {
            let message = format!("{error}; the trim may still take effect, and is safe to repeat");
            refused(StatusCode::SERVICE_UNAVAILABLE, "not_trimmed", &message)
        }
    }
}

fn not_a_node() -> Response {
    problem(StatusCode::NOT_FOUND, "not_a_node", "this process serves no records")
}
