//! The HTTP routes that change the metadata. Most are a shorthand for `POST /v1/changes`.

use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use bytes::Bytes;
use palisade_sidecar_metadata::api::{
    AdminAnswer, AdminChange, ChangeRequest, ConfigureRequest, CreateQueueRequest,
    CreateStreamRequest, SafeguardRequest,
};
use palisade_sidecar_metadata::state::{OperationId, QueueConfig, StreamKind};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use crate::deletion;
use crate::server::{Source, bad_request};

/// The deadline of a change that does not specify one.
const DEADLINE_DEFAULT: Duration = Duration::from_secs(2);
/// The longest deadline.
const DEADLINE_MAX: Duration = Duration::from_secs(60);

/// The query parameters that every change accepts.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ChangeQuery {
    deadline_ms: Option<u64>,
    operation_id: Option<Uuid>,
    /// Only for `DELETE`, which has no body.
    expected_version: Option<u64>,
    dry_run: bool,
}

pub(crate) type ChangeParameters = Result<Query<ChangeQuery>, QueryRejection>;

/// How a change is to be made, according to its body and its query together.
pub(crate) struct Terms {
    /// It is always set.
    pub(crate) operation_id: Option<OperationId>,
    pub(crate) dry_run: bool,
    pub(crate) deadline: Duration,
}

impl Terms {
    pub(crate) fn of(
        query: ChangeParameters,
        operation_id: Option<OperationId>,
        dry_run: bool,
    ) -> Result<Terms, String> {
        let Query(query) = query.map_err(|error| error.body_text())?;
        if query.expected_version.is_some() {
            return Err("expected_version belongs in the request body".to_owned());
        }
        let operation_id = operation_id.or(query.operation_id.map(OperationId));
        let deadline = query.deadline_ms.map_or(DEADLINE_DEFAULT, Duration::from_millis);
        Ok(Terms {
            operation_id: Some(operation_id.unwrap_or_else(OperationId::random)),
            dry_run: dry_run || query.dry_run,
            deadline: deadline.min(DEADLINE_MAX),
        })
    }
}

/// `POST /v1/changes`: any change, as [`ChangeRequest`].
pub(crate) async fn change(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    match read(&body) {
        Ok(request) => submit(&source, query, request).await,
        Err(message) => bad_request(&message),
    }
}

pub(crate) async fn create_stream(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    let request: CreateStreamRequest = match read(&body) {
        Ok(request) => request,
        Err(message) => return bad_request(&message),
    };
    let dry_run = request.dry_run;
    let operation_id = request.operation_id;
    let change = AdminChange::CreateStream(request);
    submit(&source, query, ChangeRequest { change, dry_run, operation_id }).await
}

/// `POST /v1/queues`.
pub(crate) async fn create_queue(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    let CreateQueueRequest { stream, config, .. } = match read(&body) {
        Ok(request) => request,
        Err(message) => return bad_request(&message),
    };
    let dry_run = stream.dry_run;
    let operation_id = stream.operation_id;
    let change =
        AdminChange::CreateStream(CreateStreamRequest { kind: StreamKind::Queue, ..stream });
    submit_with(&source, query, ChangeRequest { change, dry_run, operation_id }, config).await
}

/// `POST /v1/configure`.
pub(crate) async fn configure(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    let mut request: ConfigureRequest = match read(&body) {
        Ok(request) => request,
        Err(message) => return bad_request(&message),
    };
    match Terms::of(query, request.operation_id, request.dry_run) {
        Ok(Terms { operation_id, dry_run, deadline }) => {
            (request.dry_run, request.operation_id) = (dry_run, operation_id);
            to_response(source.configure(request, deadline).await)
        }
        Err(message) => bad_request(&message),
    }
}

