//! The routes at which a node describes and trims the logs that it owns.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use futures_util::future::join_all;
use palisade_engine::error::ChangeError;
use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::status::PartitionStatus;
use palisade_engine::{Engine, Offset, PartitionId};
use palisade_sidecar_metadata::state::{KAFKA_GROUPS_STREAM, StreamRole};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::messages::AdminAnswer;
use super::server::{Source, bad_request, problem, refusal};

pub(super) const TRIM_PATH: &str = "/v1/trim";
pub(super) const TRIM_MANY_PATH: &str = "/v1/trim-many";

/// The most partitions in one call of [`AdminClient::trim_many`](super::AdminClient::trim_many).
pub const TRIMS_MAX: usize = 256;
/// The most partitions that are asked for their state at once.
const DESCRIBED_AT_ONCE: usize = 256;

/// One partition of `GET /v1/logs/{uuid}`, as its owner has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogEntry {
    /// The partition's index in its stream.
    pub index: u32,
    /// The first offset that is still in the log.
    pub log_start: u64,
    /// The offset after the last committed record.
    pub committed: u64,
    /// The first offset that an open transaction hides, or else `committed`. A node of release
    /// 0.4.0 does not report it.
    #[serde(default)]
    pub stable: Option<u64>,
    /// The size of the owner's log, without the newest records if only the journal has them yet.
    pub bytes: u64,
    /// The state of compaction, if it is on.
    pub compaction: Option<LogCompaction>,
}

/// How far an owner has compacted its log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogCompaction {
    /// Below this offset, each key has at most one record.
    pub cleaned: u64,
    /// Below this offset, tombstones may be gone.
    pub purged: u64,
    /// How many other replicas have not cleaned as far. Tombstones wait for them.
    pub replicas_behind: usize,
    /// Why the last pass has failed, if it has.
    pub error: Option<String>,
}

/// The body of `POST /v1/trim`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TrimRequest {
    pub(super) stream: Uuid,
    pub(super) index: u32,
    /// The records below this offset are deleted.
    pub(super) before: u64,
}

/// The outcome of one trim.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum TrimAnswer {
    LogStart(u64),
    Refused(Box<AdminAnswer>),
}

pub(super) async fn list(State(source): State<Source>, Path(stream): Path<String>) -> Response {
    let Ok(stream) = stream.parse::<Uuid>() else {
        return bad_request("name the stream by its uuid");
    };
    let Some(engine) = source.engine() else { return not_a_node() };
    let mut owned = engine.partitions();
    owned.retain(|it| it.id.stream.0 == stream.as_u128() && it.owned.is_some());
    let mut entries = Vec::new();
    for some in owned.chunks(DESCRIBED_AT_ONCE) {
        let describing: Vec<_> = some.iter().map(|status| describe(&engine, status)).collect();
        entries.extend(join_all(describing).await.into_iter().flatten());
    }
    Json(entries).into_response()
}

/// Returns `None` if the partition has just been closed.
async fn describe(engine: &Engine, status: &PartitionStatus) -> Option<LogEntry> {
    let partition = engine.partition(&status.id)?;
    let state = partition.compaction().await.ok()?;
    Some(LogEntry {
        index: status.id.index.0,
        log_start: status.watermarks.log_start.0,
        committed: status.watermarks.committed.0,
        stable: Some(partition.stable_offset().min(status.watermarks.committed).0),
        bytes: status.segment_bytes,
        compaction: state.settings.map(|_| LogCompaction {
            cleaned: state.cleaned.0,
            purged: state.purged.0,
            replicas_behind: state.waits_for.len(),
            error: state.error.map(|error| error.to_string()),
        }),
    })
}

pub(super) async fn trim(State(source): State<Source>, body: axum::body::Bytes) -> Response {
    let request = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return bad_request(&error.to_string()),
    };
    let Some(engine) = source.engine() else { return not_a_node() };
    let (status, answer) = trim_log(&engine, request).await;
    (status, Json(answer)).into_response()
}

/// Trims several partitions at once, so that they share their syncs.
pub(super) async fn trim_many(State(source): State<Source>, body: axum::body::Bytes) -> Response {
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
