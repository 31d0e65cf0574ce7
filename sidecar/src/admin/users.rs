//! The routes that list and change users. No response contains a token or a hash of one.

use axum::extract::State;
use axum::response::{IntoResponse, Json, Response};
use bytes::Bytes;
use palisade_sidecar_metadata::security::{Rights, UserChange};
use palisade_sidecar_metadata::state::OperationId;
use serde::{Deserialize, Serialize};

use super::changes::routes::{ChangeParameters, Terms, to_response};
use super::queries::no_metadata;
use super::server::{Source, bad_request};

pub(super) const USERS_PATH: &str = "/v1/users";

/// The body of `POST /v1/users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct UserRequest {
    /// The change.
    pub change: UserChange,
    /// Whether only to check if the change would be admitted.
    #[serde(default)]
    pub dry_run: bool,
    /// The idempotency key: a retry uses the same id.
    #[serde(default)]
    pub operation_id: Option<OperationId>,
}

impl UserRequest {
    /// Requests a change with a new operation id.
    #[must_use]
    pub fn new(change: UserChange) -> UserRequest {
        UserRequest { change, dry_run: false, operation_id: None }
    }
}

/// One user in `GET /v1/users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserEntry {
    /// The name.
    pub name: String,
    /// What the user may do.
    pub rights: Rights,
    /// Whether the user has a token.
    pub has_token: bool,
}

pub(super) async fn list(State(source): State<Source>) -> Response {
    let Some(users) = source.view().map(|view| view.users()) else { return no_metadata() };
    let entries = users.iter().map(|user| UserEntry {
        name: user.name.clone(),
        rights: user.rights.clone(),
        has_token: user.verifier.is_some(),
    });
    Json(entries.collect::<Vec<_>>()).into_response()
}

pub(super) async fn change(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    let UserRequest { change, dry_run, operation_id } = match serde_json::from_slice(&body) {
        Ok(request) => request,
        // The parser's message may quote a secret that was put in the wrong place.
        Err(error) => {
            let line = error.line();
            let column = error.column();
            return bad_request(&format!(
                "the body is not a change of a user; see {line}:{column}"
            ));
        }
    };
    match Terms::of(query, operation_id, dry_run) {
        Ok(Terms { operation_id, dry_run, deadline }) => {
            let request = UserRequest { change, dry_run, operation_id };
            to_response(source.change_user(request, deadline).await)
        }
        Err(message) => bad_request(&message),
    }
}
