//! The typed client of the admin API: asks one address after the other, inside the caller's deadline.
//!
//! Never retries by itself after an answer: a refusal for want of a majority is taken to the other addresses once, and
//! then told.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::header::HeaderValue;
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::change::{AdminChange, ChangeRequest};
use super::messages::{
    AdminAnswer, ConfigEntry, CreateStreamRequest, NodeEntry, OperationEntry, PartitionEntry,
    StatusReport, StreamEntry,
};
use super::source::{AGE_HEADER, Page};
use crate::agent::NodeStatus;
use crate::state::OperationId;

/// The largest answer that is read.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Where a voter hands out its metadata as a snapshot.
pub(super) const SNAPSHOT_PATH: &str = "/v1/snapshot";
/// The largest snapshot that is read. A million partitions, each with a full history, take more than half of it.
const SNAPSHOT_BYTES_MAX: usize = 2 << 30;
/// How long connecting to one address may take while there are others.
const CONNECT_WITHIN: Duration = Duration::from_millis(500);
/// How long a process may take to say whether it is ready, before a change is taken to another one.
const AWAKE_WITHIN: Duration = Duration::from_millis(500);
/// The part of a deadline in which a process is to answer; the rest is for the way back. Without it a refusal at the
/// last moment would come to nobody, and nobody would know what became of the change.
const ANSWERED_WITHIN: f64 = 0.9;

/// Why there is no answer. Nothing is known to have changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// The client was given no address.
    #[error("no admin address was given")]
    NoAddress,
    /// Not `http://HOST:PORT`.
    #[error("{url:?} is not http://HOST:PORT")]
    BadUrl {
        /// The text.
        url: String,
    },
    /// No address could be reached; nothing was sent.
    #[error("no admin address answers: {}", tried.join("; "))]
    Unreachable {
        /// Each address and why.
        tried: Vec<String>,
    },
    /// An address answered with something that is not of this API.
    #[error("{url} answered {status} with something that is not of this API: {body}")]
    NotThisApi {
        /// The address.
        url: String,
        /// The HTTP status.
        status: u16,
        /// The beginning of the body.
        body: String,
    },
    /// What was asked for could not be shown.
    #[error("{url} refused: {}", message_of(answer))]
    Refused {
        /// The address.
        url: String,
        /// The refusal, with everything scripts rely on.
        answer: Box<AdminAnswer>,
    },
}

/// One HTTP answer.
pub(super) struct Reply {
    url: String,
    pub(super) status: StatusCode,
    /// How old the metadata is that it was made from, if it says so.
    age: Option<HeaderValue>,
    pub(super) body: Bytes,
}

/// Why one address gave no answer.
enum Failure {
    /// Nothing was sent.
    NotSent(String),
    /// The request may have arrived.
    Lost(String),
}

/// A client of the admin API behind any of its addresses.
#[derive(Clone, Debug)]
pub struct AdminClient {
    urls: Vec<String>,
}

impl AdminClient {
    /// A client of the processes at these addresses, each `http://HOST:PORT`. Nothing is connected yet.
    #[must_use]
    pub fn new(urls: Vec<String>) -> AdminClient {
        AdminClient { urls }
    }

    /// The status as the first process that answers sees it.
    ///
    /// # Errors
    ///
    /// [`AdminError`]: no process answered, or not in this API's words.
    pub async fn status(&self, deadline: Duration) -> Result<StatusReport, AdminError> {
        self.show("/v1/status", deadline).await
    }

