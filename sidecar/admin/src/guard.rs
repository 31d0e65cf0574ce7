//! Authenticates and authorizes every request to the admin API.

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use palisade_sidecar_metadata::api::{SNAPSHOT_PATH, USERS_PATH};
use palisade_sidecar_metadata::security::{AccessError, Action, Token};

use crate::connection::ConnectionState;
use crate::server::{Source, problem};
use crate::{audit, backup_record};

/// The middleware. It runs after the request has been buffered.
pub(crate) async fn check(
    State(source): State<Source>,
    ConnectInfo(connection): ConnectInfo<ConnectionState>,
    mut request: Request,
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
        (false, allowed) => {
            let refusal = match allowed {
                Ok(()) => None,
                Err(_) if backup_record::is_allowed(&source, &permissions, &mut request).await => {
                    None
                }
                Err(error) => Some(refusal(&error)),
            };
            audit::change(request, next, permissions.who(), connection.address.ip(), refusal).await
        }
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
pub fn token_of(headers: &HeaderMap) -> Option<String> {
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
