//! The routes that list and change users. No response contains a token or a hash of one.

use axum::extract::State;
use axum::response::{IntoResponse, Json, Response};
use bytes::Bytes;
use palisade_sidecar_metadata::api::{UNREADABLE, UserEntry, UserRequest};

use crate::changes::{ChangeParameters, Terms, to_response};
use crate::queries::no_metadata;
use crate::server::{Source, bad_request};

pub(crate) async fn list(State(source): State<Source>) -> Response {
    let Some(view) = source.view() else { return no_metadata() };
    let users = view.users();
    let is_paused = view.paused_users().is_some();
    let entries = users.iter().map(|user| UserEntry::of(user, is_paused));
    Json(entries.collect::<Vec<_>>()).into_response()
}

pub(crate) async fn change(
    State(source): State<Source>,
    query: ChangeParameters,
    body: Bytes,
) -> Response {
    let UserRequest { change, dry_run, operation_id, .. } = match serde_json::from_slice(&body) {
        Ok(request) => request,
        // The parser's message may quote a secret that was put in the wrong place.
        Err(error) => {
            let line = error.line();
            let column = error.column();
            return bad_request(&format!("{UNREADABLE}; see {line}:{column}"));
        }
    };
    match Terms::of(query, operation_id, dry_run) {
        Ok(Terms { operation_id, dry_run, deadline }) => {
            let mut request = UserRequest::new(change);
            (request.dry_run, request.operation_id) = (dry_run, operation_id);
            to_response(source.change_user(request, deadline).await)
        }
        Err(message) => bad_request(&message),
    }
}