    /// All streams.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn streams(&self, deadline: Duration) -> Result<Vec<StreamEntry>, AdminError> {
        self.show("/v1/streams", deadline).await
    }

    /// All nodes.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn nodes(&self, deadline: Duration) -> Result<Vec<NodeEntry>, AdminError> {
        self.show("/v1/nodes", deadline).await
    }

    /// What a node says of itself.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status); refused by a process that is no node.
    pub async fn node(&self, deadline: Duration) -> Result<NodeStatus, AdminError> {
        self.show("/v1/node", deadline).await
    }

    /// Every setting of the cluster.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn config(&self, deadline: Duration) -> Result<Vec<ConfigEntry>, AdminError> {
        self.show("/v1/config", deadline).await
    }

    /// All partitions, or those of one stream.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn partitions(
        &self,
        stream: Option<&str>,
        deadline: Duration,
    ) -> Result<Vec<PartitionEntry>, AdminError> {
        let query = stream.map_or_else(String::new, |name| format!("?stream={}", escape(name)));
        self.show(&format!("/v1/partitions{query}"), deadline).await
    }

    /// One partition by its number; `None` if the stream has none such. Lists of large streams end before the last.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn partition(
        &self,
        stream: &str,
        index: u32,
        deadline: Duration,
    ) -> Result<Option<PartitionEntry>, AdminError> {
        let path = format!("/v1/partitions?stream={}&index={index}", escape(stream));
        let found: Vec<PartitionEntry> = self.show(&path, deadline).await?;
        Ok(found.into_iter().next())
    }

    /// One stream by name; `None` if there is none.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn stream(
        &self,
        name: &str,
        deadline: Duration,
    ) -> Result<Option<StreamEntry>, AdminError> {
        found(self.show(&format!("/v1/streams/{}", escape(name)), deadline).await)
    }

    /// What became of an operation; `None` if the process that answers knows nothing of it.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn operation(
        &self,
        id: OperationId,
        deadline: Duration,
    ) -> Result<Option<OperationEntry>, AdminError> {
        found(self.show(&format!("/v1/operations/{id}"), deadline).await)
    }

    /// Creates a stream. Under one operation id it is created once, however often this is repeated.
    ///
    /// # Errors
    ///
    /// As [`change`](AdminClient::change).
    pub async fn create_stream(
        &self,
        request: &CreateStreamRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let change = AdminChange::CreateStream(request.clone());
        let (dry_run, operation_id) = (request.dry_run, request.operation_id);
        self.change(&ChangeRequest { change, dry_run, operation_id }, deadline).await
    }

    /// Deletes a stream by name.
    ///
    /// # Errors
    ///
    /// As [`change`](AdminClient::change).
    pub async fn delete_stream(
        &self,
        name: &str,
        expected_version: Option<u64>,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let change = AdminChange::DeleteStream { name: name.to_owned(), expected_version };
        self.change(&ChangeRequest::new(change), deadline).await
    }

    pub(super) async fn show<T: DeserializeOwned>(
        &self,
        path: &str,
        deadline: Duration,
    ) -> Result<T, AdminError> {
        read(self.fetch(&Method::GET, path, deadline).await?)
    }

    /// The answer of the first process that has one, as it is.
    pub(crate) async fn pass_on(&self, path: &str, deadline: Duration) -> Result<Page, AdminError> {
        let reply = self.fetch(&Method::GET, path, deadline).await?;
        Ok(Page { status: reply.status, age: reply.age, body: reply.body })
    }

    /// Asks one address after the other until one has an answer.
    pub(super) async fn fetch(
        &self,
        method: &Method,
        path: &str,
        deadline: Duration,
    ) -> Result<Reply, AdminError> {
        let until = Instant::now() + deadline;
        let mut tried = Vec::new();
        let mut refused = None;
        for (place, url) in self.urls.iter().enumerate() {
            let share = share_until(until, self.urls.len() - place);
            let connect = self.connect_within(share);
            match ask(url, method, path, Bytes::new(), (connect, share)).await? {
                Ok(reply) if reply.status == StatusCode::SERVICE_UNAVAILABLE => {
                    refused = Some(reply);
                }
                Ok(reply) => return Ok(reply),
                Err(Failure::NotSent(why) | Failure::Lost(why)) => tried.push(why),
            }
        }
        match refused {
            Some(reply) => Ok(reply),
            None if self.urls.is_empty() => Err(AdminError::NoAddress),
            None => Err(AdminError::Unreachable { tried }),
        }
    }

    /// Asks for a change. Under one operation id it is made once, however often this is repeated.
    ///
    /// # Errors
    ///
    /// [`AdminError`]: nothing was sent, or what answered is not this API.
    pub async fn change(
        &self,
        request: &ChangeRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let operation_id = request.operation_id.unwrap_or_else(OperationId::random);
        let request = ChangeRequest { operation_id: Some(operation_id), ..request.clone() };
        let body = Bytes::from(serde_json::json!(request).to_string());
        let until = Instant::now() + deadline;
        let mut tried = Vec::new();
        let mut refusal = None;
        let mut may_have_arrived = false;
        for (place, url) in self.urls.iter().enumerate() {
            // A process that hangs takes its share only: under one operation id the next may be asked as well.
            let share = share_until(until, self.urls.len() - place);
            let left = share.saturating_duration_since(Instant::now()).mul_f64(ANSWERED_WITHIN);
            let path = format!("/v1/changes?deadline_ms={}", left.as_millis());
            let connect = self.connect_within(share);
            if self.urls.len() > 1
                && let Err(why) = is_awake(url, share).await?
            {
                tried.push(why);
                continue;
            }
            match ask(url, &Method::POST, &path, body.clone(), (connect, share)).await? {
                Ok(reply) => match read::<AdminAnswer>(reply)? {
                    // This process cannot; another one may reach a majority.
                    answer @ AdminAnswer::Refused { retry_after_ms: 1.., .. } => {
                        refusal = Some(clearer(refusal, answer));
                    }
                    AdminAnswer::Refused { reason, .. } if reason == "stopping" => {}
                    AdminAnswer::Unknown { .. } => may_have_arrived = true,
                    answer => return Ok(answer),
                },
                Err(Failure::NotSent(why)) => tried.push(why),
                Err(Failure::Lost(why)) => {
                    may_have_arrived = true;
                    tried.push(why);
                }
            }
        }
        match refusal {
            _ if may_have_arrived => Ok(AdminAnswer::Unknown { operation_id }),
            Some(refusal) => Ok(refusal),
            None if self.urls.is_empty() => Err(AdminError::NoAddress),
            None => Err(AdminError::Unreachable { tried }),
        }
    }

    /// By when a connection must stand. One address alone may take all the time there is.
    fn connect_within(&self, until: Instant) -> Instant {
        if self.urls.len() == 1 { until } else { until.min(Instant::now() + CONNECT_WITHIN) }
    }
}

