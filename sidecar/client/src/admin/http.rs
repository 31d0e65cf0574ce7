//! One HTTP/1.1 request from the admin client to one address, within a deadline.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::header::HeaderValue;
use hyper::http::response::Parts;
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use palisade_sidecar_metadata::api::{AGE_HEADER, AdminAnswer, PARTIAL_HEADER, SNAPSHOT_PATH};
use palisade_sidecar_metadata::host::net::Socket;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::security::Credentials;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};

use super::error::AdminError;

/// The largest response that is read.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// The largest snapshot that is read. A million partitions, each with a full history, take more
/// than half of it.
const SNAPSHOT_BYTES_MAX: usize = 2 << 30;

/// One HTTP response.
pub(super) struct Reply {
    url: String,
    pub(super) status: StatusCode,
    /// The age of the metadata behind the response, if the server sent it.
    pub(super) age: Option<HeaderValue>,
    /// Whether the server sent [`PARTIAL_HEADER`].
    pub(super) is_partial: bool,
    pub(super) body: Bytes,
}

/// Why one address gave no answer.
pub(super) enum Failure {
    /// Nothing was sent.
    NotSent(String),
    /// The request may have arrived.
    Lost(String),
}

/// Uses TLS if the credentials do, even for an `http://` address that predates them.
pub(super) async fn send_request(
    (url, credentials): (&str, &Credentials),
    method: &Method,
    path: &str,
    body: Bytes,
    (connect, until): (Instant, Instant),
) -> Result<Result<Reply, Failure>, AdminError> {
    let tls = credentials.tls();
    let bad_url = || AdminError::BadUrl { url: url.to_owned() };
    let base = url.trim_end_matches('/');
    let (scheme, rest) = base.split_once("://").unwrap_or(("http", base));
    let base = match (scheme.to_ascii_lowercase().as_str(), tls) {
        ("http" | "https", Some(_)) => format!("https://{rest}"),
        ("http", None) => format!("http://{rest}"),
        ("https", None) => return Err(AdminError::NoAuthority { url: url.to_owned() }),
        _ => return Err(bad_url()),
    };
    let Ok(parsed) = base.parse::<Uri>() else { return Err(bad_url()) };
    let Some(authority) = parsed.authority() else { return Err(bad_url()) };
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", authority.as_str())
        .header("content-type", "application/json")
        .header("connection", "close");
    if let Some(token) = credentials.token() {
        request = request.header("authorization", format!("Bearer {}", token.expose()));
    }
    let Ok(request) = request.body(Full::new(body)) else { return Err(bad_url()) };
    let connecting =
        async { Stream::connect(Socket::connect_by_name(authority.as_str()).await?, tls).await };
    let stream = match timeout_at(connect, connecting).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Ok(Err(Failure::NotSent(format!("{base}: {error}")))),
        Err(_) => return Ok(Err(Failure::NotSent(format!("{base}: no connection in time")))),
    };
    match timeout_at(until, exchange(stream, request)).await {
        Ok(Ok((Parts { status, headers, .. }, body))) => {
            let age = headers.get(AGE_HEADER).cloned();
            let is_partial = headers.contains_key(PARTIAL_HEADER);
            Ok(Ok(Reply { url: base, status, age, is_partial, body }))
        }
        // In TLS 1.3, the client learns only now that the server has refused its certificate.
        Ok(Err(ref error)) if let Some(alert) = tls_alert(&**error) => Ok(Err(Failure::NotSent(
            format!("{base}: this client's certificate was refused: {alert}"),
        ))),
        Ok(Err(error)) => Ok(Err(Failure::Lost(format!("{base}: {error}{}", hint(&*error))))),
        Err(_) => Ok(Err(Failure::Lost(format!("{base}: no answer within the deadline")))),
    }
}

/// Returns the cause of an error, if the server has ended the TLS handshake with an alert.
fn tls_alert<'e>(error: &'e (dyn std::error::Error + 'static)) -> Option<&'e std::io::Error> {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .find_map(|cause| cause.downcast_ref())
        .filter(|error| Stream::is_certificate_refusal(error))
}

/// Returns a hint for a server that answered in a protocol other than HTTP.
fn hint(error: &(dyn std::error::Error + 'static)) -> &'static str {
    let error = error.downcast_ref::<hyper::Error>();
    let is_not_http = error.is_some_and(|it| it.is_parse() || it.is_incomplete_message());
    if is_not_http { " (is that the port of --admin-listen?)" } else { "" }
}

async fn exchange(
    stream: Stream,
    request: Request<Full<Bytes>>,
) -> Result<(Parts, Bytes), Box<dyn std::error::Error + Send + Sync>> {
    let bytes_max = match request.uri().path() {
        SNAPSHOT_PATH => SNAPSHOT_BYTES_MAX,
        _ => ANSWER_BYTES_MAX,
    };
    // `writev` to a closed connection raises SIGPIPE, which ends a host program that has not turned
    // it off.
    let handshake =
        hyper::client::conn::http1::Builder::new().writev(false).handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await?;
    let exchanged = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, bytes_max).collect().await?;
        Ok((head, body.to_bytes()))
    };
    tokio::pin!(exchanged);
    tokio::select! {
        done = &mut exchanged => done,
        ended = connection => {
            ended?;
            exchanged.await
        }
    }
}

pub(super) fn read<T: DeserializeOwned>(reply: Reply) -> Result<T, AdminError> {
    if let Ok(value) = serde_json::from_slice(&reply.body) {
        return Ok(value);
    }
    match serde_json::from_slice(&reply.body) {
        Ok(answer @ AdminAnswer::Refused { .. }) => {
            Err(AdminError::Refused { url: reply.url, answer: Box::new(answer) })
        }
        _ => Err(AdminError::NotThisApi {
            url: reply.url,
            status: reply.status.as_u16(),
            body: palisade_sidecar_metadata::state::name::shorten(&String::from_utf8_lossy(
                &reply.body,
            )),
        }),
    }
}

/// Reads the answers to `count` changes. A single answer applies to all of them.
pub(super) fn read_answers(reply: Reply, count: usize) -> Result<Vec<AdminAnswer>, AdminError> {
    match serde_json::from_slice::<Vec<AdminAnswer>>(&reply.body) {
        Ok(answers) if answers.len() == count => Ok(answers),
        _ => Ok(vec![read(reply)?; count]),
    }
}

/// A proxied response.
#[derive(Clone, Debug)]
pub struct Page {
    /// The HTTP status.
    pub status: StatusCode,
    /// The value of the header that gives the age of the metadata.
    pub age: Option<HeaderValue>,
    /// The response body.
    pub body: Bytes,
}