/// `POST /v1/safeguards`.
pub(crate) async fn safeguard(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    let mut request: SafeguardRequest = match read(&body) {
        Ok(request) => request,
        Err(message) => return bad_request(&message),
    };
    match Terms::of(query, request.operation_id, request.dry_run) {
        Ok(Terms { operation_id, dry_run, deadline }) => {
            (request.dry_run, request.operation_id) = (dry_run, operation_id);
            to_response(source.safeguard(request, deadline).await)
        }
        Err(message) => bad_request(&message),
    }
}

/// `POST /v1/configure-many`.
pub(crate) async fn configure_many(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    if query.as_ref().is_ok_and(|query| query.operation_id.is_some()) {
        return bad_request("each request in the body has its own operation_id");
    }
    let parsed =
        serde_json::from_slice::<Vec<ConfigureRequest>>(&body).map_err(|error| error.to_string());
    let (mut requests, terms) = match (parsed, Terms::of(query, None, false)) {
        (Ok(requests), Ok(terms)) => (requests, terms),
        (Err(message), _) | (_, Err(message)) => return bad_request(&message),
    };
    for request in &mut requests {
        request.dry_run |= terms.dry_run;
        request.operation_id.get_or_insert_with(OperationId::random);
    }
    Json(source.configure_many(requests, terms.deadline).await).into_response()
}

pub(crate) async fn delete_stream(
    State(source): State<Source>,
    Path(name): Path<String>,
    mut query: ChangeParameters,
) -> Response {
    let expected_version =
        query.as_mut().ok().and_then(|Query(query)| query.expected_version.take());
    let change = AdminChange::DeleteStream { name, expected_version };
    submit(&source, query, ChangeRequest::new(change)).await
}

/// Parses a JSON object, or returns a description of the problem.
fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    // serde would also accept a JSON array as the fields in order, which no caller intends.
    if body.iter().find(|byte| !byte.is_ascii_whitespace()) != Some(&b'{') {
        return Err("the body is not a JSON object".to_owned());
    }
    serde_json::from_slice(body).map_err(|error| error.to_string())
}

async fn submit(source: &Source, query: ChangeParameters, request: ChangeRequest) -> Response {
    submit_with(source, query, request, QueueConfig::default()).await
}

/// `config` applies if the request creates a queue.
async fn submit_with(
    source: &Source,
    query: ChangeParameters,
    request: ChangeRequest,
    config: QueueConfig,
) -> Response {
    let terms = Terms::of(query, request.operation_id, request.dry_run);
    let Terms { operation_id, dry_run, deadline } = match terms {
        Ok(terms) => terms,
        Err(message) => return bad_request(&message),
    };
    to_response(match request.change {
        AdminChange::CreateStream(stream) if stream.kind == StreamKind::Queue => {
            let stream = CreateStreamRequest { dry_run, operation_id, ..stream };
            source.create_queue(CreateQueueRequest::new(stream, config), deadline).await
        }
        AdminChange::DeleteStream { name, expected_version }
            if let (Some(role), Some(operation), false) =
                (source.role(), operation_id, dry_run) =>
        {
            let change = AdminChange::DeleteStream { name: name.clone(), expected_version };
            let commit = source.change(ChangeRequest { change, dry_run, operation_id }, deadline);
            deletion::delete(role, &name, operation, commit, deadline).await
        }
        change => source.change(ChangeRequest { change, dry_run, operation_id }, deadline).await,
    })
}

pub(crate) fn to_response(answer: AdminAnswer) -> Response {
    let status = match &answer {
        AdminAnswer::Admitted { .. } => StatusCode::OK,
        AdminAnswer::Unknown { .. } => StatusCode::GATEWAY_TIMEOUT,
        AdminAnswer::Refused { retry_after_ms: 1.., .. } => StatusCode::SERVICE_UNAVAILABLE,
        AdminAnswer::Refused { reason, .. } if reason.ends_with("_not_found") => {
            StatusCode::NOT_FOUND
        }
        AdminAnswer::Refused { .. } => StatusCode::CONFLICT,
    };
    (status, Json(answer)).into_response()
}
