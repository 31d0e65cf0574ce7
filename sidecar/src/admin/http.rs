//! One HTTP/1.1 request from the admin client to one address, within a deadline.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::header::HeaderValue;
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::error::AdminError;
use super::messages::AdminAnswer;
use super::source::AGE_HEADER;

/// The largest response that is read.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// The route at which a voter serves a snapshot of its metadata.
pub(super) const SNAPSHOT_PATH: &str = "/v1/snapshot";
/// The largest snapshot that is read. A million partitions, each with a full history, take more
/// than half of it.
const SNAPSHOT_BYTES_MAX: usize = 2 << 30;

/// One HTTP response.
pub(super) struct Reply {
    url: String,
    pub(super) status: StatusCode,
    /// The age of the metadata behind the response, if the server sent it.
    pub(super) age: Option<HeaderValue>,
    pub(super) body: Bytes,
}

/// Why one address gave no answer.
pub(super) enum Failure {
    /// Nothing was sent.
    NotSent(String),
    /// The request may have arrived.
    Lost(String),
}

pub(super) async fn send_request(
    url: &str,
    method: &Method,
    path: &str,
    body: Bytes,
    (connect, until): (Instant, Instant),
) -> Result<Result<Reply, Failure>, AdminError> {
    let base = url.trim_end_matches('/');
    let base = if base.contains("://") { base.to_owned() } else { format!("http://{base}") };
    let bad_url = || AdminError::BadUrl { url: url.to_owned() };
    let parsed: Result<Uri, _> = base.parse();
    let Some(authority) = parsed.ok().filter(|uri| uri.scheme_str() == Some("http")) else {
        return Err(bad_url());
    };
    let Some(authority) = authority.authority().cloned() else { return Err(bad_url()) };
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", authority.as_str())
        .header("content-type", "application/json")
        .header("connection", "close")
        .body(Full::new(body));
    let Ok(request) = request else { return Err(bad_url()) };
    let address = authority.as_str().to_owned();
    let stream = match timeout_at(connect, TcpStream::connect(&address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Ok(Err(Failure::NotSent(format!("{base}: {error}")))),
        Err(_) => return Ok(Err(Failure::NotSent(format!("{base}: no connection in time")))),
    };
    match timeout_at(until, exchange(stream, request)).await {
        Ok(Ok((status, age, body))) => Ok(Ok(Reply { url: base, status, age, body })),
        Ok(Err(error)) => Ok(Err(Failure::Lost(format!("{base}: {error}{}", hint(&*error))))),
        Err(_) => Ok(Err(Failure::Lost(format!("{base}: no answer within the deadline")))),
    }
}

/// Returns a hint for a server that answered in a protocol other than HTTP.
fn hint(error: &(dyn std::error::Error + 'static)) -> &'static str {
    let error = error.downcast_ref::<hyper::Error>();
    let is_not_http = error.is_some_and(|it| it.is_parse() || it.is_incomplete_message());
    if is_not_http { " (is that the port of --admin-listen?)" } else { "" }
}

async fn exchange(
    stream: TcpStream,
    request: Request<Full<Bytes>>,
) -> Result<(StatusCode, Option<HeaderValue>, Bytes), Box<dyn std::error::Error + Send + Sync>> {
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
        let response = sender.send_request(request).await?;
        let status = response.status();
        let age = response.headers().get(AGE_HEADER).cloned();
        let body = Limited::new(response.into_body(), bytes_max).collect().await?;
        Ok((status, age, body.to_bytes()))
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
            body: crate::state::name::shorten(&String::from_utf8_lossy(&reply.body)),
        }),
    }
}
