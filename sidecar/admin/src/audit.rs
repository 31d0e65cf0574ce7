//! Logs who has requested a change from the admin API. It never logs a token or a hash of one.

use std::net::IpAddr;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use palisade_sidecar_metadata::api::{
    BODY_BYTES_MAX, CONFIGURE_MANY_PATH, CONFIGURE_PATH, ChangeRequest, ConfigureRequest,
    CreateQueueRequest, CreateStreamRequest, SAFEGUARDS_PATH, SafeguardRequest, TRIM_MANY_PATH,
    TRIM_PATH, TrimRequest, USERS_PATH, UserRequest,
};
use palisade_sidecar_metadata::security::AUDIT_TARGET;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::server::{bad_request, problem};

/// Makes a change unless there is a `refusal`, and logs it in either case.
pub(crate) async fn change(
    request: Request,
    next: Next,
    who: &str,
    from: IpAddr,
    refusal: Option<Response>,
) -> Response {
    let (parts, body) = request.into_parts();
    let body = match to_bytes(body, BODY_BYTES_MAX).await {
        Ok(body) => body,
        Err(error) => return bad_request(&error.to_string()),
    };
    let who = who.to_owned();
    let route = format!("{} {}", parts.method, parts.uri.path());
    let change = describe(parts.uri.path(), &body).map(tracing::field::display);
    // A client that disconnects cancels its request's future, but must not escape the log.
    let answering = tokio::spawn(async move {
        let response = match refusal {
            Some(refusal) => refusal,
            None => next.run(Request::from_parts(parts, Body::from(body))).await,
        };
        let status = response.status().as_u16();
        tracing::info!(
            target: AUDIT_TARGET, who, %from, route, status, change, "a change was requested"
        );
        response
    });
    answering.await.unwrap_or_else(|error| {
        problem(StatusCode::INTERNAL_SERVER_ERROR, "failed", &error.to_string())
    })
}

/// Describes the body of a change. Only what was parsed is shown, because a malformed body may have
/// a secret in the wrong place.
fn describe(path: &str, body: &[u8]) -> Option<Value> {
    fn parsed<T: DeserializeOwned + Serialize>(body: &[u8]) -> Option<Value> {
        serde_json::to_value(serde_json::from_slice::<T>(body).ok()?).ok()
    }
    match path {
        USERS_PATH => serde_json::from_slice(body).ok().map(without_hashes),
        "/v1/changes" => parsed::<ChangeRequest>(body),
        "/v1/streams" => parsed::<CreateStreamRequest>(body),
        "/v1/queues" => parsed::<CreateQueueRequest>(body),
        CONFIGURE_PATH => parsed::<ConfigureRequest>(body),
        CONFIGURE_MANY_PATH => parsed::<Vec<ConfigureRequest>>(body),
        SAFEGUARDS_PATH => parsed::<SafeguardRequest>(body),
        TRIM_MANY_PATH => parsed::<Vec<TrimRequest>>(body),
        TRIM_PATH => parsed::<TrimRequest>(body),
        _ => None,
    }
}

fn without_hashes(UserRequest { change, dry_run, operation_id, .. }: UserRequest) -> Value {
    let change = change.without_hashes();
    json!({ "change": change, "dry_run": dry_run, "operation_id": operation_id })
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::security::{Rights, Token, User, UserChange};

    use super::*;

    #[test]
    fn change_of_a_user_is_described_without_the_hashes_of_its_token() {
        let verifier = Token::generate("ada").unwrap().verifier();
        let rights = Rights::default();
        let create = UserChange::Create(User::new("ada", rights.clone(), Some(verifier.clone())));
        let changes = [create, UserChange::SetToken { name: "ada".to_owned(), verifier }];

        let described = changes.map(|change| {
            let body = serde_json::to_vec(&UserRequest::new(change)).unwrap();
            describe(USERS_PATH, &body).unwrap()["change"].take()
        });

        let created = json!({ "create": { "name": "ada", "rights": rights, "has_token": true } });
        assert_eq!(described, [created, json!({ "set_token": { "name": "ada" } })]);
    }

    #[test]
    fn malformed_body_is_not_described() {
        assert_eq!(describe(USERS_PATH, br#"{"token":"secret"}"#), None);
    }
}
