//! Authenticates and authorizes every request to the admin API, and logs who has made a change.

use axum::body::{Body, to_bytes};
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::connection::ConnectionState;
use super::http::SNAPSHOT_PATH;
use super::server::{BODY_BYTES_MAX, Source, bad_request, problem};
use super::users::{USERS_PATH, UserRequest};
use super::{ChangeRequest, CreateQueueRequest, CreateStreamRequest};
use crate::security::{AUDIT_TARGET, AccessError, Action, Permissions, Token};

/// The middleware. It runs after the request has been buffered.
pub(super) async fn check(
    State(source): State<Source>,
    ConnectInfo(connection): ConnectInfo<ConnectionState>,
    request: Request,
    next: Next,
) -> Response {
    let access = source.access();
    if access.security().tls().is_none() {
        return next.run(request).await;
    }
    let is_query = [Method::GET, Method::HEAD].contains(request.method());
    let action = action_of(is_query, request.uri().path());
    let token = token_of(request.headers());
    let authenticated = access.authenticate(&connection.peer_identity(), token.as_deref());
    let (permissions, action) = match (authenticated.map(|it| it.permissions()), action) {
        (Ok(permissions), Some(action)) => (permissions, action),
        (Ok(_) | Err(AccessError::NoCredentials), None) => return next.run(request).await,
        (Err(error), _) => return refusal(&error),
    };
    match (is_query, permissions.check(action)) {
        (true, Ok(())) => next.run(request).await,
        (true, Err(error)) => refusal(&error),
        (false, allowed) => change(request, next, &permissions, allowed).await,
    }
}

/// Returns the right that a request needs. Health probes have no credentials, and need none.
fn action_of(is_query: bool, path: &str) -> Option<Action<'static>> {
    match path {
        _ if !is_query => Some(Action::Administer),
        USERS_PATH | SNAPSHOT_PATH => Some(Action::Administer),
        "/ready/data" | "/ready/admin" | "/ready/voter" => None,
        "/v1/nodes" => Some(Action::FindNodes),
        _ => Some(Action::ViewStatus),
    }
}

/// Returns a bearer token, or the password of HTTP Basic, which a browser asks its user for. A
/// malformed header gives a token that no user has.
pub(crate) fn token_of(headers: &HeaderMap) -> Option<String> {
    let value = headers.get(header::AUTHORIZATION)?;
    let parse = || {
        let (scheme, rest) = value.to_str().ok()?.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(rest.to_owned());
        }
        let pair = String::from_utf8(BASE64_STANDARD.decode(rest.trim()).ok()?).ok()?;
        let (user, password) = pair.split_once(':')?;
        let is_own = password.parse::<Token>().ok()?.user() == user;
        (is_own && scheme.eq_ignore_ascii_case("basic")).then(|| password.to_owned())
    };
    Some(parse().unwrap_or_default())
}

/// Makes a change if it is allowed, and logs it in either case.
async fn change(
    request: Request,
    next: Next,
    permissions: &Permissions,
    allowed: Result<(), AccessError>,
) -> Response {
    let (parts, body) = request.into_parts();
    let body = match to_bytes(body, BODY_BYTES_MAX).await {
        Ok(body) => body,
        Err(error) => return bad_request(&error.to_string()),
    };
    let (who, route) =
        (permissions.who().to_owned(), format!("{} {}", parts.method, parts.uri.path()));
    let change = describe(parts.uri.path(), &body);
    // A client that disconnects cancels its request's future, but must not escape the log.
    let answering = tokio::spawn(async move {
        let response = match allowed {
            Ok(()) => next.run(Request::from_parts(parts, Body::from(body))).await,
            Err(error) => refusal(&error),
        };
        let status = response.status().as_u16();
        tracing::info!(target: AUDIT_TARGET, who, route, change, status, "a change was requested");
        response
    });
    answering.await.unwrap_or_else(|error| {
        problem(StatusCode::INTERNAL_SERVER_ERROR, "failed", &error.to_string())
    })
}

/// Describes the body of a change. Only what was parsed is shown, and never a token's hashes.
fn describe(path: &str, body: &[u8]) -> Option<String> {
    fn parsed<T: serde::de::DeserializeOwned + std::fmt::Debug>(body: &[u8]) -> Option<String> {
        serde_json::from_slice::<T>(body).ok().map(|request| format!("{request:?}"))
    }
    match path {
        USERS_PATH => parsed::<UserRequest>(body),
        "/v1/changes" => parsed::<ChangeRequest>(body),
        "/v1/streams" => parsed::<CreateStreamRequest>(body),
        "/v1/queues" => parsed::<CreateQueueRequest>(body),
        _ => None,
    }
}

fn refusal(error: &AccessError) -> Response {
    let message = error.to_string();
    match error {
        AccessError::TlsRequired => {
            problem(StatusCode::FORBIDDEN, "tls_required", &format!("{message}; use https://"))
        }
        AccessError::Denied { .. } => problem(StatusCode::FORBIDDEN, "denied", &message),
        _ => {
            let mut response = problem(StatusCode::UNAUTHORIZED, "unauthenticated", &message);
            let challenge = HeaderValue::from_static(r#"Basic realm="palisade""#);
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            response
        }
    }
}