/// Finds out whether a process answers at all. One that stands still would take a change and perhaps make it when it goes on,
/// long after its caller has gone: while there are others it is not sent there.
async fn is_awake(url: &str, until: Instant) -> Result<Result<(), String>, AdminError> {
    let until = until.min(Instant::now() + AWAKE_WITHIN);
    let asked = ask(url, &Method::GET, "/ready/admin", Bytes::new(), (until, until)).await?;
    Ok(match asked {
        Ok(_) => Ok(()),
        Err(Failure::NotSent(why) | Failure::Lost(why)) => Err(why),
    })
}

/// Of two refusals, the one of the process that sees more voters.
fn clearer(first: Option<AdminAnswer>, second: AdminAnswer) -> AdminAnswer {
    let seen = |answer: &AdminAnswer| match answer {
        AdminAnswer::Refused { live, .. } => *live,
        _ => 0,
    };
    match first {
        Some(first) if seen(&first) >= seen(&second) => first,
        _ => second,
    }
}

/// Divides what is left of the deadline among the addresses that are left.
fn share_until(until: Instant, addresses_left: usize) -> Instant {
    let left = until.saturating_duration_since(Instant::now());
    Instant::now() + left / u32::try_from(addresses_left.max(1)).unwrap_or(u32::MAX)
}

async fn ask(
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

/// What to look at when somebody answers, and not in HTTP.
fn hint(error: &(dyn std::error::Error + 'static)) -> &'static str {
    let error = error.downcast_ref::<hyper::Error>();
    let is_strange = error.is_some_and(|it| it.is_parse() || it.is_incomplete_message());
    if is_strange { " (is that the port of --admin-listen?)" } else { "" }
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

fn message_of(answer: &AdminAnswer) -> &str {
    match answer {
        AdminAnswer::Refused { message, .. } => message,
        _ => "",
    }
}

fn found<T>(shown: Result<T, AdminError>) -> Result<Option<T>, AdminError> {
    match shown {
        Ok(value) => Ok(Some(value)),
        Err(AdminError::Refused { answer, .. }) if answer.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Escapes a name for a path or query; any byte may stand in what a caller types.
pub(super) fn escape(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            escaped += &format!("%{byte:02X}");
        }
    }
    escaped
}
